//! Events of the exchange reach the log at once, and the comparison finds those that were lost.

use std::time::Duration;

use domain::orders::{OrderId, Status};
use serde_json::json;
use tokio::time::Instant;

use crate::desk::Desk;

async fn resting(desk: &mut Desk) -> OrderId {
    let order = desk.buy().await;
    desk.until(order, &[Status::Open]).await;
    order
}

/// Waits until fills reach the log as events, and not through a question.
async fn until_told(desk: &mut Desk) {
    let begun = Instant::now();
    loop {
        let order = resting(desk).await;
        desk.fill(order).await;
        if desk.until(order, &[Status::Filled]).await < Duration::from_millis(20) {
            return;
        }
        assert!(begun.elapsed() < Duration::from_secs(20), "no event has come");
    }
}

async fn fault(desk: &Desk, act: &str) {
    let fault = json!({"on": "event", "match": {"execution": "TRADE"}, "do": act});
    desk.operate("POST", "/faults", json!({"faults": [fault]})).await;
}

#[tokio::test(start_paused = true)]
async fn fills_are_logged_within_milliseconds() {
    let mut desk = Desk::open().await;
    until_told(&mut desk).await;
    for _ in 0..20 {
        let order = resting(&mut desk).await;
        desk.fill(order).await;
        let took = desk.until(order, &[Status::Filled]).await;
        assert!(took < Duration::from_millis(20), "{took:?}");
    }
    desk.kill_leader().await;
    desk.reconciled().await;
    until_told(&mut desk).await;
}

#[tokio::test(start_paused = true)]
async fn comparison_finds_lost_event() {
    let mut desk = Desk::open().await;
    until_told(&mut desk).await;
    fault(&desk, "lose").await;
    let order = resting(&mut desk).await;
    desk.fill(order).await;
    let took = desk.until(order, &[Status::Filled]).await;
    assert!(took < Duration::from_secs(32), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn dropped_stream_is_replaced() {
    let mut desk = Desk::open().await;
    until_told(&mut desk).await;
    for _ in 0..3 {
        fault(&desk, "close_stream").await;
        let order = resting(&mut desk).await;
        desk.fill(order).await;
        let took = desk.until(order, &[Status::Filled]).await;
        assert!(took < Duration::from_secs(1), "compared at once: {took:?}");
        until_told(&mut desk).await;
    }
}

#[tokio::test(start_paused = true)]
async fn event_resolves_lost_answer() {
    let mut desk = Desk::open().await;
    until_told(&mut desk).await;
    desk.fault("POST", &json!({"answer": {"signal": "backend_timeout", "executed": true}})).await;
    let order = desk.buy().await;
    let took = desk.until(order, &[Status::Open]).await;
    assert!(took < Duration::from_secs(1), "{took:?}");
    assert_eq!(desk.truth(order).await.0, 1, "no second try");
}

#[tokio::test(start_paused = true)]
async fn repeated_trade_events_count_once() {
    let mut desk = Desk::open().await;
    until_told(&mut desk).await;
    let many_times = [json!("duplicate"), json!("lose")].map(|act| json!({"on": "event", "match": {"execution": "TRADE"}, "count": null, "chance": "0.5", "do": act}));
    desk.operate("POST", "/faults", json!({"faults": many_times})).await;
    let mut orders = Vec::new();
    for _ in 0..18 {
        let order = resting(&mut desk).await;
        desk.fill(order).await;
        orders.push(order);
    }
    // The next leader reads the same trades again.
    desk.kill_leader().await;
    desk.reconciled().await;
    for order in orders {
        desk.until(order, &[Status::Filled]).await;
        assert_eq!(desk.fills(order).await, 1, "of order {order}");
    }
}
