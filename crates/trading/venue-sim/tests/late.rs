//! Tests the fault `engine_delay`: the request is checked and answered now, and executed after its window.

use serde_json::{Value, json};
use venue_sim::identity::API_KEY;

use crate::client::{Client, START_MS, signature, without_market_maker};

const ORDER: &str = "/api/v3/order";
/// A fault that answers the next request to `/api/v3/order` with a timeout (-1007), and executes it 9 s
/// later.
const LATE: &str = r#"{"faults": [{"name": "late", "on": "request", "match": {"path": "/api/v3/order"},
    "do": {"engine_delay": {"ms": 9000, "answer": {"signal": "backend_timeout"}}}}]}"#;

/// Returns the query of a resting buy whose receive window is only 1 s.
fn limit(quantity: &str, client_order_id: &str) -> String {
    format!(
        "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity={quantity}&price=59000&newClientOrderId={client_order_id}&recvWindow=1000"
    )
}

/// Returns a client that is subscribed to its account.
fn listening() -> Client {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    let signature = signature(&format!("apiKey={API_KEY}&timestamp={START_MS}"));
    let params = json!({"apiKey": API_KEY, "timestamp": START_MS, "signature": signature});
    assert_eq!(client.ws(session, "userDataStream.subscribe.signature", params)["status"], 200);
    client
}

/// Returns Binance's error code of an answer; `None` for a success.
fn code(answer: (u16, Value)) -> Option<i64> {
    answer.1["code"].as_i64()
}

#[test]
fn order_appears_after_its_window() {
    let mut client = listening();
    client.venue.arm(LATE).unwrap();
    let (status, answer) = client.signed("POST", ORDER, &limit("0.01", "a"));
    assert_eq!((status, answer["code"].as_i64()), (504, Some(-1007)));

    // Until the last millisecond of the delay, nothing shows the order.
    let query = "symbol=BTCUSDT&origClientOrderId=a";
    for wait_ms in [0, 8_999] {
        client.wait(wait_ms);
        assert_eq!(code(client.signed("GET", ORDER, query)), Some(-2013));
        assert_eq!(client.signed("GET", "/api/v3/openOrders", "").1, json!([]));
        assert_eq!(client.signed("GET", "/api/v3/allOrders", "symbol=BTCUSDT").1, json!([]));
        assert_eq!(client.unread_events(), [""; 0]);
        assert_eq!(client.venue.ledger()["requests"][0]["executed_ms"], Value::Null);
    }

    client.wait(1);
    assert_eq!(client.signed("GET", ORDER, query).1["status"], "NEW");
    assert_eq!(client.unread_events(), ["executionReport NEW a", "outboundAccountPosition"]);
    let request = client.venue.ledger()["requests"][0].clone();
    assert_eq!((&request["fault"], &request["arrived_ms"]), (&json!("late"), &json!(START_MS)));
    assert_eq!((&request["executed_ms"], &request["status"]), (&json!(START_MS + 9_000), &json!(200)));
}

/// Two cancels are delayed by 9 s, and the order `b` fills in that time. So the first cancel succeeds late,
/// and the second fails.
#[test]
fn cancel_reaches_the_engine_late() {
    let mut client = Client::new(without_market_maker());
    for id in ["a", "b"] {
        client.signed("POST", ORDER, &limit("0.01", id));
    }
    client.venue.arm(&LATE.replace("\"on\"", "\"count\": 2, \"on\"")).unwrap();
    for id in ["a", "b"] {
        let cancel = format!("symbol=BTCUSDT&origClientOrderId={id}");
        assert_eq!(code(client.signed("DELETE", ORDER, &cancel)), Some(-1007));
    }
    assert_eq!(client.signed("GET", "/api/v3/openOrders", "").1.as_array().map(Vec::len), Some(2));

    client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "b"}"#).unwrap();
    client.wait(9_000);
    let ledger = client.venue.ledger();
    let statuses = [&ledger["orders"][0]["status"], &ledger["orders"][1]["status"]];
    assert_eq!(statuses, ["CANCELED", "FILLED"]);
    let codes = [&ledger["requests"][2]["code"], &ledger["requests"][3]["code"]];
    assert_eq!(codes, [&Value::Null, &json!(-2011)], "the engine knows no open order b");
}

/// The fault matches every request. A broken filter (-1013), an old timestamp (-1021) and a query (-2013)
/// never reach the engine, so they get their real answer at once.
#[test]
fn refusal_before_engine_is_immediate() {
    let mut client = Client::new(without_market_maker());
    client.venue.arm(&LATE.replace("\"on\"", "\"count\": null, \"on\"")).unwrap();
    let tick = limit("0.01", "a").replace("59000", "59000.001");
    assert_eq!(code(client.signed("POST", ORDER, &tick)), Some(-1013));
    client.now_ms -= 2_000;
    assert_eq!(code(client.signed("POST", ORDER, &limit("0.01", "a"))), Some(-1021));
    client.now_ms += 2_000;
    assert_eq!(code(client.signed("GET", ORDER, "symbol=BTCUSDT&orderId=1")), Some(-2013));

    // Only the engine checks the balance.
    let unpaid = limit("101", "a").replace("BUY", "SELL").replace("59000", "61000");
    assert_eq!(code(client.signed("POST", ORDER, &unpaid)), Some(-1007));
    client.wait(9_000);
    let ledger = client.venue.ledger();
    assert_eq!(ledger["orders"], json!([]));
    assert_eq!(ledger["requests"][2]["code"], -2010);
}

#[test]
fn futures_order_reaches_the_engine_late() {
    let mut client = Client::new(without_market_maker());
    client.venue.arm(&LATE.replace("/api/v3/order", "/fapi/v1/order")).unwrap();
    let order = "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.1&price=59000";
    assert_eq!(code(client.signed("POST", "/fapi/v1/order", order)), Some(-1007));
    client.wait(8_999);
    assert_eq!(client.signed("GET", "/fapi/v1/openOrders", "").1, json!([]));
    client.wait(1);
    assert_eq!(client.signed("GET", "/fapi/v1/openOrders", "").1[0]["status"], "NEW");
}
