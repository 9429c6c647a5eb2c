//! Endpoints that place and cancel spot orders.
//!
//! Parameters, order limits and filters are checked here. Balances, duplicates and matching are the engine's:
//! it runs the [`EngineStep`] that a handler returns. A refused request changes no order, with one exception:
//! a cancel-replace can cancel the old order and fail to place the new one.

use serde_json::{Value, json};

use super::EngineStep;
use super::order_fields::new_order;
use super::wire::{self, ResponseType};
use crate::deviation::Deviation;
use crate::engine::{CancelRestriction, Command, Order, OrderSelector, OrderType, Outcome};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// Checks a new order and counts it towards the order limits. Returns the step in which the engine places it.
pub(crate) fn place(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let order = new_order(venue, request)?;
    let detail = response_detail(request.params, order.order_type)?;
    venue.count_orders(request, 1)?;
    let product = request.product;
    venue.examine(product, &order).map_err(Refusal::of_order)?;

    Ok(Box::new(move |venue| {
        let outcome = venue.command(product, Command::Place(order)).map_err(Refusal::of_order)?;
        Ok(answer(&outcome, detail))
    }))
}

/// Checks an order's parameters and filters without placing it. The answer is empty, unless the request asks
/// for the commission rates.
pub(crate) fn test(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    let order = new_order(venue, request)?;
    response_detail(request.params, order.order_type)?;
    venue.examine(request.product, &order).map_err(Refusal::of_order)?;
    if request.params.flag("computeCommissionRates")? != Some(true) {
        return Ok(json!({}));
    }

    let rates = venue.engine(request.product).commission();
    let (maker, taker) = (crate::amount::show(rates.maker), crate::amount::show(rates.taker));
    let none = json!({"maker": "0.00000000", "taker": "0.00000000"});
    Ok(json!({
        "standardCommissionForOrder": {"maker": maker, "taker": taker},
        "specialCommissionForOrder": none,
        "taxCommissionForOrder": none,
        "discount": super::account::no_discount(),
    }))
}

/// Returns the step in which the engine cancels an order, and with a leg its whole list. A spot cancel has a
/// client id of its own, by default a generated one.
pub(crate) fn cancel(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let which = which(params, "orderId", "origClientOrderId")?;
    let restriction = restriction(params)?;
    let cancel_id =
        params.client_order_id("newClientOrderId")?.unwrap_or_else(|| venue.draw_client_order_id());
    let command = Command::Cancel {
        account: request.account().into(),
        symbol,
        which,
        cancel_id: cancel_id.clone(),
        restriction,
    };

    let product = request.product;
    Ok(Box::new(move |venue| {
        // With this deviation a copy of the engine cancels, so the answer confirms the cancel and the order
        // stays open.
        let outcome = if venue.segment_mut(product).engine.take_deviation(Deviation::CancelLeavesOrder) {
            venue.engine(product).clone().apply(venue.now_ms(), command)
        } else {
            venue.command(product, command)
        };
        // There is exactly one row: that of the order, or of its list.
        Ok(canceled(venue, &outcome.map_err(Refusal::of_cancel)?, &cancel_id).remove(0))
    }))
}

/// Returns the step in which the engine cancels all open orders of the account on a symbol. The step fails if
/// there are none.
pub(crate) fn cancel_all(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let symbol = symbol(venue, request)?;

    let cancel_id = venue.draw_client_order_id();
    let account = request.account().into();
    let command = Command::CancelAll { account, symbol, cancel_id: cancel_id.clone() };
    let product = request.product;
    Ok(Box::new(move |venue| {
        let outcome = venue.command(product, command).map_err(Refusal::of_cancel)?;
        Ok(Value::Array(canceled(venue, &outcome, &cancel_id)))
    }))
}

/// Formats the orders that a cancel has closed. The legs of a list share one row, which has the fields of the
/// list.
pub(super) fn canceled(venue: &Venue, outcome: &Outcome, cancel_id: &str) -> Vec<Value> {
    // The legs of a list have consecutive ids.
    let groups = outcome.orders.chunk_by(|one, next| one.list_id.is_some() && one.list_id == next.list_id);
    let row = |orders: &[Order]| {
        let mut reports: Vec<Value> = orders.iter().map(|order| wire::canceled(order, cancel_id)).collect();
        match venue.list_of(&orders[0]) {
            Some(list) => wire::list_with_reports(list, reports),
            None => reports.remove(0),
        }
    };
    groups.map(row).collect()
}

