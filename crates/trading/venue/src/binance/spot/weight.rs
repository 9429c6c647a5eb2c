//! The request weight of queries at Binance Spot.

use crate::queries::{OrderQuery, ReadKind};

/// The default limit of an address per minute, until Binance reports another.
pub(super) const PER_MINUTE: u32 = 6_000;

/// The weight of each request, from Binance's documentation.
const ORDER: u32 = 4;
const OPEN_ORDERS: u32 = 80;
const OPEN_ORDERS_OF_SYMBOL: u32 = 6;
const ALL_ORDERS: u32 = 20;
const ACCOUNT: u32 = 20;
const TRADES: u32 = 20;
const TRADES_OF_ORDER: u32 = 5;
const PRICES: u32 = 4;
const EXCHANGE_INFO: u32 = 20;
const ORDER_LIMITS: u32 = 40;

/// Number of orders up to which single queries weigh no more than a page.
pub(super) const SINGLE_LOOKUPS_MAX: usize = (ALL_ORDERS / ORDER) as usize;

/// Estimates the weight of a query from the requests that it probably takes.
pub(super) fn cost(kind: ReadKind<'_>) -> u32 {
    match kind {
        ReadKind::OpenOrders => OPEN_ORDERS,
        ReadKind::Holdings => ACCOUNT,
        ReadKind::Orders(count) => ORDER * count.min(SINGLE_LOOKUPS_MAX) as u32,
        ReadKind::SymbolRules => EXCHANGE_INFO,
        ReadKind::Trades => TRADES,
        ReadKind::Prices => PRICES,
        ReadKind::OrderLimits => ORDER_LIMITS,
        // Spot has no such requests.
        ReadKind::Income | ReadKind::Settings | ReadKind::Countdown => 0,
        // The order did reach the exchange, so the query is for missing trades.
        ReadKind::Order(OrderQuery { deadline_ms: None, .. }) => ORDER + TRADES_OF_ORDER,
        // A second "not found" also searches all lists for the order.
        ReadKind::Order(OrderQuery { not_found_ms: Some(_), .. }) => {
            ORDER + OPEN_ORDERS_OF_SYMBOL + ALL_ORDERS + TRADES
        }
        ReadKind::Order(_) => ORDER,
    }
}
