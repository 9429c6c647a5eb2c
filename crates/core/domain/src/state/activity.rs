//! Records the [`Activity`] of a command, if the caller has asked for it. Nothing here changes the replicated
//! state.
//!
//! An activity is a change or a refusal that becomes a log line or a count. A command is *observed* while
//! `State::activity` is `Some`.

use super::State;
use crate::activity::Activity;
use crate::orders::command::{Authority, Cancel, OrderAction, OrderAnswer};
use crate::orders::table::Row;
use crate::orders::{Order, TermAndTime};
use crate::trading::Total;
use crate::{Action, Answer, Command, Key, Outcome, Position};

impl State {
    /// Applies a command as [`State::apply`] does, and also returns its activity. A repeated command has
    /// none.
    pub fn apply_observed(&mut self, at: Position, command: Command) -> (Outcome, Vec<Activity>) {
        self.activity = Some(Vec::new());
        let outcome = self.apply(at, command);
        (outcome, self.activity.take().unwrap_or_default())
    }

    /// Records an activity. The closure runs only if the command is observed, so that others pay nothing.
    pub(super) fn note(&mut self, activity: impl FnOnce(&Self) -> Option<Activity>) {
        if self.activity.is_some()
            && let Some(activity) = activity(self)
        {
            self.activity.get_or_insert_default().push(activity);
        }
    }

    /// Returns the activity to record if this action is refused, still without the reasons: see
    /// [`State::note_refusal`]. `None` if the command is not observed, or refusals of its kind are not
    /// logged.
    pub(super) fn refusal_of(&self, action: &Action) -> Option<Activity> {
        self.activity.as_ref()?;

        let reasons = Vec::new();
        match action {
            Action::Renew { key, token, .. } | Action::Release { key, token, .. } => {
                Some(Activity::Fenced { lease: key.clone(), token: *token, current: None })
            }
            Action::Order(action) => match &**action {
                OrderAction::Cancel(Cancel { order, by: Authority::Lease { lease, token }, .. }) => {
                    Some(Activity::CancelRefused {
                        order: *order,
                        lease: lease.clone(),
                        token: *token,
                        reasons,
                    })
                }
                action => {
                    let intent = Box::new(action.submit()?.intent.clone());
                    Some(Activity::OrderRefused { intent, order: None, reasons })
                }
            },
            _ => None,
        }
    }

    /// Completes and notes the result of [`State::refusal_of`], if the answer is a refusal.
    pub(super) fn note_refusal(&mut self, mut refusal: Activity, answer: &Answer) {
        match (&mut refusal, answer) {
            (Activity::Fenced { current, .. }, Answer::Lease { granted: false, lease }) => {
                *current = lease.as_ref().map(|lease| lease.token);
            }
            (
                Activity::OrderRefused { reasons, .. } | Activity::CancelRefused { reasons, .. },
                Answer::Order(answer),
            ) => match &**answer {
                OrderAnswer::Refused { reasons: given } => reasons.clone_from(given),
                OrderAnswer::Denied { order: id, reasons: given } => {
                    reasons.clone_from(given);
                    if let Activity::OrderRefused { order, .. } = &mut refusal {
                        *order = Some(*id);
                    }
                }

                // Any other answer is no refusal.
                _ => return,
            },
            _ => return,
        }
        self.note(|_| Some(refusal));
    }

    /// Returns the size of the order's position, for [`State::note_order`]; `None` if the command is not
    /// observed.
    pub(super) fn observed_position(&self, order: &Order) -> Option<Total> {
        self.activity.as_ref().map(|_| self.trading.quantity(&order.position_key()))
    }

    /// Records an activity if an order is new or has another status than `before`, and one if its position is
    /// no longer `position_before`.
    pub(super) fn note_order(&mut self, before: Option<&Order>, order: &Row, position_before: Total) {
        // In the term of its authorisation: only a report, not an election, changes an order here.
        let present = TermAndTime {
            term: order.authorization.map_or(0, |authorization| authorization.term),
            now: self.now,
        };
        let status = order.status(present);
        self.note(|state| {
            before.is_none_or(|before| before.status(present) != status).then(|| Activity::Order {
                order: order.clone(),
                client_order_id: state.client_order_id(order),
                status,
                is_new: before.is_none(),
            })
        });

        self.note(|state| {
            let key = order.position_key();
            let quantity = state.trading.quantity(&key);
            (quantity != position_before).then(|| Activity::Position {
                key,
                order: order.id,
                change: quantity.minus(position_before),
                quantity,
            })
        });
    }

    /// Notes the expiry of a key if it is the lease of a strategy. Other keys expire all the time.
    pub(super) fn note_expiry(&mut self, key: &Key) {
        self.note(|state| {
            let mut leases =
                state.trading.configuration.strategies().map(|strategy| strategy.lease.as_str().as_bytes());
            // Leases are keys of database 0.
            (key.database == 0 && leases.any(|name| *name == *key.name))
                .then(|| Activity::LeaseExpired(key.clone()))
        });
    }
}
