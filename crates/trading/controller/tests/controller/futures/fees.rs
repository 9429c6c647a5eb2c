//! Fees that a futures account pays in BNB instead of its margin asset.

use std::time::Duration;

use domain::trading::Total;
use domain::trading::futures::settings::PositionMode::OneWay;
use serde_json::json;
use tokio::time::sleep;
use venue::Adapter;

use super::harness::{SYMBOL, futures_desk, futures_options};
use crate::harness::{Harness, cluster_with_slow_heartbeat, parse};
use crate::symbols::within;

/// Returns a harness whose account has 1 BNB for its fees. Its last symbol is BNBUSDT, at a price of 100.
async fn paying_in_bnb() -> Harness {
    let mut options = futures_options(OneWay, 5);
    let listed = &mut options.futures.symbols[4];
    let replaced = std::mem::replace(&mut listed.name, "BNBUSDT".into());
    listed.base = "BNB".into();

    let mut desk = futures_desk(OneWay, 5);
    let symbols = &mut desk.venues[0].symbols;
    let mut instrument = symbols.remove(&parse::<domain::Symbol>(&replaced)).expect("the desk has it");
    instrument.base = parse("BNB");
    symbols.insert(parse("BNBUSDT"), instrument);
    desk.strategies[0].limits.daily_loss_max = Some(parse("1000"));

    let cluster = cluster_with_slow_heartbeat().await;
    let harness = Harness::start(cluster, options, json!({}), Adapter::BinanceUsdm, desk).await;
    harness.until_reconciled().await;

    // Income has whole seconds, and counts only from the opening on.
    sleep(Duration::from_secs(2)).await;
    harness
        .call_simulator("POST", "/deposit", json!({"product": "futures", "asset": "BNB", "amount": "1"}))
        .await;
    harness.call_simulator("POST", "/futures/account", json!({"fee_burn": true})).await;
    harness
}

/// One fill has its event, and the other is read from the list of trades. Both wallets must agree with the
/// exchange. The profit of the day, which a loss limit counts, must be lower by the worth of the fees.
#[tokio::test(start_paused = true)]
async fn fees_in_bnb_keep_books_exact() {
    let mut harness = paying_in_bnb().await;
    harness.place_and_fill_with(|_| ()).await;
    let second = harness.place_resting_with(|_| ()).await;
    harness.lose_events().await;
    harness.fill_futures(second).await;
    harness.assert_log_equals_ledger().await;

    within(60, "the BNB agrees", async || {
        let bnb = harness.balances().await.of(&parse("BNB"));
        bnb.expected() == bnb.actual && !bnb.actual.is_zero()
    })
    .await;
    let balances = harness.balances().await;
    let fees = balances.of(&parse("BNB")).fees;
    assert!(fees > Total::ZERO && balances.of(&parse("USDT")).fees.is_zero(), "{balances:?}");

    within(60, "the fees count for the day", async || {
        let state = harness.leading().await.local();
        let trading = state.trading();
        let instrument = trading.configuration.instrument(&parse("sim"), &parse(SYMBOL)).expect("a symbol");
        let before_fees: Total =
            trading.figures().position_sums().values().map(|sums| sums.profit(parse("2"), instrument)).sum();
        trading
            .figures()
            .day_profits()
            .values()
            .any(|day| day.now == before_fees.minus(fees.times(parse("100"))))
    })
    .await;
    assert_eq!(harness.findings().await, [].into());
}
