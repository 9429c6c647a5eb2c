//! Tests the network in front of the exchange under paused time: its delay and its blocks.

use std::io::ErrorKind;
use std::sync::Arc;

use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::time::Instant;
use tokio_tungstenite::client_async;
use venue_sim::memory::Memory;

use crate::client::{START_MS, without_market_maker};
use crate::serving::run;
use crate::sockets::Socket;

/// With a round trip of 80 ms, a request executes after 40 ms and is answered after 80. An event needs only
/// the way back.
#[tokio::test(start_paused = true)]
async fn round_trip_delays_each_direction() {
    let running = run();
    let mut api = Socket::open(&running, "/ws-api/v3").await;
    let mut trades = Socket::open(&running, "/ws/btcusdt@trade").await;
    running.operate("POST", "/settings", r#"{"round_trip_ms": 80}"#).await;
    let (answer, took) = running.request(running.order("a")).await;
    assert!(answer.contains(&format!("\"transactTime\":{}", START_MS + 40)), "{answer}");
    assert_eq!(took.as_millis(), 80);

    let begun = Instant::now();
    api.send(json!({"id": 1, "method": "ping"})).await;
    for _ in 0..2 {
        running
            .operate("POST", "/fill", r#"{"symbol": "BTCUSDT", "order_id": 1, "quantity": "0.001"}"#)
            .await;
    }
    assert!(trades.next().await.is_some() && trades.next().await.is_some());
    assert_eq!(begun.elapsed().as_millis(), 40, "the delays of events do not add up");
    assert!(api.next().await.is_some());
    assert_eq!(begun.elapsed().as_millis(), 80);
}

/// Each block closes an open WebSocket at once. A row has the HTTP status that an order and a new WebSocket
/// then get.
#[tokio::test(start_paused = true)]
async fn firewall_answers_instead_of_the_exchange() {
    for (block, of_order, of_upgrade) in [("websockets", "200", "403"), ("location", "451", "451")] {
        let running = run();
        let mut open = Socket::open(&running, "/ws-api/v3").await;
        running.operate("POST", "/firewall", &json!({"block": block}).to_string()).await;
        assert_eq!((open.next().await, running.now_ms()), (None, START_MS));
        let (answer, _) = running.request(running.order("a")).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {of_order}")), "{answer}");
        assert_eq!(running.has_order("a").await, of_order == "200");
        let refused = client_async("ws://sim/ws-api/v3", running.connect()).await.unwrap_err();
        assert!(refused.to_string().contains(of_upgrade), "{refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn blocked_address_loses_its_connections() {
    let (exchange, run) = Memory::new(without_market_maker(), Arc::new(|| START_MS));
    tokio::spawn(run);
    let (mut open, begun) = (exchange.try_connect("a").unwrap(), Instant::now());
    exchange.operate("POST", "/firewall", &json!({"address": "a", "block": "connections"})).await.unwrap();
    assert_eq!((open.read(&mut [0]).await.unwrap(), Instant::now()), (0, begun));
    assert_eq!(exchange.try_connect("a").unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert!(exchange.try_connect("b").is_ok());
    exchange.operate("POST", "/firewall", &json!({"block": "nothing"})).await.unwrap();
    assert!(exchange.try_connect("a").is_ok());
}

#[tokio::test(start_paused = true)]
async fn post_without_length_can_be_refused() {
    let running = run();
    let without_length = |id| running.order(id).replace("content-length: 0\r\n", "");
    assert!(running.request(without_length("a")).await.0.starts_with("HTTP/1.1 200"));
    running.operate("POST", "/settings", r#"{"require_content_length": true}"#).await;
    assert!(running.request(without_length("b")).await.0.starts_with("HTTP/1.1 411"));
    assert!(running.request(running.order("b")).await.0.starts_with("HTTP/1.1 200"));
}
