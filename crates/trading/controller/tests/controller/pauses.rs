//! Pauses that the exchange demands: every node obeys them, they end, and cancels pass without earning a ban.

use std::time::Duration;

use domain::Action;
use domain::orders::{OrderId, Status};
use domain::trading::Phase;
use domain::trading::command::TradingAction;
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;
use venue_testing::Line;

use crate::harness::{Harness, name};

const PAUSES: [&str; 2] = ["too_many_requests", "firewall"];

fn refusal(signal: &str, seconds: u64) -> Value {
    json!({"answer": {"signal": signal, "retry_after_s": seconds, "executed": false}})
}

async fn refuse_order(harness: &mut Harness, signal: &str, seconds: u64) {
    harness.fault("POST", &refusal(signal, seconds)).await;
    let order = harness.buy().await;
    harness.until(order, &[Status::Rejected]).await;
}

async fn requests(harness: &Harness) -> Value {
    harness.operate("GET", "/usage", Value::Null).await["requests"].take()
}

#[tokio::test(start_paused = true)]
async fn throttling_ends_by_itself() {
    let mut harness = Harness::open().await;
    refuse_order(&mut harness, "too_many_requests", 7).await;
    harness.until_phase(Phase::Throttled).await;
    let before = requests(&harness).await;
    sleep(Duration::from_secs(6)).await;
    assert_eq!(requests(&harness).await, before);
    harness.until_phase(Phase::Closed).await;
    harness.rest().await;
}

#[tokio::test(start_paused = true)]
async fn cancels_pass_and_reset_ends_pause() {
    for signal in PAUSES {
        let mut harness = Harness::open().await;
        let resting = harness.rest().await;
        refuse_order(&mut harness, signal, 300).await;
        harness.cancel(resting).await;
        harness.until(resting, &[Status::Canceled]).await;
        assert_eq!(harness.phase().await, Some(Phase::Throttled));
        let reset =
            TradingAction::SetBreaker { venue: name("sim"), forced_open: false, audit: Box::new(audit()) };
        harness.propose(Action::Trading(Box::new(reset))).await;
        harness.rest().await;
    }
}

#[tokio::test(start_paused = true)]
async fn refused_cancel_makes_all_back_off() {
    for signal in PAUSES {
        let mut harness = Harness::open_at(json!({"round_trip_ms": 80})).await;
        let mut resting: Vec<OrderId> = Vec::new();
        for _ in 0..20 {
            resting.push(harness.rest().await);
        }
        refuse_order(&mut harness, signal, 300).await;
        let fault = json!({"on": "request", "match": {"method": "DELETE"}, "count": null, "do": refusal(signal, 300)});
        harness.operate("POST", "/faults", json!({"faults": [fault]})).await;
        for order in &resting {
            harness.cancel(*order).await;
        }
        sleep(Duration::from_secs(8)).await;
        assert_eq!(requests(&harness).await["DELETE /api/v3/order"], 3, "{signal}: after 0, 2 and 6 s");
        harness.operate("DELETE", "/faults", Value::Null).await;
        for order in &resting[3..] {
            harness.until(*order, &[Status::Canceled]).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn leader_without_clock_cancels_in_pause() {
    let mut harness = Harness::open().await;
    let resting = harness.rest().await;
    refuse_order(&mut harness, "too_many_requests", 300).await;
    harness.until_phase(Phase::Throttled).await;
    for node in 1..=3 {
        harness.cluster.kill(node).await;
        harness.restart(node).await;
    }
    let leader = harness.cluster.leader().await;
    assert_eq!(harness.gateways[&leader].controller.clock_differences(0), []);
    harness.cancel(resting).await;
    harness.until(resting, &[Status::Canceled]).await;
}

#[tokio::test(start_paused = true)]
async fn pause_met_by_follower_is_logged() {
    for (status, phase) in [(418, Phase::Banned), (429, Phase::Throttled)] {
        let harness = Harness::open().await;
        harness.set_lines([1 + harness.cluster.leader().await % 3], Line::Answers { status, bytes: 0 }).await;
        harness.until_phase(phase).await;
    }
}

#[tokio::test(start_paused = true)]
async fn order_count_holds_back_no_cancel() {
    let mut harness = Harness::open().await;
    let resting = harness.rest().await;
    harness.operate("POST", "/order-count", json!({"per_day": 200_000})).await;
    let replacement = harness.replace(resting).await;
    harness.until(replacement, &[Status::Rejected]).await;
    harness.until(resting, &[Status::Canceled]).await;
    assert_eq!(harness.phase().await, None);
}

#[tokio::test(start_paused = true)]
async fn leader_obeys_pauses_at_older_levels() {
    for (level, signal) in [(3, "too_many_requests"), (4, "too_many_orders")] {
        let mut harness = Harness::open_at_level(level).await;
        refuse_order(&mut harness, signal, 3).await;
        sleep(Duration::from_secs(2)).await;
        let held = harness.buy().await;
        harness.until(held, &[Status::Denied]).await;
        sleep(Duration::from_secs(2)).await;
        harness.rest().await;
    }
}
