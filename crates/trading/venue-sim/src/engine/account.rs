//! Account balances, with the part that is locked for open orders.
//!
//! Orders lock and pay, and the engine deposits and withdraws. Both check with [`Account::can_lock`] before
//! they lock or withdraw. A balance below zero is a bug and panics, except in accounts that may owe: the
//! market maker's, and all futures accounts.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::event::Balance;
use super::position::Modes;
use super::resume::Holdings;
use super::symbol::CREDIT_ASSET;
use crate::amount::{add, sub};

/// The *house* is the market maker's account. Its balances may be negative, because they are the other side
/// of all trades.
pub const HOUSE: &str = "house";

/// The balances of one account.
///
/// Invariant: `free` and `locked` are never negative, except in an account that may owe.
#[derive(Clone, Debug, Default)]
pub(crate) struct Account {
    balances: BTreeMap<String, Balance>,
    /// Assets whose balance has changed since the last [`Account::take_changed`].
    changed: BTreeSet<String>,
    may_owe: bool,
    pub(super) modes: Modes,
    /// Contracts in which the account has had a position, so that a check of its margin need not visit all.
    contracts: BTreeSet<String>,
    /// Contracts whose positions have changed since the last [`Account::take_moved`].
    moved: BTreeSet<String>,
}

impl Account {
    pub(crate) fn new(may_owe: bool) -> Account {
        Account { may_owe, ..Account::default() }
    }

    /// Restores the state from before a restart.
    pub(crate) fn resume(&mut self, restored: &Holdings) {
        self.balances = restored.balances.clone();
        self.modes = restored.modes;
        self.contracts = restored.positions.keys().cloned().collect();
    }

    pub(crate) fn contracts(&self) -> &BTreeSet<String> {
        &self.contracts
    }

    /// Records a change of the account's positions in a contract.
    pub(crate) fn note_position(&mut self, symbol: &str) {
        self.contracts.insert(symbol.into());
        self.moved.insert(symbol.into());
    }

    /// Returns the contracts whose positions have changed since the last call.
    pub(crate) fn take_moved(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.moved)
    }

    pub(crate) fn balances(&self) -> &BTreeMap<String, Balance> {
        &self.balances
    }

    /// Returns the balance of an asset; zero if the account has never held it.
    pub(crate) fn of(&self, asset: &str) -> Balance {
        self.balances.get(asset).copied().unwrap_or_default()
    }

    /// Returns the money that covers futures positions: the margin asset, and credits at par.
    pub(crate) fn wallet(&self, margin_asset: &str) -> Decimal {
        add(self.of(margin_asset).free, self.of(CREDIT_ASSET).free)
    }

    /// Returns whether the account has `amount` free to lock.
    pub(crate) fn can_lock(&self, asset: &str, amount: Decimal) -> bool {
        self.may_owe || self.balances.get(asset).is_some_and(|balance| balance.free >= amount)
    }

    /// Moves an amount from the free balance to the locked one. A negative amount moves the other way.
    pub(crate) fn lock(&mut self, asset: &str, amount: Decimal) {
        self.change(asset, |balance| {
            balance.free = sub(balance.free, amount);
            balance.locked = add(balance.locked, amount);
        });
    }

    pub(crate) fn unlock(&mut self, asset: &str, amount: Decimal) {
        self.change(asset, |balance| {
            balance.free = add(balance.free, amount);
            balance.locked = sub(balance.locked, amount);
        });
    }

    pub(crate) fn receive(&mut self, asset: &str, amount: Decimal) {
        self.change(asset, |balance| balance.free = add(balance.free, amount));
    }

    /// Withdraws from the free balance.
    pub(crate) fn withdraw(&mut self, asset: &str, amount: Decimal) {
        self.change(asset, |balance| balance.free = sub(balance.free, amount));
    }

    /// Changes the balance of an asset, asserts the invariant, and marks the asset for the next account
    /// event.
    fn change(&mut self, asset: &str, change: impl FnOnce(&mut Balance)) {
        let balance = self.balances.entry(asset.into()).or_default();
        change(balance);
        let is_covered = balance.free >= Decimal::ZERO && balance.locked >= Decimal::ZERO;
        assert!(self.may_owe || is_covered, "balance of {asset} is negative after a payment");
        self.changed.insert(asset.into());
    }

    /// Returns the balances that have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<(String, Balance)> {
        let changed = std::mem::take(&mut self.changed);
        changed.into_iter().map(|asset| (asset.clone(), self.balances[&asset])).collect()
    }
}
