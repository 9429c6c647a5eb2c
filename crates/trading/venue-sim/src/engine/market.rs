//! The state of one symbol: open orders, order book, trades, positions and countdowns.
//!
//! Only [`MarketExecutor`](super::market_executor::MarketExecutor) and the engine change it. Closed orders
//! leave it at once; queries find them in the views. Closing an order that is not open is a bug, and panics.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::algo::AlgoOrder;
use super::book::Book;
use super::event::Trade;
use super::list::OrderList;
use super::order::{Order, Side, Terms, WorkingType};
use super::position::Positions;
use super::recent_trades::RecentTrades;
use super::symbol::{Product, Symbol, SymbolStatus};
use crate::amount::{Rounding, add, mul, sub};
use crate::deviation::COARSE_PLACES;
use crate::limits::AVERAGE_MINUTES;

/// A symbol with its open orders.
///
/// Invariants: the best bid is below the best ask; every order in the book is open and working; every pending
/// stop is open and not working.
#[derive(Clone, Debug)]
pub(crate) struct Market {
    pub(crate) product: Product,
    pub(crate) symbol: Symbol,
    pub(crate) status: SymbolStatus,
    /// The direction in which the quote amount of a spot trade is rounded.
    pub(crate) rounding: Rounding,
    /// Whether the deviation `coarse_quote_amount` is active.
    pub(crate) has_coarse_amounts: bool,
    pub(crate) open: BTreeMap<u64, Order>,
    /// The lists that have an open leg.
    pub(crate) lists: BTreeMap<u64, OrderList>,
    pub(crate) book: Book,
    /// Orders that have not reached their stop price yet.
    pub(crate) stops: BTreeSet<u64>,
    /// The open orders that have a `goodTillDate`: that time and the id, earliest first.
    pub(crate) deadlines: BTreeSet<(i64, u64)>,
    /// Ids of open orders by account and client order id, which is unique among open orders.
    by_client_id: BTreeMap<(String, String), u64>,
    pub(crate) last_price: Decimal,
    pub(crate) trades: RecentTrades,
    /// Futures positions by account.
    pub(crate) positions: BTreeMap<String, Positions>,
    /// Algo orders by id, until their status is final.
    pub(crate) algos: BTreeMap<u64, AlgoOrder>,
    /// The mark price, unless it follows the last price.
    pub(crate) pinned_mark: Option<Decimal>,
    /// The time at which all open orders of an account are cancelled, unless the account renews its
    /// countdown.
    pub(crate) countdowns: BTreeMap<String, i64>,
    order_ids: u64,
    trade_ids: u64,
    match_ids: u64,
    allocation_ids: u64,
}

impl Market {
    pub(crate) fn new(product: Product, symbol: Symbol) -> Market {
        Market {
            product,
            status: SymbolStatus::Trading,
            rounding: Rounding::Down,
            has_coarse_amounts: false,
            open: BTreeMap::new(),
            lists: BTreeMap::new(),
            book: Book::default(),
            stops: BTreeSet::new(),
            deadlines: BTreeSet::new(),
            by_client_id: BTreeMap::new(),
            last_price: symbol.opening_price,
            trades: RecentTrades::default(),
            positions: BTreeMap::new(),
            algos: BTreeMap::new(),
            pinned_mark: None,
            countdowns: BTreeMap::new(),
            order_ids: 0,
            trade_ids: 0,
            match_ids: 0,
            allocation_ids: 0,
            symbol,
        }
    }

    pub(crate) fn next_order_id(&mut self) -> u64 {
        self.order_ids += 1;
        self.order_ids
    }

    pub(crate) fn next_trade_id(&mut self) -> u64 {
        self.trade_ids += 1;
        self.trade_ids
    }

    pub(crate) fn next_match_id(&mut self) -> u64 {
        self.match_ids += 1;
        self.match_ids
    }

    /// Allocation ids start at 0, as at Binance. Each allocation also uses a trade id, so they are never the
    /// highest.
    pub(crate) fn next_allocation_id(&mut self) -> u64 {
        self.allocation_ids += 1;
        self.allocation_ids - 1
    }

    /// Returns the highest id used so far, of any kind.
    pub(crate) fn highest_id(&self) -> u64 {
        self.order_ids.max(self.trade_ids).max(self.match_ids).max(self.book.update_id())
    }

    /// Continues with ids above `until`, for all kinds.
    pub(crate) fn skip_ids(&mut self, until: u64) {
        [self.order_ids, self.trade_ids, self.match_ids, self.allocation_ids] = [until; 4];
        self.book.skip_ids(until);
    }

    /// Stores an order as open, or replaces the one with its id. It does not enter the book.
    pub(crate) fn admit(&mut self, order: Order) {
        self.by_client_id.insert((order.account.clone(), order.client_order_id.clone()), order.id);
        self.deadlines.extend(order.terms.good_till_ms.map(|until_ms| (until_ms, order.id)));
        self.open.insert(order.id, order);
    }

    /// Replaces an open order with its amended form, at the same place in the book.
    pub(crate) fn amend(&mut self, order: Order) {
        let before = &self.open[&order.id];
        self.by_client_id.remove(&(before.account.clone(), before.client_order_id.clone()));
        self.book.touch(&order);
        self.admit(order);
    }

    /// Removes a closed order from all indexes.
    pub(crate) fn forget(&mut self, id: u64) -> Order {
        let order = self.open.remove(&id).expect("only an open order is closed");
        self.by_client_id.remove(&(order.account.clone(), order.client_order_id.clone()));
        self.stops.remove(&id);
        if let Some(until_ms) = order.terms.good_till_ms {
            self.deadlines.remove(&(until_ms, id));
        }
        if order.order_type.has_price() {
            self.book.remove(&order);
        }
        order
    }

