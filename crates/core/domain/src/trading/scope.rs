//! Scopes: the orders that one switch covers ([`Subject`]), and those that one position ([`PositionKey`]) or
//! one limit ([`LimitKey`]) counts together.
//!
//! A scope is only a name: nothing here checks that the desk has it.

use std::collections::BTreeMap;
use std::fmt;

use crate::digest::Hasher;
use crate::orders::intent::{Intent, PositionSide, Side};
use crate::orders::reason::{LimitScope, Scope};
use crate::{AccountId, StrategyId, Symbol, TraderId, VenueId};

/// The buys or the sales in one symbol of a futures account in one-way mode, of all holders: the venue has
/// one position for them.
pub type SymbolSide = (AccountId, Symbol, Side);

/// A *subject* is the *scope* of a kill switch or a trading mode: everything, or one venue, account,
/// strategy, trader or symbol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    All,
    Venue(VenueId),
    Account(AccountId),
    Strategy(StrategyId),
    Trader(TraderId),
    /// A symbol, at every venue.
    Symbol(Symbol),
}

impl Subject {
    /// Returns the kind of the scope, without its name.
    pub fn scope(&self) -> Scope {
        match self {
            Self::All => Scope::All,
            Self::Venue(_) => Scope::Venue,
            Self::Account(_) => Scope::Account,
            Self::Strategy(_) => Scope::Strategy,
            Self::Trader(_) => Scope::Trader,
            Self::Symbol(_) => Scope::Symbol,
        }
    }

    /// Returns the name of the scope; empty for that of everything.
    fn name(&self) -> &str {
        match self {
            Self::All => "",
            Self::Venue(id) => id.as_str(),
            Self::Account(id) => id.as_str(),
            Self::Strategy(id) => id.as_str(),
            Self::Trader(id) => id.as_str(),
            Self::Symbol(id) => id.as_str(),
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.scope() as u64).bytes(self.name().as_bytes());
    }
}

/// Writes `all`, or the kind and the name: `venue sim`.
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str(Scope::All.as_str()),
            _ => write!(f, "{} {}", self.scope(), self.name()),
        }
    }
}

/// Key of a position.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PositionKey {
    pub account: AccountId,
    pub symbol: Symbol,
    pub position_side: PositionSide,
    pub holder: Holder,
}

/// The *holder* of a position within an account. Each holder has its own position in a symbol, so that a
/// trade by hand does not change that of a strategy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    /// Orders that were not placed through this cluster.
    ByHand,
    /// Orders that this cluster placed after the backup from which it was restored. Their strategy is
    /// unknown.
    Restored,
    Strategy(StrategyId),
}

/// Holder of *unassigned* trades, which belong to no strategy: they were made by hand, or by restored orders.
/// An operator can assign them to a strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unassigned {
    ByHand,
    Restored,
}

impl Unassigned {
    pub const ALL: [Self; 2] = [Self::ByHand, Self::Restored];
}

impl From<Unassigned> for Holder {
    fn from(holder: Unassigned) -> Self {
        match holder {
            Unassigned::ByHand => Self::ByHand,
            Unassigned::Restored => Self::Restored,
        }
    }
}

impl PositionKey {
    /// Returns the position for which an order of a strategy counts.
    pub fn of(intent: &Intent) -> Self {
        let holder = Holder::Strategy(intent.strategy.clone());
        let position_side = intent.options.position_side;
        Self { account: intent.account.clone(), symbol: intent.symbol.clone(), position_side, holder }
    }

    /// Returns the strategy that holds the position, or else its account.
    pub fn owner(&self) -> Owner {
        match &self.holder {
            Holder::Strategy(id) => Owner::Strategy(id.clone()),
            Holder::ByHand | Holder::Restored => Owner::Account(self.account.clone()),
        }
    }

