//! Tests `TRAILING_STOP_MARKET`. In each test BTCUSDT starts at 60,000.

use serde_json::{Value, json};

use super::trader::{ALGO, Trader};

const SELL: &str = "side=SELL&type=TRAILING_STOP_MARKET&quantity=1";

/// Moves the price through `prices`, and asserts that exactly the last one triggers the stop.
fn assert_triggers_at_last(trader: &mut Trader, prices: &[&str]) {
    for price in prices {
        assert_eq!(trader.queried_stop()["algoStatus"], "NEW", "before {price}");
        trader.move_contract_price(price);
    }
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

/// The fall to 58,000 comes before the activation. 61,380 is 1 % below the highest price after it.
#[test]
fn sell_trails_after_its_activation() {
    let mut trader = Trader::new();
    let placed = trader.place_stop(&format!("{SELL}&callbackRate=1&activatePrice=61000"));
    let shown = json!([placed["orderType"], placed["activatePrice"], placed["callbackRate"]]);
    assert_eq!(shown, json!(["TRAILING_STOP_MARKET", "61000", "1"]));
    assert_triggers_at_last(&mut trader, &["58000", "61000", "62000", "61380.1", "61380"]);
    assert_eq!(trader.position("BOTH")["quantity"], "-1.00000000");
}

/// 58,290 is 0.5 % above the lowest price.
#[test]
fn buy_trails_from_current_price() {
    let mut trader = Trader::new();
    let placed = trader.place_stop("side=BUY&type=TRAILING_STOP_MARKET&quantity=1&callbackRate=0.5");
    assert_eq!(placed["activatePrice"], "60000");
    assert_triggers_at_last(&mut trader, &["58000", "58289.9", "58290"]);
}

#[test]
fn trailing_stop_follows_its_working_type() {
    let mut trader = Trader::new();
    trader.pin_mark_price("60000");
    trader.place_stop(&format!("{SELL}&callbackRate=1&workingType=MARK_PRICE"));
    trader.move_contract_price("58000");
    trader.pin_mark_price("61000");
    assert_eq!(trader.queried_stop()["algoStatus"], "NEW");
    trader.pin_mark_price("60390");
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

#[test]
fn activation_is_reported_once() {
    let mut trader = Trader::new();
    trader.place_stop(&format!("{SELL}&callbackRate=1&activatePrice=61000"));
    trader.move_contract_price("61000");
    trader.move_contract_price("62000");
    let events = std::iter::from_fn(|| trader.next_message());
    let states: Value = events.map(|event| json!([event["o"]["X"], event["o"]["ia"]])).collect();
    assert_eq!(states, json!([["NEW", false], ["NEW", true]]));
}

#[test]
fn invalid_trailing_stop_gets_its_code() {
    let mut trader = Trader::new();
    for rate in ["0.1", "20"] {
        trader.ok("POST", ALGO, &format!("algoType=CONDITIONAL&symbol=BTCUSDT&{SELL}&callbackRate={rate}"));
    }
    for (terms, code) in [
        ("callbackRate=0.09", -2007),
        ("callbackRate=20.01", -2007),
        ("callbackRate=1.001", -2007),
        ("activatePrice=61000", -1102),
        ("callbackRate=1&activatePrice=60000", -2021),
        ("callbackRate=1&triggerPrice=61000", -1106),
        ("callbackRate=1&closePosition=true", -4136),
    ] {
        assert_eq!(trader.refused_stop(&format!("{SELL}&{terms}")), code, "{terms}");
    }
    let fixed = "side=SELL&type=STOP_MARKET&triggerPrice=59000&quantity=1&callbackRate=1";
    assert_eq!(trader.refused_stop(fixed), -1106);
}
