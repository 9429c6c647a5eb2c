//! Configuration of a desk: all venues, accounts and strategies. It is validated and replaced as a whole. A
//! draft with a problem changes nothing, and every problem is reported at once.
//!
//! A configuration is known by its [`Revision`]. That hash is part of the format of the log, and must never
//! change for an existing configuration.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use planted::Bug;

use crate::digest::Hasher;
use crate::limits::{NAME_BYTES_MAX, RECORD_BYTES};
use crate::orders::intent::PositionSide;
use crate::trading::account::{Account, AccountMode};
use crate::trading::limits::Limits;
use crate::trading::scope::{Holder, LimitKey, Owner, PositionKey, Subject};
use crate::trading::strategy::Strategy;
use crate::trading::venue::{Instrument, Market, Venue};
use crate::{AccountId, StrategyId, Symbol, VenueId};

mod defaults;
mod draft;

/// Configuration that has not been validated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Draft {
    pub venues: Vec<Venue>,
    pub accounts: Vec<Account>,
    pub strategies: Vec<Strategy>,
    /// Minutes by which the trading day is ahead of that of UTC. The offset is fixed, because rules of summer
    /// time change and differ between the tables of machines.
    pub day_offset_minutes: i32,
}

impl Draft {
    /// Returns an upper bound of the encoded size.
    pub(crate) fn bytes(&self) -> usize {
        // A record has one set of limits for all symbols, and one for each symbol that it names.
        let limits_bytes = |by_symbol: &BTreeMap<Symbol, Limits>| (1 + by_symbol.len()) * RECORD_BYTES;
        let mut bytes = 0;

        for venue in &self.venues {
            bytes += RECORD_BYTES;
            for (symbol, instrument) in &venue.symbols {
                bytes += symbol.as_str().len() + instrument.bytes();
            }
        }

        for account in &self.accounts {
            let lease_bytes = account.lease.as_ref().map_or(0, |lease| lease.as_str().len());
            let margin_settings = account.futures.as_ref().map_or(0, |futures| 1 + futures.symbols.len());
            bytes += RECORD_BYTES
                + lease_bytes
                + limits_bytes(&account.symbol_limits)
                + margin_settings * (NAME_BYTES_MAX + 16);
        }

        for strategy in &self.strategies {
            let names = strategy.accounts.len() + strategy.symbols.len();
            let names_bytes = names * (NAME_BYTES_MAX + 4) + strategy.lease.as_str().len();
            bytes += RECORD_BYTES + names_bytes + limits_bytes(&strategy.symbol_limits);
        }
        bytes
    }
}

/// Problem of a draft, and its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Path, as in `strategies.mm.symbol_limits.BTCUSDT.quantity_max`. Empty: the problem is in the draft as
    /// a whole.
    pub at: String,
    pub what: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.at.is_empty() { f.write_str(&self.what) } else { write!(f, "{}: {}", self.at, self.what) }
    }
}

impl std::error::Error for Problem {}

/// A *revision* is the hash of a configuration: equal configurations have equal revisions, different ones
/// have different revisions. A configuration that is set back has its old revision again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revision(pub u128);

/// Writes 32 hexadecimal digits.
impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Error for a text that is not a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotARevision;

impl fmt::Display for NotARevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not a revision: must be 32 hexadecimal digits")
    }
}

impl std::error::Error for NotARevision {}

impl FromStr for Revision {
    type Err = NotARevision;

    fn from_str(text: &str) -> Result<Self, NotARevision> {
        // `from_str_radix` alone would also accept a sign, and fewer digits.
        let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !is_hex {
            return Err(NotARevision);
        }

        u128::from_str_radix(text, 16).map(Self).map_err(|_| NotARevision)
    }
}

/// Trading day of the desk, by its number since 1970-01-01.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Day(pub i64);

