//! Tests the stops that depend on a position: those with `closePosition` or `GTE_GTC`.

use serde_json::json;
use venue_sim::FuturesAccount;

use super::RESTS;
use super::trader::{ALGO, ORDER, Trader};

const CLOSE: &str = "side=SELL&type=STOP_MARKET&triggerPrice=59000&closePosition=true";
const OPEN: &str = "/fapi/v1/openAlgoOrders";

/// Neither a resting entry nor a position on the other side is enough.
#[test]
fn closing_stop_needs_its_position() {
    let mut trader = Trader::new();
    trader.ok("POST", ORDER, RESTS);
    assert_eq!(trader.refused_stop(CLOSE), -4509);
    trader.trade_at_60000("side=SELL&quantity=1");
    assert_eq!(trader.refused_stop(CLOSE), -4509);

    trader.trade_at_60000("side=BUY&quantity=2");
    assert_eq!(trader.place_stop(&format!("{CLOSE}&timeInForce=GTC"))["timeInForce"], "GTE_GTC");
}

/// The stop outlasts a partial exit. The second exit closes the position, or reverses it.
#[test]
fn stop_expires_with_its_position() {
    let by_quantity = "side=SELL&type=STOP_MARKET&triggerPrice=59000&quantity=2&timeInForce=GTE_GTC";
    for (stop, exit) in [(CLOSE, "1"), (CLOSE, "3"), (by_quantity, "1")] {
        let mut trader = Trader::new();
        trader.trade_at_60000("side=BUY&quantity=2");
        trader.place_stop(stop);
        trader.trade_at_60000("side=SELL&quantity=1");
        assert_eq!(trader.queried_stop()["algoStatus"], "NEW");

        trader.events();
        trader.trade_at_60000(&format!("side=SELL&quantity={exit}"));
        assert_eq!(trader.events(), ["NEW", "TRADE", "algo EXPIRED", "ORDER"], "{stop}");
    }
}

#[test]
fn hedged_stop_needs_its_own_side() {
    let mut trader = Trader::with(FuturesAccount { hedge_mode: true, ..FuturesAccount::default() });
    trader.trade_at_60000("side=SELL&positionSide=SHORT&quantity=1");
    assert_eq!(trader.refused_stop(&format!("{CLOSE}&positionSide=LONG")), -4509);
}

/// A take-profit can stand beside the stop-loss, and expires when that has closed the position.
#[test]
fn second_closing_stop_is_refused() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.place_stop(CLOSE);
    assert_eq!(trader.refused_stop(&CLOSE.replace("59000", "58000")), -4130);

    let target = "side=SELL&type=TAKE_PROFIT_MARKET&triggerPrice=65000&closePosition=true";
    trader.ok("POST", ALGO, &format!("algoType=CONDITIONAL&symbol=BTCUSDT&{target}"));
    trader.move_contract_price("59000");
    let statuses = trader.column("/fapi/v1/allAlgoOrders", "symbol=BTCUSDT", "algoStatus");
    assert_eq!(statuses, json!(["FINISHED", "EXPIRED"]));
}

#[test]
fn lenient_closing_stops_ignore_the_position() {
    let mut trader = Trader::new();
    trader.set_rule("lenient_closing_stops", true);
    trader.place_stop(CLOSE);
    trader.ok("POST", ALGO, &format!("algoType=CONDITIONAL&symbol=BTCUSDT&{CLOSE}"));
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.trade_at_60000("side=SELL&quantity=1");
    assert_eq!(trader.column(OPEN, "", "timeInForce"), json!(["GTC", "GTC"]));
}

#[test]
fn triggered_gte_limit_order_rests() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.place_stop("side=SELL&type=STOP&triggerPrice=59000&price=62000&quantity=1&timeInForce=GTE_GTC");
    trader.move_contract_price("59000");
    assert_eq!(trader.column("/fapi/v1/openOrders", "", "timeInForce"), json!(["GTC"]));
}

#[test]
fn ordinary_order_cannot_have_gte() {
    assert_eq!(Trader::new().error_code("POST", ORDER, &RESTS.replace("GTC", "GTE_GTC")), -1115);
}
