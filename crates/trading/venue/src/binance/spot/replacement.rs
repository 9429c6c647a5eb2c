//! Cancel-replace: cancels an order and places a new one in a single request.
//!
//! The request has two *halves*, the cancel and the new order, and each has an outcome of its own. The mode
//! is `STOP_ON_FAILURE`: if the cancel fails, Binance does not place the new order, so the two orders are
//! never open together. The request must never be sent twice. Without a certain answer the outcome of both
//! halves is [`Outcome::Unknown`].

use domain::Serial;
use domain::orders::report::Report;
use hyper::Method;
use serde::Deserialize;
use serde_json::Value;

use super::account::Account;
use super::list::reports_in;
use super::message::OrderMessage;
use super::placement::order_query;
use crate::binance::message::InvalidMessage;
use crate::binance::signature::query;
use crate::exchange::{Answer, Gate, NotSentReason, OrderRef, Outcome, Placement, ReplaceAnswer, Signal};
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
    fn from_reply(reply: &Reply) -> Option<Self> {
        match reply.status {
            200 => serde_json::from_slice(&reply.body).ok(),
            _ => serde_json::from_slice(&reply.body).ok().map(|CancelReplaceRefusal { data }| data),
        }
    }
}

/// Returns the parameters that name the order to cancel and prevent a new order if that fails.
fn cancel_query(canceled: &OrderRef, only_if_unfilled: bool) -> Result<String, NotSentReason> {
    let (name, id) = match (&canceled.venue_order_id, &canceled.client_order_id) {
        (Some(venue), _) => ("cancelOrderId", venue.to_string()),
        (None, Some(client)) => ("cancelOrigClientOrderId", client.to_string()),
        (None, None) => return Err(NotSentReason("the order has no id that the exchange knows".into())),
    };

    let mut parameters = vec![("cancelReplaceMode", "STOP_ON_FAILURE".to_owned()), (name, id)];
    if only_if_unfilled {
        // An order with any fill no longer has the status `NEW`.
        parameters.push(("cancelRestrictions", "ONLY_NEW".to_owned()));
    }
    Ok(query(&parameters))
}

/// Returns the answer for a request whose cancel and new order share one outcome.
fn for_both_halves(outcome: Outcome, signal: Signal) -> ReplaceAnswer {
    ReplaceAnswer { cancel: outcome.clone(), order: outcome, signal }
}

impl Account {
    /// Sends a cancel-replace once. `attempt` is the sequence number of the cancel's authorisation, and
    /// `gate` the caller's last check before the first byte.
    pub(super) async fn send_replacement(
        &self,
        canceled: &OrderRef,
        attempt: Serial,
        placement: &Placement,
        gate: &Gate<'_>,
    ) -> ReplaceAnswer {
        let query =
            || Ok([order_query(placement), cancel_query(canceled, placement.only_if_unfilled)?].join("&"));
        let reply =
            match self.session.send(placement.purpose, Method::POST, CANCEL_REPLACE, query, gate).await {
                Ok(reply) => reply,
                Err(failure) => return for_both_halves(failure.outcome(), failure.signal()),
            };

        // Without results for the halves, the request was refused as a whole, or its outcome is unknown. It
        // is never accepted: the closure makes even a 200 unknown.
        let Some(halves) = CancelReplaceResult::from_reply(&reply) else {
            let answer = self.session.classify(Ok(reply), |_| Err(InvalidMessage));
            return for_both_halves(answer.outcome, answer.signal);
        };

        let cancel = self.classify_half(&reply, halves.cancel_result, halves.cancel_response, |message| {
            self.cancel_reports(message, attempt)
        });
        let order =
            self.classify_half(&reply, halves.new_order_result, halves.new_order_response, |message| {
                message.reports(&self.session.id)
            });

        // Either half can show a problem of the exchange.
        let signal = if cancel.signal == Signal::Healthy { order.signal } else { cancel.signal };
        ReplaceAnswer { cancel: cancel.outcome, order: order.outcome, signal }
    }

    /// Classifies one half as if it were the answer to a request of its own. `reports` converts a success for
    /// the log.
    fn classify_half(
        &self,
        reply: &Reply,
        result: HalfStatus,
        response: Option<Value>,
        reports: impl Fn(&OrderMessage) -> Result<Vec<Report>, InvalidMessage>,
    ) -> Answer {
        if result == HalfStatus::NotAttempted {
            let why = NotSentReason("the exchange did not cancel the order that this one replaces".into());
            return Answer { outcome: Outcome::NotSent(why), signal: Signal::Healthy };
        }

        // A half has no HTTP status of its own.
        let status = if result == HalfStatus::Success { 200 } else { 400 };
        let body = response.unwrap_or_default().to_string().into();
        let half = Reply { status, body, headers: reply.headers.clone(), took: reply.took };
        self.session.classify(Ok(half), |body| reports_in(body, reports))
    }
}
