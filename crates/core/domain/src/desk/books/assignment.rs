//! Gives the unassigned trades of a position to a strategy: their open quantity at its average cost, and the
//! fees and the profit of those that are closed again.
//!
//! A bot that has bought and sold after a backup has no quantity to adjust, and its loss would belong to
//! nobody. For the same reason an adjustment that gives a strategy the last of a restored position takes the
//! closed trades along.
//!
//! If several bots have traded the symbol, an assignment names orders. Each of their trades is then reversed,
//! and booked again for the strategy.

use planted::Bug;

use crate::desk::journal::{self, Cause, Recount};
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, kill_switch, order_store};
use crate::orders::Side;
use crate::trading::command::{Adjustment, TradingAnswer};
use crate::trading::day_loss::{count_in_its_day, limits_of_strategy};
use crate::trading::journal::command::{Assignment, Selection};
use crate::trading::journal::entry::PositionChange;
use crate::trading::journal::lot::Effect;
use crate::trading::journal::{Kind, List, Movement, Trade};
use crate::trading::profit::PositionSums;
use crate::trading::venue::Instrument;
use crate::trading::{Holder, PositionKey, SwitchResult, Total, Trading, Unassigned};
use crate::{AccountId, Audit, Refusal, StrategyId};

/// Applies an assignment. Answers [`TradingAnswer::Unknown`] if the desk lacks its names, and
/// [`TradingAnswer::Stale`] if the position has no unassigned trades, or if the selected ones may have
/// changed.
pub(super) fn assign(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    Assignment { symbol, position_side, from, to, selection }: Assignment,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    let configuration = desk.trading.configuration.clone();
    let instrument = configuration.instrument_of(account, &symbol);
    let Some(instrument) = instrument.filter(|_| configuration.strategy(&to).is_some()) else {
        return Ok(TradingAnswer::Unknown);
    };

    let source = PositionKey { account: account.clone(), symbol, position_side, holder: from.into() };
    let target = source.held_by(Holder::Strategy(to.clone()));
    let books = &desk.trading.journal.books[account];
    let Some(&traded_ms) = books.unassigned.get(&source) else { return Ok(TradingAnswer::Stale) };

    // The owner of a trade is only a label, so the entries belong to the time of the last trade.
    let at_ms = traded_ms.max(books.opened_ms);
    if selection.as_ref().is_some_and(|selection| is_outdated(desk, &source, selection)) {
        return Ok(TradingAnswer::Stale);
    }
    desk.audit(audit)?;

    let held = desk.trading.held(&target);
    if let Some(selection) = selection {
        move_trades(desk, (&source, &target), instrument, selection);
    } else {
        move_open_quantity(desk, &source, (from, to), instrument, at_ms);
        move_closed_trades(desk, (&source, &target), instrument, at_ms);
        if from == Unassigned::ByHand {
            desk.trading.forget_sales_by_hand(&source);
        }
    }

    kill_switch::note_adopted_stops(desk, &target);
    if desk.trading.held(&target) < held {
        protection::on(desk, Event::PositionLowered { position: &target, is_assignment: true });
    }
    for position in [&source, &target] {
        order_store::follow_position(desk, position);
    }
    protection::on(desk, Event::Assigned(&source));
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
}

/// Gives the strategy of an adjustment the closed trades of the restored position that it has emptied.
pub(super) fn follow_adjustment(desk: &mut DeskMut<'_>, adjustment: &Adjustment) {
    let Some((source, target)) = adjustment.restored_to_strategy() else { return };
    let Some(books) = desk.trading.journal.books.get(&source.account) else { return };
    let Some(&traded_ms) = books.unassigned.get(&source) else { return };
    if !desk.trading.quantity(&source).is_zero() {
        return;
    }

    let at_ms = traded_ms.max(books.opened_ms);
    let configuration = desk.trading.configuration.clone();
    let Some(instrument) = configuration.instrument_of(&source.account, &source.symbol) else { return };

    // The quantity gets its entries first, while the source still has the price at which it has moved.
    journal_quantity(desk, adjustment, at_ms);
    move_closed_trades(desk, (&source, &target), instrument, at_ms);
}

/// Returns whether the selected trades may no longer be those of the position.
fn is_outdated(desk: &DeskMut<'_>, source: &PositionKey, Selection { read_at, trades }: &Selection) -> bool {
    let Some(last) = trades.last() else { return true };
    let list = List::Trades(source.symbol.clone());
    trades.iter().any(|trade| trade.position() != source)
        || journal::has_changed_since(desk, &source.account, &list, *read_at, last.venue_ms)
}

/// Reverses the selected trades, and books them again for a strategy.
fn move_trades(
    desk: &mut DeskMut<'_>,
    (source, target): (&PositionKey, &PositionKey),
    instrument: &Instrument,
    selection: Selection,
) {
    let level = desk.clock.level;
    let trading = &mut **desk.trading;
    let day_before = trading.profits.today.clone();

    let lot = selection.lot(instrument);
    let is_restored = source.holder == Holder::Restored;
    let false_loss =
        if is_restored { trading.false_loss(source, lot, lot.quantity, target) } else { Total::ZERO };

    // At two different prices the move itself would make a profit.
    if let Some(price) = trading.valued_at(source) {
        let first_sums = PositionSums::at(price, trading.counters.position(target));
        trading.profits.sums.entry(target.clone()).or_insert(first_sums);
    }

    let reversals = selection.trades.iter().rev().map(Trade::reversed);
    let assigned = selection.trades.iter().map(|trade| trade.clone().held_by(target.holder.clone()));
    let entries = Vec::from_iter(reversals.chain(assigned));
    for entry in &entries {
        count_in_its_day(trading, entry.venue_ms, |trading| trading.count_execution(&entry.change, level));
    }

    if source.holder == Holder::ByHand {
        let sales = selection.trades.iter().filter(|trade| trade.change.execution.side == Side::Sell);
        trading.resolve_doubt(target, sales.map(|sale| sale.change.bought().negated()).sum());
    }

    // A gain must not make room under the strategy's limits.
    let limits = limits_of_strategy(trading, target);
    for key in &limits {
        let before = day_before.get(key).map_or(Total::ZERO, |day| day.now);
        if let Some(day) = trading.profits.today.get_mut(key) {
            day.now = day.now.min(before.plus(false_loss));
        }
    }

    journal::book_trades(desk, entries);
    desk.trading.keep_lowest(limits);
    forget_if_empty(desk.trading, source);
}

