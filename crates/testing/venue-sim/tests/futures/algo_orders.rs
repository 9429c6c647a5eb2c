//! Tests algo orders: their routes, triggers, failures and limits.

use serde_json::json;
use venue_sim::Venue;
use venue_sim::limits::OPEN_ALGO_ORDERS_MAX;

use super::trader::{ALGO, ORDER, Trader};

const STOP: &str = "side=SELL&type=STOP_MARKET&triggerPrice=59000&quantity=1";
const OPEN: &str = "/fapi/v1/openAlgoOrders";

#[test]
fn order_route_refuses_stops_by_default() {
    let mut trader = Trader::new();
    let stop = "symbol=BTCUSDT&side=SELL&type=STOP_MARKET&stopPrice=59000&quantity=1";
    assert_eq!(trader.code("POST", ORDER, stop), -4120);
    trader.rule("stops_at_order_route", true);
    assert_eq!(trader.ok("POST", ORDER, stop)["status"], "NEW");
}

#[test]
fn trigger_places_order_with_same_client_id() {
    let mut trader = Trader::new();
    let placed = trader.stop(STOP);
    assert_eq!(trader.column(OPEN, "", "algoId"), json!([placed["algoId"]]));
    assert_eq!(trader.ok("GET", "/fapi/v1/openOrders", ""), json!([]));
    assert_eq!(trader.queried_stop()["actualOrderId"], "");

    trader.price("59000");
    let expected =
        ["algo NEW", "algo TRIGGERING", "algo TRIGGERED", "NEW", "TRADE", "algo FINISHED", "ORDER"];
    assert_eq!(trader.events(), expected);
    let order = trader.ok("GET", ORDER, "symbol=BTCUSDT&origClientOrderId=stop");
    assert_eq!((&order["type"], &order["status"]), (&json!("MARKET"), &json!("FILLED")));
    assert_eq!(trader.queried_stop()["actualOrderId"], order["orderId"].to_string());
    assert_eq!(trader.ok("GET", OPEN, ""), json!([]));
    assert_eq!(trader.column("/fapi/v1/allAlgoOrders", "symbol=BTCUSDT", "algoStatus"), json!(["FINISHED"]));
}

#[test]
fn fill_can_precede_its_trigger_event() {
    let mut trader = Trader::new();
    trader.rule("fill_before_trigger_event", true);
    trader.stop(STOP);
    trader.price("59000");
    let expected =
        ["algo NEW", "NEW", "TRADE", "algo TRIGGERING", "algo TRIGGERED", "algo FINISHED", "ORDER"];
    assert_eq!(trader.events(), expected);
}

