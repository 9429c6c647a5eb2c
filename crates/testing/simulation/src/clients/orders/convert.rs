//! Conversions of orders and reports between the API, the exchange and the record of the checkers.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde_json::Value;
use wire::v1;

use crate::exchange::ROUNDED_ASSET;
use crate::gateway::IDENTITY;
use crate::judge::orders::record::{
    Fills, Ledger, Listing, OrderTerms, OrderView, ReportContent, VenueOrder, VenueRequest, VenueTrade,
};
use crate::plan::Trading;

/// Account whose orders the traders send; it has the same name at the exchange and in the configuration.
pub(super) const ACCOUNT: &str = venue_sim::identity::ACCOUNT;

/// Gateway account in runs without controllers: its orders are never sent.
const UNSENT: &str = "gate";

pub(super) const VENUE: &str = crate::gateway::VENUE;

/// Prefix that an amendment adds to a client order id.
pub(super) const AMENDED: &str = "amended-";

/// Returns the gateway account.
pub(super) fn gateway(plan: &Trading) -> &'static str {
    if plan.has_gateway { IDENTITY.account } else { UNSENT }
}

/// Parses a number; an empty text is 0. Orders in the history show no numbers, but no order of a run should
/// be there.
pub(super) fn number(text: &str) -> Decimal {
    if text.is_empty() {
        return Decimal::ZERO;
    }
    text.parse().unwrap_or_else(|_| panic!("{text:?} is not a number"))
}

/// Returns the name of a protobuf enum value without its prefix; empty for `UNSPECIFIED`.
pub(super) fn of_enum(name: &str, prefix: &str) -> String {
    name.strip_prefix(prefix).filter(|name| *name != "UNSPECIFIED").unwrap_or_default().to_owned()
}

