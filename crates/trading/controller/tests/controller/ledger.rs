//! The identity of an account at its exchange, and the trades that others make on it.

use std::time::Duration;

use domain::orders::Status;
use domain::{Decimal, Serial};
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue_sim::identity::ACCOUNTS;

use crate::harness::{Harness, parse};

/// Returns the quantity in the log that people have bought by hand on the account.
async fn bought_by_hand(harness: &Harness) -> Decimal {
    let replica = harness.cluster.replica(harness.cluster.leader().await);
    let state = replica.local();
    let rows = state.orders().before(domain::orders::OrderId(Serial(u64::MAX)), |_| true);
    let external = rows.filter(|row| row.is_external()).map(|row| row.venue.fills.traded());
    external.fold(Decimal::ZERO, Decimal::saturating_plus)
}

/// Buys 0.5 BTC at the exchange, without the cluster.
async fn buy_by_hand(harness: &Harness) {
    let order = json!({"symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.5", "price": "58000"});
    let placed = harness.call_simulator("POST", "/orders", order).await;
    let fill = json!({"symbol": "BTCUSDT", "order_id": placed["orderId"]});
    harness.call_simulator("POST", "/fill", fill).await;
}

/// Waits until the log has this quantity as bought by hand, and returns the time that took.
async fn until_bought(harness: &Harness, quantity: &str) -> Duration {
    let begun = Instant::now();
    while bought_by_hand(harness).await != parse(quantity) {
        assert!(begun.elapsed() < Duration::from_secs(90), "{} is known", bought_by_hand(harness).await);
        sleep(Duration::from_millis(50)).await;
    }
    begun.elapsed()
}

/// All events are lost, so only the read of the account's trades can find a purchase by hand. None may be
/// booked twice.
#[tokio::test(start_paused = true)]
async fn manual_trades_are_found_once() {
    let mut harness = Harness::open().await;
    let lose = json!({"on": "event", "count": null, "do": "lose"});
    harness.call_simulator("POST", "/faults", json!({"faults": [lose]})).await;
    buy_by_hand(&harness).await;
    until_bought(&harness, "0.5").await;

    // This also works while no node leads, and with a new leader that reads the same trades.
    let killed = harness.kill_leader().await;
    buy_by_hand(&harness).await;
    harness.until_reconciled().await;
    assert_eq!(bought_by_hand(&harness).await, parse("1"), "before the account opens");
    harness.restart(killed).await;
    harness.kill_leader().await;
    harness.until_reconciled().await;
    sleep(Duration::from_secs(70)).await;
    assert_eq!(bought_by_hand(&harness).await, parse("1"));
}

/// All nodes restart with the key of another account. The leader must not open the account, and must not
/// conclude from the other account's empty book that the order is gone.
#[tokio::test(start_paused = true)]
async fn node_with_wrong_key_does_not_trade() {
    let mut harness = Harness::open().await;
    let order = harness.place_resting().await;

    harness.identity = ACCOUNTS[1];
    for node in 1..=3 {
        harness.cluster.kill(node).await;
    }
    for node in 1..=3 {
        harness.restart(node).await;
    }
    sleep(Duration::from_secs(60)).await;

    let replica = harness.cluster.replica(harness.cluster.leader().await).clone();
    let term = replica.stamp().expect("it leads").term;
    assert!(!replica.local().trading().controls().is_reconciled(&parse("main"), term));
    assert_eq!(harness.status(order).await, Status::Open, "the other account says nothing of it");
}
