//! Orders, trades and events in the JSON of Binance Spot. `orderId` is the cluster's id, and `clientOrderId` the bot's own.
//!
//! The log does not know when a stop order is triggered, so such an order counts as working from its first fill.

use rust_decimal::{Decimal, RoundingStrategy};
use serde_json::{Value, json};
use tenure_client::v1::{OrderType, Side};

use crate::now_ms;
use crate::order::{Executed, Fill, NO_TRADE, Order};
use crate::params::{PLACES, Params};
use crate::refusal::Refusal;

const ZERO: &str = "0.00000000";

/// Binance's default. The cluster names no mode when it sends an order.
const SELF_TRADE_PREVENTION: &str = "EXPIRE_MAKER";

/// The level of detail in the answer to a new order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Ack,
    Result,
    Full,
}

/// A change of an order, for the user data stream.
pub(crate) enum Execution<'a> {
    New,
    /// A fill, and the order's status after it.
    Trade(&'a Fill, &'static str),
    /// The order is canceled or has expired. A cancel has an id of its own.
    End {
        cancel_id: Option<&'a str>,
    },
}

impl Detail {
    /// Returns the detail that the request asks for, or Binance's default for the order type.
    pub(crate) fn parse(params: &Params, kind: OrderType) -> Result<Self, Refusal> {
        match params.text("newOrderRespType")? {
            Some("ACK") => Ok(Self::Ack),
            Some("RESULT") => Ok(Self::Result),
            Some("FULL") => Ok(Self::Full),
            Some(_) => Err(Refusal::invalid("newOrderRespType")),
            None if matches!(kind, OrderType::Limit | OrderType::Market) => Ok(Self::Full),
            None => Ok(Self::Ack),
        }
    }
}

/// Returns the answer to a new order.
pub(crate) fn placed(order: &Order, detail: Detail) -> Value {
    let mut answer = if detail == Detail::Ack { ids(order) } else { result(order) };
    answer["transactTime"] = order.updated_ms.into();

    if detail != Detail::Ack {
        answer["workingTime"] = working_ms(order).unwrap_or(-1).into();
    }
    if detail == Detail::Full {
        answer["fills"] = order.fills.iter().map(fill_of_new_order).collect();
    }
    answer
}

fn fill_of_new_order(fill: &Fill) -> Value {
    json!({
        "price": amount(fill.price),
        "qty": amount(fill.quantity),
        "commission": amount(fill.commission),
        "commissionAsset": fill.commission_asset.as_deref().unwrap_or_default(),
        "tradeId": fill.trade_id,
    })
}

/// Returns the answer to a cancel. Its `clientOrderId` is the id of the cancel, not of the order.
pub(crate) fn canceled(order: &Order, cancel_id: &str) -> Value {
    let ids = json!({"origClientOrderId": order.client_id(), "clientOrderId": cancel_id, "transactTime": order.updated_ms});
    merged(result(order), ids)
}

/// Returns an order as a query shows it.
pub(crate) fn queried(order: &Order) -> Value {
    let more = json!({
        "stopPrice": amount(order.terms.stop_price.unwrap_or_default()),
        "icebergQty": ZERO,
        "time": order.created_ms,
        "updateTime": order.updated_ms,
        "isWorking": working_ms(order).is_some(),
        "workingTime": working_ms(order).unwrap_or(-1),
    });
    merged(result(order), more)
}

/// Returns a fill as a row of `myTrades`.
pub(crate) fn trade(order: &Order, fill: &Fill) -> Value {
    json!({
        "symbol": order.terms.symbol,
        "id": fill.trade_id,
        "orderId": order.id,
        "orderListId": -1,
        "price": amount(fill.price),
        "qty": amount(fill.quantity),
        "quoteQty": amount(fill.quote()),
        "commission": amount(fill.commission),
        "commissionAsset": fill.commission_asset.as_deref().unwrap_or_default(),
        "time": fill.time_ms,
        "isBuyer": order.terms.side == Side::Buy,
        "isMaker": fill.is_maker,
        "isBestMatch": true,
    })
}

