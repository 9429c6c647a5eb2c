//! Follows the leases that the desk names: keeps room for them, and times how long each strategy has had no
//! working bot.
//!
//! Any command on keys can grant or free such a lease, so the keyspace notes each change, and `apply` looks
//! at it afterwards.
//!
//! The *desk* is the trading configuration. With `cancel_after_lease_loss_ms`, the cluster cancels a
//! strategy's orders once its timer has run for that long.

use super::State;
use super::mass_cancel::cancels_stop;
use crate::level;
use crate::orders::order::Order;
use crate::trading::lease_loss::{GrantEnd, LeaseLoss};
use crate::trading::strategy::Strategy;

impl State {
    /// Gives the keyspace the names of the desk's leases.
    pub(super) fn name_desk_leases(&mut self) {
        if self.level >= level::RISK_RULES {
            let strategies = self.trading.configuration.strategies();
            self.keys.set_desk_leases(strategies.map(|strategy| strategy.lease.key()).collect());
        }
    }

    /// Updates the timers and watches if a lease of the desk has changed. `end` is the way in which the last
    /// command frees a lease.
    pub(super) fn follow_desk_leases(&mut self, end: GrantEnd) {
        let changed = std::mem::take(&mut self.keys.changed_desk_leases);
        if !changed.is_empty() {
            self.update_lease_timers(end);
            self.note_ended_bots(&changed);
        }
    }

    /// Brings the timers in step with the leases and the configuration.
    pub(super) fn update_lease_timers(&mut self, end: GrantEnd) {
        if self.level < level::RISK_RULES {
            return;
        }

        // The map is built anew, so that a strategy without the setting loses its timer.
        let before = std::mem::take(&mut self.trading.lease_losses);
        let configuration = self.trading.configuration.clone();
        for strategy in configuration.strategies() {
            let Some(delay_ms) = strategy.cancel_after_lease_loss_ms else { continue };
            let token = self.lease_of(&strategy.lease).map(|lease| lease.token);

            let mut timer = before.get(&strategy.id).copied().unwrap_or(LeaseLoss::begin(token, self.now));
            timer.follow(token, end, delay_ms, self.now);
            self.trading.lease_losses.insert(strategy.id.clone(), timer);
        }

        self.trading_touched.records |= self.trading.lease_losses != before;
        self.follow_grants(end);
    }

    /// Returns whether the cluster may cancel a strategy's orders for its lost lease. Below feature level 6
    /// the log has no timer, and the leader alone waits for the delay.
    pub fn has_lost_lease(&self, strategy: &Strategy) -> bool {
        let Some(delay_ms) = strategy.cancel_after_lease_loss_ms else { return false };
        match self.trading.lease_losses.get(&strategy.id) {
            Some(timer) => timer.is_due(delay_ms, self.now),
            None => self.lease_of(&strategy.lease).is_none(),
        }
    }

    /// Returns whether the cluster must cancel an order because its strategy has lost the lease.
    pub fn is_abandoned(&self, order: &Order) -> bool {
        let strategy = order.acting_strategy().and_then(|id| self.trading.configuration.strategy(id));
        let Some(strategy) = strategy.filter(|strategy| self.has_lost_lease(strategy)) else { return false };

        // The orders of a flatten are the cluster's own. A protective stop stays with `keep_stops`, and
        // always on futures. After a restore the positions can be wrong, so every stop stays that might
        // protect one.
        !order.is_closing
            && !self.is_spared_by_recovery(order)
            && (cancels_stop(order, strategy.keep_stops) || !self.is_protective_stop(order))
    }
}
