//! Cancels an order: for a bot under its lease, or by force for an operator.

use domain::desk::status;
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Signing};
use domain::orders::order::{Order, Sender};
use domain::orders::reason::{Field, Reason as OrderReason};
use domain::{Answer, Audit, State};
use tonic::Status;
use wire::v1;

use super::request::{self, OrderRef};
use super::{Found, Orders, action, order};
use crate::call::{header, propose, reused_request_id};
use crate::faults::RequestErrors;
use crate::refusal::{Reason, from_reasons, with_hints};
use crate::write_id::WriteId;

impl Orders {
    pub(super) async fn cancel_order(
        &self,
        write_id: &WriteId,
        request: v1::CancelRequest,
    ) -> Result<v1::CancelResponse, Status> {
        let v1::CancelRequest { which, lease, token, request_id: _ } = request;
        let mut faults = RequestErrors::default();
        let name = match which {
            Some(v1::cancel_request::Which::OrderId(id)) => Some(OrderRef::id(id)),
            Some(v1::cancel_request::Which::ClientOrderId(text)) => OrderRef::client(&text, &mut faults),
            None => OrderRef::missing(&mut faults),
        };
        let authority = request::authority(&lease, token, &mut faults);
        faults.into_result(Reason::Invalid)?;

        let (name, (lease, token)) = name.zip(authority).expect("the request has no errors");
        let found = self.find_or_refuse(&name).await?;
        self.propose_cancel(write_id, found, Authority::Lease { lease, token }).await
    }

    pub(super) async fn cancel_by_force(
        &self,
        write_id: &WriteId,
        request: v1::ForceCancelRequest,
    ) -> Result<v1::CancelResponse, Status> {
        let v1::ForceCancelRequest { order_id, reason, request_id: _ } = request;
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        if text.trim().is_empty() {
            return Err(Reason::Invalid.status("reason: missing; say why, for the audit history"));
        }

        // The order would look as if it were being canceled, and nobody would send the cancel.
        let found = self.find_or_refuse(&OrderRef::id(order_id)).await?;
        if found.sender == Sender::Bot {
            return Err(Reason::AccountMode.status(format!(
                "order {order_id} is on a direct account, for which the cluster sends no cancels; cancel it at the exchange"
            )));
        }

        let audit = Audit {
            wall_ms: (self.wall_ms)(),
            actor,
            action: "order cancel".into(),
            subject: order_id.to_string(),
            reason: text,
        };
        self.propose_cancel(write_id, found, Authority::Operator(Box::new(audit))).await
    }

    /// Logs the cancel, and returns the order. The reply has the timestamp and window to sign, unless no
    /// cancel goes to the exchange.
    async fn propose_cancel(
        &self,
        write_id: &WriteId,
        Found { row, sender }: Found,
        by: Authority,
    ) -> Result<v1::CancelResponse, Status> {
        let cancel = Cancel { order: row.id, sender, by: by.clone(), wall_ms: None };
        let outcome = propose(&self.replica, write_id, action(OrderAction::Cancel(cancel))).await?;

        let Answer::Order(answer) = &outcome.answer else { return Err(reused_request_id()) };
        let (id, signing) = match &**answer {
            OrderAnswer::Canceling { order, signing, .. } => (*order, Some(signing)),
            // The order was not authorised yet, so no cancel goes to the exchange.
            OrderAnswer::Withdrawn { order } => (*order, None),
            OrderAnswer::Refused { reasons } => {
                let refused = from_reasons(reasons, None, outcome.repeated);
                // Only a bot gets hints: about a lease in another Redis database, and about a stop that must
                // stay.
                let Authority::Lease { lease, token } = by else { return Err(refused) };

                let refused = self.with_database(refused, reasons, &lease, token).await;
                let hint = kept_stop_hint(&self.replica.local(), &row, sender, reasons);
                return Err(with_hints(&refused, hint.as_slice()));
            }
            _ => return Err(reused_request_id()),
        };

        let key = row.strategy_key();
        let order = self.read_after_write(&outcome, |view| order(view, id, key.as_ref())).await?;
        let (timestamp_ms, window_ms) =
            signing.map(|Signing { wall_ms, window_ms, .. }| (*wall_ms, *window_ms)).unzip();
        let header = Some(header(&self.replica, &outcome));
        Ok(v1::CancelResponse { header, order: Some(order), timestamp_ms, window_ms })
    }
}

/// Explains why a control on new orders has refused the cancel of a stop or of a leg of an OCO list. It
/// names the trades to assign, or else offers a forced cancel, which exists only for orders that the cluster
/// sends.
fn kept_stop_hint(state: &State, order: &Order, sender: Sender, reasons: &[OrderReason]) -> Option<String> {
    let is_of_stop = order.may_be_stop_loss() || order.is_target() || order.list().is_some();

    // A bot cancels its stop before it places the next. These reasons would refuse that next order.
    let is_obstacle = |reason: &OrderReason| match reason {
        OrderReason::NotPermitted(field) => *field != Field::Order,
        _ => reason.is_temporary() || reason.spares_exits() || reason.retry_ms().is_some(),
    };

    if !is_of_stop || !reasons.iter().all(is_obstacle) {
        return None;
    }

    let is_too_large = reasons.iter().any(|reason| matches!(reason, OrderReason::LongOnly { .. }));
    let unassigned = status::unassigned_trades(state.desk(), &order.position_key(), order.side()?);
    let next = match unassigned.first().filter(|_| is_too_large) {
        Some(advice) => advice.to_string(),
        None if sender == Sender::Cluster => {
            format!("to cancel it anyway, run `tenure order cancel {} --force --reason WHY`", order.id)
        }
        None => return None,
    };
    Some(format!("the stop stays, because it could not be replaced now; {next}"))
}
