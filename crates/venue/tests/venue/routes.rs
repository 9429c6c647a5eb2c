//! Tests the routes to the exchange: failed connections, fallback URLs, the events URL, and connections that stay open.

use std::time::Duration;

use domain::Serial;
use serde_json::json;
use tokio::time::{Instant, sleep};
use venue::limits::{CONNECT_TIMEOUT, DOWNLOAD_BYTES_MAX, NEXT_URL_DELAY};
use venue::{Endpoints, Exchange, Outcome, Signal};

use crate::lines::Line;
use crate::world::{OPEN, World, client, name, named};

async fn with_fallback() -> World {
    let (fallbacks, events) = (vec![name("http://second")], Some(name("http://events")));
    let world = World::at(Endpoints { primary: name("http://first"), fallbacks, events }).await;
    // Closes the connection on which the clock was measured.
    world.lines.set("first", Line::Works).await;
    world
}

#[tokio::test(start_paused = true)]
async fn failed_connections_name_each_cause() {
    let world = with_fallback().await;
    world.lines.set("first", Line::Refuses).await;
    world.lines.set("second", Line::Silent).await;
    let begun = Instant::now();
    let answer = world.account.place(&world.limit_buy(1), OPEN).await;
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
        let world = with_fallback().await;
        world.lines.set("first", line).await;
        let begun = Instant::now();
        for serial in 1..=2 {
            world.account.place(&world.limit_buy(serial), OPEN).await;
            assert_eq!(world.truth(client(serial)).await, (1, true), "{line:?}");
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
        let world = with_fallback().await;
        world.fault("POST", fault.clone()).await;
        let answer = world.account.place(&world.limit_buy(1), OPEN).await;
        assert!(matches!(answer.outcome, Outcome::Unknown(_)), "{fault}: {answer:?}");
        assert_eq!(world.truth(client(1)).await, (1, true), "{fault}");
        assert_eq!(world.account.endpoint().host, "second", "the next order takes it");
    }
}

#[tokio::test(start_paused = true)]
async fn pause_is_not_evaded_at_fallback() {
    for (status, host) in [(403, "first"), (418, "first"), (429, "first"), (451, "second"), (502, "second")] {
        let world = with_fallback().await;
        world.lines.set("first", Line::Answers { status, bytes: 0 }).await;
        assert!(world.account.measure_clock().await.is_err());
        assert_eq!(world.account.endpoint().host, host, "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_events_url_pauses_nothing() {
    let world = with_fallback().await;
    assert!(world.account.events().await.is_ok());
    for line in
        [Line::Refuses, Line::Answers { status: 403, bytes: 0 }, Line::Answers { status: 502, bytes: 0 }]
    {
        world.lines.set("events", line).await;
        assert_eq!(world.account.events().await.err().map(|error| error.signal), Some(Signal::None));
    }
}

#[tokio::test(start_paused = true)]
async fn clock_queries_keep_connections_open() {
    let world = World::new().await;
    for _ in 0..60 {
        sleep(Duration::from_secs(5)).await;
        world.account.measure_clock().await.expect("the exchange answers");
    }
    world.lines.dialed.lock().clear();
    let order = world.limit_buy(1);
    world.account.place(&order, OPEN).await;
    let answer = world.account.cancel(&named(&order), Serial(1), OPEN).await;
    assert!(matches!(answer.outcome, Outcome::Accepted(_)), "{answer:?}");
    assert!(world.lines.dialed.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn order_has_content_length() {
    let world = World::new().await;
    world.operate("POST", "/settings", json!({"require_content_length": true})).await;
    world.account.place(&world.limit_buy(1), OPEN).await;
    assert_eq!(world.truth(client(1)).await, (1, true));
}

#[tokio::test(start_paused = true)]
async fn oversized_answer_names_the_limit() {
    let (world, symbol) = (World::new().await, name("BTCUSDT"));
    world.lines.set("sim", Line::Answers { status: 200, bytes: DOWNLOAD_BYTES_MAX }).await;
    assert_eq!(world.account.check_key(&symbol).await, Ok(()));
    world.lines.set("sim", Line::Answers { status: 200, bytes: DOWNLOAD_BYTES_MAX + 1 }).await;
    let error = world.account.check_key(&symbol).await.expect_err("it is too large");
    assert!(error.message.contains("limit of 192 MiB") && error.signal == Signal::Healthy, "{error:?}");
}
