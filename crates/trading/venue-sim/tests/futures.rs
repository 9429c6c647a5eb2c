//! Tests the futures endpoints: refusals, faults, the countdown, the ledger and the limits.

mod algo_orders;
mod amendments;
mod closing_stops;
mod fees;
mod forced;
mod good_till;
mod history;
mod isolated_margin;
mod market_data;
mod modes;
mod properties;
mod trader;
mod trailing_stops;
mod user_streams;

use serde_json::{Value, json};
use venue_sim::engine::Product;
use venue_sim::identity::API_KEY;
use venue_sim::{Call, Quoting};

use crate::client::{Client, signed_call, without_market_maker};

const ORDER: &str = "/fapi/v1/order";
/// A buy that rests in the book, below the opening price of 60,000.
const RESTS: &str = "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.1&price=59000";

/// Returns a client at an exchange whose market maker has quoted and traded.
fn client_with_quotes() -> Client {
    let mut options = without_market_maker();
    options.quoting = Some(Quoting::default());
    let mut client = Client::new(options);
    client.wait(1000);
    client
}

/// Sends a signed request that must be refused with 400, and returns Binance's error code.
fn code(client: &mut Client, method: &str, path: &str, query: &str) -> i64 {
    let (status, answer) = client.signed(method, path, query);
    assert_eq!(status, 400, "{query}: {answer}");
    answer["code"].as_i64().expect("a refusal has a code")
}

#[test]
fn invalid_order_gets_futures_error_code() {
    let mut client = client_with_quotes();
    client.signed("POST", ORDER, &format!("{RESTS}&newClientOrderId=a"));
    let limit = "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTC";
    let market = "symbol=BTCUSDT&side=SELL&type=MARKET";
    client.set(&json!({"futures": {"stops_at_order_route": true}}));
    let close = "symbol=BTCUSDT&side=SELL&type=STOP_MARKET&stopPrice=50000&closePosition=true";
    for (query, expected) in [
        (format!("{RESTS}&newClientOrderId=a"), -4116),
        (format!("{limit}&quantity=0.1&price=59000.05"), -4014),
        (format!("{}&quantity=0.1&price=50000", limit.replace("BUY", "SELL")), -4024),
        (format!("{limit}&quantity=0.1&price=90000"), -4016),
        (format!("{limit}&quantity=0.0005&price=59000"), -4004),
        (format!("{limit}&quantity=0.0015&price=59000"), -1111),
        (format!("{limit}&quantity=5000&price=59000"), -4005),
        (format!("{limit}&quantity=0&price=59000"), -4003),
        (format!("{limit}&quantity=900&price=59000"), -2019),
        ("symbol=ETHUSDT&side=BUY&type=LIMIT&timeInForce=GTC&quantity=0.001&price=3000".into(), -4164),
        (format!("{market}&quantity=0.1&reduceOnly=true"), -2022),
        (format!("{market}&quantity=0.1&timeInForce=GTC"), -1106),
        (format!("{market}&quantity=0.1&positionSide=LONG"), -4061),
        (format!("{market}&quantity=0.1&closePosition=true"), -4136),
        (format!("{close}&quantity=0.1"), -4137),
        (format!("{RESTS}&priceMatch=QUEUE"), -1130),
        (format!("{RESTS}&goodTillDate=1693207680000"), -1106),
        ("symbol=BTCUSDT&side=SELL&type=STOP_MARKET&stopPrice=70000&quantity=0.1".into(), -2021),
        ("symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTX&quantity=0.1&price=61000".into(), -5022),
        ("symbol=BTCUSDT&side=BUY&type=TRAILING_STOP_MARKET&quantity=0.1".into(), -1116),
        ("symbol=NOUSDT&side=BUY&type=MARKET&quantity=0.1".into(), -1121),
    ] {
        assert_eq!(code(&mut client, "POST", ORDER, &query), expected, "{query}");
    }
    for (path, query, expected) in [
        ("/fapi/v1/leverage", "symbol=BTCUSDT&leverage=126", -4028),
        ("/fapi/v1/positionSide/dual", "dualSidePosition=true", -4067),
        ("/fapi/v1/positionSide/dual", "dualSidePosition=false", -4059),
        ("/fapi/v1/marginType", "symbol=BTCUSDT&marginType=CROSSED", -4046),
    ] {
        assert_eq!(code(&mut client, "POST", path, query), expected, "{query}");
    }
    assert_eq!(code(&mut client, "DELETE", ORDER, "symbol=BTCUSDT&orderId=999"), -2011);
    assert_eq!(code(&mut client, "GET", ORDER, "symbol=BTCUSDT&orderId=999"), -2013);
    assert_eq!(client.unsigned("POST", ORDER, RESTS).1["code"], -1102);
    assert_eq!(client.unsigned("GET", "/fapi/v1/nowhere", "").0, 404);
}

