//! The matching engine: price-time priority, balances, positions and trades. It is pure: the caller passes
//! the time in, and the engine does no I/O.
//!
//! [`Engine::apply`] is the only function that changes anything. It never fails on input: a command that the
//! exchange would refuse returns a [`Rejection`]. [`Engine::take_events`] returns what has changed, in order.

mod account;
mod algo;
mod book;
mod command;
mod event;
mod filter;
mod forced;
mod futures;
mod futures_executor;
mod income;
mod isolated;
mod lifetime;
mod list;
mod margin;
mod market;
mod market_executor;
mod order;
mod plan;
mod position;
mod queries;
mod recent_trades;
mod rejection;
mod resume;
mod rules;
mod stop;
mod symbol;

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

pub use crate::amount::Rounding;
pub use account::HOUSE;
pub use algo::{AlgoOrder, AlgoStatus};
pub use command::{CancelRestriction, Command, OrderSelector, Outcome};
pub use event::{Balance, Cause, Event, Execution, Fill, Prevention, Report, Trade};
pub use forced::{Forced, ForcedClose, LIQUIDATION_FEE_RATE};
pub use futures::{Amendment, FuturesCommand};
pub use income::{Income, NewIncome};
pub use isolated::MarginChange;
pub use list::{Leg, ListSelector, NewList, OrderList};
pub use margin::Margin;
pub use order::{
    ExpiryReason, NewOrder, Order, OrderStatus, OrderType, SelfTradePrevention, Side, Terms, TimeInForce,
    WorkingType,
};
pub use position::{LEVERAGE_DEFAULT, LEVERAGE_MAX, MarginType, Modes, Position, PositionSide, Positions};
pub use queries::Depth;
pub use rejection::{Breach, Rejection};
pub use resume::UnknownSymbol;
pub(crate) use resume::{EngineMarks, Holdings, MarketMarks};
pub use rules::{FuturesRules, SilentStreams};
pub use symbol::{
    CREDIT_ASSET, FEE_ASSET, MARGIN_ASSET, PercentBySide, Product, Range, Symbol, SymbolStatus,
};

use crate::deviation::Deviation;
use account::Account;
use market::Market;
use market_executor::MarketExecutor;

/// The commission rates: the part of a trade's proceeds that the exchange keeps.
#[derive(Clone, Copy, Debug)]
pub struct Commission {
    pub maker: Decimal,
    pub taker: Decimal,
}

impl Default for Commission {
    /// Returns 0.1 % for both, as for a Binance account without a discount.
    fn default() -> Commission {
        Commission { maker: Decimal::new(1, 3), taker: Decimal::new(1, 3) }
    }
}

impl Commission {
    /// Returns 0.02 % and 0.05 %, as for a Binance futures account without a discount.
    pub fn futures() -> Commission {
        Commission { maker: Decimal::new(2, 4), taker: Decimal::new(5, 4) }
    }

    /// Returns the commission rate of an account for one fill. The market maker pays none.
    fn rate(&self, account: &str, is_maker: bool) -> Decimal {
        match (account, is_maker) {
            (HOUSE, _) => Decimal::ZERO,
            (_, true) => self.maker,
            (_, false) => self.taker,
        }
    }
}

/// The settings that change how spot fees are charged.
#[derive(Clone, Debug, Default)]
pub(crate) struct Charges {
    /// Asset in which fees are paid while an account has enough of it, as BNB at Binance.
    pub(crate) fee_asset: Option<String>,
    /// Whether fills have neither a commission nor a commission asset.
    pub(crate) are_waived: bool,
}

/// All markets and accounts of one product.
///
/// Invariant: for each asset, all balances and fees add up to the deposits; for futures, minus the cost of
/// open positions, and with the margin asset and its credits counted together.
#[derive(Clone, Debug)]
pub struct Engine {
    product: Product,
    markets: BTreeMap<String, Market>,
    accounts: BTreeMap<String, Account>,
    fees: BTreeMap<String, Decimal>,
    commission: Commission,
    pub(crate) charges: Charges,
    pub(crate) rules: FuturesRules,
    deviations: BTreeSet<Deviation>,
    report_ids: u64,
    /// Each list also uses report ids, so its id is never the highest.
    list_ids: u64,
    algo_ids: u64,
    events: Vec<Event>,
}

