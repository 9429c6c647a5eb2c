//! Replaces an order: the cancel and the new order are authorised together or not at all.
//!
//! After a refusal the old order stays as it was. If the outcome is unknown, the client can repeat the
//! request under the same request id.

use domain::Answer;
use domain::orders::command::{OrderAction, OrderAnswer, Replace};
use domain::orders::order::Sender;
use tonic::Status;
use wire::v1;

use crate::call::{header, propose, reused_request_id};
use crate::faults::RequestErrors;
use crate::order::request::{self, OrderRef};
use crate::order::view::View;
use crate::order::{Found, Orders, action, order};
use crate::refusal::Reason;
use crate::write_id::WriteId;

impl Orders {
    pub(super) async fn replace_order(
        &self,
        write_id: &WriteId,
        request: v1::ReplaceRequest,
    ) -> Result<v1::ReplaceResponse, Status> {
        let v1::ReplaceRequest { which, order: new, request_id: _ } = request;
        let mut faults = RequestErrors::default();
        let name = match which {
            Some(v1::replace_request::Which::OrderId(id)) => Some(OrderRef::id(id)),
            Some(v1::replace_request::Which::ClientOrderId(text)) => OrderRef::client(&text, &mut faults),
            None => OrderRef::missing(&mut faults),
        };
        // The sender is a placeholder until the old order is found.
        let submit = request::submit(new.as_ref(), Sender::Cluster, &mut faults);
        faults.into_result(Reason::InvalidOrder)?;
        let (name, mut submit) = name.zip(submit).expect("the request has no errors");

        // The account of the old order decides whether the cluster or the bot sends the new one.
        let Found { row, sender } = self.find_or_refuse(&name).await?;
        submit.sender = sender;

        let new_key = submit.intent.strategy_key();
        let intent = submit.intent.clone();
        let replace = Replace { cancel: row.id, submit };
        let outcome = propose(&self.replica, write_id, action(OrderAction::Replace(replace))).await?;

        let Answer::Order(answer) = &outcome.answer else { return Err(reused_request_id()) };
        let (old_id, new_id) = match &**answer {
            OrderAnswer::Replacing { canceled, order, .. } => (*canceled, *order),
            // `Existing`: the idempotency key of the new order is known already. `Authorized`: the old order
            // was held, not sent yet, and is withdrawn without a cancel.
            OrderAnswer::Existing { order } | OrderAnswer::Authorized { order, .. } => (row.id, *order),
            OrderAnswer::Refused { reasons } => {
                return Err(self.refused(&outcome, (&intent, Some(row.id)), reasons, None).await);
            }
            _ => return Err(reused_request_id()),
        };

        let old_key = row.strategy_key();
        let show =
            |view: View<'_>| (order(view, old_id, old_key.as_ref()), order(view, new_id, Some(&new_key)));
        let (canceled, order) = self.read_after_write(&outcome, show).await?;
        Ok(v1::ReplaceResponse {
            header: Some(header(&self.replica, &outcome)),
            canceled: Some(canceled),
            order: Some(order),
            existing: matches!(**answer, OrderAnswer::Existing { .. }),
        })
    }
}
