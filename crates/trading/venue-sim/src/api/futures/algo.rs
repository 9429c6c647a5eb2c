//! Endpoints that place, cancel and query algo orders: the stops of futures.
//!
//! An algo order cannot be amended. After its trigger it can no longer be cancelled here, only its triggered
//! order can.
//!
//! `algo.stop` has the terms of an algo order, and `algo.triggered` is the order that it has placed. Queries
//! read the lagging views: memory for open orders, database for listings. A single order is searched in both.

use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::super::symbols::requested_symbols;
use super::super::trading::{symbol, which};
use super::super::{EngineStep, extend};
use super::history::{Listing, is_retained};
use super::order_fields::{self, OF_ALGO_ORDER};
use super::refusal::of_order;
use super::trading::{cancelled_all, count_order};
use super::wire::{TRAILING_STOP, average, plain, word};
use crate::engine::{AlgoOrder, FuturesCommand, Order, Product};
use crate::limits::ROWS_DEFAULT;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};
use crate::view::View;

/// The only type of algo order.
const CONDITIONAL: &str = "CONDITIONAL";

/// Checks a new algo order and counts it towards the order limits. Returns the step in which the engine
/// accepts it.
pub(super) fn place(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    if request.params.need("algoType")? != CONDITIONAL {
        return Err(Refusal::invalid("algoType"));
    }
    let stop = order_fields::new_order(venue, request, &OF_ALGO_ORDER)?;
    if !stop.order_type.has_stop() {
        return Err(Refusal::bad_order_type());
    }
    // The last argument is whether it only reduces a position. A throttled exchange accepts no other.
    count_order(venue, request, stop.terms.reduce_only || stop.terms.close_position)?;

    Ok(Box::new(move |venue| {
        let outcome = venue.futures_command(FuturesCommand::PlaceAlgo(stop)).map_err(of_order)?;
        Ok(terms(&outcome.algo_orders[0]))
    }))
}

/// Returns the step in which the engine cancels the pending algo order that the request names, on any symbol.
pub(super) fn cancel(request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let which = which(request.params, "algoId", "clientAlgoId")?;
    let command = FuturesCommand::CancelAlgo { account: request.account().into(), which };
    Ok(Box::new(move |venue| {
        let outcome = venue.futures_command(command).map_err(Refusal::of_cancel)?;
        let stop = &outcome.algo_orders[0].stop;
        Ok(json!({"algoId": stop.id, "clientAlgoId": stop.client_order_id, "code": "200", "msg": "success"}))
    }))
}

/// Cancels all pending algo orders on a symbol. Succeeds also if there are none.
pub(super) fn cancel_all(venue: &Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, request)?;
    let command = FuturesCommand::CancelAlgos { account: request.account().into(), symbol };
    Ok(Box::new(move |venue| {
        venue.futures_command(command).map_err(Refusal::of_cancel)?;
        Ok(cancelled_all())
    }))
}

/// Returns an algo order from the memory view, or else from the database view. Of several with one client id
/// it returns the newest.
pub(super) fn query(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let which = which(request.params, "algoId", "clientAlgoId")?;
    let now_ms = venue.now_ms();
    let find = |view: &View| {
        let found = view.algo_orders().rfind(|algo| algo.is_selected(request.account(), &which));
        found.filter(|algo| is_algo_retained(algo, now_ms)).map(algo_order)
    };
    let found = find(venue.memory(Product::Futures));
    found.or_else(|| find(venue.database(Product::Futures))).ok_or_else(Refusal::no_such_order)
}

/// Lists the account's pending algo orders from the memory view, optionally by symbol or id.
pub(super) fn open(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbols = requested_symbols(venue, request)?;
    let id = request.params.id("algoId")?;
    let open = venue.memory(Product::Futures).algo_orders().filter(|algo| {
        let is_named = symbols.as_ref().is_none_or(|symbols| symbols.contains(&algo.stop.symbol))
            && id.is_none_or(|id| id == algo.stop.id);
        algo.is_pending() && algo.stop.account == request.account() && is_named
    });
    Ok(open.map(algo_order).collect())
}

/// Lists the account's algo orders on a symbol from the database view, in any status. `algoId` is the lowest
/// id to list.
pub(super) fn all(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let first = request.params.id("algoId")?;
    let now_ms = venue.now_ms();
    let listing = Listing::of(request.params, now_ms, first.is_some(), ROWS_DEFAULT)?;
    let listed = venue.database(Product::Futures).algo_orders().filter(|algo| {
        let stop = &algo.stop;
        let is_named =
            stop.account == request.account() && stop.symbol == symbol && stop.id >= first.unwrap_or(0);
        is_named && listing.contains(stop.created_ms) && is_algo_retained(algo, now_ms)
    });
    Ok(listing.rows(listed).into_iter().map(algo_order).collect())
}

