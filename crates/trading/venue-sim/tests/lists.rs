//! Tests order lists (OCO): placement, locked balances, the end of the other leg, cancels, queries and
//! faults.
//!
//! OCO means "one cancels the other". In each test BTCUSDT starts at 60,000, and the account has 100 BTC.

use serde_json::{Value, json};
use venue_sim::Options;
use venue_sim::limits::OPEN_LISTS_MAX;

use crate::client::{Client, START_MS, without_market_maker};
use crate::sessions::with_signature;

pub(crate) const OCO: &str = "/api/v3/orderList/oco";
const LIST: &str = "/api/v3/orderList";

/// Sells 1 BTC at 61,000, or at the market below 59,000.
pub(crate) const SELL: &str = "symbol=BTCUSDT&side=SELL&quantity=1&listClientOrderId=list\
    &aboveType=LIMIT_MAKER&abovePrice=61000&aboveClientOrderId=limit\
    &belowType=STOP_LOSS&belowStopPrice=59000&belowClientOrderId=stop";

/// Buys 1 BTC at 59,000, or for at most 61,500 above 61,000, in the older form.
const OLDER_BUY: &str = "symbol=BTCUSDT&side=BUY&quantity=1&price=59000&limitClientOrderId=limit\
    &stopPrice=61000&stopLimitPrice=61500&stopLimitTimeInForce=GTC&stopClientOrderId=stop";

/// Returns a subscribed client whose account has the list `SELL`, and has read its events.
fn client_with_list(options: Options) -> Client {
    let mut client = Client::subscribed(options);
    client.ok("POST", OCO, SELL);
    let placed = ["listStatus OCO", "executionReport NEW stop", "executionReport NEW limit"];
    assert_eq!(client.unread_events(), [&placed[..], &["outboundAccountPosition"]].concat());
    client
}

/// Returns the status of each order in the ledger, by id. The stop-loss leg of a list comes first.
fn statuses(client: &Client) -> Vec<Value> {
    let ledger = client.venue.ledger();
    ledger["orders"].as_array().into_iter().flatten().map(|order| order["status"].clone()).collect()
}

#[test]
fn placement_answers_list_and_both_legs() {
    let mut client = Client::new(without_market_maker());
    let mut placed = client.ok("POST", OCO, SELL);
    let reports = placed.as_object_mut().unwrap().remove("orderReports").unwrap();

    let list = json!({
        "orderListId": 1, "contingencyType": "OCO", "listStatusType": "EXEC_STARTED",
        "listOrderStatus": "EXECUTING", "listClientOrderId": "list", "transactionTime": START_MS,
        "symbol": "BTCUSDT",
        "orders": [
            {"symbol": "BTCUSDT", "orderId": 1, "clientOrderId": "stop"},
            {"symbol": "BTCUSDT", "orderId": 2, "clientOrderId": "limit"},
        ],
    });
    assert_eq!(placed, list);
    let shown = |report: &Value| json!([report["orderListId"], report["type"], report["workingTime"]]);
    assert_eq!(shown(&reports[0]), json!([1, "STOP_LOSS", -1]));
    assert_eq!(shown(&reports[1]), json!([1, "LIMIT_MAKER", START_MS]));

    assert_eq!(client.ok("GET", LIST, "origClientOrderId=list"), list);
    assert_eq!(client.ok("GET", "/api/v3/openOrderList", ""), json!([list]));
    assert_eq!(client.ok("GET", "/api/v3/allOrderList", "fromId=1"), json!([list]));
    assert_eq!(client.ok("GET", "/api/v3/allOrderList", "fromId=2"), json!([]));
    assert_eq!(client.signed("GET", LIST, "orderListId=1&origClientOrderId=other").1["code"], -2018);
    assert_eq!(client.ok("GET", "/api/v3/rateLimit/order", "")[0]["count"], 2);
    assert_eq!(client.balance("BTC"), ["99.00000000", "1.00000000"]);
}

/// The list locks what its stop leg needs at 61,500. After a partial fill of the limit leg, only that leg's
/// rest is locked: 0.5 at 59,000.
#[test]
fn buy_locks_greater_leg_until_one_trades() {
    let mut client = Client::new(without_market_maker());
    client.ok("POST", "/api/v3/order/oco", OLDER_BUY);
    assert_eq!(client.balance("USDT")[1], "61500.00000000");

    client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "limit", "quantity": "0.5"}"#).unwrap();
    assert_eq!(client.balance("USDT")[1], "29500.00000000");
}