/// Both market orders fill at once, but only the answer with `RESULT` shows that.
#[test]
fn new_order_returns_result_on_request() {
    let mut client = client_with_quotes();
    let market = "symbol=BTCUSDT&side=BUY&type=MARKET&quantity=0.1";
    let (_, accepted) = client.signed("POST", ORDER, market);
    assert_eq!((&accepted["status"], &accepted["executedQty"]), (&json!("NEW"), &json!("0")));
    let (_, done) = client.signed("POST", ORDER, &format!("{market}&newOrderRespType=RESULT"));
    assert_eq!((&done["status"], &done["executedQty"]), (&json!("FILLED"), &json!("0.1")));
    let (_, risks) = client.signed("GET", "/fapi/v3/positionRisk", "");
    assert_eq!(risks[0]["positionAmt"], "0.2");
    assert_eq!(client.venue.ledger()["futures"]["positions"]["sim"]["BTCUSDT"]["quantity"], "0.20000000");
    let (_, spot) = client.signed("GET", "/api/v3/account", "");
    assert_eq!(spot["balances"][0]["free"], "100.00000000", "the spot account is separate");
}

/// A countdown of 5 s is renewed just before it ends. It cancels the order exactly 5 s after the renewal.
#[test]
fn countdown_fires_by_exchange_clock() {
    let mut client = Client::new(without_market_maker());
    client.signed("POST", ORDER, RESTS);
    let beat = "symbol=BTCUSDT&countdownTime=5000";
    client.signed("POST", "/fapi/v1/countdownCancelAll", beat);

    client.wait(4999);
    client.signed("POST", "/fapi/v1/countdownCancelAll", beat);
    client.wait(4999);
    assert_eq!(client.signed("GET", "/fapi/v1/openOrders", "").1.as_array().map(Vec::len), Some(1));
    client.wait(1);
    assert_eq!(client.signed("GET", "/fapi/v1/openOrders", "").1, json!([]));

    let ledger = client.venue.ledger();
    assert_eq!(ledger["futures"]["orders"][0]["status"], "CANCELED");
    assert_eq!(ledger["requests"][1]["door"], "POST /fapi/v1/countdownCancelAll");
    assert_eq!(ledger["orders"], json!([]), "spot has nothing of it");
}

