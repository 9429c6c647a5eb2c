//! Tests the public data that only futures have: contracts, the mark price, and streams that repeat a state.

use serde_json::{Value, json};
use venue_sim::Venue;
use venue_sim::engine::{Product, Symbol};

use super::trader::Trader;
use crate::client::{Client, without_market_maker};

#[test]
fn contracts_can_be_many_and_dated() {
    let mut options = without_market_maker();
    options.futures.symbols = [Symbol::many_futures(50), vec![Symbol::dated()]].concat();
    let (_, info) = Client::new(options).unsigned("GET", "/fapi/v1/exchangeInfo", "");
    let symbols = info["symbols"].as_array().unwrap();
    let dated: Vec<&Value> = symbols.iter().filter(|symbol| symbol["contractType"] != "PERPETUAL").collect();
    assert_eq!((symbols.len(), dated.len(), &dated[0]["pair"]), (51, 1, &json!("BTCUSDT")));
}

#[test]
fn mark_follows_last_price_unless_pinned() {
    let mut trader = Trader::new();
    let mark = |trader: &mut Trader| {
        trader.unsigned("GET", "/fapi/v1/premiumIndex", "symbol=BTCUSDT").1["markPrice"].clone()
    };
    trader.pin_mark_price("61000");
    trader.move_contract_price("59000");
    assert_eq!(mark(&mut trader), "61000.00000000");
    let (_, candles) =
        trader.unsigned("GET", "/fapi/v1/markPriceKlines", "symbol=BTCUSDT&interval=1m&limit=1");
    assert_eq!(candles[0][4], "61000.00000000");
    trader.control(Venue::set_mark_price, json!({"symbol": "BTCUSDT", "price": null}));
    assert_eq!(mark(&mut trader), "59000.00000000");
}

/// Each row has a stream, the JSON pointer of a field in its first message, and the value of that field.
#[test]
fn streams_repeat_the_state_each_second() {
    for (stream, pointer, expected) in [
        ("btcusdt@markPrice@1s", "/p", json!("60000.00000000")),
        ("!markPrice@arr", "/1/s", json!("ETHUSDT")),
        ("btcusdt@ticker", "/c", json!("60000.00000000")),
        ("btcusdt@miniTicker", "/e", json!("24hrMiniTicker")),
        ("btcusdt@depth5@100ms", "/b/0/0", json!("59400.00000000")),
        ("btcusdt@kline_1m", "/k/x", json!(false)),
        ("btcusdt_perpetual@continuousKline_1m", "/ps", json!("BTCUSDT")),
    ] {
        let mut trader = Trader::new();
        let now_ms = trader.now_ms;
        trader.venue.listen(now_ms, Product::Futures, false, &[stream]);
        trader.wait(1000);
        assert_eq!(trader.next_message().unwrap().pointer(pointer), Some(&expected), "{stream}");
    }
}

/// After a minute the stream sends the finished candle, whose `x` is true, and then the current one.
#[test]
fn candle_stream_closes_each_candle() {
    let mut trader = Trader::new();
    let now_ms = trader.now_ms;
    trader.venue.listen(now_ms, Product::Futures, false, &["btcusdt@kline_1m"]);
    trader.wait(60_000);
    let closed: Vec<Value> =
        std::iter::from_fn(|| trader.next_message()).map(|message| message["k"]["x"].clone()).collect();
    assert_eq!(closed, [true, false]);
}

#[test]
fn pair_has_index_and_continuous_candles() {
    let mut trader = Trader::new();
    trader.pin_mark_price("61000");
    for (path, terms, close) in [
        ("/fapi/v1/indexPriceKlines", "pair=BTCUSDT", "61000.00000000"),
        ("/fapi/v1/continuousKlines", "pair=BTCUSDT&contractType=PERPETUAL", "60000.00000000"),
    ] {
        assert_eq!(trader.unsigned("GET", path, &format!("{terms}&interval=1m&limit=1")).1[0][4], close);
    }
}

#[test]
fn open_interest_counts_one_side() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=SELL&quantity=2");
    assert_eq!(trader.unsigned("GET", "/fapi/v1/openInterest", "symbol=BTCUSDT").1["openInterest"], "2");
}

/// The last price is 6.7 % from the mark price: too far by default, but not for this contract.
#[test]
fn trigger_protect_belongs_to_the_symbol() {
    let mut options = without_market_maker();
    options.futures.symbols[0].trigger_protect = "0.1".parse().unwrap();
    let mut client = Client::new(options);
    assert_eq!(
        client.unsigned("GET", "/fapi/v1/exchangeInfo", "").1["symbols"][0]["triggerProtect"],
        "0.1000"
    );

    client.venue.set_mark_price(r#"{"symbol": "BTCUSDT", "price": "60000"}"#).unwrap();
    let stop = "symbol=BTCUSDT&side=SELL&type=STOP_MARKET&triggerPrice=59000&quantity=1&priceProtect=true";
    client.ok("POST", "/fapi/v1/algoOrder", &format!("algoType=CONDITIONAL&{stop}"));
    client.venue.move_price(r#"{"product": "futures", "symbol": "BTCUSDT", "price": "56000"}"#).unwrap();
    assert_eq!(client.ok("GET", "/fapi/v1/openAlgoOrders", ""), json!([]));
}
