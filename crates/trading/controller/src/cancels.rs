//! Authorises a cancel again while its order rests at the exchange: an earlier one was lost, came too early,
//! or was not sent.
//!
//! It runs for each account while this node leads, and must never wait for a query or for the reconciliation.
//!
//! A bot's cancel of a stop is repeated only while that bot could place the next one.
//!
//! An exchange refuses cancels in a halted symbol, and each refusal costs request weight. Such cancels are
//! repeated only once a minute, and at once when the halt ends.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use domain::desk::bots;
use domain::desk::requests::{self, CancelRepetition};
use domain::orders::command::{Authority, Cancel, OrderAction};
use domain::orders::id::OrderId;
use domain::orders::order::{Order, Sender, TermAndTime};
use domain::trading::{BlockCause, TradingBlocks};
use domain::{Action, State, Symbol};
use tokio::time::Instant;
use venue::Purpose;

use crate::account::AccountHandle;
use crate::cancel_queue::{CancelQueue, Unconfirmed};
use crate::controller::Controller;
use crate::limits::{CANCEL_INTERVAL, CANCEL_INTERVAL_MAX, MASS_CANCELS_MAX};

/// The result of the cancels of an order that is still open.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempts {
    /// The exchange has not shown the order. Only a kill switch repeats such a cancel.
    Premature,
    /// The order still rests, and no repeated cancel was refused last.
    Unconfirmed,
    /// A repeated cancel was refused, so the order was not merely filled first.
    Refused,
    /// The same, in a symbol that the exchange has halted.
    RefusedInHalt,
}

/// An order that is still open after a cancel.
struct Uncanceled {
    symbol: Symbol,
    attempts: Attempts,
    /// Whether a kill switch or a lost lease covers it.
    is_of_mass_cancel: bool,
    /// The stop leg of its OCO list, if it is the target leg.
    stop_leg: Option<OrderId>,
}

/// Backoff of the cancels of one order.
struct Retry {
    /// Time of the last repeated cancel; `None` before the first.
    repeated_at: Option<Instant>,
    /// Time at which the first cancel was found to have failed.
    failed_at: Instant,
    pause: Duration,
    first_result: Attempts,
}

/// The loop that repeats the cancels of one account.
pub(crate) struct CancelRepeater<'a> {
    pub(crate) controller: &'a Controller,
    pub(crate) handle: &'a AccountHandle,
}

