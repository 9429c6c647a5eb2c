//! Tests that each account has its own keys, balances, orders, limits and events.

use serde_json::{Value, json};
use venue_sim::identity::{ACCOUNTS, Identity};

use crate::client::{Client, START_MS, signature_with, signed_call_of, without_market_maker};

const ORDER: &str = "/api/v3/order";
const SIM: Identity = ACCOUNTS[0];
const MAIN: Identity = ACCOUNTS[1];

/// Returns the query of a limit order for 0.01 BTC.
fn limit(side: &str, price: &str, client_order_id: &str) -> String {
    format!(
        "symbol=BTCUSDT&side={side}&type=LIMIT&timeInForce=GTC&quantity=0.01&price={price}&newClientOrderId={client_order_id}"
    )
}

/// Opens a session and subscribes it to the events of an account.
fn subscribe(client: &mut Client, identity: &Identity) {
    let session = client.venue.connect(START_MS, "local", false);
    let payload = format!("apiKey={}&timestamp={START_MS}", identity.api_key);
    let signature = signature_with(identity.secret, &payload);
    let params = json!({"apiKey": identity.api_key, "timestamp": START_MS, "signature": signature});
    let answer = client.ws(session, "userDataStream.subscribe.signature", params);
    assert_eq!(answer["status"], 200, "{answer}");
}

/// Returns the number of rows that a listing of BTCUSDT has for an account.
fn rows(client: &mut Client, identity: &Identity, path: &str) -> usize {
    let (_, rows) = client.signed_by(identity, "GET", path, "symbol=BTCUSDT");
    rows.as_array().expect("a listing").len()
}

#[test]
fn identity_lists_every_account() {
    let client = Client::new(without_market_maker());
    let identity = client.venue.identity();
    assert_eq!((&identity["account"], &identity["api_key"]), (&json!("sim"), &json!(SIM.api_key)));
    let names: Vec<&Value> =
        identity["accounts"].as_array().unwrap().iter().map(|row| &row["account"]).collect();
    assert_eq!(names, ["sim", "main"]);
    assert_eq!(identity["accounts"][1]["api_key"], MAIN.api_key);
    assert_ne!(identity["accounts"][0]["uid"], identity["accounts"][1]["uid"]);
}

#[test]
fn account_number_belongs_to_the_key() {
    let mut client = Client::new(without_market_maker());
    for identity in ACCOUNTS {
        let (_, account) = client.signed_by(&identity, "GET", "/api/v3/account", "");
        assert_eq!(account["uid"], identity.uid, "{}", identity.account);
    }

    // The key of one account with the secret of the other gives an invalid signature.
    let mixed = Identity { api_key: MAIN.api_key, ..SIM };
    assert_eq!(client.signed_by(&mixed, "GET", "/api/v3/account", "").1["code"], -1022);
}

/// Two accounts trade with each other under the same client order id. Each sees only its own events, trades
/// and orders.
#[test]
fn accounts_trade_and_keep_orders_apart() {
    let mut client = Client::new(without_market_maker());
    subscribe(&mut client, &MAIN);
    client.signed_by(&SIM, "POST", ORDER, &limit("SELL", "60000", "same"));
    assert_eq!(client.unread_events(), [""; 0], "main receives no event about an order of sim");
    client.signed_by(&MAIN, "POST", ORDER, &limit("BUY", "60000", "same"));
    assert_eq!(
        client.unread_events(),
        ["executionReport NEW same", "executionReport TRADE same", "outboundAccountPosition"]
    );

    for (identity, is_buyer) in [(&SIM, false), (&MAIN, true)] {
        let (_, trades) = client.signed_by(identity, "GET", "/api/v3/myTrades", "symbol=BTCUSDT");
        assert_eq!(trades.as_array().map(Vec::len), Some(1));
        assert_eq!(trades[0]["isBuyer"], is_buyer);
        assert_eq!(rows(&mut client, identity, "/api/v3/allOrders"), 1);
    }

    // An open order of one account can be neither found (-2013) nor cancelled (-2011) by the other.
    client.signed_by(&SIM, "POST", ORDER, &limit("BUY", "59000", "resting"));
    assert_eq!(rows(&mut client, &SIM, "/api/v3/openOrders"), 1);
    assert_eq!(rows(&mut client, &MAIN, "/api/v3/openOrders"), 0);
    let foreign = "symbol=BTCUSDT&origClientOrderId=resting";
    assert_eq!(client.signed_by(&MAIN, "GET", ORDER, foreign).1["code"], -2013);
    assert_eq!(client.signed_by(&MAIN, "DELETE", ORDER, foreign).1["code"], -2011);
}

