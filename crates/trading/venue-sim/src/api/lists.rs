//! Endpoints that place and cancel order lists (OCO), in both of Binance's forms.
//!
//! `orderList/oco` names its legs above and below; the older `order/oco` names them limit and stop. Both
//! become the same [`NewList`]. Parameters, order limits and filters are checked here, prices and balances by
//! the engine.

use serde_json::Value;

use super::EngineStep;
use super::order_fields::{self, FieldNames, OrderBasis};
use super::trading::{canceled, response_type, symbol};
use super::wire::{self, ResponseType};
use crate::engine::{Command, ListSelector, NewList, NewOrder, OrderType, Product, Side};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// The place of a leg relative to the last price.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    Above,
    Below,
}

/// Handles `orderList/oco`.
pub(crate) fn place(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let params = request.params;
    let basis = OrderBasis::of(venue, request)?;
    let (above_type, below_type) = (leg_type(params, "aboveType")?, leg_type(params, "belowType")?);
    if (above_type, below_type) == (OrderType::LimitMaker, OrderType::LimitMaker) {
        return Err(Refusal::new(400, -1168, "At least one OCO order must be contingent."));
    }
    check_place(basis.side, above_type, Place::Above)?;
    check_place(basis.side, below_type, Place::Below)?;

    let above = basis.order(venue, params, above_type, &order_fields::ABOVE)?;
    let below = basis.order(venue, params, below_type, &order_fields::BELOW)?;

    // The stop loss is the leg on the losing side: above the price for a buy, below it for a sell.
    match basis.side {
        Side::Buy => submit(venue, request, above, below),
        Side::Sell => submit(venue, request, below, above),
    }
}

/// Handles the older `order/oco`, whose legs are a `LIMIT_MAKER` and a stop loss.
pub(crate) fn place_older(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let params = request.params;
    let basis = OrderBasis::of(venue, request)?;
    // These are the names of the stop leg's parameters, not their values.
    let FieldNames { price, time_in_force, .. } = order_fields::STOP;
    let has_limit = params.raw(price).is_some();
    if has_limit && params.raw(time_in_force).is_none() {
        return Err(Refusal::also_needed(time_in_force));
    }

    let stop_type = if has_limit { OrderType::StopLossLimit } else { OrderType::StopLoss };
    let stop_loss = basis.order(venue, params, stop_type, &order_fields::STOP)?;
    let take_profit = basis.order(venue, params, OrderType::LimitMaker, &order_fields::LIMIT)?;
    submit(venue, request, stop_loss, take_profit)
}

/// Returns the step in which the engine cancels the open legs of a list. The answer is the list, with a
/// report for each leg.
pub(crate) fn cancel(venue: &mut Venue, request: &RequestContext<'_>) -> Result<EngineStep, Refusal> {
    let params = request.params;
    let symbol = symbol(venue, request)?;
    let which = which(params, "listClientOrderId")?;
    let cancel_id =
        params.client_order_id("newClientOrderId")?.unwrap_or_else(|| venue.draw_client_order_id());
    let account = request.account().into();
    let command = Command::CancelList { account, symbol, which, cancel_id: cancel_id.clone() };
    Ok(Box::new(move |venue| {
        let outcome = venue.command(Product::Spot, command).map_err(Refusal::of_cancel)?;
        // The legs of a list share one row, so there is exactly one.
        Ok(canceled(venue, &outcome, &cancel_id).remove(0))
    }))
}

/// Returns the list that a request names by `orderListId`, or by the parameter `client_id`.
pub(super) fn which(params: &Params, client_id: &str) -> Result<ListSelector, Refusal> {
    let which = ListSelector {
        list_id: params.id("orderListId")?,
        client_id: params.text(client_id)?.map(str::to_owned),
    };
    if which.list_id.is_none() && which.client_id.is_none() {
        return Err(Refusal::missing_either(client_id, "orderListId"));
    }
    Ok(which)
}

/// Counts both legs towards the order limits and checks the filters. Returns the step in which the engine
/// places the list.
fn submit(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    stop_loss: NewOrder,
    take_profit: NewOrder,
) -> Result<EngineStep, Refusal> {
    let params = request.params;
    let client_id =
        params.client_order_id("listClientOrderId")?.unwrap_or_else(|| venue.draw_client_order_id());
    let response_type = response_type(params)?.unwrap_or(ResponseType::Full);
    let list = NewList { client_id, stop_loss, take_profit };

    venue.count_orders(request, 2)?;
    venue.engine(Product::Spot).examine_list(venue.now_ms(), &list).map_err(Refusal::of_order)?;

    Ok(Box::new(move |venue| {
        let outcome = venue.command(Product::Spot, Command::PlaceList(Box::new(list)));
        let legs = outcome.map_err(Refusal::of_order)?.orders;
        // There are no fills: the engine rejects a list with a leg that would trade at once.
        let reports: Vec<Value> = legs.iter().map(|leg| wire::placed(leg, &[], response_type)).collect();
        let list = venue.list_of(&legs[0]).expect("an open list is stored");
        Ok(wire::list_with_reports(list, reports))
    }))
}

/// Parses the type of a leg from the parameter `name`. A plain limit or market order cannot be a leg.
fn leg_type(params: &Params, name: &str) -> Result<OrderType, Refusal> {
    match OrderType::parse(params.need(name)?).ok_or_else(Refusal::bad_order_type)? {
        OrderType::Limit | OrderType::Market => {
            Err(Refusal::new(400, -1158, "Order type not supported in OCO."))
        }
        order_type => Ok(order_type),
    }
}

/// Refuses a leg on the wrong side of the price. A list that passes has exactly one stop loss.
fn check_place(side: Side, order_type: OrderType, place: Place) -> Result<(), Refusal> {
    let is_stop_loss = matches!(order_type, OrderType::StopLoss | OrderType::StopLossLimit);
    let is_limit = order_type == OrderType::LimitMaker;
    let (wanted, code, msg) = match side {
        Side::Buy if is_stop_loss => (Place::Above, -1196, "A stop loss order in a buy OCO must be above."),
        Side::Buy if is_limit => (Place::Below, -1165, "A limit order in a buy OCO must be below."),
        Side::Buy => (Place::Below, -1198, "A take profit order in a buy OCO must be below."),
        Side::Sell if is_stop_loss => (Place::Below, -1197, "A stop loss order in a sell OCO must be below."),
        Side::Sell if is_limit => (Place::Above, -1166, "A limit order in a sell OCO must be above."),
        Side::Sell => (Place::Above, -1199, "A take profit order in a sell OCO must be above."),
    };
    if place == wanted { Ok(()) } else { Err(Refusal::new(400, code, msg)) }
}
