//! The safe values of the settings that a desk leaves out.
//!
//! In the log a missing setting keeps the meaning that it had in its first release, which is often the unsafe
//! one. So the safe values are written into a desk before it is proposed, and into a stored one when its
//! cluster reaches [`SAFE_DEFAULTS`](crate::level::SAFE_DEFAULTS). That makes these values a part of the
//! log's format.

use super::{Configuration, Draft};
use crate::orders::report::Weight;
use crate::trading::diff::Change;
use crate::trading::limits::Limits;
use crate::trading::venue::Market;

impl Configuration {
    /// Returns the changes that [`Draft::upgraded`] makes to this desk.
    pub fn upgrade_changes(&self) -> Vec<Change> {
        let upgraded = Self::checked(self.draft().upgraded(), Draft::check_for_digest);
        self.diff(&upgraded.expect("safe values keep a desk valid"))
    }
}

impl Draft {
    /// Writes the safe value of each missing setting.
    pub fn with_safe_defaults(mut self) -> Self {
        for strategy in &mut self.strategies {
            strategy.protect_positions = true;
            strategy.keep_stops = strategy.cancel_after_lease_loss_ms.is_some();
        }
        for account in self.accounts.iter_mut().filter(|account| account.market() == Market::Spot) {
            account.limits.long_only.get_or_insert(true);
        }
        for limits in self.all_limits_mut().filter(|limits| limits.has_size()) {
            limits.limit_exits.get_or_insert(false);
        }
        self
    }

    /// Returns a stored desk as the upgrade of its cluster makes it. The log does not show whether its owner
    /// has asked to distrust bots, so they are trusted wherever nobody else reports on an order.
    pub fn upgraded(mut self) -> Self {
        for account in self.accounts.iter_mut().filter(|account| !account.is_followed()) {
            account.bot_reports = Weight::Evidence;
        }
        self.with_safe_defaults()
    }

    /// Returns whether a safe value is switched off, or a safety stop is set.
    pub fn needs_level_9(&self) -> bool {
        self.all_limits().any(|limits| limits.long_only == Some(false))
            || self.strategies.iter().any(|strategy| strategy.stop_required == Some(false))
            || self.strategies.iter().any(|strategy| strategy.safety_stop_bps.is_some())
    }

    /// Leaves out the settings for which [`Draft::needs_level_9`] holds.
    pub fn drop_settings_of_level_9(&mut self) {
        for limits in self.all_limits_mut() {
            limits.long_only.take_if(|long_only| !*long_only);
        }
        for strategy in &mut self.strategies {
            strategy.stop_required.take_if(|required| !*required);
            strategy.safety_stop_bps = None;
        }
    }

    /// Returns every table of limits: those for single symbols, and the general ones.
    pub fn all_limits(&self) -> impl Iterator<Item = &Limits> {
        let of_accounts = self.accounts.iter().map(|account| (&account.symbol_limits, &account.limits));
        let of_strategies =
            self.strategies.iter().map(|strategy| (&strategy.symbol_limits, &strategy.limits));
        of_accounts.chain(of_strategies).flat_map(|(by_symbol, general)| by_symbol.values().chain([general]))
    }

    fn all_limits_mut(&mut self) -> impl Iterator<Item = &mut Limits> {
        let Self { accounts, strategies, .. } = self;
        let of_accounts =
            accounts.iter_mut().map(|account| (&mut account.symbol_limits, &mut account.limits));
        let of_strategies =
            strategies.iter_mut().map(|strategy| (&mut strategy.symbol_limits, &mut strategy.limits));
        of_accounts
            .chain(of_strategies)
            .flat_map(|(by_symbol, general)| by_symbol.values_mut().chain([general]))
    }
}
