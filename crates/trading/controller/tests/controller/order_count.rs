//! The count of an account's unfilled orders: the pause at its limit, and the probe after a fill.

use std::time::Duration;

use domain::orders::Status;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::Harness;
use crate::symbols::within;

/// Returns how many orders the exchange has refused for their count.
async fn refusals(harness: &Harness) -> usize {
    let ledger = harness.operate("GET", "/ledger", Value::Null).await;
    ledger["requests"].as_array().expect("a list").iter().filter(|request| request["status"] == 429).count()
}

async fn reach_daily_limit(harness: &mut Harness, count: u32) {
    harness.operate("POST", "/order-count", json!({"per_day": count})).await;
    let refused = harness.buy().await;
    harness.until(refused, &[Status::Rejected]).await;
    within(1, "the account closes", async || !harness.is_all_open().await).await;
}

#[tokio::test(start_paused = true)]
async fn account_pauses_at_its_queried_limit() {
    let mut harness = Harness::with_slow_heartbeat(json!({"orders_per_10_seconds": 2}), 1).await;
    for _ in 0..9 {
        within(11, "the account opens", async || harness.is_all_open().await).await;
        let order = harness.buy().await;
        harness.until(order, &[Status::Open, Status::Rejected]).await;
        sleep(Duration::from_millis(300)).await;
    }
    assert_eq!((refusals(&harness).await, harness.queries("rateLimit/order").await), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn fill_ends_the_daily_pause() {
    let mut harness = Harness::open_at(json!({"orders_per_day": 100})).await;
    let resting = harness.rest().await;
    reach_daily_limit(&mut harness, 100).await;

    harness.fill(resting).await;
    within(1, "the account opens", async || harness.is_all_open().await).await;
    harness.rest().await;
}

#[tokio::test(start_paused = true)]
async fn only_one_order_probes_after_fill() {
    let mut harness = Harness::open_at(json!({"orders_per_day": 100, "round_trip_ms": 400})).await;
    let resting = harness.rest().await;
    reach_daily_limit(&mut harness, 500).await;

    harness.fill(resting).await;
    within(2, "the account opens", async || harness.is_all_open().await).await;
    let orders = [harness.buy().await, harness.buy().await, harness.buy().await];
    for order in orders {
        harness.until(order, &[Status::Rejected, Status::Denied]).await;
    }
    assert_eq!(refusals(&harness).await, 2);
    within(1, "the account closes again", async || !harness.is_all_open().await).await;
}
