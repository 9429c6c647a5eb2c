//! Cancels and replaces orders and lists. The cluster repeats an authorised cancel by itself, so the port only waits for the exchange's evidence.
//! Without that evidence a cancel never succeeds, and never reports its order as gone. The cancel of a leg cancels its whole list.
//!
//! At Binance a cancel has a client order id of its own, the *cancel id*. The port notes it at the order, for the event of the cancel.

use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tenure_client::{Client, Error, Reason, request_id, v1};

use crate::Port;
use crate::cluster::Deadline;
use crate::group::Group;
use crate::json::{self, Detail};
use crate::key::random_order_id;
use crate::order::Stage;
use crate::params::Params;
use crate::place::Outcome;
use crate::placement::{Kind, Placement};
use crate::query::Selector;
use crate::refusal::{CANCEL_REJECTED, Refusal};
use crate::routes::Reply;

/// The effect of a cancel that the cluster has not refused.
pub(crate) enum Canceling {
    Authorized,
    /// The order is closed, unknown, or being canceled already.
    Nothing,
}

impl Port {
    /// Cancels the order that the request names, and returns the answer once the exchange has confirmed it.
    pub(crate) async fn cancel(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let selector = Selector::parse(params, "orderId", "origClientOrderId")?;
        let cancel_id = cancel_id(params, "newClientOrderId")?;

        match self.find(&selector, deadline).await? {
            Some(order) if !order.stage.is_closed() => {
                self.cancel_group(&[order.id], &cancel_id, deadline).await
            }
            _ => Err(Refusal::not_open()),
        }
    }

    /// Cancels the list that the request names, and returns the answer once the exchange has confirmed it.
    pub(crate) async fn cancel_list(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let selector = Selector::parse_list(params, Some(params.required("symbol")?), "listClientOrderId")?;
        let cancel_id = cancel_id(params, "newClientOrderId")?;

        let list = self.find(&selector, deadline).await?.and_then(|stop| self.view.group(stop.id));
        let Some(list) = list.filter(|list| !list.is_closed()) else { return Err(Refusal::list_not_open()) };

        match self.cancel_group(&list.open_ids(), &cancel_id, deadline).await {
            Err(refusal) if refusal.code == CANCEL_REJECTED => Err(Refusal::list_not_open()),
            answer => answer,
        }
    }

    /// Cancels the strategy's orders in a symbol, also those that the exchange has not shown yet. Fails if one of them may still be open.
    pub(crate) async fn cancel_all(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let symbol = params.required("symbol")?;
        let cancel_id = random_order_id();
        let open = self.view.open_ids(symbol);
        let answers = join_all(open.iter().map(|ids| self.cancel_group(ids, &cancel_id, deadline))).await;

        let mut canceled = Vec::new();
        for answer in answers {
            match answer {
                Ok(order) => canceled.push(order),
                // This order has closed otherwise, for example by a fill.
                Err(refusal) if refusal.code == CANCEL_REJECTED => {}
                Err(refusal) => return Err(refusal),
            }
        }

        if canceled.is_empty() { Err(Refusal::not_open()) } else { Ok(canceled.into()) }
    }

