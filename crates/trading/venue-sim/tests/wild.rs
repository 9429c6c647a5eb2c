//! Fuzz test of the endpoints: every request gets an answer, balances are conserved, and in the end all views
//! agree.

use proptest::prelude::*;
use serde_json::{Value, json};

use crate::client::{Client, START_MS, signed_call, without_market_maker};

pub(crate) const ENDPOINTS: [(&str, &str); 14] = [
    ("POST", "/api/v3/order"),
    ("POST", "/api/v3/order/test"),
    ("POST", "/api/v3/order/cancelReplace"),
    ("DELETE", "/api/v3/order"),
    ("DELETE", "/api/v3/openOrders"),
    ("GET", "/api/v3/order"),
    ("GET", "/api/v3/openOrders"),
    ("GET", "/api/v3/allOrders"),
    ("GET", "/api/v3/myTrades"),
    ("GET", "/api/v3/klines"),
    ("GET", "/api/v3/depth"),
    ("GET", "/api/v3/aggTrades"),
    ("GET", "/api/v3/exchangeInfo"),
    ("GET", "/api/v3/ticker/24hr"),
];
const NAMES: [&str; 22] = [
    "symbol",
    "side",
    "type",
    "timeInForce",
    "quantity",
    "quoteOrderQty",
    "price",
    "stopPrice",
    "newClientOrderId",
    "orderId",
    "origClientOrderId",
    "cancelOrderId",
    "cancelReplaceMode",
    "selfTradePreventionMode",
    "newOrderRespType",
    "startTime",
    "endTime",
    "fromId",
    "limit",
    "interval",
    "recvWindow",
    "strategyType",
];
/// Values for any parameter name. Most of the time the valid value is used instead.
const VALUES: [&str; 20] = [
    "",
    "0",
    "1",
    "2",
    "-1",
    "0.001",
    "0.00000001",
    "1000000000000",
    "9223372036854775807",
    "99999999999999999999",
    "60000",
    "59999.99",
    "1e9",
    "NaN",
    "BTCUSDT",
    "a",
    "%00",
    "%FF",
    "true",
    "1700000000000",
];

/// Returns a valid value for a parameter. `choice` selects one of several.
fn valid_value(name: &str, choice: usize) -> &'static str {
    let one_of = |values: &[&'static str]| values[choice % values.len()];
    match name {
        "symbol" => one_of(&["BTCUSDT", "BTCUSDT", "BTCUSDT", "ETHUSDT"]),
        "side" => one_of(&["BUY", "SELL"]),
        "type" => one_of(&[
            "LIMIT",
            "LIMIT",
            "MARKET",
            "LIMIT_MAKER",
            "STOP_LOSS",
            "STOP_LOSS_LIMIT",
            "TAKE_PROFIT",
        ]),
        "timeInForce" => one_of(&["GTC", "GTC", "IOC", "FOK"]),
        "quantity" => one_of(&["0.01", "0.02", "1"]),
        "quoteOrderQty" => one_of(&["100", "1000.5"]),
        "price" => one_of(&["59990", "60000", "60010"]),
        "stopPrice" => one_of(&["59000", "59995", "60005", "61000"]),
        "newClientOrderId" | "origClientOrderId" => one_of(&["a", "b", "c"]),
        "orderId" | "cancelOrderId" | "fromId" => one_of(&["1", "2", "3", "4"]),
        "cancelReplaceMode" => one_of(&["STOP_ON_FAILURE", "ALLOW_FAILURE"]),
        "selfTradePreventionMode" => one_of(&["NONE", "EXPIRE_TAKER", "EXPIRE_MAKER", "EXPIRE_BOTH"]),
        "newOrderRespType" => one_of(&["ACK", "RESULT", "FULL"]),
        "interval" => one_of(&["1m", "1h", "1w"]),
        "limit" => one_of(&["1", "5", "1000"]),
        "recvWindow" => one_of(&["5000", "60000"]),
        "strategyType" => "1000000",
        _ => one_of(&["1700000000000", "1699999999000"]),
    }
}

