//! The filters of a symbol, applied in the same order as at Binance.
//!
//! The engine checks each new order here. The endpoints do so earlier, when the request arrives, with
//! `Engine::examine`. An order that breaks a filter is rejected with the name of the first one. The market
//! maker is exempt from the limits on open orders.
//!
//! A filter is Binance's word for a limit on new orders, such as the tick size.

use rust_decimal::Decimal;

use super::account::HOUSE;
use super::list::NewList;
use super::market::Market;
use super::order::{NewOrder, OrderType, Side};
use super::rejection::{Breach, Rejection};
use super::symbol::{PercentBySide, Product, Range};
use crate::amount::{is_multiple, mul};
use crate::limits::{OPEN_LISTS_MAX, TRAILING_DELTA_MAX, TRAILING_DELTA_MIN};

/// Checks a new order against every filter of its symbol.
pub(crate) fn check(new: &NewOrder, market: &Market, at_ms: i64) -> Result<(), Rejection> {
    check_amounts(new, market, at_ms)?;
    if new.account != HOUSE { counts(&[new], market) } else { Ok(()) }
}

/// Checks the prices, the quantity and the notional of an order. The limits on the number of open orders are
/// not checked.
pub(crate) fn check_amounts(new: &NewOrder, market: &Market, at_ms: i64) -> Result<(), Rejection> {
    let symbol = &market.symbol;
    let is_futures = market.product == Product::Futures;

    // The price band lies around the reference price, and an order without a limit price is valued at it.
    let reference = match market.product {
        Product::Spot => market.average_price(at_ms),
        Product::Futures if new.has_stop_price() => new.stop_price,
        Product::Futures => market.mark_price(),
    };

    if new.order_type.has_price() {
        within(new.price, &symbol.price, "PRICE_FILTER")?;
        // The market maker ignores the last price: an account that traded far from its quotes must not stop
        // it from quoting.
        if !is_futures || new.account != HOUSE {
            percent(new.side, new.price, reference, &symbol.percent)?;
        }
    }
    if new.has_stop_price() {
        within(new.stop_price, &symbol.price, "PRICE_FILTER")?;
    }
    if let Some(delta) = new.terms.trailing_delta {
        let range =
            Range { min: TRAILING_DELTA_MIN.into(), max: TRAILING_DELTA_MAX.into(), step: Decimal::ZERO };
        within(delta.into(), &range, "TRAILING_DELTA")?;
    }

    // An order by quote amount and a stop that closes the whole position have no quantity yet.
    if new.quote_quantity.is_zero() && !new.terms.close_position {
        within(new.quantity, &symbol.lot, "LOT_SIZE")?;
        // On futures this limit also applies to a stop that will place a market order.
        if new.order_type == OrderType::Market || (is_futures && !new.order_type.has_price()) {
            within(new.quantity, &symbol.market_lot, "MARKET_LOT_SIZE")?;
        }
    }

    // An order that only reduces is exempt, so that a position below the minimum notional can be closed.
    if !new.terms.reduce_only && !new.terms.close_position {
        notional(new, market, reference)?;
    }
    Ok(())
}

/// Checks the limits that count both legs of a list, or the list itself.
pub(crate) fn check_list(new: &NewList, market: &Market) -> Result<(), Rejection> {
    counts(&[&new.stop_loss, &new.take_profit], market)?;

    let open_lists = market.lists.values().filter(|list| list.account == new.stop_loss.account);
    at_most(open_lists.count() + 1, OPEN_LISTS_MAX, "MAX_NUM_ORDER_LISTS")
}

/// Checks an amount against the bounds and the step of a range. The rejection names `filter`.
fn within(amount: Decimal, range: &Range, filter: &'static str) -> Result<(), Rejection> {
    let breach = if amount < range.min {
        Breach::Below(range.min)
    } else if amount > range.max {
        Breach::Above(range.max)
    } else if !is_multiple(amount, range.step) {
        Breach::OffStep
    } else {
        return Ok(());
    };
    Err(Rejection::Filter(filter, breach))
}

/// Checks that a limit price lies in the band that the symbol allows around `average`.
fn percent(side: Side, price: Decimal, average: Decimal, by: &PercentBySide) -> Result<(), Rejection> {
    let (down, up) = match side {
        Side::Buy => (by.bid_down, by.bid_up),
        Side::Sell => (by.ask_down, by.ask_up),
    };
    let range = Range { min: mul(average, down), max: mul(average, up), step: Decimal::ZERO };
    within(price, &range, "PERCENT_PRICE_BY_SIDE")
}

/// Checks the notional. A market order is valued at the average price and has no maximum.
fn notional(new: &NewOrder, market: &Market, average: Decimal) -> Result<(), Rejection> {
    let price = if new.order_type.has_price() { new.price } else { average };
    let notional = if new.quote_quantity.is_zero() { mul(price, new.quantity) } else { new.quote_quantity };
    let max = if new.order_type.has_price() { market.symbol.notional_max } else { Decimal::MAX };
    within(notional, &Range { min: market.symbol.notional_min, max, step: Decimal::ZERO }, "NOTIONAL")
}

/// Checks that the account has room for these new orders.
fn counts(new: &[&NewOrder], market: &Market) -> Result<(), Rejection> {
    let own = || market.open.values().filter(|order| order.account == new[0].account);
    at_most(own().count() + new.len(), market.symbol.orders_max, "MAX_NUM_ORDERS")?;

    let new_stops = new.iter().filter(|order| order.order_type.has_stop()).count();
    if new_stops == 0 {
        return Ok(());
    }
    let pending_stops = own().filter(|order| !order.is_working).count();
    at_most(pending_stops + new_stops, market.symbol.algo_orders_max, "MAX_NUM_ALGO_ORDERS")
}

/// Rejects a count above `max` in the name of `filter`.
fn at_most(count: usize, max: usize, filter: &'static str) -> Result<(), Rejection> {
    if count > max { Err(Rejection::Filter(filter, Breach::Above(max.into()))) } else { Ok(()) }
}
