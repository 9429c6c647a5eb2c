//! Cancel-replace: cancels an order and places a new one in a single request.
//!
//! The controller calls it through `Exchange::replace` (`sending.rs`). The mode is `STOP_ON_FAILURE`: if the cancel fails,
//! Binance does not place the new order. The request is sent once. Without a certain answer the outcome of both halves is
//! [`Outcome::Unknown`].

use domain::Serial;
use domain::orders::report::{CancelOutcome, Fact, Report};
use hyper::Method;
use serde::Deserialize;
use serde_json::Value;

use super::account::{Account, new_order};
use super::message::{InvalidMessage, OrderMessage};
use super::signature::query;
use super::transport::request;
use crate::breaker::Purpose;
use crate::exchange::{Gate, NotSentReason, OrderRef, Outcome, Placement, ReplaceAnswer, Signal};
use crate::pool::Reply;

const CANCEL_REPLACE: &str = "/api/v3/order/cancelReplace";

/// The results of the cancel and of the new order. Successful and refused answers have the same fields.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CancelReplaceResult {
    cancel_result: HalfStatus,
    new_order_result: HalfStatus,
    cancel_response: Option<Value>,
    new_order_response: Option<Value>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum HalfStatus {
    Success,
    Failure,
    NotAttempted,
}

/// A refusal that contains the results of both halves.
#[derive(Deserialize)]
struct CancelReplaceRefusal {
    data: CancelReplaceResult,
}

impl CancelReplaceResult {
    /// Parses the results of both halves; `None` if the request was refused as a whole, or cannot be read.
    fn of(reply: &Reply) -> Option<Self> {
        match reply.status {
            200 => serde_json::from_slice(&reply.body).ok(),
            _ => serde_json::from_slice(&reply.body).ok().map(|CancelReplaceRefusal { data }| data),
        }
    }
}

/// Returns the parameters that name the order to cancel and prevent a new order if that fails.
fn condition(canceled: &OrderRef, only_if_unfilled: bool) -> Result<String, NotSentReason> {
    let (name, id) = match (&canceled.venue_order_id, &canceled.client_order_id) {
        (Some(venue), _) => ("cancelOrderId", venue.to_string()),
        (None, Some(client)) => ("cancelOrigClientOrderId", client.to_string()),
        (None, None) => return Err(NotSentReason("the order has no id that the exchange knows".into())),
    };

    let mut parameters = vec![("cancelReplaceMode", "STOP_ON_FAILURE".to_owned()), (name, id)];
    if only_if_unfilled {
        parameters.push(("cancelRestrictions", "ONLY_NEW".to_owned()));
    }
    Ok(query(&parameters))
}

impl Account {
    pub(super) async fn send_replacement(
        &self,
        canceled: &OrderRef,
        attempt: Serial,
        placement: &Placement,
        gate: &Gate<'_>,
    ) -> ReplaceAnswer {
        let make = || {
            let query = [new_order(placement), condition(canceled, placement.only_if_unfilled)?].join("&");
            let request = request(Method::POST, CANCEL_REPLACE, &query, Some(&self.key))?;
            gate()?;
            Ok(request)
        };
        let both =
            |outcome: Outcome, signal| ReplaceAnswer { cancel: outcome.clone(), order: outcome, signal };
        let reply = match self.transport.send(Purpose::Order, make).await {
            Ok(reply) => reply,
            Err(failure) => return both(failure.outcome(), failure.signal()),
        };
        let Some(halves) = CancelReplaceResult::of(&reply) else {
            let answer = self.answer(Ok(reply), |_| Err(InvalidMessage));
            return both(answer.outcome, answer.signal);
        };
        let cancel = self.half(&reply, halves.cancel_result, halves.cancel_response, |message| {
            let done = Fact::Cancel { cancel: attempt, outcome: CancelOutcome::Done };
            let mut reports = message.reports(&self.id)?;
            reports.push(message.report(&self.id, done)?);
            Ok(reports)
        });
        let order = self.half(&reply, halves.new_order_result, halves.new_order_response, |message| {
            message.reports(&self.id)
        });
        // Either half can show a problem of the exchange.
        let signal = [cancel.1, order.1].into_iter().find(|signal| *signal != Signal::Healthy);
        ReplaceAnswer { cancel: cancel.0, order: order.0, signal: signal.unwrap_or(Signal::Healthy) }
    }

    fn half(
        &self,
        reply: &Reply,
        done: HalfStatus,
        response: Option<Value>,
        reports: impl FnOnce(&OrderMessage) -> Result<Vec<Report>, InvalidMessage>,
    ) -> (Outcome, Signal) {
        if done == HalfStatus::NotAttempted {
            let why = NotSentReason("the exchange did not cancel the order that this one replaces".into());
            return (Outcome::NotSent(why), Signal::Healthy);
        }
        let body = response.unwrap_or_default().to_string().into();
        // A refused half has no HTTP status of its own.
        let status = if done == HalfStatus::Success { 200 } else { 400 };
        let half = Reply { status, body, headers: reply.headers.clone(), took: reply.took };
        let answer = self.answer(Ok(half), reports);
        (answer.outcome, answer.signal)
    }
}
