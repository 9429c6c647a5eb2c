//! Reads of a futures account, from the log and from the exchange's ledger, in the terms of the checkers.
//! Nobody reports to the cluster: it must find everything out by itself.

use std::collections::BTreeMap;
use std::time::Duration;

use rust_decimal::Decimal;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use wire::v1;

use super::FuturesLoad;
use crate::clients::orders::caller::Caller;
use crate::clients::orders::convert::{number, of_enum, text};
use crate::clients::orders::desk::reads::{self, rows};
use crate::clients::orders::exchange;
use crate::gateway::IDENTITY;
use crate::judge::futures::differences;
use crate::judge::futures::record::{
    Books, Comparison, Fills, Ledger, LoggedOrder, PositionName, VenueOrder, VenueRequest, VenueTrade,
};

/// Time within which the log must agree with the exchange after the last fault: the longest pause between two
/// questions about an order, the proof that it was never placed, and a comparison of the wallet.
const AGREES_WITHIN: Duration = Duration::from_secs(120);

/// Time within which a flatten must finish without faults.
pub(super) const FLATTENED_WITHIN: Duration = Duration::from_secs(90);

/// Time for two comparisons and the flatten between them.
pub(crate) const FINISHED_WITHIN: Duration = AGREES_WITHIN.saturating_mul(2).saturating_add(FLATTENED_WITHIN);

/// Interval between two comparisons of the log and the exchange.
const PAUSE: Duration = Duration::from_secs(3);

/// Waits until the log agrees with the exchange, or until the timeout, and records both. Returns whether they
/// agree.
pub(super) async fn compare(load: &FuturesLoad, caller: &mut Caller) -> bool {
    let deadline = Instant::now() + AGREES_WITHIN;

    loop {
        let comparison = Comparison { books: books(caller).await, ledger: ledger().await };
        let agrees = differences(&comparison).is_empty();
        if agrees || Instant::now() > deadline {
            load.record.lock().comparisons.push(comparison);
            return agrees;
        }
        sleep(PAUSE).await;
    }
}

pub(super) fn is_of_forced_order(finding: &v1::Finding) -> bool {
    ["liquidation", "adl"].contains(&finding.kind.as_str())
}

/// Returns the orders, positions, wallet and findings as the cluster shows them.
async fn books(caller: &mut Caller) -> Books {
    let read = async |page| caller.call_until_answered(reads::orders(page)).await;
    let orders = reads::all_pages(reads::every_order(), read).await.into_iter().map(logged_order).collect();

    let rows = caller.call_until_answered(reads::positions()).await.positions;
    let of_strategies = rows.iter().filter(|row| row.strategy.is_some() && !number(&row.quantity).is_zero());
    let name = |row: &v1::Position| {
        (row.symbol.clone(), of_enum(row.position_side().as_str_name(), "POSITION_SIDE_"))
    };
    let positions = of_strategies.map(|row| (name(row), number(&row.quantity))).collect();

    let v1::BalancesResponse { balances, findings, .. } = caller.call_until_answered(reads::balances()).await;
    let wallet =
        balances.iter().find(|balance| balance.asset == "USDT").map(|balance| number(&balance.expected));
    let findings =
        findings.iter().filter(|finding| !is_of_forced_order(finding)).map(|finding| format!("{finding:?}"));

    Books { orders, positions, wallet: wallet.unwrap_or_default(), findings: findings.collect() }
}

