//! Pauses that the exchange demands: every node obeys them, they end, and cancels pass without earning a ban.
//!
//! A pause is the phase `Throttled` or `Banned` of the exchange's circuit breaker in the log.

use std::time::Duration;

use domain::Action;
use domain::orders::{OrderId, Status};
use domain::trading::Phase;
use domain::trading::command::TradingAction;
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;
use venue_testing::Line;

use crate::harness::{Harness, parse};

/// The simulator's names for the two answers that begin the phase `Throttled`: 429 and 403.
const PAUSES: [&str; 2] = ["too_many_requests", "firewall"];

/// Returns the fault by which the exchange refuses a request, and demands a pause of this length.
fn refusal(signal: &str, seconds: u64) -> Value {
    json!({"answer": {"signal": signal, "retry_after_s": seconds, "executed": false}})
}

/// Submits an order that the exchange refuses with a demand for a pause, and waits for that rejection.
async fn refuse_order(harness: &mut Harness, signal: &str, seconds: u64) {
    harness.fault_next("POST", &refusal(signal, seconds)).await;
    let order = harness.buy().await;
    harness.until_status(order, &[Status::Rejected]).await;
}

/// Returns the number of requests that the exchange has received at each route.
async fn requests(harness: &Harness) -> Value {
    harness.call_simulator("GET", "/usage", Value::Null).await["requests"].take()
}

/// No node may send a request during a pause of 7 s, and orders pass again after it.
#[tokio::test(start_paused = true)]
async fn throttling_ends_by_itself() {
    let mut harness = Harness::open().await;
    refuse_order(&mut harness, "too_many_requests", 7).await;
    harness.until_phase(Phase::Throttled).await;
    let before = requests(&harness).await;
    sleep(Duration::from_secs(6)).await;
    assert_eq!(requests(&harness).await, before);
    harness.until_phase(Phase::Closed).await;
    harness.place_resting().await;
}

#[tokio::test(start_paused = true)]
async fn cancels_pass_and_reset_ends_pause() {
    for signal in PAUSES {
        let mut harness = Harness::open().await;
        let resting = harness.place_resting().await;
        refuse_order(&mut harness, signal, 300).await;
        harness.cancel(resting).await;
        harness.until_status(resting, &[Status::Canceled]).await;
        assert_eq!(harness.breaker_phase().await, Some(Phase::Throttled));
        let reset =
            TradingAction::SetBreaker { venue: parse("sim"), forced_open: false, audit: Box::new(audit()) };
        harness.propose(Action::Trading(Box::new(reset))).await;
        harness.place_resting().await;
    }
}

/// Twenty cancels are queued in a pause, and the exchange refuses cancels too. Only one at a time may try,
/// with a growing pause, or the address would be banned.
#[tokio::test(start_paused = true)]
async fn refused_cancel_makes_all_back_off() {
    for signal in PAUSES {
        let mut harness = Harness::open_at(json!({"round_trip_ms": 80})).await;
        let mut resting: Vec<OrderId> = Vec::new();
        for _ in 0..20 {
            resting.push(harness.place_resting().await);
        }
        refuse_order(&mut harness, signal, 300).await;
        let fault = json!({"on": "request", "match": {"method": "DELETE"}, "count": null, "do": refusal(signal, 300)});
        harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;

        for order in &resting {
            harness.cancel(*order).await;
        }
        sleep(Duration::from_secs(8)).await;
        assert_eq!(requests(&harness).await["DELETE /api/v3/order"], 3, "{signal}: after 0, 2 and 6 s");

        harness.call_simulator("DELETE", "/faults", Value::Null).await;
        // The first three were the refused probes.
        for order in &resting[3..] {
            harness.until_status(*order, &[Status::Canceled]).await;
        }
    }
}

/// All nodes restart during a pause, so none has measured the exchange's clock, and none may probe. A cancel
/// must pass all the same.
#[tokio::test(start_paused = true)]
async fn leader_without_clock_cancels_in_pause() {
    let mut harness = Harness::open().await;
    let resting = harness.place_resting().await;
    refuse_order(&mut harness, "too_many_requests", 300).await;
    harness.until_phase(Phase::Throttled).await;
    for node in 1..=3 {
        harness.cluster.kill(node).await;
        harness.restart(node).await;
    }
    let leader = harness.cluster.leader().await;
    assert_eq!(harness.gateways[&leader].controller.clock_differences(0), []);
    harness.cancel(resting).await;
    harness.until_status(resting, &[Status::Canceled]).await;
}

/// Only a follower's probe gets the answer 418 or 429. The pause holds for the whole cluster, so it must
/// reach the log.
#[tokio::test(start_paused = true)]
async fn pause_met_by_follower_is_logged() {
    for (status, phase) in [(418, Phase::Banned), (429, Phase::Throttled)] {
        let harness = Harness::open().await;
        harness.set_lines([1 + harness.cluster.leader().await % 3], Line::Answers { status, bytes: 0 }).await;
        harness.until_phase(phase).await;
    }
}

/// The exchange refuses a whole replacement for the account's order count. The old order must still be
/// canceled, and the circuit breaker must not change.
#[tokio::test(start_paused = true)]
async fn order_count_holds_back_no_cancel() {
    let mut harness = Harness::open().await;
    let resting = harness.place_resting().await;
    harness.call_simulator("POST", "/order-count", json!({"per_day": 200_000})).await;
    let replacement = harness.replace(resting).await;
    harness.until_status(replacement, &[Status::Rejected]).await;
    harness.until_status(resting, &[Status::Canceled]).await;
    assert_eq!(harness.breaker_phase().await, None);
}
