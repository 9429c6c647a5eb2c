//! Queries of futures orders, trades and income, within Binance's retention periods.
//!
//! They read from the lagging views. A closed order without fills is not found three days after its creation,
//! and no closed order, trade or income after three months. A listing covers at most seven days, by default
//! the last seven.
//!
//! Single orders come from the memory view, and listings from the database view.

use std::ops::RangeInclusive;

use serde_json::{Value, json};

use super::super::query::{find, limited};
use super::super::symbols::requested_symbols;
use super::super::trading::{symbol, which};
use super::wire;
use crate::amount::show;
use crate::engine::{Fill, Forced, Income, Order, Product};
use crate::limits::{
    FORCED_ROWS_DEFAULT, FORCED_ROWS_MAX, FUTURES_HISTORY_MS_MAX, FUTURES_LISTED_MS_MAX, INCOME_ROWS_DEFAULT,
    ROWS_DEFAULT, ROWS_MAX, UNFILLED_ORDER_AGE_MS_MAX,
};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};
use crate::view::View;

/// Returns an order from the memory view, or else from the database view.
pub(super) fn order(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let which = which(request.params, "orderId", "origClientOrderId")?;
    let now_ms = venue.now_ms();
    let find = |view: &View| {
        let found = find(view, request.account(), &symbol, &which);
        found.filter(|order| is_order_retained(order, now_ms)).map(wire::order)
    };
    let found = find(venue.memory(Product::Futures));
    found.or_else(|| find(venue.database(Product::Futures))).ok_or_else(Refusal::no_such_order)
}

/// Lists the account's orders on a symbol, open and closed. `orderId` is the lowest id to list.
pub(super) fn all_orders(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let first = request.params.id("orderId")?;
    let now_ms = venue.now_ms();
    let listing = Listing::of(request.params, now_ms, first.is_some(), ROWS_DEFAULT)?;

    let orders = venue.database(Product::Futures).orders_from(&symbol, first.unwrap_or(0));
    let listed = orders.filter(|order| {
        order.account == request.account()
            && listing.contains(order.created_ms)
            && is_order_retained(order, now_ms)
    });
    Ok(listing.rows(listed).into_iter().map(wire::order_of_listing).collect())
}

/// Lists the account's liquidations and auto-deleveragings, optionally by symbol and kind.
pub(super) fn forced_orders(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbols = requested_symbols(venue, request)?;
    let kinds: &[Forced] = match request.params.text("autoCloseType")? {
        None => &[Forced::Liquidation, Forced::Adl],
        Some("LIQUIDATION") => &[Forced::Liquidation],
        Some("ADL") => &[Forced::Adl],
        Some(_) => return Err(Refusal::invalid("autoCloseType")),
    };
    let now_ms = venue.now_ms();
    let mut listing = Listing::of(request.params, now_ms, false, FORCED_ROWS_DEFAULT)?;
    listing.limit = listing.limit.min(FORCED_ROWS_MAX);

    let listed = venue.database(Product::Futures).orders().filter(|order| {
        let is_named = order.forced.is_some_and(|kind| kinds.contains(&kind))
            && symbols.as_ref().is_none_or(|symbols| symbols.contains(&order.symbol));
        let is_in_time = listing.contains(order.created_ms) && is_order_retained(order, now_ms);
        order.account == request.account() && is_named && is_in_time
    });
    let mut listed: Vec<&Order> = listed.collect();
    listed.sort_by_key(|order| order.created_ms);
    Ok(listing.rows(listed.into_iter()).into_iter().map(wire::forced_order).collect())
}

/// Lists the account's fills on a symbol, from the trade `fromId` on or in a time range, but not both.
/// Settings decide whether forced fills are listed, and whether a fee is negative.
pub(super) fn trades(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let (first, order_id) = (params.id("fromId")?, params.id("orderId")?);
    if first.is_some() && (params.raw("startTime").is_some() || params.raw("endTime").is_some()) {
        return Err(Refusal::bad_combination());
    }
    let (now_ms, rules) = (venue.now_ms(), venue.futures_rules());
    let listing = Listing::of(params, now_ms, first.or(order_id).is_some(), ROWS_DEFAULT)?;

    let fills = venue.database(Product::Futures).fills_from(&symbol, first.unwrap_or(0));
    let listed = fills.filter(|fill| {
        let is_named = fill.account == request.account() && order_id.is_none_or(|id| id == fill.order_id);
        // `true`: a fill is kept as long as an order with fills.
        let is_visible =
            is_retained(fill.at_ms, true, now_ms) && (rules.forced_trades_listed || !fill.is_forced);
        is_named && is_visible && listing.contains(fill.at_ms)
    });

    let row = |fill: &Fill| {
        let mut row = wire::fill(fill);
        if rules.negative_fees && !fill.commission.is_zero() {
            row["commission"] = json!(show(-fill.commission));
        }
        row
    };
    Ok(listing.rows(listed).into_iter().map(row).collect())
}

