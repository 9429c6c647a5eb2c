//! Cancels and replaces orders. The cluster repeats an authorised cancel by itself, so the port only waits for the exchange's evidence.
//! Without that evidence a cancel never succeeds, and never reports its order as gone.
//!
//! At Binance a cancel has a client order id of its own, the *cancel id*. The port notes it at the order, for the event of the cancel.

use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tenure_client::{Client, Error, Reason, request_id, v1};

use crate::Port;
use crate::cluster::Deadline;
use crate::json::{self, Detail};
use crate::key::random_order_id;
use crate::order::Stage;
use crate::params::Params;
use crate::place::{Outcome, Placement};
use crate::query::Selector;
use crate::refusal::{CANCEL_REJECTED, Refusal};
use crate::routes::Reply;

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
            Some(order) if !order.stage.is_closed() => self.cancel_one(order.id, &cancel_id, deadline).await,
            _ => Err(Refusal::not_open()),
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
        let answers = join_all(open.into_iter().map(|id| self.cancel_one(id, &cancel_id, deadline))).await;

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
        let detail = Detail::parse(params, placement.terms.kind)?;
        let selector = Selector::parse(params, "cancelOrderId", "cancelOrigClientOrderId")?;
        let cancel_id = cancel_id(params, "cancelNewClientOrderId")?;

        let old = match self.find(&selector, deadline).await {
            Ok(Some(old)) => old,
            Ok(None) => return replacement_answer(Err(Refusal::not_open()), None),
            Err(refusal) => return replacement_answer(Err(refusal), None),
        };

        // One command of the cluster authorises both the cancel and the new order.
        placement.replaced = Some(old.id);
        self.view.update(old.id, |entry| entry.cancel_id = Some(cancel_id.clone()));
        let placed = match self.place(placement).await {
            Outcome::Accepted(order) => Ok(json::placed(&order, detail)),
            Outcome::Failed(refusal) => Err(refusal),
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

        // In the mode `STOP_ON_FAILURE`, a new order that is not placed after a failed cancel counts as not attempted.
        let canceled = self.await_cancel(old.id, &cancel_id, deadline).await;
        let is_attempted = canceled.is_ok() || placed.is_ok();
        replacement_answer(canceled, is_attempted.then_some(placed))
    }

    /// Sends the cancel of an order, and waits for its result.
    async fn cancel_one(
        self: &Arc<Self>,
        id: u64,
        cancel_id: &str,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        self.view.update(id, |entry| entry.cancel_id = Some(cancel_id.to_owned()));

        match self.send_cancel(id, deadline).await {
            // A cancel with an unknown outcome may be in the log, so the order can still close in time.
            Ok(()) | Err(Error::Unknown { .. }) => self.await_cancel(id, cancel_id, deadline).await,
            Err(error) => Err(error.into()),
        }
    }

    /// Asks the cluster to cancel an order, and does not wait for the exchange. Succeeds too if the order is closed, unknown, or being
    /// canceled already.
    pub(crate) async fn send_cancel(&self, id: u64, deadline: Deadline) -> Result<(), Error> {
        let request = &v1::CancelRequest {
            which: Some(v1::cancel_request::Which::OrderId(id)),
            lease: self.settings.lease.clone(),
            token: self.token,
            request_id: request_id(),
        };
        let cancel = |node| async move { Client::orders(node).cancel(request.clone()).await };

        match self.client.call_until(deadline.retry_deadline, deadline.limit, cancel).await {
            Ok(_) => Ok(()),
            Err(error) if matches!(error.reason(), Some(Reason::OrderState | Reason::UnknownOrder)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Waits until an order is closed, and returns the answer to its cancel. After the deadline that answer is *unknown*.
    async fn await_cancel(
        self: &Arc<Self>,
        id: u64,
        cancel_id: &str,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        match self.wait_for(id, deadline.limit, |order| order.stage.is_closed()).await {
            Some(order) if order.stage == Stage::Canceled => Ok(json::canceled(&order, cancel_id)),
            Some(order) if order.stage.is_closed() => Err(Refusal::not_open()),
            _ => Err(Refusal::unknown(format_args!(
                "the cancel of order {id} is not confirmed; it can still be filled"
            ))),
        }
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