impl CancelRepeater<'_> {
    /// Repeats the cancels of an account's open orders, each with its own backoff. Never returns.
    pub(crate) async fn run(self) {
        let mut rounds = self.handle.rounds();
        let mut retries: BTreeMap<OrderId, Retry> = BTreeMap::new();
        let mut queue = CancelQueue::default();
        let mut was_breaker_open = false;
        loop {
            let orders = self.uncanceled_orders();

            // A cancel waits until its order has left `placing`. The exchange has the resting orders,
            // whatever happened to the answers, so their cancels need not wait.
            let resting = orders.iter().filter(|(_, order)| order.attempts != Attempts::Premature);
            self.controller.0.placing.release(&resting.map(|(id, _)| *id).collect());

            // The pauses start anew when the exchange is back, and when it shows an order that it did not
            // know.
            let is_breaker_open = self.handle.exchange().breaker.is_open();
            let is_back = was_breaker_open && !is_breaker_open;
            was_breaker_open = is_breaker_open;
            retries.retain(|id, retry| {
                !is_back && orders.get(id).is_some_and(|order| !retry.is_outdated(order.attempts))
            });

            for id in self.due_cancels(&orders, &mut retries, &mut queue) {
                if self.handle.exchange().admit(Purpose::Cancel).is_ok() {
                    retries.entry(id).and_modify(Retry::back_off);
                    self.cancel_again(id).await;
                }
            }

            // Queued cancels follow as soon as an answer makes room.
            tokio::select! {
                biased;
                () = rounds.next() => {}
                () = self.controller.0.canceling.changed(), if !queue.is_empty() => {}
            }
        }
    }

    /// Returns the orders whose cancel must be repeated now. Those of a mass cancel go through `queue`, a few
    /// at a time. One of them that is in flight or has just been repeated counts as unconfirmed, and takes
    /// room from the others.
    fn due_cancels(
        &self,
        orders: &BTreeMap<OrderId, Uncanceled>,
        retries: &mut BTreeMap<OrderId, Retry>,
        queue: &mut CancelQueue,
    ) -> Vec<OrderId> {
        let in_flight = self.controller.0.canceling.orders();
        let mut due = Vec::new();
        let mut due_in_mass = BTreeMap::new();
        let mut unconfirmed = Unconfirmed::new();
        for (id, order) in orders {
            // The cancel of the stop leg is that of the whole list.
            if order.stop_leg.is_some_and(|stop_leg| orders.contains_key(&stop_leg)) {
                continue;
            }

            // A premature cancel can wait long for the answer to its order, and uses no connection then.
            let is_being_sent = in_flight.contains(id) && order.attempts != Attempts::Premature;
            if order.is_of_mass_cancel && (is_being_sent || retries.get(id).is_some_and(Retry::is_recent)) {
                *unconfirmed.entry(order.symbol.clone()).or_default() += 1;
            }
            if in_flight.contains(id) {
                continue;
            }

            // A halt may have begun or ended, so the rules of the symbols are read again sooner.
            if matches!(order.attempts, Attempts::Refused | Attempts::RefusedInHalt) {
                self.handle.exchange().are_rules_doubted.store(true, Ordering::Relaxed);
            }

            let retry = retries.entry(*id).or_insert_with(|| Retry::new(order.attempts));
            if order.attempts == Attempts::RefusedInHalt {
                // The cancel is then due at once when the halt ends.
                retry.pause = Duration::ZERO;
            }
            if !retry.is_due(order.attempts) {
                continue;
            }

            if order.is_of_mass_cancel {
                due_in_mass.insert(*id, order.symbol.clone());
            } else {
                due.push(*id);
            }
        }

        // A mass cancel tries every order once before it repeats any.
        if self.handle.has_untried_cancels.load(Ordering::Relaxed) {
            due_in_mass.clear();
        }
        queue.refill(due_in_mass);
        let room = MASS_CANCELS_MAX.saturating_sub(unconfirmed.values().sum());
        due.extend(queue.take(room, unconfirmed));
        due
    }

    /// Returns the open orders of an account whose cancel must be repeated until they are closed.
    fn uncanceled_orders(&self) -> BTreeMap<OrderId, Uncanceled> {
        let Some(present) = self.present().filter(|_| self.controller.cancels_for(self.handle)) else {
            return BTreeMap::new();
        };

        let state = self.controller.0.replica.local();
        let blocks = state.trading().controls().blocks_of(&self.handle.account);
        let mut uncanceled = BTreeMap::new();
        for order in state.orders().pending(&self.handle.account) {
            // A firm cancel must be repeated until its order is closed. A forgotten order needs an operator.
            if !state.desk().has_firm_cancel(order) || order.flags().forgotten {
                continue;
            }
            // A deferred cancel is that of a stop whose bot could not place the next one now.
            if requests::cancel_repetition(state.desk(), order, present) == CancelRepetition::Deferred {
                continue;
            }

            // The cancel of an order that the exchange has not shown is repeated only for a kill switch.
            let attempts = if state.orders().is_resting(order) {
                attempts_of_resting(order, blocks)
            } else if state.desk().is_in_mass_cancel(order) {
                Attempts::Premature
            } else {
                continue;
            };
            let is_of_mass_cancel = is_of_mass_cancel(&state, order);
            let stop_leg = order.other_leg().filter(|_| order.is_target());
            uncanceled.insert(
                order.id,
                Uncanceled { symbol: order.symbol().clone(), attempts, is_of_mass_cancel, stop_leg },
            );
        }
        uncanceled
    }

    /// Proposes another cancel of an order. It is sent once the log has authorised it.
    async fn cancel_again(&self, order: OrderId) {
        let Some(present) = self.present() else { return };
        let (repetition, is_in_mass_cancel) = {
            let state = self.controller.0.replica.local();
            let desk = state.desk();

            // A release can have taken the cancel back since the order was chosen.
            let Some(row) = state.orders().get(order).filter(|row| desk.has_firm_cancel(row)) else { return };
            (requests::cancel_repetition(desk, row, present), desk.is_in_mass_cancel(row))
        };

        let by = match repetition {
            // The release of the kill switch can reach the log first, and must take this cancel back. The
            // state then refuses the cluster's cancel, but would take an operator's.
            CancelRepetition::Unconditional if is_in_mass_cancel => Authority::Cluster,
            // Any other cancel is repeated with an operator's authority, which needs an audit record.
            CancelRepetition::Unconditional => {
                let audit =
                    self.controller.audit("cancel again", order.to_string(), "the order is still open");
                Authority::Operator(Box::new(audit))
            }
            CancelRepetition::ForBot(lease) => lease,
            CancelRepetition::Deferred => return,
        };

        let cancel = Cancel { order, sender: Sender::Cluster, by, wall_ms: None };
        // If this fails, a later round tries again.
        self.controller.0.replica.propose(vec![Action::Order(Box::new(OrderAction::Cancel(cancel)))]).await;
    }

    /// Returns the term and the log time; `None` unless this node leads.
    fn present(&self) -> Option<TermAndTime> {
        self.controller
            .0
            .replica
            .stamp()
            .map(|timestamp| TermAndTime { term: timestamp.term, now: timestamp.time })
    }
}

