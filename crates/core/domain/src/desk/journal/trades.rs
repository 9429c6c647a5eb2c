//! Journals fills, payments and transfers.

use std::collections::BTreeMap;

use planted::Sabotage;

use super::contracts::shift_contracts;
use super::suspense::{book_in_place_of_suspense, books_of};
use crate::desk::{DeskMut, DeskView, protection};
use crate::limits::SAME_TRADE_MS;
use crate::orders::{FillKey, Order, PositionSide, Side};
use crate::trading::balance::Transfer;
use crate::trading::day_loss::count_in_its_day;
use crate::trading::execution::ExecutionChange;
use crate::trading::journal::entry::{BalanceChange, BookedPayment, BookedTrade};
use crate::trading::journal::lot::Effect;
use crate::trading::journal::{Kind, Movement, Payment, Trade};
use crate::trading::venue::Instrument;
use crate::trading::{Market, PositionKey};
use crate::{AccountId, level};

const MINUTE_MS: i64 = 60_000;

/// Counts and journals the `changes` between two versions of an order. Returns the position that has got
/// them, if it is not that of the order.
pub(crate) fn count_fills(
    desk: &mut DeskMut<'_>,
    before: Option<&Order>,
    after: &Order,
    changes: Vec<ExecutionChange>,
) -> Option<PositionKey> {
    let level = desk.clock.level;
    let now_ms = desk.clock.wall_ms().unwrap_or_default();
    let version_of = |change: &ExecutionChange| before.filter(|_| change.is_undone).unwrap_or(after);
    let time_of =
        |change: &ExecutionChange| time_of_fill(version_of(change), change.fill.as_ref()).unwrap_or(now_ms);
    let traded_ms = |change: &ExecutionChange| {
        let evidence = version_of(change).evidence();
        let fill = change.fill.as_ref().and_then(|key| evidence.fills.get(key));
        fill.and_then(|fill| evidence.traded_ms(fill)).unwrap_or_else(|| time_of(change))
    };

    if changes.is_empty() || !desk.trading.journal.books.contains_key(after.account()) {
        changes.iter().for_each(|change| desk.trading.count_execution(change, level));
        desk.trading.follow_sales_by_hand(
            changes.iter().map(|change| (change, traded_ms(change))),
            desk.orders,
            level,
            desk.clock.serial,
        );
        return None;
    }

    let is_restored = after.restored_id().is_some();
    let returned = is_restored.then(|| desk.trading.configuration.returned(&after.position_key())).flatten();
    let receiver = returned.or_else(|| moved_position(desk.view(), after));

    // The opening positions of a futures account have the earlier fills of an order that was open then.
    let balances = desk.trading.balances.get(after.account()).filter(|_| after.market == Market::Linear);
    let opened_ms = balances.filter(|_| after.is_external()).map_or(i64::MIN, |balances| balances.opened_ms);

    let mut trades = Vec::new();
    for mut change in changes.into_iter().flat_map(sabotaged) {
        let venue_ms = time_of(&change);
        if venue_ms < opened_ms {
            continue;
        }
        if let Some(position) = &receiver {
            change.execution.key = position.clone();
        }

        // A restore can bring back the trades of earlier days, whose gains must not make room today.
        let counts_at_ms = if is_restored { venue_ms } else { i64::MAX };
        count_in_its_day(desk.trading, counts_at_ms, |trading| trading.count_execution(&change, level));
        trades.push(Trade { venue_ms, change, order: Some(after.id) });
    }

    book_trades_made_at(desk, without_repetitions(trades), |trade| traded_ms(&trade.change));
    receiver
}

/// Returns the open position of another strategy into which that of an order has moved, as after a renaming.
/// On futures every order acts on that position, and on Spot a stop that covers it does. A fill that finds no
/// such position stays under the old name, where it is a problem: no bot knows of it.
fn moved_position(desk: DeskView<'_>, order: &Order) -> Option<PositionKey> {
    let strategy = order.acting_strategy()?;
    let is_entry = order.side() == Some(Side::Buy) && desk.clock.level >= level::OWN_COINS;
    if order.market == Market::Spot && (is_entry || !order.may_be_stop_loss()) {
        return None;
    }

    let present = protection::current_holder(desk, order.position_key());
    let has_moved = present.holder.strategy().is_some_and(|holder| holder != strategy);
    (has_moved && !desk.trading.held(&present).is_zero()).then_some(present)
}

/// Returns the change as it is. Only a checker gets another result, which the verification must repair.
fn sabotaged(mut change: ExecutionChange) -> impl Iterator<Item = ExecutionChange> {
    let sabotage = change.fill.as_ref().and_then(|key| Sabotage::of(key.trade.as_str()));
    if sabotage == Some(Sabotage::WrongSide) {
        change.execution.side = change.execution.side.opposite();
    }

    let times = match sabotage {
        Some(Sabotage::Drop) => 0,
        Some(Sabotage::Double) => 2,
        Some(Sabotage::WrongSide) | None => 1,
    };
    std::iter::repeat_n(change, times)
}

/// Returns the time at which the journal has a fill of an order, or without a key the quantity that is booked
/// in the place of fills. The answer to a new order has no time for each fill, so that of the order counts
/// until a report has one.
pub fn time_of_fill(order: &Order, key: Option<&FillKey>) -> Option<i64> {
    let evidence = order.evidence();
    match key {
        Some(key) => evidence.fills.get(key)?.venue_ms.or(order.submitted_ms()).or(evidence.venue_ms),
        None => evidence.venue_ms.or(order.submitted_ms()),
    }
}

