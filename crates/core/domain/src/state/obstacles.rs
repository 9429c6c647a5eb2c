//! Finds the [`Obstacle`]s to trading of an account, a symbol or a strategy. Nothing here changes the state.
//!
//! An obstacle is a known cause for which new orders are refused. A *block* is the logged cause for which the
//! leader has closed an account or a symbol. A *take-over* is a new leader's reconciliation of an account,
//! before it takes orders.

use super::State;
use crate::limits::ORDERS_MAX;
use crate::trading::account::Account;
use crate::trading::{BlockCause, LimitKey, Obstacle, Phase, StopCause, Subject, TradingBlock};
use crate::{AccountId, Symbol, VenueId};

impl State {
    /// Returns the obstacles to all orders of an account in a term, without those of its limits.
    pub fn account_obstacles(&self, account: &Account, term: u64) -> Vec<Obstacle<'_>> {
        let covering =
            [Subject::All, Subject::Venue(account.venue.clone()), Subject::Account(account.id.clone())];
        let mut obstacles: Vec<_> =
            covering.iter().flat_map(|subject| self.switch_obstacles(subject)).collect();

        obstacles.extend(self.breaker_obstacles(&account.venue));
        obstacles.extend(self.account_block(account, term).map(Obstacle::TradingBlock));

        let difference = self.trading.difference_stop(&account.id, self.level);
        obstacles.extend(difference.map(|(mode, block)| Obstacle::Difference(mode, block)));
        obstacles.extend(self.restrictions_of(&account.id, None));
        obstacles.extend(self.store_obstacle());
        obstacles.extend(self.is_disk_low().then_some(Obstacle::DiskLow));
        obstacles
    }

    /// Returns the obstacles to one symbol, without those of its whole account.
    pub fn symbol_obstacles(&self, account: &AccountId, symbol: &Symbol) -> Vec<Obstacle<'_>> {
        let block = self.symbol_block(account, symbol).cloned().map(Obstacle::TradingBlock);
        let restrictions = self.restrictions_of(account, Some(symbol));
        self.switch_obstacles(&Subject::Symbol(symbol.clone())).chain(block).chain(restrictions).collect()
    }

    /// Returns the limits to reducing orders that are set for exactly this symbol, or without one for the
    /// whole account.
    fn restrictions_of(&self, account: &AccountId, symbol: Option<&Symbol>) -> Vec<Obstacle<'static>> {
        let restrictions = self.trading.restrictions(account).filter(|(restricted, _)| *restricted == symbol);
        restrictions.map(|(_, block)| Obstacle::Restriction(block)).collect()
    }

    /// Returns the kill switch and the mode that are set for exactly this subject.
    pub fn switch_obstacles(&self, subject: &Subject) -> impl Iterator<Item = Obstacle<'_>> + use<'_> {
        let switches = &self.trading.switches;
        let kill = switches.kills.get_key_value(subject);
        let mode = switches.modes.get_key_value(subject);

        let kill = kill.map(|(subject, note)| Obstacle::KillSwitch(subject, note));
        let mode = mode.map(|(subject, (mode, note))| Obstacle::Mode(subject, *mode, note));
        kill.into_iter().chain(mode)
    }

    /// Returns the limits whose `daily_loss_max` is exceeded today.
    pub fn exceeded_loss_limits(&self) -> impl Iterator<Item = &LimitKey> {
        self.trading.profits.today.iter().filter_map(|(key, day)| {
            let allowed = self.trading.configuration.limits(&key.limit)?.daily_loss_max?;
            (day.loss() > allowed.into()).then_some(&key.limit)
        })
    }

    /// Returns whether the leader of `term` has yet to open the account or the symbol of an order.
    pub fn awaits_take_over(&self, account: &AccountId, symbol: &Symbol, term: u64) -> bool {
        let Some(account) = self.trading.configuration.account(account) else { return false };
        if !account.is_followed() {
            return false;
        }

        let symbol_block = || self.symbol_block(&account.id, symbol).cloned();
        let block = self.account_block(account, term).or_else(symbol_block);
        block.is_some_and(|block| StopCause::from(block.cause).is_of_failover())
    }

    /// Returns the obstacles from a venue's circuit breaker: that an operator has forced it open, and that
    /// failures have opened it or left it half-open.
    fn breaker_obstacles(&self, venue: &VenueId) -> impl Iterator<Item = Obstacle<'_>> + use<'_> {
        let forced = self.trading.switches.breakers.get_key_value(venue);
        let automatic = self.trading.breakers.get_key_value(venue);
        let automatic = automatic
            .filter(|(_, breaker)| breaker.phase == Phase::HalfOpen || breaker.stops_authorized(self.now));

        let forced = forced.map(|(venue, note)| Obstacle::TrippedBreaker(venue, note));
        let automatic =
            automatic.map(|(venue, breaker)| Obstacle::Breaker(venue, breaker.phase, &breaker.note));
        forced.into_iter().chain(automatic)
    }

    /// Returns the block of a whole account, from the configuration or the log, or else that the leader of
    /// `term` has yet to reconcile it.
    fn account_block(&self, account: &Account, term: u64) -> Option<TradingBlock> {
        let is_unreconciled = account.reconciliation && !self.trading.reconciled.is_in(&account.id, term);
        let take_over = is_unreconciled.then(|| TradingBlock::new(BlockCause::TakeOver, ""));
        self.trading.account_block(&account.id).or(take_over)
    }

    fn symbol_block(&self, account: &AccountId, symbol: &Symbol) -> Option<&TradingBlock> {
        self.trading.reconciled.blocks.get(account)?.symbols.get(symbol)
    }

    /// Returns an obstacle if the memory has no room for another order, or for its idempotency key.
    fn store_obstacle(&self) -> Option<Obstacle<'static>> {
        if self.orders.len() >= ORDERS_MAX {
            return Some(Obstacle::OrderStoreFull);
        }

        // A key without a timestamp stays forever, and any order in memory may leave such a one.
        let tombstones = &self.orders.tombstones;
        let has_room_for_any_key = self.orders.len() + tombstones.permanent_count() < tombstones.capacity();
        (!has_room_for_any_key).then_some(Obstacle::KeyStoreFull)
    }
}
