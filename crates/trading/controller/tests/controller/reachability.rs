//! Nodes cannot reach the exchange: all of them, a follower, or the leader.
//!
//! Each node probes the exchange every 5 s. A `Line` is the network between one node and the exchange. The
//! nodes are 1, 2 and 3: so `1 + leader % 3` is a follower, and `6 - a - b` is the node that is neither `a`
//! nor `b`.

use std::time::Duration;

use controller::limits::{PROBE_INTERVAL, ROUND_TRIP_MAX};
use domain::trading::Phase;
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue_testing::Line;

use crate::harness::Harness;
use crate::symbols::{symbol, within};

/// Each kind of outage, with a word of its cause.
const OUTAGES: [(Line, &str); 5] = [
    (Line::Refuses, "refused"),
    (Line::Silent, "timed out"),
    (Line::Answers { status: 451, bytes: 0 }, "451"),
    (Line::Answers { status: 200, bytes: 1 }, "cannot read"),
    (Line::Answers { status: 403, bytes: 0 }, "403"),
];

/// Returns why a node cannot reach the exchange, by its own report; `None` if it can.
fn fault(harness: &Harness, node: u64) -> Option<String> {
    harness.gateways[&node].controller.reachability().remove(0).fault
}

/// Waits until another node leads, and returns it.
async fn successor(harness: &Harness, leader: u64) -> u64 {
    for _ in 0..1_000 {
        match harness.cluster.leader().await {
            node if node == leader => sleep(Duration::from_millis(100)).await,
            node => return node,
        }
    }
    panic!("node {leader} does not hand over");
}

/// An outage of less than a second hits a new leader while it reads nine symbols, so many queries fail at
/// once. That must not leave the circuit breaker open.
#[tokio::test(start_paused = true)]
async fn short_outage_causes_no_pause() {
    for outage_ms in [300, 500, 700, 900] {
        let mut harness = Harness::with_symbols(20).await;
        for number in 3..12 {
            harness.place_resting_in(&symbol(number)).await;
        }
        harness.lose_events().await;
        for number in 3..12 {
            harness.buy_by_hand(&symbol(number)).await;
        }

        let reads_before = harness.queries("myTrades").await;
        harness.call_simulator("POST", "/settings", json!({"round_trip_ms": 100})).await;
        harness.kill_leader().await;
        within(5, "the reads begin", async || harness.queries("myTrades").await > reads_before).await;

        harness.set_lines(1..=3, Line::Refuses).await;
        sleep(Duration::from_millis(outage_ms)).await;
        harness.set_lines(1..=3, Line::Works).await;
        sleep(Duration::from_secs(3)).await;
        assert_ne!(harness.breaker_phase().await, Some(Phase::Open), "{outage_ms} ms");
    }
}

/// No node reaches the exchange, so a hand-over would gain nothing. The breaker must open, and close soon
/// after the outage, all in one term.
#[tokio::test(start_paused = true)]
async fn outage_opens_breaker_without_hand_over() {
    for (line, cause) in &OUTAGES[..3] {
        let mut harness = Harness::open().await;
        let leader = harness.cluster.leader().await;
        let term = harness.cluster.replica(leader).status().term;
        harness.set_lines(1..=3, *line).await;
        sleep(PROBE_INTERVAL * 4).await;
        assert_eq!(harness.breaker_phase().await, Some(Phase::Open), "{line:?}");
        assert!(
            fault(&harness, leader).is_some_and(|text| text.contains(cause)),
            "{:?}",
            fault(&harness, leader)
        );

        harness.set_lines(1..=3, Line::Works).await;
        let restored_at = Instant::now();
        harness.until_phase(Phase::Closed).await;
        assert!(
            restored_at.elapsed() < Duration::from_millis(2_500),
            "{line:?}: {:?}",
            restored_at.elapsed()
        );
        harness.place_resting().await;
        assert_eq!(harness.cluster.replica(leader).status().term, term, "{line:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn disconnected_follower_stops_no_trading() {
    let mut harness = Harness::open().await;
    let follower = 1 + harness.cluster.leader().await % 3;
    for (line, cause) in OUTAGES {
        harness.set_lines([follower], line).await;
        sleep(PROBE_INTERVAL * 3).await;
        assert!(fault(&harness, follower).is_some_and(|text| text.contains(cause)), "{line:?}");
        assert_eq!(harness.breaker_phase().await, None, "{line:?}");
        harness.place_resting().await;
    }
}

/// Only one follower still reaches the exchange. The leader must choose that one.
#[tokio::test(start_paused = true)]
async fn leader_hands_over_to_working_node() {
    for (line, _) in OUTAGES {
        let mut harness = Harness::open().await;
        let leader = harness.cluster.leader().await;
        let working = if leader == 3 { 2 } else { 3 };
        harness.set_lines((1..=3).filter(|node| *node != working), line).await;
        // This makes a probe due. A 403 to another request would first pause all nodes.
        harness.suspend(PROBE_INTERVAL);
        assert_eq!(successor(&harness, leader).await, working, "{line:?}");
        harness.until_reconciled().await;
        harness.until_phase(Phase::Closed).await;
        harness.place_resting().await;
    }
}

/// Two leaders in a row lose the exchange. The second must hand over as promptly as the first.
#[tokio::test(start_paused = true)]
async fn unable_leader_gives_way_without_cooldown() {
    let harness = Harness::open().await;
    let first = harness.cluster.leader().await;
    harness.set_lines([first], Line::Refuses).await;
    let second = successor(&harness, first).await;

    harness.set_lines([second], Line::Refuses).await;
    within(6, "it notices", async || fault(&harness, second).is_some()).await;
    within(5, "the third leads", async || harness.cluster.leader().await == 6 - first - second).await;
}

/// Each follower in turn is cut off from the exchange. A drained leader must hand over to the other.
#[tokio::test(start_paused = true)]
async fn drain_chooses_the_node_that_trades() {
    for offset in [0, 1] {
        let harness = Harness::open().await;
        let leader = harness.cluster.leader().await;
        let disconnected = 1 + (leader + offset) % 3;
        harness.set_lines([disconnected], Line::Refuses).await;
        within(6, "it notices", async || fault(&harness, disconnected).is_some()).await;

        harness.cluster.replica(leader).drain().await;
        assert_eq!(harness.cluster.leader().await, 6 - leader - disconnected);
    }
}

/// The exchange is equally slow for all nodes. From `ROUND_TRIP_MAX` on the leader must report that, and stay
/// the leader.
#[tokio::test(start_paused = true)]
async fn slow_exchange_names_the_leader() {
    let harness = Harness::open().await;
    let leader = harness.cluster.leader().await;
    let is_named = || harness.gateways[&leader].controller.reachability()[0].slow_round_trip.is_some();

    harness
        .call_simulator("POST", "/settings", json!({"round_trip_ms": ROUND_TRIP_MAX.as_millis() - 50}))
        .await;
    sleep(PROBE_INTERVAL * 4).await;
    assert!(!is_named(), "a distant exchange is no problem");

    harness.call_simulator("POST", "/settings", json!({"round_trip_ms": ROUND_TRIP_MAX.as_millis()})).await;
    within(20, "the leader is named", async || is_named()).await;
    assert_eq!(harness.cluster.leader().await, leader, "no node is faster");

    harness.call_simulator("POST", "/settings", json!({"round_trip_ms": 0})).await;
    within(3, "the problem ends", async || !is_named()).await;
}
