//! Positions of a futures account: the opening, findings, forced orders, and margin figures.
//!
//! A finding limits its symbol to reducing orders until an operator accepts it.

use std::time::Duration;

use domain::Action;
use domain::orders::PositionSide::Both;
use domain::orders::external::ForcedCause;
use domain::trading::BlockCause;
use domain::trading::command::TradingAction;
use domain::trading::futures::books::FindingKind;
use domain::trading::futures::settings::PositionMode::OneWay;
use serde_json::json;
use testing::cluster::audit;
use tokio::time::sleep;
use venue::Adapter;

use super::harness::{SYMBOL, exit, futures_desk, futures_options};
use crate::harness::{Harness, cluster_with_slow_heartbeat, parse, refusal_reasons};
use crate::symbols::{symbol, within};

async fn accept_symbol_findings(harness: &Harness) {
    for id in harness.books().await.findings.into_keys() {
        harness
            .propose(Action::Trading(Box::new(TradingAction::AcceptFinding { id, audit: Box::new(audit()) })))
            .await;
    }
}

/// The account has bought 1 at 98 before the desk has it. The log must take that position over at its cost,
/// without a finding.
#[tokio::test(start_paused = true)]
async fn earlier_position_opens_at_entry_price() {
    let cluster = cluster_with_slow_heartbeat().await;
    let mut desk = futures_desk(OneWay, 5);
    (desk.accounts, desk.strategies) = Default::default();
    let harness =
        Harness::start(cluster, futures_options(OneWay, 5), json!({}), Adapter::BinanceUsdm, desk).await;
    harness.buy_futures_by_hand(SYMBOL).await;
    sleep(Duration::from_secs(15)).await;

    harness.configure(|desk| *desk = futures_desk(OneWay, 5)).await;
    harness.until_reconciled().await;
    sleep(Duration::from_secs(90)).await;

    let positions = harness.leading().await.local().desk().risk().positions(|_, _| true);
    assert_eq!(
        (positions[0].quantity, positions[0].value.map(|value| value.cost)),
        (parse("1"), Some(parse("98")))
    );
    assert_eq!((harness.symbol_findings().await, harness.findings().await), (vec![], [].into()));
}

/// Returns a desk that has just got an account with a half-filled order, so that its opening is provisional.
async fn opened_with_half_filled_order() -> Harness {
    let cluster = cluster_with_slow_heartbeat().await;
    let mut desk = futures_desk(OneWay, 5);
    (desk.accounts, desk.strategies) = Default::default();
    let harness =
        Harness::start(cluster, futures_options(OneWay, 5), json!({}), Adapter::BinanceUsdm, desk).await;

    let order = json!({"product": "futures", "symbol": SYMBOL, "side": "BUY", "type": "LIMIT", "timeInForce": "GTC", "quantity": "2", "price": "98"});
    let placed = harness.call_simulator("POST", "/orders", order).await;
    let fill =
        json!({"product": "futures", "symbol": SYMBOL, "order_id": placed["orderId"], "quantity": "1"});
    harness.call_simulator("POST", "/fill", fill).await;
    sleep(Duration::from_secs(15)).await;

    harness.configure(|desk| *desk = futures_desk(OneWay, 5)).await;
    harness.until_reconciled().await;
    harness
}

/// Both the opening position and the order show that fill, and it must count once.
#[tokio::test(start_paused = true)]
async fn earlier_fill_of_open_order_counts_once() {
    let harness = opened_with_half_filled_order().await;
    sleep(Duration::from_secs(120)).await;

    let position =
        harness.leading().await.local().trading().account_position(&parse("main"), &parse(SYMBOL), Both);
    assert_eq!(position, parse("1"));
    assert_eq!((harness.symbol_findings().await, harness.findings().await), (vec![], [].into()));
}

/// Only the balance shows the transfer. It must get its row, and not become a part of the opening.
#[tokio::test(start_paused = true)]
async fn income_during_opening_is_booked() {
    for delay_s in [8, 12, 16] {
        let harness = opened_with_half_filled_order().await;
        sleep(Duration::from_secs(delay_s)).await;
        let transfer = json!({"type": "TRANSFER", "amount": "-250.5", "events": false});
        harness.call_simulator("POST", "/futures/income", transfer).await;
        sleep(Duration::from_secs(90)).await;

        let transfers = harness.balances().await.of(&parse("USDT")).transfers;
        assert_eq!((transfers, harness.findings().await), (parse("-250.5"), [].into()), "after {delay_s} s");
    }
}

/// The position grows every second while queries lag by 10 s, so the exchange never shows the log's latest
/// quantity.
#[tokio::test(start_paused = true)]
async fn lagging_positions_are_no_finding() {
    let harness =
        Harness::futures(OneWay, json!({"memory_lag_ms": 10_000, "database_lag_ms": 10_000}), 5).await;
    for _ in 0..90 {
        harness.buy_futures_by_hand(SYMBOL).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!(harness.symbol_findings().await, []);
    }
    harness.assert_log_equals_ledger().await;
}

