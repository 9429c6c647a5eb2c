//! Tests amendments, and the checks that they share with orders and stops: window, throttling and rate
//! limits.
//!
//! In each test BTCUSDT starts at 60,000, with the market maker's best bid at 59,400 and its best ask just
//! above 60,600.

use serde_json::{Value, json};
use venue_sim::{Body, Venue};

use super::RESTS;
use super::trader::{ALGO, ORDER, Trader};
use crate::client::signed_call;

const STOP: &str =
    "algoType=CONDITIONAL&symbol=BTCUSDT&side=SELL&type=STOP_MARKET&triggerPrice=59000&quantity=1";

/// Returns the query that amends the buy with the client id `a`.
fn amendment(terms: &str) -> String {
    format!("symbol=BTCUSDT&origClientOrderId=a&side=BUY&{terms}")
}

#[test]
fn amendment_keeps_ids_and_echoes_label() {
    let mut trader = Trader::new();
    let id = trader.place_limit("side=BUY&quantity=1&price=59500&newClientOrderId=a");
    trader.events();
    let amended = trader.ok("PUT", ORDER, &amendment("quantity=2&price=59600&modifyId=7"));
    assert_eq!(
        [&amended["orderId"], &amended["origQty"], &amended["modifyId"]],
        [&json!(id), &json!("2"), &json!(7)]
    );
    let event = trader.next_message().unwrap();
    assert_eq!((&event["o"]["x"], &event["o"]["M"]), (&json!("AMENDMENT"), &json!("7")));

    // The book has the order only at its new price, above the market maker's best bid.
    let (_, book) = trader.unsigned("GET", "/fapi/v1/depth", "symbol=BTCUSDT");
    assert_eq!(
        (&book["bids"][0][0], &book["bids"][1][0]),
        (&json!("59600.00000000"), &json!("59400.00000000"))
    );

    // An amendment that crosses the book trades at once.
    assert_eq!(trader.ok("PUT", ORDER, &amendment("quantity=2&price=61000"))["status"], "FILLED");
}

/// A post-only order for 2 is half filled. An amendment cancels it if the new quantity is already filled, or
/// if the new price would take liquidity.
#[test]
fn amendment_cancels_filled_or_crossing_order() {
    for terms in ["quantity=1&price=59500", "quantity=2&price=61000"] {
        let mut trader = Trader::new();
        trader.ok(
            "POST",
            ORDER,
            "symbol=BTCUSDT&side=BUY&type=LIMIT&timeInForce=GTX&quantity=2&price=59500&newClientOrderId=a",
        );
        let fill =
            json!({"product": "futures", "symbol": "BTCUSDT", "client_order_id": "a", "quantity": "1"});
        trader.control(Venue::fill, fill);
        assert_eq!(trader.ok("PUT", ORDER, &amendment(terms))["status"], "CANCELED");
    }
}

#[test]
fn refused_amendment_leaves_the_order() {
    let mut trader = Trader::new();
    assert_eq!(trader.error_code("PUT", ORDER, &amendment("quantity=1&price=59500")), -2013);
    trader.place_limit("side=BUY&quantity=1&price=59500&newClientOrderId=a");
    for (terms, code) in [
        ("quantity=1&price=59500", -5027),
        ("quantity=1&price=59500.01", -4014),
        ("quantity=900&price=59500", -2019),
        ("quantity=2&price=59500&reduceOnly=true", -5047),
        ("quantity=2", -1102),
    ] {
        assert_eq!(trader.error_code("PUT", ORDER, &amendment(terms)), code, "{terms}");
    }
    assert_eq!(trader.column("/fapi/v1/openOrders", "", "origQty"), json!(["1"]));
}

/// Each request arrives in time, and is executed after its default window of 5,000 ms. It is refused with
/// -5028, except for a stop with `window_checked_for_stops` off.
#[test]
fn engine_checks_the_window_again() {
    let amend = amendment("quantity=2&price=59500");
    for (method, path, query, checks_stops, code) in [
        ("POST", ORDER, RESTS, false, json!(-5028)),
        ("PUT", ORDER, &amend, false, json!(-5028)),
        ("POST", ALGO, STOP, true, json!(-5028)),
        ("POST", ALGO, STOP, false, json!(null)),
    ] {
        let mut trader = Trader::new();
        trader.set_rule("window_checked_for_stops", checks_stops);
        let call = signed_call(method, path, query, trader.now_ms);
        let (arrival, late_ms) = (trader.arrive(&call), trader.now_ms + 5001);
        let Body::Json(answer) = trader.venue.execute(late_ms, &arrival, &call).body else {
            panic!("no JSON")
        };
        let answer: Value = serde_json::from_str(&answer).expect("valid JSON");
        assert_eq!(answer["code"], code, "{method} {path}");
    }
}

#[test]
fn throttling_spares_cancels_and_reductions() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.set_rule("throttled", true);
    let (status, refused) = trader.signed("POST", ORDER, RESTS);
    assert_eq!((status, &refused["code"]), (503, &json!(-1008)));
    let id = trader.place_limit("side=SELL&quantity=1&price=61000&reduceOnly=true");
    trader.ok("DELETE", ORDER, &format!("symbol=BTCUSDT&orderId={id}"));
}

#[test]
fn retry_after_depends_on_setting() {
    for is_sent in [true, false] {
        let mut trader = Trader::new();
        trader.set(&json!({"futures_orders_per_minute": 0, "futures": {"retry_after": is_sent}}));
        let call = signed_call("POST", ALGO, STOP, trader.now_ms);
        let reply = trader.reply(&call);
        assert_eq!(
            (reply.status, reply.headers.iter().any(|(name, _)| *name == "retry-after")),
            (429, is_sent)
        );
    }
}

#[test]
fn fault_matches_a_stop_by_client_id() {
    let mut trader = Trader::new();
    let answer = json!({"answer": {"signal": "unavailable", "executed": false}});
    trader.arm(&json!({"on": "request", "match": {"client_order_id": "b"}, "do": answer}));
    trader.ok("POST", ALGO, &format!("{STOP}&clientAlgoId=a"));
    let (status, refused) = trader.signed("POST", ALGO, &format!("{STOP}&clientAlgoId=b"));
    assert_eq!((status, &refused["msg"]), (503, &json!("Service Unavailable.")));
    let requests = &trader.venue.ledger()["requests"];
    assert_eq!((&requests[1]["client_order_id"], &requests[1]["executed_ms"]), (&json!("b"), &json!(null)));
}

/// 0.001 ETH at 3,100 is below the minimum notional of 5.
#[test]
fn reducing_amendment_waives_minimum_notional() {
    let mut trader = Trader::new();
    trader.ok("POST", ORDER, "symbol=ETHUSDT&side=BUY&type=MARKET&quantity=0.01");
    let exit = "symbol=ETHUSDT&side=SELL&price=3100";
    trader.ok(
        "POST",
        ORDER,
        &format!("{exit}&type=LIMIT&timeInForce=GTC&quantity=0.01&reduceOnly=true&newClientOrderId=a"),
    );

    let smaller = format!("{exit}&origClientOrderId=a&quantity=0.001");
    assert_eq!(trader.error_code("PUT", ORDER, &smaller), -4164);
    assert_eq!(trader.ok("PUT", ORDER, &format!("{smaller}&reduceOnly=true"))["origQty"], "0.001");
}