#[test]
fn ledger_names_the_account() {
    let mut client = Client::new(without_market_maker());
    client.signed_by(&SIM, "POST", ORDER, &limit("SELL", "60000", "s"));
    client.signed_by(&MAIN, "POST", ORDER, &limit("BUY", "60000", "m"));
    let ledger = client.venue.ledger();
    for table in ["requests", "orders", "trades"] {
        let accounts: Vec<&Value> =
            ledger[table].as_array().unwrap().iter().map(|row| &row["account"]).collect();
        assert_eq!(accounts, ["sim", "main"], "{table}");
    }

    // The top-level `balances` repeats only those of the default account, `sim`.
    assert_eq!(ledger["balances"], json!({"sim": ledger["accounts"]["sim"]["balances"]}));
    // Each account began with 100 BTC. The buyer pays its commission of 0.1 % in BTC.
    assert_eq!(ledger["accounts"]["sim"]["balances"]["BTC"]["free"], "99.99000000");
    assert_eq!(ledger["accounts"]["main"]["balances"]["BTC"]["free"], "100.00999000");
}

#[test]
fn order_limits_are_counted_by_account() {
    let mut client = Client::new(without_market_maker());
    client.venue.change_settings(r#"{"orders_per_10_seconds": 1}"#).unwrap();
    assert_eq!(client.signed_by(&SIM, "POST", ORDER, &limit("BUY", "59000", "a")).0, 200);
    assert_eq!(client.signed_by(&SIM, "POST", ORDER, &limit("BUY", "59000", "b")).0, 429);
    let call = signed_call_of(&MAIN, "POST", ORDER, &limit("BUY", "59000", "c"), START_MS);
    let reply = client.reply(&call);
    assert_eq!(reply.status, 200);
    assert!(reply.headers.contains(&("x-mbx-order-count-10s", "1".into())), "{:?}", reply.headers);
}

/// A request of the control API acts on the account that it names, and on `sim` if it names none.
#[test]
fn operator_names_the_account() {
    let mut client = Client::new(without_market_maker());
    let order = r#"{"account": "main", "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "1", "price": "59000", "newClientOrderId": "a"}"#;
    client.venue.place_manual_order(order).unwrap();
    let fill = r#"{"symbol": "BTCUSDT", "client_order_id": "a"}"#;
    assert_eq!(client.venue.fill(fill), Err("no such open order on this account and symbol".into()));
    let fill = r#"{"account": "main", "symbol": "BTCUSDT", "client_order_id": "a"}"#;
    assert_eq!(client.venue.fill(fill).unwrap()["status"], "FILLED");

    let deposit = r#"{"account": "main", "asset": "ETH", "amount": "5"}"#;
    assert_eq!(client.venue.deposit(deposit).unwrap()["balances"]["ETH"]["free"], "1005.00000000");
    assert_eq!(client.venue.ledger()["balances"]["sim"]["ETH"]["free"], "1000.00000000");

    let unknown = client.venue.deposit(r#"{"account": "none", "asset": "ETH", "amount": "5"}"#);
    assert_eq!(unknown, Err("unknown account \"none\"; the accounts are sim, main".into()));
}
