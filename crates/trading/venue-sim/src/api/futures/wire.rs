//! The JSON of futures orders and trades, field by field as in Binance's own SDK.
//!
//! Formatting cannot fail. Prices and quantities have no trailing zeros here, unlike on spot.

use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::super::extend;
use crate::amount::{div, show};
use crate::engine::{Fill, MARGIN_ASSET, Order, OrderStatus, OrderType, Positions, Side};

/// Formats an amount without trailing zeros, as futures do for prices and quantities.
pub(super) fn plain(amount: Decimal) -> String {
    amount.normalize().to_string()
}

/// Returns the margin type as positions and events spell it.
pub(super) fn margin_word(positions: &Positions) -> &'static str {
    if positions.is_isolated() { "isolated" } else { "cross" }
}

/// Parses an order type.
pub(super) fn order_type(word: &str) -> Option<OrderType> {
    TYPES.iter().find(|(_, of_type)| *of_type == word).map(|(order_type, _)| *order_type)
}

/// The type of a trailing stop, which only algo orders have.
pub(super) const TRAILING_STOP: &str = "TRAILING_STOP_MARKET";

/// The names of the order types. A stop with a limit price has the short name.
const TYPES: [(OrderType, &str); 6] = [
    (OrderType::Limit, "LIMIT"),
    (OrderType::Market, "MARKET"),
    (OrderType::StopLossLimit, "STOP"),
    (OrderType::StopLoss, "STOP_MARKET"),
    (OrderType::TakeProfitLimit, "TAKE_PROFIT"),
    (OrderType::TakeProfit, "TAKE_PROFIT_MARKET"),
];

/// Returns the name of an order type on futures. Only spot's `LIMIT_MAKER` is not in the table.
pub(super) fn word(order_type: OrderType) -> &'static str {
    TYPES.iter().find(|(known, _)| *known == order_type).map_or("LIMIT", |(_, word)| word)
}

/// Returns the current type: a triggered stop has become a limit or market order.
pub(super) fn present_type(order: &Order) -> &'static str {
    match (order.order_type.has_stop() && order.is_working, order.order_type.has_price()) {
        (false, _) => word(order.order_type),
        (true, true) => word(OrderType::Limit),
        (true, false) => word(OrderType::Market),
    }
}

/// Formats the average price of an order's fills, rounded to five decimal places.
pub(super) fn average(order: &Order) -> String {
    if order.executed.is_zero() {
        return "0.00000".into();
    }
    plain(div(order.executed_quote, order.executed).round_dp(5))
}

/// Returns the fields that every answer about an order has.
fn common(order: &Order) -> Value {
    json!({
        "orderId": order.id,
        "symbol": order.symbol,
        "status": order.status.as_str(),
        "clientOrderId": order.client_order_id,
        "price": plain(order.price),
        "origQty": plain(order.quantity),
        "executedQty": plain(order.executed),
        "timeInForce": order.time_in_force.as_str(),
        "type": present_type(order),
        "reduceOnly": order.terms.reduce_only,
        "closePosition": order.terms.close_position,
        "side": order.side.as_str(),
        "positionSide": order.terms.position_side.as_str(),
        "stopPrice": plain(order.stop_price),
        "workingType": order.terms.working_type.as_str(),
        "priceProtect": order.terms.price_protect,
        "origType": word(order.order_type),
        "priceMatch": "NONE",
        "selfTradePreventionMode": order.self_trade_prevention.as_str(),
        "goodTillDate": order.terms.good_till_ms.unwrap_or(0),
        "updateTime": order.updated_ms,
    })
}

/// Formats an order as a query returns it.
pub(crate) fn order(order: &Order) -> Value {
    let mut value = common(order);
    extend(&mut value, costs(order));
    value["time"] = json!(order.created_ms);
    value
}

/// Formats the answer to a test order.
pub(super) fn tested(order: &Order) -> Value {
    let mut value = changed(order);
    extend(&mut value, costs(order));
    value
}

fn costs(order: &Order) -> Value {
    json!({"avgPrice": average(order), "cumQuote": plain(order.executed_quote)})
}

/// Formats an order as the listing of all orders returns it.
pub(super) fn order_of_listing(of_listing: &Order) -> Value {
    let mut value = order(of_listing);
    extend(&mut value, json!({"cumBase": "0", "pair": of_listing.symbol}));
    value
}

/// Formats a forced order as their listing returns it: without the terms that only a client can choose.
pub(super) fn forced_order(forced: &Order) -> Value {
    let mut value = order_of_listing(forced);
    let of_clients = ["priceProtect", "priceMatch", "selfTradePreventionMode", "goodTillDate"];
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|name, _| !of_clients.contains(&name.as_str()));
    }
    value
}

/// Formats the answer to a new order or to a cancel. Like Binance's, it has no average price and no cost.
pub(super) fn changed(order: &Order) -> Value {
    let mut value = common(order);
    value["cumQty"] = json!(plain(order.executed));
    value
}

/// Formats the answer to an amendment.
pub(super) fn amended(order: &Order, modify_id: Option<u64>) -> Value {
    let mut value = changed(order);
    value["pair"] = json!(order.symbol);
    if let Some(id) = modify_id {
        value["modifyId"] = json!(id);
    }
    value
}

/// Formats the answer to a new order before its result: as it was accepted, without fills that followed at
/// once.
pub(super) fn accepted(order: &Order) -> Value {
    let accepted = Order {
        status: OrderStatus::New,
        executed: Decimal::ZERO,
        executed_quote: Decimal::ZERO,
        updated_ms: order.created_ms,
        ..order.clone()
    };
    changed(&accepted)
}

/// Formats a fill as a query returns it.
pub(crate) fn fill(fill: &Fill) -> Value {
    json!({
        "symbol": fill.symbol,
        "pair": fill.symbol,
        "id": fill.trade_id,
        "orderId": fill.order_id,
        "side": if fill.is_buyer { Side::Buy } else { Side::Sell }.as_str(),
        "price": plain(fill.price),
        "qty": plain(fill.quantity),
        "baseQty": "0",
        "realizedPnl": show(fill.realized),
        "quoteQty": plain(fill.quote),
        "commission": show(fill.commission),
        "commissionAsset": fill.commission_asset,
        "marginAsset": MARGIN_ASSET,
        "time": fill.at_ms,
        "positionSide": fill.position_side.as_str(),
        "buyer": fill.is_buyer,
        "maker": fill.is_maker,
    })
}
