//! The parameters of a new order, a new stop and an amendment: the authorised values, to the digit, with the
//! timestamp of the authorisation. An option that futures lack must never be dropped: the order is then not
//! sent.

use domain::orders::intent::OrderType;

use crate::binance::session::{Parameters, identify};
use crate::binance::signature::query;
use crate::exchange::{AmendRequest, NotSentReason, Placement};

/// The time in force that makes a limit order post-only.
pub(super) const POST_ONLY: &str = "GTX";

/// Returns Binance's name of an order type. A post-only order is a limit order with [`POST_ONLY`].
pub(super) fn type_name(order_type: OrderType) -> &'static str {
    match order_type {
        OrderType::Limit | OrderType::LimitMaker => "LIMIT",
        OrderType::Market => "MARKET",
        OrderType::StopLoss => "STOP_MARKET",
        OrderType::StopLossLimit => "STOP",
        OrderType::TakeProfit => "TAKE_PROFIT_MARKET",
        OrderType::TakeProfitLimit => "TAKE_PROFIT",
    }
}

/// Returns the reason, for people, why an order cannot be sent as it was authorised.
pub(super) fn unsupported_option(placement: &Placement) -> Option<String> {
    let options = &placement.intent.options;
    let is_stop = placement.intent.order_type.has_stop();
    let lacking = [
        (options.trailing_delta_bps.is_some(), "a trailing stop"),
        (options.quote_quantity.is_some(), "an order by quote quantity"),
        (options.venue_strategy_id.is_some() || options.venue_strategy_type.is_some(), "a strategy label"),
        (
            !is_stop && (options.close_position || options.working_type.is_some()),
            "an option of stops in another order",
        ),
        (placement.only_if_unfilled, "a replacement that depends on fills"),
    ];
    let (_, name) = lacking.into_iter().find(|(is_set, _)| *is_set)?;
    Some(format!("{name} is not supported on Binance's futures"))
}

/// Returns the query string of a new order.
pub(super) fn order_query(placement: &Placement) -> String {
    let mut parameters = terms(placement);

    // `RESULT` makes the answer wait for the status after the order's first fills. It never lists them.
    parameters.push(("newClientOrderId", placement.client_order_id.to_string()));
    parameters.push(("newOrderRespType", "RESULT".into()));
    with_window(parameters, placement.timestamp_ms, placement.window_ms)
}

/// Returns the query string of a new stop.
pub(super) fn stop_query(placement: &Placement) -> String {
    let intent = &placement.intent;
    let mut parameters = terms(placement);

    parameters.push(("algoType", "CONDITIONAL".into()));
    parameters.push(("clientAlgoId", placement.client_order_id.to_string()));
    parameters.extend(intent.stop_price.map(|price| ("triggerPrice", price.to_string())));
    parameters.extend(intent.options.working_type.map(|prices| ("workingType", prices.as_str().to_owned())));
    with_window(parameters, placement.timestamp_ms, placement.window_ms)
}

/// Returns the query string of an amendment.
pub(super) fn amendment_query(amendment: &AmendRequest) -> Result<String, NotSentReason> {
    let mut parameters = identify(&amendment.order)?;
    parameters.extend([
        ("side", amendment.side.as_str().to_owned()),
        ("quantity", amendment.size.quantity.to_string()),
        ("price", amendment.size.price.to_string()),
    ]);

    // Without it Binance applies the minimum notional, which it has waived for the order.
    parameters.extend(amendment.reduce_only.then(|| ("reduceOnly", "true".into())));
    Ok(with_window(parameters, amendment.timestamp_ms, amendment.window_ms))
}

/// Returns the parameters that orders and stops share.
fn terms(Placement { intent, .. }: &Placement) -> Parameters {
    let options = &intent.options;
    let time_in_force = match intent.order_type {
        OrderType::LimitMaker => Some(POST_ONLY),
        _ => intent.time_in_force.map(|time_in_force| time_in_force.as_str()),
    };

    let mut parameters = vec![
        ("symbol", intent.symbol.to_string()),
        ("side", intent.side.as_str().to_owned()),
        ("positionSide", options.position_side.as_str().to_owned()),
        ("type", type_name(intent.order_type).to_owned()),
    ];
    parameters.extend(time_in_force.map(|name| ("timeInForce", name.to_owned())));
    parameters.extend(intent.price.map(|price| ("price", price.to_string())));
    parameters.extend(
        options.self_trade_prevention.map(|mode| ("selfTradePreventionMode", mode.as_str().to_owned())),
    );

    // Binance refuses a quantity beside `closePosition`, and in hedge mode even `reduceOnly=false`.
    if options.close_position {
        parameters.push(("closePosition", "true".into()));
    } else {
        parameters.push(("quantity", intent.quantity.to_string()));
        parameters.extend(intent.is_sent_reduce_only().then(|| ("reduceOnly", "true".into())));
    }
    parameters
}

/// Returns the query string with the timestamp and the *window*: the time after it in which Binance accepts
/// the request.
fn with_window(mut parameters: Parameters, timestamp_ms: i64, window_ms: u64) -> String {
    parameters.extend([("recvWindow", window_ms.to_string()), ("timestamp", timestamp_ms.to_string())]);
    query(&parameters)
}
