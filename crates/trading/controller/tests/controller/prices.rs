//! The market price that limits on orders use.
//!
//! The leader records prices in the log only while a limit or a position needs them. BTCUSDT opens at 60,000.
//! A *collar* refuses a limit price that is too far from the market price.

use std::time::Duration;

use controller::NoteKind;
use domain::orders::Status;
use domain::orders::command::OrderAction;
use domain::orders::reason::{PriceSource, Reason};
use domain::trading::account::AccountMode;
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::limits::Limits;
use domain::trading::{BlockCause, LimitKey, MarketPrice, Owner, Phase};
use domain::{Action, Answer};
use serde_json::{Value, json};
use testing::cluster::Cluster;
use testing::desk::audit;
use tokio::time::{Instant, sleep};
use venue::Adapter;
use venue_sim::Options;
use venue_sim::identity::ACCOUNTS;

use crate::harness::{Harness, authorized_order, draft, parse, refusal_reasons};
use crate::symbols::within;

/// A collar of 5 %, and no other limit.
const COLLAR: Limits = Limits {
    price_collar_bps: Some(500),
    quantity_max: None,
    notional_max: None,
    position_max: None,
    open_orders_max: None,
    message_rate: None,
    daily_notional_max: None,
    duplicate_window_ms: None,
    daily_loss_max: None,
    limit_exits: None,
    long_only: None,
};

/// Returns the price in the log.
async fn recorded(harness: &Harness) -> Option<MarketPrice> {
    let replica = harness.cluster.replica(harness.cluster.leader().await);
    replica.local().trading().to_records().market_prices.0.values().next().copied()
}

/// Waits until the log has this price for BTCUSDT, and returns the time that took.
async fn until_recorded(harness: &Harness, price: &str) -> Duration {
    let begun = Instant::now();
    while recorded(harness).await.map(|market| market.price) != Some(parse(price)) {
        assert!(begun.elapsed() < Duration::from_secs(20), "{:?} is recorded", recorded(harness).await);
        sleep(Duration::from_millis(50)).await;
    }
    begun.elapsed()
}

/// Makes others trade at this price at the exchange.
async fn trade_at(harness: &Harness, price: &str) {
    trade_in(harness, "BTCUSDT", price).await;
}