#[test]
fn faults_affect_futures_requests_and_events() {
    let mut client = Client::new(without_market_maker());
    let faults = json!({"faults": [
        {"on": "request", "match": {"method": "POST", "path": ORDER}, "do": "drop_response"},
        {"on": "event", "match": {"event": "ORDER_TRADE_UPDATE", "execution": "TRADE"}, "do": "lose"},
    ]});
    client.venue.arm(&faults.to_string()).unwrap();

    let call = signed_call("POST", ORDER, &format!("{RESTS}&newClientOrderId=a"), client.now_ms);
    assert!(client.arrive(&call).act.is_some());

    let (_, started) = client.unsigned("POST", "/fapi/v1/listenKey", "");
    let key = started["listenKey"].as_str().unwrap().to_owned();
    client.venue.listen(client.now_ms, Product::Futures, false, &[key.as_str()]);
    client.signed("POST", ORDER, &format!("{RESTS}&newClientOrderId=b"));
    client.venue.fill(r#"{"product": "futures", "symbol": "BTCUSDT", "client_order_id": "b"}"#).unwrap();
    let kinds: Vec<Value> =
        std::iter::from_fn(|| client.next_message()).map(|event| event["e"].clone()).collect();
    assert_eq!(kinds, ["ORDER_TRADE_UPDATE", "ACCOUNT_UPDATE"], "the event of the trade is lost");

    // The stream is still open after the lost event.
    client.venue.deposit(r#"{"product": "futures", "asset": "USDT", "amount": "-1"}"#).unwrap();
    assert_eq!(client.next_message().unwrap()["a"]["m"], "WITHDRAW");
    assert!(client.venue.deposit(r#"{"product": "futures", "asset": "BTC", "amount": "1"}"#).is_err());
    assert!(client.venue.fill(r#"{"product": "options", "symbol": "BTCUSDT", "order_id": 1}"#).is_err());
}

/// The list is `["a"]`. The ledger and the faults read the same client ids.
#[test]
fn batch_cancel_is_recorded_in_either_case() {
    for name in ["origClientOrderIdList", "origclientorderidlist"] {
        let mut client = Client::new(without_market_maker());
        client.ok("DELETE", "/fapi/v1/batchOrders", &format!("symbol=BTCUSDT&{name}=%5B%22a%22%5D"));
        assert_eq!(client.venue.ledger()["requests"][0]["leg_client_order_ids"], json!(["a"]), "{name}");
    }
}

#[test]
fn listen_key_lasts_until_deleted() {
    let mut client = Client::new(without_market_maker());
    let key = |client: &mut Client| client.unsigned("POST", "/fapi/v1/listenKey", "").1["listenKey"].clone();
    let first = key(&mut client);
    assert_eq!(key(&mut client), first, "an account has one key");
    client.unsigned("DELETE", "/fapi/v1/listenKey", "");
    assert_eq!(client.unsigned("PUT", "/fapi/v1/listenKey", "").1["code"], -1125);
    assert_ne!(key(&mut client), first);

    // The endpoint needs an API key, but no signature.
    let nobody = Call::rest("local", "POST", "/fapi/v1/listenKey", "", "", None);
    assert_eq!(client.send(&nobody).0, 401);
    let other = Call::rest("local", "POST", "/fapi/v1/listenKey", "", "", Some(API_KEY));
    assert_eq!(client.send(&other).0, 200);
}

#[test]
fn futures_have_separate_limits() {
    let mut client = Client::new(without_market_maker());
    client.venue.change_settings(r#"{"futures_orders_per_10_seconds": 1}"#).unwrap();
    client.signed("POST", ORDER, RESTS);
    let (status, refused) = client.signed("POST", ORDER, RESTS);
    assert_eq!((status, refused["code"].as_i64()), (429, Some(-1015)));

    // The refused order does not count.
    client.venue.change_settings(r#"{"futures_orders_per_10_seconds": 300}"#).unwrap();
    let reply = client.reply(&signed_call("POST", ORDER, RESTS, client.now_ms));
    let header = |name| reply.headers.iter().find(|(of, _)| *of == name).map(|(_, value)| value.as_str());
    assert_eq!(header("x-mbx-order-count-1m"), Some("2"));
    // A new futures order has no request weight.
    client.venue.change_settings(r#"{"futures_weight_per_minute": 0}"#).unwrap();
    assert_eq!(client.signed("POST", ORDER, RESTS).0, 200);
    assert_eq!(client.unsigned("GET", "/fapi/v1/ping", "").0, 429);
    assert_eq!(client.unsigned("GET", "/api/v3/ping", "").0, 200);
}

#[test]
fn halt_and_maintenance_affect_both_products() {
    let mut client = Client::new(without_market_maker());
    client.venue.halt("{}").unwrap();
    assert_eq!(code(&mut client, "POST", ORDER, RESTS), -4141);

    client.venue.halt(r#"{"status": "TRADING"}"#).unwrap();
    client.signed("POST", ORDER, RESTS);
    client.venue.set_maintenance(r#"{"on": true, "expire_orders": true}"#).unwrap();
    assert_eq!(client.signed("GET", "/fapi/v1/openOrders", "").0, 503);
    assert_eq!(client.unsigned("GET", "/fapi/v1/time", "").0, 200);
    client.venue.set_maintenance(r#"{"on": false}"#).unwrap();
    assert_eq!(client.signed("GET", "/fapi/v1/openOrders", "").1, json!([]));
}
