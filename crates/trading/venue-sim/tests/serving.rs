//! Tests the exchange over in-memory connections and under paused time, above all the effect of faults on a
//! connection.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use venue_sim::{Connection, Journal, Options, Venue, serve_venue};

use crate::client::{START_MS, signature, without_market_maker};

/// A running exchange that tests can connect to.
pub(crate) struct Running {
    exchange: mpsc::UnboundedSender<Connection>,
    control: mpsc::UnboundedSender<Connection>,
    begun: Instant,
    /// Stops the exchange when it is dropped.
    _stop: oneshot::Sender<()>,
}

/// Starts an exchange without a market maker.
pub(crate) fn run() -> Running {
    run_with(without_market_maker())
}

fn run_with(options: Options) -> Running {
    run_venue(Venue::new(options, START_MS), None).0
}

/// Starts an exchange whose clock follows tokio's paused time. Also returns its task, which ends with the
/// server's result.
pub(crate) fn run_venue(
    venue: Venue,
    journal: Option<Journal>,
) -> (Running, JoinHandle<std::io::Result<()>>) {
    let (exchange, exchange_connections) = mpsc::unbounded_channel();
    let (control, control_connections) = mpsc::unbounded_channel();
    let begun = Instant::now();
    let clock = Arc::new(move || START_MS + i64::try_from(begun.elapsed().as_millis()).expect("not so long"));
    let listen = |receiver: mpsc::UnboundedReceiver<Connection>| {
        Box::pin(stream::unfold(receiver, |mut receiver| async {
            receiver.recv().await.map(|connection| (Ok(connection), receiver))
        }))
    };
    let clients = listen(exchange_connections);
    let operators = listen(control_connections);
    let (_stop, stopped) = oneshot::channel::<()>();
    let stop = async { drop(stopped.await) };
    let ended = tokio::spawn(serve_venue(venue, journal, clock, clients, operators, stop));
    (Running { exchange, control, begun, _stop }, ended)
}

fn connect(to: &mpsc::UnboundedSender<Connection>) -> DuplexStream {
    let (client_end, server_end) = duplex(64 * 1024);
    to.send(Connection { address: "local".into(), socket: Box::new(server_end) }).expect("the exchange runs");
    client_end
}

impl Running {
    pub(crate) fn connect(&self) -> DuplexStream {
        connect(&self.exchange)
    }

    pub(crate) fn now_ms(&self) -> i64 {
        START_MS + i64::try_from(self.begun.elapsed().as_millis()).expect("not so long")
    }

    /// Sends one request on a new connection. Returns everything received until the connection closes, and
    /// the time that took.
    pub(crate) async fn request(&self, request: String) -> (String, Duration) {
        exchange_with(connect(&self.exchange), request).await
    }

    /// Sends a request to the control API, and returns the whole HTTP response.
    pub(crate) async fn operate(&self, method: &str, path: &str, body: &str) -> String {
        let length = body.len();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: sim\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        );
        exchange_with(connect(&self.control), request).await.0
    }

    /// Returns the text of a signed HTTP request for a resting buy. It does not send it.
    pub(crate) fn order(&self, client_order_id: &str) -> String {
        let now_ms = self.now_ms();
        let query = format!(
            "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.01&price=59000&newClientOrderId={client_order_id}&timestamp={now_ms}"
        );
        let signature = signature(&query);
        let api_key = venue_sim::identity::API_KEY;
        format!(
            "POST /api/v3/order?{query}&signature={signature} HTTP/1.1\r\nhost: sim\r\nx-mbx-apikey: {api_key}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
        )
    }

    /// Returns whether the ledger has an order with this client id.
    pub(crate) async fn has_order(&self, client_order_id: &str) -> bool {
        let ledger = self.operate("GET", "/ledger", "").await;
        ledger.contains(&format!("\"clientOrderId\":\"{client_order_id}\""))
    }
}

/// Sends a request, and reads until the connection closes. Returns the received text and the time that took.
async fn exchange_with(mut socket: DuplexStream, request: String) -> (String, Duration) {
    let begun = Instant::now();
    socket.write_all(request.as_bytes()).await.expect("the exchange reads");
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await.expect("the answer is text");
    (answer, begun.elapsed())
}

#[tokio::test(start_paused = true)]
async fn order_works_over_a_connection() {
    let running = run();
    let (answer, _) = running.request(running.order("a")).await;
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    assert!(answer.contains("x-mbx-order-count-10s: 1\r\n"), "{answer}");
    assert!(running.has_order("a").await);
    let wrong = running.operate("POST", "/halt", "{").await;
    assert!(wrong.starts_with("HTTP/1.1 400") && wrong.contains("EOF while parsing"), "{wrong}");
    assert!(running.operate("GET", "/nothing", "").await.starts_with("HTTP/1.1 404"));
}