fn logged_order(order: v1::Order) -> LoggedOrder {
    let fill = |fill: &v1::Fill| {
        let realized = fill.realized_profit.as_deref().unwrap_or_default();
        (fill.trade_id.clone(), [fill.quantity.as_str(), fill.price.as_str(), realized].map(number))
    };
    let is_pending = |amendment: &v1::Amendment| {
        matches!(amendment.state(), v1::AmendmentState::Pending | v1::AmendmentState::Unknown)
    };
    let price = order.price.as_deref().filter(|_| order.r#type() == v1::OrderType::Limit);

    LoggedOrder {
        id: order.order_id,
        is_authorized: order.authorized_serial.is_some(),
        is_forced: order.forced() != v1::ForcedCause::Unspecified,
        has_triggered: order.triggered,
        is_being_amended: order.amendment.as_ref().is_some_and(is_pending),
        size: price.map(|price| (number(&order.quantity), number(price))),
        status: of_enum(order.status().as_str_name(), "ORDER_STATUS_"),
        fills: order.fills.iter().map(fill).collect(),
        client_order_id: order.client_order_id,
        symbol: order.symbol,
        venue_order_id: order.venue_order_id,
        flags: order.flags,
    }
}

pub(super) async fn ledger() -> Ledger {
    let whole = exchange::ledger().await;
    let futures = &whole["futures"];
    let account = &futures["accounts"][IDENTITY.account];

    let mut positions = BTreeMap::new();
    for (symbol, position) in account["positions"].as_object().into_iter().flatten() {
        for (side, held) in position["sides"].as_object().into_iter().flatten() {
            positions.insert((symbol.clone(), side.clone()), decimal(&held["quantity"]));
        }
    }
    positions.retain(|_, quantity| !quantity.is_zero());

    Ledger {
        orders: venue_orders(futures, &positions),
        trades: rows(&futures["trades"]).map(venue_trade).collect(),
        positions,
        wallet: decimal(&account["wallet"]),
        funding_payments: rows(&futures["income"]).filter(|row| row["incomeType"] == "FUNDING_FEE").count(),
        requests: rows(&whole["requests"]).filter_map(|request| venue_request(request, futures)).collect(),
    }
}

/// Returns the orders of the account, each stop joined with its triggered order.
fn venue_orders(futures: &Value, positions: &BTreeMap<PositionName, Decimal>) -> Vec<VenueOrder> {
    let stops: Vec<&Value> = rows(&futures["algo_orders"]).collect();
    let has_triggered = |stop: &Value, order: &Value| {
        stop["symbol"] == order["symbol"] && text(&stop["actualOrderId"]) == text(&order["orderId"])
    };

    let order = |order: &Value| {
        let client_order_id = text(&order["clientOrderId"]);
        let stop = stops.iter().find(|stop| has_triggered(stop, order));
        let is_stop = stop.is_some();
        VenueOrder {
            symbol: text(&order["symbol"]),
            venue_order_id: Some(text(&order["orderId"])),
            is_stop,
            // The exchange marks the ids of its own liquidation and auto-deleveraging orders with this word.
            is_forced: client_order_id.contains("autoclose"),
            is_reducing: is_reducing(order),
            protects: stop.and_then(|stop| position_behind(stop, positions)),
            size: (order["type"] == "LIMIT" && !is_stop)
                .then(|| (decimal(&order["origQty"]), decimal(&order["price"]))),
            status: text(&order["status"]),
            fills: fills_of(order, futures),
            client_order_id,
        }
    };
    let without_order = |stop: &&Value| VenueOrder {
        client_order_id: text(&stop["clientAlgoId"]),
        symbol: text(&stop["symbol"]),
        is_stop: true,
        is_reducing: is_reducing(stop),
        protects: position_behind(stop, positions),
        status: text(&stop["algoStatus"]),
        ..VenueOrder::default()
    };

    // A triggered stop has the id of its order in `actualOrderId`, and is listed as that order.
    let untriggered = stops.iter().filter(|stop| stop["actualOrderId"] == "");
    rows(&futures["orders"]).map(order).chain(untriggered.map(without_order)).collect()
}

/// Returns whether the exchange keeps an order or a stop within its position.
fn is_reducing(order: &Value) -> bool {
    let closing_side = if order["side"] == "BUY" { "SHORT" } else { "LONG" };
    order["reduceOnly"] == true || order["positionSide"] == closing_side
}

/// Returns the position that a stop would close, unless it is a take-profit.
fn position_behind(stop: &Value, positions: &BTreeMap<PositionName, Decimal>) -> Option<PositionName> {
    let name = (text(&stop["symbol"]), text(&stop["positionSide"]));
    let is_against = positions.get(&name)?.is_sign_positive() == (stop["side"] == "SELL");
    (is_against && text(&stop["orderType"]).starts_with("STOP")).then_some(name)
}

fn fills_of(order: &Value, futures: &Value) -> Fills {
    let trades = rows(&futures["trades"])
        .filter(|trade| trade["orderId"] == order["orderId"] && trade["symbol"] == order["symbol"]);
    trades
        .map(|trade| {
            (text(&trade["id"]), ["qty", "price", "realizedPnl"].map(|field| decimal(&trade[field])))
        })
        .collect()
}

fn venue_trade(trade: &Value) -> VenueTrade {
    let quantity = decimal(&trade["qty"]);
    VenueTrade {
        position: (text(&trade["symbol"]), text(&trade["positionSide"])),
        quantity: if trade["side"] == "BUY" { quantity } else { -quantity },
        venue_order_id: text(&trade["orderId"]),
        at_ms: trade["time"].as_i64().expect("a trade has a time"),
    }
}

/// Returns a request for an order, a stop or an amendment. The last may name its order by the exchange's id.
fn venue_request(request: &Value, futures: &Value) -> Option<VenueRequest> {
    // `door` is the ledger's name for the endpoint.
    let amends_to = match request["door"].as_str()? {
        "POST /fapi/v1/order" | "POST /fapi/v1/algoOrder" => None,
        "PUT /fapi/v1/order" => Some(decimal(&request["quantity"])),
        _ => return None,
    };
    let is_named = |order: &&Value| {
        order["symbol"] == request["symbol"] && text(&order["orderId"]) == text(&request["order_id"])
    };
    let by_venue_id = || Some(text(&rows(&futures["orders"]).find(is_named)?["clientOrderId"]));

    Some(VenueRequest {
        client_order_id: request["client_order_id"]
            .as_str()
            .map(str::to_owned)
            .or_else(by_venue_id)
            .unwrap_or_default(),
        amends_to,
        address: text(&request["address"]),
        arrived_ms: request["arrived_ms"].as_i64().unwrap_or_default(),
    })
}

fn decimal(value: &Value) -> Decimal {
    number(&text(value))
}
