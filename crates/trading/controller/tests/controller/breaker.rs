//! The circuit breaker of an exchange, through failures, bans and changes of leadership.
//!
//! An open breaker refuses new orders and lets cancels pass. After its pause it is *half-open*, and closes
//! when three trial orders have been answered.

use std::time::Duration;

use domain::limits::{TRIAL_ANSWER_MS_MAX, TRIAL_ORDERS};
use domain::orders::Status;
use domain::orders::reason::Reason;
use domain::trading::Phase;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Harness, refusal_reasons};
use crate::symbols::within;

const ORDER: &str = "/api/v3/order";
const TEST_ORDER: &str = "/api/v3/order/test";

/// Makes new orders or test orders fail, and nothing else, until the faults are removed.
async fn fail(harness: &Harness, path: &str) {
    let fault = json!({
        "on": "request",
        "match": {"method": "POST", "path": path},
        "count": null,
        "do": {"answer": {"status": 503, "executed": false}},
    });
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
}

/// Five failures in a row open the breaker.
async fn open_by_failed_orders(harness: &mut Harness) {
    fail(harness, ORDER).await;
    for _ in 0..5 {
        let order = harness.buy().await;
        harness.until_status(order, &[Status::SubmitUnknown]).await;
    }
    harness.until_phase(Phase::Open).await;
}

/// The pause is at least 27 s. The exchange answers test orders, although real ones still fail.
#[tokio::test(start_paused = true)]
async fn test_orders_begin_early_trials() {
    let mut harness = Harness::open().await;
    open_by_failed_orders(&mut harness).await;
    within(7, "the trial", async || harness.breaker_phase().await == Some(Phase::HalfOpen)).await;

    harness.buy().await;
    harness.until_phase(Phase::Open).await;
    sleep(Duration::from_secs(6)).await;
    assert_eq!(harness.breaker_phase().await, Some(Phase::Open));
    within(9, "the next trial", async || harness.breaker_phase().await == Some(Phase::HalfOpen)).await;
}

#[tokio::test(start_paused = true)]
async fn breaker_stops_orders_until_recovery() {
    let mut harness = Harness::open().await;
    let resting = harness.place_resting().await;
    fail(&harness, TEST_ORDER).await;

    // The breaker refuses new orders, but not the cancel.
    open_by_failed_orders(&mut harness).await;
    let submission = harness.submission();
    assert_eq!(refusal_reasons(&harness.propose(submission).await), [Reason::BreakerOpen]);
    harness.cancel(resting).await;
    harness.until_status(resting, &[Status::Canceled]).await;

    // The breaker is in the log, so the next leader obeys it.
    harness.kill_leader().await;
    within(30, "the failed orders are resolved", async || harness.is_all_open().await).await;
    let submission = harness.submission();
    assert_eq!(
        refusal_reasons(&harness.propose(submission).await),
        [Reason::BreakerOpen],
        "after a failover"
    );

    // The exchange recovers, and the trial orders close the breaker.
    harness.call_simulator("DELETE", "/faults", json!(null)).await;
    harness.until_phase(Phase::HalfOpen).await;
    for _ in 0..3 {
        harness.place_resting().await;
    }
    harness.until_phase(Phase::Closed).await;
}

/// The old leader has seen the answer to one trial order, and the new one sees the others. Neither has
/// counted enough to close the breaker, and no trial is left. After a timeout it must allow new trials.
#[tokio::test(start_paused = true)]
async fn failover_between_trial_orders_stops_trading_briefly() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 1).await;
    harness
        .fault_next("POST", &json!({"answer": {"signal": "banned", "retry_after_s": 1, "executed": false}}))
        .await;
    harness.buy().await;
    harness.until_phase(Phase::HalfOpen).await;
    harness.until_reconciled().await;
    harness.place_resting().await;

    harness.kill_leader().await;
    harness.until_reconciled().await;
    for _ in 1..TRIAL_ORDERS {
        harness.place_resting().await;
    }
    let submission = harness.submission();
    assert_eq!(refusal_reasons(&harness.propose(submission).await), [Reason::BreakerOpen]);

    sleep(Duration::from_millis(TRIAL_ANSWER_MS_MAX + 1_000)).await;
    for _ in 0..TRIAL_ORDERS {
        harness.place_resting().await;
    }
    harness.until_phase(Phase::Closed).await;
}

/// The exchange bans the address for 120 s, and the leader dies after 40 s. Any request would lengthen the
/// ban, so neither a follower nor the next leader may send one.
#[tokio::test(start_paused = true)]
async fn no_node_sends_anything_during_a_ban() {
    let mut harness = Harness::open().await;
    harness
        .fault_next("POST", &json!({"answer": {"signal": "banned", "retry_after_s": 120, "executed": false}}))
        .await;
    let order = harness.buy().await;
    harness.until_status(order, &[Status::Rejected]).await;
    harness.until_phase(Phase::Banned).await;
    assert_eq!(harness.requests_while_banned().await, 0);

    sleep(Duration::from_secs(40)).await;
    harness.kill_leader().await;
    sleep(Duration::from_secs(70)).await;
    harness.until_phase(Phase::HalfOpen).await;
    assert_eq!(harness.requests_while_banned().await, 0);

    harness.until_reconciled().await;
    harness.place_resting().await;
}

/// The exchange allows a tenth of its usual request weight. Through 200 orders and a failover, the leader's
/// own queries must leave room: every cancel is prompt, and no request is refused.
#[tokio::test(start_paused = true)]
async fn cancels_pass_under_tight_rate_limit() {
    let settings = json!({"weight_per_minute": 600, "orders_per_10_seconds": 1_000});
    let mut harness = Harness::open_at(settings).await;
    for number in 0..200 {
        let order = harness.place_resting().await;
        harness.cancel(order).await;
        let took = harness.until_status(order, &[Status::Canceled]).await;
        assert!(took < Duration::from_secs(1), "order {number}: {took:?}");
        if number == 100 {
            harness.kill_leader().await;
            harness.until_reconciled().await;
        }
    }

    let ledger = harness.call_simulator("GET", "/ledger", Value::Null).await;
    let requests = ledger["requests"].as_array().expect("a list").iter();
    // Each of the 200 orders has a request and a cancel.
    assert!(requests.clone().count() >= 400);
    assert_eq!(requests.filter(|request| request["status"] != 200).count(), 0, "refused for its weight");
    assert_eq!(harness.requests_while_banned().await, 0);
}
