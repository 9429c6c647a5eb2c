//! The parameters of a new order, a new stop and an amendment: the authorised values, to the digit, with the
//! timestamp of the authorisation. An option that futures lack must never be dropped: the order is then not
//! sent.

use domain::orders::intent::{Intent, OrderType, TimeInForce};
use domain::orders::options::Options;

use crate::binance::session::{Parameters, identify};
use crate::binance::signature::query;
use crate::exchange::{AmendRequest, NotSentReason, Placement};

/// The time in force that makes a limit order post-only.
pub(super) const POST_ONLY: &str = "GTX";

/// The times in force that end an order with its position, and at its `goodTillDate`.
pub(super) const WITH_POSITION: &str = "GTE_GTC";
pub(super) const UNTIL_DATE: &str = "GTD";

/// The one type of all trailing stops.
pub(super) const TRAILING_STOP: &str = "TRAILING_STOP_MARKET";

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

/// Returns the type of a trailing stop. Its activation price is reached as the price of a take-profit is.
pub(super) fn trailing_type(has_activation_price: bool) -> OrderType {
    if has_activation_price { OrderType::TakeProfit } else { OrderType::StopLoss }
}

/// Returns the reason, for people, why an order cannot be sent as it was authorised.
pub(super) fn unsupported_option(placement: &Placement) -> Option<String> {
    let Intent { order_type, time_in_force, stop_price, options, .. } = &placement.intent;
    let is_for_stop = options.close_position
        || options.working_type.is_some()
        || options.price_protect
        || options.expires_with_position;
    let can_trail = *order_type == trailing_type(stop_price.is_some());

    // Each of these is sent as the time in force.
    let lifetimes = [
        *order_type == OrderType::LimitMaker,
        time_in_force.is_some_and(|time_in_force| time_in_force != TimeInForce::Gtc),
        options.expires_with_position,
        options.expires_at_ms.is_some(),
    ];

    let lacking = [
        (options.trailing_delta_bps.is_some() && !can_trail, "a trailing stop of this type"),
        (options.quote_quantity.is_some(), "an order by quote quantity"),
        (options.venue_strategy_id.is_some() || options.venue_strategy_type.is_some(), "a strategy label"),
        (is_for_stop && !order_type.has_stop(), "an option of stops in another order"),
        (lifetimes.into_iter().filter(|is_set| *is_set).count() > 1, "a second time in force"),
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
    let mut parameters = terms(placement);

    parameters.push(("algoType", "CONDITIONAL".into()));
    parameters.push(("clientAlgoId", placement.client_order_id.to_string()));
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

/// Returns the parameters for the terms of an order or a stop.
fn terms(Placement { intent, .. }: &Placement) -> Parameters {
    // Every option is named, so that a new one does not compile until it is sent or refused.
    let Options {
        trailing_delta_bps,
        self_trade_prevention,
        position_side,
        working_type,
        close_position,
        price_protect,
        expires_with_position,
        expires_at_ms,
        // `unsupported_option` refuses these.
        quote_quantity: _,
        venue_strategy_id: _,
        venue_strategy_type: _,
        // This label is never sent.
        list_name: _,
        // It is a part of `is_sent_reduce_only`.
        made_reducing: _,
        asked_quantity: _,
        former_id: _,
    } = intent.options;

    let (order_type, stop_price) = match trailing_delta_bps {
        Some(_) => (TRAILING_STOP, "activatePrice"),
        None => (type_name(intent.order_type), "triggerPrice"),
    };
    let time_in_force = match intent.order_type {
        OrderType::LimitMaker => Some(POST_ONLY),
        _ if expires_with_position => Some(WITH_POSITION),
        _ if expires_at_ms.is_some() => Some(UNTIL_DATE),
        _ => intent.time_in_force.map(|time_in_force| time_in_force.as_str()),
    };

    let mut parameters = vec![
        ("symbol", intent.symbol.to_string()),
        ("side", intent.side.as_str().to_owned()),
        ("positionSide", position_side.as_str().to_owned()),
        ("type", order_type.to_owned()),
    ];
    parameters.extend(time_in_force.map(|name| ("timeInForce", name.to_owned())));
    parameters.extend(expires_at_ms.map(|at_ms| ("goodTillDate", at_ms.to_string())));
    parameters.extend(intent.price.map(|price| ("price", price.to_string())));
    parameters
        .extend(self_trade_prevention.map(|mode| ("selfTradePreventionMode", mode.as_str().to_owned())));

    parameters.extend(intent.stop_price.map(|price| (stop_price, price.to_string())));
    parameters.extend(trailing_delta_bps.map(|delta_bps| ("callbackRate", percent(delta_bps))));
    parameters.extend(working_type.map(|prices| ("workingType", prices.as_str().to_owned())));
    parameters.extend(price_protect.then(|| ("priceProtect", "true".into())));

    // Binance refuses a quantity beside `closePosition`, and in hedge mode even `reduceOnly=false`.
    if close_position {
        parameters.push(("closePosition", "true".into()));
    } else {
        parameters.push(("quantity", intent.quantity.to_string()));
        parameters.extend(intent.is_sent_reduce_only().then(|| ("reduceOnly", "true".into())));
    }
    parameters
}

/// Writes basis points as a percentage, with a second decimal place only if it is needed.
fn percent(bps: u32) -> String {
    let text = format!("{}.{:02}", bps / 100, bps % 100);
    text.strip_suffix('0').unwrap_or(&text).to_owned()
}

/// Returns the query string with the timestamp and the receive window.
pub(super) fn with_window(mut parameters: Parameters, timestamp_ms: i64, window_ms: u64) -> String {
    parameters.extend([("recvWindow", window_ms.to_string()), ("timestamp", timestamp_ms.to_string())]);
    query(&parameters)
}