    /// Cancels an order and places another. The answer has both results, unless the cluster refuses the request as a whole.
    pub(crate) async fn replace(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Reply, Refusal> {
        check_replace_mode(params)?;
        let mut placement = Placement::parse(params, deadline)?;
        let detail = Detail::parse(params, Detail::of_type(placement.order.terms.kind))?;
        let selector = Selector::parse(params, "cancelOrderId", "cancelOrigClientOrderId")?;
        let cancel_id = cancel_id(params, "cancelNewClientOrderId")?;

        let old = match self.find(&selector, deadline).await {
            Ok(Some(old)) => old,
            Ok(None) => return replacement_answer(Err(Refusal::not_open()), None),
            Err(refusal) => return replacement_answer(Err(refusal), None),
        };

        // One command of the cluster authorises both the cancel and the new order.
        placement.kind = Kind::Replacement(old.id);
        self.view.note_cancel(old.id, &cancel_id);
        let (placed, rejection) = match self.place(placement).await {
            Outcome::Accepted(group) => (Ok(json::placed(&group, detail)), None),
            Outcome::Failed(order, refusal) => {
                let rejection = json::rejection(&order, &refusal);
                (Err(refusal), rejection)
            }
            Outcome::Refused(gone) if gone.code == CANCEL_REJECTED => {
                return replacement_answer(Err(gone), None);
            }
            Outcome::Refused(refusal) => return Err(refusal),
            Outcome::Unknown => return Ok(Reply::Nothing),
        };

        // A conditional replacement that fails leaves the old order open. There is then no cancel to wait for.
        if let Err(refusal) = &placed
            && self.is_open_without_cancel(old.id, deadline).await
        {
            let text = format_args!(
                "order {} stays, because its replacement was not placed: {}",
                old.id, refusal.msg
            );
            return replacement_answer(Err(Refusal::temporary("NOT_SENT", text)), None);
        }

        // This is the only refused order that has an event. It follows that of the cancel.
        let canceled = self.await_cancel(&[old.id], &cancel_id, deadline).await;
        if let (Ok(_), Some(event)) = (&canceled, rejection) {
            self.view.events.publish(|| event);
        }

        // In the mode `STOP_ON_FAILURE`, a new order that is not placed after a failed cancel counts as not attempted.
        let is_attempted = canceled.is_ok() || placed.is_ok();
        replacement_answer(canceled, is_attempted.then_some(placed))
    }

    /// Sends the cancel of some orders of one group, and waits for its result.
    async fn cancel_group(
        self: &Arc<Self>,
        ids: &[u64],
        cancel_id: &str,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        self.view.note_cancel(ids[0], cancel_id);

        // One cancel covers both legs. But the log may have closed a leg that the view still has as open.
        for &id in ids {
            match self.send_cancel(id, deadline).await {
                Ok(Canceling::Nothing) => {}
                // A cancel with an unknown outcome may be in the log, so the order can still close in time.
                Ok(Canceling::Authorized) | Err(Error::Unknown { .. }) => break,
                Err(error) => return Err(error.into()),
            }
        }
        self.await_cancel(ids, cancel_id, deadline).await
    }

    /// Asks the cluster to cancel an order, and does not wait for the exchange.
    pub(crate) async fn send_cancel(&self, id: u64, deadline: Deadline) -> Result<Canceling, Error> {
        let request = &v1::CancelRequest {
            which: Some(v1::cancel_request::Which::OrderId(id)),
            lease: self.settings.lease.clone(),
            token: self.token,
            request_id: request_id(),
        };
        let cancel = |node| async move { Client::orders(node).cancel(request.clone()).await };

        match self.client.call_until(deadline.retry_deadline, deadline.limit, cancel).await {
            Ok(_) => Ok(Canceling::Authorized),
            Err(error) if matches!(error.reason(), Some(Reason::OrderState | Reason::UnknownOrder)) => {
                Ok(Canceling::Nothing)
            }
            Err(error) => Err(error),
        }
    }

    /// Waits until some orders of one group are closed, and returns the answer to their cancel. After the deadline it is *unknown*.
    async fn await_cancel(
        self: &Arc<Self>,
        ids: &[u64],
        cancel_id: &str,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let id = ids[0];
        let group =
            self.wait_for(id, deadline.limit, |group| cancel_answer(group, ids, cancel_id).is_some()).await;

        group.and_then(|group| cancel_answer(&group, ids, cancel_id)).unwrap_or_else(|| {
            Err(Refusal::unknown(format_args!(
                "the cancel of order {id} is not confirmed; it can still be filled"
            )))
        })
    }
}

/// Returns the answer to the cancel of some orders of a group. `None` while the exchange's evidence is incomplete.
fn cancel_answer(group: &Group, ids: &[u64], cancel_id: &str) -> Option<Result<Value, Refusal>> {
    let stages = || group.orders().iter().filter(|order| ids.contains(&order.id)).map(|order| order.stage);

    if stages().any(|stage| stage == Stage::Canceled) {
        // The answer speaks for the whole list, so it waits for the other leg.
        group.is_closed().then(|| Ok(json::canceled(group, cancel_id)))
    } else {
        stages().all(Stage::is_closed).then(|| Err(Refusal::not_open()))
    }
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
    Ok(params.client_order_id(name)?.map_or_else(random_order_id, str::to_owned))
}

/// Returns the answer to a replacement, with the results of both halves. `placed` is `None` if the new order was not attempted.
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

    // A placed order is a success even if the cancel is not confirmed: a bot takes an error to mean that the new order is not placed.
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

fn result_word(result: &Result<Value, Refusal>) -> &'static str {
    if result.is_ok() { "SUCCESS" } else { "FAILURE" }
}

fn result_body(result: &Result<Value, Refusal>) -> Value {
    match result {
        Ok(answer) => answer.clone(),
        Err(refusal) => refusal.body(),
    }
}
