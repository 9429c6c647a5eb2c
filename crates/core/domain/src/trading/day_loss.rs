//! The loss of the trading day, as `daily_loss_max` counts it.
//!
//! Suppose that a bot has reached its limit, and a restore loses its trades. If several strategies may trade
//! their symbol, nobody knows whose they were. So their loss counts against each of these candidates until an
//! operator assigns them, or else the restore would open the limit again.
//!
//! A restore must not invent a loss either. The backup has a position that its bot may have sold since, and
//! that seems to lose when the market falls. So it sets no low of the day until its trades are read. From
//! then on a low leaves out the false loss, and the assignment takes that back.

use std::collections::{BTreeMap, BTreeSet};

use crate::trading::command::Adjustment;
use crate::trading::configuration::{Configuration, Day};
use crate::trading::counters::NotionalKey;
use crate::trading::exposure::update_or_remove;
use crate::trading::journal::lot::Lot;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, LimitKey, Owner, PositionKey};
use crate::trading::switch::SwitchResult;
use crate::trading::total::Total;
use crate::{Asset, StrategyId};

impl Trading {
    /// Returns the greatest loss of the day that a limit counts in a quote asset.
    pub fn day_loss(&self, limit: &LimitKey, quote: &Asset) -> Total {
        let key = NotionalKey { limit: limit.clone(), quote: quote.clone() };
        let mut day = self.profits.today.get(&key).copied().unwrap_or_default();

        let restored = restored_losses(self).filter(|(other, _)| *other == key);
        day.now = day.now.plus(restored.map(|(_, profit)| profit).sum());
        day.loss()
    }

    /// Records the present profit of the day as its lowest, for each of these keys where it is a new low and
    /// not in doubt.
    pub(crate) fn keep_lowest(&mut self, keys: impl IntoIterator<Item = NotionalKey>) {
        let in_doubt = limits_in_doubt(self);
        let false_losses = false_losses(self);
        for key in keys.into_iter().filter(|key| !in_doubt.contains(key)) {
            if let Some(day) = self.profits.today.get_mut(&key) {
                let false_loss = false_losses.get(&key).copied().unwrap_or_default();
                day.lowest = day.lowest.min(day.now.plus(false_loss));
            }
        }
    }

    /// Records that a limit has had this loss at some time of a day, unless that day has ended.
    pub(crate) fn record_loss(&mut self, key: NotionalKey, day: Day, loss: Total) -> SwitchResult {
        let lowest = self.profits.today.get(&key).map_or(Total::ZERO, |profit| profit.lowest);
        if day != self.counters.day || loss.negated() >= lowest {
            return SwitchResult::Unchanged;
        }

        self.profits.today.entry(key).or_default().lowest = loss.negated();
        SwitchResult::Changed
    }

    /// Gives the day's losses of each strategy that a change of the desk has renamed to its new name. A gain
    /// stays behind, because it must not make room under the limits of another strategy.
    pub(crate) fn pass_losses_to_successors(&mut self, before: &Configuration) {
        for (key, old) in self.profits.today.clone() {
            let Owner::Strategy(id) = &key.limit.owner else { continue };
            for successor in successors(before, &self.configuration, id) {
                let limit = LimitKey { owner: Owner::Strategy(successor), symbol: key.limit.symbol.clone() };
                let new =
                    self.profits.today.entry(NotionalKey { limit, quote: key.quote.clone() }).or_default();
                new.now = new.now.min(old.now);
                new.lowest = new.lowest.min(old.lowest);
            }
        }
    }

    /// Takes the loss back that a strategy seems to have made on the part of its position that restored
    /// trades had closed. They have gained the same amount. Must run before the adjustment moves them.
    pub(crate) fn take_back_false_loss(&mut self, adjustment: &Adjustment) {
        let Some((source, target)) = adjustment.restored_to_strategy() else { return };
        let gain = self.false_loss(&source, self.lot(&source), adjustment.quantity.into(), &target);
        if gain > Total::ZERO {
            self.move_day_profit(&source, &target, gain);
        }
    }

    /// Returns the loss that a strategy's position seems to have made on the part that a `quantity` of
    /// restored trades had closed. `lot` gives their price.
    pub(crate) fn false_loss(
        &self,
        restored: &PositionKey,
        lot: Lot,
        quantity: Total,
        position: &PositionKey,
    ) -> Total {
        let instrument = self.configuration.instrument_of(&restored.account, &restored.symbol);
        let price = instrument.zip(self.valued_at(restored)).map(|(it, price)| it.unit_price(price));
        let Some((average, price)) = lot.average().zip(price) else { return Total::ZERO };

        let closed = closing_part(quantity, self.quantity(position));
        closed.times(price).minus(closed.times(average)).max(Total::ZERO)
    }

    fn lot(&self, position: &PositionKey) -> Lot {
        let books = self.journal.books.get(&position.account);
        books.and_then(|books| books.lots.get(position)).copied().unwrap_or_default()
    }

    /// Moves a part of today's profit from unassigned trades to the limits of a strategy. Those of the
    /// account have counted it already.
    pub(crate) fn move_day_profit(&mut self, source: &PositionKey, target: &PositionKey, profit: Total) {
        if let Some(unassigned) = self.profits.unassigned_today.get_mut(source) {
            *unassigned = unassigned.minus(profit);
        }

        for key in limits_of_strategy(self, target) {
            let day = self.profits.today.entry(key).or_default();
            day.now = day.now.plus(profit);
        }
    }
}

