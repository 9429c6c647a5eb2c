//! The greatest losses of a trading day, as the trades in the journal show them.
//!
//! A restore loses the prices at which the cluster has valued its positions, but the price of each restored
//! trade was the market's. Suppose that a bot has bought 2 at 100, and sold 1 at 80. It had lost 40 then,
//! however far the market has risen since.
//!
//! Between its trades a symbol keeps its last price, and a fee in a third asset has its present one. Trades
//! by hand are left out.

use std::collections::BTreeMap;

use crate::trading::counters::NotionalKey;
use crate::trading::journal::entry::PositionChange;
use crate::trading::journal::{Entry, Kind, Movement, Trade};
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;
use crate::{AccountId, Decimal, Symbol};

/// Returns the greatest loss of each limit at the trades that a restore or a recovery has brought back.
/// `entries` are those of the trading day, in the order of their numbers.
pub fn restored_losses(trading: &Trading, entries: &[Entry]) -> BTreeMap<NotionalKey, Total> {
    let mut day = Replay::at_start(trading, entries);
    let mut by_time = Vec::from_iter(entries);
    by_time.sort_by_key(|entry| entry.at_ms());

    // A correction and the entry that it reverses have the same time, so a loss is taken only after both.
    let mut losses = BTreeMap::new();
    for moment in by_time.chunk_by(|first, second| first.at_ms() == second.at_ms()) {
        moment.iter().for_each(|entry| day.add(entry));
        if !moment.iter().any(|entry| is_restored_trade(trading, entry)) {
            continue;
        }

        for (key, profit) in day.profits.iter().filter(|(_, profit)| **profit < Total::ZERO) {
            let loss: &mut Total = losses.entry(key.clone()).or_default();
            *loss = profit.negated().max(*loss);
        }
    }
    losses
}

/// Returns whether a trade was made before a restore, and booked after it.
fn is_restored_trade(trading: &Trading, entry: &Entry) -> bool {
    let mut restores =
        trading.journal.books.get(&entry.account).into_iter().flat_map(|it| it.restores.values());
    matches!(entry.movement, Movement::Trade(_))
        && restores.any(|restore| entry.number > restore.last_number && entry.at_ms() <= restore.wall_ms)
}

/// The positions and the profits at one time of the day.
struct Replay<'a> {
    trading: &'a Trading,
    /// The position to which an operator has given the rest of each restored one.
    assignees: BTreeMap<PositionKey, PositionKey>,
    quantities: BTreeMap<PositionKey, Total>,
    prices: BTreeMap<(AccountId, Symbol), Decimal>,
    profits: BTreeMap<NotionalKey, Total>,
}

impl<'a> Replay<'a> {
    /// Takes the day's entries out of the present positions.
    fn at_start(trading: &'a Trading, entries: &[Entry]) -> Self {
        let mut day = Self {
            trading,
            assignees: assignees(trading, entries),
            quantities: BTreeMap::new(),
            prices: BTreeMap::new(),
            profits: BTreeMap::new(),
        };

        for (position, lot) in trading.journal.books.values().flat_map(|books| &books.lots) {
            day.change_quantity(position, lot.quantity);
        }
        for (position, quantity) in entries.iter().filter_map(|entry| change_of(trading, entry)) {
            day.change_quantity(position, quantity.negated());
        }
        day
    }

    fn add(&mut self, entry: &Entry) {
        match &entry.movement {
            Movement::Closing(closing) => {
                for (symbol, price) in &closing.prices {
                    self.set_price(&entry.account, symbol, *price);
                }
            }
            Movement::Trade(booked) => self.add_price_and_fee(&booked.trade),
            Movement::Payment(booked) => {
                if let Some(position) = &booked.position {
                    self.add_profit(position, booked.payment.amount());
                }
            }
            Movement::Position(_) | Movement::Balance(_) => {}
        }

        if let Some((position, quantity)) = change_of(self.trading, entry) {
            self.change_quantity(position, quantity);
        }
    }

