//! Replacement of an order by another: whatever fails, there are never both.
//!
//! An ordinary replacement cancels the old order whatever becomes of the new one. A conditional one is valid
//! only while the old order has no fills, and its cancel is never sent alone.

use std::time::Duration;

use domain::orders::{OrderId, Status};
use serde_json::json;
use tokio::time::sleep;

use crate::harness::{Harness, parse};

const CANCEL_REPLACE: &str = "/api/v3/order/cancelReplace";

#[tokio::test(start_paused = true)]
async fn order_is_replaced_at_exchange() {
    let mut harness = Harness::open().await;
    let old = harness.place_resting().await;
    let new = harness.replace(old).await;
    harness.until_status(new, &[Status::Open]).await;
    harness.until_status(old, &[Status::Canceled]).await;
    assert_eq!(harness.times_sent_and_status(new).await, (1, Some("NEW".into())));
    assert_eq!(harness.times_sent_and_status(old).await, (1, Some("CANCELED".into())));
}

/// The old order is filled, and the log does not know it yet. Its cancel fails, so the new order must not be
/// placed.
#[tokio::test(start_paused = true)]
async fn filled_order_is_not_replaced() {
    let mut harness = Harness::open().await;
    let old = harness.place_resting().await;
    let lose = json!({"on": "event", "match": {"execution": "TRADE"}, "do": "lose"});
    harness.call_simulator("POST", "/faults", json!({"faults": [lose]})).await;
    harness.fill(old).await;
    let new = harness.replace(old).await;
    harness.until_status(new, &[Status::Denied]).await;
    harness.until_status(old, &[Status::Filled]).await;
    assert_eq!(harness.status_at_exchange(new).await, None, "two fills where one was meant");
}

/// The request or its answer is lost, and the leader dies. The next one must get the old order canceled in
/// both cases, and find out whether the new one exists.
#[tokio::test(start_paused = true)]
async fn lost_replacement_answer_is_resolved() {
    for act in [json!("drop_request"), json!("drop_response")] {
        let mut harness = Harness::open().await;
        let old = harness.place_resting().await;
        let fault = json!({"on": "request", "match": {"path": CANCEL_REPLACE}, "do": act});
        harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
        let new = harness.replace(old).await;
        harness.kill_leader().await;
        harness.until_reconciled().await;
        harness.until_status(old, &[Status::Canceled]).await;
        let is_placed = act == "drop_response";
        harness.until_status(new, if is_placed { &[Status::Open] } else { &[Status::NeverPlaced] }).await;
        assert_eq!(harness.status_at_exchange(new).await.is_some(), is_placed);
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_replacement_still_cancels_old_order() {
    let mut harness = Harness::open().await;
    let old = harness.place_resting().await;
    // The exchange's clock has moved, so the new order would come too late and is rejected.
    let refuse = json!({"answer": {"status": 400, "code": -1021, "msg": "too late", "executed": false}});
    let fault = json!({"on": "request", "match": {"path": CANCEL_REPLACE}, "do": refuse});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    let new = harness.replace(old).await;
    harness.until_status(new, &[Status::Rejected]).await;
    harness.until_status(old, &[Status::Canceled]).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(harness.status_at_exchange(new).await, None);
}

/// Returns a harness with a resting order of the size of `position_max`, so that only a conditional
/// replacement passes.
async fn harness_at_position_limit() -> (Harness, OrderId) {
    let mut harness = Harness::open().await;
    harness.configure(|draft| draft.strategies[0].limits.position_max = Some(parse("0.01"))).await;
    let old = harness.place_resting().await;
    (harness, old)
}

#[tokio::test(start_paused = true)]
async fn order_at_position_limit_is_replaced() {
    let (mut harness, old) = harness_at_position_limit().await;
    let new = harness.replace(old).await;
    harness.until_status(new, &[Status::Open]).await;
    assert_eq!(harness.times_sent_and_status(old).await, (1, Some("CANCELED".into())));
}

/// The old order has a partial fill that the log lacks. The exchange must place nothing, and the old order
/// must stay.
#[tokio::test(start_paused = true)]
async fn conditional_replacement_stops_at_unseen_fill() {
    let (mut harness, old) = harness_at_position_limit().await;
    let lose = json!({"on": "event", "match": {"execution": "TRADE"}, "do": "lose"});
    harness.call_simulator("POST", "/faults", json!({"faults": [lose]})).await;
    let fill =
        json!({"symbol": "BTCUSDT", "client_order_id": harness.client_order_id(old), "quantity": "0.004"});
    harness.call_simulator("POST", "/fill", fill).await;

    let new = harness.replace(old).await;
    harness.until_status(old, &[Status::PartiallyFilled]).await;
    sleep(Duration::from_secs(120)).await;

    assert!(harness.status(new).await.is_terminal());
    assert_eq!(harness.times_sent_and_status(new).await, (1, None));
    assert_eq!(
        harness.times_sent_and_status(old).await,
        (1, Some("PARTIALLY_FILLED".into())),
        "the cancel is not repeated"
    );
}

/// The request is lost, and the leader dies. The new order was never placed, so the next leader must not
/// cancel the old one.
#[tokio::test(start_paused = true)]
async fn lost_conditional_replacement_keeps_old_order() {
    let (mut harness, old) = harness_at_position_limit().await;
    let lost_request =
        json!({"on": "request", "match": {"method": "POST", "path": CANCEL_REPLACE}, "do": "drop_request"});
    harness.call_simulator("POST", "/faults", json!({"faults": [lost_request]})).await;

    let new = harness.replace(old).await;
    harness.until_status(new, &[Status::SubmitUnknown]).await;
    let killed = harness.kill_leader().await;
    harness.restart(killed).await;
    harness.until_status(new, &[Status::NeverPlaced]).await;
    sleep(Duration::from_secs(120)).await;

    assert_eq!(harness.status(old).await, Status::Open);
    assert_eq!(harness.times_sent_and_status(old).await, (1, Some("NEW".into())));
}
