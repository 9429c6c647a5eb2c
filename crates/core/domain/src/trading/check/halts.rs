//! Part of the pre-trade check that stops trading: kill switches, modes, circuit breakers, and trading
//! blocks.
//!
//! [`Objections`] drops the reasons of the controls that an exit passes. The order of the reasons is
//! replicated state, and must never change.

use super::objections::Objections;
use super::request::CheckContext;
use crate::orders::intent::Intent;
use crate::orders::reason::{Fault, Field, Mode, Reason, Scope};
use crate::trading::account::Account;
use crate::trading::breaker::{Breaker, Phase};
use crate::trading::configuration::Configuration;
use crate::trading::controls::{Class, Control, Waivers};
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{Holder, PositionKey, Subject};
use crate::{Symbol, TraderId, level};

impl RiskView<'_> {
    /// Adds the reasons of everything that stops trading, and rejects a reduce-only order that is no exit.
    /// `breaker_stops` decides about the venue's circuit breaker, whose rule differs between new and
    /// authorised orders.
    pub(super) fn check_halts(
        &self,
        intent: &Intent,
        request: &CheckContext<'_>,
        breaker_stops: impl Fn(&Breaker) -> bool,
        objections: &mut Objections,
    ) {
        self.check_switches(&PositionKey::of(intent), Some(&intent.trader), objections);
        if let Some(account) = self.trading.configuration.account(&intent.account) {
            self.check_venue(account, &intent.symbol, request, breaker_stops, objections);
        }

        // Exits pass this control, so the reason is kept only for an entry.
        let not_reducing = Reason::Invalid(Field::ReduceOnly, Fault::WouldNotReduce);
        objections.add(Control::ReduceOnly, intent.reduce_only.then_some(not_reducing));
    }

    /// Returns the switches, modes, blocks and missing names that would refuse a market exit from a position,
    /// and a circuit breaker that is not closed: an exit that passes it can still fail at the exchange. A
    /// half-open one is no obstacle, or a bot that cancels its stop first would never send a trial order.
    pub(crate) fn obstacles_to_exit(
        &self,
        key: &PositionKey,
        trader: Option<&TraderId>,
        request: &CheckContext<'_>,
    ) -> Vec<Reason> {
        let mut objections = Objections::against(Class::Exit, Waivers::default());
        self.check_switches(key, trader, &mut objections);

        if let Some(account) = self.trading.configuration.account(&key.account) {
            let is_obstacle = |breaker: &Breaker| match breaker.phase {
                Phase::HalfOpen => self.level < level::TRIALS_ADMIT_CANCELS,
                phase => phase != Phase::Closed,
            };
            self.check_venue(account, &key.symbol, request, is_obstacle, &mut objections);
        }

        objections.add_faults(self.trading.configuration.missing_name(key).map(Reason::NotPermitted));
        objections.reasons
    }

    /// Returns whether all switches and modes let a stop pass that is for the uncovered part of a position.
    pub(crate) fn admits_missing_stop(&self, key: &PositionKey, trader: &TraderId) -> bool {
        let waivers = Waivers { missing_stop: true, ..Waivers::default() };
        let mut objections = Objections::against(Class::ProtectiveStop, waivers);
        self.check_switches(key, Some(trader), &mut objections);
        objections.reasons.is_empty()
    }

    /// Returns the switches and modes that may refuse the exits of a restored order's bot. The log knows
    /// neither its trader nor its strategy, so those of every trader count, and those of every strategy with
    /// a position beside it.
    pub(crate) fn switches_against_unknown_bot(&self, key: &PositionKey) -> Vec<Reason> {
        let may_cover = |subject: &Subject| match subject {
            Subject::Trader(_) => true,
            Subject::Strategy(id) => !self.trading.held(&key.held_by(Holder::Strategy(id.clone()))).is_zero(),
            _ => false,
        };

        let switches = &self.trading.switches;
        let mut reasons = Vec::new();
        for subject in switches.kills.keys() {
            if may_cover(subject) {
                reasons.push(Reason::Killed(subject.scope()));
            }
        }

        // Exits pass the mode `reduce-only`, so only the stricter ones count.
        for (subject, (mode, _)) in &switches.modes {
            if may_cover(subject) && *mode >= Mode::CancelOnly {
                reasons.push(Reason::Mode(subject.scope(), *mode));
            }
        }
        reasons
    }

    /// Adds the reasons of kill switches and modes.
    pub(super) fn check_switches(
        &self,
        key: &PositionKey,
        trader: Option<&TraderId>,
        objections: &mut Objections,
    ) {
        let switches = &self.trading.switches;
        for subject in self.subjects_of(key, trader).filter(|subject| switches.kills.contains_key(subject)) {
            let market = self.trading.configuration.market_of(&key.account);
            let admits_stops = switches.admits_stops(&subject, market);
            let control = if admits_stops { Control::KillSwitch } else { Control::StrictKillSwitch };
            objections.add(control, [Reason::Killed(subject.scope())]);
        }

        for (scope, mode) in self.modes(key, trader) {
            objections.add(control_of(mode), [Reason::Mode(scope, mode)]);
        }
    }

    /// Adds the reasons of the circuit breakers, and of the blocks of the account and the symbol.
    pub(super) fn check_venue(
        &self,
        account: &Account,
        symbol: &Symbol,
        request: &CheckContext<'_>,
        breaker_stops: impl Fn(&Breaker) -> bool,
        objections: &mut Objections,
    ) {
        let is_forced_open = self.trading.switches.breakers.contains_key(&account.venue);
        if is_forced_open {
            objections.add(Control::Breaker, [Reason::BreakerOpen]);
        } else if let Some(breaker) = self.trading.breakers.get(&account.venue)
            && breaker_stops(breaker)
        {
            let control = if breaker.admits_exits() { Control::FailedBreaker } else { Control::Breaker };
            objections.add(control, [Reason::BreakerOpen]);
        } else if self.trading.direct_breakers.get(&account.id).is_some_and(|it| it.phase == Phase::Open) {
            objections.add(Control::DirectBreaker, [Reason::BreakerOpen]);
        }

        if let Some((control, reason)) = self.block(account, symbol, objections, request) {
            objections.add(control, [reason]);
        }

        // A finding, a differing setting or a misnamed asset limits a symbol to reducing orders.
        let restriction = self.trading.restriction(&account.id, symbol);
        objections.add(Control::ReduceOnly, restriction.map(Reason::Closed));
    }

    /// Returns the first reason why the account, or else the order's symbol, is blocked, and the control that
    /// it belongs to.
    fn block(
        &self,
        account: &Account,
        symbol: &Symbol,
        objections: &Objections,
        request: &CheckContext<'_>,
    ) -> Option<(Control, Reason)> {
        let reconciled = &self.trading.reconciled;
        if self.level >= level::BLOCKS
            && let Some(block) = self.trading.account_block(&account.id)
        {
            return Some((Control::TradingBlock, Reason::Closed(block)));
        }

        if account.reconciliation && !reconciled.is_in(&account.id, request.term) {
            return Some((Control::TradingBlock, Reason::Unreconciled));
        }

        // A difference in a balance can restrict the account to exits. An exit that passes it must still meet
        // the block of its symbol.
        if let Some((mode, block)) = self.trading.difference_halt(&account.id, self.level)
            && objections.is_subject_to(control_of(mode))
        {
            return Some((control_of(mode), Reason::Closed(block)));
        }

        // Exits pass the block of a symbol if its cause allows reducing orders.
        let block = reconciled.blocks.get(&account.id)?.symbols.get(symbol)?;
        let control =
            if block.cause.allows_reducing() { Control::UnknownOrder } else { Control::TradingBlock };
        Some((control, Reason::Closed(block.clone())))
    }

    /// Returns the modes other than normal that cover an order.
    pub(super) fn modes(&self, key: &PositionKey, trader: Option<&TraderId>) -> Vec<(Scope, Mode)> {
        let mut modes = Vec::new();
        for subject in self.subjects_of(key, trader) {
            let mode = self.trading.switches.mode(&subject);
            if mode != Mode::Normal {
                modes.push((subject.scope(), mode));
            }
        }
        modes
    }

    /// Returns every scope whose kill switch or mode covers the orders of a position. A restored order has no
    /// trader.
    pub(crate) fn subjects_of(
        &self,
        key: &PositionKey,
        trader: Option<&TraderId>,
    ) -> impl Iterator<Item = Subject> {
        let account = self.trading.configuration.account(&key.account);
        let subjects = [
            Some(Subject::All),
            account.map(|account| Subject::Venue(account.venue.clone())),
            Some(Subject::Account(key.account.clone())),
            key.holder.strategy().cloned().map(Subject::Strategy),
            trader.cloned().map(Subject::Trader),
            Some(Subject::Symbol(key.symbol.clone())),
        ];
        subjects.into_iter().flatten()
    }
}

/// Returns the control of a mode other than normal.
fn control_of(mode: Mode) -> Control {
    match mode {
        Mode::ReduceOnly => Control::ReduceOnly,
        Mode::CancelOnly => Control::CancelOnly,
        _ => Control::Halted,
    }
}

impl Configuration {
    /// Returns the first name of a position that the configuration no longer permits its strategy to trade:
    /// the strategy itself, the account, the position side or the symbol. Returns `None` if all are
    /// permitted, or if no strategy holds the position.
    pub(crate) fn missing_name(&self, key: &PositionKey) -> Option<Field> {
        let Some(strategy) = self.strategy(key.holder.strategy()?) else { return Some(Field::Strategy) };
        if !strategy.accounts.contains(&key.account) {
            return Some(Field::Account);
        }
        if self.account(&key.account).is_some_and(|account| !account.has_position_side(key.position_side)) {
            return Some(Field::PositionSide);
        }

        let has_symbol =
            strategy.may_trade(&key.symbol) && self.instrument_of(&key.account, &key.symbol).is_some();
        (!has_symbol).then_some(Field::Symbol)
    }
}
