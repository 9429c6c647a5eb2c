//! Tests faults of the user data stream, and that the ledger records what really happened.

use serde_json::{Value, json};
use venue_sim::fault::RequestAct;

use crate::client::{Client, START_MS, signed_call, without_market_maker};

/// Returns a client that is subscribed to its account's events, at an exchange with this one fault.
fn subscribed_with_fault(script: Value) -> Client {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    let timestamp = json!(START_MS);
    let api_key = json!(venue_sim::identity::API_KEY);
    let payload = format!("apiKey={}&timestamp={START_MS}", venue_sim::identity::API_KEY);
    let signature = crate::client::signature(&payload);
    let params = json!({"apiKey": api_key, "timestamp": timestamp, "signature": signature});
    let answer = client.ws(session, "userDataStream.subscribe.signature", params);
    assert_eq!(answer["status"], json!(200));
    client.venue.arm(&json!({"faults": [script]}).to_string()).expect("the script is right");
    client
}

/// Places a buy of 0.01 BTC that rests in the book.
fn place(client: &mut Client, client_order_id: &str) {
    let order = format!(
        "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.01&price=59000&newClientOrderId={client_order_id}"
    );
    assert_eq!(client.signed("POST", "/api/v3/order", &order).0, 200);
}

/// Returns the unread order reports and closes of the connection, without the events of balances.
fn reports(client: &mut Client) -> Vec<String> {
    let messages = client.unread_events();
    messages
        .into_iter()
        .filter(|event| event.starts_with("executionReport") || event.contains("closed"))
        .collect()
}

/// The order fills in two parts, and the fault drops the report of the first. The second report still
/// arrives, and the ledger has both trades.
#[test]
fn lost_fill_leaves_stream_open() {
    let script =
        json!({"on": "event", "match": {"execution": "TRADE", "client_order_id": "a"}, "do": "lose"});
    let mut client = subscribed_with_fault(script);
    place(&mut client, "a");
    client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "a", "quantity": "0.004"}"#).unwrap();
    client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "a"}"#).unwrap();
    assert_eq!(reports(&mut client), ["executionReport NEW a", "executionReport TRADE a"]);
    let ledger = client.venue.ledger();
    assert_eq!(ledger["trades"].as_array().map(Vec::len), Some(2));
    assert_eq!(ledger["orders"][0]["status"], json!("FILLED"));
    assert_eq!((&ledger["faults"][0]["seen"], &ledger["faults"][0]["met"]), (&json!(2), &json!(1)));
}

/// Returns a fault with this effect on the first report about the order `a`.
fn on_first_report(act: Value) -> Value {
    json!({"on": "event", "match": {"event": "executionReport", "client_order_id": "a"}, "do": act})
}

#[test]
fn duplicated_event_arrives_twice() {
    let mut client = subscribed_with_fault(on_first_report(json!("duplicate")));
    place(&mut client, "a");
    assert_eq!(reports(&mut client), ["executionReport NEW a", "executionReport NEW a"]);
}

#[test]
fn reordered_event_follows_the_next() {
    let mut client = subscribed_with_fault(on_first_report(json!("reorder")));
    place(&mut client, "a");
    assert_eq!(client.unread_events(), ["outboundAccountPosition", "executionReport NEW a"]);
}

#[test]
fn delayed_event_lets_later_ones_pass() {
    let mut client = subscribed_with_fault(on_first_report(json!({"delay": {"ms": 100}})));
    place(&mut client, "a");
    place(&mut client, "b");
    assert_eq!(reports(&mut client), ["executionReport NEW b"]);
    client.wait(99);
    assert_eq!(reports(&mut client), [""; 0]);
    client.wait(1);
    assert_eq!(reports(&mut client), ["executionReport NEW a"]);
}

#[test]
fn closed_stream_delivers_no_further_event() {
    let mut client = subscribed_with_fault(on_first_report(json!("close_stream")));
    place(&mut client, "a");
    place(&mut client, "b");
    assert_eq!(reports(&mut client), ["\"closed\""]);
}

/// Neither order gets an answer, but the ledger shows that only the second was executed.
#[test]
fn ledger_shows_what_faults_hide() {
    let mut client = Client::new(without_market_maker());
    let faults = json!({"faults": [
        {"name": "lost", "on": "request", "match": {"client_order_id": "a"}, "do": "drop_request"},
        {"name": "mute", "on": "request", "match": {"client_order_id": "b"}, "do": "drop_response"},
    ]});
    assert_eq!(client.venue.arm(&faults.to_string()), Ok(json!({"ids": [1, 2]})));

    // The test plays the server, which executes a request unless its fault drops it.
    for (id, act) in [("a", RequestAct::DropRequest), ("b", RequestAct::DropResponse)] {
        let order = format!(
            "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.01&price=59000&newClientOrderId={id}"
        );
        let call = signed_call("POST", "/api/v3/order", &order, START_MS);
        let arrival = client.arrive(&call);
        assert_eq!(arrival.act, Some(act.clone()));
        if act == RequestAct::DropResponse {
            client.venue.execute(client.now_ms, &arrival, &call);
        }
    }

    let ledger = client.venue.ledger();
    let row = |place: usize, name: &str| ledger["requests"][place][name].clone();
    assert_eq!((row(0, "fault"), row(0, "executed_ms")), (json!("lost"), Value::Null));
    assert_eq!((row(1, "fault"), row(1, "status")), (json!("mute"), json!(200)));
    assert_eq!(ledger["orders"].as_array().map(Vec::len), Some(1));
    assert_eq!(client.venue.disarm(Some("lost")), json!({"forgotten": 1}));
    assert_eq!(client.venue.list_faults()["faults"].as_array().map(Vec::len), Some(1));
}
