//! The JSON of spot orders, trades and events, field by field as Binance documents it (rest-api.md,
//! user-data-stream.md).
//!
//! Formatting cannot fail. Amounts are strings with eight decimal places. Fields that Binance sends only
//! under a condition are missing otherwise.

use serde::Serialize;
use serde_json::{Value, json};

use super::{extend, levels};
use crate::amount::show;
use crate::engine::{Depth, Event, ExpiryReason, Fill, Leg, Order, OrderList, Rejection, Report, Trade};
use crate::venue::DepthChange;

/// Returns the JSON text of a message. It takes less time than the `to_string` of a [`Value`].
pub(crate) fn text(message: &impl Serialize) -> String {
    serde_json::to_string(message).expect("all keys are strings")
}

/// Formats an order as a query returns it.
pub(crate) fn order(order: &Order) -> Value {
    let mut value = json!({
        "symbol": order.symbol,
        "orderId": order.id,
        "orderListId": list_id(order.list_id),
        "clientOrderId": order.client_order_id,
        "price": show(order.price),
        "origQty": show(order.quantity),
        "executedQty": show(order.executed),
        "cummulativeQuoteQty": show(order.executed_quote),
        "status": order.status.as_str(),
        "timeInForce": order.time_in_force.as_str(),
        "type": order.order_type.as_str(),
        "side": order.side.as_str(),
        "stopPrice": show(order.stop_price),
        "icebergQty": "0.00000000",
        "time": order.created_ms,
        "updateTime": order.updated_ms,
        "isWorking": order.is_working,
        "workingTime": order.working_ms.unwrap_or(-1),
        "origQuoteOrderQty": show(order.quote_quantity),
        "selfTradePreventionMode": order.self_trade_prevention.as_str(),
    });
    conditional(&mut value, order);
    value
}

/// Adds the fields that only some orders have: labels, trailing, smart order routing (SOR), self-trade
/// prevention and the reason of an expiry.
fn conditional(value: &mut Value, order: &Order) {
    if let Some(id) = order.strategy_id {
        value["strategyId"] = json!(id);
    }
    if let Some(strategy_type) = order.strategy_type {
        value["strategyType"] = json!(strategy_type);
    }
    if let Some(delta) = order.terms.trailing_delta {
        extend(value, json!({"trailingDelta": delta, "trailingTime": order.trailing_ms.unwrap_or(-1)}));
    }
    if order.used_sor {
        extend(value, json!({"usedSor": true, "workingFloor": "SOR"}));
    }
    if let Some(id) = order.prevented_match_id {
        value["preventedMatchId"] = json!(id);
        value["preventedQuantity"] = json!(show(order.prevented));
    }
    if let Some(reason) = order.expiry_reason {
        value["expiryReason"] = json!(reason.as_str());
    }
}

/// Formats the id of a list; -1 for an order without one.
fn list_id(id: Option<u64>) -> Value {
    id.map_or(json!(-1), Value::from)
}

/// Formats a list as a query returns it.
pub(crate) fn list(list: &OrderList) -> Value {
    let leg = |leg: &Leg| json!({"symbol": list.symbol, "orderId": leg.order_id, "clientOrderId": leg.client_order_id});
    let (status_type, order_status) = list_status(list);
    json!({
        "orderListId": list.id,
        "contingencyType": "OCO",
        "listStatusType": status_type,
        "listOrderStatus": order_status,
        "listClientOrderId": list.client_id,
        "transactionTime": list.updated_ms,
        "symbol": list.symbol,
        "orders": list.legs.iter().map(leg).collect::<Value>(),
    })
}

/// Formats the answer to the placement or the cancel of a list.
pub(crate) fn list_with_reports(order_list: &OrderList, reports: Vec<Value>) -> Value {
    let mut value = list(order_list);
    value["orderReports"] = Value::Array(reports);
    value
}

/// Returns `listStatusType` and `listOrderStatus` of a list.
fn list_status(list: &OrderList) -> (&'static str, &'static str) {
    if list.is_done { ("ALL_DONE", "ALL_DONE") } else { ("EXEC_STARTED", "EXECUTING") }
}