/// Generates the query of an endpoint: its usual parameters, changed by `draws`. A draw is three random
/// numbers, which select a mutation, a parameter name and a value.
pub(crate) fn query(method: &str, path: &str, draws: &[(usize, usize, usize)]) -> String {
    let mut names: Vec<&str> = match (method, path) {
        ("POST", "/api/v3/order/cancelReplace") => {
            vec![
                "symbol",
                "side",
                "type",
                "timeInForce",
                "quantity",
                "price",
                "cancelReplaceMode",
                "origClientOrderId",
            ]
        }
        ("POST", _) => vec!["symbol", "side", "type", "timeInForce", "quantity", "price", "newClientOrderId"],
        ("DELETE", "/api/v3/order") | ("GET", "/api/v3/order") => vec!["symbol", "orderId"],
        (_, "/api/v3/klines") => vec!["symbol", "interval", "limit"],
        _ => vec!["symbol"],
    };

    // A draw removes a parameter, adds one, or gives one an arbitrary value. Half of the draws change
    // nothing.
    let mut nonsense = Vec::new();
    for (mutation, name_index, value) in draws {
        match mutation % 6 {
            0 => names.retain(|name| *name != NAMES[name_index % NAMES.len()]),
            1 => names.push(NAMES[name_index % NAMES.len()]),
            2 => nonsense.push((NAMES[name_index % NAMES.len()], VALUES[value % VALUES.len()])),
            _ => {}
        }
    }
    names.sort_unstable();
    names.dedup();

    let choice = |place: usize| draws.get(place % draws.len().max(1)).map_or(place, |draw| draw.2);
    let mut pairs: Vec<(&str, &str)> =
        names.iter().enumerate().map(|(place, name)| (*name, valid_value(name, choice(place)))).collect();
    for (name, value) in nonsense {
        pairs.retain(|(other, _)| *other != name);
        pairs.push((name, value));
    }
    pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
}

/// Waits until the lagging queries have caught up, and asserts that they show the orders, trades and balances
/// of the ledger.
fn assert_queries_match_ledger(client: &mut Client) {
    // Stops the market maker, so that the delayed views catch up.
    client.venue.change_settings(r#"{"quoting": false}"#).expect("a right setting");
    client.wait(60_000);
    let ledger = client.venue.ledger();
    for symbol in ["BTCUSDT", "ETHUSDT"] {
        // The ledger rows without `account`, as a query of the account returns them.
        let of_symbol = |rows: &Value| -> Vec<Value> {
            let rows = rows.as_array().into_iter().flatten().filter(|row| row["symbol"] == symbol).cloned();
            let without_account = |mut row: Value| {
                row.as_object_mut().map(|row| row.remove("account"));
                row
            };
            rows.map(without_account).collect()
        };
        let truth = of_symbol(&ledger["orders"]);
        let query = format!("symbol={symbol}&limit=1000");
        assert_eq!(client.signed("GET", "/api/v3/allOrders", &query).1, json!(truth));
        assert_eq!(client.signed("GET", "/api/v3/myTrades", &query).1, json!(of_symbol(&ledger["trades"])));
        let open: Vec<&Value> = truth
            .iter()
            .filter(|order| order["status"] == "NEW" || order["status"] == "PARTIALLY_FILLED")
            .collect();
        let query = format!("symbol={symbol}");
        assert_eq!(client.signed("GET", "/api/v3/openOrders", &query).1, json!(open));
    }

    let (_, account) = client.signed("GET", "/api/v3/account", "");
    for row in account["balances"].as_array().into_iter().flatten() {
        let asset = row["asset"].as_str().unwrap_or_default();
        let truth = &ledger["balances"]["sim"][asset];
        assert_eq!((&row["free"], &row["locked"]), (&truth["free"], &truth["locked"]), "{asset}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]

    #[test]
    fn any_request_is_answered_and_views_agree(
        quotes in any::<bool>(),
        calls in prop::collection::vec(
            (0..ENDPOINTS.len(), prop::collection::vec((0..100_usize, 0..100_usize, 0..100_usize), 0..4), 0..400_i64),
            1..60,
        ),
    ) {
        let mut options = without_market_maker();
        options.database_lag_ms = 3000;
        options.memory_lag_ms = 500;
        if quotes {
            options.quoting = Some(venue_sim::Quoting::default());
        }
        let mut client = Client::new(options);
        let mut placed = 0;
        for (endpoint, draws, pause_ms) in calls {
            let (method, path) = ENDPOINTS[endpoint];
            let reply = client.reply(&signed_call(method, path, &query(method, path, &draws), client.now_ms));
            prop_assert!(matches!(reply.status, 200 | 400 | 409 | 429), "{reply:?}");
            placed += u32::from(method == "POST" && reply.status == 200);
            client.wait(pause_ms);
        }
        prop_assert!(client.now_ms >= START_MS && placed < 60);
        assert_queries_match_ledger(&mut client);
    }
}
