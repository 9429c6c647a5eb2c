//! The loss of the trading day, as `daily_loss_max` counts it.
//!
//! Suppose that a bot has reached its limit, and a restore loses its trades. If several strategies may trade
//! their symbol, nobody knows whose they were. So their loss counts against each of these candidates until an
//! operator assigns them, or else the restore would open the limit again.
//!
//! A restore must not invent a loss either. The backup has a position that its bot may have sold since, and
//! that seems to lose when the market falls. So it sets no low of the day until its trades are read and
//! assigned, and the assignment takes the false loss back.

use std::collections::BTreeSet;

use crate::Asset;
use crate::trading::command::Adjustment;
use crate::trading::counters::NotionalKey;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, LimitKey, Owner, PositionKey};
use crate::trading::total::Total;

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
        for key in keys.into_iter().filter(|key| !in_doubt.contains(key)) {
            if let Some(day) = self.profits.today.get_mut(&key) {
                day.lowest = day.lowest.min(day.now);
            }
        }
    }

    /// Takes the loss back that a strategy seems to have made on the part of its position that restored
    /// trades had closed. They have gained the same amount. Must run before the adjustment moves them.
    pub(crate) fn take_back_false_loss(&mut self, adjustment: &Adjustment) {
        let Some((source, target)) = adjustment.restored_to_strategy() else { return };
        let Some((average, price)) = self.average_price(&source).zip(self.valued_at(&source)) else { return };
        let Some(instrument) = self.configuration.instrument_of(&source.account, &source.symbol) else {
            return;
        };

        let closed = closing_part(adjustment.quantity.into(), self.quantity(&target));
        let gain = closed.times(price).minus(closed.times(average)).times(instrument.contract_size);
        if gain > Total::ZERO {
            self.move_day_profit(&source, &target, gain);
        }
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

/// Returns the limits that count a position which may have been closed since the backup.
fn limits_in_doubt(trading: &Trading) -> BTreeSet<NotionalKey> {
    let mut in_doubt = BTreeSet::new();
    if trading.switches.is_recovering {
        let unread = trading.position_keys().filter(|position| {
            trading.journal.books.contains_key(&position.account)
                && trading.is_unread_since_recovery(&position.account, &position.symbol)
        });
        in_doubt.extend(unread.flat_map(|position| limits_of(trading, position)));
    }

    for (restored, candidate) in restored_with_candidates(trading) {
        if !closing_part(trading.quantity(restored), trading.quantity(&candidate)).is_zero() {
            in_doubt.extend(limits_of_strategy(trading, &candidate));
        }
    }
    in_doubt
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
