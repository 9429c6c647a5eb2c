//! The parameters of a new order and of a new OCO list: the authorised values, to the digit, with the
//! timestamp of the authorisation.
//!
//! An OCO list has two legs, of which one cancels the other. Binance names them by their place relative to
//! the market price.

use domain::orders::intent::Side;
use domain::orders::options::Options;

use crate::binance::signature::QueryString;
use crate::exchange::Placement;

/// Names of the parameters in which the legs of a list can differ.
struct Names {
    order_type: &'static str,
    time_in_force: &'static str,
    price: &'static str,
    stop_price: &'static str,
    trailing_delta: &'static str,
    strategy_id: &'static str,
    strategy_type: &'static str,
    client_order_id: &'static str,
}

const SINGLE: Names = Names {
    order_type: "type",
    time_in_force: "timeInForce",
    price: "price",
    stop_price: "stopPrice",
    trailing_delta: "trailingDelta",
    strategy_id: "strategyId",
    strategy_type: "strategyType",
    client_order_id: "newClientOrderId",
};

const ABOVE: Names = Names {
    order_type: "aboveType",
    time_in_force: "aboveTimeInForce",
    price: "abovePrice",
    stop_price: "aboveStopPrice",
    trailing_delta: "aboveTrailingDelta",
    strategy_id: "aboveStrategyId",
    strategy_type: "aboveStrategyType",
    client_order_id: "aboveClientOrderId",
};

const BELOW: Names = Names {
    order_type: "belowType",
    time_in_force: "belowTimeInForce",
    price: "belowPrice",
    stop_price: "belowStopPrice",
    trailing_delta: "belowTrailingDelta",
    strategy_id: "belowStrategyId",
    strategy_type: "belowStrategyType",
    client_order_id: "belowClientOrderId",
};

/// Returns the query string of a new order.
pub(super) fn order_query(placement: &Placement) -> String {
    let mut query = QueryString::new();
    push_own_parameters(&mut query, placement, &SINGLE);
    push_shared_parameters(&mut query, placement);
    query.finish()
}

/// Returns the query string of a new OCO list. The parameters that its legs share are those of the first.
pub(super) fn oco_query([first, second]: &[Placement; 2]) -> String {
    // A sale limits its loss below the market price, and a purchase above.
    let order_type = first.intent.order_type;
    let limits_loss = order_type.has_stop() && !order_type.is_take_profit();
    let is_first_above = limits_loss == (first.intent.side == Side::Buy);
    let (above, below) = if is_first_above { (first, second) } else { (second, first) };

    // The list needs an id of its own, which is that of its first leg with an `L`.
    let mut query = QueryString::new();
    query.push("listClientOrderId", format_args!("{}L", first.client_order_id));
    push_own_parameters(&mut query, above, &ABOVE);
    push_own_parameters(&mut query, below, &BELOW);
    push_shared_parameters(&mut query, first);
    query.finish()
}

/// Appends the parameters of an order that each leg of a list has for itself, under these names.
fn push_own_parameters(query: &mut QueryString, placement: &Placement, names: &Names) {
    let Placement { client_order_id, intent, .. } = placement;

    // Every option is named, so that a new one does not compile until it has its place.
    let Options {
        trailing_delta_bps,
        venue_strategy_id,
        venue_strategy_type,
        // `push_shared_parameters` sends these.
        self_trade_prevention: _,
        quote_quantity: _,
        // This label is never sent.
        list_name: _,
        // The pre-trade check allows these only on futures.
        position_side: _,
        working_type: _,
        close_position: _,
        price_protect: _,
        expires_with_position: _,
        expires_at_ms: _,
        made_reducing: _,
        asked_quantity: _,
        former_id: _,
    } = intent.options;

    query.push(names.order_type, intent.order_type.as_str());
    query
        .push_optional(names.time_in_force, intent.time_in_force.map(|time_in_force| time_in_force.as_str()));
    query.push_optional(names.price, intent.price);
    query.push_optional(names.stop_price, intent.stop_price);
    query.push_optional(names.trailing_delta, trailing_delta_bps);
    query.push_optional(names.strategy_id, venue_strategy_id);
    query.push_optional(names.strategy_type, venue_strategy_type);
    query.push(names.client_order_id, client_order_id);
}

/// Appends the other parameters of an order, which the legs of a list share.
fn push_shared_parameters(query: &mut QueryString, placement: &Placement) {
    let Placement { intent, timestamp_ms, window_ms, .. } = placement;
    query.push("symbol", &intent.symbol);
    query.push("side", intent.side.as_str());

    // The quantity of an order by amount is only the estimate with which it counts in the limits.
    match intent.options.quote_quantity {
        Some(amount) => query.push("quoteOrderQty", amount),
        None => query.push("quantity", intent.quantity),
    }
    if let Some(mode) = intent.options.self_trade_prevention {
        query.push("selfTradePreventionMode", mode.as_str());
    }

    // `FULL` makes the answer list the fills that the order gets at once.
    query.push("newOrderRespType", "FULL");
    query.push("recvWindow", window_ms);
    query.push("timestamp", timestamp_ms);
}