    fn add_price_and_fee(&mut self, trade: &Trade) {
        let (position, price) = (trade.position(), trade.change.execution.price);
        let configuration = &self.trading.configuration;
        let Some(instrument) = configuration.instrument_of(&position.account, &position.symbol) else {
            return;
        };

        // A quantity that is booked without its fills has only an estimated price.
        if trade.change.fill.is_some() {
            self.set_price(&position.account, &position.symbol, price);
        }

        match trade.change.fee() {
            Some((asset, fee)) if *asset == instrument.quote => self.add_profit(position, fee.negated()),
            Some((asset, fee)) if Some(asset) == instrument.held_asset() => {
                self.add_profit(position, fee.times(price).negated());
            }
            Some((asset, fee)) => {
                let rate = self.trading.last_rate(&position.account, asset, &instrument.quote);
                self.add_profit(position, fee.times(rate.unwrap_or_default()).negated());
            }
            None => {}
        }
    }

    /// Values the positions in a symbol anew. Its first price changes no profit.
    fn set_price(&mut self, account: &AccountId, symbol: &Symbol, price: Decimal) {
        let Some(instrument) = self.trading.configuration.instrument_of(account, symbol) else { return };
        let price = instrument.unit_price(price);
        let Some(before) = self.prices.insert((account.clone(), symbol.clone()), price) else { return };

        let rows = PositionKey::rows_in(&self.quantities, account, symbol);
        let changes = Vec::from_iter(
            rows.map(|(key, held)| (key.clone(), held.times(price).minus(held.times(before)))),
        );
        for (position, change) in changes {
            self.add_profit(&position, change);
        }
    }

    fn change_quantity(&mut self, position: &PositionKey, change: Total) {
        let position = self.assignees.get(position).unwrap_or(position);
        let quantity = self.quantities.entry(position.clone()).or_default();
        *quantity = quantity.plus(change);
    }

    fn add_profit(&mut self, position: &PositionKey, change: Total) {
        let position = self.assignees.get(position).unwrap_or(position);
        let instrument = self.trading.configuration.instrument_of(&position.account, &position.symbol);
        let Some(instrument) = instrument.filter(|_| position.holder != Holder::ByHand) else { return };

        for key in NotionalKey::all(position, &instrument.quote) {
            let profit = self.profits.entry(key).or_default();
            *profit = profit.plus(change);
        }
    }
}

/// Returns the position whose quantity an entry changes, and by how much.
fn change_of<'a>(trading: &Trading, entry: &'a Entry) -> Option<(&'a PositionKey, Total)> {
    match &entry.movement {
        Movement::Trade(booked) => {
            let position = booked.trade.position();
            let instrument = trading.configuration.instrument_of(&position.account, &position.symbol)?;
            Some((position, booked.trade.change.bought_after_fee(instrument)))
        }
        Movement::Position(change) => Some((&change.position, change.effect.quantity)),
        Movement::Payment(_) | Movement::Balance(_) | Movement::Closing(_) => None,
    }
}

/// Returns the strategy's position that has got the rest of each restored one. An assignment has an entry for
/// its source, and then one for its target.
fn assignees(trading: &Trading, entries: &[Entry]) -> BTreeMap<PositionKey, PositionKey> {
    let assigned = Vec::from_iter(entries.iter().filter_map(|entry| match &entry.movement {
        Movement::Position(PositionChange { kind: Kind::Assignment, position, .. }) => Some(position),
        _ => None,
    }));
    let is_unassigned = |position: &PositionKey| {
        trading
            .journal
            .books
            .get(&position.account)
            .is_some_and(|books| books.unassigned.contains_key(position))
    };

    let mut assignees = BTreeMap::new();
    for pair in assigned.windows(2) {
        let (source, target) = (pair[0], pair[1]);
        if target.holder.strategy().is_some()
            && *source == target.held_by(Holder::Restored)
            && !is_unassigned(source)
        {
            assignees.insert(source.clone(), target.clone());
        }
    }
    assignees
}
