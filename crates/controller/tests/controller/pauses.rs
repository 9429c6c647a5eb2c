//! Pauses that the exchange demands: every node obeys them, they end, and cancels pass without earning a ban.

use std::time::Duration;

use domain::Action;
use domain::orders::{OrderId, Status};
use domain::trading::Phase;
use domain::trading::command::TradingAction;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::desk::{Desk, name};
use crate::lines::Line;
use crate::world::audit;

const PAUSES: [&str; 2] = ["too_many_requests", "firewall"];

fn refusal(signal: &str, seconds: u64) -> Value {
    json!({"answer": {"signal": signal, "retry_after_s": seconds, "executed": false}})
}

async fn refuse_order(desk: &mut Desk, signal: &str, seconds: u64) {
    desk.fault("POST", &refusal(signal, seconds)).await;
    let order = desk.buy().await;
    desk.until(order, &[Status::Rejected]).await;
}

async fn requests(desk: &Desk) -> Value {
    desk.operate("GET", "/usage", Value::Null).await["requests"].take()
}

#[tokio::test(start_paused = true)]
async fn throttling_ends_by_itself() {
    let mut desk = Desk::open().await;
    refuse_order(&mut desk, "too_many_requests", 7).await;
    desk.until_phase(Phase::Throttled).await;
    let before = requests(&desk).await;
    sleep(Duration::from_secs(6)).await;
    assert_eq!(requests(&desk).await, before);
    desk.until_phase(Phase::Closed).await;
    desk.rest().await;
}

#[tokio::test(start_paused = true)]
async fn cancels_pass_and_reset_ends_pause() {
    for signal in PAUSES {
        let mut desk = Desk::open().await;
        let resting = desk.rest().await;
        refuse_order(&mut desk, signal, 300).await;
        desk.cancel(resting).await;
        desk.until(resting, &[Status::Canceled]).await;
        assert_eq!(desk.phase().await, Some(Phase::Throttled));
        let reset =
            TradingAction::SetBreaker { venue: name("sim"), forced_open: false, audit: Box::new(audit()) };
        desk.propose(Action::Trading(Box::new(reset))).await;
        desk.rest().await;
    }
}

#[tokio::test(start_paused = true)]
async fn refused_cancel_makes_all_back_off() {
    for signal in PAUSES {
        let mut desk = Desk::open_at(json!({"round_trip_ms": 80})).await;
        let mut resting: Vec<OrderId> = Vec::new();
        for _ in 0..20 {
            resting.push(desk.rest().await);
        }
        refuse_order(&mut desk, signal, 300).await;
        let fault = json!({"on": "request", "match": {"method": "DELETE"}, "count": null, "do": refusal(signal, 300)});
        desk.operate("POST", "/faults", json!({"faults": [fault]})).await;
        for order in &resting {
            desk.cancel(*order).await;
        }
        sleep(Duration::from_secs(8)).await;
        assert_eq!(requests(&desk).await["DELETE /api/v3/order"], 3, "{signal}: after 0, 2 and 6 s");
        desk.operate("DELETE", "/faults", Value::Null).await;
        for order in &resting[3..] {
            desk.until(*order, &[Status::Canceled]).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn leader_without_clock_cancels_in_pause() {
    let mut desk = Desk::open().await;
    let resting = desk.rest().await;
    refuse_order(&mut desk, "too_many_requests", 300).await;
    desk.until_phase(Phase::Throttled).await;
    for node in 1..=3 {
        desk.world.kill(node).await;
        desk.restart(node).await;
    }
    let leader = desk.world.leader().await;
    assert_eq!(desk.gateways[&leader].controller.clock_differences(0), []);
    desk.cancel(resting).await;
    desk.until(resting, &[Status::Canceled]).await;
}

#[tokio::test(start_paused = true)]
async fn pause_met_by_follower_is_logged() {
    for (status, phase) in [(418, Phase::Banned), (429, Phase::Throttled)] {
        let desk = Desk::open().await;
        desk.set_lines([1 + desk.world.leader().await % 3], Line::Answers { status, bytes: 0 }).await;
        desk.until_phase(phase).await;
    }
}

#[tokio::test(start_paused = true)]
async fn order_count_holds_back_no_cancel() {
    let mut desk = Desk::open().await;
    let resting = desk.rest().await;
    desk.operate("POST", "/order-count", json!({"per_day": 200_000})).await;
    let replacement = desk.replace(resting).await;
    desk.until(replacement, &[Status::Rejected]).await;
    desk.until(resting, &[Status::Canceled]).await;
    assert_eq!(desk.phase().await, None);
}

#[tokio::test(start_paused = true)]
async fn leader_obeys_pauses_at_older_levels() {
    for (level, signal) in [(3, "too_many_requests"), (4, "too_many_orders")] {
        let mut desk = Desk::open_at_level(level).await;
        refuse_order(&mut desk, signal, 3).await;
        sleep(Duration::from_secs(2)).await;
        let held = desk.buy().await;
        desk.until(held, &[Status::Denied]).await;
        sleep(Duration::from_secs(2)).await;
        desk.rest().await;
    }
}