/// Formats the event `listStatus`.
fn list_event(list: &OrderList, at_ms: i64) -> Value {
    let leg = |leg: &Leg| json!({"s": list.symbol, "i": leg.order_id, "c": leg.client_order_id});
    let (status_type, order_status) = list_status(list);
    json!({
        "e": "listStatus",
        "E": at_ms,
        "s": list.symbol,
        "g": list.id,
        "c": "OCO",
        "l": status_type,
        "L": order_status,
        "r": "NONE",
        "C": list.client_id,
        "T": list.updated_ms,
        "O": list.legs.iter().map(leg).collect::<Value>(),
    })
}

/// The level of detail in the answer to a new order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseType {
    Ack,
    Result,
    Full,
}

/// Formats the answer to a new order.
pub(crate) fn placed(order: &Order, fills: &[Fill], detail: ResponseType) -> Value {
    let mut value = json!({
        "symbol": order.symbol,
        "orderId": order.id,
        "orderListId": list_id(order.list_id),
        "clientOrderId": order.client_order_id,
        "transactTime": order.updated_ms,
    });
    if detail == ResponseType::Ack {
        return value;
    }
    amounts(&mut value, order);
    value["workingTime"] = json!(order.working_ms.unwrap_or(-1));
    if detail == ResponseType::Full {
        value["fills"] = fills.iter().map(fill_of_answer).collect();
    }
    value
}

/// Formats the answer to a cancel.
pub(crate) fn canceled(order: &Order, cancel_id: &str) -> Value {
    let mut value = json!({
        "symbol": order.symbol,
        "origClientOrderId": order.client_order_id,
        "orderId": order.id,
        "orderListId": list_id(order.list_id),
        "clientOrderId": cancel_id,
        "transactTime": order.updated_ms,
    });
    amounts(&mut value, order);
    value
}

/// Adds an order's prices, quantities and status to the answer to its placement or cancel.
fn amounts(value: &mut Value, order: &Order) {
    let fields = json!({
        "price": show(order.price),
        "origQty": show(order.quantity),
        "executedQty": show(order.executed),
        "origQuoteOrderQty": show(order.quote_quantity),
        "cummulativeQuoteQty": show(order.executed_quote),
        "status": order.status.as_str(),
        "timeInForce": order.time_in_force.as_str(),
        "type": order.order_type.as_str(),
        "side": order.side.as_str(),
        "selfTradePreventionMode": order.self_trade_prevention.as_str(),
    });
    extend(value, fields);
    if order.order_type.has_stop() {
        value["stopPrice"] = json!(show(order.stop_price));
    }
    conditional(value, order);
}

/// Returns the asset of a fill's commission; `None` if the fee was waived.
fn commission_asset(fill: &Fill) -> Option<&str> {
    Some(fill.commission_asset.as_str()).filter(|asset| !asset.is_empty())
}

/// Formats a row of `fills` in the answer to a new order.
fn fill_of_answer(fill: &Fill) -> Value {
    json!({
        "price": show(fill.price),
        "qty": show(fill.quantity),
        "commission": show(fill.commission),
        "commissionAsset": commission_asset(fill),
        "tradeId": fill.trade_id,
    })
}

/// Formats a fill as a query returns it: as a trade, or as an allocation.
pub(crate) fn fill(fill: &Fill) -> Value {
    json!(FillRow::of(fill))
}

/// Formats a list of such fills as text.
pub(crate) fn fills(fills: &[&Fill]) -> String {
    text(&Vec::from_iter(fills.iter().copied().map(FillRow::of)))
}

/// The fields are sorted, as those of every other answer are.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct FillRow<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    allocation_id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    allocation_type: Option<&'a str>,
    commission: String,
    commission_asset: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    is_allocator: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    is_best_match: Option<bool>,
    is_buyer: bool,
    is_maker: bool,
    order_id: u64,
    order_list_id: Value,
    price: String,
    qty: String,
    quote_qty: String,
    symbol: &'a str,
    time: i64,
}

