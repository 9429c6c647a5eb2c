//! Records the halts of trading, by comparing the ongoing ones with the obstacles of each account.

use std::collections::{BTreeMap, BTreeSet};

use super::{Monitor, Recorder};
use crate::desk::status;
use crate::limits::{HALT_BACKDATED_MS_MAX, HALTED_SYMBOLS_MAX, PLANNED_HAND_OVER_MS_MAX};
use crate::orders::Order;
use crate::reliability::halts::{HaltKey, Halts};
use crate::trading::account::Account;
use crate::trading::{HaltCause, Obstacle, Trading};
use crate::{AccountId, Symbol, level};

/// An account with all that halts it now, and the start that each halt has if it is new.
type PresentHalts = (AccountId, BTreeMap<HaltKey, i64>);

impl Recorder<'_> {
    /// Records the halts as of the last entry.
    pub(crate) fn record_halts(&mut self) {
        let Some((changes, at_ms)) = self.monitor().changed_halts() else { return };
        for (account, present) in changes {
            self.reliability_mut().halts.record(account, present, at_ms);
            self.evict_halts(at_ms);
        }
    }

    /// Ends the halts whose streaks have had no further failure for a long time. They end at their last
    /// failure: nothing is known about the time since.
    pub(crate) fn end_outdated_halts(&mut self, account: &AccountId) {
        let Some(now_ms) = self.monitor().uptime().map(|uptime| uptime.last_entry_ms(self.clock.now)) else {
            return;
        };
        let halts = self
            .desk
            .trading
            .failures
            .halts(account)
            .into_iter()
            .map(|(kind, streak)| (HaltKey::of_failures(kind), streak.clone()));
        let (outdated, current): (Vec<_>, Vec<_>) =
            halts.partition(|(_, streak)| streak.is_outdated(self.clock.now));

        // Streaks of several order types in one symbol share a halt, which lasts as long as any of them.
        for (key, streak) in outdated {
            if current.iter().all(|(other, _)| *other != key) {
                // Here `remaining_ms` is the time since the last failure.
                let end_ms = self.monitor().earlier_ms(now_ms, self.clock.now.remaining_ms(streak.last));
                self.reliability_mut().halts.end(account, &key, end_ms);
                self.evict_halts(now_ms);
            }
        }
    }

    fn evict_halts(&mut self, at_ms: i64) {
        let level = self.clock.level;
        self.reliability_mut().evict_halts(level, at_ms);
    }
}