impl Retry {
    fn new(first_result: Attempts) -> Self {
        Self { repeated_at: None, failed_at: Instant::now(), pause: Duration::ZERO, first_result }
    }

    /// Returns whether the exchange has shown the order since its premature cancel.
    fn is_outdated(&self, attempts: Attempts) -> bool {
        self.first_result == Attempts::Premature && attempts != Attempts::Premature
    }

    /// Returns whether the last repeated cancel still takes room among the [`MASS_CANCELS_MAX`].
    fn is_recent(&self) -> bool {
        self.repeated_at.is_some_and(|at| at.elapsed() < CANCEL_INTERVAL)
    }

    /// Returns whether the pause before the next cancel has passed. In a halted symbol it is the longest one.
    fn is_due(&self, attempts: Attempts) -> bool {
        let pause = if attempts == Attempts::RefusedInHalt { CANCEL_INTERVAL_MAX } else { self.pause };
        self.repeated_at.unwrap_or(self.failed_at).elapsed() >= pause
    }

    fn back_off(&mut self) {
        self.repeated_at = Some(Instant::now());
        self.pause = (self.pause * 2).clamp(CANCEL_INTERVAL, CANCEL_INTERVAL_MAX);
    }
}

/// Returns the result of the cancels of a resting order. `blocks` are those of its account.
fn attempts_of_resting(order: &Order, blocks: Option<&TradingBlocks>) -> Attempts {
    let last_cancel = order.cancels.last().and_then(|serial| order.venue.cancels.get(serial));
    let is_repeat_refused =
        order.cancels.len() > 1 && last_cancel.is_some_and(|cancel| cancel.refused.is_some());
    if !is_repeat_refused {
        return Attempts::Unconfirmed;
    }

    match blocks.and_then(|blocks| blocks.symbols.get(order.symbol())) {
        Some(block) if block.cause == BlockCause::Halted => Attempts::RefusedInHalt,
        _ => Attempts::Refused,
    }
}

/// Returns whether a kill switch or a lost lease covers an order.
fn is_of_mass_cancel(state: &State, order: &Order) -> bool {
    let strategy = order.acting_strategy().and_then(|id| state.trading().configuration.strategy(id));
    state.desk().is_in_mass_cancel(order)
        || strategy.is_some_and(|strategy| bots::has_lost_lease(state.desk(), strategy))
}