/// Returns the strategies that a change of the desk adds in the place of one that it removes: those with its
/// lease, or else those that may trade one of its symbols on one of its accounts.
pub fn successors(before: &Configuration, after: &Configuration, id: &StrategyId) -> Vec<StrategyId> {
    let Some(removed) = before.strategy(id).filter(|_| after.strategy(id).is_none()) else {
        return Vec::new();
    };

    let mut added = Vec::from_iter(after.strategies().filter(|new| before.strategy(&new.id).is_none()));
    if added.iter().any(|new| new.lease == removed.lease) {
        added.retain(|new| new.lease == removed.lease);
    } else {
        added.retain(|new| {
            let shares_symbol =
                removed.symbols.is_empty() || removed.symbols.iter().any(|it| new.may_trade(it));
            shares_symbol && !new.accounts.is_disjoint(&removed.accounts)
        });
    }
    added.into_iter().map(|new| new.id.clone()).collect()
}

/// Returns the limits whose `daily_loss_max` is exceeded today, each with that value.
pub fn exceeded(trading: &Trading) -> impl Iterator<Item = (NotionalKey, Total)> {
    let mut keys = BTreeSet::from_iter(restored_losses(trading).map(|(key, _)| key));
    keys.extend(trading.profits.today.keys().cloned());

    keys.into_iter().filter_map(|key| {
        let allowed = trading.configuration.limits(&key.limit)?.daily_loss_max?.into();
        (trading.day_loss(&key.limit, &key.quote) > allowed).then_some((key, allowed))
    })
}

/// Counts something that has happened at `at_ms`. If that was an earlier trading day, it leaves the limits of
/// today as they are.
pub(crate) fn count_in_its_day(trading: &mut Trading, at_ms: i64, count: impl FnOnce(&mut Trading)) {
    if trading.configuration.day_at(at_ms) >= trading.counters.day {
        return count(trading);
    }

    let today = trading.profits.today.clone();
    let unassigned_today = trading.profits.unassigned_today.clone();
    let unpriced_fees = trading.profits.unpriced_fees.clone();
    let notionals = trading.counters.notionals.clone();
    count(trading);

    trading.profits.today = today;
    trading.profits.unpriced_fees = unpriced_fees;
    trading.counters.notionals = notionals;

    // A position that has just got its first trade is followed from now on.
    for (position, profit) in &mut trading.profits.unassigned_today {
        *profit = unassigned_today.get(position).copied().unwrap_or_default();
    }
}

/// Returns the limits of a strategy that count one of its positions.
pub(crate) fn limits_of_strategy(trading: &Trading, position: &PositionKey) -> Vec<NotionalKey> {
    let is_of_strategy = |key: &NotionalKey| matches!(key.limit.owner, Owner::Strategy(_));
    limits_of(trading, position).filter(is_of_strategy).collect()
}

fn limits_of(trading: &Trading, position: &PositionKey) -> impl Iterator<Item = NotionalKey> {
    let instrument = trading.configuration.instrument_of(&position.account, &position.symbol);
    instrument.into_iter().flat_map(|instrument| NotionalKey::all(position, &instrument.quote))
}

/// Returns today's profit of each restored position that has lost, once for each limit of each candidate.
fn restored_losses(trading: &Trading) -> impl Iterator<Item = (NotionalKey, Total)> {
    let mut losses = Vec::new();
    for (restored, candidate) in restored_with_candidates(trading) {
        let profit = trading.profits.unassigned_today[restored];
        if profit < Total::ZERO {
            losses.extend(limits_of_strategy(trading, &candidate).into_iter().map(|key| (key, profit)));
        }
    }
    losses.into_iter()
}

/// Returns the limits that count a position whose trades since the backup are not read yet.
fn limits_in_doubt(trading: &Trading) -> BTreeSet<NotionalKey> {
    if !trading.switches.is_recovering {
        return BTreeSet::new();
    }

    let unread = trading.position_keys().filter(|position| {
        trading.journal.books.contains_key(&position.account)
            && trading.is_unread_since_recovery(&position.account, &position.symbol)
    });
    unread.flat_map(|position| limits_of(trading, position)).collect()
}

/// Returns the part of each limit's loss that is false if restored trades were those of its strategy.
fn false_losses(trading: &Trading) -> BTreeMap<NotionalKey, Total> {
    let mut losses: BTreeMap<NotionalKey, Total> = BTreeMap::new();
    for (restored, candidate) in restored_with_candidates(trading) {
        let lot = trading.lot(restored);
        let loss = trading.false_loss(restored, lot, lot.quantity, &candidate);
        for key in limits_of_strategy(trading, &candidate) {
            update_or_remove(&mut losses, key, |sum| sum.plus(loss));
        }
    }
    losses
}

/// Returns each position of restored trades, together with that of each of its candidates.
fn restored_with_candidates(trading: &Trading) -> impl Iterator<Item = (&PositionKey, PositionKey)> {
    let restored = trading.profits.unassigned_today.keys().filter(|key| key.holder == Holder::Restored);
    restored.flat_map(|restored| {
        let candidates = trading.configuration.candidates(&restored.account, &restored.symbol);
        candidates.map(move |candidate| (restored, restored.held_by(Holder::Strategy(candidate.clone()))))
    })
}

/// Returns the part of a traded quantity that reduces a position.
fn closing_part(traded: Total, position: Total) -> Total {
    let to_flat = position.negated();
    traded.clamp(to_flat.min(Total::ZERO), to_flat.max(Total::ZERO))
}