/// Drops each fill that is taken back and added again with the same amounts. Most fills are reported twice,
/// and the second report only adds details.
fn without_repetitions(trades: Vec<Trade>) -> impl Iterator<Item = Trade> {
    // Periods begin at whole minutes, so a more exact time matters only if it is in another one.
    let is_repetition = |old: &Trade, new: &Trade| {
        old.cancels(new)
            && old.venue_ms.abs_diff(new.venue_ms) <= SAME_TRADE_MS
            && old.venue_ms.div_euclid(MINUTE_MS) == new.venue_ms.div_euclid(MINUTE_MS)
    };

    let (undone, mut added): (Vec<_>, Vec<_>) = trades.into_iter().partition(|trade| trade.change.is_undone);
    let mut undone = BTreeMap::from_iter(undone.into_iter().map(|trade| (trade.change.fill.clone(), trade)));
    added.retain(|new| {
        let is_repeated = undone.get(&new.change.fill).is_some_and(|old| is_repetition(old, new));
        if is_repeated {
            undone.remove(&new.change.fill);
        }
        !is_repeated
    });
    undone.into_values().chain(added)
}

/// Journals trades that have counted already.
pub(crate) fn book_trades(desk: &mut DeskMut<'_>, trades: impl IntoIterator<Item = Trade>) {
    book_trades_made_at(desk, trades, |trade| trade.venue_ms);
}

/// Does the same. `traded_ms` decides whether a trade came before a sale by hand, and can be more exact than
/// its time in the journal.
///
/// A stand-in is taken back after the fills that replace it, if it would reduce its position. Otherwise the
/// position could cross zero for a moment, and realise a profit that no trade has made.
fn book_trades_made_at(
    desk: &mut DeskMut<'_>,
    trades: impl IntoIterator<Item = Trade>,
    traded_ms: impl Fn(&Trade) -> i64,
) {
    let must_wait = |trade: &Trade| {
        let books = desk.trading.journal.books.get(&trade.position().account);
        let lot = books.and_then(|books| books.lots.get(trade.position()));
        let takes_back_stand_in = trade.change.is_undone && trade.change.fill.is_none();
        takes_back_stand_in && lot.is_some_and(|lot| lot.is_reduced_by(trade.change.bought()))
    };

    let mut trades = Vec::from_iter(trades);
    trades.sort_by_key(must_wait);

    let level = desk.clock.level;
    desk.trading.follow_sales_by_hand(
        trades.iter().map(|trade| (&trade.change, traded_ms(trade))),
        desk.orders,
        level,
        desk.clock.serial,
    );
    trades.into_iter().for_each(|trade| book_trade(desk, trade));
}

/// A trade in a symbol outside the desk moves no known asset, and gets no entry.
fn book_trade(desk: &mut DeskMut<'_>, trade: Trade) {
    let configuration = desk.trading.configuration.clone();
    let position = trade.position().clone();
    let Some(instrument) = configuration.instrument_of(&position.account, &position.symbol) else { return };
    let Some(books) = desk.trading.journal.books.get_mut(&position.account) else { return };

    if position.holder.strategy().is_none() {
        let traded_ms = books.unassigned.entry(position.clone()).or_insert(trade.venue_ms);
        *traded_ms = trade.venue_ms.max(*traded_ms);
    }

    if let Some(order) = trade.order.filter(|_| trade.change.fill.is_none()) {
        books.note_stand_in(order, trade.change.bought());
    }

    let effect = effect_of(desk, &trade, instrument);
    let base = instrument.held_asset().cloned();
    let booked = BookedTrade { trade, base, quote: instrument.quote.clone(), effect };

    book_in_place_of_suspense(desk, &position.account, Movement::Trade(booked));
}

/// Journals a payment that has counted already, for the profit of `position`. The exchange names no leg of a
/// hedge, so while both are open the entry names none either.
pub(crate) fn book_payment(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    payment: Payment,
    position: Option<PositionKey>,
) {
    let position = position.map(|position| {
        let leg = |position_side| PositionKey { position_side, ..position.clone() };
        let is_open = |side| !desk.trading.quantity(&leg(side)).is_zero();
        let is_hedged = is_open(PositionSide::Long) && is_open(PositionSide::Short);
        leg(if is_hedged { PositionSide::Both } else { position.position_side })
    });
    book_in_place_of_suspense(desk, account, Movement::Payment(BookedPayment { payment, position }));
}

/// Journals a transfer that has counted already.
pub(crate) fn book_transfer(desk: &mut DeskMut<'_>, account: &AccountId, transfer: Transfer) {
    let Transfer { venue_ms, asset, amount } = transfer;
    let change = BalanceChange { venue_ms, kind: Kind::Transfer, asset, amount };
    book_in_place_of_suspense(desk, account, Movement::Balance(change));
}

/// Returns the effect of a trade on its lot.
fn effect_of(desk: &mut DeskMut<'_>, trade: &Trade, instrument: &Instrument) -> Effect {
    let (position, change) = (trade.position(), &trade.change);
    let quantity = change.bought_after_fee(instrument);
    let price = instrument.unit_price(change.execution.price);

    // A futures exchange books the profit itself, and so decides how much of the cost a trade takes out. With
    // its figure the cost does not depend on the order in which the trades arrive.
    if change.market == Market::Linear {
        let realized = change.quote_change();
        let cost = quantity.times(price).plus(realized);
        return Effect { realized, ..shift_contracts(desk, position, trade.venue_ms, (quantity, cost)) };
    }

    let lot = books_of(desk, &position.account).lots.get(position).copied().unwrap_or_default();
    let is_reversal = change.is_undone != change.is_bust;
    if is_reversal { lot.reverse(quantity, price) } else { lot.trade(quantity, price) }
}
