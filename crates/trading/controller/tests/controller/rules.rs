//! Rules for every order, through kill switches, repeated requests and manual orders.

use std::time::Duration;

use domain::Action;
use domain::orders::Status;
use domain::orders::command::{Authority, Cancel, OrderAction};
use domain::orders::order::Sender;
use domain::trading::Phase;
use domain::trading::command::TradingAction;
use domain::trading::scope::Subject;
use serde_json::json;
use testing::cluster::{audit, client_request};
use tokio::time::{Instant, sleep};

use crate::harness::{Harness, authorized_order};

/// A client sends one request id three times, to the leader and to a follower. Only the first may place an
/// order.
#[tokio::test(start_paused = true)]
async fn repeated_request_sends_one_order() {
    let mut harness = Harness::open().await;
    let action = harness.submission();
    let leader = harness.cluster.leader().await;
    let mut outcomes = Vec::new();
    for node in [leader, leader % 3 + 1, leader] {
        let outcome =
            harness.cluster.replica(node).propose_as(client_request(7, "order"), action.clone()).await;
        outcomes.push(outcome.expect("an outcome"));
    }
    assert!(!outcomes[0].repeated && outcomes[1].repeated && outcomes[2].repeated);
    let order = authorized_order(&outcomes[0].answer);
    harness.until_status(order, &[Status::Open]).await;
    assert_eq!(harness.times_sent(order).await, 1);
}

#[tokio::test(start_paused = true)]
async fn kill_switch_stops_authorised_order() {
    let mut harness = Harness::open().await;
    let order = harness.submission();
    let audit = Box::new(audit());
    let switch = TradingAction::SetKillSwitch { subject: Subject::All, engaged: true, audit };
    // Both are in one entry of the log, so the switch is on before the first byte of the order can leave.
    let leader = harness.cluster.replica(harness.cluster.leader().await).clone();
    let outcomes = leader.propose(vec![order, Action::Trading(Box::new(switch))]).await;
    let order = authorized_order(&outcomes[0].as_ref().expect("an outcome").answer);
    harness.until_status(order, &[Status::Denied]).await;
    assert_eq!(harness.times_sent_and_status(order).await, (0, None));
}

/// The order is filled and its event lost. The refusal of its cancel must make the leader query it at once.
#[tokio::test(start_paused = true)]
async fn refused_cancel_shows_the_fill() {
    let mut harness = Harness::open().await;
    let order = harness.place_resting().await;
    harness.lose_events().await;
    harness.fill(order).await;
    harness.cancel(order).await;
    let took = harness.until_status(order, &[Status::Filled]).await;
    assert!(took < Duration::from_secs(2), "{took:?}");
    assert_eq!(harness.times_sent(order).await, 1, "no second order");
}

/// The exchange's clock jumps by more than the window of an order. The first order may be rejected for its
/// timestamp, but the leader must then measure the clock again.
#[tokio::test(start_paused = true)]
async fn clock_jump_loses_at_most_one() {
    let mut harness = Harness::open().await;
    for skew_ms in [5_000, -5_000] {
        harness.call_simulator("POST", "/settings", json!({"clock_skew_ms": skew_ms})).await;
        let mut lost = 0;
        for _ in 0..5 {
            let order = harness.buy().await;
            harness.until_status(order, &[Status::Open, Status::Rejected, Status::Denied]).await;
            lost += usize::from(harness.status(order).await != Status::Open);
            sleep(Duration::from_secs(1)).await;
        }
        assert!(lost <= 1, "{lost} lost after a skew of {skew_ms} ms");
    }
}

/// An order that a trader has placed at the exchange must appear in the log, where an operator can cancel it.
#[tokio::test(start_paused = true)]
async fn manual_order_can_be_canceled() {
    let harness = Harness::open().await;
    let order = json!({"symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.5", "price": "58000"});
    harness.call_simulator("POST", "/orders", order).await;
    let external = || {
        let state = harness.cluster.replica(harness.any_node()).local();
        state.orders().iter().find(|order| order.is_external()).map(|order| order.id)
    };
    let order = loop {
        match external() {
            Some(order) => break order,
            None => sleep(Duration::from_millis(100)).await,
        }
    };
    assert_eq!(harness.status(order).await, Status::Open);

    let by = Authority::Operator(Box::new(audit()));
    let cancel = Cancel { order, sender: Sender::Cluster, by, wall_ms: None };
    harness.propose(Action::Order(Box::new(OrderAction::Cancel(cancel)))).await;
    harness.until_status(order, &[Status::Canceled]).await;
}

/// Timers stand still while a machine is suspended. The nodes must notice that their reading of the
/// exchange's clock is old, and probe within a second.
#[tokio::test(start_paused = true)]
async fn clock_is_measured_after_a_suspension() {
    let harness = Harness::open().await;
    // This fault is harmless. It shows when a node next asks for the time.
    let ask = json!({"on": "request", "match": {"path": "/api/v3/time"}, "do": {"delay": {}}});
    harness.call_simulator("POST", "/faults", json!({"faults": [ask]})).await;
    harness.suspend(Duration::from_secs(60));
    let begun = Instant::now();
    while harness.call_simulator("GET", "/ledger", json!(null)).await["faults"][0]["met"] == 0 {
        assert!(begun.elapsed() < Duration::from_secs(1));
        sleep(Duration::from_millis(5)).await;
    }
}

/// Another program has used most of the address's rate limit, and four orders need queries. The leader must
/// hold those back rather than be throttled, and still resolve the orders.
#[tokio::test(start_paused = true)]
async fn queries_respect_address_rate_limit() {
    let mut harness = Harness::open().await;
    let begun = Instant::now();
    for _ in 0..64 {
        // Each weighs 80 of the 6,000 that the address has in a minute.
        harness.request_from_same_address("/api/v3/ticker/24hr").await;
    }
    let mut lost = Vec::new();
    for _ in 0..4 {
        harness.fault_next("POST", &json!("drop_request")).await;
        lost.push(harness.buy().await);
    }

    while begun.elapsed() < Duration::from_secs(50) {
        assert_ne!(harness.breaker_phase().await, Some(Phase::Throttled), "after {:?}", begun.elapsed());
        sleep(Duration::from_millis(100)).await;
    }
    for order in lost {
        harness.until_status(order, &[Status::NeverPlaced]).await;
    }
}
