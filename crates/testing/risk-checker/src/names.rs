//! Names, numbers and the desk file of the checker in the types of `domain`.
//!
//! The checker counts in integers: quantities and prices in millionths, and sums of money in millionths of
//! millionths.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::str::FromStr;
use std::sync::LazyLock;

use domain::orders::report::Weight;
use domain::orders::{self, OrderType, PositionSide};
use domain::trading::account::{self, AccountMode, OnDifference};
use domain::trading::venue::{Instrument, Market, Venue};
use domain::trading::{self, Draft, Holder, LimitKey, PositionKey, Subject, Total, limits, strategy};
use domain::{
    AccountId, AlgorithmId, Asset, Decimal, Key, LeaseName, OrderKey, StrategyId, TraderId, VenueId,
};

use crate::desk_file::{DeskFile, Limits};
use crate::terms::{
    Account, Amount, LOT, Lease, ONE, Owner, Place, Price, Scope, Side, Strategy, Symbol, Table,
};

/// Greatest quantity that the exchange takes: more than any position of a run.
pub(crate) const QUANTITY_MAX: Amount = 1_000_000 * ONE;

/// Names are parsed once, because every probe needs several.
pub(crate) static NAMES: LazyLock<Names> = LazyLock::new(Names::new);

pub(crate) struct Names {
    pub(crate) venue: VenueId,
    pub(crate) quote: Asset,
    pub(crate) algorithm: AlgorithmId,
    pub(crate) trader: TraderId,
    pub(crate) probe_key: OrderKey,
    accounts: [AccountId; 3],
    symbols: [domain::Symbol; 3],
    strategies: [StrategyId; 3],
    leases: [LeaseName; 2],
    millionth: Decimal,
}

impl Names {
    fn new() -> Self {
        Self {
            venue: parsed("sim"),
            quote: parsed("USDT"),
            algorithm: parsed("quoter"),
            trader: parsed("ann"),
            probe_key: parsed("probe"),
            accounts: Account::ALL.map(|account| parsed(account.name())),
            symbols: Symbol::ALL.map(|symbol| parsed(symbol.name())),
            strategies: Strategy::ALL.map(|strategy| parsed(strategy.name())),
            leases: Lease::ALL.map(|lease| LeaseName::new(lease.name()).expect("it is not empty")),
            millionth: parsed("0.000001"),
        }
    }

    pub(crate) fn account(&self, account: Account) -> AccountId {
        self.accounts[account as usize].clone()
    }

    pub(crate) fn symbol(&self, symbol: Symbol) -> domain::Symbol {
        self.symbols[symbol as usize].clone()
    }

    pub(crate) fn strategy(&self, strategy: Strategy) -> StrategyId {
        self.strategies[strategy as usize].clone()
    }

    pub(crate) fn lease(&self, lease: Lease) -> LeaseName {
        self.leases[lease as usize].clone()
    }

    pub(crate) fn lease_key(&self, lease: Lease) -> Key {
        self.leases[lease as usize].key()
    }

    pub(crate) fn position(&self, place: Place) -> PositionKey {
        let holder =
            place.strategy.map_or(Holder::ByHand, |strategy| Holder::Strategy(self.strategy(strategy)));
        let (account, symbol) = (self.account(place.account), self.symbol(place.symbol));
        PositionKey { account, symbol, position_side: PositionSide::Both, holder }
    }

    pub(crate) fn table(&self, table: Table) -> LimitKey {
        let owner = match table.owner {
            Owner::Account(account) => trading::Owner::Account(self.account(account)),
            Owner::Strategy(strategy) => trading::Owner::Strategy(self.strategy(strategy)),
        };
        LimitKey { owner, symbol: table.symbol.map(|symbol| self.symbol(symbol)) }
    }

    pub(crate) fn subject(&self, scope: Scope) -> Subject {
        match scope {
            Scope::All => Subject::All,
            Scope::Owner(Owner::Account(account)) => Subject::Account(self.account(account)),
            Scope::Owner(Owner::Strategy(strategy)) => Subject::Strategy(self.strategy(strategy)),
            Scope::Symbol(symbol) => Subject::Symbol(self.symbol(symbol)),
        }
    }
}

/// Converts the key of a position back into the checker's terms.
pub(crate) fn place_of(key: &PositionKey) -> Place {
    let is_holder =
        |strategy: &Strategy| key.holder.strategy().is_some_and(|id| id.as_str() == strategy.name());
    Place {
        account: account_of(&key.account),
        symbol: symbol_of(&key.symbol),
        strategy: Strategy::ALL.into_iter().find(is_holder),
    }
}

pub(crate) fn symbol_of(name: &domain::Symbol) -> Symbol {
    Symbol::ALL.into_iter().find(|symbol| symbol.name() == name.as_str()).expect("a run has no other symbols")
}

pub(crate) fn account_of(id: &AccountId) -> Account {
    Account::ALL
        .into_iter()
        .find(|account| account.name() == id.as_str())
        .expect("a run has no other accounts")
}

