//! Orders, lists, trades and events in the JSON of Binance Spot. `orderId` is the id that the bot knows, and
//! `clientOrderId` the bot's own.
//!
//! The log does not know when a stop order is triggered, so such an order counts as working from its first
//! fill.

use rust_decimal::{Decimal, RoundingStrategy};
use serde_json::{Value, json};
use tenure_client::v1::{OrderType, Side};

use crate::group::Group;
use crate::json::{merged, present};
use crate::now_ms;
use crate::order::{Executed, Fill, NO_TRADE, Order, Stage};
use crate::params::{PLACES, Params};
use crate::refusal::{PERMANENT, Refusal};

const ZERO: &str = "0.00000000";

/// Binance's value for "in no list".
const NO_LIST: i64 = -1;

/// The messages of refusals for which an event has a reason, and these reasons.
const REJECT_REASONS: [(&str, &str); 3] = [
    ("Account has insufficient balance for requested action.", "INSUFFICIENT_BALANCES"),
    ("Order would trigger immediately.", "STOP_PRICE_WOULD_TRIGGER_IMMEDIATELY"),
    ("Order would immediately match and take.", "WOULD_MATCH_IMMEDIATELY"),
];

/// The level of detail in the answer to a new order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Ack,
    Result,
    Full,
}

/// A change of an order, for the user data stream.
pub(super) enum Execution<'a> {
    New,
    /// The market has triggered a stop order. Binance shows it as new again, now in the book.
    Trigger,
    /// A fill, and the order's status after it.
    Trade(&'a Fill, &'static str),
    /// The order is canceled or has expired. A cancel has an id of its own.
    End {
        cancel_id: Option<&'a str>,
    },
    /// The exchange's engine has refused the new order of a replacement.
    Rejected,
}

impl Detail {
    /// Returns the detail that the request asks for, or else `default`.
    pub(super) fn parse(params: &Params, default: Self) -> Result<Self, Refusal> {
        match params.text("newOrderRespType")? {
            Some("ACK") => Ok(Self::Ack),
            Some("RESULT") => Ok(Self::Result),
            Some("FULL") => Ok(Self::Full),
            Some(_) => Err(Refusal::invalid("newOrderRespType")),
            None => Ok(default),
        }
    }

    /// Returns Binance's default for a single order of this type. That for a list is `Full`.
    pub(super) fn of_type(kind: OrderType) -> Self {
        if matches!(kind, OrderType::Limit | OrderType::Market) { Self::Full } else { Self::Ack }
    }
}

/// Returns the answer to a new order or list.
pub(super) fn placed(group: &Group, detail: Detail) -> Value {
    with_reports(group, group.orders().iter().map(|order| placed_order(order, detail)).collect())
}

