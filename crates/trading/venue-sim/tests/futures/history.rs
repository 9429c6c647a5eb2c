//! Tests the listings of futures, income, and the retention periods of records.

use rust_decimal::Decimal;
use serde_json::{Value, json};
use venue_sim::Venue;

use super::trader::{ALGO, DAY_MS, ORDER, Trader};

const TRADES: &str = "/fapi/v1/userTrades";
const INCOME: &str = "/fapi/v1/income";

/// Makes all orders, stops, trades and income older. The clock stays.
fn age(trader: &mut Trader, ms: i64) {
    trader.control(Venue::age_records, json!({"ms": ms}));
}

/// Returns whether a query finds the order.
fn is_found(trader: &mut Trader, id: u64) -> bool {
    trader.signed("GET", ORDER, &format!("symbol=BTCUSDT&orderId={id}")).0 == 200
}

/// The order `early` is cancelled at once, and `late` only after three days. An open order is always found,
/// but the three days count from its creation, so `late` vanishes as soon as it closes. The ledger keeps
/// both.
#[test]
fn unfilled_order_vanishes_three_days_after_creation() {
    let mut trader = Trader::new();
    let [early, late] = [(); 2].map(|()| trader.place_limit("side=BUY&quantity=1&price=50000"));
    trader.place_stop("side=SELL&type=STOP_MARKET&triggerPrice=59000&quantity=1");
    trader.ok("DELETE", ORDER, &format!("symbol=BTCUSDT&orderId={early}"));
    trader.ok("DELETE", ALGO, "clientAlgoId=stop");
    age(&mut trader, 3 * DAY_MS);
    assert!(is_found(&mut trader, early));
    assert_eq!(trader.queried_stop()["algoStatus"], "CANCELED");

    age(&mut trader, 1);
    assert_eq!([early, late].map(|id| is_found(&mut trader, id)), [false, true]);
    assert_eq!(trader.error_code("GET", ALGO, "clientAlgoId=stop"), -2013);
    trader.ok("DELETE", ORDER, &format!("symbol=BTCUSDT&orderId={late}"));
    assert_eq!(trader.ok("GET", "/fapi/v1/allOrders", "symbol=BTCUSDT"), json!([]));
    assert_eq!(trader.venue.ledger()["futures"]["orders"].as_array().map(Vec::len), Some(2));
}

#[test]
fn records_vanish_after_ninety_days() {
    let mut trader = Trader::new();
    let id = trader.trade_at_60000("side=BUY&quantity=1");
    for (ms, rows) in [(90 * DAY_MS, 1), (1, 0)] {
        age(&mut trader, ms);
        assert_eq!(is_found(&mut trader, id), rows == 1);
        assert_eq!(trader.ok("GET", TRADES, "symbol=BTCUSDT&fromId=0").as_array().map(Vec::len), Some(rows));
        assert_eq!(trader.ok("GET", INCOME, "startTime=0").as_array().map(Vec::len), Some(rows));
    }
}

/// One trade is ten days old, and one is new. A listing shows the last seven days by default, and refuses a
/// longer range (-4165) and a range with an id (-1128).
#[test]
fn listing_covers_seven_days() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    age(&mut trader, 10 * DAY_MS);
    trader.trade_at_60000("side=BUY&quantity=2");
    let from_ms = trader.now_ms - 10 * DAY_MS;
    let between = |days_ms: i64| format!("symbol=BTCUSDT&startTime={from_ms}&endTime={}", from_ms + days_ms);
    assert_eq!(trader.column(TRADES, "symbol=BTCUSDT", "qty"), json!(["2"]));
    assert_eq!(trader.column(TRADES, &between(7 * DAY_MS), "qty"), json!(["1"]));
    assert_eq!(trader.error_code("GET", TRADES, &between(7 * DAY_MS + 1)), -4165);
    assert_eq!(trader.error_code("GET", TRADES, &format!("{}&fromId=1", between(1))), -1128);
}

#[test]
fn sign_of_fee_depends_on_setting() {
    let mut trader = Trader::new();
    trader.trade_at_60000("side=BUY&quantity=1");
    for (is_negative, fee) in [(false, "12.00000000"), (true, "-12.00000000")] {
        trader.set_rule("negative_fees", is_negative);
        assert_eq!(trader.column(TRADES, "symbol=BTCUSDT", "commission"), json!([fee]));
    }
}

/// After a transfer, fills, funding, a liquidation and a rebate without an event, the wallet must be the
/// initial 1,000,000 plus all listed income.
#[test]
fn income_adds_up_to_the_wallet() {
    let mut trader = Trader::new();
    trader.withdraw_all_but(50_000);
    trader.trade_at_60000("side=BUY&quantity=3");
    trader.ok("POST", ORDER, "symbol=BTCUSDT&side=SELL&type=MARKET&quantity=1");
    trader.control(Venue::pay_funding, json!({"symbol": "BTCUSDT", "rate": "0.00001234"}));
    trader.control(Venue::liquidate, json!({"symbol": "BTCUSDT"}));
    trader.events();
    trader
        .control(Venue::book_income, json!({"type": "COMMISSION_REBATE", "amount": "0.5", "events": false}));
    assert_eq!(trader.next_message(), None);

    let number = |text: &Value| text.as_str().unwrap().parse::<Decimal>().unwrap();
    let total: Decimal = trader.column(INCOME, "", "income").as_array().unwrap().iter().map(number).sum();
    assert_eq!(total + Decimal::from(1_000_000), number(&trader.account()["wallet"]));
    let ids = trader.column(INCOME, "symbol=BTCUSDT", "tranId");
    assert_eq!(ids[1], ids[2], "profit and commission of one fill have the same id");
}

#[test]
fn income_reads_page_only_by_setting() {
    let mut trader = Trader::new();
    for id in [1, 2] {
        trader.control(Venue::book_income, json!({"type": "WELCOME_BONUS", "amount": "1", "tran_id": id}));
    }
    for (pages, id) in [(false, 1), (true, 2)] {
        trader.set_rule("income_pages", pages);
        assert_eq!(trader.column(INCOME, "startTime=0&limit=1&page=2", "tranId"), json!([id]));
    }
}

#[test]
fn expired_listen_key_silences_the_stream() {
    let mut trader = Trader::new();
    trader.control(Venue::expire_listen_key, json!({}));
    trader.trade_at_60000("side=BUY&quantity=1");
    assert_eq!(trader.events(), ["listenKeyExpired"]);
    assert_eq!(trader.unsigned("PUT", "/fapi/v1/listenKey", "").1["code"], -1125);
}
