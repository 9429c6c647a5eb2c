//! Cancels of orders and stops. A stop that has triggered is canceled as an ordinary order.

use std::sync::Arc;

use serde_json::{Value, json};

use super::json;
use super::query::Family;
use crate::Port;
use crate::cluster::Deadline;
use crate::order::Order;
use crate::params::Params;
use crate::refusal::Refusal;

/// Cancels the order or the stop that the request names, and returns the answer once the exchange has
/// confirmed it.
pub(super) async fn cancel(
    port: &Arc<Port>,
    family: Family,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    let selector = family.selector(params)?;
    let canceled = match port.find(&selector, deadline).await? {
        Some(order) if family.is_open(&order) => port.cancel_group(&[order.id], deadline).await?,
        Some(_) => return Err(Refusal::not_open()),
        // A restore of the cluster may have given the order another id.
        None => port.cancel_restored(&selector, deadline).await?,
    };

    let order = canceled.first();
    Ok(match family {
        Family::Orders => json::order(order),
        // The stop has triggered before the cancel arrived. A success would tell the bot that nothing has
        // traded.
        Family::Stops if order.has_triggered => return Err(Refusal::not_open()),
        Family::Stops => {
            json!({"algoId": order.id, "clientAlgoId": order.client_id(), "code": "200", "msg": "success"})
        }
    })
}

/// Cancels the strategy's orders or stops in a symbol, also those that the exchange has not shown yet. Fails
/// if one of them may still be open. External orders stay, because no lease covers them, unless they are
/// restored ones.
pub(super) async fn cancel_all(
    port: &Arc<Port>,
    family: Family,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    let is_covered = |order: &Order| family.is_open(order) && (!order.is_external || order.is_restored);
    let open = port.view.open_ids(params.required("symbol")?, is_covered);
    port.cancel_groups(&open, deadline).await?;
    Ok(json!({"code": 200, "msg": "The operation of cancel all open order is done."}))
}
