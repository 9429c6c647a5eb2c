//! A standby is ready for a take-over, also if its connections have died.
//!
//! Time is paused, so a duration here counts sequential round trips and fixed pauses, and nothing of the machine.

use std::time::Duration;

use domain::orders::Status;
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue_testing::Line;

use crate::harness::Harness;

const ROUND_TRIP: Duration = Duration::from_millis(80);

/// Returns a harness at a distant exchange, where TCP and TLS cost a round trip each. Each node has probed it on the connections
/// for orders, cancels and queries.
async fn harness_with_distant_exchange() -> Harness {
    let mut harness = Harness::with_slow_heartbeat(json!({"round_trip_ms": ROUND_TRIP.as_millis()}), 1).await;
    *harness.lines.handshake.lock() = 2 * ROUND_TRIP;
    harness.rest().await;
    sleep(Duration::from_secs(16)).await;
    harness
}

/// Returns the round trips from the next election until the first order is answered, and the connections that the order opened.
async fn take_over(harness: &mut Harness) -> (u128, usize) {
    while harness.cluster.nodes.keys().all(|node| harness.cluster.replica(*node).stamp().is_none()) {
        sleep(Duration::from_millis(1)).await;
    }
    let elected = Instant::now();
    harness.reconciled().await;
    let before = connections(harness);
    let order = harness.buy().await;
    harness.until(order, &[Status::Open]).await;
    assert_eq!(harness.truth(order).await.0, 1);
    (elected.elapsed().as_millis() / ROUND_TRIP.as_millis(), connections(harness) - before)
}

async fn followers(harness: &Harness) -> [u64; 2] {
    let leader = harness.cluster.leader().await;
    [1 + leader % 3, 1 + (leader + 1) % 3]
}

fn connections(harness: &Harness) -> usize {
    harness.lines.dialed.lock().len()
}

#[tokio::test(start_paused = true)]
async fn take_over_needs_four_round_trips() {
    let mut harness = harness_with_distant_exchange().await;
    let comparisons = harness.queries("openOrders").await;
    harness.kill_leader().await;
    assert_eq!(take_over(&mut harness).await, (4, 0), "probe, subscription, comparison, order");
    sleep(Duration::from_secs(2)).await;
    assert_eq!(harness.queries("openOrders").await, comparisons + 1, "the subscription came first");
}

#[tokio::test(start_paused = true)]
async fn closed_connections_lose_no_order() {
    let mut harness = harness_with_distant_exchange().await;
    let followers = followers(&harness).await;
    harness.set_lines(followers, Line::Refuses).await;
    harness.set_lines(followers, Line::Works).await;
    harness.kill_leader().await;
    assert_eq!(take_over(&mut harness).await.1, 0);
    assert_eq!(streams(&harness), [true]);
}

fn streams(harness: &Harness) -> Vec<bool> {
    let running = harness.cluster.nodes.keys().map(|node| &harness.gateways[node].controller);
    running.flat_map(|it| it.event_streams()).map(|(_, is_up)| is_up).collect()
}

#[tokio::test(start_paused = true)]
async fn silently_dropped_connections_lose_no_order() {
    let mut harness = harness_with_distant_exchange().await;
    harness.set_lines(followers(&harness).await, Line::Forgets).await;
    harness.kill_leader().await;
    assert_eq!(take_over(&mut harness).await.1, 0);
}
