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
    pub(crate) fn parse(params: &Params, kind: OrderType) -> Result<Self, Refusal> {
        match params.text("newOrderRespType")? {
            Some("ACK") => Ok(Self::Ack),
            Some("RESULT") => Ok(Self::Result),
            Some("FULL") => Ok(Self::Full),
            Some(_) => Err(Refusal::invalid("newOrderRespType")),
            None => {
                Ok(if matches!(kind, OrderType::Limit | OrderType::Market) { Self::Full } else { Self::Ack })
            }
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
        let fill = |fill: &Fill| {
            json!({
                "price": amount(fill.price),
                "qty": amount(fill.quantity),
                "commission": amount(fill.commission),
                "commissionAsset": fill.commission_asset.as_deref().unwrap_or_default(),
                "tradeId": fill.trade_id,
            })
        };
        answer["fills"] = order.fills.iter().map(fill).collect();
    }
    answer
}

/// Returns the answer to a cancel.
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

/// Returns an `executionReport`. `executed` includes the fill of this execution.
pub(crate) fn report(order: &Order, execution: &Execution<'_>, executed: Executed) -> Value {
    let (kind, status, time_ms, fill, cancel_id) = match *execution {
        Execution::New => ("NEW", "NEW", order.created_ms, None, None),
        Execution::Trade(fill, status) => ("TRADE", status, fill.time_ms, Some(fill), None),
        Execution::End { cancel_id } => (order.status(), order.status(), order.updated_ms, None, cancel_id),
    };
    let (side, order_type, time_in_force) = order.terms.words();
    let last = |of: fn(&Fill) -> Decimal| amount(fill.map(of).unwrap_or_default());
    let working_ms = working_ms(order).filter(|_| kind != "NEW" || order.terms.stop_price.is_none());
    let mut report = json!({
        "e": "executionReport", "E": now_ms(), "T": time_ms, "O": order.created_ms, "I": order.serial,
        "s": order.terms.symbol, "S": side, "o": order_type, "f": time_in_force, "V": SELF_TRADE_PREVENTION,
        "i": order.id, "g": -1, "c": cancel_id.unwrap_or(order.client_id()), "C": cancel_id.map_or("", |_| order.client_id()),
        "q": amount(order.terms.quantity), "Q": ZERO, "F": ZERO,
        "p": amount(order.terms.price.unwrap_or_default()), "P": amount(order.terms.stop_price.unwrap_or_default()),
        "x": kind, "X": status, "r": "NONE", "w": working_ms.is_some() && matches!(status, "NEW" | "PARTIALLY_FILLED"),
        "z": amount(executed.quantity), "Z": amount(executed.quote),
        "l": last(|fill| fill.quantity), "L": last(|fill| fill.price), "Y": last(Fill::quote),
        "n": fill.map_or("0".into(), |fill| amount(fill.commission)), "N": fill.and_then(|fill| fill.commission_asset.as_ref()),
        "t": fill.map_or(NO_TRADE, |fill| fill.trade_id), "m": fill.is_some_and(|fill| fill.is_maker), "M": false,
    });
    if let Some(working_ms) = working_ms {
        report["W"] = working_ms.into();
    }
    report
}

/// Returns an `outboundAccountPosition` with all balances in an answer to `GET /api/v3/account`.
pub(crate) fn balances(account: &Value) -> Option<Value> {
    let balance = |it: &Value| json!({"a": it["asset"], "f": it["free"], "l": it["locked"]});
    let balances: Value = account["balances"].as_array()?.iter().map(balance).collect();
    Some(json!({"e": "outboundAccountPosition", "E": now_ms(), "u": account["updateTime"], "B": balances}))
}

fn ids(order: &Order) -> Value {
    json!({"symbol": order.terms.symbol, "orderId": order.id, "orderListId": -1, "clientOrderId": order.client_id()})
}

fn result(order: &Order) -> Value {
    let ((side, kind, time_in_force), executed) = (order.terms.words(), order.executed());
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

fn working_ms(order: &Order) -> Option<i64> {
    match order.terms.stop_price {
        None => Some(order.created_ms),
        Some(_) => order.fills.first().map(|fill| fill.time_ms),
    }
}

fn merged(mut object: Value, more: Value) -> Value {
    if let (Value::Object(object), Value::Object(more)) = (&mut object, more) {
        object.extend(more);
    }
    object
}

fn amount(amount: Decimal) -> String {
    let mut amount = amount.round_dp_with_strategy(PLACES, RoundingStrategy::ToZero);
    amount.rescale(PLACES);
    amount.to_string()
}
