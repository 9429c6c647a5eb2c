//! Resolves an order by an operator's decision.
//!
//! The node refuses a request without a reason, an order whose state is known, and a gateway order that can
//! still appear at the exchange.

use std::time::Duration;

use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::id::OrderId;
use domain::orders::order::{Order, TermAndTime};
use domain::orders::resolution::Obstacle;
use domain::{Answer, Audit, Outcome};
use tonic::Status;
use wire::v1;

use crate::call::{header, propose, reused_request_id};
use crate::order::request::OrderRef;
use crate::order::view::View;
use crate::order::{Found, Orders, action, order};
use crate::refusal::{Reason, from_order_state, with_retry_time};
use crate::write_id::WriteId;

impl Orders {
    pub(super) async fn resolve_order(
        &self,
        write_id: &WriteId,
        request: v1::ResolveRequest,
    ) -> Result<v1::ResolveResponse, Status> {
        let v1::ResolveRequest { order_id, reason, request_id: _ } = request;
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        if text.trim().is_empty() {
            return Err(Reason::Invalid.status("reason: missing; say what the exchange shows of the order"));
        }

        let Found { row, .. } = self.find_or_refuse(&OrderRef::id(order_id)).await?;
        let id = row.id;
        let key = row.strategy_key();
        let audit = Box::new(Audit {
            wall_ms: (self.wall_ms)(),
            actor,
            action: "order resolve".into(),
            subject: id.to_string(),
            reason: text,
        });

        // The order may have come from the local state, which can lag. The decision needs the newest one.
        let current = |view: View<'_>| (view.state.orders().get(id).cloned(), view.present);
        let (_, (current, present)) = self.read(current).await?;
        let row = current.unwrap_or(row);

        let outcome = self.propose_resolution(&row, present, audit, write_id).await?;
        let order = self.read_after_write(&outcome, |view| order(view, id, key.as_ref())).await?;
        Ok(v1::ResolveResponse { header: Some(header(&self.replica, &outcome)), order: Some(order) })
    }

    /// Proposes the resolution even if the order has an obstacle: the request may be the repetition of one
    /// that succeeded.
    async fn propose_resolution(
        &self,
        order: &Order,
        present: TermAndTime,
        audit: Box<Audit>,
        write_id: &WriteId,
    ) -> Result<Outcome, Status> {
        let resolve = action(OrderAction::Resolve { order: order.id, audit });
        let outcome = propose(&self.replica, write_id, resolve).await?;
        let Answer::Order(answer) = &outcome.answer else { return Err(reused_request_id()) };

        // After a refusal, the order as it was read shows the obstacle. If it shows none, it has changed
        // since.
        match (&**answer, order.verdict(present)) {
            (OrderAnswer::Reported { order: id }, _) if *id == order.id => Ok(outcome),
            (OrderAnswer::Refused { .. }, Err(obstacle)) => Err(refusal(order.id, obstacle)),
            (OrderAnswer::Refused { .. }, Ok(_)) => {
                let message =
                    format!("order {} has just changed; check it, and send a new request", order.id);
                Err(from_order_state(order.id, message))
            }
            _ => Err(reused_request_id()),
        }
    }
}

fn refusal(id: OrderId, obstacle: Obstacle) -> Status {
    match obstacle {
        Obstacle::NotUnresolved => {
            from_order_state(id, format!("order {id} is not unresolved: its state at the exchange is known"))
        }
        Obstacle::TooEarly { wait_ms } => {
            let message =
                format!("order {id} can still appear at the exchange, and cannot be declared absent yet");
            with_retry_time(&from_order_state(id, message), Duration::from_millis(wait_ms))
        }
    }
}
