//! Amendments: each is sent at most once, and one in doubt is resolved by the terms that the exchange shows.

use std::time::Duration;

use consensus::Change;
use domain::orders::amendment::AmendOutcome;
use domain::orders::command::{Amend, OrderAction, OrderAnswer};
use domain::orders::{OrderId, Status};
use domain::{Action, Answer, LeaseName};
use futures_util::future::join_all;
use serde_json::json;
use testing::cluster::{audit, key};
use tokio::time::{Instant, sleep};

use super::harness::{ORDER, total};
use crate::harness::{Harness, parse};
use crate::symbols::within;

/// Returns the command that changes an order to a quantity of 3 at 98.5.
fn amendment(harness: &Harness, order: OrderId) -> Action {
    let lease = LeaseName::new("desk").expect("a name");
    Action::Order(Box::new(OrderAction::Amend(Amend {
        order,
        account: parse("main"),
        quantity: Some(parse("3")),
        price: Some(parse("98.5")),
        lease,
        token: harness.token,
        wall_ms: None,
    })))
}

async fn amend(harness: &Harness, order: OrderId) {
    let Answer::Order(answer) = harness.propose(amendment(harness, order)).await else { panic!("no order") };
    assert!(matches!(*answer, OrderAnswer::Amending { .. }), "{answer:?}");
}

/// Waits for the outcome of an amendment, and checks that the log then has the exchange's terms.
async fn outcome(harness: &Harness, order: OrderId) -> AmendOutcome {
    within(30, "the outcome", async || harness.order(order).await.pending_amendment().is_none()).await;
    let logged = harness.order(order).await;
    let size = logged.size().expect("a limit order");
    let placed = &harness.ledger_rows("orders").await[0];
    assert_eq!(
        (total(&placed["origQty"]), total(&placed["price"])),
        (size.quantity.into(), size.price.into())
    );
    logged.amendment.as_ref().and_then(|amendment| amendment.outcome.clone()).expect("it is resolved")
}

#[tokio::test(start_paused = true)]
async fn amended_order_fills_with_new_terms() {
    let mut harness = Harness::one_way_futures().await;
    let order = harness.place_resting_with(|_| ()).await;
    amend(&harness, order).await;
    assert_eq!(outcome(&harness, order).await, AmendOutcome::Applied);

    harness.fill_futures(order).await;
    harness.until_status(order, &[Status::Filled]).await;
    harness.assert_log_equals_ledger().await;
}

/// The request or its answer is lost, with or without a failover, and queries lag by 8 s. The outcome must
/// match the exchange, and the request must not be repeated.
#[tokio::test(start_paused = true)]
async fn lost_amendment_is_resolved_by_query() {
    for (fault, fails_over) in
        [("drop_response", false), ("drop_response", true), ("drop_request", false), ("drop_request", true)]
    {
        let mut harness = Harness::one_way_futures().await;
        harness
            .call_simulator("POST", "/settings", json!({"memory_lag_ms": 8_000, "database_lag_ms": 8_000}))
            .await;
        let order = harness.place_resting_with(|_| ()).await;
        harness.lose_events().await;
        harness.fault_of("PUT", ORDER, json!(fault)).await;

        let began = Instant::now();
        amend(&harness, order).await;
        sleep(Duration::from_millis(100)).await;
        if fails_over {
            harness.fail_over().await;
        }

        // Without the new terms, the outcome is certain only after the window of 2 s and the read lag of 10
        // s.
        let is_applied = outcome(&harness, order).await == AmendOutcome::Applied;
        assert_eq!(is_applied, fault == "drop_response");
        assert!(
            is_applied || began.elapsed() > Duration::from_secs(12),
            "only after the window and the read lag"
        );
        assert!(harness.requests(&format!("PUT {ORDER}")).await <= 1);
        harness.assert_log_equals_ledger().await;
    }
}

/// The order is filled and its event lost. The refusal of the amendment must make the leader query the order
/// at once.
#[tokio::test(start_paused = true)]
async fn amendment_of_filled_order_finds_fill() {
    let mut harness = Harness::one_way_futures().await;
    let order = harness.place_resting_with(|_| ()).await;
    harness.lose_events().await;
    harness.fill_futures(order).await;

    amend(&harness, order).await;
    assert!(matches!(outcome(&harness, order).await, AmendOutcome::NotApplied(_)));
    assert!(harness.until_status(order, &[Status::Filled]).await < Duration::from_secs(1));
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn gate_withholds_amendment_after_lease_loss() {
    let mut harness = Harness::one_way_futures().await;
    let order = harness.place_resting_with(|_| ()).await;

    // Both are in one entry of the log, so the lease is gone before the amendment can leave.
    let release =
        Action::Release { key: key("desk"), holder: (*b"bot").into(), token: None, is_failure: false };
    harness.leading().await.propose(vec![amendment(&harness, order), release]).await;

    assert!(matches!(outcome(&harness, order).await, AmendOutcome::NotApplied(_)));
    assert_eq!(harness.requests(&format!("PUT {ORDER}")).await, 0);
}

/// An amendment arrives every 40 ms, at each node in turn, and the leader hands over in the middle. Each must
/// be authorised, and get its outcome promptly.
#[tokio::test(start_paused = true)]
async fn hand_over_refuses_no_amendment() {
    let mut harness = Harness::one_way_futures().await;
    let mut orders = Vec::new();
    for _ in 0..20 {
        orders.push(harness.place_resting_with(|_| ()).await);
    }
    harness.call_simulator("POST", "/settings", json!({"round_trip_ms": 80})).await;
    let leader = harness.leading().await;

    let amendments = join_all((0..).zip(&orders).map(async |(number, order)| {
        sleep(Duration::from_millis(40 * number)).await;
        harness.cluster.propose(1 + number % 3, amendment(&harness, *order)).await.answer
    }));
    let hand_over = async {
        sleep(Duration::from_millis(210)).await;
        leader.change(Change::Transfer(None), audit()).await.expect("a follower takes over");
    };
    let (answers, ()) = tokio::join!(amendments, hand_over);

    for (order, answer) in orders.into_iter().zip(answers) {
        assert!(
            matches!(&answer, Answer::Order(inner) if matches!(**inner, OrderAnswer::Amending { .. })),
            "{answer:?}"
        );
        within(1, "the outcome", async || harness.order(order).await.pending_amendment().is_none()).await;
    }
}
