//! The request weight of queries at USD-M futures. Orders and amendments weigh nothing, and count against the
//! account instead.

use crate::queries::{OrderQuery, ReadKind};

/// The default limit of an address per minute, until Binance reports another.
pub(super) const PER_MINUTE: u32 = 2_400;

/// The weight of each request, from Binance's documentation. A stop's weighs as much as an order's.
const ORDER: u32 = 1;
const OPEN_ORDERS: u32 = 40;
const OPEN_ORDERS_OF_SYMBOL: u32 = 1;
const ALL_ORDERS: u32 = 5;
const BALANCES: u32 = 5;
const POSITIONS: u32 = 5;
const TRADES: u32 = 5;
const INCOME: u32 = 30;
const ACCOUNT_SETTINGS: u32 = 5;
const SYMBOL_SETTINGS: u32 = 5;
const MARK_PRICES: u32 = 10;
const EXCHANGE_INFO: u32 = 1;
const ORDER_LIMITS: u32 = 1;
const COUNTDOWN: u32 = 10;

/// Number of orders up to which single queries weigh no more than a page.
pub(super) const SINGLE_LOOKUPS_MAX: usize = (ALL_ORDERS / ORDER) as usize;

/// Estimates the weight of a query from the requests that it probably takes.
pub(super) fn cost(kind: ReadKind<'_>) -> u32 {
    match kind {
        // Orders and stops are two lists.
        ReadKind::OpenOrders => 2 * OPEN_ORDERS,
        ReadKind::Holdings => BALANCES + POSITIONS,
        // Each can be a stop with its triggered order.
        ReadKind::Orders(count) => 2 * ORDER * count.min(SINGLE_LOOKUPS_MAX) as u32,
        ReadKind::Order(query) => resolution_cost(query),
        ReadKind::SymbolRules => EXCHANGE_INFO,
        ReadKind::Trades => TRADES,
        ReadKind::Prices => MARK_PRICES,
        ReadKind::OrderLimits => ORDER_LIMITS,
        ReadKind::Income => INCOME,
        ReadKind::Settings => ACCOUNT_SETTINGS + SYMBOL_SETTINGS,
        ReadKind::Countdown => COUNTDOWN,
    }
}

/// Estimates the weight of one step in the search for an order with an unknown outcome.
fn resolution_cost(query: &OrderQuery) -> u32 {
    // A stop is searched among stops and among orders.
    let kinds = if query.order.is_stop { 2 } else { 1 };
    match query {
        // The order did reach the exchange, so the query is for missing trades.
        OrderQuery { deadline_ms: None, .. } => kinds * ORDER + TRADES,
        // A second "not found" also searches all lists for the order.
        OrderQuery { not_found_ms: Some(_), .. } => {
            kinds * (ORDER + OPEN_ORDERS_OF_SYMBOL + ALL_ORDERS) + TRADES
        }
        _ => kinds * ORDER,
    }
}
