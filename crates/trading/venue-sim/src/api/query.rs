//! Queries of orders, lists and trades. They read from the lagging views and never from the engine, as at
//! Binance, so a recent change can be missing.
//!
//! An order that is not in the views is refused with -2013.
//!
//! Single and open orders come from the memory view, and listings from the database view.

use serde_json::Value;

use super::trading::{symbol, which};
use super::{Json, lists, wire};
use crate::engine::{Order, OrderSelector, Product};
use crate::limits::{LISTED_MS_MAX, ROWS_DEFAULT, ROWS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};
use crate::view::View;

/// Returns an order from the memory view, or else from the database view.
pub(crate) fn order(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let which = which(request.params, "orderId", "origClientOrderId")?;
    let account = request.account();
    if let Some(order) = find(venue.memory(request.product), account, &symbol, &which) {
        return Ok(wire::order(order));
    }
    let order = find(venue.database(request.product), account, &symbol, &which);
    order.map(wire::order).ok_or_else(Refusal::no_such_order)
}

/// Finds an order of an account by its ids. If the selector has both, they must belong to the same order.
pub(crate) fn find<'a>(
    view: &'a View,
    account: &str,
    symbol: &str,
    which: &OrderSelector,
) -> Option<&'a Order> {
    let order = match (which.order_id, &which.client_order_id) {
        (Some(id), _) => view.order(symbol, id),
        (None, Some(client_order_id)) => view.find(account, symbol, client_order_id),
        (None, None) => None,
    };
    order.filter(|order| {
        let has_client_id = which.client_order_id.as_ref().is_none_or(|id| *id == order.client_order_id);
        order.account == account && has_client_id
    })
}

/// Lists the account's open orders, on one symbol or on all. `shown` formats an order for spot or for
/// futures.
pub(crate) fn open_orders(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    shown: fn(&Order) -> Value,
) -> Result<Value, Refusal> {
    let wanted = match request.params.raw("symbol") {
        Some(_) => Some(symbol(venue, request)?),
        None => None,
    };
    let open = venue.memory(request.product).open_orders().filter(|order| {
        let is_on_symbol = wanted.as_ref().is_none_or(|symbol| *symbol == order.symbol);
        is_on_symbol && order.account == request.account()
    });
    Ok(open.map(shown).collect())
}

/// Lists the account's orders on a symbol, open and closed. With `orderId` the listing starts at that id, and
/// ignores the time range.
pub(crate) fn all_orders(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let span = Span::of(request.params, "orderId")?;
    let first = request.params.id("orderId")?;
    let orders = venue.database(request.product).orders_from(&symbol, first.unwrap_or(0));
    let own = orders.filter(|order| {
        order.account == request.account() && (first.is_some() || span.contains(order.created_ms))
    });
    Ok(span.rows(own).into_iter().map(wire::order).collect())
}

/// Returns a list from the database view. Of several lists with one client id it returns the newest.
pub(crate) fn list(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let which = lists::which(request.params, "origClientOrderId")?;
    let found = venue.database(Product::Spot).lists().rfind(|list| which.selects(request.account(), list));
    found.map(wire::list).ok_or_else(Refusal::no_such_list)
}

pub(crate) fn open_lists(venue: &mut Venue, request: &RequestContext<'_>) -> Value {
    let lists = venue.memory(Product::Spot).lists();
    lists.filter(|list| list.account == request.account() && !list.is_done).map(wire::list).collect()
}

/// Lists the account's order lists, from the id `fromId` on or in a time range.
pub(crate) fn all_lists(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let span = Span::of(request.params, "fromId")?;
    let first = request.params.id("fromId")?;
    span.refuse_with(first)?;
    let own = venue.database(Product::Spot).lists().filter(|list| {
        list.account == request.account() && list.id >= first.unwrap_or(0) && span.contains(list.created_ms)
    });
    Ok(span.rows(own).into_iter().map(wire::list).collect())
}

