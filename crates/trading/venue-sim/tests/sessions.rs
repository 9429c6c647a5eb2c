//! Tests the WebSocket API: envelopes, sessions, and account events.

use serde_json::{Value, json};
use venue_sim::Call;
use venue_sim::engine::Product;
use venue_sim::identity::{API_KEY, ED25519_API_KEY};

use crate::client::{Client, START_MS, signature, without_market_maker};

/// Adds the first account's API key, the start time as the timestamp, and the signature to the parameters of
/// a WebSocket request.
pub(crate) fn with_signature(mut params: Value) -> Value {
    params["apiKey"] = json!(API_KEY);
    params["timestamp"] = json!(START_MS);
    let object = params.as_object().expect("an object");
    let payload: Vec<String> = object
        .iter()
        .map(|(name, value)| format!("{name}={}", value.as_str().map_or(value.to_string(), str::to_owned)))
        .collect();
    params["signature"] = json!(signature(&payload.join("&")));
    params
}

/// Returns the parameters of a buy of 0.01 BTC that rests in the book.
fn order(client_order_id: &str) -> Value {
    json!({
        "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.01",
        "price": "59000", "newClientOrderId": client_order_id,
    })
}

#[test]
fn answer_envelope_has_rate_limits() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", true);

    // The connection weighs 2, and the request `time` 1.
    let weight = |count| json!({"rateLimitType": "REQUEST_WEIGHT", "interval": "MINUTE", "intervalNum": 1, "limit": 6000, "count": count});
    assert_eq!(
        client.ws(session, "time", json!({})),
        json!({"id": "id", "status": 200, "result": {"serverTime": START_MS}, "rateLimits": [weight(3)]})
    );
    assert_eq!(
        client.ws(session, "v3/ping", json!({"returnRateLimits": false})),
        json!({"id": "id", "status": 200, "result": {}})
    );

    let placed = client.ws(session, "order.place", with_signature(order("a")));
    assert_eq!((&placed["status"], &placed["result"]["status"]), (&json!(200), &json!("NEW")));
    assert_eq!(placed["rateLimits"].as_array().map(Vec::len), Some(3));
    let refused = client.ws(session, "order.place", with_signature(order("a")));
    assert_eq!(refused["error"], json!({"code": -2010, "msg": "Duplicate order sent."}));

    // A request without a key (-1102), and an unknown method (-1020).
    assert_eq!(client.ws(session, "order.place", order("b"))["error"]["code"], json!(-1102));
    assert_eq!(client.ws(session, "order.vanish", json!({}))["error"]["code"], json!(-1020));
    let status = client.ws(session, "session.status", json!({}));
    assert_eq!(
        (&status["result"]["apiKey"], &status["result"]["userDataStream"]),
        (&Value::Null, &json!(false))
    );
}