impl Engine {
    /// Creates an engine with empty books and empty accounts. The market maker's account is added to
    /// `accounts`.
    pub fn new(product: Product, symbols: Vec<Symbol>, accounts: &[&str], commission: Commission) -> Engine {
        // Futures accounts may owe, because a loss can exceed the balance before it is liquidated.
        let may_owe = |name: &str| name == HOUSE || product == Product::Futures;
        let named = |name: &&str| (name.to_string(), Account::new(may_owe(name)));
        let market = |symbol: Symbol| (symbol.name.clone(), Market::new(product, symbol));
        Engine {
            product,
            markets: symbols.into_iter().map(market).collect(),
            accounts: accounts.iter().chain(&[HOUSE]).map(named).collect(),
            fees: BTreeMap::new(),
            commission,
            charges: Charges::default(),
            rules: FuturesRules::default(),
            deviations: BTreeSet::new(),
            report_ids: 0,
            list_ids: 0,
            algo_ids: 0,
            events: Vec::new(),
        }
    }

    /// Sets the direction in which the quote amounts of new spot trades are rounded. The default is down.
    pub fn set_rounding(&mut self, rounding: Rounding) {
        for market in self.markets.values_mut() {
            market.rounding = rounding;
        }
    }

    /// Returns the direction in which quote amounts are rounded. It is the same on all markets.
    pub fn rounding(&self) -> Rounding {
        self.markets.values().next().map_or(Rounding::Down, |market| market.rounding)
    }

    pub(crate) fn deviations(&self) -> &BTreeSet<Deviation> {
        &self.deviations
    }

    /// Replaces the set of active deviations.
    pub(crate) fn set_deviations(&mut self, deviations: BTreeSet<Deviation>) {
        for market in self.markets.values_mut() {
            market.has_coarse_amounts = deviations.contains(&Deviation::CoarseQuoteAmount);
        }
        self.deviations = deviations;
    }

    /// Ends a deviation that applies only once. Returns whether it was active.
    pub(crate) fn take_deviation(&mut self, deviation: Deviation) -> bool {
        self.deviations.remove(&deviation)
    }

    /// Executes a command at `at_ms`, in milliseconds since 1970.
    pub fn apply(&mut self, at_ms: i64, command: Command) -> Result<Outcome, Rejection> {
        let first_event = self.events.len();
        let cause = match &command {
            Command::Transfer { change, .. } => Cause::Transfer(*change),
            _ => Cause::Order,
        };

        let ids = self.execute(at_ms, command);
        self.emit_account_events(at_ms, cause);
        ids.map(|ids| self.outcome(first_event, &ids))
    }

