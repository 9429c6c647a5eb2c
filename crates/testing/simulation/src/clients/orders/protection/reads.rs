//! Reads for the record: `status` throughout the run, and the exchange's ledger at its end.

use std::collections::BTreeMap;
use std::ops::Range;

use rand::rngs::StdRng;
use rust_decimal::Decimal;
use serde_json::Value;
use wire::switch::scope_of;
use wire::v1;
use wire::v1::account_service_client::AccountServiceClient;
use wire::v1::cluster_service_client::ClusterServiceClient;

use super::endpoints::Endpoints;
use super::{ProtectionLoad, by_hand, now_ms, owner, pause};
use crate::clients::orders::convert::{number, text};
use crate::clients::orders::desk::reads::{self, rows};
use crate::clients::orders::exchange::ledger;
use crate::clock::EPOCH_MS;
use crate::judge::protection::record::{Control, NEVER, Order, Status, StopKind, Trade, WHOLE_POSITION};
use crate::plan::protection::Disturbance;

/// Pause between two requests for the status.
const STATUS_PAUSE_MS: Range<u64> = 1_000..2_500;

pub(super) async fn watch_status(load: &ProtectionLoad, random: StdRng) {
    let mut nodes = Endpoints::new(load, random);
    loop {
        pause(&mut nodes.random, STATUS_PAUSE_MS).await;
        let asked_ms = now_ms();
        let diagnosis = diagnose(&mut nodes).await.unwrap_or_default();

        let switches = diagnosis.kill_switches.iter().map(|switch| (Control::KillSwitch, scope_of(switch)));
        let modes = diagnosis.modes.iter().map(|switch| (Control::Mode, scope_of(switch)));
        let tripped =
            diagnosis.breakers.iter().filter(|breaker| breaker.state() == v1::BreakerState::ForcedOpen);
        let breakers = tripped.map(|breaker| (Control::Breaker, format!("venue:{}", breaker.venue)));

        let status = Status {
            asked_ms,
            answered_ms: now_ms(),
            has_leader: diagnosis.leader.is_some(),
            controls: switches.chain(modes).chain(breakers).collect(),
            problems: diagnosis.problems.into_iter().map(|problem| (problem.code, problem.what)).collect(),
        };

        let statuses = &mut load.record.lock().statuses;
        if statuses.last().is_none_or(|last| last.problems != status.problems) {
            tracing::info!("{asked_ms} status {:?}", status.problems);
        }
        statuses.push(status);
    }
}

/// Returns the diagnosis of a node with a quorum.
pub(super) async fn diagnose(nodes: &mut Endpoints<'_>) -> Option<v1::Diagnosis> {
    let ask = async |node| {
        let response = ClusterServiceClient::new(node).diagnose(v1::DiagnoseRequest {}).await?;
        match response.get_ref().diagnosis.as_ref().and_then(|diagnosis| diagnosis.leader) {
            Some(_) => Ok(response),
            None => Err(tonic::Status::unavailable("this node has no quorum")),
        }
    };
    nodes.hedged(ask).await.ok()?.diagnosis
}

