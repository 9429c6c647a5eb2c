//! Activity: the changes and refusals that a desk wants in its log lines and counters.
//!
//! It is recorded only on request. It is no part of the replicated state: no digest covers it, and no
//! decision depends on it.

use crate::elections::history::Grant;
use crate::orders::command::{Authority, Cancel, OrderAction, OrderAnswer};
use crate::orders::table::Row;
use crate::orders::{ClientOrderId, Intent, OrderId, Reason, Status};
use crate::trading::Total;
use crate::trading::scope::PositionKey;
use crate::{Action, Answer, Audit, Key, LeaseName, Token};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Activity {
    /// An order is new, or has reached another status.
    Order {
        order: Row,
        client_order_id: Option<ClientOrderId>,
        status: Status,
        is_new: bool,
    },
    /// A new order was refused. It has an id if it is recorded as denied.
    OrderRefused {
        intent: Box<Intent>,
        order: Option<OrderId>,
        reasons: Vec<Reason>,
    },
    CancelRefused {
        order: OrderId,
        lease: LeaseName,
        token: Token,
        reasons: Vec<Reason>,
    },
    /// Fills of an order have changed a position. Both quantities are after fees.
    Position {
        key: PositionKey,
        order: OrderId,
        change: Total,
        quantity: Total,
    },
    /// A renewal or release came from a client that does not hold the lease. `current` is `None` if the lease
    /// is free.
    Fenced {
        lease: Key,
        token: Option<Token>,
        current: Option<Token>,
    },
    /// A grant of a named lease has begun, or has ended if it has its end.
    Grant(LeaseName, Grant),
    /// The lease of a strategy has expired.
    LeaseExpired(Key),
    /// An act of an operator or of the cluster, such as the change of a switch or a circuit breaker.
    Audit(Audit),
}

impl Activity {
    /// Returns the activity to record if this action is refused, still without the reasons. `None` if
    /// refusals of its kind are not logged.
    pub(crate) fn refusal_of(action: &Action) -> Option<Self> {
        let reasons = Vec::new();
        match action {
            Action::Renew { key, token, .. } | Action::Release { key, token, .. } => {
                Some(Self::Fenced { lease: key.clone(), token: *token, current: None })
            }
            Action::Order(action) => match &**action {
                OrderAction::Cancel(Cancel { order, by: Authority::Lease { lease, token }, .. }) => {
                    Some(Self::CancelRefused { order: *order, lease: lease.clone(), token: *token, reasons })
                }
                action => {
                    let intent = Box::new(action.submit()?.intent.clone());
                    Some(Self::OrderRefused { intent, order: None, reasons })
                }
            },
            _ => None,
        }
    }

    /// Completes the result of [`Self::refusal_of`]; `None` if the answer is no refusal.
    pub(crate) fn completed_by(mut self, answer: &Answer) -> Option<Self> {
        match (&mut self, answer) {
            (Self::Fenced { current, .. }, Answer::Lease { granted: false, lease }) => {
                *current = lease.as_ref().map(|lease| lease.token);
            }
            (
                Self::OrderRefused { reasons, .. } | Self::CancelRefused { reasons, .. },
                Answer::Order(answer),
            ) => match &**answer {
                OrderAnswer::Refused { reasons: given } => reasons.clone_from(given),
                OrderAnswer::Denied { order: id, reasons: given } => {
                    reasons.clone_from(given);
                    if let Self::OrderRefused { order, .. } = &mut self {
                        *order = Some(*id);
                    }
                }

                // Any other answer is no refusal.
                _ => return None,
            },
            _ => return None,
        }
        Some(self)
    }
}