pub(super) fn shown(order: v1::Order) -> OrderView {
    let status = of_enum(order.status().as_str_name(), "ORDER_STATUS_");
    let order_type = of_enum(order.r#type().as_str_name(), "ORDER_TYPE_");
    let time_in_force = of_enum(order.time_in_force().as_str_name(), "TIME_IN_FORCE_");
    let is_buy = order.side() == v1::Side::Buy;
    OrderView {
        id: order.order_id,
        client_order_id: order.client_order_id,
        strategy: order.strategy,
        key: order.key,
        account: order.account,
        trader: order.trader,
        symbol: order.symbol,
        is_buy,
        order_type,
        time_in_force,
        quantity: number(&order.quantity),
        price: order.price.as_deref().map(number),
        lease: order.lease,
        token: order.token,
        authorized_serial: order.authorized_serial,
        timestamp_ms: order.timestamp_ms.unwrap_or_default(),
        window_ms: order.window_ms.unwrap_or_default(),
        status,
        flags: order.flags,
        other_leg_id: order.other_leg_id,
        filled: number(&order.filled_quantity),
        fills: fills(&order.fills, None),
        serial: order.serial,
    }
}

/// Converts fills. One that names no order of the venue belongs to `default_order`.
fn fills(fills: &[v1::Fill], default_order: Option<&String>) -> Fills {
    let fill = |fill: &v1::Fill| {
        let order = if fill.venue_order_id.is_empty() {
            default_order.cloned()
        } else {
            Some(fill.venue_order_id.clone())
        };
        ((fill.trade_id.clone(), order.unwrap_or_default()), (number(&fill.quantity), number(&fill.price)))
    };
    fills.iter().map(fill).collect()
}

pub(super) fn listing(orders: Vec<v1::Order>) -> Listing {
    orders.into_iter().map(|order| (order.order_id, shown(order))).collect()
}

pub(super) fn new_order(wanted: &OrderTerms, hold_ms: u64) -> v1::NewOrder {
    let order_type = v1::OrderType::from_str_name(&format!("ORDER_TYPE_{}", wanted.order_type));
    let time_in_force = v1::TimeInForce::from_str_name(&format!("TIME_IN_FORCE_{}", wanted.time_in_force));
    let side = if wanted.is_buy { v1::Side::Buy } else { v1::Side::Sell };
    v1::NewOrder {
        key: wanted.key.clone(),
        account: wanted.account.clone(),
        strategy: wanted.strategy.clone(),
        algorithm: "chance".into(),
        trader: wanted.trader.clone(),
        symbol: wanted.symbol.clone(),
        side: side.into(),
        r#type: order_type.expect("the API has this type").into(),
        time_in_force: time_in_force.unwrap_or_default().into(),
        quantity: wanted.quantity.to_string(),
        price: wanted.price.map(|price| price.to_string()),
        stop_price: None,
        reduce_only: wanted.reduce_only,
        lease: wanted.lease.clone(),
        token: wanted.token,
        hold_ms,
        state: vec![v1::StateEntry { key: wanted.key.clone(), value: Some("placed".into()) }],
        ..v1::NewOrder::default()
    }
}

/// Returns the content of a report.
pub(super) fn said(report: &v1::OrderReport) -> ReportContent {
    let ended = of_enum(report.ended().as_str_name(), "ORDER_STATUS_");
    ReportContent {
        alive: report.acknowledged,
        filled: report.cumulative_quantity.as_deref().map(number).unwrap_or_default(),
        fills: fills(&report.fills, report.venue_order_id.as_ref()),
        ended: (!ended.is_empty()).then_some(ended),
        unknown: report.unknown() != v1::UnknownCause::Unspecified,
        not_sent: report.not_sent,
        cancel_done: report.cancel() == v1::CancelOutcome::Done,
        cancel_refused: report.cancel() == v1::CancelOutcome::Refused,
    }
}

pub(super) fn report_of(client_order_id: &str) -> v1::OrderReport {
    let which = Some(v1::order_report::Which::ClientOrderId(client_order_id.to_owned()));
    v1::OrderReport { which, ..v1::OrderReport::default() }
}

/// Returns a report of an order as the exchange shows it, with these trades.
pub(super) fn report_of_shown(client_order_id: &str, order: &Value, trades: &[Value]) -> v1::OrderReport {
    let status = match order["status"].as_str().unwrap_or_default() {
        "FILLED" => v1::OrderStatus::Filled,
        "CANCELED" => v1::OrderStatus::Canceled,
        "EXPIRED" | "EXPIRED_IN_MATCH" => v1::OrderStatus::Expired,
        "REJECTED" => v1::OrderStatus::Rejected,
        _ => v1::OrderStatus::Unspecified,
    };
    v1::OrderReport {
        acknowledged: status != v1::OrderStatus::Rejected,
        venue_order_id: Some(text(&order["orderId"])),
        cumulative_quantity: Some(text(&order["executedQty"])),
        fills: trades.iter().map(fill_of_shown).collect(),
        ended: status.into(),
        time_ms: order["updateTime"].as_i64().or(order["transactTime"].as_i64()).unwrap_or_default(),
        ..report_of(client_order_id)
    }
}

/// The answer to a new order has the trade id in another field than a list of trades.
fn fill_of_shown(trade: &Value) -> v1::Fill {
    let name = if trade["tradeId"].is_null() { &trade["id"] } else { &trade["tradeId"] };
    let order = if trade["orderId"].is_null() { String::new() } else { text(&trade["orderId"]) };
    v1::Fill {
        trade_id: trade.get("allocationId").map_or_else(|| text(name), |id| format!("allocation-{id}")),
        venue_order_id: order,
        quantity: text(&trade["qty"]),
        price: text(&trade["price"]),
        commission: Some(text(&trade["commission"])),
        commission_asset: Some(text(&trade["commissionAsset"])),
        maker: trade["isMaker"].as_bool(),
        time_ms: trade["time"].as_i64(),
        bust: false,
        quote_quantity: None,
        realized_profit: None,
    }
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns the exchange's ledger, and a report of each order that traders sent, with its trades.
pub(super) fn ledger(value: &Value) -> (Ledger, Vec<v1::OrderReport>) {
    let none = Vec::new();
    let rows = |name: &str| value[name].as_array().unwrap_or(&none).clone();

    // The exchange counts order ids for each symbol, so only both together identify an order.
    let mut trades: BTreeMap<(String, String), Vec<Value>> = BTreeMap::new();
    for trade in rows("trades") {
        trades.entry((text(&trade["symbol"]), text(&trade["orderId"]))).or_default().push(trade);
    }

    let mut ledger = Ledger::default();
    let mut reports = Vec::new();
    let requests = rows("requests");
    for order in rows("orders").into_iter().map(|order| as_placed(order, &requests)) {
        let client_order_id = text(&order["clientOrderId"]);
        let own_trades =
            trades.remove(&(text(&order["symbol"]), text(&order["orderId"]))).unwrap_or_default();
        let report = report_of_shown(&client_order_id, &order, &own_trades);
        ledger.fills.entry(client_order_id.clone()).or_default().extend(said(&report).fills);
        ledger.trades.extend(own_trades.iter().map(|trade| VenueTrade {
            client_order_id: client_order_id.clone(),
            quantity: number(&text(&trade["qty"])),
            at_ms: trade["time"].as_i64().unwrap_or_default(),
        }));

        let account = text(&order["account"]);
        let symbol = text(&order["symbol"]);
        for trade in &own_trades {
            let quantity = number(&text(&trade["qty"]));
            let fee = number(&text(&trade["commission"]));
            // A buyer pays its fee in the base asset.
            let change = if order["side"] == "BUY" { quantity - fee } else { -quantity };
            *ledger.positions.entry((account.clone(), symbol.clone())).or_default() += change;
        }

        // The cluster must find the outcomes on the gateway account by itself, so those get no report.
        if account == ACCOUNT {
            reports.push(report);
        }
        ledger.orders.push(VenueOrder {
            account,
            client_order_id,
            venue_order_id: text(&order["orderId"]),
            symbol,
            is_buy: order["side"] == "BUY",
            order_type: text(&order["type"]),
            quantity: number(&text(&order["origQty"])),
            price: Some(number(&text(&order["price"]))).filter(|price| !price.is_zero()),
            executed: number(&text(&order["executedQty"])),
            status: text(&order["status"]),
            created_ms: order["time"].as_i64().unwrap_or_default(),
            updated_ms: order["updateTime"].as_i64().unwrap_or_default(),
        });
    }
    ledger.arrived = requests.iter().flat_map(arrived).collect();

    // The gateway account's balance in the one asset whose amounts the exchange must round.
    let held = &value["accounts"][IDENTITY.account]["balances"][ROUNDED_ASSET];
    ledger.rounded_balance = number(&text(&held["free"])) + number(&text(&held["locked"]));
    (ledger, reports)
}

/// Restores the client order id and the quantity with which an amended order was placed.
fn as_placed(mut order: Value, requests: &[Value]) -> Value {
    let original = order["clientOrderId"].as_str().and_then(|id| id.strip_prefix(AMENDED));
    let is_placing =
        |request: &&Value| request["client_order_id"].as_str() == original && !request["quantity"].is_null();
    if let Some(request) = original.and_then(|_| requests.iter().find(is_placing)) {
        order["clientOrderId"] = request["client_order_id"].clone();
        order["origQty"] = request["quantity"].clone();
    }
    order
}

/// Returns a request once for each new order with a client order id that it has: one, both legs of a list, or
/// none.
fn arrived(request: &Value) -> Vec<VenueRequest> {
    // `door` is the ledger's name for the endpoint.
    let names = match request["door"].as_str() {
        Some("POST /api/v3/order") => std::slice::from_ref(&request["client_order_id"]),
        Some("POST /api/v3/orderList/oco") => {
            request["leg_client_order_ids"].as_array().map_or(&[][..], Vec::as_slice)
        }
        _ => &[],
    };

    let number = |name: &str| request[name].as_str().and_then(|text| text.parse::<u64>().ok());
    let request_for = |name: &str| VenueRequest {
        address: text(&request["address"]),
        account: text(&request["account"]),
        client_order_id: name.to_owned(),
        arrived_ms: request["arrived_ms"].as_i64().unwrap_or_default(),
        timestamp_ms: number("timestamp").unwrap_or_default().cast_signed(),
        window_ms: number("receive_window").unwrap_or_default(),
    };
    names.iter().filter_map(Value::as_str).map(request_for).collect()
}

/// Returns the client order id of a report.
pub(super) fn name(report: &v1::OrderReport) -> Option<&str> {
    match &report.which {
        Some(v1::order_report::Which::ClientOrderId(name)) => Some(name),
        _ => None,
    }
}
