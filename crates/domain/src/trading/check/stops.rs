//! Part of the pre-trade check that stops trading: kill switches, modes, circuit breakers, and trading blocks.
//!
//! [`Objections`] drops the reasons of the controls that an *exit* passes: an order that makes its strategy's position smaller.
//! The order of the reasons is replicated state, and must never change.

use super::objections::Objections;
use super::request::{CheckContext, ConfiguredRecords};
use crate::level;
use crate::orders::intent::Intent;
use crate::orders::reason::{Fault, Field, Mode, Reason, Scope};
use crate::trading::account::Account;
use crate::trading::breaker::Breaker;
use crate::trading::controls::{Choices, Class, Control};
use crate::trading::desk::DeskView;
use crate::trading::scope::Subject;

impl DeskView<'_> {
    /// Adds the reasons of everything that stops trading, and rejects a reduce-only order that is no exit. `breaker_stops` decides
    /// about the venue's circuit breaker, whose rule differs between new and authorised orders.
    pub(super) fn check_stops(
        &self,
        records: ConfiguredRecords<'_>,
        intent: &Intent,
        request: &CheckContext<'_>,
        breaker_stops: impl Fn(&Breaker) -> bool,
        objections: &mut Objections,
    ) {
        let switches = &self.trading.switches;
        let killed = subjects(records, intent).filter(|subject| switches.kills.contains_key(subject));
        objections.add(Control::KillSwitch, killed.map(|subject| Reason::Killed(subject.scope())));

        for (scope, mode) in self.modes(records, intent) {
            objections.add(control_of(mode), [Reason::Mode(scope, mode)]);
        }

        if let Some(account) = records.account {
            self.check_venue(account, intent, request, breaker_stops, objections);
        }

        // Exits pass this control, so the reason is kept only for an entry.
        let not_reducing = Reason::Invalid(Field::ReduceOnly, Fault::WouldNotReduce);
        objections.add(Control::ReduceOnly, intent.reduce_only.then_some(not_reducing));
    }

    /// Adds the reasons of the venue's circuit breaker, and of the blocks of the account and the symbol.
    pub(super) fn check_venue(
        &self,
        account: &Account,
        intent: &Intent,
        request: &CheckContext<'_>,
        breaker_stops: impl Fn(&Breaker) -> bool,
        objections: &mut Objections,
    ) {
        let is_forced_open = self.trading.switches.breakers.contains_key(&account.venue);
        let is_open = is_forced_open || self.trading.breakers.get(&account.venue).is_some_and(breaker_stops);
        objections.add(Control::Breaker, is_open.then_some(Reason::BreakerOpen));

        if let Some((control, reason)) = self.block(account, intent, objections.class, request) {
            objections.add(control, [reason]);
        }

        let restriction = self.trading.restriction(&account.id, &intent.symbol);
        objections.add(Control::ReduceOnly, restriction.map(Reason::Closed));
    }

    /// Returns the first reason why the account, or else the order's symbol, is blocked, and the control that it belongs to.
    fn block(
        &self,
        account: &Account,
        intent: &Intent,
        class: Class,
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

        // A difference in a balance can restrict the account to exits. An exit that passes it must still meet the block of its symbol.
        if let Some((mode, block)) = self.trading.difference_stop(&account.id, self.level)
            && control_of(mode).applies_to(class, Choices::default())
        {
            return Some((control_of(mode), Reason::Closed(block)));
        }

        let block = reconciled.blocks.get(&account.id)?.symbols.get(&intent.symbol)?;
        let control =
            if block.cause.allows_reducing() { Control::UnknownOrder } else { Control::TradingBlock };
        Some((control, Reason::Closed(block.clone())))
    }

    /// Returns the modes other than normal that cover an order.
    pub(super) fn modes(&self, records: ConfiguredRecords<'_>, intent: &Intent) -> Vec<(Scope, Mode)> {
        let mut modes = Vec::new();
        for subject in subjects(records, intent) {
            let mode = self.trading.switches.mode(&subject);
            if mode != Mode::Normal {
                modes.push((subject.scope(), mode));
            }
        }
        modes
    }
}

/// Returns the control of a mode other than normal.
fn control_of(mode: Mode) -> Control {
    if mode == Mode::ReduceOnly { Control::ReduceOnly } else { Control::StoppingMode }
}

/// Returns every scope whose kill switch or mode covers an order.
fn subjects(records: ConfiguredRecords<'_>, intent: &Intent) -> impl Iterator<Item = Subject> {
    let venue = records.account.map(|account| Subject::Venue(account.venue.clone()));
    let named = [
        Subject::Account(intent.account.clone()),
        Subject::Strategy(intent.strategy.clone()),
        Subject::Trader(intent.trader.clone()),
        Subject::Symbol(intent.symbol.clone()),
    ];
    std::iter::once(Subject::All).chain(venue).chain(named)
}
