//! Tests what happens without a request of the client: to its orders, its symbols, its keys and its order
//! count.

use serde_json::{Value, json};
use venue_sim::identity::{ACCOUNTS, API_KEY, ED25519_API_KEY};
use venue_sim::limits::ORDERS_PER_DAY;

use crate::client::{Client, START_MS, signature, signed_call, without_market_maker};

const ORDER: &str = "symbol=ETHUSDT&side=BUY&type=LIMIT_MAKER&quantity=2&price=2000";

/// Returns a subscribed client whose order `mine` rests with the id 1.
fn client_with_resting_order() -> Client {
    let mut client = Client::new(without_market_maker());
    assert_eq!(client.signed("POST", "/api/v3/order", &format!("{ORDER}&newClientOrderId=mine")).0, 200);
    let session = client.venue.connect(START_MS, "local", false);
    let signature = signature(&format!("apiKey={API_KEY}&timestamp={START_MS}"));
    let params = json!({"apiKey": API_KEY, "timestamp": START_MS, "signature": signature});
    assert_eq!(client.ws(session, "userDataStream.subscribe.signature", params)["status"], 200);
    client
}

/// Returns the body of a signed query about ETHUSDT. `query` is empty or starts with `&`.
fn get(client: &mut Client, endpoint: &str, query: &str) -> Value {
    client.signed("GET", &format!("/api/v3/{endpoint}"), &format!("symbol=ETHUSDT{query}")).1
}

/// Returns the locked USDT, which is the third row after BTC and ETH.
fn locked(client: &mut Client) -> Value {
    client.signed("GET", "/api/v3/account", "").1["balances"][2]["locked"].take()
}

/// Returns the values of these fields in the next account event.
fn next_event(client: &mut Client, fields: &[&str]) -> Value {
    let frame = client.next_message().expect("an event");
    fields.iter().map(|field| frame["event"][field].clone()).collect()
}

/// The order for 2 ETH at 2,000 is reduced to 0.5 and renamed. After that its old client id is unknown, but
/// its order id still works.
#[test]
fn amended_order_loses_its_client_id() {
    let mut client = client_with_resting_order();
    let amend = |quantity| json!({"symbol": "ETHUSDT", "order_id": 1, "quantity": quantity, "new_client_order_id": "new"});
    for quantity in ["0", "2"] {
        assert!(client.venue.amend(&amend(quantity).to_string()).unwrap_err().contains("must be above"));
    }

    client.venue.amend(&amend("0.5").to_string()).unwrap();
    assert_eq!(
        next_event(&mut client, &["x", "c", "C", "q"]),
        json!(["REPLACED", "new", "mine", "0.50000000"])
    );
    assert_eq!(locked(&mut client), "1000.00000000");
    assert_eq!(get(&mut client, "order", "&origClientOrderId=mine")["code"], -2013);
    assert_eq!(
        client.signed("DELETE", "/api/v3/order", "symbol=ETHUSDT&origClientOrderId=mine").1["code"],
        -2011
    );
    assert_eq!(client.signed("DELETE", "/api/v3/order", "symbol=ETHUSDT&orderId=1").0, 200);
}

/// Self-trade prevention takes 1.5 of the 2 ETH, so a new quantity of up to 1.5 would leave nothing.
#[test]
fn amendment_respects_prevented_quantity() {
    let mut client = client_with_resting_order();
    let sale = "symbol=ETHUSDT&side=SELL&type=LIMIT&timeInForce=GTC&quantity=1.5&price=2000";
    client.ok("POST", "/api/v3/order", &format!("{sale}&selfTradePreventionMode=DECREMENT"));

    let amend = |quantity| json!({"symbol": "ETHUSDT", "order_id": 1, "quantity": quantity}).to_string();
    for quantity in ["1", "1.5"] {
        assert!(client.venue.amend(&amend(quantity)).unwrap_err().contains("must be above 1.5"));
    }
    client.venue.amend(&amend("1.6")).unwrap();
    assert_eq!(locked(&mut client), "200.00000000");
}

