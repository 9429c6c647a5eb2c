//! Tests the routes to the exchange: failed connections, fallback URLs, the events URL, and connections that stay open.

use std::time::Duration;

use domain::Serial;
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue::limits::{CONNECT_TIMEOUT, DOWNLOAD_BYTES_MAX, NEXT_URL_DELAY};
use venue::{Endpoints, Outcome, Signal};
use venue_testing::Line;

use crate::fixture::{Fixture, OPEN, client, name, named};

async fn with_fallback() -> Fixture {
    let (fallbacks, events) = (vec![name("http://second")], Some(name("http://events")));
    let fixture = Fixture::at(Endpoints { primary: name("http://first"), fallbacks, events }).await;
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
    let answer = fixture.account.place(&fixture.limit_buy(1), OPEN).await;
    assert_eq!((answer.signal, begun.elapsed()), (Signal::Failing, CONNECT_TIMEOUT));
    let Outcome::NotSent(why) = answer.outcome else { panic!("{answer:?}") };
    assert_eq!(
        why.0,
        "cannot connect to first:80: connection refused; cannot connect to second:80: timed out"
    );
}

#[tokio::test(start_paused = true)]
async fn order_without_connection_takes_fallback() {
    for (line, delay) in [(Line::Refuses, Duration::ZERO), (Line::Silent, NEXT_URL_DELAY)] {
        let fixture = with_fallback().await;
        fixture.lines.set("first", line).await;
        let begun = Instant::now();
        for serial in 1..=2 {
            fixture.account.place(&fixture.limit_buy(serial), OPEN).await;
            assert_eq!(fixture.truth(client(serial)).await, (1, true), "{line:?}");
        }
        assert_eq!(begun.elapsed(), delay, "only the first order waits");
    }
}

#[tokio::test(start_paused = true)]
async fn sent_order_never_takes_fallback() {
    for fault in [
        json!("drop_response"),
        json!({"cut_body": {"after_bytes": 5}}),
        json!({"answer": {"status": 503, "executed": true}}),
    ] {
        let fixture = with_fallback().await;
        fixture.fault("POST", fault.clone()).await;
        let answer = fixture.account.place(&fixture.limit_buy(1), OPEN).await;
        assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{fault}: {answer:?}");
        assert_eq!(fixture.truth(client(1)).await, (1, true), "{fault}");
        assert_eq!(fixture.account.endpoint().host, "second", "the next order takes it");
    }
}

#[tokio::test(start_paused = true)]
async fn pause_is_not_evaded_at_fallback() {
    for (status, host) in [(403, "first"), (418, "first"), (429, "first"), (451, "second"), (502, "second")] {
        let fixture = with_fallback().await;
        fixture.lines.set("first", Line::Answers { status, bytes: 0 }).await;
        assert!(fixture.account.measure_clock().await.is_err());
        assert_eq!(fixture.account.endpoint().host, host, "{status}");
    }
}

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

#[tokio::test(start_paused = true)]
async fn clock_queries_keep_connections_open() {
    let fixture = Fixture::new().await;
    for _ in 0..60 {
        sleep(Duration::from_secs(5)).await;
        fixture.account.measure_clock().await.expect("the exchange answers");
    }
    fixture.lines.dialed.lock().clear();
    let order = fixture.limit_buy(1);
    fixture.account.place(&order, OPEN).await;
    let answer = fixture.account.cancel(&named(&order), Serial(1), OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
    assert!(fixture.lines.dialed.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn order_has_content_length() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"require_content_length": true})).await;
    fixture.account.place(&fixture.limit_buy(1), OPEN).await;
    assert_eq!(fixture.truth(client(1)).await, (1, true));
}

#[tokio::test(start_paused = true)]
async fn oversized_answer_names_the_limit() {
    let (fixture, symbol) = (Fixture::new().await, name("BTCUSDT"));
    fixture.lines.set("sim", Line::Answers { status: 200, bytes: DOWNLOAD_BYTES_MAX }).await;
    assert_eq!(fixture.account.check_key(&symbol).await, Ok(()));
    fixture.lines.set("sim", Line::Answers { status: 200, bytes: DOWNLOAD_BYTES_MAX + 1 }).await;
    let error = fixture.account.check_key(&symbol).await.expect_err("it is too large");
    assert!(error.message.contains("limit of 192 MiB") && error.signal == Signal::Healthy, "{error:?}");
}
