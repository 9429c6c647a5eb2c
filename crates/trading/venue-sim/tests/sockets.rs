//! Tests WebSocket connections: requests, the user data stream, market streams, heartbeats, and the effect of
//! faults.

use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::io::DuplexStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{WebSocketStream, client_async};
use venue_sim::identity::API_KEY;

use crate::client::signature;
use crate::serving::{Running, run};

/// A WebSocket client. It answers pings only while a test reads from it.
pub(crate) struct Socket(WebSocketStream<DuplexStream>);

impl Socket {
    pub(crate) async fn open(running: &Running, path: &str) -> Socket {
        let (socket, _) = client_async(format!("ws://sim{path}"), running.connect())
            .await
            .expect("the exchange takes a WebSocket");
        Socket(socket)
    }

    pub(crate) async fn send(&mut self, message: Value) {
        self.0.send(Message::text(message.to_string())).await.expect("the exchange reads");
    }

    /// Returns the next message except pings; `None` if the exchange has closed the connection.
    pub(crate) async fn next(&mut self) -> Option<Value> {
        loop {
            match self.0.next().await?.ok()? {
                Message::Text(text) => return Some(serde_json::from_str(&text).expect("messages are JSON")),
                Message::Close(_) => return None,
                _ => {}
            }
        }
    }

    /// Sends a signed request, and returns the next message; `None` if the connection closes instead.
    async fn ask(&mut self, running: &Running, method: &str, params: Value) -> Option<Value> {
        self.send(request(running, method, params)).await;
        self.next().await
    }
}

/// Returns a signed request of the WebSocket API. Its id is the name of the method.
fn request(running: &Running, method: &str, mut params: Value) -> Value {
    params["apiKey"] = json!(API_KEY);
    params["timestamp"] = json!(running.now_ms());
    let payload: Vec<String> = params
        .as_object()
        .expect("parameters are an object")
        .iter()
        .map(|(name, value)| format!("{name}={}", value.as_str().map_or(value.to_string(), str::to_owned)))
        .collect();
    params["signature"] = json!(signature(&payload.join("&")));
    json!({"id": method, "method": method, "params": params})
}

/// Returns the parameters of a buy of 0.01 BTC that rests in the book.
fn order(client_order_id: &str) -> Value {
    json!({
        "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.01",
        "price": "59000", "newClientOrderId": client_order_id,
    })
}

