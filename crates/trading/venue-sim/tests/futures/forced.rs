//! Tests what the exchange does to a position: funding, liquidation and auto-deleveraging.
//!
//! In each test the wallet starts with 1,000,000 USDT and the leverage is 20. Positions open at 60,000, for a
//! commission of 12 per BTC.

use serde_json::{Value, json};
use venue_sim::engine::MarginType;
use venue_sim::limits::{FORCED_ROWS_DEFAULT, FORCED_ROWS_MAX, FUNDING_INTERVAL_MS};
use venue_sim::{FuturesAccount, Venue};

use super::trader::Trader;

/// Returns the amounts of the account's income of one type, oldest first.
fn income(trader: &mut Trader, kind: &str) -> Value {
    trader.column("/fapi/v1/income", &format!("incomeType={kind}"), "income")
}

/// At a mark price of 50,000 and a rate of 0.01 %, funding is 5 per BTC.
#[test]
fn long_pays_funding_and_short_receives() {
    let mut trader = Trader::with(FuturesAccount { hedge_mode: true, ..FuturesAccount::default() });
    trader.trade_at_60000("side=BUY&positionSide=LONG&quantity=1");
    trader.trade_at_60000("side=SELL&positionSide=SHORT&quantity=2");
    trader.pin_mark_price("50000");
    trader.events();
    trader.control(Venue::pay_funding, json!({"symbol": "BTCUSDT", "rate": "0.0001"}));
    assert_eq!(trader.events(), ["FUNDING_FEE", "FUNDING_FEE"]);
    assert_eq!(income(&mut trader, "FUNDING_FEE"), json!(["-5.00000000", "10.00000000"]));
}

/// The rate is negative, so the long position receives 0.01 % of 60,000 each time.
#[test]
fn funding_recurs_every_eight_hours() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.set_rule("funding_rate", "-0.0001");
    trader.wait(FUNDING_INTERVAL_MS);
    trader.wait(FUNDING_INTERVAL_MS);
    assert_eq!(income(&mut trader, "FUNDING_FEE"), json!(["6.00000000", "6.00000000"]));
    let rates = trader.column("/fapi/v1/fundingRate", "symbol=BTCUSDT&limit=3", "fundingRate");
    assert_eq!(rates, json!(["0.00000000", "-0.00010000", "-0.00010000"]));
}

/// After the commission the wallet has 4,224. At 56,000 the loss of 4,000 leaves 224, which is the
/// maintenance margin of 0.4 %. The liquidation first expires the order and the stop.
#[test]
fn cross_position_closes_at_liquidation_price() {
    let mut trader = Trader::new();
    trader.withdraw_all_but(4_236);
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.place_limit("side=SELL&quantity=1&price=70000&reduceOnly=true");
    trader.place_stop("side=SELL&type=STOP_MARKET&triggerPrice=50000&closePosition=true");
    assert_eq!(trader.column("/fapi/v3/positionRisk", "", "liquidationPrice"), json!(["56000"]));
    trader.pin_mark_price("56000.1");
    trader.events();

    trader.pin_mark_price("56000");
    assert_eq!(trader.events(), ["EXPIRED", "algo EXPIRED", "NEW", "CALCULATED", "ORDER", "INSURANCE_CLEAR"]);
    assert_eq!(
        income(&mut trader, "INSURANCE_CLEAR"),
        json!(["-224.00000000"]),
        "the fee takes what is left"
    );
    assert_eq!(trader.account()["wallet"], "0.00000000");
}

/// The short position loses 10,000 while liquidations are off. Its margin is 3,000, so the insurance fund
/// pays the other 7,000.
#[test]
fn isolated_loss_ends_at_its_margin() {
    let mut trader =
        Trader::with(FuturesAccount { margin_type: MarginType::Isolated, ..FuturesAccount::default() });
    trader.trade_at_60000("side=SELL&quantity=1");
    trader.set_rule("liquidates", false);
    trader.pin_mark_price("70000");
    assert_eq!(trader.position("BOTH")["quantity"], "-1.00000000");

    trader.set_rule("liquidates", true);
    trader.wait(1);
    assert_eq!(income(&mut trader, "INSURANCE_CLEAR"), json!(["7000.00000000"]));
    assert_eq!(trader.account()["wallet"], "996988.00000000", "a margin of 3,000 and a commission of 12");
}

