//! Tests rules of spot orders and events: rounded amounts, trailing stops, decrements, waived fees and event
//! filters.

use serde_json::{Value, json};
use venue_sim::Options;
use venue_sim::engine::Symbol;
use venue_sim::limits::{TRAILING_DELTA_MAX, TRAILING_DELTA_MIN};

use crate::client::{Client, START_MS, without_market_maker};
use crate::sessions::with_signature;

const ORDER: &str = "/api/v3/order";

/// Costs 0.000614877 BTC before rounding.
const ETHBTC_BUY: &str =
    "symbol=ETHBTC&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.0123&price=0.04999&newClientOrderId=a";

pub(crate) const TRAILING_SELL: &str =
    "symbol=BTCUSDT&side=SELL&type=STOP_LOSS&quantity=0.01&trailingDelta=100";

fn with_ethbtc(mut options: Options) -> Options {
    options.spot.symbols.push(Symbol::ethbtc());
    options
}

/// In each direction of rounding, the order, its event and its trade must show the amount that has left the
/// balance of 100 BTC.
#[test]
fn rounded_amount_agrees_with_balance() {
    for (rounding, amount, left) in [
        ("down", "0.00061487", "99.99938513"),
        ("up", "0.00061488", "99.99938512"),
        ("nearest", "0.00061488", "99.99938512"),
    ] {
        let mut client = Client::subscribed(with_ethbtc(without_market_maker()));
        client.set(&json!({"quote_rounding": rounding}));
        client.ok("POST", ORDER, ETHBTC_BUY);
        client.unread_events();

        let order = client.venue.fill(r#"{"symbol": "ETHBTC", "client_order_id": "a"}"#).unwrap();
        let event = &client.next_message().unwrap()["event"];
        let trade = &client.ok("GET", "/api/v3/myTrades", "symbol=ETHBTC")[0];
        assert_eq!(
            [&order["cummulativeQuoteQty"], &event["Y"], &event["Z"], &trade["quoteQty"]],
            [amount; 4]
        );
        assert_eq!(client.balance("BTC"), [left, "0.00000000"], "{rounding}");
    }
}

/// The account keeps only the 0.00061488 BTC that its order has locked, and the order fills in 123 parts.
#[test]
fn rounding_up_never_overdraws_buyer() {
    let mut client = Client::new(with_ethbtc(without_market_maker()));
    client.set(&json!({"quote_rounding": "up"}));
    client.ok("POST", ORDER, ETHBTC_BUY);
    client.venue.deposit(r#"{"asset": "BTC", "amount": "-99.99938512"}"#).unwrap();

    // Each fill costs 0.000004999. Rounded up, all of them would cost 0.000615.
    for _ in 0..123 {
        client.venue.fill(r#"{"symbol": "ETHBTC", "client_order_id": "a", "quantity": "0.0001"}"#).unwrap();
    }
    assert_eq!(client.balance("BTC"), ["0.00000000", "0.00000000"]);
}

#[test]
fn market_buy_spends_at_most_its_amount() {
    let mut client = Client::new(with_ethbtc(Options::default()));
    client.set(&json!({"quote_rounding": "up"}));
    client.venue.move_price(r#"{"symbol": "ETHBTC", "price": "0.051"}"#).unwrap();
    let order = client.ok("POST", ORDER, "symbol=ETHBTC&side=BUY&type=MARKET&quoteOrderQty=0.0001");
    let spent = venue_sim::amount::parse(order["cummulativeQuoteQty"].as_str().unwrap()).unwrap();
    assert_eq!((&order["status"], &order["executedQty"]), (&json!("FILLED"), &json!("0.00190000")));
    assert!(spent <= rust_decimal::Decimal::new(1, 4), "{order}");
}

/// Each row has a stop that trails by 1 %, and four trade prices. Only the last one triggers it.
#[test]
fn trailing_stop_follows_best_price() {
    for (order, prices) in [
        // 1 % below the highest price, 62,000.
        (TRAILING_SELL.to_owned(), ["61000", "62000", "61380.01", "61380"]),
        (TRAILING_SELL.replace("SELL", "BUY"), ["59000", "58000", "58579.99", "58580"]),
        // The fall to 58,000 comes before the stop price, and does not count.
        (
            format!("{TRAILING_SELL}&stopPrice=62000").replace("STOP_LOSS", "TAKE_PROFIT"),
            ["61000", "58000", "62000", "61380"],
        ),
    ] {
        let mut client = Client::new(Options::default());
        let id = client.ok("POST", ORDER, &order)["orderId"].clone();
        let statuses = prices.map(|price| {
            client.move_price(price);
            client.ok("GET", ORDER, &format!("symbol=BTCUSDT&orderId={id}"))["status"].clone()
        });
        assert_eq!(statuses, ["NEW", "NEW", "NEW", "FILLED"], "{order}");
    }
}

/// A trailing stop with a stop price has its delta `d` at once, but no trailing time `D` until a trade
/// reaches that price.
#[test]
fn trailing_time_begins_at_stop_price() {
    let mut client = Client::subscribed(without_market_maker());
    client.ok("POST", ORDER, &format!("{TRAILING_SELL}&stopPrice=59000"));
    let event = &client.next_message().unwrap()["event"];
    assert_eq!((&event["d"], &event["D"]), (&json!(100), &Value::Null));
    assert_eq!(client.ok("GET", ORDER, "symbol=BTCUSDT&orderId=1")["trailingTime"], -1);

    client.wait(1000);
    client.move_price("59000");
    let order = client.ok("GET", ORDER, "symbol=BTCUSDT&orderId=1");
    assert_eq!((&order["trailingDelta"], &order["trailingTime"]), (&json!(100), &json!(START_MS + 1000)));
}

#[test]
fn trailing_delta_is_checked() {
    let mut client = Client::new(without_market_maker());
    let mut code = |order: String| client.signed("POST", "/api/v3/order/test", &order).1["code"].as_i64();
    let with_delta = |delta: i64| TRAILING_SELL.replace("=100", &format!("={delta}"));
    assert_eq!([TRAILING_DELTA_MIN, TRAILING_DELTA_MAX].map(with_delta).map(&mut code), [None; 2]);
    assert_eq!(
        [TRAILING_DELTA_MIN - 1, TRAILING_DELTA_MAX + 1].map(with_delta).map(&mut code),
        [Some(-1013); 2]
    );
    assert_eq!(code(TRAILING_SELL.replace("STOP_LOSS", "MARKET")), Some(-1106));
    assert_eq!(code(TRAILING_SELL.replace("&trailingDelta=100", "")), Some(-1102));
}

/// A sell of 1 meets the account's own buy of 3. Both lose 1 without a trade, so the buy keeps 2 × 60,000
/// locked.
#[test]
fn decrement_reduces_both_orders() {
    let mut client = Client::new(without_market_maker());
    let limit = "symbol=BTCUSDT&type=LIMIT&timeInForce=GTC&price=60000";
    client.ok("POST", ORDER, &format!("{limit}&side=BUY&quantity=3"));
    let taker =
        client.ok("POST", ORDER, &format!("{limit}&side=SELL&quantity=1&selfTradePreventionMode=DECREMENT"));
    let maker = client.ok("GET", ORDER, "symbol=BTCUSDT&orderId=1");

    let shown = |order: &Value| json!([order["status"], order["preventedQuantity"]]);
    assert_eq!(shown(&taker), json!(["EXPIRED_IN_MATCH", "1.00000000"]));
    assert_eq!(shown(&maker), json!(["NEW", "1.00000000"]));
    assert_eq!(client.balance("USDT")[1], "120000.00000000");
}

#[test]
fn waived_fee_has_no_asset() {
    let mut client = Client::new(Options::default());
    client.set(&json!({"waive_fees": true}));
    let order = client.ok("POST", ORDER, "symbol=BTCUSDT&side=BUY&type=MARKET&quantity=0.01");
    let trades = client.ok("GET", "/api/v3/myTrades", "symbol=BTCUSDT");
    for fill in [&order["fills"][0], &trades[0]] {
        assert_eq!(fill.get("commissionAsset"), Some(&Value::Null));
    }
    assert_eq!(client.balance("BTC")[0], "100.01000000");
}

#[test]
fn filter_selects_events() {
    let subscribe = |filter: &Value| {
        let mut client = Client::new(Options::default());
        let session = client.venue.connect(START_MS, "local", false);
        let params = with_signature(json!({"filter": filter}));
        let code = client.ws(session, "userDataStream.subscribe.signature", params)["error"]["code"].as_i64();
        (client, code)
    };

    let (new, trade, balances) =
        ("executionReport NEW a", "executionReport TRADE a", "outboundAccountPosition");

    // The filter's lists are event types `e`, execution types `x`, symbols `s` and assets `a`. A list holds
    // back only events that have its property.
    for (filter, messages) in [
        (json!({"e": ["executionReport"], "x": ["TRADE"]}), vec![trade]),
        (json!({"s": ["ETHUSDT"]}), vec![balances]),
        (json!({"a": ["ETH"]}), vec![new, trade]),
        (json!({"a": ["BTC"], "s": ["BTCUSDT"]}), vec![new, trade, balances]),
    ] {
        let (mut client, _) = subscribe(&filter);
        client.ok("POST", ORDER, "symbol=BTCUSDT&side=BUY&type=MARKET&quantity=0.01&newClientOrderId=a");
        assert_eq!(client.unread_events(), messages, "{filter}");
    }

    // An unknown value and an empty filter are refused.
    for (filter, code) in [
        (json!({"s": ["NONE"]}), -1121),
        (json!({"a": ["NONE"]}), -1108),
        (json!({"e": ["none"]}), -1130),
        (json!({"e": []}), -1130),
        (json!({}), -1130),
    ] {
        assert_eq!(subscribe(&filter).1, Some(code), "{filter}");
    }
}
