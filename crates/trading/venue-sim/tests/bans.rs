//! Tests rate limits and bans: every 429 and 418 has a `Retry-After`, and a scripted ban is a real one.

use serde_json::{Value, json};

use crate::client::{Client, START_MS, signed_call, without_market_maker};
use crate::serving::run;
use crate::sockets::Socket;

const PING: &str = "/api/v3/ping";

/// The seconds until the weight limit resets. The tests start 20 s into a minute, and at the start of an
/// interval of ten seconds.
const REST_OF_MINUTE: &str = "40";

/// Returns a client whose first ping gets this scripted answer.
fn client_with_ping_answer(answer: &Value) -> Client {
    let mut client = Client::new(without_market_maker());
    let fault = json!({"on": "request", "match": {"path": PING}, "do": {"answer": answer}});
    client.venue.arm(&json!({"faults": [fault]}).to_string()).expect("the script is right");
    client
}

/// Sends a signed GET, and returns the HTTP status and the header `Retry-After`.
fn retry_after(client: &mut Client, path: &str) -> (u16, Option<String>) {
    let reply = client.reply(&signed_call("GET", path, "", client.now_ms));
    let header = reply.headers.into_iter().find(|(name, _)| *name == "retry-after");
    (reply.status, header.map(|(_, value)| value))
}

#[test]
fn every_limit_names_its_retry_after() {
    for (answer, status, wait) in [
        (json!({"signal": "too_many_requests", "executed": false}), 429, REST_OF_MINUTE),
        (json!({"signal": "too_many_requests", "executed": false, "retry_after_s": 7}), 429, "7"),
        (json!({"signal": "too_many_orders", "executed": false}), 429, "10"),
        (json!({"status": 429, "executed": false}), 429, REST_OF_MINUTE),
        (json!({"signal": "banned", "executed": false}), 418, "120"),
        (json!({"signal": "banned", "executed": false, "retry_after_s": 300}), 418, "300"),
    ] {
        let mut client = client_with_ping_answer(&answer);
        assert_eq!(retry_after(&mut client, PING), (status, Some(wait.into())), "{answer}");
    }

    // An error that is no rate limit has no such header.
    let mut client = client_with_ping_answer(&json!({"signal": "backend_timeout", "executed": false}));
    assert_eq!(retry_after(&mut client, PING), (504, None));
}

/// A scripted 418 bans the address for 120 s. The ledger counts each request and connection during that time.
#[test]
fn scripted_ban_lasts_until_its_time() {
    let mut client = client_with_ping_answer(&json!({"signal": "banned", "executed": false}));
    let drop =
        json!({"on": "request", "count": null, "match": {"path": "/api/v3/time"}, "do": "drop_request"});
    client.venue.arm(&json!({"faults": [drop]}).to_string()).unwrap();

    let (status, body) = client.unsigned("GET", PING, "");
    let text = format!(
        "Way too much request weight used; IP banned until {}. Please use WebSocket Streams for live updates to avoid bans.",
        START_MS + 120_000
    );
    assert_eq!((status, &body), (418, &json!({"code": -1003, "msg": text})));
    assert_eq!(client.venue.ledger()["requests_while_banned"], 0);

    client.wait(119_000);
    // During the ban neither a query nor a request with a fault gets another answer.
    for path in ["/api/v3/account", "/api/v3/time"] {
        assert_eq!(retry_after(&mut client, path), (418, Some("1".into())), "{path}");
    }
    client.venue.connect(client.now_ms, "local", false);
    assert_eq!(client.venue.ledger()["requests_while_banned"], 3);

    client.wait(1_000);
    assert_eq!(client.unsigned("GET", PING, "").0, 200);
    assert_eq!(client.venue.ledger()["requests_while_banned"], 3);
}

/// The client's requests come from `local`, so only one of the two connections closes.
#[test]
fn ban_closes_connections_of_its_address() {
    let mut client = client_with_ping_answer(&json!({"signal": "banned", "executed": false}));
    client.venue.connect(START_MS, "local", false);
    client.venue.connect(START_MS, "elsewhere", false);
    client.unsigned("GET", PING, "");
    assert_eq!(client.unread_events(), ["\"closed\""]);
}

#[tokio::test(start_paused = true)]
async fn banned_socket_gets_answer_then_closes() {
    let running = run();
    let fault =
        r#"{"faults": [{"on": "request", "do": {"answer": {"signal": "banned", "executed": false}}}]}"#;
    running.operate("POST", "/faults", fault).await;
    let mut socket = Socket::open(&running, "/ws-api/v3?returnRateLimits=false").await;
    socket.send(json!({"id": 1, "method": "ping"})).await;
    let answer = socket.next().await.expect("an answer comes before the connection closes");
    assert_eq!((&answer["status"], &answer["error"]["code"]), (&json!(418), &json!(-1003)));
    let data = &answer["error"]["data"];
    let ban_ms = data["retryAfter"].as_i64().unwrap() - data["serverTime"].as_i64().unwrap();
    assert_eq!(ban_ms, 120_000);
    assert_eq!(socket.next().await, None);
}
