//! Holds new orders back during a planned change of leader, so that none is refused and none is left with an
//! unknown outcome.
//!
//! The old leader holds all of them while it waits for the answers to those that it has sent. The new leader
//! holds those whose account or symbol it has not *opened* yet, which it does once it has reconciled them
//! with the exchange. A held order is not proposed: it is returned to the node that received it, which
//! retries every 20 ms, for at most [`LEADER_WAIT`](crate::limits::LEADER_WAIT).

use std::sync::atomic::{AtomicUsize, Ordering};

use domain::desk::status;
use domain::orders::command::OrderAction;
use domain::{AccountId, Action, Command, State, Symbol};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::HAND_OVER_OPENING_WAIT;

#[derive(Default)]
pub(crate) struct OrderHold {
    /// Number of hand-overs from this node that are in progress.
    hand_overs: AtomicUsize,
    /// The last term that was handed to this node, and the time until which orders wait for their accounts in
    /// it.
    opening: Mutex<Option<(u64, Instant)>>,
}

/// While it exists, this leader proposes no new orders.
pub(crate) struct HoldGuard<'a>(&'a OrderHold);

impl OrderHold {
    /// Holds all new orders at the old leader, until the guard is dropped.
    pub(crate) fn hold_all(&self) -> HoldGuard<'_> {
        self.hand_overs.fetch_add(1, Ordering::AcqRel);
        HoldGuard(self)
    }

    /// Holds orders at the new leader of `term` until their account and symbol are open, for at most
    /// [`HAND_OVER_OPENING_WAIT`].
    pub(crate) fn hold_until_open(&self, term: u64) {
        *self.opening.lock() = Some((term, Instant::now() + HAND_OVER_OPENING_WAIT));
    }

    /// Returns whether the leader of `term` must not propose these commands now.
    pub(crate) fn holds(&self, commands: &[Command], state: &State, term: u64) -> bool {
        // This node is the old leader.
        if self.hand_overs.load(Ordering::Acquire) > 0 {
            return has_new_order(commands);
        }

        // Otherwise only the new leader holds orders, and only briefly. After that an order is proposed, and
        // is refused because its account or symbol is not open.
        let Some((handed_term, until)) = *self.opening.lock() else { return false };
        if handed_term != term || Instant::now() >= until {
            return false;
        }

        let must_wait = |order: &OrderAction| {
            account_and_symbol(order, state).is_some_and(|(account, symbol)| {
                status::awaits_take_over(state.desk(), account, symbol, term)
            })
        };
        commands.iter().any(|command| any_new_order(&command.action, &must_wait))
    }
}

impl Drop for HoldGuard<'_> {
    fn drop(&mut self) {
        self.0.hand_overs.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Returns whether a command has a new order. A replacement, an amendment, each step of a flatten (`Close`,
/// `StopStep`) and that of a stand-in stop count as one; a cancel does not.
pub(crate) fn has_new_order(commands: &[Command]) -> bool {
    commands.iter().any(|command| any_new_order(&command.action, &|_| true))
}

/// Returns whether an action has a new order that matches.
pub(crate) fn any_new_order(action: &Action, matches: &impl Fn(&OrderAction) -> bool) -> bool {
    match action {
        Action::Order(order) => {
            let is_new = order.submit().is_some()
                || matches!(
                    **order,
                    OrderAction::Amend(_)
                        | OrderAction::Close(_)
                        | OrderAction::StopStep(_)
                        | OrderAction::StandIn(_)
                );
            is_new && matches(order)
        }
        Action::Transaction { actions, .. } => actions.iter().any(|action| any_new_order(action, matches)),
        _ => false,
    }
}

/// Returns the account and the symbol of a new order; `None` for the amendment of an unknown one.
fn account_and_symbol<'a>(order: &'a OrderAction, state: &'a State) -> Option<(&'a AccountId, &'a Symbol)> {
    match order {
        OrderAction::Amend(amend) => {
            state.orders().get(amend.order).map(|order| (order.account(), order.symbol()))
        }
        OrderAction::Close(close) => Some((&close.position.account, &close.position.symbol)),
        OrderAction::StopStep(step) => Some((&step.position.account, &step.position.symbol)),
        OrderAction::StandIn(request) => Some((&request.position.account, &request.position.symbol)),
        _ => order.submit().map(|submit| (&submit.intent.account, &submit.intent.symbol)),
    }
}
