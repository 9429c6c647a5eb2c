//! The rules of the verification, one test each.

use std::collections::BTreeSet;
use std::time::Duration;

use controller::limits::VERIFY_INTERVAL_MS;
use domain::trading::command::{Adjustment, TradingAction, TradingAnswer};
use domain::trading::futures::settings::PositionMode;
use domain::trading::journal::progress::Progress;
use domain::trading::journal::{List, Movement};
use domain::trading::{Holder, Total, Unassigned};
use domain::{Action, Serial};
use serde_json::json;
use testing::cluster::audit;
use tokio::time::sleep;

use super::{SYMBOL, corrections};
use crate::harness::{Harness, parse};
use crate::symbols::within;

/// Returns a Spot desk whose bot has bought 1.
async fn with_one_trade() -> Harness {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.buy_spot(SYMBOL, "1").await;
    harness
}

impl Harness {
    async fn progress(&self) -> Progress {
        self.journal_books().await.lists[&List::Trades(parse(SYMBOL))].clone()
    }

    async fn accept(&self, id: Serial) {
        let accept = TradingAction::AcceptFinding { id, audit: Box::new(audit()) };
        self.propose(Action::Trading(Box::new(accept))).await;
    }

    async fn quantities_by_holder(&self) -> Vec<(Holder, Total)> {
        self.journal_books().await.lots.into_iter().map(|(key, lot)| (key.holder, lot.quantity)).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn fill_reported_twice_has_one_entry() {
    let harness = with_one_trade().await;
    harness.run_verification().await;

    assert_eq!(harness.journaled_trades().await.len(), 1);
    harness.judge_books("").await;
}

/// The two faults cancel each other, so no total differs, and nobody asks for a run.
#[tokio::test(start_paused = true)]
async fn routine_pass_finds_hidden_faults() {
    let mut harness = with_one_trade().await;
    harness.buy_spot(SYMBOL, "1").await;
    let trades = harness.journaled_trades().await;
    harness.misbook(vec![trades[0].reversed(), trades[1].clone()]).await;

    sleep(Duration::from_millis(VERIFY_INTERVAL_MS as u64)).await;
    within(60, "the pass", async || harness.progress().await.waiting_ms.is_none()).await;
    harness.judge_books("").await;
    assert_eq!(harness.quantities_by_holder().await, [(Holder::Strategy(parse("maker")), parse("1.998"))]);
}

#[tokio::test(start_paused = true)]
async fn difference_is_repaired_before_a_finding() {
    let harness = with_one_trade().await;
    harness.misbook(harness.journaled_trades().await).await;

    within(60, "the correction", async || {
        assert_eq!(harness.findings().await, [].into());
        harness.journaled_trades().await.len() == 3
    })
    .await;
    harness.judge_books("").await;
}

#[tokio::test(start_paused = true)]
async fn correction_from_old_entries_is_refused() {
    let mut harness = with_one_trade().await;
    let trades = harness.journaled_trades().await;
    let read_at = harness.leading().await.local().serial();
    harness.buy_spot(SYMBOL, "1").await;

    let answer = harness.command_journal(corrections(vec![trades[0].reversed()], read_at, i64::MAX)).await;
    assert_eq!(answer, TradingAnswer::Stale);
    assert_eq!(harness.journaled_trades().await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn reversed_loss_leaves_the_low() {
    let harness = with_one_trade().await;
    let greatest_loss = async || {
        let state = harness.leading().await.local();
        state.trading().figures().day_profits().values().map(|day| day.loss()).max().unwrap_or_default()
    };

    // The constant wall clock of the nodes decides the trading day.
    let mut costly = harness.journaled_trades().await.remove(0);
    costly.venue_ms = testing::node::WALL_MS;
    costly.change.execution.price = parse("600");
    harness.misbook(vec![costly.clone()]).await;
    assert!(greatest_loss().await > parse("400"));

    harness.misbook(vec![costly.reversed()]).await;
    assert!(greatest_loss().await < parse("5"), "{}", greatest_loss().await);
}

#[tokio::test(start_paused = true)]
async fn reset_exchange_reverses_nothing() {
    let harness = with_one_trade().await;
    sleep(Duration::from_secs(20)).await;
    harness.call_simulator("POST", "/wipe", json!({"restart_ids": true})).await;
    harness.lose_events().await;
    harness.fill_by_hand("BUY", "2").await;
    harness.run_verification().await;

    let expected = [(Holder::ByHand, parse("1.998")), (Holder::Strategy(parse("maker")), parse("0.999"))];
    assert_eq!(harness.quantities_by_holder().await, expected);

    let doubt = harness.progress().await.doubt.expect("the first trade is not listed");
    assert!(doubt.has_unlisted && harness.journal_books().await.verified_ms() == Some(doubt.from_ms));
    harness.accept(doubt.id).await;
    harness.run_verification().await;
    assert_eq!(harness.progress().await.doubt, None);
    assert_eq!(harness.quantities_by_holder().await, expected);
}

/// The second trade after the reset lies beyond the cursor, so the fast path reads it. It has the order id of
/// the bot's old order.
#[tokio::test(start_paused = true)]
async fn old_order_gets_no_trade_after_reset() {
    for side in ["BUY", "SELL"] {
        let harness = with_one_trade().await;
        let old_order = harness.journaled_trades().await[0].order;
        sleep(Duration::from_secs(20)).await;

        harness.call_simulator("POST", "/wipe", json!({"restart_ids": true})).await;
        harness.lose_events().await;
        let order = harness.place_by_hand(side, "0.5").await;
        for _ in 0..2 {
            let part = json!({"symbol": SYMBOL, "order_id": order, "quantity": "0.25"});
            harness.in_market("/fill", part).await;
        }
        harness.run_verification().await;

        let trades = harness.journaled_trades().await;
        let of_old_order = trades.iter().filter(|trade| trade.order == old_order);
        assert_eq!((trades.len(), of_old_order.count()), (3, 1), "{side}: {trades:?}");
    }
}

/// A trade comes seconds after the last fill of the bot's order with its order id, and has a new id of its
/// own. Only its quantity shows that it is another order's.
#[tokio::test(start_paused = true)]
async fn filled_order_takes_no_further_trade() {
    let harness = with_one_trade().await;
    let old_order = harness.journaled_trades().await[0].order;
    sleep(Duration::from_secs(3)).await;

    harness.call_simulator("POST", "/wipe", json!({"restart_ids": true})).await;
    harness.lose_events().await;
    let with_old_id = harness.place_by_hand("BUY", "0.5").await;
    harness.fill_by_hand("SELL", "0.2").await;
    harness.in_market("/fill", json!({"symbol": SYMBOL, "order_id": with_old_id})).await;
    harness.run_verification().await;

    let trades = harness.journaled_trades().await;
    let of_old_order = trades.iter().filter(|trade| trade.order == old_order);
    assert_eq!((trades.len(), of_old_order.count()), (3, 1), "{trades:?}");
}

/// The first trade after the reset has both ids and all amounts of the bot's. Whichever path reads it first,
/// the other must not book it again.
#[tokio::test(start_paused = true)]
async fn repeated_ids_are_booked_once() {
    let harness = with_one_trade().await;
    sleep(Duration::from_secs(20)).await;

    harness.call_simulator("POST", "/wipe", json!({"restart_ids": true})).await;
    harness.lose_events().await;
    harness.fill_by_hand("BUY", "1").await;
    harness.run_verification().await;

    // Only an order in the log keeps the fast path from a trade.
    let trades = harness.journaled_trades().await;
    let orders = BTreeSet::from_iter(trades.iter().filter_map(|trade| trade.order));
    assert_eq!((trades.len(), orders.len()), (2, 2), "{trades:?}");
}

/// A new leader reads the trade before its order, and only that shows when it was created.
#[tokio::test(start_paused = true)]
async fn forgotten_order_gets_no_trade_after_reset() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.place_resting_in(SYMBOL).await;
    sleep(Duration::from_secs(20)).await;

    harness.call_simulator("POST", "/wipe", json!({"restart_ids": true})).await;
    harness.lose_events().await;
    harness.fill_by_hand("BUY", "0.1").await;
    harness.kill_leader().await;
    harness.run_verification().await;

    assert_eq!(harness.quantities_by_holder().await, [(Holder::ByHand, parse("0.0999"))]);
}

/// A correction opens a position at its own price, which is not that of the strategy's position.
#[tokio::test(start_paused = true)]
async fn adjustment_makes_no_profit() {
    let harness = with_one_trade().await;
    let mut by_hand = harness.journaled_trades().await.remove(0);
    by_hand.change.execution.key.holder = Holder::ByHand;
    by_hand.change.execution.price = parse("50");
    harness.misbook(vec![by_hand]).await;

    let adjustment = Adjustment {
        account: parse("main"),
        symbol: parse(SYMBOL),
        position_side: Default::default(),
        from: Some(Unassigned::ByHand),
        to: Some(parse("maker")),
        quantity: parse("0.5"),
        price: None,
    };
    let adjust = TradingAction::AdjustPosition { adjustment, key: None, audit: Box::new(audit()) };
    harness.propose(Action::Trading(Box::new(adjust))).await;

    // What the strategy pays for the quantity, the trades by hand receive.
    let paid = harness.movements().await.into_iter().filter_map(|movement| match movement {
        Movement::Position(change) => Some(change.effect.cost.minus(change.effect.realized)),
        _ => None,
    });
    let paid = Vec::from_iter(paid);
    assert!(matches!(paid[..], [first, second] if first == second.negated()), "{paid:?}");
}

#[tokio::test(start_paused = true)]
async fn real_rows_replace_accepted_findings() {
    let spot = Harness::with_slow_heartbeat(json!({}), 5).await;
    let futures = Harness::futures(PositionMode::OneWay, json!({}), 5).await;
    for harness in [spot, futures] {
        harness.lose_events().await;
        harness.damage_lists_of_trades(None).await;
        harness.fill_by_hand("BUY", "2").await;

        // The exchange's row stays unreadable, so the totals differ until an operator accepts that.
        harness.run_verification().await;
        assert!(harness.progress().await.doubt.is_some_and(|doubt| doubt.has_unreadable));
        harness.accept_findings().await;
        let futures = harness.leading().await.local().trading().books().futures_of(&parse("main")).cloned();
        for id in futures.unwrap_or_default().findings.into_keys() {
            harness.accept(id).await;
        }
        within(5, "the suspense", async || !harness.journal_books().await.suspense.is_empty()).await;

        harness.clear_faults().await;
        harness.run_verification().await;
        harness.judge_books("").await;
    }
}

#[tokio::test(start_paused = true)]
async fn accepted_doubt_is_read_next_day() {
    let harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.lose_events().await;
    harness.damage_lists_of_trades(None).await;
    harness.fill_by_hand("BUY", "2").await;
    harness.run_verification().await;
    harness.accept_findings().await;

    sleep(Duration::from_secs(180)).await;
    harness.run_verification().await;
    harness.accept(harness.progress().await.doubt.expect("the row cannot be read").id).await;
    harness.clear_faults().await;

    harness.skip_time(Duration::from_secs(86_400));
    within(300, "the pass", async || harness.progress().await.unread_ms.is_none()).await;
    harness.judge_books("").await;
}

#[tokio::test(start_paused = true)]
async fn lost_file_leaves_later_rows_verified() {
    let mut harness = with_one_trade().await;
    harness.lose_history().await;
    sleep(Duration::from_secs(60)).await;
    harness.buy_spot(SYMBOL, "1").await;
    let traded_ms = harness.progress().await.latest_ms;
    harness.run_verification().await;

    let progress = harness.progress().await;
    assert!(progress.doubt.is_some_and(|doubt| doubt.has_lost && doubt.to_ms < traded_ms), "{progress:?}");
    assert!(progress.to_ms > traded_ms, "{progress:?}");
    assert_eq!(harness.quantities_by_holder().await, [(Holder::Strategy(parse("maker")), parse("1.998"))]);
}

#[tokio::test(start_paused = true)]
async fn busy_symbol_is_verified_by_pages() {
    let harness = Harness::with_slow_heartbeat(json!({"orders_per_10_seconds": 100_000}), 5).await;
    for _ in 0..1_100 {
        harness.fill_by_hand("BUY", "0.1").await;
        sleep(Duration::from_millis(40)).await;
    }
    let trades = harness.journaled_trades().await;
    harness.misbook(vec![trades[3].reversed(), trades[1_000].reversed(), trades[1_090].clone()]).await;

    harness.run_verification().await;
    harness.judge_books("").await;
}
