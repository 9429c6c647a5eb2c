//! Records the stops of trading, by comparing the ongoing ones with the obstacles of each account.

use std::collections::{BTreeMap, BTreeSet};

use super::{Monitor, Recorder};
use crate::desk::status;
use crate::limits::{PLANNED_HAND_OVER_MS_MAX, STOP_BACKDATED_MS_MAX, STOPPED_SYMBOLS_MAX};
use crate::orders::Order;
use crate::reliability::stops::{StopKey, Stops};
use crate::trading::account::Account;
use crate::trading::{Obstacle, StopCause, Trading};
use crate::{AccountId, Symbol, level};

/// An account with all that stops it now, and the start that each stop has if it is new.
type PresentStops = (AccountId, BTreeMap<StopKey, i64>);

impl Recorder<'_> {
    /// Records the stops as of the last entry.
    pub(crate) fn record_stops(&mut self) {
        let Some((changes, at_ms)) = self.monitor().changed_stops() else { return };
        for (account, present) in changes {
            self.reliability_mut().stops.record(account, present, at_ms);
            self.evict_stops(at_ms);
        }
    }

    /// Ends the stops whose streaks have had no further failure for a long time. They end at their last
    /// failure: nothing is known about the time since.
    pub(crate) fn end_outdated_stops(&mut self, account: &AccountId) {
        let Some(now_ms) = self.monitor().uptime().map(|uptime| uptime.last_entry_ms(self.clock.now)) else {
            return;
        };
        let stops = self
            .desk
            .trading
            .failures
            .stops(account)
            .into_iter()
            .map(|(kind, streak)| (StopKey::of_failures(kind), streak.clone()));
        let (outdated, current): (Vec<_>, Vec<_>) =
            stops.partition(|(_, streak)| streak.is_outdated(self.clock.now));

        // Streaks of several order types in one symbol share a stop, which lasts as long as any of them.
        for (key, streak) in outdated {
            if current.iter().all(|(other, _)| *other != key) {
                // Here `remaining_ms` is the time since the last failure.
                let end_ms = self.monitor().earlier_ms(now_ms, self.clock.now.remaining_ms(streak.last));
                self.reliability_mut().stops.end(account, &key, end_ms);
                self.evict_stops(now_ms);
            }
        }
    }

    fn evict_stops(&mut self, at_ms: i64) {
        let level = self.clock.level;
        self.reliability_mut().evict_stops(level, at_ms);
    }
}

