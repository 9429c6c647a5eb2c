//! Endpoints that place, amend and cancel futures orders, and the countdown.
//!
//! Parameters, order limits and filters are checked here. Margin, duplicates and matching are the engine's: it runs the
//! [`EngineStep`] that a handler returns. A refused request changes no order. The orders of a batch succeed or fail
//! independently.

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

pub(super) fn place(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let order = new_order(venue, visitor)?;
    let tells_result = match visitor.params.text("newOrderRespType")? {
        None | Some("ACK") => false,
        Some("RESULT") => true,
        Some(_) => return Err(Refusal::invalid("newOrderRespType")),
    };
    count_order(venue, visitor, order.terms.reduce_only || order.terms.close_position)?;
    let product = visitor.product;
    venue.examine(product, &order).map_err(of_order)?;
    Ok(Box::new(move |venue| {
        let outcome = venue.command(product, Command::Place(order)).map_err(of_order)?;
        let order = &outcome.orders[0];
        Ok(if tells_result { wire::changed(order) } else { wire::accepted(order) })
    }))
}

fn new_order(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<NewOrder, Refusal> {
    let word = visitor.params.raw("type").unwrap_or_default();
    let is_stop =
        word == "TRAILING_STOP_MARKET" || wire::order_type(word).is_some_and(|known| known.has_stop());
    if is_stop && !venue.futures_rules().stops_at_order_route {
        let msg =
            "Order type not supported for this endpoint. Please use the Algo Order API endpoints instead.";
        return Err(Refusal::new(400, -4120, msg));
    }
    order_fields::new_order(venue, visitor, &OF_ORDER)
}

/// Counts an order, algo order or amendment towards the order limits. A throttled exchange accepts only those that reduce.
pub(super) fn count_order(
    venue: &mut Venue,
    visitor: &RequestContext<'_>,
    reduces: bool,
) -> Result<(), Refusal> {
    if venue.futures_rules().throttled && !reduces {
        return Err(Refusal::throttled());
    }
    venue.count_orders(visitor, 1)
}

/// Changes the price and the quantity of a limit order. The answer is the order, which the amendment may have cancelled.
pub(super) fn amend(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let params = visitor.params;
    order_fields::refuse_unsupported(params)?;
    let mut which = which(params, "orderId", "origClientOrderId")?;
    which.client_order_id.take_if(|_| which.order_id.is_some());
    let modify_id = params.id("modifyId")?;
    let amendment = Amendment {
        account: visitor.account().into(),
        symbol: symbol(venue, visitor)?,
        which,
        side: order_fields::side(params)?,
        price: order_fields::price(params, true)?,
        quantity: order_fields::quantity(params, true)?,
        reduce_only: params.flag("reduceOnly")?.unwrap_or(false),
        modify_id,
    };
    count_order(venue, visitor, amendment.reduce_only)?;

    Ok(Box::new(move |venue| {
        let outcome = venue.futures_command(FuturesCommand::Amend(amendment)).map_err(of_amendment)?;
        Ok(wire::amended(&outcome.orders[0], modify_id))
    }))
}

pub(super) fn test(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let order = new_order(venue, visitor)?;
    venue.examine(visitor.product, &order).map_err(of_order)?;
    Ok(wire::changed(&Order::new(0, order, venue.now_ms())))
}

/// Places several orders independently of each other. The answer has the refusal of an order in its place.
pub(super) fn place_batch(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let wrong = || Refusal::new(400, -4082, "Invalid number of batch place orders.");
    let list = visitor.params.need("batchOrders")?;
    let orders: Vec<Value> = serde_json::from_str(list).map_err(|_| Refusal::bad_json())?;
    if orders.is_empty() || orders.len() > BATCH_MAX {
        return Err(wrong());
    }
    let place_one = |order: &Value| {
        let params = Params::from_json(Some(order))?;
        place(venue, &RequestContext { params: &params, ..*visitor })
    };
    Ok(each(orders.iter().map(place_one).collect()))
}

/// Combines several engine steps into one. The answer has the refusal of a step in its place.
fn each(steps: Vec<Result<EngineStep, Refusal>>) -> EngineStep {
    Box::new(move |venue| {
        let carry_out = |step: Result<EngineStep, Refusal>| step.and_then(|step| step(venue));
        Ok(steps.into_iter().map(carry_out).map(or_refusal).collect())
    })
}

pub(super) fn cancel(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let which = which(visitor.params, "orderId", "origClientOrderId")?;
    Ok(cancel_one(visitor, symbol, which))
}

fn cancel_one(visitor: &RequestContext<'_>, symbol: String, which: OrderSelector) -> EngineStep {
    let command = Command::Cancel {
        account: visitor.account().into(),
        symbol,
        which,
        cancel_id: String::new(),
        restriction: None,
    };
    let product = visitor.product;
    Box::new(move |venue| {
        let outcome = venue.command(product, command).map_err(Refusal::of_cancel)?;
        Ok(wire::changed(&outcome.orders[0]))
    })
}

/// Cancels several orders independently of each other, as [`place_batch`] places them.
pub(super) fn cancel_batch(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let params = visitor.params;
    let by_id = list(params, "orderIdList", |value| {
        let id = value.as_u64()?;
        Some(OrderSelector { order_id: Some(id), client_order_id: None })
    })?;
    let by_client_id = list(params, "origClientOrderIdList", |value| {
        let id = value.as_str()?.to_owned();
        Some(OrderSelector { order_id: None, client_order_id: Some(id) })
    })?;
    let wanted = [by_id, by_client_id].concat();
    if wanted.is_empty() || wanted.len() > BATCH_MAX * 2 {
        return Err(Refusal::new(400, -4083, "Invalid number of batch cancel orders."));
    }
    let cancel = |which: OrderSelector| Ok(cancel_one(visitor, symbol.clone(), which));
    Ok(each(wanted.into_iter().map(cancel).collect()))
}

fn list<T>(params: &Params, name: &str, read: impl Fn(&Value) -> Option<T>) -> Result<Vec<T>, Refusal> {
    let Some(text) = params.text(name)?.or(params.text(&name.to_lowercase())?) else { return Ok(Vec::new()) };
    let values: Vec<Value> = serde_json::from_str(text).map_err(|_| Refusal::invalid(name))?;
    values.iter().map(read).collect::<Option<Vec<T>>>().ok_or_else(|| Refusal::invalid(name))
}

fn or_refusal(answer: Result<Value, Refusal>) -> Value {
    answer.unwrap_or_else(|refusal| refusal.body())
}

/// Cancels all open orders on a symbol. Succeeds also if there are none.
pub(super) fn cancel_all(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let account = visitor.account().into();
    let command = Command::CancelAll { account, symbol, cancel_id: String::new() };
    let product = visitor.product;
    Ok(Box::new(move |venue| match venue.command(product, command) {
        Ok(_) | Err(Rejection::UnknownOrder) => Ok(cancelled_all()),
        Err(rejection) => Err(Refusal::of_cancel(rejection)),
    }))
}

pub(super) fn cancelled_all() -> Value {
    json!({"code": 200, "msg": "The operation of cancel all open order is done."})
}

/// Starts a countdown after which all orders of the account on the symbol are cancelled. A new request restarts it; 0 stops it.
pub(super) fn countdown(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let wanted = visitor.params.number("countdownTime")?.ok_or_else(|| Refusal::missing("countdownTime"))?;
    if wanted > COUNTDOWN_MS_MAX {
        return Err(Refusal::too_great("countdownTime", COUNTDOWN_MS_MAX.unsigned_abs()));
    }
    let (product, account) = (visitor.product, visitor.account().into());
    Ok(Box::new(move |venue| {
        let until_ms = (wanted > 0).then(|| venue.now_ms() + wanted);
        let command = Command::Countdown { account, symbol: symbol.clone(), until_ms };
        venue.command(product, command).map_err(of_order)?;
        Ok(json!({"symbol": symbol, "countdownTime": wanted.to_string()}))
    }))
}

pub(super) fn open_order(venue: &mut Venue, visitor: &RequestContext<'_>) -> Result<Value, Refusal> {
    let symbol = symbol(venue, visitor)?;
    let which = which(visitor.params, "orderId", "origClientOrderId")?;
    let found = find(venue.memory(visitor.product), visitor.account(), &symbol, &which);
    let open = found.filter(|order| order.status.is_open());
    open.map(wire::order).ok_or_else(Refusal::no_such_order)
}
