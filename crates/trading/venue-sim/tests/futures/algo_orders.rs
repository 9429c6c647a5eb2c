//! Tests algo orders: their routes, triggers, failures and limits.
//!
//! In each test BTCUSDT starts at 60,000. `place_stop` gives its stop the client id `stop`.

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
    assert_eq!(trader.error_code("POST", ORDER, stop), -4120);
    trader.set_rule("stops_at_order_route", true);
    assert_eq!(trader.ok("POST", ORDER, stop)["status"], "NEW");
}

#[test]
fn trigger_places_order_with_same_client_id() {
    let mut trader = Trader::new();
    let placed = trader.place_stop(STOP);
    assert_eq!(trader.column(OPEN, "", "algoId"), json!([placed["algoId"]]));
    assert_eq!(trader.ok("GET", "/fapi/v1/openOrders", ""), json!([]));
    assert_eq!(trader.queried_stop()["actualOrderId"], "");

    trader.move_contract_price("59000");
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
    trader.set_rule("fill_before_trigger_event", true);
    trader.place_stop(STOP);
    trader.move_contract_price("59000");
    let expected =
        ["algo NEW", "NEW", "TRADE", "algo TRIGGERING", "algo TRIGGERED", "algo FINISHED", "ORDER"];
    assert_eq!(trader.events(), expected);
}

/// The stop triggers a sell whose limit is above the market, so it rests. From then on only that order can be
/// cancelled, not the stop (-2011).
#[test]
fn cancelled_triggered_order_finishes_its_stop() {
    let mut trader = Trader::new();
    trader.place_stop("side=SELL&type=STOP&triggerPrice=59000&price=62000&quantity=1");
    trader.move_contract_price("59000");
    assert_eq!(trader.queried_stop()["algoStatus"], "TRIGGERED");
    assert_eq!(trader.error_code("DELETE", ALGO, "clientAlgoId=stop"), -2011);
    trader.ok("DELETE", ORDER, "symbol=BTCUSDT&origClientOrderId=stop");
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

/// A stop on the mark price ignores a last price beyond its trigger.
#[test]
fn working_type_selects_the_price() {
    let mut trader = Trader::new();
    trader.pin_mark_price("60000");
    trader.place_stop(&format!("{STOP}&workingType=MARK_PRICE"));
    trader.move_contract_price("58000");
    assert_eq!(trader.queried_stop()["algoStatus"], "NEW");
    trader.pin_mark_price("59000");
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

/// Both last prices are beyond the trigger. But 56,000 is more than 5 % from the mark price, and 57,000 is
/// not.
#[test]
fn price_protect_waits_while_prices_diverge() {
    let mut trader = Trader::new();
    trader.pin_mark_price("60000");
    trader.place_stop(&format!("{STOP}&priceProtect=true"));
    trader.move_contract_price("56000");
    assert_eq!(trader.queried_stop()["algoStatus"], "NEW");
    trader.move_contract_price("57000");
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

/// A wallet of 100 USDT cannot cover 1 BTC. The stop is accepted all the same, and rejected when it triggers.
#[test]
fn margin_is_checked_at_the_trigger() {
    let mut trader = Trader::new();
    trader.withdraw_all_but(100);
    trader.place_stop(STOP);
    trader.events();
    trader.move_contract_price("59000");
    assert_eq!(trader.next_message().unwrap()["o"]["X"], "TRIGGERING");
    let rejected = trader.next_message().unwrap();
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
        trader.place_stop(STOP);
        let triggered = trader.control(Venue::trigger, json!({"client_algo_id": "stop", "fail": fail}));
        assert_eq!(triggered["algoStatus"], status);
    }

    // With the setting `reject_triggers`, a trigger by the price fails too.
    trader.move_contract_price("60000");
    trader.place_stop(STOP);
    trader.set_rule("reject_triggers", true);
    trader.move_contract_price("59000");
    assert_eq!(trader.queried_stop()["algoStatus"], "REJECTED");
}

/// A resting reduce-only order claims the whole position. The stop still closes all of it, and the resting
/// order expires.
#[test]
fn closing_stop_has_priority_over_resting_exit() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=2");
    let exit = trader.place_limit("side=SELL&quantity=2&price=65000&reduceOnly=true");
    trader.place_stop("side=SELL&type=STOP_MARKET&triggerPrice=59000&closePosition=true");
    trader.move_contract_price("59000");
    assert_eq!(trader.position("BOTH")["quantity"], "0.00000000");
    assert_eq!(trader.ok("GET", ORDER, &format!("symbol=BTCUSDT&orderId={exit}"))["status"], "EXPIRED");
}

#[test]
fn invalid_stop_gets_its_code() {
    let mut trader = Trader::new();
    trader.place_stop(STOP);
    for (terms, code) in [
        (format!("{STOP}&clientAlgoId=stop"), -4116),
        (format!("{STOP}&clientAlgoId={}", "a".repeat(37)), -4015),
        (STOP.replace("59000", "60000"), -2021),
        (STOP.replace("quantity=1", "quantity=126"), -4005),
        (format!("{STOP}&positionSide=SHORT"), -4061),
        ("side=SELL&type=MARKET&quantity=1".into(), -1116),
    ] {
        assert_eq!(
            trader.error_code("POST", ALGO, &format!("algoType=CONDITIONAL&symbol=BTCUSDT&{terms}")),
            code,
            "{terms}"
        );
    }
    assert_eq!(trader.error_code("GET", ALGO, "algoId=7"), -2013);
}

#[test]
fn ledger_keeps_code_of_reworded_refusal() {
    let mut trader = Trader::new();
    trader.set(&json!({"reworded_refusals": {"-2021": [-2010, "late: %s"]}}));

    assert_eq!(trader.refused_stop(&STOP.replace("59000", "60000")), -2010);
    assert_eq!(trader.refused_stop(&STOP.replace("quantity=1", "quantity=126")), -4005);
    assert_eq!(trader.venue.ledger()["requests"][0]["code"], -2021);
}

#[test]
fn open_stops_are_limited_by_account() {
    let mut trader = Trader::new();
    let stop = format!("algoType=CONDITIONAL&symbol=BTCUSDT&{STOP}");
    for _ in 0..OPEN_ALGO_ORDERS_MAX {
        trader.ok("POST", ALGO, &stop);
    }
    assert_eq!(trader.error_code("POST", ALGO, &stop.replace("BTC", "ETH").replace("59000", "2000")), -4045);

    // The cancel of all open orders leaves the stops, which have an endpoint of their own.
    trader.ok("DELETE", "/fapi/v1/allOpenOrders", "symbol=BTCUSDT");
    assert_eq!(trader.ok("GET", OPEN, "").as_array().map(Vec::len), Some(OPEN_ALGO_ORDERS_MAX));
    trader.ok("DELETE", "/fapi/v1/algoOpenOrders", "symbol=BTCUSDT");
    assert_eq!(trader.ok("GET", OPEN, ""), json!([]));
}

#[test]
fn countdown_cancels_stops_by_setting() {
    for (cancels, status) in [(false, "NEW"), (true, "CANCELED")] {
        let mut trader = Trader::new();
        trader.set_rule("countdown_cancels_stops", cancels);
        trader.place_stop(STOP);
        trader.ok("POST", "/fapi/v1/countdownCancelAll", "symbol=BTCUSDT&countdownTime=1000");
        trader.wait(1000);
        assert_eq!(trader.queried_stop()["algoStatus"], status);
    }
}
