//! Lost and late answers of the exchange, while the node that sent the order is alive, killed, or cut off.

use std::time::Duration;

use domain::orders::Status;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::harness::Harness;
use crate::symbols::within;

/// Returns faults that lose the answer to a new order, each with whether the order was executed.
fn lost_answers() -> Vec<(Value, bool)> {
    vec![
        (json!("drop_response"), true),
        (json!("drop_request"), false),
        (json!({"cut_body": {"after_bytes": 5}}), true),
        (json!({"hang": {"ms": 12_000, "executed": true}}), true),
        (json!({"redirect": {"status": 307, "location": "/api/v3/order"}}), false),
        (json!("close"), true),
        (json!({"answer": {"signal": "backend_timeout", "executed": true}}), true),
        (json!({"engine_delay": {"ms": 9_000, "answer": {"signal": "backend_timeout"}}}), true),
    ]
}

/// State of the node that sent the order.
#[derive(Clone, Copy, Debug)]
enum Sender {
    Alive,
    Killed,
    CutOff,
}

/// Loses the answer to one order for each fault, then puts the node that sent them into the state `sender`.
/// Within 30 s each order must be open or never placed, as the exchange has it, and none may have been sent
/// twice.
async fn lose_answers(sender: Sender) {
    let mut harness = Harness::open().await;
    harness
        .call_simulator("POST", "/settings", json!({"memory_lag_ms": 3_000, "database_lag_ms": 8_000}))
        .await;

    let mut orders = Vec::new();
    for (act, is_executed) in lost_answers() {
        harness.fault_next("POST", &act).await;
        let order = harness.buy().await;
        // Before the request has arrived there is no answer to lose.
        let arrived = async {
            while harness.times_sent(order).await == 0 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(Duration::from_secs(1), arrived).await.expect("the order is sent at once");
        orders.push((order, act, is_executed));
    }

    match sender {
        Sender::Alive => {}
        Sender::Killed => _ = harness.kill_leader().await,
        Sender::CutOff => {
            harness.cluster.isolate(harness.cluster.leader().await);
            sleep(Duration::from_secs(15)).await;
            harness.cluster.heal();
        }
    }

    let begun = Instant::now();
    for (order, act, is_executed) in &orders {
        let expected = if *is_executed { Status::Open } else { Status::NeverPlaced };
        harness.until_status(*order, &[expected]).await;
        let (requests, status) = harness.times_sent_and_status(*order).await;
        assert_eq!(requests, 1, "{act} {sender:?}");
        assert_eq!(status.is_some(), *is_executed, "{act} {sender:?}: {status:?}");
    }
    assert!(begun.elapsed() < Duration::from_secs(30), "{sender:?}: {:?}", begun.elapsed());

    within(1, "the symbol opens", async || harness.is_all_open().await).await;
    harness.buy().await;
}

#[tokio::test(start_paused = true)]
async fn sender_resolves_lost_answers() {
    lose_answers(Sender::Alive).await;
}

#[tokio::test(start_paused = true)]
async fn next_leader_resolves_lost_answers() {
    lose_answers(Sender::Killed).await;
}

#[tokio::test(start_paused = true)]
async fn lost_answers_are_resolved_after_a_partition() {
    lose_answers(Sender::CutOff).await;
}

/// A server on the route has sent the order twice, and returns the refusal of the copy. The order rests all
/// the same, so the log must find it and be able to cancel it.
#[tokio::test(start_paused = true)]
async fn refused_copy_hides_no_order() {
    for has_events in [true, false] {
        let mut harness = Harness::open_at(json!({"round_trip_ms": 80})).await;
        if !has_events {
            harness.lose_events().await;
        }
        harness.fault_next("POST", &json!({"answer": {"signal": "duplicate_order", "executed": true}})).await;

        let order = harness.place_resting().await;
        harness.cancel(order).await;
        harness.until_status(order, &[Status::Canceled]).await;
    }
}