/// One subscriber sees a new order, a partial fill, a cancel, a withdrawal and the shutdown, each with the
/// fields of Binance's event.
#[test]
fn subscriber_receives_all_events_in_order() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    let subscribe = "userDataStream.subscribe.signature";
    assert_eq!(
        client.ws(session, subscribe, with_signature(json!({})))["result"],
        json!({"subscriptionId": 0})
    );
    assert_eq!(client.ws(session, subscribe, with_signature(json!({})))["error"]["code"], json!(-2035));

    client.ws(session, "order.place", with_signature(order("a")));
    let received = client.next_message().unwrap();
    assert_eq!(received["subscriptionId"], json!(0));
    let expected = json!({
        "e": "executionReport", "E": START_MS, "s": "BTCUSDT", "c": "a", "S": "BUY", "o": "LIMIT", "f": "GTC",
        "q": "0.01000000", "p": "59000.00000000", "P": "0.00000000", "F": "0.00000000", "g": -1, "C": "",
        "x": "NEW", "X": "NEW", "r": "NONE", "i": 1, "l": "0.00000000", "z": "0.00000000", "L": "0.00000000",
        "n": "0", "N": null, "T": START_MS, "t": -1, "I": 1, "w": true, "m": false, "M": false, "O": START_MS,
        "Z": "0.00000000", "Y": "0.00000000", "Q": "0.00000000", "V": "EXPIRE_MAKER", "W": START_MS,
    });
    assert_eq!(received["event"], expected);
    assert_eq!(client.unread_events(), ["outboundAccountPosition"]);

    client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "a", "quantity": "0.004"}"#).unwrap();
    let fill = client.next_message().unwrap()["event"].clone();
    assert_eq!(
        [
            &fill["x"], &fill["X"], &fill["l"], &fill["z"], &fill["L"], &fill["n"], &fill["N"], &fill["t"],
            &fill["m"]
        ],
        [
            &json!("TRADE"),
            &json!("PARTIALLY_FILLED"),
            &json!("0.00400000"),
            &json!("0.00400000"),
            &json!("59000.00000000"),
            &json!("0.00000400"),
            &json!("BTC"),
            &json!(1),
            &json!(true)
        ]
    );
    client.unread_events();
    client.ws(
        session,
        "order.cancel",
        with_signature(json!({"symbol": "BTCUSDT", "orderId": 1, "newClientOrderId": "x"})),
    );
    let cancel = client.next_message().unwrap()["event"].clone();
    assert_eq!([&cancel["x"], &cancel["c"], &cancel["C"]], [&json!("CANCELED"), &json!("x"), &json!("a")]);
    client.unread_events();

    client.venue.deposit(r#"{"asset": "BTC", "amount": "-1.5"}"#).unwrap();
    let update = client.next_message().unwrap()["event"].clone();
    assert_eq!(
        update,
        json!({"e": "balanceUpdate", "E": START_MS, "a": "BTC", "d": "-1.50000000", "T": START_MS})
    );
    client.unread_events();

    client.venue.set_maintenance(r#"{"on": true, "close_connections": true}"#).unwrap();
    assert_eq!(client.unread_events(), ["serverShutdown", "\"closed\""]);
}

/// Returns an order for more than the account can pay.
fn unpaid(client_order_id: &str) -> Value {
    let mut order = order(client_order_id);
    order["side"] = json!("SELL");
    order["quantity"] = json!("101");
    order
}

/// A rejection appears only in the answer. That holds for a new order, and for a cancel-replace whose cancel
/// has failed.
#[test]
fn rejected_order_is_not_streamed() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    client.ws(session, "userDataStream.subscribe.signature", with_signature(json!({})));
    let mut unpaid = unpaid("a");
    let refused = client.ws(session, "order.place", with_signature(unpaid.clone()));
    assert_eq!(refused["error"]["code"], -2010, "{refused}");
    unpaid["cancelReplaceMode"] = json!("ALLOW_FAILURE");
    unpaid["cancelOrigClientOrderId"] = json!("none");
    let refused = client.ws(session, "order.cancelReplace", with_signature(unpaid));
    assert_eq!(refused["error"]["code"], -2022, "{refused}");
    assert_eq!(client.unread_events(), [""; 0]);
}

#[test]
fn rejected_replacement_is_streamed_after_its_cancel() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    client.ws(session, "order.place", with_signature(order("old")));
    client.ws(session, "userDataStream.subscribe.signature", with_signature(json!({})));
    let mut unpaid = unpaid("new");
    unpaid["cancelReplaceMode"] = json!("STOP_ON_FAILURE");
    unpaid["cancelOrigClientOrderId"] = json!("old");
    unpaid["cancelNewClientOrderId"] = json!("cancel");
    let half = client.ws(session, "order.cancelReplace", with_signature(unpaid));
    assert_eq!(half["error"]["code"], -2021, "{half}");
    let received =
        ["executionReport CANCELED cancel", "outboundAccountPosition", "executionReport REJECTED new"];
    assert_eq!(client.unread_events(), received);
}

#[test]
fn only_ed25519_keys_can_log_on() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    let logon = client.ws(session, "session.logon", with_signature(json!({})));
    assert_eq!(logon["error"]["msg"], json!("HMAC_SHA256 API key is not supported."));
    assert_eq!(client.ws(session, "userDataStream.subscribe", json!({}))["status"], json!(401));
}

/// Returns the parameters of a valid `session.logon`. The signature was made by
/// `openssl pkeyutl -sign -rawin` with the private key of the test identity.
pub(crate) fn logon() -> Value {
    json!({"apiKey": ED25519_API_KEY, "timestamp": START_MS, "signature": "t/Wy7r1wd0ZhR5CxQzSMTtxw403/sZYb+GzKLZB+Kh7COpqJSEhsAeZCnE1CtrpCutWJuWel6Z1V9WEslER0DA=="})
}