/// Cancels an order, then places another. The answer reports both results.
pub(crate) fn cancel_replace(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let params = request.params;
    let places_after_failed_cancel = match params.need("cancelReplaceMode")? {
        "STOP_ON_FAILURE" => venue.deviates(Deviation::ReplaceDespiteFailedCancel),
        "ALLOW_FAILURE" => true,
        _ => return Err(Refusal::invalid("cancelReplaceMode")),
    };
    let cancels_beyond_limit = match params.text("orderRateLimitExceededMode")? {
        None | Some("DO_NOTHING") => false,
        Some("CANCEL_ONLY") => true,
        Some(_) => return Err(Refusal::invalid("orderRateLimitExceededMode")),
    };

    let order = new_order(venue, request)?;
    let detail = response_detail(params, order.order_type)?;
    let which = which(params, "cancelOrderId", "cancelOrigClientOrderId")?;
    let restriction = restriction(params)?;
    venue.examine(request.product, &order).map_err(Refusal::of_order)?;

    // Beyond the order limit, `CANCEL_ONLY` still cancels the old order, and reports the new one as refused.
    let beyond_limit = venue.count_orders(request, 1).err();
    if let Some(refusal) = &beyond_limit
        && !cancels_beyond_limit
    {
        return Err(refusal.clone());
    }
    let cancel_id =
        params.client_order_id("cancelNewClientOrderId")?.unwrap_or_else(|| venue.draw_client_order_id());
    let command = Command::Cancel {
        account: request.account().into(),
        symbol: order.symbol.clone(),
        which,
        cancel_id: cancel_id.clone(),
        restriction,
    };

    let product = request.product;
    Ok(Box::new(move |venue| {
        let outcome = venue.command(product, command).map_err(Refusal::of_cancel);
        let canceled = outcome.map(|outcome| canceled(venue, &outcome, &cancel_id).remove(0));

        // `Replace` differs from `Place` only in that the account's stream reports a rejection.
        let mut place = |command| Some(venue.command(product, command).map_err(Refusal::of_order));
        let placed = match (&canceled, beyond_limit) {
            (Ok(_), Some(refusal)) => Some(Err(refusal)),
            (Ok(_), None) => place(Command::Replace(order)),
            (Err(_), None) if places_after_failed_cancel => place(Command::Place(order)),
            (Err(_), _) => None,
        };
        combine_results(canceled, placed.map(|placed| placed.map(|outcome| answer(&outcome, detail))))
    }))
}

/// Combines the results of a cancel-replace into one answer. `placed` is `None` if the new order was not
/// attempted. Unless both succeeded, the answer is an error with both results in its `data`.
fn combine_results(
    canceled: Result<Value, Refusal>,
    placed: Option<Result<Value, Refusal>>,
) -> Result<Value, Refusal> {
    let word = |is_ok: bool| if is_ok { "SUCCESS" } else { "FAILURE" };
    let (is_canceled, is_placed) = (canceled.is_ok(), matches!(placed, Some(Ok(_))));

    // The status of an error: 429 for the order limit, 409 if only one half has succeeded, 400 if neither
    // has.
    let status = match &placed {
        Some(Err(refusal)) if refusal.status == 429 => 429,
        _ if is_canceled != is_placed => 409,
        _ => 400,
    };
    let retry_at_ms = placed.as_ref().and_then(|placed| placed.as_ref().err()?.retry_at_ms);

    let body = json!({
        "cancelResult": word(is_canceled),
        "newOrderResult": placed.as_ref().map_or("NOT_ATTEMPTED", |placed| word(placed.is_ok())),
        "cancelResponse": canceled.unwrap_or_else(|refusal| refusal.body()),
        "newOrderResponse": placed.map(|placed| placed.unwrap_or_else(|refusal| refusal.body())),
    });
    if is_canceled && is_placed {
        return Ok(body);
    }

    let (code, msg) = if is_canceled != is_placed {
        (-2021, "Order cancel-replace partially failed.")
    } else {
        (-2022, "Order cancel-replace failed.")
    };
    Err(Refusal { data: Some(body), retry_at_ms, ..Refusal::new(status, code, msg) })
}

/// Formats the answer to a new order from the engine's outcome.
fn answer(outcome: &Outcome, detail: ResponseType) -> Value {
    wire::placed(&outcome.orders[0], &outcome.fills, detail)
}

/// Returns the symbol of the request. Refuses an unknown one.
pub(crate) fn symbol(venue: &Venue, request: &RequestContext<'_>) -> Result<String, Refusal> {
    let symbol = venue.engine(request.product).symbol(request.params.need("symbol")?);
    symbol.map(|symbol| symbol.name.clone()).ok_or_else(Refusal::bad_symbol)
}

/// Reads the order that a request names. `id` and `client_order_id` are the names of the two parameters, of
/// which at least one must be sent.
pub(crate) fn which(params: &Params, id: &str, client_order_id: &str) -> Result<OrderSelector, Refusal> {
    let which = OrderSelector {
        order_id: params.id(id)?,
        client_order_id: params.text(client_order_id)?.map(str::to_owned),
    };
    if which.order_id.is_none() && which.client_order_id.is_none() {
        return Err(Refusal::missing_either(client_order_id, id));
    }
    Ok(which)
}

fn restriction(params: &Params) -> Result<Option<CancelRestriction>, Refusal> {
    let Some(word) = params.text("cancelRestrictions")? else { return Ok(None) };
    CancelRestriction::parse(word).map(Some).ok_or_else(Refusal::bad_cancel_restrictions)
}

/// Returns the requested level of detail, by default that of the order type.
fn response_detail(params: &Params, order_type: OrderType) -> Result<ResponseType, Refusal> {
    let is_plain = matches!(order_type, OrderType::Limit | OrderType::Market);
    let default = if is_plain { ResponseType::Full } else { ResponseType::Ack };
    Ok(response_type(params)?.unwrap_or(default))
}

/// Parses `newOrderRespType`; `None` if it was not sent.
pub(super) fn response_type(params: &Params) -> Result<Option<ResponseType>, Refusal> {
    match params.text("newOrderRespType")? {
        Some("ACK") => Ok(Some(ResponseType::Ack)),
        Some("RESULT") => Ok(Some(ResponseType::Result)),
        Some("FULL") => Ok(Some(ResponseType::Full)),
        Some(_) => Err(Refusal::invalid("newOrderRespType")),
        None => Ok(None),
    }
}
