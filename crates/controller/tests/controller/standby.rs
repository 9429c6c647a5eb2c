//! A standby is ready for a take-over, also if its connections have died.
//!
//! Time is paused, so a duration here counts sequential round trips and fixed pauses, and nothing of the machine.

use std::time::Duration;

use domain::orders::Status;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::desk::Desk;
use crate::lines::Line;

const ROUND_TRIP: Duration = Duration::from_millis(80);

/// Returns a desk at a distant exchange, where TCP and TLS cost a round trip each. Each node has probed it on the connections
/// for orders, cancels and queries.
async fn distant_desk() -> Desk {
    let mut desk = Desk::with_slow_heartbeat(json!({"round_trip_ms": ROUND_TRIP.as_millis()}), 1).await;
    *desk.lines.handshake.lock() = 2 * ROUND_TRIP;
    desk.rest().await;
    sleep(Duration::from_secs(16)).await;
    desk
}

/// Returns the round trips from the next election until the first order is answered, and the connections that the order opened.
async fn take_over(desk: &mut Desk) -> (u128, usize) {
    while desk.world.nodes.keys().all(|node| desk.world.replica(*node).stamp().is_none()) {
        sleep(Duration::from_millis(1)).await;
    }
    let elected = Instant::now();
    desk.reconciled().await;
    let before = connections(desk);
    let order = desk.buy().await;
    desk.until(order, &[Status::Open]).await;
    assert_eq!(desk.truth(order).await.0, 1);
    (elected.elapsed().as_millis() / ROUND_TRIP.as_millis(), connections(desk) - before)
}

async fn followers(desk: &Desk) -> [u64; 2] {
    let leader = desk.world.leader().await;
    [1 + leader % 3, 1 + (leader + 1) % 3]
}

fn connections(desk: &Desk) -> usize {
    desk.lines.dialed.lock().len()
}

#[tokio::test(start_paused = true)]
async fn take_over_needs_four_round_trips() {
    let mut desk = distant_desk().await;
    let comparisons = desk.queries("openOrders").await;
    desk.kill_leader().await;
    assert_eq!(take_over(&mut desk).await, (4, 0), "probe, subscription, comparison, order");
    sleep(Duration::from_secs(2)).await;
    assert_eq!(desk.queries("openOrders").await, comparisons + 1, "the subscription came first");
}

#[tokio::test(start_paused = true)]
async fn closed_connections_lose_no_order() {
    let mut desk = distant_desk().await;
    let followers = followers(&desk).await;
    desk.set_lines(followers, Line::Refuses).await;
    desk.set_lines(followers, Line::Works).await;
    desk.kill_leader().await;
    assert_eq!(take_over(&mut desk).await.1, 0);
    assert_eq!(streams(&desk), [true]);
}

fn streams(desk: &Desk) -> Vec<bool> {
    let running = desk.world.nodes.keys().map(|node| &desk.gateways[node].controller);
    running.flat_map(|it| it.event_streams()).map(|(_, is_up)| is_up).collect()
}

#[tokio::test(start_paused = true)]
async fn silently_dropped_connections_lose_no_order() {
    let mut desk = distant_desk().await;
    desk.set_lines(followers(&desk).await, Line::Forgets).await;
    desk.kill_leader().await;
    assert_eq!(take_over(&mut desk).await.1, 0);
}