    /// Executes a command, and returns the ids of the orders that its outcome reports. Where an arm has `??`,
    /// the first error is an unknown symbol and the second a rejection by the market.
    fn execute(&mut self, at_ms: i64, command: Command) -> Result<Vec<u64>, Rejection> {
        match command {
            Command::Place(new) => {
                let symbol = new.symbol.clone();
                Ok(vec![self.execute_on(&symbol, at_ms, |executor| executor.place(new))??])
            }
            Command::Replace(new) => {
                let symbol = new.symbol.clone();
                let place = |executor: &mut MarketExecutor<'_>| {
                    executor.reports_rejections = true;
                    executor.place(new)
                };
                Ok(vec![self.execute_on(&symbol, at_ms, place)??])
            }
            Command::Cancel { account, symbol, which, cancel_id, restriction } => {
                let ids = self.cancellable(&account, &symbol, &which, restriction)?;
                self.execute_on(&symbol, at_ms, |executor| executor.cancel(&ids, &cancel_id))?;
                Ok(ids)
            }
            Command::PlaceList(new) => {
                let symbol = new.stop_loss.symbol.clone();
                let list_id = self.list_ids + 1;
                let ids =
                    self.execute_on(&symbol, at_ms, |executor| executor.place_list(list_id, *new))??;
                self.list_ids = list_id;
                Ok(ids)
            }
            Command::CancelList { account, symbol, which, cancel_id } => {
                let market = self.closable(&symbol)?;
                let list = market.lists.values().find(|list| which.selects(&account, list));
                let legs = market.open_legs(list.ok_or(Rejection::UnknownList)?.id);
                // A stored list has an open leg. Cancelling that takes the other along, unless a deviation
                // leaves it.
                let ids = self.canceled_with(market, &market.open[&legs[0]]);
                self.execute_on(&symbol, at_ms, |executor| executor.cancel(&ids, &cancel_id))?;
                Ok(ids)
            }
            Command::CancelAll { account, symbol, cancel_id } => {
                self.closable(&symbol)?;
                let ids =
                    self.execute_on(&symbol, at_ms, |executor| executor.cancel_all(&account, &cancel_id))?;
                if ids.is_empty() { Err(Rejection::UnknownOrder) } else { Ok(ids) }
            }
            Command::Countdown { account, symbol, until_ms } => {
                let countdowns = &mut self.market_mut(&symbol)?.countdowns;
                match until_ms {
                    Some(until_ms) => countdowns.insert(account, until_ms),
                    None => countdowns.remove(&account),
                };
                Ok(Vec::new())
            }
            Command::Elapse => Ok(self.elapse(at_ms)),
            Command::SetLeverage { account, symbol, leverage } => {
                self.set_leverage(at_ms, account, symbol, leverage)?;
                Ok(Vec::new())
            }
            Command::Futures(command) => self.execute_futures(at_ms, *command),
            Command::Fill { symbol, order_id, quantity } => {
                self.execute_on(&symbol, at_ms, |executor| executor.fill(order_id, quantity))?;
                Ok(vec![order_id])
            }
            Command::Allocate { symbol, order_id, quantity } => self.execute_on(&symbol, at_ms, |executor| {
                executor.routed = Some(order_id);
                executor.fill(order_id, quantity);
                vec![order_id]
            }),
            Command::MovePrice { symbol, price } => {
                self.execute_on(&symbol, at_ms, |executor| executor.move_price(price))?;
                Ok(Vec::new())
            }
            Command::Amend { symbol, order_id, quantity, client_order_id } => {
                self.execute_on(&symbol, at_ms, |executor| {
                    executor.amend(order_id, quantity, client_order_id)
                })??;
                Ok(vec![order_id])
            }
            Command::Expire { symbol, order_id } => {
                self.execute_on(&symbol, at_ms, |executor| {
                    executor.expire(order_id, ExpiryReason::ExchangeCanceled)
                })?;
                Ok(vec![order_id])
            }
            Command::RestartIds { symbol } => {
                let market = self.market_mut(&symbol)?;
                market.trades.clear();
                market.skip_ids(0);
                Ok(Vec::new())
            }
            Command::ExpireAll { symbol } => {
                self.execute_on(&symbol, at_ms, |executor| executor.expire_all())
            }
            Command::SetStatus { symbol, status } => {
                self.market_mut(&symbol)?.status = status;
                Ok(Vec::new())
            }
            Command::Transfer { account, asset, change } => {
                self.transfer(at_ms, &account, &asset, change)?;
                Ok(Vec::new())
            }
        }
    }

    /// Returns the ids of the orders that a cancel would close, or the reason to reject it. Changes nothing.
    fn cancellable(
        &self,
        account: &str,
        symbol: &str,
        which: &OrderSelector,
        restriction: Option<CancelRestriction>,
    ) -> Result<Vec<u64>, Rejection> {
        let market = self.closable(symbol)?;
        let by_client_id = |id: &String| market.find(account, id);
        let found = match which.order_id {
            Some(id) => market.open.get(&id),
            None => which.client_order_id.as_ref().and_then(by_client_id),
        };

        // An order id can belong to another account, or contradict the client order id of the same request.
        let is_selected = |order: &&Order| {
            let has_client_id = which.client_order_id.as_ref().is_none_or(|id| *id == order.client_order_id);
            order.account == account && has_client_id
        };
        let order = found.filter(is_selected).ok_or(Rejection::UnknownOrder)?;

        let has_required_status = match restriction {
            None => true,
            Some(CancelRestriction::OnlyNew) => order.status == OrderStatus::New,
            Some(CancelRestriction::OnlyPartiallyFilled) => order.status == OrderStatus::PartiallyFilled,
        };
        if !has_required_status {
            return Err(Rejection::CancelRestricted);
        }
        Ok(self.canceled_with(market, order))
    }

    /// Returns the id of an order, or the ids of all open legs if it is in a list.
    fn canceled_with(&self, market: &Market, order: &Order) -> Vec<u64> {
        let leaves_leg = self.deviations.contains(&Deviation::OcoCancelLeavesLeg);
        match order.list_id {
            Some(list_id) if !leaves_leg => market.open_legs(list_id),
            _ => vec![order.id],
        }
    }

    /// Deposits `change` into an account, or withdraws it if it is negative. Rejects a withdrawal of more
    /// than the account has available.
    fn transfer(&mut self, at_ms: i64, account: &str, asset: &str, change: Decimal) -> Result<(), Rejection> {
        let name = account.to_owned();

        // A futures account may owe, so `can_lock` always passes for it. Its limit is the balance that no
        // margin uses, and the fee asset is no margin.
        let is_available = match self.product {
            Product::Spot => true,
            Product::Futures if asset == FEE_ASSET => {
                self.accounts.get(account).is_some_and(|account| account.of(asset).free >= -change)
            }
            Product::Futures => change.is_sign_positive() || self.available(account) >= -change,
        };
        let account = self.accounts.get_mut(account).ok_or(Rejection::InsufficientBalance)?;
        if change.is_sign_negative() && !(is_available && account.can_lock(asset, -change)) {
            return Err(Rejection::InsufficientBalance);
        }

        if change.is_sign_negative() {
            account.withdraw(asset, -change);
        } else {
            account.receive(asset, change);
        }

        if self.product == Product::Futures {
            self.report_income(at_ms, NewIncome::new(&name, None, income::TRANSFER, change), asset);
        }
        self.events.push(Event::Transfer { account: name, at_ms, asset: asset.into(), change });
        Ok(())
    }

    /// Returns a market that accepts cancels.
    fn closable(&self, symbol: &str) -> Result<&Market, Rejection> {
        let market = self.markets.get(symbol).ok_or(Rejection::NoSuchSymbol)?;
        match market.status {
            SymbolStatus::Trading | SymbolStatus::CancelOnly => Ok(market),
            SymbolStatus::Halt | SymbolStatus::Break => Err(Rejection::MarketClosed),
            SymbolStatus::Delisted => Err(Rejection::NoSuchSymbol),
        }
    }

    fn market_mut(&mut self, symbol: &str) -> Result<&mut Market, Rejection> {
        self.markets.get_mut(symbol).ok_or(Rejection::NoSuchSymbol)
    }

    /// Runs `act` on one market, with the parts of the engine that it needs.
    fn execute_on<T>(
        &mut self,
        symbol: &str,
        at_ms: i64,
        act: impl FnOnce(&mut MarketExecutor<'_>) -> T,
    ) -> Result<T, Rejection> {
        // The market leaves the map for the call, so that it can be changed while the other markets are read.
        let (name, mut market) = self.markets.remove_entry(symbol).ok_or(Rejection::NoSuchSymbol)?;
        let result = act(&mut MarketExecutor {
            market: &mut market,
            others: &self.markets,
            accounts: &mut self.accounts,
            fees: &mut self.fees,
            commission: self.commission,
            charges: &self.charges,
            rules: &self.rules,
            hides_fee: self.deviations.contains(&Deviation::HiddenFee),
            report_ids: &mut self.report_ids,
            first_event: self.events.len(),
            events: &mut self.events,
            at_ms,
            reports_rejections: false,
            routed: None,
        });
        self.markets.insert(name, market);
        Ok(result)
    }

    /// Emits an event for each account whose balances or positions have changed since its last event.
    fn emit_account_events(&mut self, at_ms: i64, cause: Cause) {
        for (name, account) in &mut self.accounts {
            let balances = account.take_changed();
            let with_positions = |symbol: String| {
                let positions = self.markets[&symbol].positions_of(name);
                (symbol, positions)
            };
            let positions: Vec<_> = account.take_moved().into_iter().map(with_positions).collect();
            if !balances.is_empty() || !positions.is_empty() {
                self.events.push(Event::Account { account: name.clone(), at_ms, cause, balances, positions });
            }
        }
    }

    /// Builds the result of a command from its events, which begin at `first_event`: the last state and the
    /// fills of the orders with these ids, and every state of an algo order.
    fn outcome(&self, first_event: usize, ids: &[u64]) -> Outcome {
        let mut orders: BTreeMap<u64, Order> = BTreeMap::new();
        let mut fills = Vec::new();
        let mut algo_orders = Vec::new();
        let wanted: BTreeSet<&u64> = ids.iter().collect();

        for event in &self.events[first_event..] {
            if let Event::Algo(algo) = event {
                algo_orders.push(AlgoOrder::clone(algo));
            }
            let Event::Report(report) = event else { continue };
            if wanted.contains(&report.order.id) {
                orders.insert(report.order.id, report.order.clone());
                fills.extend(report.fill.clone());
            }
        }
        Outcome { orders: orders.into_values().collect(), fills, algo_orders }
    }

    /// Returns the events since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }
}
