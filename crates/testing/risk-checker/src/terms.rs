//! Terms of the checker's small world: its accounts, symbols, strategies and numbers.
//!
//! The model counts in integers, so that it shares no arithmetic with `domain`.

use std::fmt;

/// Quantity in millionths, or a sum of money in millionths of the unit of prices.
pub(crate) type Amount = i64;
/// Price in millionths of a USDT: so small that the exchange must round most amounts. Its product with a
/// quantity is an exact [`Amount`].
pub(crate) type Price = i64;
/// Number of an order in its run. It stays the same when other steps are removed.
pub(crate) type Label = usize;

pub(crate) const ONE: Amount = 1_000_000;
/// Increment and minimum of the quantity of an order.
pub(crate) const LOT: Amount = 1_000;

/// Sum of money to which the exchange rounds the amount of a trade: 0.00000001 USDT.
pub(crate) const BALANCE_UNIT: Amount = 10_000;

pub(crate) const MINUTE_MS: i64 = 60_000;
pub(crate) const DAY_MS: i64 = 24 * 60 * MINUTE_MS;
/// Wall time at log time zero, as in the golden scripts.
pub(crate) const START_MS: i64 = 1_764_500_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Account {
    /// Gateway account, the only one with balances and trades by hand.
    Main,
    /// Direct account of which only its bots report.
    Trusted,
    /// Direct account that the leader watches at the exchange.
    Untrusted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symbol {
    Btc,
    Eth,
    /// Never traded: it only prices fees.
    Bnb,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Strategy {
    Trend,
    Maker,
    /// Second name of `Maker`, under the same lease.
    Quoter,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lease {
    Trend,
    Maker,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Buy,
    Sell,
}

/// Key of a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) account: Account,
    pub(crate) symbol: Symbol,
    /// `None`: trades by hand.
    pub(crate) strategy: Option<Strategy>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Account(Account),
    Strategy(Strategy),
}

/// Key of a table of limits, and of the counters that it is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Table {
    pub(crate) owner: Owner,
    pub(crate) symbol: Option<Symbol>,
}

/// Scope of a kill switch or a mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    All,
    Owner(Owner),
    Symbol(Symbol),
}

/// Writes a quantity or a price as a decimal number.
pub(crate) struct Shown(pub(crate) Amount);

/// Writes a sum of money as a decimal number of USDT.
pub(crate) struct Money(pub(crate) Amount);

impl Account {
    pub(crate) const ALL: [Self; 3] = [Self::Main, Self::Trusted, Self::Untrusted];

    pub(crate) fn name(self) -> &'static str {
        ["main", "trusted", "untrusted"][self as usize]
    }
}

impl Symbol {
    pub(crate) const ALL: [Self; 3] = [Self::Btc, Self::Eth, Self::Bnb];
    pub(crate) const TRADED: [Self; 2] = [Self::Btc, Self::Eth];

    pub(crate) fn name(self) -> &'static str {
        ["BTCUSDT", "ETHUSDT", "BNBUSDT"][self as usize]
    }

    pub(crate) fn base(self) -> &'static str {
        ["BTC", "ETH", "BNB"][self as usize]
    }

    /// Returns a traded symbol that is not this one.
    pub(crate) fn other(self) -> Self {
        if self == Self::Btc { Self::Eth } else { Self::Btc }
    }
}

impl Strategy {
    pub(crate) const ALL: [Self; 3] = [Self::Trend, Self::Maker, Self::Quoter];

    pub(crate) fn name(self) -> &'static str {
        ["trend", "maker", "quoter"][self as usize]
    }

    pub(crate) fn lease(self) -> Lease {
        if self == Self::Trend { Lease::Trend } else { Lease::Maker }
    }
}

impl Lease {
    pub(crate) const ALL: [Self; 2] = [Self::Trend, Self::Maker];

    pub(crate) fn name(self) -> &'static str {
        ["trend", "maker"][self as usize]
    }
}

impl Side {
    /// Returns the side that closes a position.
    pub(crate) fn closing(position: Amount) -> Self {
        if position < 0 { Self::Buy } else { Self::Sell }
    }

    /// Returns the direction in which a fill moves the position.
    pub(crate) fn sign(self) -> i64 {
        if self == Self::Buy { 1 } else { -1 }
    }

    pub(crate) fn opposite(self) -> Self {
        if self == Self::Buy { Self::Sell } else { Self::Buy }
    }

    pub(crate) fn name(self) -> &'static str {
        ["buy", "sell"][self as usize]
    }
}

impl Place {
    /// Returns the position of the trades by hand on the same account and symbol.
    pub(crate) fn by_hand(self) -> Self {
        Self { strategy: None, ..self }
    }

    /// Returns the tables of limits that cover the position: those of its account and of its strategy, each
    /// for all symbols and for this one.
    pub(crate) fn tables(self) -> impl Iterator<Item = Table> {
        let account_and_strategy = [Some(Owner::Account(self.account)), self.strategy.map(Owner::Strategy)];
        let of_owner = move |owner| [None, Some(self.symbol)].map(|symbol| Table { owner, symbol });
        account_and_strategy.into_iter().flatten().flat_map(of_owner)
    }
}

impl Owner {
    pub(crate) fn covers(self, place: Place) -> bool {
        match self {
            Self::Account(account) => place.account == account,
            Self::Strategy(strategy) => place.strategy == Some(strategy),
        }
    }
}

impl Table {
    pub(crate) fn covers(self, place: Place) -> bool {
        self.owner.covers(place) && self.symbol.is_none_or(|symbol| symbol == place.symbol)
    }
}

impl Scope {
    pub(crate) fn covers(self, place: Place) -> bool {
        match self {
            Self::All => true,
            Self::Owner(owner) => owner.covers(place),
            Self::Symbol(symbol) => place.symbol == symbol,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let holder = self.strategy.map_or("trades by hand", Strategy::name);
        write!(f, "{holder} on {} in {}", self.account.name(), self.symbol.name())
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account(account) => write!(f, "account {}", account.name()),
            Self::Strategy(strategy) => write!(f, "strategy {}", strategy.name()),
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.owner)?;
        self.symbol.iter().try_for_each(|symbol| write!(f, " {}", symbol.name()))
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Owner(owner) => write!(f, "{owner}"),
            Self::Symbol(symbol) => write!(f, "symbol {}", symbol.name()),
        }
    }
}

impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_decimal(f, self.0, 6)
    }
}

impl fmt::Display for Money {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_decimal(f, self.0, 12)
    }
}

/// Writes `units` / 10^`places`, without trailing zeros.
fn write_decimal(f: &mut fmt::Formatter<'_>, units: i64, places: u32) -> fmt::Result {
    let sign = if units < 0 { "-" } else { "" };
    let one = 10_i64.pow(places);
    let whole = units.abs() / one;
    let fraction = units.abs() % one;

    let digits = format!("{}.{:0width$}", whole, fraction, width = places as usize);
    write!(f, "{sign}{}", digits.trim_end_matches('0').trim_end_matches('.'))
}