/// Lists the changes of the account's wallet, optionally by symbol and type. `page` counts from 1, and is
/// read only with the setting `income_pages`.
pub(super) fn incomes(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let params = request.params;
    let symbol = requested_symbols(venue, request)?.and_then(|mut names| names.pop());
    let kind = params.text("incomeType")?;
    let now_ms = venue.now_ms();
    // `false`: income cannot be listed from an id on, so the default time range applies.
    let mut listing = Listing::of(params, now_ms, false, INCOME_ROWS_DEFAULT)?;
    // Unlike orders and trades, income without an end is listed up to the present.
    if params.raw("endTime").is_none() {
        listing.times_ms = *listing.times_ms.start()..=i64::MAX;
    }

    let page = params.id("page")?.filter(|_| venue.futures_rules().income_pages);
    let pages_before = usize::try_from(page.unwrap_or(1).saturating_sub(1)).unwrap_or(usize::MAX);
    // Pages count from the oldest row.
    listing.from_oldest |= page.is_some();

    let listed = venue.database(Product::Futures).income().filter(|income| {
        let is_named =
            (symbol.is_none() || income.symbol == symbol) && kind.is_none_or(|kind| kind == income.kind);
        let is_in_time = listing.contains(income.at_ms) && is_retained(income.at_ms, true, now_ms);
        income.account == request.account() && is_named && is_in_time
    });
    let listed: Vec<&Income> = listed.skip(pages_before.saturating_mul(listing.limit)).collect();
    Ok(listing.rows(listed.into_iter()).into_iter().map(income).collect())
}

/// Formats income as a query returns it.
pub(crate) fn income(income: &Income) -> Value {
    let trade_id = income.trade_id.map(|id| id.to_string());
    json!({
        "symbol": income.symbol.as_deref().unwrap_or_default(),
        "incomeType": income.kind,
        "income": show(income.amount),
        "asset": income.asset,
        "info": trade_id.as_ref().unwrap_or(&income.kind),
        "time": income.at_ms,
        "tranId": income.id,
        "tradeId": trade_id.as_deref().unwrap_or_default(),
    })
}

/// Returns whether queries still find an order. An open one is always found.
fn is_order_retained(order: &Order, now_ms: i64) -> bool {
    order.status.is_open() || is_retained(order.created_ms, !order.executed.is_zero(), now_ms)
}

/// Returns whether queries still find a closed record. One with fills is kept longer; trades and income count
/// as such.
pub(super) fn is_retained(created_ms: i64, has_fills: bool, now_ms: i64) -> bool {
    let age_ms_max = if has_fills { FUTURES_HISTORY_MS_MAX } else { UNFILLED_ORDER_AGE_MS_MAX };
    now_ms - created_ms <= age_ms_max
}

/// The time range and the row limit of a listing.
pub(super) struct Listing {
    times_ms: RangeInclusive<i64>,
    limit: usize,
    /// Whether the limit keeps the oldest rows instead of the newest.
    from_oldest: bool,
}

impl Listing {
    /// Reads `startTime`, `endTime` and `limit`. A request that names an id has no default time range.
    pub(super) fn of(
        params: &Params,
        now_ms: i64,
        names_id: bool,
        rows_default: usize,
    ) -> Result<Listing, Refusal> {
        let (from_ms, to_ms) = (params.time_ms("startTime")?, params.time_ms("endTime")?);
        let times_ms = match (from_ms, to_ms) {
            (Some(from_ms), Some(to_ms)) if from_ms > to_ms => {
                return Err(Refusal::new(400, -1023, "Start time is greater than end time."));
            }
            (Some(from_ms), Some(to_ms)) if to_ms - from_ms > FUTURES_LISTED_MS_MAX => {
                return Err(Refusal::new(400, -4165, "Maximum time interval is 7 days"));
            }
            (Some(from_ms), Some(to_ms)) => from_ms..=to_ms,
            (Some(from_ms), None) => from_ms..=from_ms + FUTURES_LISTED_MS_MAX,
            (None, Some(to_ms)) => to_ms - FUTURES_LISTED_MS_MAX..=to_ms,
            (None, None) if names_id => i64::MIN..=i64::MAX,
            (None, None) => now_ms - FUTURES_LISTED_MS_MAX..=i64::MAX,
        };
        let limit = params.limit(rows_default, ROWS_MAX)?;
        Ok(Listing { times_ms, limit, from_oldest: names_id || from_ms.is_some() })
    }

    /// Returns whether a time lies in the listing's range.
    pub(super) fn contains(&self, at_ms: i64) -> bool {
        self.times_ms.contains(&at_ms)
    }

    /// Applies the row limit. The result is oldest first.
    pub(super) fn rows<T>(&self, rows: impl DoubleEndedIterator<Item = T>) -> Vec<T> {
        limited(rows, self.limit, self.from_oldest)
    }
}
