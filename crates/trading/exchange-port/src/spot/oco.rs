//! Parses a new OCO list, in both of Binance's forms. `orderList/oco` names its legs *above* and *below* the
//! market price; the older `order/oco` names them *limit* and *stop*. Both become a stop leg and a target
//! leg.

use tenure_client::v1::OrderType::{self, Limit, LimitMaker, Market, StopLoss, StopLossLimit};
use tenure_client::v1::Side;

use super::terms::{Fields, ID_FORMAT, order_type, requested};
use crate::cluster::Deadline;
use crate::key::random_order_id;
use crate::params::Params;
use crate::placement::{Kind, Placement, Requested};
use crate::refusal::Refusal;
use crate::routes::NO_FIELD;
use crate::terms;

pub(super) const ABOVE: Fields = Fields {
    client_id: "aboveClientOrderId",
    price: "abovePrice",
    stop_price: "aboveStopPrice",
    trailing_delta: "aboveTrailingDelta",
    time_in_force: "aboveTimeInForce",
    strategy_id: "aboveStrategyId",
    strategy_type: "aboveStrategyType",
};

pub(super) const BELOW: Fields = Fields {
    client_id: "belowClientOrderId",
    price: "belowPrice",
    stop_price: "belowStopPrice",
    trailing_delta: "belowTrailingDelta",
    time_in_force: "belowTimeInForce",
    strategy_id: "belowStrategyId",
    strategy_type: "belowStrategyType",
};

pub(super) const OLDER_LIMIT: Fields = Fields {
    client_id: "limitClientOrderId",
    price: "price",
    stop_price: NO_FIELD,
    trailing_delta: NO_FIELD,
    time_in_force: NO_FIELD,
    strategy_id: "limitStrategyId",
    strategy_type: "limitStrategyType",
};

pub(super) const OLDER_STOP: Fields = Fields {
    client_id: "stopClientOrderId",
    price: "stopLimitPrice",
    stop_price: "stopPrice",
    trailing_delta: "trailingDelta",
    time_in_force: "stopLimitTimeInForce",
    strategy_id: "stopStrategyId",
    strategy_type: "stopStrategyType",
};

/// Parses a request for `orderList/oco`.
pub(super) fn parse(params: &Params, deadline: Deadline) -> Result<Placement, Refusal> {
    let side = terms::side(params)?;
    let above_type = leg_type(params, "aboveType")?;
    let below_type = leg_type(params, "belowType")?;
    if above_type == LimitMaker && below_type == LimitMaker {
        return Err(Refusal::new(-1168, "At least one OCO order must be contingent."));
    }

    // A buyer loses as the price rises, so the stop is above. A seller's is below. The last argument is
    // whether the leg must be the stop.
    check_role(side, above_type, side == Side::Buy)?;
    check_role(side, below_type, side == Side::Sell)?;

    let above = requested(params, above_type, &ABOVE)?;
    let below = requested(params, below_type, &BELOW)?;
    let (stop, target) = if side == Side::Buy { (above, below) } else { (below, above) };
    placement(params, stop, target, deadline)
}

/// Parses a request for `order/oco`.
pub(super) fn parse_older(params: &Params, deadline: Deadline) -> Result<Placement, Refusal> {
    let Fields { price, time_in_force, .. } = OLDER_STOP;
    if params.has(price) && !params.has(time_in_force) {
        let advice = format!("Recommendation: '{time_in_force}' should also be sent.");
        return Err(Refusal::new(-1128, format!("Combination of optional parameters invalid. {advice}")));
    }

    let stop_type = if params.has(price) { StopLossLimit } else { StopLoss };
    let stop = requested(params, stop_type, &OLDER_STOP)?;
    let target = requested(params, LimitMaker, &OLDER_LIMIT)?;
    placement(params, stop, target, deadline)
}

/// Joins two legs to the placement of a list. They must have different client order ids.
fn placement(
    params: &Params,
    stop: Requested,
    target: Requested,
    deadline: Deadline,
) -> Result<Placement, Refusal> {
    let client_id =
        params.client_order_id("listClientOrderId", &ID_FORMAT)?.map_or_else(random_order_id, str::to_owned);
    if stop.client_id == target.client_id {
        return Err(Refusal::duplicate_order());
    }
    Ok(Placement { order: stop, kind: Kind::List { client_id, target: Box::new(target) }, deadline })
}

/// Parses the type of a leg in the parameter `name`. A plain limit or market order cannot be a leg.
fn leg_type(params: &Params, name: &str) -> Result<OrderType, Refusal> {
    match order_type(params, name)? {
        Limit | Market => Err(Refusal::new(-1158, "Order type not supported in OCO.")),
        kind => Ok(kind),
    }
}

/// Refuses a stop in the place of the target, and a target in the place of the stop.
fn check_role(side: Side, kind: OrderType, must_be_stop: bool) -> Result<(), Refusal> {
    let is_stop = matches!(kind, StopLoss | StopLossLimit);
    if is_stop == must_be_stop {
        return Ok(());
    }

    let (code, msg) = match (side, kind) {
        (Side::Buy, _) if is_stop => (-1196, "A stop loss order in a buy OCO must be above."),
        (Side::Buy, LimitMaker) => (-1165, "A limit order in a buy OCO must be below."),
        (Side::Buy, _) => (-1198, "A take profit order in a buy OCO must be below."),
        _ if is_stop => (-1197, "A stop loss order in a sell OCO must be below."),
        (_, LimitMaker) => (-1166, "A limit order in a sell OCO must be above."),
        _ => (-1199, "A take profit order in a sell OCO must be above."),
    };
    Err(Refusal::new(code, msg))
}