#[test]
fn logged_on_session_needs_no_signature() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    let status = client.ws(session, "session.logon", logon());
    assert_eq!(status["result"]["apiKey"], json!(ED25519_API_KEY), "{status}");
    assert_eq!(
        client.ws(session, "userDataStream.subscribe", json!({}))["result"],
        json!({"subscriptionId": 0})
    );
    let mut timed = order("a");
    timed["timestamp"] = json!(START_MS);
    assert_eq!(client.ws(session, "order.place", timed)["status"], json!(200));
    assert_eq!(client.unread_events().first().map(String::as_str), Some("executionReport NEW a"));

    // The logout ends the subscription, and requests need a key again.
    client.ws(session, "session.logout", json!({}));
    assert_eq!(client.unread_events(), ["eventStreamTerminated"]);
    assert_eq!(
        client.ws(session, "account.status", json!({"timestamp": START_MS}))["error"]["code"],
        json!(-1102)
    );
}

/// The address `local` has two sessions, which weigh 2 each, so its second ping exceeds the limit of 5. The
/// ban closes its other session, and not the one from `elsewhere`.
#[test]
fn banned_address_loses_its_sessions() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    client.venue.connect(START_MS, "elsewhere", false);
    client.venue.connect(START_MS, "local", false);
    client.venue.change_settings(r#"{"weight_per_minute": 5}"#).unwrap();
    assert_eq!(client.ws(session, "ping", json!({}))["status"], json!(200));
    let refused = client.ws(session, "ping", json!({}));
    assert_eq!(refused["status"], json!(429));
    assert_eq!(refused["error"]["data"], json!({"serverTime": START_MS, "retryAfter": START_MS + 40_000}));
    while client.ws(session, "ping", json!({}))["status"] == json!(429) {}
    // The server closes the connection of the request itself after the answer.
    assert_eq!(client.unread_events(), ["\"closed\""]);
}

#[test]
fn silent_subscription_loses_its_events() {
    let mut client = Client::subscribed(without_market_maker());
    for (is_silent, events) in [(true, 0), (false, 2)] {
        client.set(&json!({"silent_subscriptions": is_silent}));
        client.venue.deposit(r#"{"asset": "BTC", "amount": "1"}"#).unwrap();
        assert_eq!(client.unread_events().len(), events);
    }
}

/// After its logon, a session of futures needs no key, not even for a listen key.
#[test]
fn futures_session_can_log_on() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect_to(Product::Futures, START_MS, "local", false);
    assert_eq!(client.venue.usage()["futures_weight"], venue_sim::limits::FUTURES_CONNECTION_WEIGHT);
    for (method, params, status) in [
        ("session.logon", logon(), 200),
        ("v2/account.balance", json!({"timestamp": START_MS}), 200),
        ("userDataStream.start", json!({}), 200),
        ("userDataStream.subscribe", json!({}), 400),
    ] {
        let call = Call::ws_of(Product::Futures, "local", session, method, Some(&params));
        let arrival = client.arrive(&call);
        assert_eq!(
            client.venue.execute_ws(START_MS, &arrival, &call, &json!(1))["status"],
            status,
            "{method}"
        );
    }
}

#[test]
fn market_streams_send_trades_and_quotes() {
    let mut client = Client::new(without_market_maker());
    let id = client.venue.listen(START_MS, Product::Spot, true, &["btcusdt@trade", "btcusdt@bookTicker"]);
    assert_eq!(
        client.venue.instruct(id, r#"{"method": "SUBSCRIBE", "params": ["btcusdt@depth"], "id": 1}"#),
        json!({"result": null, "id": 1})
    );
    client.venue.place_manual_order(&order("a").to_string()).unwrap();
    client.venue.fill(r#"{"symbol": "BTCUSDT", "order_id": 1, "quantity": "0.004"}"#).unwrap();
    client.wait(1000);

    let mut streams = Vec::new();
    while let Some(message) = client.next_message() {
        streams.push((message["stream"].as_str().unwrap_or_default().to_owned(), message["data"].clone()));
    }
    let names: Vec<&str> = streams.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["btcusdt@bookTicker", "btcusdt@trade", "btcusdt@bookTicker", "btcusdt@depth"]);
    assert_eq!(streams[0].1["B"], json!("0.01000000"));
    assert_eq!((&streams[1].1["q"], &streams[1].1["m"]), (&json!("0.00400000"), &json!(true)));
    assert_eq!(streams[3].1["b"], json!([["59000.00000000", "0.00600000"]]));
}
