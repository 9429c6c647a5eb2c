//! Tests which events a futures user data stream gets: the forms of its URL, and its filter.

use serde_json::{Value, json};
use venue_sim::engine::Product;

use super::trader::Trader;
use crate::client::{Client, START_MS, without_market_maker};

/// Returns a client and its listen key, to which nothing is subscribed yet.
fn with_listen_key() -> (Client, String) {
    let mut client = Client::new(without_market_maker());
    let (_, started) = client.unsigned("POST", "/fapi/v1/listenKey", "");
    (client, started["listenKey"].as_str().expect("a text").to_owned())
}

/// Both connections stay open throughout. The last row shows that lost events are not sent later.
#[test]
fn silence_affects_only_its_url_form() {
    let (mut client, key) = with_listen_key();
    let by_path = client.venue.listen(START_MS, Product::Futures, false, &[key.as_str()]);
    let by_query = client.venue.listen_by_query(START_MS, false, &key, None);
    for (silent, expected) in [
        ("path", vec![by_query]),
        ("query", vec![by_path]),
        ("both", vec![]),
        ("none", vec![by_path, by_query]),
    ] {
        client.set(&json!({"futures": {"silent_streams": silent}}));
        client.venue.deposit(r#"{"product": "futures", "asset": "USDT", "amount": "1"}"#).unwrap();
        let receivers: Vec<u64> = client.venue.take_frames().into_iter().map(|(id, _)| id).collect();
        assert_eq!(receivers, expected, "{silent}");
    }
}

/// The first list is the default of unicorn-binance-websocket-api.
#[test]
fn events_parameter_selects_types() {
    let ten = "ORDER_TRADE_UPDATE/ACCOUNT_UPDATE/MARGIN_CALL/TRADE_LITE/ACCOUNT_CONFIG_UPDATE/STRATEGY_UPDATE/\
               GRID_UPDATE/CONDITIONAL_ORDER_TRIGGER_REJECT/ALGO_ORDER_UPDATE/listenKeyExpired";
    for (events, expected) in [
        (ten, json!(["ACCOUNT_UPDATE", "ACCOUNT_CONFIG_UPDATE", "listenKeyExpired"])),
        ("ACCOUNT_CONFIG_UPDATE", json!(["ACCOUNT_CONFIG_UPDATE"])),
    ] {
        let (mut client, key) = with_listen_key();
        client.venue.listen_by_query(START_MS, false, &key, Some(events));
        client.ok("POST", "/fapi/v1/marginType", "symbol=BTCUSDT&marginType=ISOLATED");
        client.ok("POST", "/fapi/v1/leverage", "symbol=BTCUSDT&leverage=5");
        client.venue.expire_listen_key("").unwrap();
        let kinds: Value =
            std::iter::from_fn(|| client.next_message()).map(|event| event["e"].clone()).collect();
        assert_eq!(kinds, expected);
    }
}

#[test]
fn trade_lite_precedes_its_fill() {
    let mut trader = Trader::new();
    trader.set_rule("trade_lite", true);
    trader.trade_at_60000("side=BUY&quantity=1");
    assert_eq!(trader.events(), ["NEW", "TRADE_LITE", "TRADE", "ORDER"]);
}

#[test]
fn margin_type_comes_as_account_update() {
    let mut trader = Trader::new();
    trader.ok("POST", "/fapi/v1/marginType", "symbol=BTCUSDT&marginType=ISOLATED");
    let update = trader.next_message().unwrap()["a"].take();
    assert_eq!(json!([update["m"], update["P"][0]["mt"]]), json!(["MARGIN_TYPE_CHANGE", "isolated"]));
    assert_eq!(trader.next_message(), None);
}