/// Valid configuration. It is immutable: a change makes another one.
///
/// Invariants, which [`Draft::check`] verifies: every name that is referred to is that of a record, every
/// number can be computed with, and no two records share a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configuration {
    venues: BTreeMap<VenueId, Venue>,
    accounts: BTreeMap<AccountId, Account>,
    strategies: BTreeMap<StrategyId, Strategy>,
    day_offset_minutes: i32,
    /// Hash of the whole configuration. Computed once, because there may be thousands of records.
    fingerprint: u128,
}

/// Returns the empty configuration. It has no account and no strategy: nobody may trade.
impl Default for Configuration {
    fn default() -> Self {
        Self::try_from(Draft::default()).expect("an empty draft has no problems")
    }
}

impl TryFrom<Draft> for Configuration {
    type Error = Vec<Problem>;

    fn try_from(draft: Draft) -> Result<Self, Vec<Problem>> {
        Self::checked(draft, Draft::check)
    }
}

impl Configuration {
    /// Returns the configuration of a draft, or the problems that `check` finds in it.
    pub(crate) fn checked(draft: Draft, check: fn(&Draft) -> Vec<Problem>) -> Result<Self, Vec<Problem>> {
        let problems = check(&draft);
        if !problems.is_empty() {
            return Err(problems);
        }

        let Draft { mut venues, accounts, strategies, day_offset_minutes } = draft;

        // A venue's instruments are futures if any of its accounts is a futures account. Its kind alone does
        // not decide: a stored desk can have a kind for futures with accounts that count as spot.
        for venue in &mut venues {
            let venue_accounts = accounts.iter().filter(|account| account.venue == venue.id);
            // `Linear` sorts after `Spot`.
            let market = venue_accounts.map(Account::market).max().unwrap_or_default();
            venue.symbols.values_mut().for_each(|instrument| instrument.market = market);
        }

        let mut configuration = Self {
            venues: venues.into_iter().map(|venue| (venue.id.clone(), venue)).collect(),
            accounts: accounts.into_iter().map(|account| (account.id.clone(), account)).collect(),
            strategies: strategies.into_iter().map(|strategy| (strategy.id.clone(), strategy)).collect(),
            day_offset_minutes,
            fingerprint: 0,
        };
        configuration.fingerprint = configuration.compute_revision();
        Ok(configuration)
    }

    /// Returns the draft of this configuration, in the order of names.
    pub fn draft(&self) -> Draft {
        Draft {
            venues: self.venues.values().cloned().collect(),
            accounts: self.accounts.values().cloned().collect(),
            strategies: self.strategies.values().cloned().collect(),
            day_offset_minutes: self.day_offset_minutes,
        }
    }

    pub fn venues(&self) -> impl Iterator<Item = &Venue> {
        self.venues.values()
    }

    pub fn accounts(&self) -> impl Iterator<Item = &Account> {
        self.accounts.values()
    }

    pub fn strategies(&self) -> impl Iterator<Item = &Strategy> {
        self.strategies.values()
    }

    /// Returns the rules of a symbol at the venue of an account.
    pub fn instrument_of(&self, account: &AccountId, symbol: &Symbol) -> Option<&Instrument> {
        self.instrument(&self.account(account)?.venue, symbol)
    }

    /// Returns the market of an account. One that the desk does not have counts as a spot account.
    pub fn market_of(&self, account: &AccountId) -> Market {
        self.account(account).map(Account::market).unwrap_or_default()
    }

    /// Returns the *owner* of a symbol on a futures account: the one strategy that may trade it. A spot
    /// account has no owners.
    pub fn owner_of(&self, account: &AccountId, symbol: &Symbol) -> Option<&StrategyId> {
        if self.market_of(account) == Market::Spot || self.instrument_of(account, symbol).is_none() {
            return None;
        }

        self.candidates(account, symbol).next()
    }