/// Returns the orders in a symbol that the cluster does not show as closed. The stop of a list stands for its
/// target.
pub(super) async fn open_orders(nodes: &mut Endpoints<'_>, symbol: &str) -> Option<Vec<v1::Order>> {
    use v1::OrderStatus::{Intent, Open, PartiallyFilled, PendingCancel, SubmitUnknown, Submitting};

    let statuses =
        [Intent, Submitting, SubmitUnknown, Open, PartiallyFilled, PendingCancel].map(Into::into).to_vec();
    let request = v1::ListOrdersRequest { symbol: symbol.into(), statuses, ..Default::default() };
    let mut orders = nodes.hedged(reads::orders(request)).await.ok()?.orders;
    orders.retain(|order| order.r#type() != v1::OrderType::LimitMaker);
    Some(orders)
}

/// Returns the position of a strategy in a symbol, as the cluster shows it; without a strategy, the
/// unassigned trades by hand.
pub(super) async fn position(
    nodes: &mut Endpoints<'_>,
    strategy: Option<&str>,
    symbol: &str,
) -> Option<Decimal> {
    let request = v1::PositionsRequest { symbol: symbol.into(), ..Default::default() };
    let ask = async |node| AccountServiceClient::new(node).positions(request.clone()).await;
    let positions = nodes.hedged(ask).await.ok()?.positions;

    let own = positions.iter().filter(|position| position.strategy.as_deref() == strategy);
    Some(own.map(|row| number(if strategy.is_some() { &row.quantity } else { &row.by_hand })).sum())
}

/// Returns the client order id that an order has at the exchange, also if it was placed by hand.
pub(super) fn id_in_ledger(order: &v1::Order) -> String {
    order.external_client_order_id.as_ref().unwrap_or(&order.client_order_id).clone()
}

/// Reads every page of the orders, and asks for each until a node answers.
async fn list_all(nodes: &mut Endpoints<'_>) -> Vec<v1::Order> {
    let read = async |page: v1::ListOrdersRequest| loop {
        if let Ok(answer) = nodes.hedged(reads::orders(page.clone())).await {
            return answer;
        }
    };
    reads::all_pages(reads::every_order(), read).await
}

pub(super) async fn record_ledger(load: &ProtectionLoad, random: StdRng) {
    let ledger = ledger().await;
    let mut nodes = Endpoints::new(load, random);
    let logged = list_all(&mut nodes).await;

    let mut record = load.record.lock();
    record.rejected_ms = rejected_ms(load, &logged);
    let logged = BTreeMap::from_iter(logged.iter().map(|order| (&order.client_order_id, order)));

    for (symbol, mut order) in orders(load, &ledger) {
        if let Some(sale) = record.sale_by_hand.as_mut().filter(|_| order.id == owner::ORDER_ID) {
            sale.sold_ms = order.placed_ms;
            continue;
        }

        // The exchange cannot tell the orders of two bots in one symbol apart.
        let in_log = logged.get(&order.id);
        let is_shared = load.plan.bots[..2].iter().all(|bot| bot.symbol == symbol);
        let listed = in_log.filter(|_| is_shared).map(|order| &order.strategy);
        let owner = record.symbols.iter().find(|(_, owned)| **owned == symbol).map(|(strategy, _)| strategy);
        order.strategy = listed.or(owner).expect("each traded symbol has a bot").clone();
        order.is_by_hand = order.id.starts_with(by_hand::PREFIX);
        order.is_logged_as_own = in_log.is_some_and(|order| order.flags.iter().any(|flag| flag == "closing"));

        tracing::info!("{} {order:?}", order.placed_ms);
        for trade in trades(market(load, &ledger), &order) {
            tracing::info!("{} {trade:?}", trade.at_ms);
            record.trades.push(trade);
        }
        record.orders.push(order);
    }
}

/// Returns when each rejected order was authorised, if the run has paused the account for its order count.
fn rejected_ms(load: &ProtectionLoad, logged: &[v1::Order]) -> Vec<u64> {
    if !load.plan.has(Disturbance::Throttled) {
        return Vec::new();
    }

    let rejected = logged.iter().filter(|order| order.status() == v1::OrderStatus::Rejected);
    rejected.filter_map(|order| u64::try_from(order.timestamp_ms? - EPOCH_MS).ok()).collect()
}

/// Returns the account's orders with their symbols, and without their strategies.
pub(super) fn orders(load: &ProtectionLoad, ledger: &Value) -> Vec<(String, Order)> {
    let market = market(load, ledger);
    let mut orders = Vec::new();

    // The stop of a list stands for its target.
    for row in rows(&market["orders"]).filter(|row| row["type"] != "LIMIT_MAKER") {
        let is_stop = text(&row["type"]).starts_with("STOP_LOSS");
        let order = Order {
            id: text(&row["clientOrderId"]),
            quantity: signed(row, "origQty"),
            is_stop,
            placed_ms: time(&row["time"]),
            triggered_ms: if is_stop { time(&row["workingTime"]) } else { NEVER },
            closed_ms: closed_ms(row, "status"),
            is_canceled: row["status"] == "CANCELED",
            ..Order::default()
        };
        orders.push((text(&row["symbol"]), order));
    }

    for row in rows(&market["algo_orders"]) {
        let stop_kind = stop_kind(load, row);
        let stop = Order {
            id: text(&row["clientAlgoId"]),
            quantity: signed(row, "quantity"),
            is_stop: true,
            stop_kind,
            placed_ms: time(&row["createTime"]),
            activated_ms: if stop_kind == StopKind::TrailingAfterGain { activated_ms(load, row) } else { 0 },
            triggered_ms: NEVER,
            closed_ms: closed_ms(row, "algoStatus"),
            is_canceled: row["algoStatus"] == "CANCELED",
            ..Order::default()
        };

        // A triggered stop also appears as an order with the same id. The two are joined into one.
        match orders.iter_mut().find(|(_, order)| order.id == stop.id) {
            Some((_, triggered)) => {
                let Order { placed_ms, closed_ms, is_canceled, .. } = *triggered;
                *triggered = Order { triggered_ms: placed_ms, closed_ms, is_canceled, ..stop };
            }
            None => orders.push((text(&row["symbol"]), stop)),
        }
    }
    orders
}

fn stop_kind(load: &ProtectionLoad, stop: &Value) -> StopKind {
    // The exchange shows an activation price for every trailing stop, also if its bot has given none.
    let mut bots = load.plan.bots.iter();
    let waits = bots.any(|bot| stop["symbol"] == bot.symbol && bot.stop_kind == StopKind::TrailingAfterGain);
    let trails = stop["orderType"] == "TRAILING_STOP_MARKET";

    match stop["timeInForce"].as_str() {
        _ if trails && waits => StopKind::TrailingAfterGain,
        _ if trails => StopKind::Trailing,
        _ if stop["closePosition"] == true => StopKind::ClosingPosition,
        Some("GTE_GTC") => StopKind::WithPosition,
        Some("GTD") => StopKind::Dated,
        _ if stop["priceProtect"] == true => StopKind::PriceProtected,
        _ => StopKind::Plain,
    }
}

/// Returns the time of the first move of the market that has reached the activation price of a stop.
fn activated_ms(load: &ProtectionLoad, stop: &Value) -> u64 {
    let placed_ms = time(&stop["createTime"]);
    let activation = number(&text(&stop["activatePrice"]));
    let reaches =
        |price: Decimal| if stop["side"] == "SELL" { price >= activation } else { price <= activation };

    let moves = load.moves.lock();
    let first = moves.iter().find(|(at_ms, price)| *at_ms >= placed_ms && reaches(*price));
    first.map_or(NEVER, |(at_ms, _)| *at_ms)
}

fn trades(market: &Value, order: &Order) -> Vec<Trade> {
    let Some(row) = rows(&market["orders"]).find(|row| row["clientOrderId"] == order.id) else {
        return Vec::new();
    };

    // An order outside a list has the list id -1.
    let is_in_list = row["orderListId"].as_i64().is_some_and(|id| id >= 0);
    let id = if is_in_list { "orderListId" } else { "orderId" };
    let trades =
        rows(&market["trades"]).filter(|trade| trade[id] == row[id] && trade["symbol"] == row["symbol"]);

    let trade = |trade: &Value| {
        let mut quantity = number(&text(&trade["qty"]));
        quantity.set_sign_negative(order.quantity.is_sign_negative());

        // A bot that moves in gets the whole quantity of its entry, whose fee the holdings have paid.
        let is_in_coin = text(&row["symbol"]).starts_with(&text(&trade["commissionAsset"]));
        let fee =
            if is_in_coin && !order.is_by_hand { number(&text(&trade["commission"])) } else { Decimal::ZERO };
        Trade {
            order: order.id.clone(),
            strategy: order.strategy.clone(),
            quantity,
            fee,
            at_ms: time(&trade["time"]),
        }
    };
    trades.map(trade).collect()
}

fn market<'a>(load: &ProtectionLoad, ledger: &'a Value) -> &'a Value {
    if load.is_spot() { ledger } else { &ledger["futures"] }
}

fn signed(row: &Value, field: &str) -> Decimal {
    let quantity =
        if row["closePosition"] == true { WHOLE_POSITION } else { number(&text(&row[field])).normalize() };
    if row["side"] == "BUY" { quantity } else { -quantity }
}

fn closed_ms(row: &Value, status: &str) -> u64 {
    if row[status] == "NEW" || row[status] == "PARTIALLY_FILLED" { NEVER } else { time(&row["updateTime"]) }
}

/// Converts a time of the exchange, which is -1 for an event that has not happened.
fn time(unix_ms: &Value) -> u64 {
    u64::try_from(unix_ms.as_i64().expect("the ledger has this time") - EPOCH_MS).unwrap_or(NEVER)
}
