//! Cancels and replaces orders. The cluster repeats an authorised cancel by itself, so the port only waits for the exchange's evidence.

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
    pub(crate) async fn cancel(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let selector = Selector::parse(params, "orderId", "origClientOrderId")?;
        let cancel_id = cancel_id(params, "newClientOrderId")?;
        let order = self.find(&selector, deadline).await?.filter(|order| !order.stage.is_closed());
        self.cancel_one(order.ok_or_else(Refusal::not_open)?.id, &cancel_id, deadline).await
    }

    /// Cancels the strategy's orders in a symbol, also those that the exchange has not shown yet. Fails if one of them may still be open.
    pub(crate) async fn cancel_all(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let (symbol, cancel_id) = (params.required("symbol")?, random_order_id());
        let open = self.view.open_ids(symbol);
        let answers = join_all(open.into_iter().map(|id| self.cancel_one(id, &cancel_id, deadline))).await;
        let answers =
            answers.into_iter().filter(|answer| !answer.as_ref().is_err_and(|it| it.code == CANCEL_REJECTED));
        let canceled: Vec<Value> = answers.collect::<Result<_, _>>()?;
        if canceled.is_empty() { Err(Refusal::not_open()) } else { Ok(canceled.into()) }
    }

    /// Cancels an order and places another. The answer has both results, unless the cluster refuses the request as a whole.
    pub(crate) async fn replace(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Reply, Refusal> {
        match params.required("cancelReplaceMode")? {
            "STOP_ON_FAILURE" => {}
            "ALLOW_FAILURE" => return Err(Refusal::unsupported("cancelReplaceMode must be STOP_ON_FAILURE")),
            _ => return Err(Refusal::invalid("cancelReplaceMode")),
        }
        let mut placement = Placement::parse(params, deadline)?;
        let detail = Detail::parse(params, placement.terms.kind)?;
        let selector = Selector::parse(params, "cancelOrderId", "cancelOrigClientOrderId")?;
        let cancel_id = cancel_id(params, "cancelNewClientOrderId")?;
        let old = match self.find(&selector, deadline).await {
            Ok(Some(old)) => old,
            missing => return both(Err(missing.err().unwrap_or_else(Refusal::not_open)), None),
        };
        placement.replaced = Some(old.id);
        self.view.update(old.id, |entry| entry.cancel_id = Some(cancel_id.clone()));
        let placed = match self.place(placement).await {
            Outcome::Accepted(order) => Ok(json::placed(&order, detail)),
            Outcome::Failed(refusal) => Err(refusal),
            Outcome::Refused(gone) if gone.code == CANCEL_REJECTED => return both(Err(gone), None),
            Outcome::Refused(refusal) => return Err(refusal),
            Outcome::Unknown => return Ok(Reply::Nothing),
        };
        if let Err(refusal) = &placed
            && self.has_stayed(old.id, deadline).await
        {
            let text = format_args!(
                "order {} stays, because its replacement was not placed: {}",
                old.id, refusal.msg
            );
            return both(Err(Refusal::temporary("NOT_SENT", text)), None);
        }

        let canceled = self.await_cancel(old.id, &cancel_id, deadline).await;
        let is_attempted = canceled.is_ok() || placed.is_ok();
        both(canceled, is_attempted.then_some(placed))
    }

    async fn cancel_one(
        self: &Arc<Self>,
        id: u64,
        cancel_id: &str,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        self.view.update(id, |entry| entry.cancel_id = Some(cancel_id.to_owned()));
        match self.send_cancel(id, deadline).await {
            Ok(()) | Err(Error::Unknown { .. }) => self.await_cancel(id, cancel_id, deadline).await,
            Err(error) => Err(error.into()),
        }
    }

    /// Has the cancel of an order authorised. Succeeds too if the order is closed, or is being canceled already.
    pub(crate) async fn send_cancel(&self, id: u64, deadline: Deadline) -> Result<(), Error> {
        let (which, lease) = (Some(v1::cancel_request::Which::OrderId(id)), self.settings.lease.clone());
        let request = &v1::CancelRequest { which, lease, token: self.token, request_id: request_id() };
        let cancel = |node| async move { Client::orders(node).cancel(request.clone()).await };
        match self.client.call_until(deadline.retry_deadline, deadline.limit, cancel).await {
            Err(error) if !matches!(error.reason(), Some(Reason::OrderState | Reason::UnknownOrder)) => {
                Err(error)
            }
            _ => Ok(()),
        }
    }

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

fn cancel_id(params: &Params, name: &str) -> Result<String, Refusal> {
    Ok(params.client_order_id(name)?.map_or_else(random_order_id, str::to_owned))
}

/// Returns the answer to a replacement. `placed` is `None` if the new order was not attempted.
fn both(canceled: Result<Value, Refusal>, placed: Option<Result<Value, Refusal>>) -> Result<Reply, Refusal> {
    let word = |result: &Result<Value, Refusal>| if result.is_ok() { "SUCCESS" } else { "FAILURE" };
    let body = |result: &Result<Value, Refusal>| result.clone().unwrap_or_else(|refusal| refusal.body());
    let data = json!({
        "cancelResult": word(&canceled),
        "newOrderResult": placed.as_ref().map_or("NOT_ATTEMPTED", word),
        "cancelResponse": body(&canceled),
        "newOrderResponse": placed.as_ref().map(body),
    });
    let refusal = match (canceled.is_ok(), placed.is_some_and(|placed| placed.is_ok())) {
        // Also if the cancel is not confirmed: a bot takes an error to mean that the new order is not placed.
        (_, true) => return Ok(data.into()),
        (false, false) => Refusal::new(-2022, "Order cancel-replace failed."),
        (true, false) => Refusal::new(-2021, "Order cancel-replace partially failed.").with_status(409),
    };
    Err(Refusal { cause: Some(data.to_string()), data: Some(data), ..refusal })
}
