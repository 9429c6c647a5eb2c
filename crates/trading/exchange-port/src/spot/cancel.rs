//! Cancels and replacements of orders and lists.
//!
//! At Binance a cancel has a client order id of its own, the *cancel id*. The port notes it at the order, for
//! the event of the cancel.

use std::sync::Arc;

use serde_json::{Value, json};

use super::json::{self, Detail};
use super::query::list_selector;
use super::terms::{self, ID_FORMAT};
use crate::Port;
use crate::cluster::Deadline;
use crate::key::random_order_id;
use crate::params::Params;
use crate::place::Outcome;
use crate::placement::Kind;
use crate::query::Selector;
use crate::refusal::{CANCEL_REJECTED, Refusal};
use crate::routes::Reply;

/// Cancels the order that the request names, and returns the answer once the exchange has confirmed it.
pub(super) async fn cancel(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let selector = Selector::parse(params, "orderId", "origClientOrderId")?;
    let cancel_id = cancel_id(params, "newClientOrderId")?;

    match port.find(&selector, deadline).await? {
        Some(order) if !order.stage.is_closed() => {
            cancel_group(port, &[order.id], &cancel_id, deadline).await
        }
        Some(_) => Err(Refusal::not_open()),
        // A restore of the cluster may have given the order another id.
        None => Ok(json::canceled(&port.cancel_restored(&selector, deadline).await?, &cancel_id)),
    }
}

/// Cancels the list that the request names, and returns the answer once the exchange has confirmed it.
pub(super) async fn cancel_list(
    port: &Arc<Port>,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    let selector = list_selector(params, Some(params.required("symbol")?), "listClientOrderId")?;
    let cancel_id = cancel_id(params, "newClientOrderId")?;

    let list = port.find(&selector, deadline).await?.and_then(|stop| port.view.group(stop.id));
    let Some(list) = list.filter(|list| !list.is_closed()) else { return Err(Refusal::list_not_open()) };

    match cancel_group(port, &list.open_ids(), &cancel_id, deadline).await {
        Err(refusal) if refusal.code == CANCEL_REJECTED => Err(Refusal::list_not_open()),
        answer => answer,
    }
}

/// Cancels the strategy's orders in a symbol, also those that the exchange has not shown yet. Fails if one of
/// them may still be open, and with "unknown order" if none was canceled.
pub(super) async fn cancel_all(
    port: &Arc<Port>,
    params: &Params,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    let symbol = params.required("symbol")?;
    let cancel_id = random_order_id();
    let open = port.view.open_ids(symbol, |_| true);
    // Each element has the open ids of one order or list. The cancel id is noted at the whole list.
    for ids in &open {
        port.view.note_cancel(ids[0], &cancel_id);
    }

    let canceled = port.cancel_groups(&open, deadline).await?;
    if canceled.is_empty() {
        return Err(Refusal::not_open());
    }
    Ok(canceled.iter().map(|group| json::canceled(group, &cancel_id)).collect())
}

