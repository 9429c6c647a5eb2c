//! Tests the routes to the exchange: failed connections, fallback URLs, the events URL, and connections that
//! stay open.
//!
//! `fixture.account` is the Spot adapter. `fixture.lines` is the network to the simulated exchange, with one
//! line for each host that a test can break.

use std::time::Duration;

use domain::Serial;
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue::limits::{CONNECT_TIMEOUT, DOWNLOAD_BYTES_MAX, NEXT_URL_DELAY};
use venue::{Endpoints, Outcome, Purpose, Signal};
use venue_testing::Line;

use crate::fixture::{Fixture, OPEN_GATE, client_id, order_ref, parsed};

/// Returns a fixture with the primary host `first`, the fallback `second` and the host `events`, and without
/// an open connection.
async fn with_fallback() -> Fixture {
    let (fallbacks, events) = (vec![parsed("http://second")], Some(parsed("http://events")));
    let fixture = Fixture::at(Endpoints { primary: parsed("http://first"), fallbacks, events }).await;
    // Closes the connection on which the clock was measured.
    fixture.lines.set("first", Line::Works).await;
    fixture
}

#[tokio::test(start_paused = true)]
async fn failed_connections_name_each_cause() {
    let fixture = with_fallback().await;
    fixture.lines.set("first", Line::Refuses).await;
    fixture.lines.set("second", Line::Silent).await;

    let begun = Instant::now();
    let answer = fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
    assert_eq!((answer.signal, begun.elapsed()), (Signal::Failing, CONNECT_TIMEOUT));
    let Outcome::NotSent(why) = answer.outcome else { panic!("{answer:?}") };
    assert_eq!(
        why.0,
        "cannot connect to first:80: connection refused; cannot connect to second:80: timed out"
    );
}

/// The primary host refuses connections, or is silent. No byte has left, so the order may go to the fallback,
/// which stays in use.
#[tokio::test(start_paused = true)]
async fn order_without_connection_takes_fallback() {
    for (line, delay) in [(Line::Refuses, Duration::ZERO), (Line::Silent, NEXT_URL_DELAY)] {
        let fixture = with_fallback().await;
        fixture.lines.set("first", line).await;
        let begun = Instant::now();
        for serial in 1..=2 {
            fixture.account.place(&fixture.limit_buy(serial), OPEN_GATE).await;
            assert_eq!(fixture.requests_and_is_placed(client_id(serial)).await, (1, true), "{line:?}");
        }
        assert_eq!(begun.elapsed(), delay, "only the first order waits");
    }
}

/// The exchange has executed the order, and its answer is lost or unclear. A second request at the fallback
/// would place it twice.
#[tokio::test(start_paused = true)]
async fn sent_order_never_takes_fallback() {
    for fault in [
        json!("drop_response"),
        json!({"cut_body": {"after_bytes": 5}}),
        json!({"answer": {"status": 503, "executed": true}}),
    ] {
        let fixture = with_fallback().await;
        fixture.inject_fault("POST", fault.clone()).await;
        let answer = fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
        assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{fault}: {answer:?}");
        assert_eq!(fixture.requests_and_is_placed(client_id(1)).await, (1, true), "{fault}");
        assert_eq!(fixture.account.venue().endpoint().host, "second", "the next order takes it");
    }
}

/// A firewall (403), a ban (418) and a rate limit (429) demand a pause, so the host stays. Other errors move
/// on to the fallback.
#[tokio::test(start_paused = true)]
async fn pause_is_not_evaded_at_fallback() {
    for (status, host) in [(403, "first"), (418, "first"), (429, "first"), (451, "second"), (502, "second")] {
        let fixture = with_fallback().await;
        fixture.lines.set("first", Line::Answers { status, bytes: 0 }).await;
        assert!(fixture.account.venue().measure_clock(Purpose::Probe).await.is_err());
        assert_eq!(fixture.account.venue().endpoint().host, host, "{status}");
    }
}

/// Trading goes on without events, so a failure of their host must give the circuit breaker no signal.
#[tokio::test(start_paused = true)]
async fn refused_events_url_pauses_nothing() {
    let fixture = with_fallback().await;
    assert!(fixture.account.events().await.is_ok());
    for line in
        [Line::Refuses, Line::Answers { status: 403, bytes: 0 }, Line::Answers { status: 502, bytes: 0 }]
    {
        fixture.lines.set("events", line).await;
        assert_eq!(fixture.account.events().await.err().map(|error| error.signal), Some(Signal::None));
    }
}

/// After five minutes with only queries of the time, an order and its cancel must need no new connection.
#[tokio::test(start_paused = true)]
async fn clock_queries_keep_connections_open() {
    let fixture = Fixture::new().await;
    for _ in 0..60 {
        sleep(Duration::from_secs(5)).await;
        fixture.account.venue().measure_clock(Purpose::Probe).await.expect("the exchange answers");
    }

    fixture.lines.dialed.lock().clear();
    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN_GATE).await;
    let answer = fixture.account.cancel(&order_ref(&order), Serial(1), OPEN_GATE).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
    assert!(fixture.lines.dialed.lock().is_empty());
}

/// Some load balancers refuse a POST without this header, even if it has no body.
#[tokio::test(start_paused = true)]
async fn order_has_content_length() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"require_content_length": true})).await;
    fixture.account.place(&fixture.limit_buy(1), OPEN_GATE).await;
    assert_eq!(fixture.requests_and_is_placed(client_id(1)).await, (1, true));
}

/// An answer of exactly the limit is read. One more byte is an error, but the exchange has answered, and
/// counts as healthy.
#[tokio::test(start_paused = true)]
async fn oversized_answer_names_the_limit() {
    let fixture = Fixture::new().await;
    let symbol = parsed("BTCUSDT");

    fixture.lines.set("sim", Line::Answers { status: 200, bytes: DOWNLOAD_BYTES_MAX }).await;
    assert_eq!(fixture.account.check_key(&symbol).await, Ok(()));

    fixture.lines.set("sim", Line::Answers { status: 200, bytes: DOWNLOAD_BYTES_MAX + 1 }).await;
    let error = fixture.account.check_key(&symbol).await.expect_err("it is too large");
    assert!(error.message.contains("limit of 192 MiB") && error.signal == Signal::Healthy, "{error:?}");
}