impl Monitor<'_> {
    /// Returns the records of halts, with those that the last entry has begun or ended.
    pub fn halts(self) -> Halts {
        let mut halts = self.reliability.halts.clone();
        if let Some((changes, at_ms)) = self.changed_halts() {
            changes.into_iter().for_each(|(account, present)| halts.record(account, present, at_ms));
        }
        halts
    }

    /// Returns all that halts an account in a term, or a symbol in which it has orders.
    pub fn present_halts(self, account: &Account, term: u64) -> BTreeSet<HaltKey> {
        let mut halts = self.halt_keys(None, &status::account_obstacles(self.desk, account, term));
        halts.extend(
            self.desk
                .trading
                .failures
                .halts(&account.id)
                .into_iter()
                .map(|(kind, _)| HaltKey::of_failures(kind)),
        );

        // Only a switch or a block halts a single symbol, so without them no symbol is examined.
        let Trading { switches, reconciled, .. } = self.desk.trading;
        let has_switches = !switches.kills.is_empty() || !switches.modes.is_empty();
        if has_switches || reconciled.blocks.contains_key(&account.id) {
            let halts_by_symbol = self.desk.orders.symbols_in_use(&account.id).map(|(symbol, _)| {
                self.halt_keys(Some(symbol), &status::symbol_obstacles(self.desk, &account.id, symbol))
            });
            halts.extend(halts_by_symbol.filter(|keys| !keys.is_empty()).take(HALTED_SYMBOLS_MAX).flatten());
        }
        halts
    }

    /// Returns the symbol of each ongoing halt that explains why the orders of an account fail, and `None`
    /// for one of the whole account.
    pub(crate) fn explained_halts(self, account: &AccountId) -> Vec<Option<Symbol>> {
        let ongoing =
            self.reliability.halts.0.get(account).into_iter().flat_map(|halts| halts.ongoing.keys());

        // A failover explains no failure, and must not begin the count anew.
        let known =
            ongoing.filter(|halt| halt.cause != HaltCause::OrdersFailing && !halt.cause.is_of_failover());
        known.map(|halt| halt.symbol.clone()).collect()
    }

    /// Returns the present halts of the accounts whose records differ from them, and the wall time. That is
    /// unknown from the beginning of a term until its tenure.
    fn changed_halts(self) -> Option<(Vec<PresentHalts>, i64)> {
        let uptime = self
            .uptime()
            .filter(|uptime| self.clock.level >= level::TRADING_HALTS && uptime.interruption.is_none())?;
        let configuration = &self.desk.trading.configuration;
        let records = &self.reliability.halts;
        let at_ms = uptime.last_entry_ms(self.clock.now);

        let mut changes = Vec::new();
        for account in configuration.accounts() {
            let present = self.present_halts(account, uptime.clock.term);
            if records.differ(&account.id, &present) {
                let with_start = |key: HaltKey| {
                    let start_ms = self.earlier_ms(at_ms, self.unnoticed_ms(account, &key));
                    (key, start_ms)
                };
                changes.push((account.id.clone(), present.into_iter().map(with_start).collect()));
            }
        }

        // A removed account gets a halt and keeps its records: one wrong desk file must not erase those of a
        // month.
        let removal = HaltKey { symbol: None, cause: HaltCause::Removed };
        for (account, halts) in &records.0 {
            if configuration.account(account).is_none() && !halts.ongoing.contains_key(&removal) {
                changes.push((account.clone(), [(removal.clone(), at_ms)].into()));
            }
        }
        Some((changes, at_ms))
    }

    /// Returns for how long a halt has lasted before the leader noticed it. Silence and a suspended symbol
    /// show only after some seconds, but the halt begins with the first of the orders that have failed since
    /// the last one that did not.
    fn unnoticed_ms(self, account: &Account, halt: &HaltKey) -> u64 {
        // An order without a venue's id was not placed. If it was not refused either, the exchange has not
        // answered.
        let has_failed: fn(&Order) -> bool = match halt.cause {
            HaltCause::ExchangeFailing => {
                |order| order.venue.venue_order_ids.is_empty() && order.venue.refused.is_none()
            }
            HaltCause::Halted | HaltCause::TooLate => |order| order.venue.venue_order_ids.is_empty(),
            HaltCause::OrdersFailing => return self.failing_ms(&account.id, halt),
            _ => return 0,
        };

        let is_concerned = |order: &Order| match &halt.symbol {
            // An answer to any account shows that the exchange worked.
            None if halt.cause == HaltCause::ExchangeFailing => self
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
            if age_ms > HALT_BACKDATED_MS_MAX || (is_concerned(order) && !has_failed(order)) {
                break;
            }
            if is_concerned(order) {
                unnoticed_ms = unnoticed_ms.max(age_ms);
            }
        }
        unnoticed_ms
    }

    /// Returns the time since the first failure of a halt.
    fn failing_ms(self, account: &AccountId, halt: &HaltKey) -> u64 {
        let streaks = self
            .desk
            .trading
            .failures
            .halts(account)
            .into_iter()
            .filter(|(kind, _)| HaltKey::of_failures(*kind) == *halt);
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

    /// Returns the halts that these obstacles cause, in a symbol or without one in the whole account.
    fn halt_keys(self, symbol: Option<&Symbol>, obstacles: &[Obstacle<'_>]) -> BTreeSet<HaltKey> {
        let now_ms = self.uptime().map(|uptime| uptime.last_entry_ms(self.clock.now));
        let was_handed_over = self.tenures.last().zip(now_ms).is_some_and(|(tenure, now_ms)| {
            tenure.cause.is_hand_over() && now_ms.abs_diff(tenure.wall_ms) <= PLANNED_HAND_OVER_MS_MAX
        });

        // The reconciliation right after a planned change of leader is a planned halt.
        let key = |cause| match cause {
            HaltCause::TakeOver if was_handed_over => {
                HaltKey { symbol: symbol.cloned(), cause: HaltCause::HandOver }
            }
            cause => HaltKey { symbol: symbol.cloned(), cause },
        };
        obstacles.iter().filter_map(Obstacle::halt_cause).map(key).collect()
    }
}