/// A partial fill of the limit leg already expires the stop. The list is done only when the limit leg has
/// filled too.
#[test]
fn first_fill_expires_stop_leg() {
    let mut client = client_with_list(without_market_maker());
    client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "limit", "quantity": "0.4"}"#).unwrap();
    let touched = ["executionReport TRADE limit", "executionReport EXPIRED stop", "outboundAccountPosition"];
    assert_eq!(client.unread_events(), touched);
    assert_eq!(client.venue.ledger()["orders"][0]["expiryReason"], "OCO_TRIGGER");
    assert_eq!(client.ok("GET", LIST, "orderListId=1")["listOrderStatus"], "EXECUTING");

    client.venue.fill(r#"{"symbol": "BTCUSDT", "client_order_id": "limit"}"#).unwrap();
    assert_eq!(client.next_message().unwrap()["event"]["L"], "ALL_DONE");
    assert_eq!(client.next_message().unwrap()["event"]["g"], 1);
    assert_eq!(client.ok("GET", "/api/v3/myTrades", "symbol=BTCUSDT")[0]["orderListId"], 1);
    assert_eq!(client.ok("GET", "/api/v3/openOrderList", ""), json!([]));
}

#[test]
fn trigger_expires_limit_leg_first() {
    let mut client = client_with_list(Options::default());
    client.move_price("59000.01");
    assert_eq!(statuses(&client), ["NEW", "NEW"]);

    client.move_price("59000");
    let mut messages = client.unread_events();
    messages.dedup();
    let triggered = [
        "listStatus OCO",
        "executionReport EXPIRED limit",
        "executionReport NEW stop",
        "executionReport TRADE stop",
        "outboundAccountPosition",
    ];
    assert_eq!(messages, triggered);
    assert_eq!(client.balance("BTC"), ["99.00000000", "0.00000000"]);
}

#[test]
fn triggered_take_profit_expires_stop_loss() {
    let mut client = Client::new(Options::default());
    client.ok("POST", OCO, &SELL.replace("LIMIT_MAKER&abovePrice", "TAKE_PROFIT&aboveStopPrice"));
    client.move_price("61000");
    assert_eq!(statuses(&client), ["EXPIRED", "FILLED"]);
}

/// Each row has a request that cancels the list or one leg, and the JSON pointer of the list in its answer.
#[test]
fn every_cancel_closes_whole_list() {
    let replacement = "symbol=BTCUSDT&side=SELL&type=LIMIT&timeInForce=GTC&quantity=100&price=62000\
        &cancelReplaceMode=STOP_ON_FAILURE&cancelOrigClientOrderId=stop";
    for (method, path, query, pointer) in [
        ("DELETE", LIST, "symbol=BTCUSDT&listClientOrderId=list", ""),
        ("DELETE", LIST, "symbol=BTCUSDT&orderListId=1", ""),
        ("DELETE", "/api/v3/order", "symbol=BTCUSDT&origClientOrderId=limit", ""),
        ("DELETE", "/api/v3/openOrders", "symbol=BTCUSDT", "/0"),
        ("POST", "/api/v3/order/cancelReplace", replacement, "/cancelResponse"),
    ] {
        let mut client = client_with_list(without_market_maker());
        let answer = client.ok(method, path, query);
        let list = answer.pointer(pointer).unwrap();
        assert_eq!(list["listOrderStatus"], "ALL_DONE", "{path}");
        assert_eq!(list["orderReports"][1]["origClientOrderId"], "limit", "{path}");
        assert_eq!(statuses(&client)[..2], ["CANCELED", "CANCELED"], "{path}");
        assert_eq!(client.next_message().unwrap()["event"]["l"], "ALL_DONE", "{path}");
        assert_eq!(client.signed("DELETE", LIST, "symbol=BTCUSDT&orderListId=1").1["code"], -2011);
    }
}