#[test]
fn cancelled_triggered_order_finishes_its_stop() {
    let mut trader = Trader::new();
    trader.stop("side=SELL&type=STOP&triggerPrice=59000&price=62000&quantity=1");
    trader.price("59000");
    assert_eq!(trader.queried_stop()["algoStatus"], "TRIGGERED");
    assert_eq!(trader.code("DELETE", ALGO, "clientAlgoId=stop"), -2011);
    trader.ok("DELETE", ORDER, "symbol=BTCUSDT&origClientOrderId=stop");
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

#[test]
fn working_type_selects_the_price() {
    let mut trader = Trader::new();
    trader.mark("60000");
    trader.stop(&format!("{STOP}&workingType=MARK_PRICE"));
    trader.price("58000");
    assert_eq!(trader.queried_stop()["algoStatus"], "NEW");
    trader.mark("59000");
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

#[test]
fn price_protect_waits_while_prices_diverge() {
    let mut trader = Trader::new();
    trader.mark("60000");
    trader.stop(&format!("{STOP}&priceProtect=true"));
    trader.price("56000");
    assert_eq!(trader.queried_stop()["algoStatus"], "NEW");
    trader.price("57000");
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

#[test]
fn margin_is_checked_at_the_trigger() {
    let mut trader = Trader::new();
    trader.keep_only(100);
    trader.stop(STOP);
    trader.events();
    trader.price("59000");
    assert_eq!(trader.heard().unwrap()["o"]["X"], "TRIGGERING");
    let rejected = trader.heard().unwrap();
    assert_eq!(
        (&rejected["o"]["X"], &rejected["o"]["rm"]),
        (&json!("REJECTED"), &json!("Margin is insufficient."))
    );
    assert_eq!(trader.venue.ledger()["futures"]["orders"], json!([]));
}

#[test]
fn trigger_fails_on_demand() {
    let mut trader = Trader::new();
    for (fail, status) in [(true, "REJECTED"), (false, "FINISHED")] {
        trader.stop(STOP);
        let triggered = trader.control(Venue::trigger, json!({"client_algo_id": "stop", "fail": fail}));
        assert_eq!(triggered["algoStatus"], status);
    }
    trader.price("60000");
    trader.stop(STOP);
    trader.rule("reject_triggers", true);
    trader.price("59000");
    assert_eq!(trader.queried_stop()["algoStatus"], "REJECTED");
}

#[test]
fn closing_stop_has_priority_over_resting_exit() {
    let mut trader = Trader::new();
    trader.trade("side=BUY&quantity=2");
    let exit = trader.rest("side=SELL&quantity=2&price=65000&reduceOnly=true");
    trader.stop("side=SELL&type=STOP_MARKET&triggerPrice=59000&closePosition=true");
    trader.price("59000");
    assert_eq!(trader.position("BOTH")["quantity"], "0.00000000");
    assert_eq!(trader.ok("GET", ORDER, &format!("symbol=BTCUSDT&orderId={exit}"))["status"], "EXPIRED");
}

#[test]
fn invalid_stop_gets_its_code() {
    let mut trader = Trader::new();
    trader.stop(STOP);
    for (terms, code) in [
        (format!("{STOP}&clientAlgoId=stop"), -4116),
        (format!("{STOP}&clientAlgoId={}", "a".repeat(37)), -4015),
        (STOP.replace("59000", "60000"), -2021),
        (STOP.replace("quantity=1", "quantity=126"), -4005),
        (format!("{STOP}&positionSide=SHORT"), -4061),
        ("side=SELL&type=MARKET&quantity=1".into(), -1116),
    ] {
        assert_eq!(
            trader.code("POST", ALGO, &format!("algoType=CONDITIONAL&symbol=BTCUSDT&{terms}")),
            code,
            "{terms}"
        );
    }
    assert_eq!(trader.code("GET", ALGO, "algoId=7"), -2013);
}

#[test]
fn open_stops_are_limited_by_account() {
    let mut trader = Trader::new();
    let stop = format!("algoType=CONDITIONAL&symbol=BTCUSDT&{STOP}");
    for _ in 0..OPEN_ALGO_ORDERS_MAX {
        trader.ok("POST", ALGO, &stop);
    }
    assert_eq!(trader.code("POST", ALGO, &stop.replace("BTC", "ETH").replace("59000", "2000")), -4045);

    trader.ok("DELETE", "/fapi/v1/allOpenOrders", "symbol=BTCUSDT");
    assert_eq!(trader.ok("GET", OPEN, "").as_array().map(Vec::len), Some(OPEN_ALGO_ORDERS_MAX));
    trader.ok("DELETE", "/fapi/v1/algoOpenOrders", "symbol=BTCUSDT");
    assert_eq!(trader.ok("GET", OPEN, ""), json!([]));
}

#[test]
fn countdown_cancels_stops_by_setting() {
    for (cancels, status) in [(false, "NEW"), (true, "CANCELED")] {
        let mut trader = Trader::new();
        trader.rule("countdown_cancels_stops", cancels);
        trader.stop(STOP);
        trader.ok("POST", "/fapi/v1/countdownCancelAll", "symbol=BTCUSDT&countdownTime=1000");
        trader.wait(1000);
        assert_eq!(trader.queried_stop()["algoStatus"], status);
    }
}