/// Ends the wait for an assignment once the last trade of a position has left it.
fn forget_if_empty(trading: &mut Trading, source: &PositionKey) {
    let is_empty = |sums: &PositionSums| *sums == PositionSums::at(sums.price, Total::ZERO);
    if !trading.counters.position(source).is_zero() || !trading.profits.sums.get(source).is_none_or(is_empty)
    {
        return;
    }

    trading.profits.sums.remove(source);
    trading.profits.unassigned_today.remove(source);
    if let Some(books) = trading.journal.books.get_mut(&source.account) {
        books.unassigned.remove(source);
    }
}

/// Moves the open quantity of a position at its average price.
fn move_open_quantity(
    desk: &mut DeskMut<'_>,
    source: &PositionKey,
    (from, to): (Unassigned, StrategyId),
    instrument: &Instrument,
    at_ms: i64,
) {
    let lot = desk.trading.journal.books[&source.account].lots.get(source);
    let Some((lot, price)) = lot.zip(desk.trading.average_price(source)) else { return };
    let target = source.held_by(Holder::Strategy(to.clone()));
    let adjustment = &Adjustment {
        account: source.account.clone(),
        symbol: source.symbol.clone(),
        position_side: source.position_side,
        from: Some(from),
        to: Some(to),
        quantity: lot.quantity.decimal(),
        price: Some(price),
    };

    let profit_of_both =
        |desk: &DeskMut<'_>| profit_of(desk, source, instrument).plus(profit_of(desk, &target, instrument));
    let before = profit_of_both(desk);

    let now_ms = desk.clock.wall_ms().unwrap_or_default();
    let market_price = desk.trading.market_price(&adjustment.account, &adjustment.symbol, now_ms);
    desk.trading.adjust(adjustment, market_price, desk.clock.level);
    journal_quantity(desk, adjustment, at_ms);

    // A sale that was taken for one of the holdings had no profit so far. Its coins have gained or lost for
    // the strategy since then, although they were gone.
    let uncovered = profit_of_both(desk).minus(before);
    if desk.trading.configuration.day_at(at_ms) >= desk.trading.counters.day {
        let today = desk.trading.profits.unassigned_today.entry(source.clone()).or_default();
        *today = today.plus(uncovered);
    }
}

/// Journals the quantity that an adjustment has just moved.
fn journal_quantity(desk: &mut DeskMut<'_>, adjustment: &Adjustment, at_ms: i64) {
    let cause = Cause::of_adjustment(desk.view(), adjustment, at_ms);
    Recount::begin(desk.view(), cause).expect("an account has books only with a journal").end(desk);
}

/// Adds the sums of a flat position to those of another, and journals the profit that moves with them.
fn move_closed_trades(
    desk: &mut DeskMut<'_>,
    (source, target): (&PositionKey, &PositionKey),
    instrument: &Instrument,
    at_ms: i64,
) {
    charge_loss(desk.trading, source, target);

    let profit = profit_of(desk, source, instrument);
    let trading = &mut **desk.trading;
    if let Some(books) = trading.journal.books.get_mut(&source.account) {
        books.unassigned.remove(source);
    }
    let Some(moved) = trading.profits.sums.remove(source) else { return };

    // The counters have a position before its fees, so a flat one still has those in its base asset.
    let before_fees = trading.counters.position(source);
    let first_sums = PositionSums::at(moved.price, trading.counters.position(target));
    trading.counters.adjust(source.clone(), before_fees.negated());
    trading.counters.adjust(target.clone(), before_fees);

    let sums = trading.profits.sums.entry(target.clone()).or_insert(first_sums);
    if !planted::is_active(Bug::AssignedWithoutCost) {
        sums.cost = sums.cost.plus(moved.cost);
    }
    sums.income = sums.income.plus(moved.income);
    for (asset, fee) in &moved.fees {
        sums.add_fee(asset, *fee);
    }

    for (position, realized) in [(source, profit.negated()), (target, profit)] {
        let change = PositionChange {
            venue_ms: at_ms,
            kind: Kind::Assignment,
            position: position.clone(),
            base: instrument.held_asset().cloned(),
            price: moved.price,
            effect: Effect { realized, ..Effect::default() },
        };
        journal::book(desk, &source.account, Movement::Position(change));
    }
}

/// Counts today's profit of assigned trades in the day of their strategy, if it is a loss. A gain must not
/// make room under the strategy's limits.
fn charge_loss(trading: &mut Trading, source: &PositionKey, target: &PositionKey) {
    let profit = trading.profits.unassigned_today.remove(source).unwrap_or_default();
    if profit < Total::ZERO {
        trading.move_day_profit(source, target, profit);
    }
    trading.keep_lowest(limits_of_strategy(trading, target));
}

fn profit_of(desk: &DeskMut<'_>, position: &PositionKey, instrument: &Instrument) -> Total {
    let sums = desk.trading.profits.sums.get(position);
    sums.map_or(Total::ZERO, |sums| sums.profit(desk.trading.counters.position(position), instrument))
}