    /// Returns the account's open order with this client order id.
    pub(crate) fn find(&self, account: &str, client_order_id: &str) -> Option<&Order> {
        let id = self.by_client_id.get(&(account.to_owned(), client_order_id.to_owned()))?;
        self.open.get(id)
    }

    /// Returns the ids of an account's open orders, oldest first.
    pub(crate) fn order_ids_of(&self, account: &str) -> Vec<u64> {
        self.open.values().filter(|order| order.account == account).map(|order| order.id).collect()
    }

    /// Returns the order ids of the open legs of a list.
    pub(crate) fn open_legs(&self, list_id: u64) -> Vec<u64> {
        let legs = self.lists.get(&list_id).into_iter().flat_map(|list| &list.legs);
        legs.map(|leg| leg.order_id).filter(|id| self.open.contains_key(id)).collect()
    }

    /// Stores a public trade, and makes its price the last price.
    pub(crate) fn record(&mut self, trade: Trade) {
        self.last_price = trade.price;
        self.trades.push(trade);
    }

    /// Returns the volume-weighted average price of the last minutes, or the last price if there were no
    /// trades.
    pub(crate) fn average_price(&self, at_ms: i64) -> Decimal {
        let since_ms = at_ms - AVERAGE_MINUTES * 60_000;
        self.trades.average_price(since_ms).unwrap_or(self.last_price)
    }

    /// Returns the total quantity at a price.
    pub(crate) fn quantity_at(&self, side: Side, price: Decimal) -> Decimal {
        let ids = self.book.ids_at(side, price);
        ids.map(|id| self.open[&id].remaining()).fold(Decimal::ZERO, add)
    }

    /// Returns price levels with their quantities, best price first.
    pub(crate) fn depth(&self, side: Side, levels: usize) -> Vec<(Decimal, Decimal)> {
        let prices = self.book.levels(side).take(levels);
        prices.map(|(price, _)| (price, self.quantity_at(side, price))).collect()
    }

    pub(crate) fn mark_price(&self) -> Decimal {
        self.pinned_mark.unwrap_or(self.last_price)
    }

    /// Returns the price that triggers a stop with these terms.
    pub(crate) fn working_price(&self, terms: &Terms) -> Decimal {
        match terms.working_type {
            WorkingType::ContractPrice => self.last_price,
            WorkingType::MarkPrice => self.mark_price(),
        }
    }

    /// Returns the oldest stop that triggers at the current prices.
    pub(crate) fn reached(&self) -> Option<u64> {
        let mut stops = self.stops.iter().map(|id| &self.open[id]);
        stops.find(|stop| stop.triggers_at(self.working_price(&stop.terms))).map(|stop| stop.id)
    }

    /// Returns the first resting order that a move of the market to `price` fills.
    pub(crate) fn first_passed(&self, price: Decimal) -> Option<u64> {
        let bid = self.book.levels(Side::Buy).next().filter(|(bid, _)| *bid >= price);
        let ask = self.book.levels(Side::Sell).next().filter(|(ask, _)| *ask <= price);
        bid.or(ask).and_then(|(_, ids)| ids.front().copied())
    }

    /// Returns the quote amount of a trade. On spot it changes balances, which have eight decimal places.
    pub(crate) fn amount(&self, price: Decimal, quantity: Decimal) -> Decimal {
        match self.product {
            Product::Spot if self.has_coarse_amounts => mul(price, quantity).trunc_with_scale(COARSE_PLACES),
            Product::Spot => self.rounding.apply(mul(price, quantity)),
            Product::Futures => mul(price, quantity),
        }
    }

    /// Returns the most that one trade of this quantity costs, in any direction of rounding.
    pub(crate) fn cost_max(price: Decimal, quantity: Decimal) -> Decimal {
        Rounding::Up.apply(mul(price, quantity))
    }

    /// Returns the amount that an order must lock to be accepted. `planned_quote` is what a market buy spends
    /// at once.
    pub(crate) fn needs(order: &Order, planned_quote: Decimal) -> Decimal {
        match order.side {
            Side::Sell => order.remaining(),
            Side::Buy if order.order_type.has_price() => Market::cost_max(order.price, order.remaining()),
            Side::Buy => planned_quote,
        }
    }

    /// Returns the asset that an order on this side pays.
    pub(crate) fn pays(&self, side: Side) -> &str {
        match side {
            Side::Buy => &self.symbol.quote,
            Side::Sell => &self.symbol.base,
        }
    }

    /// Returns the asset that an order on this side receives.
    pub(crate) fn gets(&self, side: Side) -> &str {
        self.pays(side.other())
    }

    /// Returns the part of `locked` that an order no longer needs after a fill. The order does not contain
    /// the fill yet.
    pub(crate) fn used(product: Product, order: &Order, quantity: Decimal, quote: Decimal) -> Decimal {
        if product == Product::Futures {
            return Decimal::ZERO;
        }
        match order.side {
            Side::Sell => quantity,
            Side::Buy if order.order_type.has_price() => {
                // The rest stays locked at the limit price, so a fill at a better price also frees the
                // difference.
                let remaining_after = sub(order.remaining(), quantity);
                sub(order.locked, Market::cost_max(order.price, remaining_after))
            }
            Side::Buy => quote,
        }
    }

    /// Returns whether the book breaks its invariant.
    pub(crate) fn is_crossed(&self) -> bool {
        match (self.book.best(Side::Buy), self.book.best(Side::Sell)) {
            (Some(bid), Some(ask)) => sub(ask, bid) <= Decimal::ZERO,
            _ => false,
        }
    }
}