/// Converts a number of millionths.
pub(crate) fn decimal(amount: Amount) -> Decimal {
    let size =
        Decimal::from(amount.unsigned_abs()).times(NAMES.millionth).expect("64 bits fit into a decimal");
    if amount < 0 { size.negated() } else { size }
}

/// Converts a number of millionths into the type in which `domain` keeps sums.
pub(crate) fn total(amount: Amount) -> Total {
    if amount == 0 { Total::ZERO } else { decimal(amount).into() }
}

pub(crate) fn price(price: Price) -> Decimal {
    decimal(price)
}

/// Returns a sum of money in USDT.
pub(crate) fn money(amount: Amount) -> Decimal {
    decimal(amount).times(NAMES.millionth).expect("64 bits fit into a decimal")
}

pub(crate) fn side(side: Side) -> orders::Side {
    if side == Side::Buy { orders::Side::Buy } else { orders::Side::Sell }
}

/// Converts a desk file into the argument of the command that applies it.
pub(crate) fn draft(file: &DeskFile) -> Draft {
    let symbols = file.symbols.iter().map(|symbol| (NAMES.symbol(*symbol), instrument(*symbol)));
    Draft {
        venues: vec![Venue { id: NAMES.venue.clone(), kind: parsed("sim"), symbols: symbols.collect() }],
        accounts: file.accounts.iter().map(|account| account_record(file, *account)).collect(),
        strategies: file.strategies.keys().map(|strategy| strategy_record(file, *strategy)).collect(),
        day_offset_minutes: file.day_offset_minutes,
    }
}

/// Returns trading rules that accept every order in whole lots. The checker does not test the exchange's
/// rules.
fn instrument(symbol: Symbol) -> Instrument {
    Instrument {
        base: parsed(symbol.base()),
        quote: NAMES.quote.clone(),
        tick: price(1),
        step: decimal(LOT),
        quantity_min: decimal(LOT),
        quantity_max: decimal(QUANTITY_MAX),
        notional_min: Decimal::ZERO,
        order_types: OrderType::ALL.into(),
        reference_price: None,
        contract_size: Decimal::ONE,
        market: Market::Spot,
    }
}

/// Returns the configuration of an account. The variant of [`Account`] decides its mode and the trust in its
/// bots.
fn account_record(file: &DeskFile, account: Account) -> account::Account {
    let (limits, symbol_limits) = limits_of(file, Owner::Account(account));
    account::Account {
        id: NAMES.account(account),
        venue: NAMES.venue.clone(),
        mode: if account == Account::Main { AccountMode::Gateway } else { AccountMode::Direct },
        lease: None,
        window_ms: 2000,
        bot_reports: if account == Account::Trusted { Weight::Evidence } else { Weight::Hint },
        reconciliation: account == Account::Main,
        watch: account == Account::Untrusted,
        on_difference: OnDifference::Warn,
        close_on_unknown: false,
        futures: None,
        limits,
        symbol_limits,
    }
}

fn strategy_record(file: &DeskFile, strategy: Strategy) -> strategy::Strategy {
    let settings = file.strategies[&strategy];
    let accounts = Account::ALL.into_iter().filter(|account| settings.allows(*account));
    let (limits, symbol_limits) = limits_of(file, Owner::Strategy(strategy));
    strategy::Strategy {
        id: NAMES.strategy(strategy),
        accounts: accounts.map(|account| NAMES.account(account)).collect(),
        lease: NAMES.lease(strategy.lease()),
        symbols: [].into(),
        cancel_after_lease_loss_ms: settings.cancel_after_ms.map(i64::cast_unsigned),
        keep_stops: settings.keep_stops,
        protect_positions: false,
        stop_required: None,
        safety_stop_bps: None,
        standbys_min: 0,
        limits,
        symbol_limits,
    }
}

/// Returns the limits of an owner on all symbols, and those on single symbols.
fn limits_of(file: &DeskFile, owner: Owner) -> (limits::Limits, BTreeMap<domain::Symbol, limits::Limits>) {
    let limits_for = |symbol| file.limits.get(&Table { owner, symbol }).map(limits_record);
    let on_all_symbols = limits_for(None).unwrap_or_default();

    let mut by_symbol = BTreeMap::new();
    for symbol in Symbol::ALL {
        if let Some(symbol_limits) = limits_for(Some(symbol)) {
            by_symbol.insert(NAMES.symbol(symbol), symbol_limits);
        }
    }
    (on_all_symbols, by_symbol)
}

fn limits_record(limits: &Limits) -> limits::Limits {
    limits::Limits {
        price_collar_bps: limits.price_collar_bps,
        quantity_max: limits.quantity_max.map(decimal),
        notional_max: limits.notional_max.map(money),
        position_max: limits.position_max.map(decimal),
        open_orders_max: limits.open_orders_max,
        message_rate: None,
        daily_notional_max: limits.daily_notional_max.map(money),
        daily_loss_max: limits.daily_loss_max.map(money),
        duplicate_window_ms: None,
        limit_exits: limits.limit_exits,
        long_only: limits.long_only,
    }
}

pub(crate) fn parsed<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("the checker makes only valid names and numbers")
}
