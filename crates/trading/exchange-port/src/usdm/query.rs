//! Queries of orders and stops, and which of the two families of routes shows an order of the log.
//!
//! From its trigger on, a stop also appears among the ordinary orders.

use std::sync::Arc;

use serde_json::Value;
use tenure_client::v1::ForcedCause;

use super::json;
use super::terms::ALGO_TYPE;
use crate::cluster::Deadline;
use crate::limits::FORCED_ORDERS_SPAN_MS;
use crate::name::Name;
use crate::order::Order;
use crate::params::Params;
use crate::query::{Range, Selector};
use crate::refusal::Refusal;
use crate::{Port, now_ms};

/// A family of routes: those of ordinary orders, or those of algo orders.
#[derive(Clone, Copy)]
pub(crate) enum Family {
    Orders,
    Stops,
}

impl Family {
    /// Parses the ids of one order or stop. A stop needs no symbol.
    pub(super) fn selector(self, params: &Params) -> Result<Selector<'_>, Refusal> {
        let is_shown = self.shows();
        match self {
            Self::Orders => {
                Ok(Selector { is_shown, ..Selector::parse(params, "orderId", "origClientOrderId")? })
            }
            Self::Stops => {
                let id = params.number("algoId")?;
                let name = params.text("clientAlgoId")?.map(|client_id| Name::Stop(client_id.to_owned()));
                if id.is_none() && name.is_none() {
                    return Err(Refusal::missing_either("algoId", "clientAlgoId"));
                }
                Ok(Selector { id, name, is_shown, ..Selector::in_symbol(params.text("symbol")?) })
            }
        }
    }

    /// Returns the test of whether these routes show an order.
    fn shows(self) -> fn(&Order) -> bool {
        match self {
            Self::Orders => |order| !is_waiting_stop(order),
            Self::Stops => |order| order.terms.has_trigger(),
        }
    }

    /// Whether an order is open in these routes. An open order is so in exactly one family.
    pub(super) fn is_open(self, order: &Order) -> bool {
        let is_in_family = match self {
            Self::Orders => !is_waiting_stop(order),
            Self::Stops => is_waiting_stop(order),
        };
        is_in_family && !order.stage.is_closed()
    }

    /// Returns an order in the JSON of these routes.
    pub(super) fn row(self, order: &Order) -> Value {
        match self {
            Self::Orders => json::order(order),
            Self::Stops => json::stop(order),
        }
    }
}

/// Whether an order is a stop that has not triggered.
pub(super) fn is_waiting_stop(order: &Order) -> bool {
    order.terms.has_trigger() && !order.has_triggered
}

/// Answers the query of one order or stop.
pub(super) async fn one(
    port: &Arc<Port>,
    family: Family,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    let order = port.queried_order(&family.selector(params)?, deadline).await?;
    Ok(family.row(&order))
}

/// Answers `openOrder`: the query of one order that finds it only while it is open.
pub(super) async fn one_open(
    port: &Arc<Port>,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    match port.find(&Family::Orders.selector(params)?, deadline).await? {
        Some(order) if !order.stage.is_closed() => Ok(json::order(&order)),
        _ => Err(Refusal::no_such_order()),
    }
}

/// Answers `openOrders` and `openAlgoOrders`, for one symbol or for all.
pub(super) fn open(port: &Port, family: Family, params: &Params) -> Result<Value, Refusal> {
    if params.text("algoType")?.is_some_and(|kind| kind != ALGO_TYPE) {
        return Err(Refusal::invalid("algoType"));
    }
    let selector = Selector { id: params.number("algoId")?, ..Selector::in_symbol(params.text("symbol")?) };

    let is_wanted = |order: &Order| family.is_open(order) && selector.selects(order);
    Ok(port.view.list(selector.symbol, is_wanted).iter().map(|order| family.row(order)).collect())
}

/// Answers `allOrders` and `allAlgoOrders`: the open and closed ones in a range.
pub(super) async fn all(
    port: &Port,
    family: Family,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    let range = match family {
        Family::Orders => Range::parse(params, "orderId")?,
        Family::Stops => Range::parse(params, "algoId")?,
    };
    let orders = port.orders_in(params.text("symbol")?, &range, family.shows(), deadline).await?;
    Ok(orders.iter().map(|order| family.row(order)).collect())
}

/// Answers `forceOrders`: the liquidations and ADL orders in the strategy's symbols. They come from the log,
/// so they have the ids that all other routes show.
pub(super) async fn forced(port: &Port, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let is_shown: fn(&Order) -> bool = match params.text("autoCloseType")? {
        None => |order| matches!(order.forced, ForcedCause::Liquidation | ForcedCause::Adl),
        Some("LIQUIDATION") => |order| order.forced == ForcedCause::Liquidation,
        Some("ADL") => |order| order.forced == ForcedCause::Adl,
        Some(_) => return Err(Refusal::invalid("autoCloseType")),
    };
    let range = Range::parse(params, "orderId")?;
    let mut orders = port.orders_in(params.text("symbol")?, &range, is_shown, deadline).await?;

    // The default start is not part of the range, because a range with a start keeps its oldest rows.
    if !params.has("startTime") {
        let end_ms = params.time_ms("endTime")?.unwrap_or_else(now_ms);
        orders.retain(|order| order.created_ms >= end_ms - FORCED_ORDERS_SPAN_MS);
    }
    Ok(orders.iter().map(|order| json::order(order)).collect())
}
