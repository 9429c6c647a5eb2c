//! Replacement of an order by another: whatever fails, there are never both.

use std::time::Duration;

use domain::orders::{OrderId, Status};
use serde_json::json;
use tokio::time::sleep;

use crate::desk::{Desk, name};

const CANCEL_REPLACE: &str = "/api/v3/order/cancelReplace";

#[tokio::test(start_paused = true)]
async fn order_is_replaced_at_exchange() {
    let mut desk = Desk::open().await;
    let old = desk.buy().await;
    desk.until(old, &[Status::Open]).await;
    let new = desk.replace(old).await;
    desk.until(new, &[Status::Open]).await;
    desk.until(old, &[Status::Canceled]).await;
    assert_eq!(desk.truth(new).await, (1, Some("NEW".into())));
    assert_eq!(desk.truth(old).await, (1, Some("CANCELED".into())));
}

#[tokio::test(start_paused = true)]
async fn filled_order_is_not_replaced() {
    let mut desk = Desk::open().await;
    let old = desk.buy().await;
    desk.until(old, &[Status::Open]).await;
    let lose = json!({"on": "event", "match": {"execution": "TRADE"}, "do": "lose"});
    desk.operate("POST", "/faults", json!({"faults": [lose]})).await;
    desk.fill(old).await;
    let new = desk.replace(old).await;
    desk.until(new, &[Status::Denied]).await;
    desk.until(old, &[Status::Filled]).await;
    assert_eq!(desk.truth(new).await.1, None, "two fills where one was meant");
}

#[tokio::test(start_paused = true)]
async fn lost_replacement_answer_is_resolved() {
    for act in [json!("drop_request"), json!("drop_response")] {
        let mut desk = Desk::open().await;
        let old = desk.buy().await;
        desk.until(old, &[Status::Open]).await;
        let fault = json!({"on": "request", "match": {"path": CANCEL_REPLACE}, "do": act});
        desk.operate("POST", "/faults", json!({"faults": [fault]})).await;
        let new = desk.replace(old).await;
        desk.kill_leader().await;
        desk.reconciled().await;
        desk.until(old, &[Status::Canceled]).await;
        let placed = act == "drop_response";
        desk.until(new, if placed { &[Status::Open] } else { &[Status::NeverPlaced] }).await;
        assert_eq!(desk.truth(new).await.1.is_some(), placed);
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_replacement_still_cancels_old_order() {
    let mut desk = Desk::open().await;
    let old = desk.buy().await;
    desk.until(old, &[Status::Open]).await;
    // The exchange's clock has moved, so the new order would come too late and is rejected.
    let refuse = json!({"answer": {"status": 400, "code": -1021, "msg": "too late", "executed": false}});
    let fault = json!({"on": "request", "match": {"path": CANCEL_REPLACE}, "do": refuse});
    desk.operate("POST", "/faults", json!({"faults": [fault]})).await;
    let new = desk.replace(old).await;
    desk.until(new, &[Status::Rejected]).await;
    desk.until(old, &[Status::Canceled]).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(desk.truth(new).await.1, None);
}

/// Returns a desk with a resting order of the size of `position_max`, so that only a conditional replacement passes.
async fn desk_at_its_limit() -> (Desk, OrderId) {
    let mut desk = Desk::open().await;
    desk.configure(|draft| draft.strategies[0].limits.position_max = Some(name("0.01"))).await;
    let old = desk.rest().await;
    (desk, old)
}

#[tokio::test(start_paused = true)]
async fn order_at_position_limit_is_replaced() {
    let (mut desk, old) = desk_at_its_limit().await;
    let new = desk.replace(old).await;
    desk.until(new, &[Status::Open]).await;
    assert_eq!(desk.truth(old).await, (1, Some("CANCELED".into())));
}

#[tokio::test(start_paused = true)]
async fn conditional_replacement_stops_at_unseen_fill() {
    let (mut desk, old) = desk_at_its_limit().await;
    let lose = json!({"on": "event", "match": {"execution": "TRADE"}, "do": "lose"});
    desk.operate("POST", "/faults", json!({"faults": [lose]})).await;
    let fill =
        json!({"symbol": "BTCUSDT", "client_order_id": desk.client_order_id(old), "quantity": "0.004"});
    desk.operate("POST", "/fill", fill).await;

    let new = desk.replace(old).await;
    desk.until(old, &[Status::PartiallyFilled]).await;
    sleep(Duration::from_secs(120)).await;

    assert!(desk.status(new).await.is_terminal());
    assert_eq!(desk.truth(new).await, (1, None));
    assert_eq!(desk.truth(old).await, (1, Some("PARTIALLY_FILLED".into())), "the cancel is not repeated");
}

#[tokio::test(start_paused = true)]
async fn lost_conditional_replacement_keeps_old_order() {
    let (mut desk, old) = desk_at_its_limit().await;
    let drop =
        json!({"on": "request", "match": {"method": "POST", "path": CANCEL_REPLACE}, "do": "drop_request"});
    desk.operate("POST", "/faults", json!({"faults": [drop]})).await;

    let new = desk.replace(old).await;
    desk.until(new, &[Status::SubmitUnknown]).await;
    let killed = desk.kill_leader().await;
    desk.restart(killed).await;
    desk.until(new, &[Status::NeverPlaced]).await;
    sleep(Duration::from_secs(120)).await;

    assert_eq!(desk.status(old).await, Status::Open);
    assert_eq!(desk.truth(old).await, (1, Some("NEW".into())));
}