#[tokio::test(start_paused = true)]
async fn fault_affects_connection_and_order() {
    // Each row: the fault's effect, whether the order exists afterwards, a part of the answer (empty for no
    // answer), and the time until the connection closes.
    for (act, is_placed, answer_has, least_ms) in [
        (r#""drop_request""#, false, "", 0),
        (r#""drop_response""#, true, "", 0),
        (r#"{"hang": {"ms": 11000, "executed": true}}"#, true, "", 11_000),
        (r#"{"hang": {"ms": 700, "executed": false}}"#, false, "", 700),
        (r#"{"cut_body": {"after_bytes": 10}}"#, true, "HTTP/1.1 200 OK", 0),
        (r#"{"delay": {"before_ms": 100, "after_ms": 200}}"#, true, "\"status\":\"NEW\"", 300),
        (r#"{"delay": {"before_ms": 6000}}"#, false, "-1021", 6_000),
        (r#"{"answer": {"signal": "backend_timeout", "executed": true}}"#, true, "{\"code\":-1007,", 0),
        (r#"{"answer": {"signal": "unexpected_response", "executed": false}}"#, false, "{\"code\":-1006,", 0),
        (
            r#"{"answer": {"signal": "too_many_requests", "executed": false, "retry_after_s": 7}}"#,
            false,
            "retry-after: 7",
            0,
        ),
        (r#"{"answer": {"signal": "bad_gateway", "executed": true}}"#, true, "HTTP/1.1 502 Bad Gateway", 0),
        (
            r#"{"answer": {"status": 451, "code": -9, "msg": "no", "executed": false}}"#,
            false,
            "{\"code\":-9,\"msg\":\"no\"}",
            0,
        ),
        (
            r#"{"engine_delay": {"ms": 400, "answer": {"signal": "backend_timeout"}, "answer_after_ms": 300}}"#,
            false,
            "{\"code\":-1007,",
            300,
        ),
        (
            r#"{"engine_delay": {"ms": 200, "answer": {"signal": "backend_timeout"}, "answer_after_ms": 300}}"#,
            true,
            "{\"code\":-1007,",
            300,
        ),
        (r#""close""#, true, "connection: close", 0),
        (
            r#"{"redirect": {"status": 307, "location": "http://elsewhere/"}}"#,
            false,
            "location: http://elsewhere/",
            0,
        ),
    ] {
        let running = run();
        let fault = format!(
            r#"{{"faults": [{{"on": "request", "match": {{"method": "POST", "path": "/api/v3/order", "client_order_id": "a"}}, "do": {act}}}]}}"#
        );
        let armed = running.operate("POST", "/faults", &fault).await;
        assert!(armed.contains("{\"ids\":[1]}"), "{armed}");

        let (answer, took) = running.request(running.order("a")).await;
        assert!(answer.contains(answer_has), "{act}: {answer}");
        assert_eq!(answer.is_empty(), answer_has.is_empty(), "{act}: {answer}");
        assert!(took >= Duration::from_millis(least_ms), "{act}: {took:?}");
        assert!(took < Duration::from_millis(least_ms + 50), "{act}: {took:?}");
        assert_eq!(running.has_order("a").await, is_placed, "{act}");

        // The fault affects only one request.
        let (answer, _) = running.request(running.order("b")).await;
        assert!(answer.starts_with("HTTP/1.1 200 OK"), "{act}: {answer}");
    }
}

/// Both the market maker and a fault with a probability draw from the seed. The transcript of all responses
/// must depend on nothing else.
#[tokio::test(start_paused = true)]
async fn same_seed_gives_same_bytes() {
    let play = async |seed| {
        let running = run_with(Options { seed, ..Options::default() });
        let fault = r#"{"faults": [{"on": "request", "match": {"method": "POST"}, "count": null, "chance": "0.5", "do": "drop_response"}]}"#;
        let mut transcript = running.operate("POST", "/faults", fault).await;
        for id in ["a", "b", "c", "d"] {
            transcript += &running.request(running.order(id)).await.0;
            tokio::time::advance(Duration::from_millis(1500)).await;
        }
        transcript + &running.operate("GET", "/ledger", "").await
    };
    assert_eq!(play(1).await, play(1).await);
    assert_ne!(play(1).await, play(2).await);
}

#[tokio::test(start_paused = true)]
async fn cut_body_is_shorter_than_announced() {
    let running = run();
    let fault = r#"{"faults": [{"on": "request", "do": {"cut_body": {"after_bytes": 10}}}]}"#;
    running.operate("POST", "/faults", fault).await;
    let (answer, _) = running.request(running.order("a")).await;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let promised = head.split("content-length: ").nth(1).and_then(|rest| rest.split("\r\n").next()).unwrap();
    assert!(promised.parse::<usize>().unwrap() > 300, "{head}");
    assert_eq!(body.len(), 10, "{body}");
}

/// A request that has arrived is executed even if the client disconnects.
#[tokio::test(start_paused = true)]
async fn order_survives_disconnect_of_its_client() {
    let running = run();
    let fault = r#"{"faults": [{"on": "request", "do": {"delay": {"before_ms": 2000}}}]}"#;
    running.operate("POST", "/faults", fault).await;
    let mut socket = connect(&running.exchange);
    socket.write_all(running.order("a").as_bytes()).await.unwrap();

    // The client disconnects after the request has arrived, while the fault still delays its execution.
    let arrived = || async { running.operate("GET", "/ledger", "").await.contains("\"number\":1") };
    while !arrived().await {}
    drop(socket);
    assert!(!running.has_order("a").await);

    let deadline = Instant::now() + Duration::from_secs(3);
    while !running.has_order("a").await {
        assert!(Instant::now() < deadline, "the order was never placed");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