/// Returns one order in the answer to its placement. A `workingTime` of -1 means that it is not in the book
/// yet.
fn placed_order(order: &Order, detail: Detail) -> Value {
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

/// Returns the answer to the cancel of a group, of which at least one order is canceled.
pub(super) fn canceled(group: &Group, cancel_id: &str) -> Value {
    let canceled = group.orders().iter().filter(|order| order.stage == Stage::Canceled);
    with_reports(group, canceled.map(|order| canceled_order(order, cancel_id)).collect())
}

/// Returns the report of a canceled order. Its `clientOrderId` is the id of the cancel, not of the order.
fn canceled_order(order: &Order, cancel_id: &str) -> Value {
    let ids = json!({"origClientOrderId": order.client_id(), "clientOrderId": cancel_id, "transactTime": order.updated_ms});
    merged(result(order), ids)
}

/// Returns the report of a single order as it is, and those of legs inside their list.
fn with_reports(group: &Group, reports: Vec<Value>) -> Value {
    match list(group) {
        Some(list) => merged(list, json!({"orderReports": reports})),
        None => reports.into_iter().next().unwrap_or_default(),
    }
}

/// Returns a list as a query shows it. `None` for a single order.
pub(super) fn list(group: &Group) -> Option<Value> {
    let list = group.list()?;
    let symbol = &group.first().terms.symbol;
    let (status_type, status) = list_words(group.is_closed());
    let legs = group.orders().iter();
    let legs: Value = legs
        .map(|leg| json!({"symbol": symbol, "orderId": leg.known_id, "clientOrderId": leg.client_id()}))
        .collect();

    Some(json!({
        "orderListId": list_id(group.first()),
        "contingencyType": "OCO",
        "listStatusType": status_type,
        "listOrderStatus": status,
        "listClientOrderId": list.list_client_id,
        "transactionTime": group.updated_ms(),
        "symbol": symbol,
        "orders": legs,
    }))
}

/// Returns a `listStatus`, the event of the start or the end of a list. `None` for a single order.
pub(super) fn list_status(group: &Group, is_done: bool) -> Option<Value> {
    let list = group.list()?;
    let symbol = &group.first().terms.symbol;
    let (status_type, status) = list_words(is_done);
    let time_ms = if is_done { group.updated_ms() } else { group.first().created_ms };
    let legs: Value = group
        .orders()
        .iter()
        .map(|leg| json!({"s": symbol, "i": leg.known_id, "c": leg.client_id()}))
        .collect();

    Some(json!({
        "e": "listStatus", "E": now_ms(), "T": time_ms, "s": symbol, "g": list_id(group.first()), "C": list.list_client_id,
        "c": "OCO", "l": status_type, "L": status, "r": "NONE", "O": legs,
    }))
}

/// Returns Binance's two words for the status of a list.
fn list_words(is_done: bool) -> (&'static str, &'static str) {
    if is_done { ("ALL_DONE", "ALL_DONE") } else { ("EXEC_STARTED", "EXECUTING") }
}

/// Returns an order as a query shows it.
pub(super) fn queried(order: &Order) -> Value {
    let more = json!({
        "stopPrice": amount(order.terms.stop_price.unwrap_or_default()),
        "icebergQty": ZERO,
        "time": order.created_ms,
        "updateTime": order.changed_ms(),
        "isWorking": working_ms(order).is_some(),
        "workingTime": working_ms(order).unwrap_or(-1),
    });
    merged(result(order), more)
}

/// Returns a fill as a row of `myTrades`.
pub(super) fn trade(order: &Order, fill: &Fill) -> Value {
    json!({
        "symbol": order.terms.symbol,
        "id": fill.trade_id,
        "orderId": order.known_id,
        "orderListId": list_id(order),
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

/// Returns an `executionReport`, the event of a change of an order. `executed` includes the fill of this
/// execution.
pub(super) fn report(order: &Order, execution: &Execution<'_>, executed: Executed) -> Value {
    let (kind, status, time_ms, fill, cancel_id) = match *execution {
        Execution::New => ("NEW", "NEW", order.created_ms, None, None),
        Execution::Trigger => ("NEW", "NEW", working_ms(order).unwrap_or(order.updated_ms), None, None),
        Execution::Trade(fill, status) => ("TRADE", status, fill.time_ms, Some(fill), None),
        Execution::End { cancel_id } => (order.status(), order.status(), order.updated_ms, None, cancel_id),
        Execution::Rejected => ("REJECTED", "REJECTED", order.updated_ms, None, None),
    };
    let (side, order_type, time_in_force) = order.terms.words();

    // The event of a cancel has the cancel's id in the place of the order's, and the order's as the original
    // one.
    let (client_id, original_client_id) = match cancel_id {
        Some(cancel_id) => (cancel_id, order.client_id()),
        None => (order.client_id(), ""),
    };

    // A stop order is not working when it is new, even if this version of it has fills already.
    let is_new_stop = matches!(execution, Execution::New) && order.terms.has_trigger();
    let working_ms = if is_new_stop { None } else { working_ms(order) };
    let is_on_book = working_ms.is_some() && matches!(status, "NEW" | "PARTIALLY_FILLED");

    let of_fill = |field: fn(&Fill) -> Decimal| amount(fill.map(field).unwrap_or_default());
    let report = json!({
        // The event's type and time, the times of the change and of the order's creation, and the execution
        // id.
        "e": "executionReport", "E": now_ms(), "T": time_ms, "O": order.created_ms, "I": order.serial,
        // The order: its terms and ids, then its quantities and prices.
        "s": order.terms.symbol, "S": side, "o": order_type, "f": time_in_force, "V": order.terms.self_trade_word(),
        "i": order.known_id, "g": list_id(order), "c": client_id, "C": original_client_id,
        "q": amount(order.terms.quantity), "Q": quote_quantity(order), "F": ZERO,
        "p": amount(order.terms.price.unwrap_or_default()), "P": amount(order.terms.stop_price.unwrap_or_default()),
        // The kind of the change, and the status and sums after it.
        "x": kind, "X": status, "r": "NONE", "w": is_on_book,
        "z": amount(executed.quantity), "Z": amount(executed.quote),
        // The fill, if there is one: its amounts, its commission, its trade id, and whether the order was the
        // maker.
        "l": of_fill(|fill| fill.quantity), "L": of_fill(|fill| fill.price), "Y": of_fill(Fill::quote),
        "n": fill.map_or("0".into(), |fill| amount(fill.commission)), "N": fill.and_then(|fill| fill.commission_asset.as_ref()),
        "t": fill.map_or(NO_TRADE, |fill| fill.trade_id), "m": fill.is_some_and(|fill| fill.is_maker), "M": false,
    });

    // Binance omits these where they do not apply: the working time, the trailing delta and time, the bot's
    // labels, and the cause of an expiry.
    let expiry_reason = order.expiry_reason().filter(|_| matches!(execution, Execution::End { .. }));
    merged(
        report,
        present(json!({
            "W": working_ms, "d": order.terms.trailing_delta_bps, "D": trailing_ms(order),
            "j": order.terms.strategy_id, "J": order.terms.strategy_type, "eR": expiry_reason,
        })),
    )
}

/// Returns the event of a replacement's new order that has failed. `None` unless the exchange's engine has
/// refused it.
pub(super) fn rejection(order: &Order, refusal: &Refusal) -> Option<Value> {
    if order.stage != Stage::Rejected || refusal.code != PERMANENT {
        return None;
    }

    let known = REJECT_REASONS.iter().find(|(message, _)| *message == refusal.msg);
    let reason = known.map_or("NONE", |(_, reason)| reason);
    Some(merged(report(order, &Execution::Rejected, Executed::default()), json!({"r": reason})))
}

/// Returns the event `outboundAccountPosition` with all balances in an answer to `GET /api/v3/account`.
pub(super) fn balances(account: &Value) -> Option<Value> {
    let abbreviated =
        |balance: &Value| json!({"a": balance["asset"], "f": balance["free"], "l": balance["locked"]});
    let balances: Value = account["balances"].as_array()?.iter().map(abbreviated).collect();
    Some(json!({"e": "outboundAccountPosition", "E": now_ms(), "u": account["updateTime"], "B": balances}))
}

/// Returns the fields that name an order.
fn ids(order: &Order) -> Value {
    json!({"symbol": order.terms.symbol, "orderId": order.known_id, "orderListId": list_id(order), "clientOrderId": order.client_id()})
}

/// Returns the ids, terms and status of an order: the fields that the answers to orders, cancels and queries
/// share.
fn result(order: &Order) -> Value {
    let (side, kind, time_in_force) = order.terms.words();
    let executed = order.executed();

    let result = json!({
        "price": amount(order.terms.price.unwrap_or_default()),
        "origQty": amount(order.terms.quantity),
        "executedQty": amount(executed.quantity),
        "origQuoteOrderQty": quote_quantity(order),
        "cummulativeQuoteQty": amount(executed.quote),
        "status": order.status(),
        "timeInForce": time_in_force,
        "type": kind,
        "side": side,
        "selfTradePreventionMode": order.terms.self_trade_word(),
    });

    let terms = &order.terms;
    let conditional = present(json!({
        "stopPrice": terms.has_trigger().then(|| amount(terms.stop_price.unwrap_or_default())),
        "trailingDelta": terms.trailing_delta_bps,
        "trailingTime": terms.trailing_delta_bps.map(|_| trailing_ms(order).unwrap_or(-1)),
        "strategyId": terms.strategy_id,
        "strategyType": terms.strategy_type,
        "expiryReason": order.expiry_reason(),
    }));
    merged(merged(result, conditional), ids(order))
}

/// Returns the id of the order's list, or Binance's value for none.
fn list_id(order: &Order) -> Value {
    order.known_list_id.map_or(NO_LIST.into(), Value::from)
}

fn quote_quantity(order: &Order) -> String {
    amount(order.terms.quote_quantity.unwrap_or_default())
}

/// Returns the time since which an order is *working*, which is Binance's word for being in the order book.
fn working_ms(order: &Order) -> Option<i64> {
    if order.terms.has_trigger() || order.stage == Stage::Rejected {
        order.fills.first().map(|fill| fill.time_ms)
    } else {
        Some(order.created_ms)
    }
}

/// Returns the time since which a trailing stop follows the price. The log does not know it for one that
/// waits for a stop price.
fn trailing_ms(order: &Order) -> Option<i64> {
    let starts_at_once = order.terms.trailing_delta_bps.is_some() && order.terms.stop_price.is_none();
    starts_at_once.then_some(order.created_ms)
}

/// Formats an amount as Binance does, with exactly [`PLACES`] decimal places. Further places are cut off.
pub(super) fn amount(amount: Decimal) -> String {
    let mut amount = amount.round_dp_with_strategy(PLACES, RoundingStrategy::ToZero);
    amount.rescale(PLACES);
    amount.to_string()
}