impl<'a> FillRow<'a> {
    fn of(fill: &'a Fill) -> FillRow<'a> {
        let is_trade = fill.allocation_id.is_none();
        FillRow {
            allocation_id: fill.allocation_id,
            allocation_type: (!is_trade).then_some("SOR"),
            commission: show(fill.commission),
            commission_asset: commission_asset(fill),
            id: is_trade.then_some(fill.trade_id),
            is_allocator: (!is_trade).then_some(false),
            is_best_match: is_trade.then_some(true),
            is_buyer: fill.is_buyer,
            is_maker: fill.is_maker,
            order_id: fill.order_id,
            order_list_id: list_id(fill.list_id),
            price: show(fill.price),
            qty: show(fill.quantity),
            quote_qty: show(fill.quote),
            symbol: &fill.symbol,
            time: fill.at_ms,
        }
    }
}

/// Formats an event of the user data stream; `None` for an event that it does not contain.
pub(crate) fn event(event: &Event, at_ms: i64) -> Option<Value> {
    match event {
        Event::Report(report) => Some(execution_report(report, at_ms)),
        Event::List(list) => Some(list_event(list, at_ms)),
        Event::Account { at_ms: changed_ms, balances, .. } => {
            let balance = |(asset, balance): &(String, crate::engine::Balance)| json!({"a": asset, "f": show(balance.free), "l": show(balance.locked)});
            let balances: Vec<Value> = balances.iter().map(balance).collect();
            Some(json!({"e": "outboundAccountPosition", "E": at_ms, "u": changed_ms, "B": balances}))
        }
        Event::Transfer { at_ms: changed_ms, asset, change, .. } => Some(json!({
            "e": "balanceUpdate",
            "E": at_ms,
            "a": asset,
            "d": show(*change),
            "T": changed_ms,
        })),
        Event::Trailed(_)
        | Event::Leverage { .. }
        | Event::Modes { .. }
        | Event::Algo(_)
        | Event::AlgoTrailed(_)
        | Event::Margin(_)
        | Event::Income(_)
        | Event::Trade(_) => None,
    }
}

/// Formats a message of the stream `@trade`.
pub(crate) fn trade_message(trade: &Trade, now_ms: i64) -> Value {
    json!({
        "e": "trade",
        "E": now_ms,
        "s": trade.symbol,
        "t": trade.id,
        "p": show(trade.price),
        "q": show(trade.quantity),
        "T": trade.at_ms,
        "m": trade.is_buyer_maker,
        "M": true,
    })
}

/// Formats a message of the stream `@bookTicker`.
pub(crate) fn quote_message(symbol: &str, depth: &Depth) -> Value {
    let ((bid, bid_quantity), (ask, ask_quantity)) = (depth.best_bid(), depth.best_ask());
    json!({
        "u": depth.update_id,
        "s": symbol,
        "b": show(bid),
        "B": show(bid_quantity),
        "a": show(ask),
        "A": show(ask_quantity),
    })
}

/// Formats a message of the stream `@depth`.
pub(crate) fn depth_message(change: &DepthChange<'_>, now_ms: i64) -> Value {
    json!({
        "e": "depthUpdate",
        "E": now_ms,
        "s": change.symbol,
        "U": change.before + 1,
        "u": change.changes.update_id,
        "b": levels(&change.changes.bids),
        "a": levels(&change.changes.asks),
    })
}

/// Formats the event `executionReport`. For a cancel, `c` is the client id of the cancel and `C` that of the
/// order. In a report without a fill, the amounts of the last fill are zero and the trade id is -1.
fn execution_report(report: &Report, at_ms: i64) -> Value {
    let order = &report.order;
    let fill = report.fill.as_ref();
    let last = |amount: fn(&Fill) -> rust_decimal::Decimal| show(fill.map(amount).unwrap_or_default());
    let mut value = json!({
        "e": "executionReport",
        "E": at_ms,
        "s": order.symbol,
        "c": report.cancel_id.as_ref().unwrap_or(&order.client_order_id),
        "S": order.side.as_str(),
        "o": order.order_type.as_str(),
        "f": order.time_in_force.as_str(),
        "q": show(order.quantity),
        "p": show(order.price),
        "P": show(order.stop_price),
        "F": "0.00000000",
        "g": list_id(order.list_id),
        "C": report.cancel_id.as_ref().map_or("", |_| order.client_order_id.as_str()),
        "x": report.execution.as_str(),
        "X": order.status.as_str(),
        "r": report.rejection.map_or("NONE", reject_reason),
        "i": order.id,
        "l": last(|fill| fill.quantity),
        "z": show(order.executed),
        "L": last(|fill| fill.price),
        "n": fill.map_or("0".into(), |fill| show(fill.commission)),
        "N": fill.and_then(commission_asset),
        "T": report.at_ms,
        "t": fill.map_or(-1, |fill| i64::try_from(fill.trade_id).unwrap_or(i64::MAX)),
        "I": report.id,
        "w": order.is_working && order.status.is_open(),
        "m": fill.is_some_and(|fill| fill.is_maker),
        "M": false,
        "O": order.created_ms,
        "Z": show(order.executed_quote),
        "Y": last(|fill| fill.quote),
        "Q": show(order.quote_quantity),
        "V": order.self_trade_prevention.as_str(),
    });
    conditional_of_report(&mut value, report);
    value
}

/// Adds the fields of `executionReport` that only some reports have. An amendment overwrites `C` with the
/// previous client order id, and an allocation overwrites the trade id `t`.
fn conditional_of_report(value: &mut Value, report: &Report) {
    let order = &report.order;
    if let Some(working_ms) = order.working_ms {
        value["W"] = json!(working_ms);
    }
    if let Some(delta) = order.terms.trailing_delta {
        value["d"] = json!(delta);
    }
    if let Some(trailing_ms) = order.trailing_ms {
        value["D"] = json!(trailing_ms);
    }
    if let Some(id) = order.strategy_id {
        value["j"] = json!(id);
    }
    if let Some(strategy_type) = order.strategy_type {
        value["J"] = json!(strategy_type);
    }
    if let Some(reason) = order.expiry_reason {
        value["eR"] = json!(ExpiryReason::as_str(reason));
    }
    if let Some(previous) = &report.previous_client_order_id {
        value["C"] = json!(previous);
    }
    if order.used_sor {
        extend(value, json!({"uS": true, "k": "SOR"}));
    }
    if let Some(id) = report.fill.as_ref().and_then(|fill| fill.allocation_id) {
        extend(value, json!({"t": -1, "a": id, "b": "ONE_PARTY_TRADE_REPORT"}));
    }
    if let Some(prevention) = &report.prevention {
        let fields = json!({
            "v": prevention.match_id,
            "A": show(order.prevented),
            "B": show(prevention.quantity),
            "u": -1,
            "U": prevention.counter_order_id,
            "Cs": order.symbol,
            "pL": show(prevention.price),
        });
        extend(value, fields);
    }
}

/// Returns the field `r` of the `executionReport` of a rejected order.
fn reject_reason(rejection: Rejection) -> &'static str {
    match rejection {
        Rejection::InsufficientBalance => "INSUFFICIENT_BALANCES",
        Rejection::WouldTriggerImmediately => "STOP_PRICE_WOULD_TRIGGER_IMMEDIATELY",
        Rejection::WouldMatchImmediately => "WOULD_MATCH_IMMEDIATELY",
        _ => "NONE",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_fills_equals_their_tree() {
        let stored = json!({
            "trade_id": 7, "order_id": 3, "account": "a", "symbol": "BTCUSDT", "price": "2", "quantity": "0.5",
            "quote": "1", "commission": "0", "commission_asset": "", "realized": "0", "at_ms": 9,
            "is_buyer": true, "is_maker": false,
        });
        let trade: Fill = serde_json::from_value(stored).unwrap();
        let allocation = Fill { allocation_id: Some(0), list_id: Some(1), ..trade.clone() };

        assert_eq!(fills(&[&trade, &allocation]), json!([fill(&trade), fill(&allocation)]).to_string());
    }
}