/// Lists the account's fills on a symbol, except those by smart order routing. A time range cannot be
/// combined with `fromId` or `orderId`.
pub(crate) fn my_trades(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Json, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let span = Span::of(params, "fromId")?;
    let (first, order_id) = (params.id("fromId")?, params.id("orderId")?);
    span.refuse_with(first.or(order_id))?;

    let fills = venue.database(request.product).fills_from(&symbol, first.unwrap_or(0));
    let own = fills.filter(|fill| fill.allocation_id.is_none()).filter(|fill| {
        let of_order = order_id.is_none_or(|id| id == fill.order_id);
        fill.account == request.account() && of_order && span.contains(fill.at_ms)
    });
    Ok(Json::Text(wire::fills(&span.rows(own))))
}

/// Lists the fills by smart order routing (SOR), which `myTrades` leaves out.
pub(crate) fn my_allocations(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let mut span = Span::of(params, "fromAllocationId")?;
    // Unlike in the other listings, the limit keeps the oldest rows also if the request sets no bound.
    span.from_oldest |= span.to_ms.is_none();
    let (first, order_id) = (params.id("fromAllocationId")?, params.id("orderId")?);
    span.refuse_with(first.or(order_id))?;

    let own = venue.database(request.product).fills_from(&symbol, 0).filter(|fill| {
        let is_listed = fill.allocation_id.is_some_and(|id| id >= first.unwrap_or(0));
        let of_order = order_id.is_none_or(|id| id == fill.order_id);
        is_listed && fill.account == request.account() && of_order && span.contains(fill.at_ms)
    });
    Ok(span.rows(own).into_iter().map(wire::fill).collect())
}

/// The time range and the row limit of a listing.
struct Span {
    from_ms: Option<i64>,
    to_ms: Option<i64>,
    limit: usize,
    /// Whether the limit keeps the oldest rows instead of the newest.
    from_oldest: bool,
}

impl Span {
    /// Reads `startTime`, `endTime` and `limit`. `first` names the parameter with the lowest id to list. With
    /// that or with a start time, the limit keeps the oldest rows.
    fn of(params: &Params, first: &str) -> Result<Span, Refusal> {
        let (from_ms, to_ms) = (params.time_ms("startTime")?, params.time_ms("endTime")?);
        if let (Some(from_ms), Some(to_ms)) = (from_ms, to_ms)
            && to_ms - from_ms > LISTED_MS_MAX
        {
            return Err(Refusal::interval_too_long());
        }
        let from_oldest = from_ms.is_some() || params.raw(first).is_some();
        Ok(Span { from_ms, to_ms, limit: params.limit(ROWS_DEFAULT, ROWS_MAX)?, from_oldest })
    }

    /// Refuses a time range together with an id.
    fn refuse_with(&self, id: Option<u64>) -> Result<(), Refusal> {
        let is_bounded = self.from_ms.is_some() || self.to_ms.is_some();
        if is_bounded && id.is_some() { Err(Refusal::bad_combination()) } else { Ok(()) }
    }

    fn contains(&self, at_ms: i64) -> bool {
        self.from_ms.is_none_or(|from_ms| at_ms >= from_ms) && self.to_ms.is_none_or(|to_ms| at_ms <= to_ms)
    }

    /// Returns at most `limit` rows, oldest first.
    fn rows<T>(&self, rows: impl DoubleEndedIterator<Item = T>) -> Vec<T> {
        limited(rows, self.limit, self.from_oldest)
    }
}

/// Returns the oldest or the newest `limit` rows, oldest first.
pub(super) fn limited<T>(
    rows: impl DoubleEndedIterator<Item = T>,
    limit: usize,
    from_oldest: bool,
) -> Vec<T> {
    if from_oldest {
        return rows.take(limit).collect();
    }
    let mut newest: Vec<T> = rows.rev().take(limit).collect();
    newest.reverse();
    newest
}