/// Only a liquidation costs a fee: 1.25 % of 60,000.
#[test]
fn forced_order_has_client_id_of_its_kind() {
    for (kind, prefix, fees) in [
        ("liquidation", "autoclose-", json!(["-750.00000000"])),
        ("adl", "adl_autoclose", json!([])),
        ("settlement", "settlement_autoclose-", json!([])),
    ] {
        let mut trader = Trader::new();
        trader.trade_at_60000("side=BUY&quantity=3");
        let order =
            trader.control(Venue::liquidate, json!({"symbol": "BTCUSDT", "kind": kind, "quantity": "1"}));
        assert!(order["clientOrderId"].as_str().unwrap().starts_with(prefix), "{order}");
        assert_eq!(trader.position("BOTH")["quantity"], "2.00000000");
        assert_eq!(income(&mut trader, "INSURANCE_CLEAR"), fees);
    }
}

#[test]
fn dividend_is_special_funding() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=SELL&quantity=1");
    trader.events();
    trader.control(Venue::pay_funding, json!({"symbol": "BTCUSDT", "rate": "-0.001", "special": true}));
    assert_eq!(trader.events(), ["FUNDING_FEE"]);
    assert_eq!(income(&mut trader, "SPECIAL_FUNDING_FEE"), json!(["-60.00000000"]));
    let kinds = trader.column("/fapi/v1/fundingRate", "symbol=BTCUSDT&limit=2", "rateType");
    assert_eq!(kinds, json!(["Regular", "Special"]));
}

#[test]
fn forced_orders_are_listed_by_kind() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=6");
    for (kind, quantity) in [("liquidation", "1"), ("adl", "2"), ("settlement", "3")] {
        trader.control(Venue::liquidate, json!({"symbol": "BTCUSDT", "kind": kind, "quantity": quantity}));
    }
    for (query, quantities) in
        [("", json!(["1", "2"])), ("autoCloseType=ADL", json!(["2"])), ("symbol=ETHUSDT", json!([]))]
    {
        assert_eq!(trader.column("/fapi/v1/forceOrders", query, "origQty"), quantities, "{query}");
    }
}

#[test]
fn listing_of_forced_orders_is_limited() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    for _ in 0..=FORCED_ROWS_MAX {
        trader.control(Venue::liquidate, json!({"symbol": "BTCUSDT", "kind": "adl", "quantity": "0.001"}));
    }
    for (query, rows) in [("", FORCED_ROWS_DEFAULT), ("limit=1000", FORCED_ROWS_MAX)] {
        assert_eq!(trader.ok("GET", "/fapi/v1/forceOrders", query).as_array().map(Vec::len), Some(rows));
    }
}

#[test]
fn forced_trade_is_listed_by_setting() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    trader.control(Venue::liquidate, json!({"symbol": "BTCUSDT", "price": "59000"}));
    for (is_listed, profits) in
        [(true, json!(["0.00000000", "-1000.00000000"])), (false, json!(["0.00000000"]))]
    {
        trader.set_rule("forced_trades_listed", is_listed);
        assert_eq!(trader.column("/fapi/v1/userTrades", "symbol=BTCUSDT", "realizedPnl"), profits);
    }
}

#[test]
fn invalid_intervention_names_the_problem() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    let venue = &mut trader.venue;
    for (result, words) in [
        (venue.liquidate(r#"{"symbol": "ETHUSDT"}"#), "no position"),
        (venue.liquidate(r#"{"symbol": "BTCUSDT", "quantity": "2"}"#), "from 0.001 to 1"),
        (venue.set_mark_price(r#"{"symbol": "BTCUSDT", "price": "0"}"#), "multiple of 0.1"),
        (venue.pay_funding(r#"{"symbol": "BTCUSDT", "rate": "2"}"#), "from -1 to 1"),
        (venue.trigger(r#"{"algo_id": 1}"#), "no such pending"),
        (venue.book_income(r#"{"type": "gift", "amount": "1"}"#), "upper case"),
        (venue.age_records(r#"{"ms": -1}"#), "must be from 0"),
        (venue.change_futures_account(r#"{"leverage": 0}"#), "from 1 to 125"),
        (venue.change_settings(r#"{"futures": {"throttle": true}}"#), "unknown field"),
    ] {
        let error = result.unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}