    /// Returns the *candidates* of a symbol: the strategies that may trade it on an account.
    pub fn candidates<'a>(
        &'a self,
        account: &AccountId,
        symbol: &Symbol,
    ) -> impl Iterator<Item = &'a StrategyId> {
        let may_trade =
            |strategy: &&Strategy| strategy.accounts.contains(account) && strategy.may_trade(symbol);
        self.strategies().filter(may_trade).map(|strategy| &strategy.id)
    }

    /// Returns the position to which restored trades return by themselves: that of the only candidate of
    /// their symbol. `None` if there are several, and for a position of any other holder.
    pub fn returned(&self, position: &PositionKey) -> Option<PositionKey> {
        let PositionKey { account, symbol, holder, .. } = position;
        if *holder != Holder::Restored || self.instrument_of(account, symbol).is_none() {
            return None;
        }

        let mut candidates = self.candidates(account, symbol);
        let only = candidates.next().filter(|_| candidates.next().is_none())?;
        Some(position.held_by(Holder::Strategy(only.clone())))
    }

    /// Returns the symbols of a futures account that have an owner.
    pub fn owned_symbols<'a>(&'a self, account: &'a AccountId) -> impl Iterator<Item = &'a Symbol> {
        let symbols = self.venue_of(account).into_iter().flat_map(|venue| venue.symbols.keys());
        symbols.filter(|symbol| self.owner_of(account, symbol).is_some())
    }

    /// Returns the key of a position at the venue: that of the symbol's owner, or without one that of the
    /// trades by hand.
    pub fn position_of_owner(
        &self,
        account: &AccountId,
        symbol: &Symbol,
        position_side: PositionSide,
    ) -> PositionKey {
        let holder = self.owner_of(account, symbol).cloned().map_or(Holder::ByHand, Holder::Strategy);
        PositionKey { account: account.clone(), symbol: symbol.clone(), position_side, holder }
    }

    /// Selects from a table of positions the rows on one side of one symbol: those of an account over all its
    /// holders, or of a strategy over the accounts that it may trade on.
    pub fn rows_of<'a, V>(
        &self,
        rows: &'a BTreeMap<PositionKey, V>,
        owner: &'a Owner,
        (symbol, position_side): (&'a Symbol, PositionSide),
    ) -> Vec<(&'a PositionKey, &'a V)> {
        // The planted bug, which nets the two sides of hedge mode, is absent from the product.
        let is_on_side = |key: &PositionKey| {
            key.position_side == position_side || planted::is_active(Bug::HedgeSidesNetted)
        };

        match owner {
            Owner::Account(account) => {
                PositionKey::rows_in(rows, account, symbol).filter(|(key, _)| is_on_side(key)).collect()
            }
            Owner::Strategy(id) => {
                let Some(strategy) = self.strategy(id) else { return Vec::new() };

                let mut found = Vec::new();
                for account in &strategy.accounts {
                    let in_symbol = PositionKey::rows_in(rows, account, symbol);
                    found.extend(
                        in_symbol.filter(|(key, _)| is_on_side(key) && key.holder.strategy() == Some(id)),
                    );
                }
                found
            }
        }
    }

    pub fn venue(&self, id: &VenueId) -> Option<&Venue> {
        self.venues.get(id)
    }

    /// Returns the venue of an account; `None` if the desk does not have the account.
    pub fn venue_of(&self, account: &AccountId) -> Option<&Venue> {
        self.venue(&self.account(account)?.venue)
    }

    /// Returns whether an account is configured, and is at this venue.
    pub(super) fn is_at_venue(&self, account: &AccountId, venue: &VenueId) -> bool {
        self.account(account).is_some_and(|account| account.venue == *venue)
    }

    pub fn account(&self, id: &AccountId) -> Option<&Account> {
        self.accounts.get(id)
    }

    pub fn is_direct(&self, id: &AccountId) -> bool {
        self.account(id).is_some_and(|account| account.mode == AccountMode::Direct)
    }

    pub fn strategy(&self, id: &StrategyId) -> Option<&Strategy> {
        self.strategies.get(id)
    }

    pub fn instrument(&self, venue: &VenueId, symbol: &Symbol) -> Option<&Instrument> {
        self.venues.get(venue)?.symbols.get(symbol)
    }

    pub fn revision(&self) -> Revision {
        Revision(self.fingerprint)
    }

    pub fn day_offset_minutes(&self) -> i32 {
        self.day_offset_minutes
    }

    /// Returns the limits that an owner has for everything, or for one symbol.
    pub fn limits(&self, key: &LimitKey) -> Option<&Limits> {
        let (for_all, by_symbol) = match &key.owner {
            Owner::Account(id) => {
                let account = self.accounts.get(id)?;
                (&account.limits, &account.symbol_limits)
            }
            Owner::Strategy(id) => {
                let strategy = self.strategies.get(id)?;
                (&strategy.limits, &strategy.symbol_limits)
            }
        };

        match &key.symbol {
            Some(symbol) => by_symbol.get(symbol),
            None => Some(for_all),
        }
    }

    /// Returns the tables of limits whose `long_only` holds for a position. The narrowest table that has the
    /// setting decides, so a `false` overrules every wider one.
    pub fn long_only_tables(&self, position: &PositionKey) -> Vec<LimitKey> {
        let keys = LimitKey::all(&position.account, position.holder.strategy(), &position.symbol);
        let written = Vec::from_iter(keys.filter_map(|key| Some((self.limits(&key)?.long_only?, key))));

        let narrowest_opt_out = written.iter().filter(|(holds, _)| !holds).map(|(_, key)| key.depth()).max();
        let is_overruled = |key: &LimitKey| Some(key.depth()) < narrowest_opt_out;
        written.into_iter().filter(|(holds, key)| *holds && !is_overruled(key)).map(|(_, key)| key).collect()
    }

    /// Returns whether a position must not become short.
    pub fn is_long_only(&self, position: &PositionKey) -> bool {
        !self.long_only_tables(position).is_empty()
    }

    /// Returns whether the scope of a switch exists, so that a typing error is reported to the operator.
    /// Traders are not configured: any name may be one.
    pub fn has_subject(&self, subject: &Subject) -> bool {
        match subject {
            Subject::All | Subject::Trader(_) => true,
            Subject::Venue(id) => self.venues.contains_key(id),
            Subject::Account(id) => self.accounts.contains_key(id),
            Subject::Strategy(id) => self.strategies.contains_key(id),
            Subject::Symbol(symbol) => self.venues.values().any(|venue| venue.symbols.contains_key(symbol)),
        }
    }

    /// Returns the trading day at a wall clock time, in milliseconds since 1970. The leader puts it into the
    /// command that begins the day.
    pub fn day_at(&self, wall_ms: i64) -> Day {
        let offset_ms = i64::from(self.day_offset_minutes) * 60 * 1000;
        Day(wall_ms.saturating_add(offset_ms).div_euclid(24 * 60 * 60 * 1000))
    }

    /// Returns the time at which a trading day begins.
    pub fn start_of(&self, day: Day) -> i64 {
        let offset_ms = i64::from(self.day_offset_minutes) * 60 * 1000;
        day.0.saturating_mul(24 * 60 * 60 * 1000).saturating_sub(offset_ms)
    }

    /// Adds the revision to the digest, the hash by which nodes compare their states. It stands for all
    /// records.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u128(self.fingerprint);
    }

    /// Computes the revision. It is part of the format of the log: a command names the revision that it
    /// replaces, so two releases that computed it differently would apply the same entry differently.
    /// Changing how any record is hashed changes the format.
    fn compute_revision(&self) -> u128 {
        let mut hasher = Hasher::new("configuration");
        let Self { venues, accounts, strategies, day_offset_minutes, fingerprint: _ } = self;
        hasher.i64((*day_offset_minutes).into());
        for len in [venues.len(), accounts.len(), strategies.len()] {
            hasher.u64(len as u64);
        }

        for venue in venues.values() {
            venue.feed(&mut hasher);
        }
        for account in accounts.values() {
            account.feed(&mut hasher);
        }
        for strategy in strategies.values() {
            strategy.feed(&mut hasher);
        }
        hasher.finish()
    }
}
