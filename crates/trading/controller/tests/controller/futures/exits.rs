//! Exits that reach the exchange although a control refuses entries.

use domain::orders::reason::Reason;
use domain::orders::{Side, Status};
use domain::trading::Phase;
use serde_json::json;

use super::harness::{ORDER, exit};
use crate::harness::{Harness, authorized, name, refused};

#[tokio::test(start_paused = true)]
async fn protected_exit_passes_failed_breaker() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    for _ in 0..5 {
        harness
            .fault_of("POST", ORDER, json!({"answer": {"signal": "unknown_error", "executed": false}}))
            .await;
        let entry = authorized(&harness.submit_futures(|_| ()).await);
        harness.until(entry, &[Status::SubmitUnknown]).await;
    }
    harness.until_phase(Phase::Open).await;
    assert_eq!(refused(&harness.submit_futures(exit).await), [Reason::BreakerOpen]);

    harness.configure(|draft| draft.strategies[0].protect_positions = true).await;
    harness.rest_futures(exit).await;
    assert_eq!(refused(&harness.submit_futures(|_| ()).await), [Reason::BreakerOpen]);
}

#[tokio::test(start_paused = true)]
async fn exchange_gets_added_reduce_only() {
    let mut harness = Harness::one_way().await;
    harness.trade(|_| ()).await;
    harness
        .configure(|draft| {
            draft.accounts[0].limits.quantity_max = Some(name("0.5"));
            draft.accounts[0].limits.limit_exits = Some(false);
        })
        .await;

    let sale =
        harness.rest_futures(|intent| (intent.side, intent.price) = (Side::Sell, Some(name("101")))).await;
    let (_, terms) = harness.order(sale).await.venue.terms.clone().expect("the exchange has shown the order");
    assert!(terms.conditions.reduce_only);
    harness.assert_log_equals_ledger().await;
}
