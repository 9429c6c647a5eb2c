//! Orders with options, and symbols whose amounts the exchange rounds.

use std::time::Duration;

use domain::orders::command::{OrderAction, Submit};
use domain::orders::options::SelfTradePrevention;
use domain::orders::{Intent, OrderId, OrderType, Status};
use domain::trading::Draft;
use domain::trading::venue::Instrument;
use domain::{Action, Answer};
use serde_json::{Value, json};
use tokio::time::sleep;
use venue_sim::identity::ACCOUNTS;

use crate::harness::{Harness, authorized_order, parse};
use crate::symbols::within;

/// A symbol in which price × quantity has more decimal places than a balance.
pub(crate) const ROUNDED: &str = "ETHBTC";

/// Adds the rounded symbol to a desk, and allows all types of orders.
pub(crate) fn widen_desk(draft: &mut Draft) {
    let symbols = &mut draft.venues[0].symbols;
    let rounded = Instrument {
        base: parse("ETH"),
        quote: parse("BTC"),
        tick: parse("0.00001"),
        ..symbols[&parse("BTCUSDT")].clone()
    };
    symbols.insert(parse(ROUNDED), rounded);
    for instrument in symbols.values_mut() {
        instrument.order_types = OrderType::ALL.into();
    }
}

impl Harness {
    /// Returns a harness whose desk has the rounded symbol, and allows all types of orders.
    pub(crate) async fn with_all_orders(settings: Value) -> Self {
        let harness = Self::with_slow_heartbeat(settings, 5).await;
        harness.configure(widen_desk).await;
        sleep(Duration::from_secs(2)).await;
        harness
    }

    /// Returns the usual limit order with this change.
    pub(crate) fn changed_submission(&mut self, change: impl FnOnce(&mut Intent)) -> Submit {
        let Action::Order(action) = self.submission() else { panic!("it submits") };
        let OrderAction::Submit(mut submit) = *action else { panic!("it submits") };
        change(&mut submit.intent);
        submit
    }

    async fn submit_changed(&mut self, change: impl FnOnce(&mut Intent)) -> Answer {
        let submit = self.changed_submission(change);
        self.propose(Action::Order(Box::new(OrderAction::Submit(submit)))).await
    }

    /// Has another account offer a quantity.
    async fn offer(&self, symbol: &str, quantity: &str, price: &str) {
        let offer = json!({"account": ACCOUNTS[1].account, "symbol": symbol, "side": "SELL", "type": "LIMIT",
            "timeInForce": "GTC", "quantity": quantity, "price": price});
        self.call_simulator("POST", "/orders", offer).await;
    }

    /// Buys an offer in the rounded symbol. The answer has the fill without its amount.
    pub(crate) async fn take_rounded(&mut self, quantity: &str) -> Answer {
        self.offer(ROUNDED, quantity, "0.05003").await;
        self.submit_changed(|intent| {
            intent.symbol = parse(ROUNDED);
            intent.quantity = parse(quantity);
            intent.price = Some(parse("0.05003"));
        })
        .await
    }

    /// Returns an order as the exchange has it.
    async fn at_exchange(&self, order: OrderId) -> Value {
        let ledger = self.call_simulator("GET", "/ledger", Value::Null).await;
        let mut orders = ledger["orders"].as_array().expect("a list").iter();
        orders.find(|row| row["clientOrderId"] == self.client_order_id(order)).expect("it was placed").clone()
    }
}

#[tokio::test(start_paused = true)]
async fn options_reach_the_exchange() {
    let mut harness = Harness::with_all_orders(json!({})).await;
    let answer = harness
        .submit_changed(|intent| {
            intent.order_type = OrderType::StopLossLimit;
            intent.options.trailing_delta_bps = Some(150);
            intent.options.self_trade_prevention = Some(SelfTradePrevention::ExpireBoth);
            intent.options.venue_strategy_id = Some(37);
            intent.options.venue_strategy_type = Some(1_000_001);
        })
        .await;
    let order = authorized_order(&answer);
    harness.until_status(order, &[Status::Open]).await;

    let placed = harness.at_exchange(order).await;
    let options = ["trailingDelta", "selfTradePreventionMode", "strategyId", "strategyType"]
        .map(|field| &placed[field]);
    assert_eq!(json!(options), json!([150, "EXPIRE_BOTH", 37, 1_000_001]));
}

/// A market buy for 1,000 USDT meets an offer at 50,000, and so buys 0.02.
#[tokio::test(start_paused = true)]
async fn order_by_amount_spends_the_amount() {
    let mut harness = Harness::with_all_orders(json!({})).await;
    harness.offer("BTCUSDT", "1", "50000").await;
    let answer = harness
        .submit_changed(|intent| {
            intent.order_type = OrderType::Market;
            intent.time_in_force = None;
            intent.price = None;
            intent.options.quote_quantity = Some(parse("1000"));
        })
        .await;

    harness.until_status(authorized_order(&answer), &[Status::Filled]).await;
    assert_eq!(harness.position("BTCUSDT").await, parse("0.02"));
}

/// The exchange rounds each amount up, and the answers lack the rounded amounts. The balances differ slightly
/// until the leader has read the trades, which must never become a finding.
#[tokio::test(start_paused = true)]
async fn rounded_amounts_leave_no_finding() {
    let mut harness = Harness::with_all_orders(json!({"quote_rounding": "up"})).await;
    harness.lose_events().await;
    for quantity in ["0.0123", "0.0457", "0.0789"] {
        let order = authorized_order(&harness.take_rounded(quantity).await);
        harness.until_status(order, &[Status::Filled]).await;
    }

    within(60, "the exchange's amounts are booked", async || {
        assert_eq!(harness.findings().await, [].into());
        let btc = harness.balances().await.of(&parse("BTC"));
        btc.expected() == btc.actual
    })
    .await;

    // No tolerance is left that could hide a difference.
    harness.deposit("BTC", "0.00000001").await;
    within(90, "the finding", async || harness.findings().await.len() == 1).await;
}
