//! The loss of the trading day, as `daily_loss_max` counts it.
//!
//! Suppose that a bot has reached its limit, and a restore loses its trades. If several strategies may trade
//! their symbol, nobody knows whose they were. So their loss counts against each of these candidates until an
//! operator assigns them, or else the restore would open the limit again.

use std::collections::BTreeSet;

use crate::Asset;
use crate::trading::counters::NotionalKey;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, LimitKey, Owner};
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

/// Returns today's profit of each restored position that has lost, once for each limit of each candidate.
fn restored_losses(trading: &Trading) -> impl Iterator<Item = (NotionalKey, Total)> {
    let mut losses = Vec::new();
    for (position, profit) in &trading.profits.unassigned_today {
        if position.holder == Holder::Restored
            && *profit < Total::ZERO
            && let Some(instrument) = trading.configuration.instrument_of(&position.account, &position.symbol)
        {
            for candidate in trading.configuration.candidates(&position.account, &position.symbol) {
                let keys = NotionalKey::all(
                    &position.held_by(Holder::Strategy(candidate.clone())),
                    &instrument.quote,
                );
                let of_strategy = keys.filter(|key| matches!(key.limit.owner, Owner::Strategy(_)));
                losses.extend(of_strategy.map(|key| (key, *profit)));
            }
        }
    }
    losses.into_iter()
}
