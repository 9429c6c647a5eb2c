//! Proposes actions on orders, and never answers one with the outcome of another order.
//!
//! From feature level 6 on, the log refuses another request under a used `request_id`. Below it the log
//! repeats the first outcome for any request, so this node compares that outcome with the request.

use domain::orders::command::{OrderAction, OrderAnswer};
use domain::{Action, Answer, Outcome, State, level};
use tonic::Status;

use crate::call::{propose, reused_request_id};
use crate::order::Orders;
use crate::write_id::WriteId;

impl Orders {
    /// Executes an action on orders, or a transaction of them.
    pub(super) async fn execute(&self, id: &WriteId, action: Action) -> Result<Outcome, Status> {
        if self.replica.local().level() >= level::FINGERPRINTS {
            return propose(&self.replica, id, action).await;
        }

        // Below that level a repeated outcome can be that of any request which has used the id.
        let outcome = propose(&self.replica, id, action.clone()).await?;
        if outcome.repeated
            && self
                .read_after_write(&outcome, |view| is_of_other_order(view.state, &action, &outcome.answer))
                .await?
        {
            return Err(reused_request_id());
        }
        Ok(outcome)
    }
}

/// Whether the answer is certainly about another order than the action. A refusal and an archived order prove
/// nothing.
fn is_of_other_order(state: &State, action: &Action, answer: &Answer) -> bool {
    match (action, answer) {
        (Action::Transaction { actions, .. }, Answer::All(answers)) => {
            actions.iter().zip(answers).any(|(action, answer)| is_of_other_order(state, action, answer))
        }
        (Action::Order(action), Answer::Order(answer)) => names_other_order(state, action, answer),
        _ => false,
    }
}

/// Compares a cancel by the id of its order. A new order has no id yet, so its terms are compared with those
/// of the order in the answer.
fn names_other_order(state: &State, action: &OrderAction, answer: &OrderAnswer) -> bool {
    match (action, answer) {
        (
            OrderAction::Cancel(cancel),
            OrderAnswer::Canceling { order, .. } | OrderAnswer::Withdrawn { order },
        ) => *order != cancel.order,
        (
            _,
            OrderAnswer::Authorized { order, .. }
            | OrderAnswer::Held { order, .. }
            | OrderAnswer::Existing { order }
            | OrderAnswer::Replacing { order, .. },
        ) => {
            let recorded = state.orders().get(*order).and_then(|order| order.intent());
            match (recorded, action.submit()) {
                (Some(recorded), Some(requested)) => recorded.payload() != requested.intent.payload(),
                _ => false,
            }
        }
        _ => false,
    }
}
