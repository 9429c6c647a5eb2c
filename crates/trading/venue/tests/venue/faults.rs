//! Tests with every kind of fault that an order is sent at most once, and that its outcome claims no more than is certain.

use serde_json::{Value, json};
use venue::{NotSentReason, Outcome, Signal};

use crate::fixture::{Fixture, OPEN, client, named};

/// Signals of the simulated exchange that are possible although the order was executed.
const AMBIGUOUS: [&str; 9] = [
    "unknown",
    "disconnected",
    "unexpected_response",
    "backend_timeout",
    "server_busy",
    "request_timeout",
    "internal_error",
    "bad_gateway",
    "gateway_timeout",
];

/// Signals that prove a refusal.
const REFUSALS: [&str; 11] = [
    "unauthorized",
    "too_many_requests",
    "banned",
    "too_many_orders",
    "bad_timestamp",
    "bad_signature",
    "rejected_key",
    "insufficient_balance",
    "market_closed",
    "firewall",
    "unknown_order",
];

fn faults() -> Vec<Value> {
    let mut faults = vec![
        json!("drop_request"),
        json!("drop_response"),
        json!("close"),
        json!({"hang": {"ms": 12_000, "executed": true}}),
        json!({"hang": {"ms": 12_000, "executed": false}}),
        json!({"cut_body": {"after_bytes": 5}}),
        json!({"delay": {"before_ms": 500}}),
        json!({"delay": {"before_ms": 2_500}}),
        json!({"delay": {"after_ms": 500}}),
        json!({"redirect": {"status": 307, "location": "/api/v3/order"}}),
    ];
    for signal in AMBIGUOUS {
        faults.extend(
            [true, false].map(|executed| json!({"answer": {"signal": signal, "executed": executed}})),
        );
    }
    faults.extend(REFUSALS.map(|signal| json!({"answer": {"signal": signal, "executed": false}})));
    faults
}

#[tokio::test(start_paused = true)]
async fn order_is_sent_once_despite_faults() {
    for fault in faults() {
        let fixture = Fixture::new().await;
        fixture.fault("POST", fault.clone()).await;
        let placement = fixture.limit_buy(1);
        let answer = fixture.account.place(&placement, OPEN).await;
        let (requests, is_there) = fixture.truth(client(1)).await;
        assert!(requests <= 1, "{fault}: {requests} requests");
        match answer.outcome {
            Outcome::NotSent(_) => assert_eq!(requests, 0, "{fault}"),
            Outcome::Refused(_) => assert!(!is_there, "{fault}: refused, and the exchange has it"),
            Outcome::Accepted(_) => assert!(is_there, "{fault}: accepted, and the exchange has nothing"),
            Outcome::Unknown(_) => {}
        }
    }
}

#[tokio::test(start_paused = true)]
async fn clear_answers_give_certain_outcomes() {
    let fixture = Fixture::new().await;
    let answer = fixture.account.place(&fixture.limit_buy(1), OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
    assert_eq!(answer.signal, Signal::Healthy);
    fixture.fault("POST", json!({"answer": {"signal": "insufficient_balance", "executed": false}})).await;
    let answer = fixture.account.place(&fixture.limit_buy(2), OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Refused(_)), "{answer:?}");
}

#[tokio::test(start_paused = true)]
async fn closed_gate_stops_the_order() {
    let fixture = Fixture::new().await;
    let refusal = NotSentReason("the lease is lost".into());
    let gate = || Err(refusal.clone());
    let answer = fixture.account.place(&fixture.limit_buy(1), &gate).await;
    assert_eq!(answer.outcome, Outcome::NotSent(refusal.clone()));
    assert_eq!(fixture.truth(client(1)).await, (0, false));
}

#[tokio::test(start_paused = true)]
async fn cancel_passes_while_orders_are_stuck() {
    let fixture = Fixture::new().await;
    let first = fixture.limit_buy(1);
    fixture.account.place(&first, OPEN).await;
    let hang = json!({"on": "request", "match": {"method": "POST"}, "count": null, "do": {"hang": {"ms": 60_000, "executed": true}}});
    fixture.operate("POST", "/faults", json!({"faults": [hang]})).await;
    let stuck: Vec<_> = (2..100).map(|serial| fixture.limit_buy(serial)).collect();
    let stuck = futures_util::future::join_all(stuck.iter().map(|order| fixture.account.place(order, OPEN)));
    let order = named(&first);
    let cancel = async {
        let begun = tokio::time::Instant::now();
        let answer = fixture.account.cancel(&order, domain::Serial(1), OPEN).await;
        (answer, begun.elapsed())
    };
    let (_, (answer, took)) = futures_util::future::join(stuck, cancel).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
    assert!(took.as_millis() < 100, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn lost_cancel_times_out_after_3_seconds() {
    let fixture = Fixture::new().await;
    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN).await;
    fixture.fault("DELETE", json!({"hang": {"ms": 60_000, "executed": false}})).await;
    let begun = tokio::time::Instant::now();
    let answer = fixture.account.cancel(&named(&order), domain::Serial(1), OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{answer:?}");
    assert!(begun.elapsed().as_millis() < 3_500, "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn cancel_passes_after_a_wrong_timestamp() {
    let fixture = Fixture::new().await;
    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN).await;
    fixture.fault("POST", json!({"answer": {"signal": "bad_timestamp", "executed": false}})).await;
    let answer = fixture.account.place(&fixture.limit_buy(2), OPEN).await;
    assert_eq!((answer.signal, fixture.account.clock_age()), (Signal::ClockWrong, None));
    let answer = fixture.account.cancel(&named(&order), domain::Serial(1), OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
}

#[tokio::test(start_paused = true)]
async fn cancel_passes_after_clock_has_expired() {
    let fixture = Fixture::new().await;
    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN).await;
    tokio::time::sleep(venue::limits::CLOCK_AGE_MAX * 2).await;
    assert_eq!(fixture.account.now_ms(), None);
    let answer = fixture.account.cancel(&named(&order), domain::Serial(1), OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
}