/// Returns an `executionReport`, the event of a change of an order. `executed` includes the fill of this execution.
pub(crate) fn report(order: &Order, execution: &Execution<'_>, executed: Executed) -> Value {
    let (kind, status, time_ms, fill, cancel_id) = match *execution {
        Execution::New => ("NEW", "NEW", order.created_ms, None, None),
        Execution::Trade(fill, status) => ("TRADE", status, fill.time_ms, Some(fill), None),
        Execution::End { cancel_id } => (order.status(), order.status(), order.updated_ms, None, cancel_id),
    };
    let (side, order_type, time_in_force) = order.terms.words();

    // The event of a cancel has the cancel's id in the place of the order's, and the order's as the original one.
    let (client_id, original_client_id) = match cancel_id {
        Some(cancel_id) => (cancel_id, order.client_id()),
        None => (order.client_id(), ""),
    };

    // A stop order is not working when it is new, even if this version of it has fills already.
    let is_new_stop = kind == "NEW" && order.terms.stop_price.is_some();
    let working_ms = if is_new_stop { None } else { working_ms(order) };
    let is_on_book = working_ms.is_some() && matches!(status, "NEW" | "PARTIALLY_FILLED");

    let of_fill = |field: fn(&Fill) -> Decimal| amount(fill.map(field).unwrap_or_default());
    let mut report = json!({
        // The event's type and time, the times of the change and of the order's creation, and the execution id.
        "e": "executionReport", "E": now_ms(), "T": time_ms, "O": order.created_ms, "I": order.serial,
        // The order: its terms and ids, then its quantities and prices.
        "s": order.terms.symbol, "S": side, "o": order_type, "f": time_in_force, "V": SELF_TRADE_PREVENTION,
        "i": order.id, "g": -1, "c": client_id, "C": original_client_id,
        "q": amount(order.terms.quantity), "Q": ZERO, "F": ZERO,
        "p": amount(order.terms.price.unwrap_or_default()), "P": amount(order.terms.stop_price.unwrap_or_default()),
        // The kind of the change, and the status and sums after it.
        "x": kind, "X": status, "r": "NONE", "w": is_on_book,
        "z": amount(executed.quantity), "Z": amount(executed.quote),
        // The fill, if there is one: its amounts, its commission, its trade id, and whether the order was the maker.
        "l": of_fill(|fill| fill.quantity), "L": of_fill(|fill| fill.price), "Y": of_fill(Fill::quote),
        "n": fill.map_or("0".into(), |fill| amount(fill.commission)), "N": fill.and_then(|fill| fill.commission_asset.as_ref()),
        "t": fill.map_or(NO_TRADE, |fill| fill.trade_id), "m": fill.is_some_and(|fill| fill.is_maker), "M": false,
    });
    if let Some(working_ms) = working_ms {
        report["W"] = working_ms.into();
    }
    report
}

/// Returns the event `outboundAccountPosition` with all balances in an answer to `GET /api/v3/account`.
pub(crate) fn balances(account: &Value) -> Option<Value> {
    let abbreviated =
        |balance: &Value| json!({"a": balance["asset"], "f": balance["free"], "l": balance["locked"]});
    let balances: Value = account["balances"].as_array()?.iter().map(abbreviated).collect();
    Some(json!({"e": "outboundAccountPosition", "E": now_ms(), "u": account["updateTime"], "B": balances}))
}

/// Returns the fields that name an order.
fn ids(order: &Order) -> Value {
    json!({"symbol": order.terms.symbol, "orderId": order.id, "orderListId": -1, "clientOrderId": order.client_id()})
}

/// Returns the ids, terms and status of an order: the fields that the answers to orders, cancels and queries share.
fn result(order: &Order) -> Value {
    let (side, kind, time_in_force) = order.terms.words();
    let executed = order.executed();

    let mut result = json!({
        "price": amount(order.terms.price.unwrap_or_default()),
        "origQty": amount(order.terms.quantity),
        "executedQty": amount(executed.quantity),
        "origQuoteOrderQty": ZERO,
        "cummulativeQuoteQty": amount(executed.quote),
        "status": order.status(),
        "timeInForce": time_in_force,
        "type": kind,
        "side": side,
        "selfTradePreventionMode": SELF_TRADE_PREVENTION,
    });
    if let Some(stop_price) = order.terms.stop_price {
        result["stopPrice"] = amount(stop_price).into();
    }
    merged(result, ids(order))
}

/// Returns the time since which an order is *working*, which is Binance's word for being in the order book.
fn working_ms(order: &Order) -> Option<i64> {
    match order.terms.stop_price {
        None => Some(order.created_ms),
        Some(_) => order.fills.first().map(|fill| fill.time_ms),
    }
}

/// Adds the fields of `more` to a JSON object. They replace fields of the same name.
fn merged(mut object: Value, more: Value) -> Value {
    if let (Value::Object(object), Value::Object(more)) = (&mut object, more) {
        object.extend(more);
    }
    object
}

/// Formats an amount as Binance does, with exactly [`PLACES`] decimal places. Further places are cut off.
fn amount(amount: Decimal) -> String {
    let mut amount = amount.round_dp_with_strategy(PLACES, RoundingStrategy::ToZero);
    amount.rescale(PLACES);
    amount.to_string()
}