impl Monitor<'_> {
    /// Returns the records of stops, with those that the last entry has begun or ended.
    pub fn stops(self) -> Stops {
        let mut stops = self.reliability.stops.clone();
        if let Some((changes, at_ms)) = self.changed_stops() {
            changes.into_iter().for_each(|(account, present)| stops.record(account, present, at_ms));
        }
        stops
    }

    /// Returns all that stops an account in a term, or a symbol in which it has orders.
    pub fn present_stops(self, account: &Account, term: u64) -> BTreeSet<StopKey> {
        let mut stops = self.stop_keys(None, &status::account_obstacles(self.desk, account, term));
        stops.extend(
            self.desk
                .trading
                .failures
                .stops(&account.id)
                .into_iter()
                .map(|(kind, _)| StopKey::of_failures(kind)),
        );

        // Only a switch or a block stops a single symbol, so without them no symbol is examined.
        let Trading { switches, reconciled, .. } = self.desk.trading;
        let has_switches = !switches.kills.is_empty() || !switches.modes.is_empty();
        if has_switches || reconciled.blocks.contains_key(&account.id) {
            let stops_by_symbol = self.desk.orders.symbols_in_use(&account.id).map(|(symbol, _)| {
                self.stop_keys(Some(symbol), &status::symbol_obstacles(self.desk, &account.id, symbol))
            });
            stops.extend(stops_by_symbol.filter(|keys| !keys.is_empty()).take(STOPPED_SYMBOLS_MAX).flatten());
        }
        stops
    }

    /// Returns the symbol of each ongoing stop that explains why the orders of an account fail, and `None` for
    /// one of the whole account.
    pub(crate) fn explained_stops(self, account: &AccountId) -> Vec<Option<Symbol>> {
        let ongoing =
            self.reliability.stops.0.get(account).into_iter().flat_map(|stops| stops.ongoing.keys());

        // A failover explains no failure, and must not begin the count anew.
        let known =
            ongoing.filter(|stop| stop.cause != StopCause::OrdersFailing && !stop.cause.is_of_failover());
        known.map(|stop| stop.symbol.clone()).collect()
    }

    /// Returns the present stops of the accounts whose records differ from them, and the wall time. That is
    /// unknown from the beginning of a term until its tenure.
    fn changed_stops(self) -> Option<(Vec<PresentStops>, i64)> {
        let uptime = self
            .uptime()
            .filter(|uptime| self.clock.level >= level::TRADING_STOPS && uptime.interruption.is_none())?;
        let configuration = &self.desk.trading.configuration;
        let records = &self.reliability.stops;
        let at_ms = uptime.last_entry_ms(self.clock.now);

        let mut changes = Vec::new();
        for account in configuration.accounts() {
            let present = self.present_stops(account, uptime.clock.term);
            if records.differ(&account.id, &present) {
                let with_start = |key: StopKey| {
                    let start_ms = self.earlier_ms(at_ms, self.unnoticed_ms(account, &key));
                    (key, start_ms)
                };
                changes.push((account.id.clone(), present.into_iter().map(with_start).collect()));
            }
        }

        // A removed account gets a stop and keeps its records: one wrong desk file must not erase those of a
        // month.
        let removal = StopKey { symbol: None, cause: StopCause::Removed };
        for (account, stops) in &records.0 {
            if configuration.account(account).is_none() && !stops.ongoing.contains_key(&removal) {
                changes.push((account.clone(), [(removal.clone(), at_ms)].into()));
            }
        }
        Some((changes, at_ms))
    }

    /// Returns for how long a stop has lasted before the leader noticed it. Silence and halts show only after
    /// some seconds, but the stop begins with the first of the orders that have failed since the last one
    /// that did not.
    fn unnoticed_ms(self, account: &Account, stop: &StopKey) -> u64 {
        // An order without a venue's id was not placed. If it was not refused either, the exchange has not
        // answered.
        let has_failed: fn(&Order) -> bool = match stop.cause {
            StopCause::ExchangeFailing => {
                |order| order.venue.venue_order_ids.is_empty() && order.venue.refused.is_none()
            }
            StopCause::Halted | StopCause::TooLate => |order| order.venue.venue_order_ids.is_empty(),
            StopCause::OrdersFailing => return self.failing_ms(&account.id, stop),
            _ => return 0,
        };

        let is_concerned = |order: &Order| match &stop.symbol {
            // An answer to any account shows that the exchange worked.
            None if stop.cause == StopCause::ExchangeFailing => self
                .desk
                .trading
                .configuration
                .account(order.account())
                .is_some_and(|other| other.venue == account.venue),
            None => *order.account() == account.id,
            Some(symbol) => *order.account() == account.id && order.symbol() == symbol,
        };

        // Go back from the newest order, until one has succeeded or is too old.
        let mut unnoticed_ms = 0;
        for order in self.desk.orders.iter().rev() {
            let Some(authorization) = order.authorization else { continue };
            let age_ms = self.clock.now.as_ns().saturating_sub(authorization.at.as_ns()) / 1_000_000;
            if age_ms > STOP_BACKDATED_MS_MAX || (is_concerned(order) && !has_failed(order)) {
                break;
            }
            if is_concerned(order) {
                unnoticed_ms = unnoticed_ms.max(age_ms);
            }
        }
        unnoticed_ms
    }

    /// Returns the time since the first failure of a stop.
    fn failing_ms(self, account: &AccountId, stop: &StopKey) -> u64 {
        let streaks = self
            .desk
            .trading
            .failures
            .stops(account)
            .into_iter()
            .filter(|(kind, _)| StopKey::of_failures(*kind) == *stop);
        // `remaining_ms` is the difference of two log times: here, from the first failure until now.
        streaks.map(|(_, streak)| self.clock.now.remaining_ms(streak.first)).max().unwrap_or_default()
    }

    /// Returns the wall time of the moment that was `age_ms` before `at_ms`. Below feature level 7 it ignores
    /// the steps of the clock in between.
    fn earlier_ms(self, at_ms: i64, age_ms: u64) -> i64 {
        match self.uptime() {
            Some(uptime) if self.clock.level >= level::DAY_TOTALS => uptime.earlier_ms(at_ms, age_ms),
            _ => at_ms.saturating_sub_unsigned(age_ms),
        }
    }

    /// Returns the stops that these obstacles cause, in a symbol or without one in the whole account.
    fn stop_keys(self, symbol: Option<&Symbol>, obstacles: &[Obstacle<'_>]) -> BTreeSet<StopKey> {
        let now_ms = self.uptime().map(|uptime| uptime.last_entry_ms(self.clock.now));
        let was_handed_over = self.tenures.last().zip(now_ms).is_some_and(|(tenure, now_ms)| {
            tenure.cause.is_hand_over() && now_ms.abs_diff(tenure.wall_ms) <= PLANNED_HAND_OVER_MS_MAX
        });

        // The reconciliation right after a planned change of leader is a planned stop.
        let key = |cause| match cause {
            StopCause::TakeOver if was_handed_over => {
                StopKey { symbol: symbol.cloned(), cause: StopCause::HandOver }
            }
            cause => StopKey { symbol: symbol.cloned(), cause },
        };
        obstacles.iter().filter_map(Obstacle::stop_cause).map(key).collect()
    }
}