#[tokio::test(start_paused = true)]
async fn requests_and_events_share_a_connection() {
    let running = run();
    let mut socket = Socket::open(&running, "/ws-api/v3?returnRateLimits=false").await;
    let subscribed = socket.ask(&running, "userDataStream.subscribe.signature", json!({})).await.unwrap();
    assert_eq!(subscribed["result"], json!({"subscriptionId": 0}));

    // The answer and the two events can arrive in any order.
    socket.send(request(&running, "order.place", order("a"))).await;
    let mut seen = Vec::new();
    for _ in 0..3 {
        let message = socket.next().await.unwrap();
        seen.push(message["event"]["e"].as_str().or(message["id"].as_str()).unwrap_or_default().to_owned());
    }
    seen.sort();
    assert_eq!(seen, ["executionReport", "order.place", "outboundAccountPosition"]);

    socket.send(json!("no request")).await;
    assert_eq!(socket.next().await.unwrap()["error"]["code"], json!(-1102));

    running.operate("POST", "/maintenance", r#"{"on": true, "close_connections": true}"#).await;
    assert_eq!(socket.next().await.unwrap()["event"]["e"], json!("serverShutdown"));
    assert_eq!(socket.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn fault_affects_a_socket_request() {
    // Each row: the fault's effect, whether the order exists afterwards, the status of the answer if there is
    // one, and whether the connection stays open.
    for (act, is_placed, answered, stays_open) in [
        (r#""drop_request""#, false, None, false),
        (r#""drop_response""#, true, None, false),
        (r#"{"hang": {"ms": 11000, "executed": true}}"#, true, None, false),
        (r#"{"answer": {"signal": "backend_timeout", "executed": true}}"#, true, Some(504), true),
        (r#"{"answer": {"signal": "bad_gateway", "executed": false}}"#, false, Some(502), true),
        (r#"{"delay": {"before_ms": 100, "after_ms": 100}}"#, true, Some(200), true),
        (
            r#"{"engine_delay": {"ms": 9000, "answer": {"signal": "backend_timeout"}}}"#,
            false,
            Some(504),
            true,
        ),
        (r#""close""#, true, Some(200), false),
    ] {
        let running = run();
        let fault = format!(
            r#"{{"faults": [{{"on": "request", "match": {{"ws_method": "order.place"}}, "do": {act}}}]}}"#
        );
        running.operate("POST", "/faults", &fault).await;
        let mut socket = Socket::open(&running, "/ws-api/v3").await;
        let answer = socket.ask(&running, "order.place", order("a")).await;
        assert_eq!(
            answer.map(|answer| answer["status"].clone()),
            answered.map(|status| json!(status)),
            "{act}"
        );
        assert_eq!(running.has_order("a").await, is_placed, "{act}");
        if stays_open {
            assert_eq!(socket.ask(&running, "order.place", order("b")).await.unwrap()["status"], json!(200));
        } else {
            assert_eq!(socket.next().await, None, "{act}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn market_streams_are_selected_by_path() {
    let running = run();
    let mut raw = Socket::open(&running, "/ws/btcusdt@trade").await;
    let mut combined = Socket::open(&running, "/stream?streams=btcusdt@trade/btcusdt@bookTicker").await;
    running.operate("POST", "/orders", &order("a").to_string()).await;
    running.operate("POST", "/fill", r#"{"symbol": "BTCUSDT", "client_order_id": "a"}"#).await;
    assert_eq!(raw.next().await.unwrap()["e"], json!("trade"));
    assert_eq!(combined.next().await.unwrap()["stream"], json!("btcusdt@bookTicker"));
    assert_eq!(combined.next().await.unwrap()["stream"], json!("btcusdt@trade"));
}

#[tokio::test(start_paused = true)]
async fn shutdown_notifies_all_connections() {
    let running = run();
    let mut api = Socket::open(&running, "/ws-api/v3").await;
    let mut market = Socket::open(&running, "/ws/btcusdt@trade").await;
    // Waits until the exchange knows both connections.
    api.send(json!({"id": 1, "method": "ping"})).await;
    market.send(json!({"id": 1, "method": "LIST_SUBSCRIPTIONS"})).await;
    assert_eq!(api.next().await.unwrap()["status"], json!(200));
    assert_eq!(market.next().await.unwrap()["result"], json!(["btcusdt@trade"]));
    drop(running);
    assert_eq!(api.next().await.unwrap()["event"]["e"], json!("serverShutdown"));
    assert_eq!(market.next().await.unwrap()["e"], json!("serverShutdown"));
    assert_eq!((api.next().await, market.next().await), (None, None));
}

/// Advances the time while the client neither reads nor answers.
async fn frozen(time: Duration) {
    let _elapsed = timeout(time, std::future::pending::<()>()).await;
}

#[tokio::test(start_paused = true)]
async fn client_without_pong_is_closed() {
    let running = run();
    // The first ping is sent after 20 s, and the client has a minute to answer it.
    for (seconds, is_open) in [(79, true), (81, false)] {
        let mut socket = Socket::open(&running, "/ws/btcusdt@trade").await;
        frozen(Duration::from_secs(seconds)).await;
        socket.0.send(Message::text(r#"{"method": "LIST_SUBSCRIPTIONS", "id": 1}"#)).await.ok();
        assert_eq!(socket.next().await.is_some(), is_open, "after {seconds} s");
    }
}

/// For 81 s the client sends only pongs without the payload of a ping. The first ping, after 20 s, times out
/// a minute later all the same.
#[tokio::test(start_paused = true)]
async fn unsolicited_pong_does_not_count() {
    let running = run();
    let mut socket = Socket::open(&running, "/ws-api/v3").await;
    for _ in 0..9 {
        frozen(Duration::from_secs(9)).await;
        socket.0.send(Message::Pong(Vec::new().into())).await.ok();
    }
    assert_eq!(socket.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn client_that_answers_stays_connected() {
    let running = run();
    let mut socket = Socket::open(&running, "/ws/btcusdt@trade").await;
    let received = timeout(Duration::from_secs(600), socket.next()).await;
    assert!(received.is_err(), "the connection must stay open without messages: {received:?}");
}

#[tokio::test(start_paused = true)]
async fn shorter_pong_timeout_holds_for_open_connections() {
    let running = run();
    let mut socket = Socket::open(&running, "/ws-api/v3").await;
    running.operate("POST", "/settings", r#"{"pong_timeout_ms": 300}"#).await;
    let received = timeout(Duration::from_secs(2), socket.next()).await;
    assert!(received.is_err(), "a client that answers stays connected: {received:?}");

    // The next ping comes within 100 ms, and times out 300 ms later.
    frozen(Duration::from_millis(401)).await;
    assert_eq!(socket.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn futures_streams_are_at_every_prefix() {
    let running = run();
    for prefix in ["/public", "/market", "/private", "/fstream", "/fstream/market"] {
        let mut socket = Socket::open(&running, &format!("{prefix}/ws/btcusdt@markPrice")).await;
        assert_eq!(socket.next().await.unwrap()["e"], "markPriceUpdate", "{prefix}");
    }
}

#[tokio::test(start_paused = true)]
async fn futures_stream_is_pinged_every_three_minutes() {
    let running = run();
    running.operate("POST", "/settings", r#"{"quoting": false}"#).await;
    let Socket(mut socket) = Socket::open(&running, "/private/ws?listenKey=unknown").await;
    let opened_ms = running.now_ms();
    assert!(socket.next().await.unwrap().unwrap().is_ping());
    assert_eq!((running.now_ms() - opened_ms) / 1000, 180);
}

#[tokio::test(start_paused = true)]
async fn futures_socket_places_and_cancels_stops() {
    let running = run();
    let mut socket = Socket::open(&running, "/ws-fapi/v1").await;
    let stop = json!({
        "algoType": "CONDITIONAL", "symbol": "BTCUSDT", "side": "SELL", "type": "STOP_MARKET", "quantity": "1",
        "triggerPrice": "59000", "clientAlgoId": "a", "newOrderRespType": "RESULT", "returnRateLimits": false,
    });
    let placed = socket.ask(&running, "algoOrder.place", stop).await.unwrap();
    assert_eq!(placed["result"]["algoStatus"], "NEW", "{placed}");
    let canceled = socket.ask(&running, "algoOrder.cancel", json!({"clientAlgoId": "a"})).await.unwrap();
    assert_eq!(canceled["result"]["algoId"], placed["result"]["algoId"]);
}

/// The stream is silent at the first deposit, and its filter holds back the change of leverage. So its first
/// event is that of the second deposit.
#[tokio::test(start_paused = true)]
async fn query_url_has_filter_and_silence() {
    let running = run();
    let head = format!("host: sim\r\nx-mbx-apikey: {API_KEY}\r\nconnection: close\r\ncontent-length: 0");
    let (answer, _) = running.request(format!("POST /fapi/v1/listenKey HTTP/1.1\r\n{head}\r\n\r\n")).await;
    let started: Value = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
    let key = started["listenKey"].as_str().unwrap();

    running.operate("POST", "/settings", r#"{"futures": {"silent_streams": "query"}}"#).await;
    let url = format!("/private/ws?listenKey={key}&events=TRADE_LITE%2FACCOUNT_UPDATE");
    let mut socket = Socket::open(&running, &url).await;
    socket.send(json!({"method": "LIST_SUBSCRIPTIONS", "id": 1})).await;
    assert_eq!(socket.next().await.unwrap()["result"], json!([key]));

    let deposit = |amount| json!({"product": "futures", "asset": "USDT", "amount": amount}).to_string();
    running.operate("POST", "/deposit", &deposit("1")).await;
    running.operate("POST", "/settings", r#"{"futures": {"silent_streams": "path"}}"#).await;
    running.operate("POST", "/futures/account", r#"{"leverage": 5}"#).await;
    running.operate("POST", "/deposit", &deposit("2")).await;
    assert_eq!(socket.next().await.unwrap()["a"]["B"][0]["bc"], "2.00000000");
}
