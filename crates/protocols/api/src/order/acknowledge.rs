//! An operator's acknowledgement of an unclaimed order: one that its bot did not save before it ended.
//!
//! Afterwards the strategy can place entries again.

use domain::orders::OrderId;
use domain::{Action, Answer, Audit, BotAction, Serial};
use tonic::Status;
use wire::v1;

use crate::call::{header, propose, reused_request_id};
use crate::order::Orders;
use crate::refusal::{Reason, from_order_state};
use crate::write_id::WriteId;

impl Orders {
    pub(super) async fn acknowledge_order(
        &self,
        write_id: &WriteId,
        request: v1::AcknowledgeOrderRequest,
    ) -> Result<v1::AcknowledgeOrderResponse, Status> {
        let v1::AcknowledgeOrderRequest { order_id, reason, request_id: _ } = request;
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        if text.trim().is_empty() {
            return Err(Reason::Invalid.status("reason: missing; say why, for the audit history"));
        }
        let audit = Box::new(Audit {
            wall_ms: (self.wall_ms)(),
            actor,
            action: "order acknowledge".into(),
            subject: order_id.to_string(),
            reason: text,
        });
        let action = BotAction::Acknowledge { order: OrderId(Serial(order_id)), audit };
        let outcome = propose(&self.replica, write_id, Action::Bot(Box::new(action))).await?;

        match outcome.answer {
            Answer::Changed(true) => {
                Ok(v1::AcknowledgeOrderResponse { header: Some(header(&self.replica, &outcome)) })
            }
            Answer::Changed(false) => {
                Err(from_order_state(OrderId(Serial(order_id)), format!("order {order_id} is not unclaimed")))
            }
            _ => Err(reused_request_id()),
        }
    }
}
