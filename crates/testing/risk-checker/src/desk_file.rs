//! Desk file of a run, and the edits that an operator makes to it. Every edit leaves a valid file.
//!
//! The desk file is the trading configuration: accounts, symbols, strategies and their limits.

use std::collections::{BTreeMap, BTreeSet};

use crate::terms::{Account, Amount, Owner, Place, Strategy, Symbol, Table};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeskFile {
    pub(crate) accounts: BTreeSet<Account>,
    pub(crate) symbols: BTreeSet<Symbol>,
    pub(crate) strategies: BTreeMap<Strategy, StrategySettings>,
    pub(crate) limits: BTreeMap<Table, Limits>,
    pub(crate) day_offset_minutes: i32,
    /// Whether the rules of `docs/protection.md` hold for every strategy. No key says so.
    pub(crate) protects_positions: bool,
}

/// Settings of a strategy besides its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StrategySettings {
    /// Whether it may trade on each of [`Account::ALL`].
    pub(crate) accounts: [bool; 3],
    /// Time after the loss of its lease at which the cluster cancels its orders; `None`: never.
    pub(crate) cancel_after_ms: Option<i64>,
    /// Whether those cancels spare its protective stops.
    pub(crate) keep_stops: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) quantity_max: Option<Amount>,
    pub(crate) notional_max: Option<Amount>,
    pub(crate) daily_notional_max: Option<Amount>,
    pub(crate) open_orders_max: Option<u32>,
    pub(crate) position_max: Option<Amount>,
    pub(crate) daily_loss_max: Option<Amount>,
    pub(crate) price_collar_bps: Option<u32>,
    /// Whether the limits on size apply to exits too; `None`: not set, which in the log means that they do.
    pub(crate) limit_exits: Option<bool>,
    pub(crate) long_only: Option<bool>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Edit {
    AddAccount(Account),
    RemoveAccount(Account),
    AddSymbol(Symbol),
    RemoveSymbol(Symbol),
    SetStrategy(Strategy, StrategySettings),
    RemoveStrategy(Strategy),
    Rename { from: Strategy, to: Strategy },
    SetLimits(Table, Limits),
    DayOffset(i32),
}

impl DeskFile {
    /// Returns a copy with the edit, and without the records that the edit has made invalid.
    pub(crate) fn edited(&self, edit: Edit) -> Self {
        let mut file = self.clone();
        match edit {
            Edit::AddAccount(account) => _ = file.accounts.insert(account),
            Edit::RemoveAccount(account) => _ = file.accounts.remove(&account),
            Edit::AddSymbol(symbol) => _ = file.symbols.insert(symbol),
            Edit::RemoveSymbol(symbol) => _ = file.symbols.remove(&symbol),
            Edit::SetStrategy(strategy, settings) => _ = file.strategies.insert(strategy, settings),
            Edit::RemoveStrategy(strategy) => _ = file.strategies.remove(&strategy),
            Edit::Rename { from, to } => file.rename(from, to),
            Edit::SetLimits(table, limits) => _ = file.limits.insert(table, limits),
            Edit::DayOffset(minutes) => file.day_offset_minutes = minutes,
        }
        file.drop_dangling_names();
        file
    }

    /// Returns a copy with the values that `docs/desk.md` promises for the keys that the file leaves out.
    pub(crate) fn with_safe_values(&self) -> Self {
        let mut file = Self { protects_positions: true, ..self.clone() };
        for settings in file.strategies.values_mut() {
            settings.keep_stops = settings.cancel_after_ms.is_some();
        }
        for account in &self.accounts {
            let table = Table { owner: Owner::Account(*account), symbol: None };
            file.limits.entry(table).or_default().long_only.get_or_insert(true);
        }
        for limits in file.limits.values_mut().filter(|limits| limits.sizes_exits()) {
            limits.limit_exits.get_or_insert(false);
        }
        file
    }

    /// Returns the `long_only` of the narrowest table that has the key. Of two equally narrow ones, `true`
    /// wins.
    pub(crate) fn long_only(&self, place: Place) -> Option<bool> {
        let narrowness = |table: Table| {
            u8::from(matches!(table.owner, Owner::Strategy(_))) + u8::from(table.symbol.is_some())
        };
        let written =
            self.limits_on(place).filter_map(|(table, limits)| Some((narrowness(table), limits.long_only?)));
        written.max().map(|(_, holds)| holds)
    }

    /// Returns whether the file has the account and the symbol of a position.
    pub(crate) fn describes(&self, place: Place) -> bool {
        self.accounts.contains(&place.account) && self.symbols.contains(&place.symbol)
    }

    /// Returns whether the strategy of a position may trade it.
    pub(crate) fn permits(&self, place: Place) -> bool {
        self.describes(place)
            && self.strategy_settings(place).is_some_and(|settings| settings.allows(place.account))
    }

    pub(crate) fn strategy_settings(&self, place: Place) -> Option<&StrategySettings> {
        self.strategies.get(&place.strategy?)
    }

    /// Returns the limits that cover a position.
    pub(crate) fn limits_on(&self, place: Place) -> impl Iterator<Item = (Table, &Limits)> {
        let covering = self.limits.iter().filter(move |(table, _)| table.covers(place));
        covering.map(|(table, limits)| (*table, limits))
    }

    /// Gives the settings and limits of a strategy to a new name. `drop_dangling_names` then removes the old
    /// limits.
    fn rename(&mut self, from: Strategy, to: Strategy) {
        let Some(settings) = self.strategies.remove(&from) else { return };
        self.strategies.insert(to, settings);

        for (table, limits) in self.limits.clone() {
            if table.owner == Owner::Strategy(from) {
                self.limits.insert(Table { owner: Owner::Strategy(to), ..table }, limits);
            }
        }
    }

    /// Removes every reference to an account, symbol or strategy that the file no longer has.
    fn drop_dangling_names(&mut self) {
        let Self { accounts, symbols, strategies, limits, .. } = self;

        for settings in strategies.values_mut() {
            settings.accounts =
                Account::ALL.map(|account| settings.allows(account) && accounts.contains(&account));

            // The cluster can cancel orders only on the gateway account.
            settings.cancel_after_ms = settings.cancel_after_ms.filter(|_| settings.allows(Account::Main));
            settings.keep_stops &= settings.cancel_after_ms.is_some();
        }
        // A strategy without any account is invalid.
        strategies.retain(|_, settings| settings.accounts.contains(&true));

        limits.retain(|table, _| {
            let has_owner = match table.owner {
                Owner::Account(account) => accounts.contains(&account),
                Owner::Strategy(strategy) => strategies.contains_key(&strategy),
            };
            has_owner && table.symbol.is_none_or(|symbol| symbols.contains(&symbol))
        });
    }
}

impl StrategySettings {
    pub(crate) fn allows(&self, account: Account) -> bool {
        self.accounts[account as usize]
    }
}

impl Limits {
    /// Returns whether one of the limits is on notionals, and so needs the price of an order.
    pub(crate) fn has_notional(&self) -> bool {
        self.notional_max.is_some() || self.daily_notional_max.is_some()
    }

    /// Returns whether a limit on size can refuse an exit.
    pub(crate) fn sizes_exits(&self) -> bool {
        let has_size = self.has_notional() || self.quantity_max.is_some() || self.open_orders_max.is_some();
        has_size && self.limit_exits != Some(false)
    }
}