    /// Returns the position of another holder on the same side, in the same symbol of the same account.
    #[must_use]
    pub fn held_by(&self, holder: Holder) -> Self {
        Self {
            holder,
            account: self.account.clone(),
            symbol: self.symbol.clone(),
            position_side: self.position_side,
        }
    }

    /// Returns the rows of all sides and holders in a symbol of an account.
    pub fn rows_in<'a, V>(
        rows: &'a BTreeMap<Self, V>,
        account: &AccountId,
        symbol: &Symbol,
    ) -> impl Iterator<Item = (&'a Self, &'a V)> + use<'a, V> {
        // `Both` sorts before every other side, and `ByHand` before every other holder.
        let first = Self {
            account: account.clone(),
            symbol: symbol.clone(),
            position_side: PositionSide::Both,
            holder: Holder::ByHand,
        };
        rows.range(&first..)
            .take_while(move |(key, _)| key.account == first.account && key.symbol == first.symbol)
    }

    /// Adds the key to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let holder = match &self.holder {
            Holder::ByHand => "",
            // No name of a strategy has a space.
            Holder::Restored => "restored orders",
            Holder::Strategy(id) => id.as_str(),
        };
        hasher.bytes(self.account.as_str().as_bytes()).bytes(self.symbol.as_str().as_bytes());
        hasher.bytes(holder.as_bytes());
        self.position_side.feed(hasher);
    }
}

impl Holder {
    pub fn strategy(&self) -> Option<&StrategyId> {
        if let Self::Strategy(id) = self { Some(id) } else { None }
    }
}

/// The *owner* of a limit: the account or the strategy for which it is set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    Account(AccountId),
    Strategy(StrategyId),
}

/// Key of a limit's counters: everything that the owner trades, or one symbol of it. Symbols of the same name
/// count together at every venue of a strategy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LimitKey {
    pub owner: Owner,
    pub symbol: Option<Symbol>,
}

/// Writes the owner, and the symbol if there is one: `strategy mm in BTCUSDT`.
impl fmt::Display for LimitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.owner {
            Owner::Account(id) => write!(f, "account {id}")?,
            Owner::Strategy(id) => write!(f, "strategy {id}")?,
        }
        if let Some(symbol) = &self.symbol {
            write!(f, " in {symbol}")?;
        }
        Ok(())
    }
}

impl LimitKey {
    /// Returns every key that counts an order: four, or two if its strategy is unknown.
    pub fn all(
        account: &AccountId,
        strategy: Option<&StrategyId>,
        symbol: &Symbol,
    ) -> impl Iterator<Item = Self> + use<> {
        let owners = [Some(Owner::Account(account.clone())), strategy.cloned().map(Owner::Strategy)];
        let symbol = symbol.clone();

        owners.into_iter().flatten().flat_map(move |owner| {
            [Self { owner: owner.clone(), symbol: None }, Self { owner, symbol: Some(symbol.clone()) }]
        })
    }

    /// Returns how narrow the key's table of limits is. That of a strategy and that of an account's symbol
    /// are equally narrow, because neither contains the other.
    pub(crate) fn depth(&self) -> u8 {
        u8::from(matches!(self.owner, Owner::Strategy(_))) + u8::from(self.symbol.is_some())
    }

    /// Returns the kind of the key without its names, as a refusal reports it.
    pub fn scope(&self) -> LimitScope {
        match (&self.owner, &self.symbol) {
            (Owner::Account(_), None) => LimitScope::Account,
            (Owner::Account(_), Some(_)) => LimitScope::AccountSymbol,
            (Owner::Strategy(_), None) => LimitScope::Strategy,
            (Owner::Strategy(_), Some(_)) => LimitScope::StrategySymbol,
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let owner = match &self.owner {
            Owner::Account(id) => id.as_str(),
            Owner::Strategy(id) => id.as_str(),
        };
        hasher.u64(self.scope() as u64).bytes(owner.as_bytes());
        hasher.bytes(self.symbol.as_ref().map_or("", Symbol::as_str).as_bytes());
    }
}