/// A trade by hand in one of 100 symbols has no event. The regular comparison sees the position, and must
/// read that symbol.
#[tokio::test(start_paused = true)]
async fn changed_position_has_its_symbol_read() {
    let harness = Harness::futures(OneWay, json!({}), 100).await;
    harness.lose_events().await;
    harness.buy_futures_by_hand(&symbol(90)).await;
    within(31, "the trade is found", async || {
        harness.futures_position(&symbol(90), Both).await == parse("1")
    })
    .await;
    harness.assert_log_equals_ledger().await;
    assert_eq!(harness.symbol_findings().await, []);
}

/// The exchange deleverages a position from 3 to 2, with neither an event nor a listed trade. The log keeps 3
/// until an operator accepts the finding.
#[tokio::test(start_paused = true)]
async fn lasting_difference_limits_symbol_until_accepted() {
    let mut harness = Harness::futures(OneWay, json!({"futures": {"forced_trades_listed": false}}), 5).await;
    harness.place_and_fill_with(|intent| intent.quantity = parse("3")).await;
    harness.lose_events().await;
    harness
        .call_simulator(
            "POST",
            "/futures/liquidate",
            json!({"symbol": SYMBOL, "kind": "adl", "quantity": "1"}),
        )
        .await;

    within(90, "the finding", async || {
        harness.restriction(SYMBOL).await == Some(BlockCause::PositionDifference)
    })
    .await;
    let [FindingKind::Position(Both, found)] = &harness.symbol_findings().await[..] else {
        panic!("one finding")
    };
    assert_eq!((found.difference.expected, found.difference.actual), (parse("3"), parse("2")));
    assert_eq!(harness.futures_position(SYMBOL, Both).await, parse("3"), "a position books no fill");

    // Also under the next leader the symbol takes an exit but no entry. Other symbols are free.
    harness.fail_over().await;
    assert_eq!(refusal_reasons(&harness.submit_with(|_| ()).await).len(), 1);
    harness.place_resting_with(exit).await;
    harness.place_resting_in(&symbol(4)).await;

    accept_symbol_findings(&harness).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(
        (harness.futures_position(SYMBOL, Both).await, harness.symbol_findings().await),
        (parse("2"), vec![])
    );
}

#[tokio::test(start_paused = true)]
async fn forced_order_limits_symbol_until_accepted() {
    for (kind, cause) in [("liquidation", ForcedCause::Liquidation), ("adl", ForcedCause::Adl)] {
        for fails_over in [false, true] {
            let mut harness = Harness::one_way_futures().await;
            harness.place_and_fill_with(|_| ()).await;
            harness.place_resting_with(exit).await;
            if fails_over {
                harness.kill_leader().await;
            }
            harness
                .call_simulator(
                    "POST",
                    "/futures/liquidate",
                    json!({"symbol": SYMBOL, "kind": kind, "price": "80"}),
                )
                .await;

            harness.assert_log_equals_ledger().await;
            let findings = harness.symbol_findings().await;
            assert!(
                matches!(&findings[..], [FindingKind::Forced { cause: found, .. }] if *found == cause),
                "{findings:?}"
            );
            assert_eq!(harness.restriction(SYMBOL).await, Some(BlockCause::Liquidation));

            accept_symbol_findings(&harness).await;
            sleep(Duration::from_secs(40)).await;
            harness.place_resting_with(|_| ()).await;
        }
    }
}

/// No node runs for 10 or for 100 days, with a trade on the last day. Only the longer gap exceeds the history
/// of trades that the exchange keeps, so only then can trades be lost.
#[tokio::test(start_paused = true)]
async fn only_gap_beyond_memory_is_finding() {
    for (days, is_lost) in [(10, false), (100, true)] {
        let mut harness = Harness::futures(OneWay, json!({}), 3).await;
        harness.place_and_fill_with(|_| ()).await;
        sleep(Duration::from_secs(15)).await;
        let killed = harness.kill_leader().await;
        harness.skip_time(Duration::from_secs((days - 1) * 86_400));
        harness.buy_futures_by_hand(SYMBOL).await;
        harness.skip_time(Duration::from_secs(86_400));
        harness.restart(killed).await;

        harness.assert_log_equals_ledger().await;
        let findings = harness.symbol_findings().await;
        assert_eq!(
            findings.iter().any(|kind| matches!(kind, FindingKind::TradesLost { .. })),
            is_lost,
            "{findings:?}"
        );
    }
}

/// An account without positions must not write margin figures to the log again. With a position they follow
/// the mark price.
#[tokio::test(start_paused = true)]
async fn margins_are_logged_only_with_positions() {
    let mut harness = Harness::one_way_futures().await;
    sleep(Duration::from_secs(1)).await;
    let idle = harness.books().await.margins;
    sleep(Duration::from_secs(70)).await;
    assert_eq!(harness.books().await.margins, idle);

    harness.place_and_fill_with(|_| ()).await;
    within(1, "the figures", async || !harness.books().await.margins.positions.is_empty()).await;
    sleep(Duration::from_secs(15)).await;
    harness.call_simulator("POST", "/futures/mark", json!({"symbol": SYMBOL, "price": "80"})).await;

    let value = async || harness.leading().await.local().desk().risk().positions(|_, _| true)[0].value;
    within(6, "the mark price", async || value().await.is_some_and(|value| value.price == parse("80"))).await;
    let mark = async || harness.books().await.margins.positions[&(parse(SYMBOL), Both)].mark_price;
    within(31, "the next figures", async || mark().await == parse("80")).await;
}
