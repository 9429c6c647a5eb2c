//! Endpoints that place, amend and cancel futures orders, and the countdown.
//!
//! Parameters, order limits and filters are checked here. Margin, duplicates and matching are the engine's:
//! it runs the [`EngineStep`] that a handler returns. A refused request changes no order. The orders of a
//! batch succeed or fail independently.

use serde_json::{Value, json};

use super::super::EngineStep;
use super::super::query::find;
use super::super::trading::{symbol, which};
use super::order_fields::{self, OF_ORDER};
use super::refusal::{of_amendment, of_order};
use super::wire;
use crate::engine::{Amendment, Command, FuturesCommand, NewOrder, Order, OrderSelector, Rejection};
use crate::limits::{BATCH_MAX, COUNTDOWN_MS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// Checks a new order and counts it towards the order limits. Returns the step in which the engine places it.
/// The answer shows its fills only with `newOrderRespType=RESULT`.
pub(super) fn place(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let order = new_order(venue, request)?;
    let wants_result = match request.params.text("newOrderRespType")? {
        None | Some("ACK") => false,
        Some("RESULT") => true,
        Some(_) => return Err(Refusal::invalid("newOrderRespType")),
    };

    count_order(venue, request, order.terms.reduce_only || order.terms.close_position)?;
    let product = request.product;
    venue.examine(product, &order).map_err(of_order)?;

    Ok(Box::new(move |venue| {
        let outcome = venue.command(product, Command::Place(order)).map_err(of_order)?;
        let order = &outcome.orders[0];
        Ok(if wants_result { wire::changed(order) } else { wire::accepted(order) })
    }))
}

/// Parses a new order. Refuses a stop, which belongs to the algo order endpoint, unless the setting
/// `stops_at_order_route` is on.
fn new_order(venue: &mut Venue, request: &RequestContext<'_>) -> Result<NewOrder, Refusal> {
    let word = request.params.raw("type").unwrap_or_default();
    let is_stop = word == wire::TRAILING_STOP || wire::order_type(word).is_some_and(|known| known.has_stop());
    if is_stop && !venue.futures_rules().stops_at_order_route {
        let msg =
            "Order type not supported for this endpoint. Please use the Algo Order API endpoints instead.";
        return Err(Refusal::new(400, -4120, msg));
    }
    order_fields::new_order(venue, request, &OF_ORDER)
}

/// Counts an order, algo order or amendment towards the order limits. A throttled exchange accepts only those
/// that reduce.
pub(super) fn count_order(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    reduces: bool,
) -> Result<(), Refusal> {
    if venue.futures_rules().throttled && !reduces {
        return Err(Refusal::throttled());
    }
    venue.count_orders(request, 1)
}

/// Changes the price and the quantity of a limit order. The answer is the order, which the amendment may have
/// cancelled.
pub(super) fn amend(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let params = request.params;
    order_fields::refuse_price_match(params)?;
    let mut which = which(params, "orderId", "origClientOrderId")?;
    // If the request has both ids, only the order id counts.
    if which.order_id.is_some() {
        which.client_order_id = None;
    }

    let modify_id = params.id("modifyId")?;
    let amendment = Amendment {
        account: request.account().into(),
        symbol: symbol(venue, request)?,
        which,
        side: order_fields::side(params)?,
        // `true`: price and quantity are both required, even if only one changes.
        price: order_fields::price(params, true)?,
        quantity: order_fields::quantity(params, true)?,
        reduce_only: params.flag("reduceOnly")?.unwrap_or(false),
        modify_id,
    };
    count_order(venue, request, amendment.reduce_only)?;

    Ok(Box::new(move |venue| {
        let outcome = venue.futures_command(FuturesCommand::Amend(amendment)).map_err(of_amendment)?;
        Ok(wire::amended(&outcome.orders[0], modify_id))
    }))
}

/// Checks an order's parameters and filters without placing it. The answer shows the order with the id 0.
pub(super) fn test(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let order = new_order(venue, request)?;
    venue.examine(request.product, &order).map_err(of_order)?;
    Ok(wire::tested(&Order::new(0, order, venue.now_ms())))
}

/// Places several orders independently of each other. The answer has the refusal of an order in its place.
pub(super) fn place_batch(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let list = request.params.need("batchOrders")?;
    let orders: Vec<Value> = serde_json::from_str(list).map_err(|_| Refusal::bad_json())?;
    if orders.is_empty() || orders.len() > BATCH_MAX {
        return Err(Refusal::new(400, -4082, "Invalid number of batch place orders."));
    }

    let place_one = |order: &Value| {
        let params = Params::from_json(Some(order))?;
        place(venue, &RequestContext { params: &params, ..*request })
    };
    Ok(batch_step(orders.iter().map(place_one).collect()))
}

/// Combines several engine steps into one. The answer has the refusal of a step in its place.
fn batch_step(steps: Vec<Result<EngineStep, Refusal>>) -> EngineStep {
    Box::new(move |venue| {
        let run_step = |step: Result<EngineStep, Refusal>| step.and_then(|step| step(venue));
        Ok(steps.into_iter().map(run_step).map(or_refusal).collect())
    })
}

pub(super) fn cancel(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, request)?;
    let which = which(request.params, "orderId", "origClientOrderId")?;
    Ok(cancel_one(request, symbol, which))
}

