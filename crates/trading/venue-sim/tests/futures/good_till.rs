//! Tests `GTD`: orders and stops that expire at their `goodTillDate`.

use serde_json::json;
use venue_sim::limits::{GOOD_TILL_AHEAD_MS_MIN, GOOD_TILL_MS_MAX};

use super::RESTS;
use super::trader::{ORDER, Trader};
use crate::client::START_MS;

/// The first whole second that the exchange accepts.
const EARLIEST_MS: i64 = START_MS + GOOD_TILL_AHEAD_MS_MIN + 1000;

fn order(until_ms: i64) -> String {
    format!("{}&goodTillDate={until_ms}", RESTS.replace("GTC", "GTD"))
}

/// The milliseconds of the date are dropped. A cancelled order has no date left.
#[test]
fn order_and_stop_expire_on_time() {
    let mut trader = Trader::new();
    trader.ok("POST", ORDER, &format!("{}&newClientOrderId=gone", order(EARLIEST_MS)));
    trader.ok("DELETE", ORDER, "symbol=BTCUSDT&origClientOrderId=gone");
    assert_eq!(trader.ok("POST", ORDER, &order(EARLIEST_MS + 999))["goodTillDate"], EARLIEST_MS);
    let stop = "side=SELL&type=STOP_MARKET&triggerPrice=58000&quantity=1&timeInForce=GTD";
    trader.place_stop(&format!("{stop}&goodTillDate={EARLIEST_MS}"));

    trader.wait(EARLIEST_MS - START_MS - 1);
    assert_eq!(trader.events(), ["NEW", "CANCELED", "NEW", "algo NEW"]);
    trader.wait(1);
    assert_eq!(trader.events(), ["EXPIRED", "algo EXPIRED"]);
}

#[test]
fn triggered_order_keeps_the_date() {
    let mut trader = Trader::new();
    let stop = "side=SELL&type=STOP&triggerPrice=59000&price=62000&quantity=1&timeInForce=GTD";
    trader.place_stop(&format!("{stop}&goodTillDate={EARLIEST_MS}"));
    trader.move_contract_price("59000");
    assert_eq!(trader.column("/fapi/v1/openOrders", "", "goodTillDate"), json!([EARLIEST_MS]));
    trader.wait(EARLIEST_MS - START_MS);
    assert_eq!(trader.queried_stop()["algoStatus"], "FINISHED");
}

#[test]
fn invalid_date_is_refused() {
    let mut trader = Trader::new();
    trader.ok("POST", ORDER, &order(GOOD_TILL_MS_MAX - 1));
    for until_ms in [EARLIEST_MS - 1, GOOD_TILL_MS_MAX] {
        assert_eq!(trader.error_code("POST", ORDER, &order(until_ms)), -5040);
    }
    assert_eq!(trader.error_code("POST", ORDER, &RESTS.replace("GTC", "GTD")), -1102);
}

#[test]
fn spot_has_no_futures_time_in_force() {
    let mut trader = Trader::new();
    for word in ["GTD", "GTE_GTC"] {
        assert_eq!(trader.error_code("POST", "/api/v3/order", &RESTS.replace("GTC", word)), -1115);
    }
}
