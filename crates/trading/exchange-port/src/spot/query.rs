//! Queries of orders and lists.
//!
//! In the log, a list has the id of its stop leg.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::json;
use crate::Port;
use crate::cluster::Deadline;
use crate::group::Group;
use crate::name::Name;
use crate::order::Order;
use crate::params::Params;
use crate::query::{Range, Selector};
use crate::refusal::Refusal;

/// Answers the query of one order.
pub(super) async fn order(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let selector = Selector::parse(params, "orderId", "origClientOrderId")?;
    let order = port.queried_order(&selector, deadline).await?;
    Ok(json::queried(&order))
}

/// Answers `openOrders`, for one symbol or for all.
pub(super) fn open_orders(port: &Port, params: &Params) -> Result<Value, Refusal> {
    let open = port.view.list(params.text("symbol")?, |order| !order.stage.is_closed());
    Ok(open.iter().map(|order| json::queried(order)).collect())
}

/// Answers `allOrders`: the open and closed orders of a symbol in a range.
pub(super) async fn all_orders(port: &Port, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let symbol = params.required("symbol")?;
    let range = Range::parse(params, "orderId")?;
    let orders = port.orders_in(Some(symbol), &range, |_| true, deadline).await?;
    Ok(orders.iter().map(|order| json::queried(order)).collect())
}

/// Answers the query of one list. An id of the bot that was used several times finds its newest list.
pub(super) async fn list(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let selector = list_selector(params, None, "origClientOrderId")?;
    let group = port.find_or_search(&selector, deadline).await?;
    group.as_ref().and_then(json::list).ok_or_else(Refusal::no_such_list)
}

/// Answers `openOrderList`: the lists of all symbols that have an open leg.
pub(super) fn open_lists(port: &Port) -> Value {
    let open_legs = port.view.list(None, |order| order.leg.is_some() && !order.stage.is_closed());
    let ids: BTreeSet<u64> = open_legs.iter().map(|leg| leg.group_id()).collect();
    ids.into_iter().filter_map(|id| json::list(&port.view.group(id)?)).collect()
}

/// Answers `allOrderList`: the open and closed lists of all symbols in a range.
pub(super) async fn all_lists(port: &Port, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let range = port.range_in_log(Range::parse(params, "fromId")?, &lists_in(None), deadline).await?;
    let is_enough = |orders: &[Arc<Order>]| range.is_covered(orders, is_stop_leg);
    let orders = port.search(None, Some(&range), deadline, is_enough).await?;

    let stop_legs = orders.values().filter(|order| is_stop_leg(order));
    let lists = stop_legs.filter_map(|stop| Group::of_order(stop, |id| orders.get(&id).cloned()));
    let rows = lists.map(|list| (list.first().id.cast_signed(), list.first().created_ms, list));
    Ok(range.select(rows).filter_map(|list| json::list(&list)).collect())
}

/// Parses the ids of a list, which select its stop leg. The bot's own is in the parameter with this name.
pub(super) fn list_selector<'a>(
    params: &Params,
    symbol: Option<&'a str>,
    client_id_name: &str,
) -> Result<Selector<'a>, Refusal> {
    let id = params.number("orderListId")?;
    let name = params.text(client_id_name)?.map(|client_id| Name::List(client_id.to_owned()));

    if id.is_none() && name.is_none() {
        return Err(Refusal::missing_either(client_id_name, "orderListId"));
    }
    Ok(Selector { id, name, ..lists_in(symbol) })
}

/// Returns the selector of any list in one symbol or in all.
fn lists_in(symbol: Option<&str>) -> Selector<'_> {
    Selector { is_shown: is_stop_leg, shown_id: |order| order.known_list_id, ..Selector::in_symbol(symbol) }
}

/// Returns whether an order is the leg that stands for its list.
fn is_stop_leg(order: &Order) -> bool {
    order.leg.as_ref().is_some_and(|leg| leg.list_id == order.id)
}