async fn trade_in(harness: &Harness, symbol: &str, price: &str) {
    let account = ACCOUNTS[1].account;
    let order = json!({"account": account, "symbol": symbol, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.01", "price": price});
    let placed = harness.call_simulator("POST", "/orders", order).await;
    let fill = json!({"account": account, "symbol": symbol, "order_id": placed["orderId"]});
    harness.call_simulator("POST", "/fill", fill).await;
}

/// Sets the answer to all requests for prices from now on.
pub(crate) async fn answer_prices(harness: &Harness, act: &Value) {
    let of_prices = json!({"path": "/api/v3/ticker/price"});
    let fault = json!({"on": "request", "match": of_prices, "count": null, "do": act});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
}

/// Submits a limit order at this price.
async fn order_at(harness: &mut Harness, price: &str) -> Answer {
    let mut action = harness.submission();
    let Action::Order(order) = &mut action else { panic!("it submits") };
    let OrderAction::Submit(submit) = &mut **order else { panic!("it submits") };
    submit.intent.price = Some(parse(price));
    harness.propose(action).await
}

#[tokio::test(start_paused = true)]
async fn collar_follows_the_market() {
    let mut harness = Harness::open().await;
    harness.configure(|draft| draft.accounts[0].limits = COLLAR).await;
    until_recorded(&harness, "60000").await;
    let order = authorized_order(&order_at(&mut harness, "60000").await);
    harness.until_status(order, &[Status::Open]).await;
    harness.fill(order).await;
    harness.until_status(order, &[Status::Filled]).await;

    trade_at(&harness, "66000").await;

    // Prices are read every 5 s. The collar then begins at 95 % of 66,000, which is 62,700.
    assert!(until_recorded(&harness, "66000").await < Duration::from_secs(6));
    authorized_order(&order_at(&mut harness, "66000").await);
    let reasons = refusal_reasons(&order_at(&mut harness, "60000").await);
    let [Reason::Collar { allowed, reference, .. }] = reasons[..] else { panic!("{reasons:?}") };
    assert_eq!(
        (allowed, reference.price, reference.source),
        (parse("62700"), parse("66000"), PriceSource::Venue)
    );

    // A new leader has the price from the log.
    harness.kill_leader().await;
    harness.until_reconciled().await;
    authorized_order(&order_at(&mut harness, "66000").await);
}

#[tokio::test(start_paused = true)]
async fn new_account_opens_with_its_price() {
    let mut desk = draft(1);
    desk.accounts[0].limits = COLLAR;
    let cluster = Cluster::founded(3).await;
    let mut harness =
        Harness::start(cluster, Options::default(), json!({}), Adapter::BinanceSpot, desk).await;

    harness.until_reconciled().await;
    assert_eq!(recorded(&harness).await.map(|market| market.price), Some(parse("60000")));
    authorized_order(&order_at(&mut harness, "60000").await);
}

#[tokio::test(start_paused = true)]
async fn price_is_recorded_for_direct_accounts() {
    let harness = Harness::open().await;
    harness
        .configure(|draft| {
            let account = &mut draft.accounts[0];
            (account.mode, account.reconciliation, account.limits) = (AccountMode::Direct, false, COLLAR);
        })
        .await;
    until_recorded(&harness, "60000").await;
    trade_at(&harness, "66000").await;
    until_recorded(&harness, "66000").await;
}

#[tokio::test(start_paused = true)]
async fn small_price_moves_are_not_recorded() {
    let harness = Harness::open().await;
    harness.configure(|draft| draft.accounts[0].limits = COLLAR).await;
    until_recorded(&harness, "60000").await;
    let first = recorded(&harness).await;
    trade_at(&harness, "60200").await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(recorded(&harness).await, first, "less than a tenth of the collar");
}

#[tokio::test(start_paused = true)]
async fn no_price_is_recorded_without_limits() {
    let harness = Harness::open().await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(recorded(&harness).await, None);
}

/// Requests for prices fail while the market moves. Trading must go on with the old price, whose age a
/// refusal shows, and the circuit breaker must stay closed.
#[tokio::test(start_paused = true)]
async fn last_price_counts_during_outage() {
    let mut harness = Harness::open().await;
    harness.configure(|draft| draft.accounts[0].limits = COLLAR).await;
    until_recorded(&harness, "60000").await;
    answer_prices(&harness, &json!({"answer": {"status": 503, "executed": false}})).await;
    trade_at(&harness, "66000").await;
    sleep(Duration::from_secs(40)).await;
    assert!(
        matches!(harness.breaker_phase().await, None | Some(Phase::Closed)),
        "{:?}",
        harness.breaker_phase().await
    );
    authorized_order(&order_at(&mut harness, "60000").await);
    let reasons = refusal_reasons(&order_at(&mut harness, "66000").await);
    let [Reason::Collar { reference, .. }] = reasons[..] else { panic!("{reasons:?}") };
    assert_eq!(reference.price, parse("60000"));
    assert!(reference.age_ms.is_some_and(|age_ms| age_ms >= 40_000), "{reference:?}");
}

/// A request for prices meets a ban of 60 s. No further request may be sent until it ends.
#[tokio::test(start_paused = true)]
async fn ban_stops_price_requests() {
    let harness = Harness::open().await;
    let ban = json!({"answer": {"signal": "banned", "retry_after_s": 60, "executed": false}});
    answer_prices(&harness, &ban).await;
    harness.configure(|draft| draft.accounts[0].limits = COLLAR).await;
    harness.until_phase(Phase::Banned).await;
    // These requests were in flight when the ban began.
    let under_way = harness.requests_while_banned().await;
    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    sleep(Duration::from_secs(50)).await;
    assert_eq!((harness.requests_while_banned().await, recorded(&harness).await), (under_way, None));
    sleep(Duration::from_secs(15)).await;
    until_recorded(&harness, "60000").await;
}

/// Gives the strategy a position out of the holdings.
pub(crate) async fn hold(harness: &Harness, symbol: &str, quantity: &str) {
    let adjustment = Adjustment {
        account: parse("main"),
        symbol: parse(symbol),
        position_side: Default::default(),
        from: None,
        to: Some(parse("maker")),
        quantity: parse(quantity),
        price: None,
    };
    harness
        .propose(Action::Trading(Box::new(TradingAction::AdjustPosition {
            adjustment,
            key: None,
            audit: audit(),
        })))
        .await;
}

/// The position of 0.1 BTC falls from 60,000 to 59,400, and so loses 60 USDT. The one in ETH rises from
/// 3,000, and gains 60. Both prices must be recorded together, or the account would count a loss of the day
/// that it never had.
#[tokio::test(start_paused = true)]
async fn hedge_has_no_loss_between_symbols() {
    // A price is normally recorded only if it has moved by more than a tolerance. In the second case ETH
    // moves by only 0.02 %, which is less.
    for (quantity, price) in [("1", "3060"), ("100", "3000.6")] {
        let harness = Harness::with_symbols(2).await;
        trade_in(&harness, "ETHUSDT", "3000").await;
        hold(&harness, "BTCUSDT", "0.1").await;
        hold(&harness, "ETHUSDT", quantity).await;
        within(10, "both prices", async || {
            harness.leading().await.local().trading().to_records().market_prices.0.len() == 2
        })
        .await;

        trade_at(&harness, "59400").await;
        trade_in(&harness, "ETHUSDT", price).await;
        until_recorded(&harness, "59400").await;

        let account = LimitKey { owner: Owner::Account(parse("main")), symbol: None };
        let of_symbol = LimitKey { symbol: Some(parse("BTCUSDT")), ..account.clone() };
        let state = harness.leading().await.local();
        let losses = [account, of_symbol].map(|limit| state.trading().day_loss(&limit, &parse("USDT")));
        assert_eq!(losses, [parse("0"), parse("60")], "{quantity} ETH");
    }
}

/// Requests for prices fail or hang. `tenure status` must warn of that after 10 s, but only if a limit
/// depends on them.
#[tokio::test(start_paused = true)]
async fn limit_without_prices_is_a_problem() {
    let fails = json!({"answer": {"status": 503, "executed": false}});
    let hangs = json!({"hang": {"ms": 60_000, "executed": false}});
    let loss = Limits { daily_loss_max: Some(parse("1000")), ..Limits::default() };

    for (limits, fault, is_problem) in
        [(COLLAR, &fails, true), (loss, &hangs, true), (Limits::default(), &fails, false)]
    {
        let harness = Harness::open().await;
        harness.configure(|draft| draft.strategies[0].limits = limits).await;
        hold(&harness, "BTCUSDT", "0.1").await;
        until_recorded(&harness, "60000").await;

        answer_prices(&harness, fault).await;
        // The next reading is due after 5 s, and counts as missing 4.5 s later.
        sleep(Duration::from_secs(9)).await;
        assert_eq!(harness.note_text(NoteKind::NoPrices).await, None);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(harness.note_text(NoteKind::NoPrices).await.is_some(), is_problem, "{fault}");

        harness.call_simulator("DELETE", "/faults", Value::Null).await;
        within(15, "prices return", async || harness.note_text(NoteKind::NoPrices).await.is_none()).await;
    }
}

/// A new leader has no reading either, and must not let entries pass until it misses one itself.
#[tokio::test(start_paused = true)]
async fn blind_loss_limit_refuses_entries() {
    let mut harness = Harness::open().await;
    harness.configure(|draft| draft.strategies[0].limits.daily_loss_max = Some(parse("1000"))).await;
    hold(&harness, "BTCUSDT", "0.1").await;
    until_recorded(&harness, "60000").await;
    let is_blind = |answer: Answer| matches!(&refusal_reasons(&answer)[..], [Reason::Closed(block)] if block.cause == BlockCause::NoPrice);

    answer_prices(&harness, &json!({"answer": {"status": 503, "executed": false}})).await;
    within(11, "the problem", async || harness.note_text(NoteKind::NoPrices).await.is_some()).await;
    assert!(is_blind(order_at(&mut harness, "59000").await));

    harness.kill_leader().await;
    harness.until_reconciled().await;
    assert!(is_blind(order_at(&mut harness, "59001").await));

    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    within(5, "a reading", async || harness.leading().await.local().trading().controls().gaps().is_empty())
        .await;
    authorized_order(&order_at(&mut harness, "59002").await);
}