/// Cancels an order and places another. The answer has both results, unless the cluster refuses the request
/// as a whole.
pub(super) async fn replace(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Reply, Refusal> {
    check_replace_mode(params)?;
    let mut placement = terms::placement(params, deadline)?;
    let detail = Detail::parse(params, Detail::of_type(placement.order.terms.kind))?;
    let selector = Selector::parse(params, "cancelOrderId", "cancelOrigClientOrderId")?;
    let cancel_id = cancel_id(params, "cancelNewClientOrderId")?;

    let old = match port.find(&selector, deadline).await {
        Ok(Some(old)) => old,
        Ok(None) => return replacement_answer(Err(Refusal::not_open()), None),
        Err(refusal) => return replacement_answer(Err(refusal), None),
    };

    // One command of the cluster authorises both the cancel and the new order.
    placement.kind = Kind::Replacement(old.id);
    port.view.note_cancel(old.id, &cancel_id);
    // `placed` is the result of the new order, and `rejection` its event if the exchange's engine has refused
    // it.
    let (placed, rejection) = match port.place(placement).await {
        Outcome::Accepted(group) => (Ok(json::placed(&group, detail)), None),
        Outcome::Failed(order, refusal) => {
            let rejection = json::rejection(&order, &refusal);
            (Err(refusal), rejection)
        }
        // The old order has closed, so the cancel fails, and the new order is not attempted.
        Outcome::Refused(gone) if gone.code == CANCEL_REJECTED => {
            return replacement_answer(Err(gone), None);
        }
        Outcome::Refused(refusal) => return Err(refusal),
        Outcome::Unknown => return Ok(Reply::Nothing),
    };

    // A *conditional* replacement is valid only while the old order has no fills. One that fails leaves the
    // old order open. There is then no cancel to wait for.
    if let Err(refusal) = &placed
        && port.is_open_without_cancel(old.id, deadline).await
    {
        let text =
            format_args!("order {} stays, because its replacement was not placed: {}", old.id, refusal.msg);
        return replacement_answer(Err(Refusal::temporary("NOT_SENT", text)), None);
    }

    // This is the only refused order that has an event. It follows that of the cancel.
    let canceled = port.await_cancel(&[old.id], deadline).await.map(|old| json::canceled(&old, &cancel_id));
    if let (Ok(_), Some(event)) = (&canceled, rejection) {
        port.view.events.publish(|| event);
    }

    // In the mode `STOP_ON_FAILURE`, a new order that is not placed after a failed cancel counts as not
    // attempted.
    let is_attempted = canceled.is_ok() || placed.is_ok();
    replacement_answer(canceled, is_attempted.then_some(placed))
}

/// Cancels some orders of one group under a cancel id, and returns the answer.
async fn cancel_group(
    port: &Arc<Port>,
    ids: &[u64],
    cancel_id: &str,
    deadline: Deadline,
) -> Result<Value, Refusal> {
    port.view.note_cancel(ids[0], cancel_id);
    Ok(json::canceled(&port.cancel_group(ids, deadline).await?, cancel_id))
}

/// Accepts only the mode in which a failed cancel stops the new order.
fn check_replace_mode(params: &Params) -> Result<(), Refusal> {
    match params.required("cancelReplaceMode")? {
        "STOP_ON_FAILURE" => Ok(()),
        "ALLOW_FAILURE" => Err(Refusal::unsupported("cancelReplaceMode must be STOP_ON_FAILURE")),
        _ => Err(Refusal::invalid("cancelReplaceMode")),
    }
}

/// Returns the cancel id in the parameter `name`, or a random one.
fn cancel_id(params: &Params, name: &str) -> Result<String, Refusal> {
    Ok(params.client_order_id(name, &ID_FORMAT)?.map_or_else(random_order_id, str::to_owned))
}

/// Returns the answer to a replacement, with the results of both halves. `placed` is `None` if the new order
/// was not attempted.
fn replacement_answer(
    canceled: Result<Value, Refusal>,
    placed: Option<Result<Value, Refusal>>,
) -> Result<Reply, Refusal> {
    let data = json!({
        "cancelResult": result_word(&canceled),
        "newOrderResult": placed.as_ref().map_or("NOT_ATTEMPTED", result_word),
        "cancelResponse": result_body(&canceled),
        "newOrderResponse": placed.as_ref().map(result_body),
    });

    // A placed order is a success even if the cancel is not confirmed: a bot takes an error to mean that the
    // new order is not placed.
    if matches!(placed, Some(Ok(_))) {
        return Ok(data.into());
    }

    let refusal = if canceled.is_ok() {
        Refusal::new(-2021, "Order cancel-replace partially failed.").with_status(409)
    } else {
        Refusal::new(-2022, "Order cancel-replace failed.")
    };
    Err(Refusal { cause: Some(data.to_string()), data: Some(data), ..refusal })
}

/// Returns Binance's word for the result of one half of a replacement.
fn result_word(result: &Result<Value, Refusal>) -> &'static str {
    if result.is_ok() { "SUCCESS" } else { "FAILURE" }
}

/// Returns the answer of one half, or its error.
fn result_body(result: &Result<Value, Refusal>) -> Value {
    match result {
        Ok(answer) => answer.clone(),
        Err(refusal) => refusal.body(),
    }
}