/// A fill by smart order routing has an allocation id `a` instead of a trade id `t`. It is listed in
/// `myAllocations`, and the ordinary fill of the rest in `myTrades`.
#[test]
fn routed_fill_is_only_an_allocation() {
    let mut client = client_with_resting_order();
    client.venue.fill(r#"{"symbol": "ETHUSDT", "order_id": 1, "quantity": "0.5", "sor": true}"#).unwrap();
    assert_eq!(next_event(&mut client, &["t", "a", "uS"]), json!([-1, 0, true]));
    client.venue.fill(r#"{"symbol": "ETHUSDT", "order_id": 1}"#).unwrap();
    for (endpoint, quantity) in [("myAllocations", "0.50000000"), ("myTrades", "1.50000000")] {
        let rows = get(&mut client, endpoint, "&orderId=1");
        assert_eq!(json!([rows[0]["qty"], rows[1]]), json!([quantity, null]));
    }
    assert_eq!(get(&mut client, "myAllocations", "&fromAllocationId=1"), json!([]));
    assert_eq!(get(&mut client, "order", "&orderId=1")["usedSor"], true);
}

#[test]
fn expiry_closes_one_order() {
    let mut client = client_with_resting_order();
    assert!(client.venue.expire(r#"{"symbol": "ETHUSDT", "order_id": 1, "sor": true}"#).is_err());
    client.venue.expire(r#"{"symbol": "ETHUSDT", "order_id": 1}"#).unwrap();
    assert_eq!(next_event(&mut client, &["X", "c"]), json!(["EXPIRED", "mine"]));
}

/// The market maker's side of the fill takes the order id 2. So the next order gets 3, unless the ids
/// restart.
#[test]
fn wipe_forgets_orders_without_an_event() {
    for (restart_ids, next_id) in [(false, 3), (true, 1)] {
        let mut client = client_with_resting_order();
        client.venue.fill(r#"{"symbol": "ETHUSDT", "order_id": 1, "quantity": "1"}"#).unwrap();
        client.unread_events();
        client.venue.wipe(&json!({"restart_ids": restart_ids}).to_string()).unwrap();
        assert_eq!(get(&mut client, "order", "&orderId=1")["code"], -2013);
        for endpoint in ["openOrders", "allOrders", "myTrades"] {
            assert_eq!(get(&mut client, endpoint, ""), json!([]), "{endpoint}");
        }
        assert_eq!((locked(&mut client), client.next_message()), (json!("0.00000000"), None));
        assert_eq!(client.signed("POST", "/api/v3/order", ORDER).1["orderId"], next_id);
    }
}

#[test]
fn delisted_symbol_is_unknown_until_relisted() {
    let mut client = client_with_resting_order();
    client.venue.halt(r#"{"symbol": "ETHUSDT", "status": "DELISTED"}"#).unwrap();
    for endpoint in ["openOrders", "allOrders", "myTrades", "myAllocations", "exchangeInfo"] {
        assert_eq!(get(&mut client, endpoint, "")["code"], -1121, "{endpoint}");
    }
    let symbols = &client.unsigned("GET", "/api/v3/exchangeInfo", "showPermissionSets=false").1["symbols"];
    assert_eq!(json!([symbols[0]["permissionSets"], symbols[1]]), json!([[], null]));
    client.venue.halt(r#"{"symbol": "ETHUSDT", "status": "TRADING"}"#).unwrap();
    assert_eq!(get(&mut client, "order", "&orderId=1")["status"], "EXPIRED");
}

/// The client signs with the HMAC key of `sim`. Each row has a change of keys, and the HTTP status that its
/// queries and its order requests then get.
#[test]
fn permission_limits_only_its_key() {
    for (change, reads, trades) in [
        (json!({"permission": "read_only"}), 200, 401),
        (json!({"permission": "revoked"}), 401, 401),
        (json!({"permission": "revoked", "api_key": ED25519_API_KEY}), 200, 200),
        (json!({"permission": "revoked", "account": "main"}), 200, 200),
    ] {
        let mut client = client_with_resting_order();
        client.venue.change_keys(&change.to_string()).unwrap();
        assert_eq!(client.signed("GET", "/api/v3/account", "").0, reads, "{change}");
        assert_eq!(client.signed("POST", "/api/v3/order/test", ORDER).0, trades, "{change}");
        assert_eq!(client.signed("POST", "/api/v3/order", ORDER).0, trades, "{change}");
        assert_eq!(client.signed("DELETE", "/api/v3/openOrders", "symbol=ETHUSDT").0, trades, "{change}");
    }
}

#[test]
fn order_count_stops_only_its_account() {
    let mut client = client_with_resting_order();
    client.venue.set_order_count(&json!({"per_day": ORDERS_PER_DAY}).to_string()).unwrap();
    let reply = client.reply(&signed_call("POST", "/api/v3/order", ORDER, START_MS));
    assert_eq!(reply.status, 429);
    assert!(reply.headers.contains(&("x-mbx-order-count-1d", ORDERS_PER_DAY.to_string())));
    assert!(reply.headers.contains(&("retry-after", "6400".into())), "until midnight");
    assert_eq!(client.signed("DELETE", "/api/v3/openOrders", "symbol=ETHUSDT").0, 200);
    assert_eq!(client.signed_by(&ACCOUNTS[1], "POST", "/api/v3/order", ORDER).0, 200);
}

#[test]
fn fault_matches_an_account() {
    let mut client = Client::new(without_market_maker());
    let busy = json!({"answer": {"signal": "too_many_orders", "executed": false}});
    let script = json!({"faults": [{"on": "request", "match": {"account": "main"}, "do": busy}]});
    client.venue.arm(&script.to_string()).unwrap();
    assert_eq!(
        ACCOUNTS.map(|account| client.signed_by(&account, "POST", "/api/v3/order", ORDER).0),
        [200, 429]
    );
}