#[test]
fn expiry_of_one_leg_ends_list() {
    let mut client = client_with_list(without_market_maker());
    client.venue.expire(r#"{"symbol": "BTCUSDT", "client_order_id": "stop"}"#).unwrap();
    assert_eq!(statuses(&client), ["EXPIRED", "EXPIRED"]);
    assert_eq!(client.venue.ledger()["lists"][0]["listOrderStatus"], "ALL_DONE");
    assert_eq!(client.balance("BTC"), ["100.00000000", "0.00000000"]);
}

/// Each row replaces a part of the valid list `SELL`, and has the expected error code and a part of its
/// message.
#[test]
fn invalid_list_places_neither_leg() {
    let mut client = Client::new(without_market_maker());
    for (old, new, code, words) in [
        ("abovePrice=61000", "abovePrice=60000", -2010, "relationship"),
        ("belowStopPrice=59000", "belowStopPrice=60000", -2010, "relationship"),
        ("quantity=1", "quantity=101", -2010, "insufficient"),
        ("=stop", "=limit", -2010, "Duplicate"),
        ("abovePrice=61000", "abovePrice=61000.001", -1013, "PRICE_FILTER"),
        ("&belowStopPrice=59000", "", -1102, "'belowStopPrice' or 'belowTrailingDelta'"),
        ("LIMIT_MAKER", "LIMIT", -1158, "not supported in OCO"),
        ("STOP_LOSS", "LIMIT_MAKER", -1168, "contingent"),
        ("side=SELL", "side=BUY", -1165, "must be below"),
        ("LIMIT_MAKER", "STOP_LOSS", -1197, "must be below"),
        ("STOP_LOSS", "TAKE_PROFIT", -1199, "must be above"),
        ("abovePrice", "price", -1104, "Not all"),
    ] {
        let (_, refusal) = client.signed("POST", OCO, &SELL.replace(old, new));
        assert!(
            refusal["code"] == code && refusal["msg"].as_str().unwrap().contains(words),
            "{new}: {refusal}"
        );
    }
    let without_time_in_force = OLDER_BUY.replace("&stopLimitTimeInForce=GTC", "");
    assert_eq!(client.signed("POST", "/api/v3/order/oco", &without_time_in_force).1["code"], -1128);
    assert!(statuses(&client).is_empty());
    assert_eq!(client.balance("BTC"), ["100.00000000", "0.00000000"]);
}

#[test]
fn list_id_is_unique_while_open() {
    let mut client = client_with_list(without_market_maker());
    let namesake = SELL.replace("=stop", "=stop2").replace("=limit", "=limit2");
    assert_eq!(client.signed("POST", OCO, &namesake).1["msg"], "Duplicate order sent.");

    client.ok("DELETE", LIST, "symbol=BTCUSDT&orderListId=1");
    client.ok("POST", OCO, &namesake);
    assert_eq!(client.ok("GET", LIST, "origClientOrderId=list")["orderListId"], 2);
}

/// Each row has the symbol's limits on open orders and on stops, the number of lists that fit, and the filter
/// that refuses the next one.
#[test]
fn filters_count_legs_and_lists() {
    let anonymous = "symbol=BTCUSDT&side=SELL&quantity=1&price=61000&stopPrice=59000";
    for (orders_max, algo_orders_max, accepted, filter) in [
        (3, 5, 1, "MAX_NUM_ORDERS"),
        (200, 5, 5, "MAX_NUM_ALGO_ORDERS"),
        (200, 200, OPEN_LISTS_MAX, "MAX_NUM_ORDER_LISTS"),
    ] {
        let mut options = without_market_maker();
        options.spot.symbols[0].orders_max = orders_max;
        options.spot.symbols[0].algo_orders_max = algo_orders_max;
        let mut client = Client::new(options);
        for _ in 0..accepted {
            client.ok("POST", "/api/v3/order/oco", anonymous);
        }
        let (_, refusal) = client.signed("POST", "/api/v3/order/oco", anonymous);
        assert_eq!(refusal["msg"], format!("Filter failure: {filter}"));
    }
}

/// The rows run in order on one session. Each has the JSON pointer of a list in its result, and that list's
/// status.
#[test]
fn websocket_api_serves_lists() {
    let mut client = Client::new(without_market_maker());
    let session = client.venue.connect(START_MS, "local", false);
    let params =
        |query: &str| -> Value { query.split('&').filter_map(|pair| pair.split_once('=')).collect() };
    for (method, query, pointer, status) in [
        ("orderList.place.oco", SELL, "", "EXECUTING"),
        ("orderList.status", "orderListId=1", "", "EXECUTING"),
        ("openOrderLists.status", "", "/0", "EXECUTING"),
        ("orderList.cancel", "symbol=BTCUSDT&orderListId=1", "", "ALL_DONE"),
        ("orderList.place", OLDER_BUY, "", "EXECUTING"),
        ("allOrderLists", "", "/0", "ALL_DONE"),
    ] {
        let answer = client.ws(session, method, with_signature(params(query)));
        assert_eq!(answer["result"].pointer(pointer).unwrap()["listOrderStatus"], status, "{answer}");
    }
}

#[test]
fn fault_on_leg_delays_whole_list() {
    let mut client = Client::new(without_market_maker());
    let late = json!({"engine_delay": {"ms": 9000, "answer": {"signal": "backend_timeout"}}});
    client.arm(&json!({"on": "request", "match": {"client_order_id": "stop"}, "do": late}));
    assert_eq!(client.signed("POST", OCO, SELL).1["code"], -1007);
    assert!(statuses(&client).is_empty());

    client.wait(9000);
    assert_eq!(statuses(&client), ["NEW", "NEW"]);
    let request = &client.venue.ledger()["requests"][0];
    assert_eq!((&request["client_order_id"], &request["status"]), (&json!("list"), &json!(200)));
    assert_eq!(request["leg_client_order_ids"], json!(["limit", "stop"]));
}
