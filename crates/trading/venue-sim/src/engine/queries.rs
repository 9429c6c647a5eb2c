//! Read access to the engine: symbols, orders, balances, margin and market data.
//!
//! The endpoints, the market streams and the tests call these functions. None of them changes an order or a
//! balance. An unknown symbol or account gives `None` or an empty result; only the checks of new orders
//! return a [`Rejection`].

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::{
    Balance, Commission, Engine, MARGIN_ASSET, Margin, Modes, NewList, NewOrder, Order, Positions, Rejection,
    Side, Symbol, SymbolStatus, Trade, filter,
};
use crate::amount::{add, sub};

/// The order book by price level, best price first on each side.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Depth {
    pub update_id: u64,
    pub bids: Vec<(Decimal, Decimal)>,
    pub asks: Vec<(Decimal, Decimal)>,
}

impl Depth {
    /// Returns price and quantity of the best bid; zeros if there is none.
    pub fn best_bid(&self) -> (Decimal, Decimal) {
        self.bids.first().copied().unwrap_or_default()
    }

    /// Returns price and quantity of the best ask; zeros if there is none.
    pub fn best_ask(&self) -> (Decimal, Decimal) {
        self.asks.first().copied().unwrap_or_default()
    }
}

impl Engine {
    /// Returns the symbols that clients see: all but the delisted ones.
    pub fn symbols(&self) -> impl Iterator<Item = (&Symbol, SymbolStatus)> {
        self.all_symbols().filter(|(_, status)| *status != SymbolStatus::Delisted)
    }

    /// Returns all symbols with their status, including the delisted ones.
    pub(crate) fn all_symbols(&self) -> impl Iterator<Item = (&Symbol, SymbolStatus)> {
        self.markets.values().map(|market| (&market.symbol, market.status))
    }

    /// Returns a symbol, unless it is delisted.
    pub fn symbol(&self, name: &str) -> Option<&Symbol> {
        let listed = self.markets.get(name).filter(|market| market.status != SymbolStatus::Delisted);
        listed.map(|market| &market.symbol)
    }

    pub fn commission(&self) -> Commission {
        self.commission
    }

    /// Checks an order against the filters without placing it.
    pub fn examine(&self, at_ms: i64, new: &NewOrder) -> Result<(), Rejection> {
        let market = self.markets.get(&new.symbol).ok_or(Rejection::NoSuchSymbol)?;
        filter::check(new, market, at_ms)
    }

    /// Checks a list against the filters without placing it.
    pub fn examine_list(&self, at_ms: i64, new: &NewList) -> Result<(), Rejection> {
        self.examine(at_ms, &new.stop_loss)?;
        self.examine(at_ms, &new.take_profit)?;
        filter::check_list(new, &self.markets[&new.stop_loss.symbol])
    }

    /// Returns whether an asset is the base or the quote of a listed symbol.
    pub(crate) fn lists_asset(&self, asset: &str) -> bool {
        self.symbols().any(|(symbol, _)| symbol.base == asset || symbol.quote == asset)
    }

    /// Returns the open orders on a symbol, sorted by id.
    pub fn open_orders(&self, symbol: &str) -> impl Iterator<Item = &Order> + use<'_> {
        self.markets.get(symbol).into_iter().flat_map(|market| market.open.values())
    }

    pub fn balances(&self, account: &str) -> BTreeMap<String, Balance> {
        self.accounts.get(account).map(|account| account.balances().clone()).unwrap_or_default()
    }

    /// Returns the futures positions of an account by symbol.
    pub fn positions(&self, account: &str) -> impl Iterator<Item = (&str, Positions)> {
        self.markets.iter().map(move |(symbol, market)| (symbol.as_str(), market.positions_of(account)))
    }

    pub fn modes(&self, account: &str) -> Modes {
        self.accounts.get(account).map(|account| account.modes).unwrap_or_default()
    }

    /// Returns the futures wallet of an account, with the parts that are set aside for isolated positions.
    pub fn wallet(&self, account: &str) -> Decimal {
        self.accounts.get(account).map(|account| account.wallet(MARGIN_ASSET)).unwrap_or_default()
    }

    /// Returns the margin of an account's positions and orders on a symbol.
    pub fn margin(&self, account: &str, symbol: &str) -> Margin {
        self.markets.get(symbol).map(|market| market.margin(account, None)).unwrap_or_default()
    }

    /// Returns the balance that an account can still use or withdraw.
    pub fn available(&self, account: &str) -> Decimal {
        let margin: Margin = self.markets.values().map(|market| market.margin(account, None)).sum();
        margin.available(self.wallet(account))
    }

    pub fn mark_price(&self, symbol: &str) -> Option<Decimal> {
        self.markets.get(symbol).map(|market| market.mark_price())
    }

    /// Returns the sum of all long positions in a contract, with that of the market maker.
    pub fn open_interest(&self, symbol: &str) -> Decimal {
        let accounts = self.markets.get(symbol).into_iter().flat_map(|market| market.positions.values());
        let positions = accounts.flat_map(|positions| positions.open());
        positions.map(|(_, position)| position.quantity.max(Decimal::ZERO)).fold(Decimal::ZERO, add)
    }

    pub fn last_price(&self, symbol: &str) -> Option<Decimal> {
        self.markets.get(symbol).map(|market| market.last_price)
    }

    pub fn average_price(&self, symbol: &str, at_ms: i64) -> Option<Decimal> {
        self.markets.get(symbol).map(|market| market.average_price(at_ms))
    }

    /// Returns the latest trades, oldest first.
    pub fn trades(&self, symbol: &str) -> impl DoubleEndedIterator<Item = &Trade> {
        self.markets.get(symbol).into_iter().flat_map(|market| market.trades.iter())
    }

    pub fn depth(&self, symbol: &str, levels: usize) -> Option<Depth> {
        let market = self.markets.get(symbol)?;
        Some(Depth {
            update_id: market.book.update_id(),
            bids: market.depth(Side::Buy, levels),
            asks: market.depth(Side::Sell, levels),
        })
    }

    /// Returns the levels that have changed since the last call, with their current quantity.
    pub fn take_depth_changes(&mut self, symbol: &str) -> Option<Depth> {
        let market = self.markets.get_mut(symbol)?;
        let mut depth = Depth { update_id: market.book.update_id(), ..Depth::default() };
        for (side, price) in market.book.take_changed() {
            let level = (price, market.quantity_at(side, price));
            match side {
                Side::Buy => depth.bids.push(level),
                Side::Sell => depth.asks.push(level),
            }
        }
        Some(depth)
    }

    /// Returns the total amount of each asset: all balances and fees, minus the cost of open positions. Only
    /// deposits and withdrawals may change it.
    pub fn supply(&self) -> BTreeMap<String, Decimal> {
        let mut supply = self.fees.clone();
        for market in self.markets.values() {
            for positions in market.positions.values() {
                let sum = supply.entry(market.symbol.quote.clone()).or_default();
                *sum = sub(*sum, positions.net().cost);
            }
        }
        for (asset, balance) in self.accounts.values().flat_map(|account| account.balances()) {
            let sum = supply.entry(asset.clone()).or_default();
            *sum = add(*sum, add(balance.free, balance.locked));
        }
        supply
    }

    /// Returns symbols whose best bid is not below their best ask. There must be none.
    pub fn crossed(&self) -> BTreeSet<&str> {
        let crossed = self.markets.iter().filter(|(_, market)| market.is_crossed());
        crossed.map(|(name, _)| name.as_str()).collect()
    }
}
