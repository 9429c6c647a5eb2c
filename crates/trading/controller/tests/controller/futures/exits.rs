//! Exits that reach the exchange although a control refuses entries.
//!
//! Each test begins with a long position of 1.

use domain::orders::reason::Reason;
use domain::orders::{Side, Status};
use domain::trading::Phase;
use serde_json::json;

use super::harness::{ORDER, exit};
use crate::harness::{Harness, authorized_order, parse, refusal_reasons};

/// Five failed entries open the circuit breaker. It refuses an exit too, unless the strategy has
/// `protect_positions`.
#[tokio::test(start_paused = true)]
async fn protected_exit_passes_failed_breaker() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    for _ in 0..5 {
        harness
            .fault_of("POST", ORDER, json!({"answer": {"signal": "unknown_error", "executed": false}}))
            .await;
        let entry = authorized_order(&harness.submit_with(|_| ()).await);
        harness.until_status(entry, &[Status::SubmitUnknown]).await;
    }
    harness.until_phase(Phase::Open).await;
    assert_eq!(refusal_reasons(&harness.submit_with(exit).await), [Reason::BreakerOpen]);

    harness.configure(|draft| draft.strategies[0].protect_positions = true).await;
    harness.place_resting_with(exit).await;
    assert_eq!(refusal_reasons(&harness.submit_with(|_| ()).await), [Reason::BreakerOpen]);
}

/// A plain sale of 1 exceeds `quantity_max`, but would pass as an exit. The cluster must add `reduce_only`,
/// and send it so.
#[tokio::test(start_paused = true)]
async fn exchange_gets_added_reduce_only() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    harness
        .configure(|draft| {
            draft.accounts[0].limits.quantity_max = Some(parse("0.5"));
            draft.accounts[0].limits.limit_exits = Some(false);
        })
        .await;

    let sale = harness
        .place_resting_with(|intent| (intent.side, intent.price) = (Side::Sell, Some(parse("101"))))
        .await;
    let (_, terms) = harness.order(sale).await.venue.terms.clone().expect("the exchange has shown the order");
    assert!(terms.conditions.reduce_only);
    harness.assert_log_equals_ledger().await;
}
