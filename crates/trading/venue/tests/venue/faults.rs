//! Tests with every kind of fault that an order is sent at most once, and that its outcome claims no more
//! than is certain.
//!
//! `fixture.account` is the Spot adapter. `fixture.inject_fault` makes the simulated exchange behind it
//! mishandle the next order (`POST`) or cancel (`DELETE`).

use serde_json::{Value, json};
use venue::{NotSentReason, Outcome, Signal};

use crate::fixture::{Fixture, OPEN_GATE, client_id, order_ref};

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

/// Returns every fault to try: lost, late and cut messages, a redirect, and each error answer.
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

/// Compares the adapter's outcome with the exchange's ledger. "Unknown" is always allowed, and any other
/// outcome must be true.
#[tokio::test(start_paused = true)]
async fn order_is_sent_once_despite_faults() {
    for fault in faults() {
        let fixture = Fixture::new().await;
        fixture.inject_fault("POST", fault.clone()).await;
        let placement = fixture.limit_buy(1);
        let answer = fixture.account.place(&placement, OPEN_GATE).await;

        let (requests, is_placed) = fixture.requests_and_is_placed(client_id(1)).await;
        assert!(requests <= 1, "{fault}: {requests} requests");
        match answer.outcome {
            Outcome::NotSent(_) => assert_eq!(requests, 0, "{fault}"),
            Outcome::Refused(_) => assert!(!is_placed, "{fault}: refused, and the exchange has it"),
            Outcome::Accepted(_) => assert!(is_placed, "{fault}: accepted, and the exchange has nothing"),
            Outcome::Unknown(_) => {}
        }
    }
}

#[tokio::test(start_paused = true)]
async fn clear_answers_give_certain_outcomes() {
    let fixture = Fixture::new().await;
    let answer = fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
    assert_eq!(answer.signal, Signal::Healthy);

    fixture
        .inject_fault("POST", json!({"answer": {"signal": "insufficient_balance", "executed": false}}))
        .await;
    let answer = fixture.account.place(&fixture.limit_buy(2), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Refused(_)), "{answer:?}");
}

/// If the gate fails, no request may reach the exchange.
#[tokio::test(start_paused = true)]
async fn closed_gate_stops_the_order() {
    let fixture = Fixture::new().await;
    let refusal = NotSentReason("the lease is lost".into());
    let gate = || Err(refusal.clone());
    let answer = fixture.account.place(&fixture.limit_buy(1), &gate).await;
    assert_eq!(answer.outcome, Outcome::NotSent(refusal.clone()));
    assert_eq!(fixture.requests_and_is_placed(client_id(1)).await, (0, false));
}

/// Cancels have connections of their own, so one must not wait behind orders that occupy all theirs.
#[tokio::test(start_paused = true)]
async fn cancel_passes_while_orders_are_stuck() {
    let fixture = Fixture::new().await;
    let first = fixture.limit_buy(1);
    fixture.account.place(&first, OPEN_GATE).await;

    // Every further order hangs for a minute, and there are more of them than connections.
    let hang = json!({"on": "request", "match": {"method": "POST"}, "count": null, "do": {"hang": {"ms": 60_000, "executed": true}}});
    fixture.operate("POST", "/faults", json!({"faults": [hang]})).await;
    let stuck: Vec<_> = (2..100).map(|serial| fixture.limit_buy(serial)).collect();
    let stuck =
        futures_util::future::join_all(stuck.iter().map(|order| fixture.account.place(order, OPEN_GATE)));

    let order = order_ref(&first);
    let cancel = async {
        let begun = tokio::time::Instant::now();
        let answer = fixture.account.cancel(&order, domain::Serial(1), OPEN_GATE).await;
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
    fixture.account.place(&order, OPEN_GATE).await;
    fixture.inject_fault("DELETE", json!({"hang": {"ms": 60_000, "executed": false}})).await;

    let begun = tokio::time::Instant::now();
    let answer = fixture.account.cancel(&order_ref(&order), domain::Serial(1), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{answer:?}");
    assert!(begun.elapsed().as_millis() < 3_500, "{:?}", begun.elapsed());
}

/// A rejected timestamp makes the adapter distrust its measurement of the clock. That must not hold a cancel
/// back.
#[tokio::test(start_paused = true)]
async fn cancel_passes_after_a_wrong_timestamp() {
    let fixture = Fixture::new().await;
    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN_GATE).await;

    fixture.inject_fault("POST", json!({"answer": {"signal": "bad_timestamp", "executed": false}})).await;
    let answer = fixture.account.place(&fixture.limit_buy(2), OPEN_GATE).await;
    assert_eq!((answer.signal, fixture.account.venue().clock_age()), (Signal::ClockWrong, None));

    let answer = fixture.account.cancel(&order_ref(&order), domain::Serial(1), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
}

/// Without a recent measurement of the exchange's clock no signed request is sent. A cancel must get through
/// even then.
#[tokio::test(start_paused = true)]
async fn cancel_passes_after_clock_has_expired() {
    let fixture = Fixture::new().await;
    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN_GATE).await;

    tokio::time::sleep(venue::limits::CLOCK_AGE_MAX * 2).await;
    assert_eq!(fixture.account.venue().now_ms(), None);

    let answer = fixture.account.cancel(&order_ref(&order), domain::Serial(1), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
}
