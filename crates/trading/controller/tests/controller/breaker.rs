//! The circuit breaker of an exchange, through failures, bans and changes of leadership.

use std::time::Duration;

use domain::limits::{TRIAL_ANSWER_MS_MAX, TRIAL_ORDERS};
use domain::orders::Status;
use domain::orders::reason::Reason;
use domain::trading::Phase;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Harness, refused};
use crate::symbols::within;

/// Makes new orders fail, and nothing else, until the faults are removed.
async fn fail_orders(harness: &Harness) {
    let fault = json!({
        "on": "request",
        "match": {"method": "POST", "path": "/api/v3/order"},
        "count": null,
        "do": {"answer": {"status": 503, "executed": false}},
    });
    harness.operate("POST", "/faults", json!({"faults": [fault]})).await;
}

#[tokio::test(start_paused = true)]
async fn breaker_stops_orders_until_recovery() {
    let mut harness = Harness::open().await;
    let resting = harness.buy().await;
    harness.until(resting, &[Status::Open]).await;
    fail_orders(&harness).await;
    for _ in 0..5 {
        let order = harness.buy().await;
        harness.until(order, &[Status::SubmitUnknown]).await;
    }
    harness.until_phase(Phase::Open).await;
    let submission = harness.submission();
    assert_eq!(refused(&harness.propose(submission).await), [Reason::BreakerOpen]);
    harness.cancel(resting).await;
    harness.until(resting, &[Status::Canceled]).await;

    harness.kill_leader().await;
    within(30, "the failed orders are resolved", async || harness.is_all_open().await).await;
    let submission = harness.submission();
    assert_eq!(refused(&harness.propose(submission).await), [Reason::BreakerOpen], "after a failover");

    harness.operate("DELETE", "/faults", json!(null)).await;
    harness.until_phase(Phase::HalfOpen).await;
    for _ in 0..3 {
        let order = harness.buy().await;
        harness.until(order, &[Status::Open]).await;
    }
    harness.until_phase(Phase::Closed).await;
}

#[tokio::test(start_paused = true)]
async fn failover_between_trial_orders_stops_trading_briefly() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 1).await;
    harness
        .fault("POST", &json!({"answer": {"signal": "banned", "retry_after_s": 1, "executed": false}}))
        .await;
    harness.buy().await;
    harness.until_phase(Phase::HalfOpen).await;
    harness.reconciled().await;
    harness.rest().await;

    harness.kill_leader().await;
    harness.reconciled().await;
    for _ in 1..TRIAL_ORDERS {
        harness.rest().await;
    }
    let submission = harness.submission();
    assert_eq!(refused(&harness.propose(submission).await), [Reason::BreakerOpen]);

    sleep(Duration::from_millis(TRIAL_ANSWER_MS_MAX + 1_000)).await;
    for _ in 0..TRIAL_ORDERS {
        harness.rest().await;
    }
    harness.until_phase(Phase::Closed).await;
}

#[tokio::test(start_paused = true)]
async fn no_node_sends_anything_during_a_ban() {
    let mut harness = Harness::open().await;
    harness
        .fault("POST", &json!({"answer": {"signal": "banned", "retry_after_s": 120, "executed": false}}))
        .await;
    let order = harness.buy().await;
    harness.until(order, &[Status::Rejected]).await;
    harness.until_phase(Phase::Banned).await;
    assert_eq!(harness.requests_while_banned().await, 0);
    sleep(Duration::from_secs(40)).await;
    harness.kill_leader().await;
    sleep(Duration::from_secs(70)).await;
    harness.until_phase(Phase::HalfOpen).await;
    assert_eq!(harness.requests_while_banned().await, 0);
    harness.reconciled().await;
    let order = harness.buy().await;
    harness.until(order, &[Status::Open]).await;
}

#[tokio::test(start_paused = true)]
async fn cancels_pass_under_tight_rate_limit() {
    let settings = json!({"weight_per_minute": 600, "orders_per_10_seconds": 1_000});
    let mut harness = Harness::open_at(settings).await;
    for number in 0..200 {
        let order = harness.buy().await;
        harness.until(order, &[Status::Open]).await;
        harness.cancel(order).await;
        let took = harness.until(order, &[Status::Canceled]).await;
        assert!(took < Duration::from_secs(1), "order {number}: {took:?}");
        if number == 100 {
            harness.kill_leader().await;
            harness.reconciled().await;
        }
    }
    let ledger = harness.operate("GET", "/ledger", Value::Null).await;
    let requests = ledger["requests"].as_array().expect("a list").iter();
    assert!(requests.clone().count() >= 400);
    assert_eq!(requests.filter(|it| it["status"] != 200).count(), 0, "refused for its weight");
    assert_eq!(harness.requests_while_banned().await, 0);
}