/// Returns whether queries still find an algo order. One with a final status ages like a closed order.
fn is_algo_retained(algo: &AlgoOrder, now_ms: i64) -> bool {
    let has_fills = algo.triggered.as_ref().is_some_and(|order| !order.executed.is_zero());
    !algo.status.is_final() || is_retained(algo.stop.created_ms, has_fills, now_ms)
}

/// Formats the answer to a new algo order.
fn terms(algo: &AlgoOrder) -> Value {
    let stop = &algo.stop;
    let mut value = json!({
        "algoId": stop.id,
        "clientAlgoId": stop.client_order_id,
        "algoType": CONDITIONAL,
        "orderType": type_of(stop),
        "symbol": stop.symbol,
        "side": stop.side.as_str(),
        "positionSide": stop.terms.position_side.as_str(),
        "timeInForce": stop.time_in_force.as_str(),
        "quantity": plain(stop.quantity),
        "algoStatus": algo.status.as_str(),
        "triggerPrice": trigger_price(stop),
        "price": plain(stop.price),
        "icebergQuantity": null,
        "selfTradePreventionMode": stop.self_trade_prevention.as_str(),
        "workingType": stop.terms.working_type.as_str(),
        "priceMatch": "NONE",
        "closePosition": stop.terms.close_position,
        "priceProtect": stop.terms.price_protect,
        "reduceOnly": stop.terms.reduce_only,
        "createTime": stop.created_ms,
        "updateTime": stop.updated_ms,
        "triggerTime": algo.triggered_ms.unwrap_or(0),
        "goodTillDate": stop.terms.good_till_ms.unwrap_or(0),
    });
    if let Some(bps) = stop.terms.trailing_delta {
        let percent = Decimal::new(bps, 2);
        extend(&mut value, json!({"activatePrice": plain(stop.stop_price), "callbackRate": plain(percent)}));
    }
    value
}

fn type_of(stop: &Order) -> &'static str {
    if stop.terms.trailing_delta.is_some() { TRAILING_STOP } else { word(stop.order_type) }
}

/// Formats the trigger price; zero for a trailing stop, for which Binance does not document it.
fn trigger_price(stop: &Order) -> String {
    plain(if stop.terms.trailing_delta.is_some() { Decimal::ZERO } else { stop.stop_price })
}

/// Formats an algo order as a query returns it.
pub(crate) fn algo_order(algo: &AlgoOrder) -> Value {
    let actual = match &algo.triggered {
        None => json!({"actualOrderId": "", "actualPrice": "0.00000"}),
        Some(order) => json!({
            "actualOrderId": order.id.to_string(),
            "actualPrice": average(order),
            "actualType": word(order.order_type),
            "actualQty": plain(order.executed),
        }),
    };
    let mut value = terms(algo);
    extend(&mut value, actual);
    value["isActivated"] = json!(algo.is_activated());
    value
}

/// Formats the field `o` of the event `ALGO_UPDATE`.
pub(super) fn update(algo: &AlgoOrder) -> Value {
    let stop = &algo.stop;
    let mut value = json!({
        "caid": stop.client_order_id,
        "aid": stop.id,
        "at": CONDITIONAL,
        "o": type_of(stop),
        "s": stop.symbol,
        "S": stop.side.as_str(),
        "ps": stop.terms.position_side.as_str(),
        "f": stop.time_in_force.as_str(),
        "q": plain(stop.quantity),
        "X": algo.status.as_str(),
        "ai": algo.triggered.as_ref().map(|order| order.id.to_string()).unwrap_or_default(),
        "tp": trigger_price(stop),
        "p": plain(stop.price),
        "V": stop.self_trade_prevention.as_str(),
        "wt": stop.terms.working_type.as_str(),
        "pm": "NONE",
        "cp": stop.terms.close_position,
        "pP": stop.terms.price_protect,
        "R": stop.terms.reduce_only,
        "tt": algo.triggered_ms.unwrap_or(0),
        "gtd": stop.terms.good_till_ms.unwrap_or(0),
        "ia": algo.is_activated(),
    });
    if let Some(order) = &algo.triggered {
        extend(
            &mut value,
            json!({"ap": average(order), "aq": plain(order.executed), "act": word(order.order_type)}),
        );
    }
    if let Some(reason) = &algo.reject_reason {
        value["rm"] = json!(reason);
    }
    value
}
