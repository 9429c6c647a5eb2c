//! A standby is ready for a take-over, also if its connections have died.
//!
//! Time is paused, so a duration here counts sequential round trips and fixed pauses, and nothing of the
//! machine.

use std::time::Duration;

use domain::orders::Status;
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue_testing::Line;

use crate::harness::Harness;

const ROUND_TRIP: Duration = Duration::from_millis(80);

/// Returns a harness at a distant exchange, where TCP and TLS cost a round trip each. Each node has probed it
/// on the connections for orders, cancels and queries.
async fn harness_with_distant_exchange() -> Harness {
    let mut harness = Harness::with_slow_heartbeat(json!({"round_trip_ms": ROUND_TRIP.as_millis()}), 1).await;
    *harness.lines.handshake.lock() = 2 * ROUND_TRIP;
    harness.place_resting().await;
    sleep(Duration::from_secs(16)).await;
    harness
}

/// Cost of a take-over.
struct TakeOver {
    /// Round trips from the election until the first order is answered.
    round_trips: u128,
    /// Connections that this order had to open.
    new_connections: usize,
}

/// Waits for the next leader, and places an order as soon as the account opens. Fails unless it is sent once
/// and rests.
async fn take_over(harness: &mut Harness) -> TakeOver {
    while harness.cluster.nodes.keys().all(|node| harness.cluster.replica(*node).stamp().is_none()) {
        sleep(Duration::from_millis(1)).await;
    }
    let elected = Instant::now();
    harness.until_reconciled().await;

    let before = connections(harness);
    let order = harness.buy().await;
    harness.until_status(order, &[Status::Open]).await;
    assert_eq!(harness.times_sent(order).await, 1);

    TakeOver {
        round_trips: elected.elapsed().as_millis() / ROUND_TRIP.as_millis(),
        new_connections: connections(harness) - before,
    }
}

async fn followers(harness: &Harness) -> [u64; 2] {
    let leader = harness.cluster.leader().await;
    [1 + leader % 3, 1 + (leader + 1) % 3]
}

/// Returns the number of connections that the nodes have opened to the exchange so far.
fn connections(harness: &Harness) -> usize {
    harness.lines.dialed.lock().len()
}

#[tokio::test(start_paused = true)]
async fn take_over_needs_four_round_trips() {
    let mut harness = harness_with_distant_exchange().await;
    let comparisons = harness.queries("openOrders").await;
    harness.kill_leader().await;

    let TakeOver { round_trips, new_connections } = take_over(&mut harness).await;
    assert_eq!((round_trips, new_connections), (4, 0), "probe, subscription, comparison, order");

    // A comparison before the subscription would have to be repeated after it.
    sleep(Duration::from_secs(2)).await;
    assert_eq!(harness.queries("openOrders").await, comparisons + 1, "the subscription came first");
}

/// The followers' connections are closed just before the failover. The new leader must replace them before
/// its first order.
#[tokio::test(start_paused = true)]
async fn closed_connections_lose_no_order() {
    let mut harness = harness_with_distant_exchange().await;
    let followers = followers(&harness).await;
    // A change of the line closes its connections.
    harness.set_lines(followers, Line::Refuses).await;
    harness.set_lines(followers, Line::Works).await;
    harness.kill_leader().await;
    assert_eq!(take_over(&mut harness).await.new_connections, 0);
    assert_eq!(streams(&harness), [true]);
}

/// Returns whether each event stream is connected. Only the leader has one.
fn streams(harness: &Harness) -> Vec<bool> {
    let running = harness.cluster.nodes.keys().map(|node| &harness.gateways[node].controller);
    running.flat_map(|controller| controller.event_streams()).map(|(_, is_up)| is_up).collect()
}

/// The followers' connections drop all packets, as after a NAT has lost its table. The first order must not
/// be sent into one of them.
#[tokio::test(start_paused = true)]
async fn silently_dropped_connections_lose_no_order() {
    let mut harness = harness_with_distant_exchange().await;
    harness.set_lines(followers(&harness).await, Line::Forgets).await;
    harness.kill_leader().await;
    assert_eq!(take_over(&mut harness).await.new_connections, 0);
}
