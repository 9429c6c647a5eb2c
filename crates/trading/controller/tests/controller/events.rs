//! Events of the exchange reach the log at once, and the comparison finds those that were lost.

use std::time::Duration;

use domain::orders::{OrderId, Status};
use serde_json::json;
use tokio::time::Instant;

use crate::harness::Harness;

async fn resting(harness: &mut Harness) -> OrderId {
    let order = harness.buy().await;
    harness.until(order, &[Status::Open]).await;
    order
}

/// Waits until fills reach the log as events, and not through a question.
async fn until_events_arrive(harness: &mut Harness) {
    let begun = Instant::now();
    loop {
        let order = resting(harness).await;
        harness.fill(order).await;
        if harness.until(order, &[Status::Filled]).await < Duration::from_millis(20) {
            return;
        }
        assert!(begun.elapsed() < Duration::from_secs(20), "no event has come");
    }
}

async fn fault(harness: &Harness, act: &str) {
    let fault = json!({"on": "event", "match": {"execution": "TRADE"}, "do": act});
    harness.operate("POST", "/faults", json!({"faults": [fault]})).await;
}

#[tokio::test(start_paused = true)]
async fn fills_are_logged_within_milliseconds() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    for _ in 0..20 {
        let order = resting(&mut harness).await;
        harness.fill(order).await;
        let took = harness.until(order, &[Status::Filled]).await;
        assert!(took < Duration::from_millis(20), "{took:?}");
    }
    harness.kill_leader().await;
    harness.reconciled().await;
    until_events_arrive(&mut harness).await;
}

#[tokio::test(start_paused = true)]
async fn comparison_finds_lost_event() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    fault(&harness, "lose").await;
    let order = resting(&mut harness).await;
    harness.fill(order).await;
    let took = harness.until(order, &[Status::Filled]).await;
    assert!(took < Duration::from_secs(32), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn dropped_stream_is_replaced() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    for _ in 0..3 {
        fault(&harness, "close_stream").await;
        let order = resting(&mut harness).await;
        harness.fill(order).await;
        let took = harness.until(order, &[Status::Filled]).await;
        assert!(took < Duration::from_secs(1), "compared at once: {took:?}");
        until_events_arrive(&mut harness).await;
    }
}

#[tokio::test(start_paused = true)]
async fn event_resolves_lost_answer() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    harness.fault("POST", &json!({"answer": {"signal": "backend_timeout", "executed": true}})).await;
    let order = harness.buy().await;
    let took = harness.until(order, &[Status::Open]).await;
    assert!(took < Duration::from_secs(1), "{took:?}");
    assert_eq!(harness.truth(order).await.0, 1, "no second try");
}

#[tokio::test(start_paused = true)]
async fn repeated_trade_events_count_once() {
    let mut harness = Harness::open().await;
    until_events_arrive(&mut harness).await;
    let many_times = [json!("duplicate"), json!("lose")].map(|act| json!({"on": "event", "match": {"execution": "TRADE"}, "count": null, "chance": "0.5", "do": act}));
    harness.operate("POST", "/faults", json!({"faults": many_times})).await;
    let mut orders = Vec::new();
    for _ in 0..18 {
        let order = resting(&mut harness).await;
        harness.fill(order).await;
        orders.push(order);
    }
    // The next leader reads the same trades again.
    harness.kill_leader().await;
    harness.reconciled().await;
    for order in orders {
        harness.until(order, &[Status::Filled]).await;
        assert_eq!(harness.fills(order).await, 1, "of order {order}");
    }
}
