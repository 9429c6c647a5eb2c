//! Journals fills and payments, and takes them out of the suspense that stood for them.

use std::collections::BTreeMap;

use super::writing::book;
use crate::desk::DeskMut;
use crate::limits::SAME_TRADE_MS;
use crate::orders::{FillKey, Order, PositionSide};
use crate::trading::execution::ExecutionChange;
use crate::trading::journal::entry::{BalanceChange, BookedPayment, BookedTrade, PositionChange};
use crate::trading::journal::lot::{Effect, Lot};
use crate::trading::journal::row::Unit;
use crate::trading::journal::{Kind, Movement, Payment, Trade};
use crate::trading::venue::Instrument;
use crate::trading::{PositionKey, Total};
use crate::{AccountId, Asset};

const MINUTE_MS: i64 = 60_000;

/// Journals the `changes` between two versions of an order, which have counted already.
pub(crate) fn book_fills(
    desk: &mut DeskMut<'_>,
    before: Option<&Order>,
    after: &Order,
    changes: Vec<ExecutionChange>,
) {
    if changes.is_empty() || !desk.trading.journal.books.contains_key(after.account()) {
        return;
    }

    let now_ms = desk.clock.wall_ms().unwrap_or_default();
    let trades = changes.into_iter().map(|change| {
        let version = before.filter(|_| change.is_undone).unwrap_or(after);
        let venue_ms = time_of_fill(version, change.fill.as_ref()).unwrap_or(now_ms);
        Trade { venue_ms, change, order: Some(after.id) }
    });
    for trade in without_repetitions(trades.collect()) {
        book_trade(desk, trade);
    }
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

/// Journals a trade that has counted already. One in a symbol outside the desk moves no known asset, and gets
/// no entry.
pub(crate) fn book_trade(desk: &mut DeskMut<'_>, trade: Trade) {
    let configuration = desk.trading.configuration.clone();
    let position = trade.position().clone();
    let Some(instrument) = configuration.instrument_of(&position.account, &position.symbol) else { return };
    let Some(books) = desk.trading.journal.books.get_mut(&position.account) else { return };

    if position.holder.strategy().is_none() {
        let traded_ms = books.unassigned.entry(position.clone()).or_insert(trade.venue_ms);
        *traded_ms = trade.venue_ms.max(*traded_ms);
    }

    let lot = books.lots.get(&position).copied().unwrap_or_default();
    let effect = effect_of(&trade.change, lot, instrument);
    let base = instrument.held_asset().cloned();
    let booked = BookedTrade { trade, base, quote: instrument.quote.clone(), effect };

    let replaced = replaced_contracts(desk, &booked, instrument);
    book_in_place_of_suspense(desk, &position.account, Movement::Trade(booked));
    if let Some(change) = replaced {
        desk.trading.change_position(
            change.position.clone(),
            change.effect.quantity,
            Some(change.price),
            None,
        );
        book(desk, &position.account, Movement::Position(change));
    }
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

/// Returns the effect of a trade on its lot. A fee in the base asset makes the quantity smaller.
fn effect_of(change: &ExecutionChange, lot: Lot, instrument: &Instrument) -> Effect {
    let base_fee = change.fee().filter(|(asset, _)| Some(*asset) == instrument.held_asset());
    let quantity = change.bought().minus(base_fee.map_or(Total::ZERO, |(_, fee)| fee));
    let price = instrument.unit_price(change.execution.price);

    let is_reversal = change.is_undone != change.is_bust;
    let effect = if is_reversal { lot.reverse(quantity, price) } else { lot.trade(quantity, price) };

    // A futures exchange books the profit itself, and its figure is the one in the wallet.
    match change.realized_profit {
        Some(_) => Effect { realized: change.quote_change(), ..effect },
        None => effect,
    }
}

/// Books a movement. Each amount of it that an accepted finding has stood for leaves the suspense.
fn book_in_place_of_suspense(desk: &mut DeskMut<'_>, account: &AccountId, movement: Movement) {
    let Some(books) = desk.trading.journal.books.get(account) else { return };

    let mut replaced: BTreeMap<Asset, (i64, Total)> = BTreeMap::new();
    for row in movement.rows() {
        if let Unit::Asset(asset) = row.unit
            && let Some(accepted) = books.accepted_balances.get(asset)
            && movement.at_ms() <= accepted.covers_ms
        {
            let (_, amount) = replaced.entry(asset.clone()).or_insert((accepted.at_ms, Total::ZERO));
            *amount = amount.minus(row.amount);
        }
    }
    book(desk, account, movement);

    for (asset, (venue_ms, amount)) in replaced {
        if let Some(balances) = desk.trading.balances.get_mut(account) {
            balances.change(&asset, |balance| balance.adjustments = balance.adjustments.plus(amount));
        }
        book(
            desk,
            account,
            Movement::Balance(BalanceChange { venue_ms, kind: Kind::Suspense, asset, amount }),
        );
    }
}

/// Returns the change that takes a trade's contracts out of the suspense, if an accepted finding of their
/// position has stood for them.
fn replaced_contracts(
    desk: &DeskMut<'_>,
    booked: &BookedTrade,
    instrument: &Instrument,
) -> Option<PositionChange> {
    let BookedTrade { trade, effect, .. } = booked;
    let position = trade.position();
    let books = desk.trading.journal.books.get(&position.account)?;
    let accepted = books.accepted_positions.get(position).filter(|it| trade.venue_ms <= it.covers_ms)?;

    // The finding was booked at the mark price. At that price the profit of the real trade remains.
    let price = accepted.price;
    let lot = books.lots.get(position).copied().unwrap_or_default().plus(*effect);
    let effect = lot.reverse(effect.quantity.negated(), instrument.unit_price(price));
    Some(PositionChange {
        venue_ms: accepted.at_ms,
        kind: Kind::Suspense,
        position: position.clone(),
        base: None,
        price,
        effect: Effect { realized: Total::ZERO, ..effect },
    })
}
