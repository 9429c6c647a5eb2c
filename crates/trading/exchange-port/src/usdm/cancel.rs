//! Cancels of orders and stops. A stop that has triggered is canceled as an ordinary order.

use std::sync::Arc;

use serde_json::{Value, json};

use super::json;
use super::query::Family;
use crate::cluster::Deadline;
use crate::order::{Order, Origin};
use crate::params::Params;
use crate::refusal::{PERMANENT, Refusal};
use crate::{Port, Settings};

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
            json!({"algoId": order.known_id, "clientAlgoId": order.client_id(), "code": "200", "msg": "success"})
        }
    })
}

/// Cancels the strategy's orders or stops in a symbol, also those that the exchange has not shown yet. Fails
/// if one of them may still be open, or if a foreign one remains: no lease covers that, and the bot must not
/// take the symbol for empty.
pub(super) async fn cancel_all(
    port: &Arc<Port>,
    family: Family,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    let symbol = params.required("symbol")?;
    let is_covered = |order: &Order| family.is_open(order) && order.origin != Origin::Foreign;
    let open = port.view.open_ids(symbol, is_covered);
    port.cancel_groups(&open, deadline).await?;

    let is_foreign = |order: &Order| family.is_open(order) && order.origin == Origin::Foreign;
    let foreign = port.view.list(Some(symbol), is_foreign);
    match foreign.first() {
        Some(first) => Err(foreign_orders_remain(&port.settings, first, foreign.len())),
        None => Ok(json!({"code": 200, "msg": "The operation of cancel all open order is done."})),
    }
}

/// Returns the error of a request to cancel all that has left `count` foreign orders open.
fn foreign_orders_remain(settings: &Settings, first: &Order, count: usize) -> Refusal {
    let Settings { account, strategy, .. } = settings;
    let symbol = &first.terms.symbol;
    let remaining = match count {
        1 => format!("order {} stays", first.id),
        _ => format!("order {} and {} more stay", first.id, count - 1),
    };

    let message = format!(
        "tenure: NOT_PERMITTED: the strategy's orders are canceled, but {remaining} open, placed without the cluster; \
         cancel at the exchange, or run `tenure order adopt --account {account} --strategy {strategy} --symbol {symbol}`"
    );
    Refusal::new(PERMANENT, message)
}