/// Returns the step in which the engine cancels one order. A futures cancel has no client id of its own.
fn cancel_one(request: &RequestContext<'_>, symbol: String, which: OrderSelector) -> EngineStep {
    let command = Command::Cancel {
        account: request.account().into(),
        symbol,
        which,
        cancel_id: String::new(),
        restriction: None,
    };
    let product = request.product;
    Box::new(move |venue| {
        let outcome = venue.command(product, command).map_err(Refusal::of_cancel)?;
        Ok(wire::changed(&outcome.orders[0]))
    })
}

/// Cancels several orders independently of each other, as [`place_batch`] places them.
pub(super) fn cancel_batch(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, request)?;
    let params = request.params;
    let by_id = list(params, "orderIdList", |value| {
        let id = value.as_u64()?;
        Some(OrderSelector { order_id: Some(id), client_order_id: None })
    })?;
    let by_client_id = list(params, "origClientOrderIdList", |value| {
        let id = value.as_str()?.to_owned();
        Some(OrderSelector { order_id: None, client_order_id: Some(id) })
    })?;

    let wanted = [by_id, by_client_id].concat();
    // `BATCH_MAX` is the limit for new orders. A batch of cancels can be twice as long.
    if wanted.is_empty() || wanted.len() > BATCH_MAX * 2 {
        return Err(Refusal::new(400, -4083, "Invalid number of batch cancel orders."));
    }
    let cancel = |which: OrderSelector| Ok(cancel_one(request, symbol.clone(), which));
    Ok(batch_step(wanted.into_iter().map(cancel).collect()))
}

/// Parses a parameter that holds a JSON list, with `read` for each element. A missing parameter is an empty
/// list. The name may be in lower case, as ccxt sends it.
fn list<T>(params: &Params, name: &str, read: impl Fn(&Value) -> Option<T>) -> Result<Vec<T>, Refusal> {
    let Some(text) = params.text(name)?.or(params.text(&name.to_lowercase())?) else { return Ok(Vec::new()) };
    let values: Vec<Value> = serde_json::from_str(text).map_err(|_| Refusal::invalid(name))?;
    values.iter().map(read).collect::<Option<Vec<T>>>().ok_or_else(|| Refusal::invalid(name))
}

/// Returns the row of one order in the answer to a batch: its answer, or the body of its refusal.
fn or_refusal(answer: Result<Value, Refusal>) -> Value {
    answer.unwrap_or_else(|refusal| refusal.body())
}

/// Cancels all open orders on a symbol. Succeeds also if there are none.
pub(super) fn cancel_all(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, request)?;
    let account = request.account().into();
    let command = Command::CancelAll { account, symbol, cancel_id: String::new() };
    let product = request.product;
    Ok(Box::new(move |venue| match venue.command(product, command) {
        // The engine reports `UnknownOrder` if nothing was open.
        Ok(_) | Err(Rejection::UnknownOrder) => Ok(cancelled_all()),
        Err(rejection) => Err(Refusal::of_cancel(rejection)),
    }))
}

pub(super) fn cancelled_all() -> Value {
    json!({"code": 200, "msg": "The operation of cancel all open order is done."})
}

/// Starts a countdown after which all orders of the account on the symbol are cancelled. A new request
/// restarts it; 0 stops it.
pub(super) fn countdown(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, request)?;
    let wanted = request.params.number("countdownTime")?.ok_or_else(|| Refusal::missing("countdownTime"))?;
    if wanted > COUNTDOWN_MS_MAX {
        return Err(Refusal::too_great("countdownTime", COUNTDOWN_MS_MAX.unsigned_abs()));
    }

    let product = request.product;
    let account = request.account().into();
    Ok(Box::new(move |venue| {
        let until_ms = (wanted > 0).then(|| venue.now_ms() + wanted);
        let command = Command::Countdown { account, symbol: symbol.clone(), until_ms };
        venue.command(product, command).map_err(of_order)?;
        Ok(json!({"symbol": symbol, "countdownTime": wanted.to_string()}))
    }))
}

/// Returns an order from the lagging memory view, if it is open there.
pub(super) fn open_order(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, request)?;
    let which = which(request.params, "orderId", "origClientOrderId")?;
    let found = find(venue.memory(request.product), request.account(), &symbol, &which);
    let open = found.filter(|order| order.status.is_open());
    open.map(wire::order).ok_or_else(Refusal::no_such_order)
}
