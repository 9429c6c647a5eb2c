//! Sends the orders, cancels and replacements that the log has authorised to an exchange, and records the
//! answers.
//!
//! A new order must never be sent twice. If its outcome is unknown, that is recorded, and the reconciler
//! queries the exchange. A cancel with an unknown outcome is authorised again while the order is open.
//!
//! A request about one leg of an OCO list concerns both, so its outcome is recorded for both.
//!
//! The adapter calls the gate of a request right before the first byte leaves.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};

use consensus::Authorized;
use domain::desk::protection;
use domain::orders::command::OrderAnswer;
use domain::orders::id::OrderId;
use domain::orders::order::{Order, Sender};
use domain::orders::report::{CancelOutcome, Fact, Report, ReportSource, Text};
use domain::orders::table::Row;
use domain::trading::breaker::venue_failures::Call;
use domain::{Serial, State};
use futures_util::FutureExt;
use observe::{Span, SpanKind, Trace};
use tokio::time::{Instant, timeout};
use venue::{Answer, NotSentReason, OrderRef, Outcome, Placement, Purpose, Signal};

use crate::account::{AccountHandle, missing_key};
use crate::controller::{Controller, Step};
use crate::in_flight::InFlightGuard;
use crate::limits::ROUND_TRIP_MAX;

/// Keeps both orders of a replacement in flight.
struct ReplaceGuards {
    cancel: InFlightGuard,
    _new_order: InFlightGuard,
}

impl Controller {
    /// Starts the request that an answer of the log authorises.
    pub(crate) fn start_request(&self, Authorized { term, answer, unanswered }: Authorized) {
        let controller = self.clone();
        (self.0.observer)(Step::Authorized);

        // Each request is registered here, in the order of the log, because a cancel waits for the answer to
        // its order. `unanswered` delays a planned hand-over, so a new order keeps it until the log has the
        // exchange's answer.
        match answer {
            OrderAnswer::Authorized { order, .. } => {
                let guard = self.0.placing.enter(self.with_other_leg(order));
                self.spawn_traced("place order", order, async move {
                    controller.place(term, order, guard).await;
                    drop(unanswered);
                });
            }
            OrderAnswer::Canceling { order, attempt, .. } => {
                let guard = self.0.canceling.enter(self.with_other_leg(order));
                let cancel = async move { controller.cancel(term, order, attempt, guard).await };
                self.spawn_traced("cancel order", order, cancel);
            }
            OrderAnswer::Replacing { canceled, order, .. } => {
                let guards = ReplaceGuards {
                    cancel: self.0.canceling.enter(self.with_other_leg(canceled)),
                    _new_order: self.0.placing.enter(vec![order]),
                };
                let replace = async move {
                    controller.replace(term, canceled, order, guards).await;
                    drop(unanswered);
                };
                self.spawn_traced("replace order", order, replace);
            }
            OrderAnswer::Amending { order, attempt, .. } => {
                let guard = self.0.amending.enter(vec![order]);
                self.spawn_traced("amend order", order, async move {
                    controller.amend(term, order, attempt, guard).await;
                    drop(unanswered);
                });
            }
            _ => {}
        }
    }

    /// Runs `send` in a task, as a span in the trace of the order.
    fn spawn_traced(
        &self,
        name: &'static str,
        order: OrderId,
        send: impl Future<Output = ()> + Send + 'static,
    ) {
        let mut span = Span::child(self.0.replica.trace_of(order), name, SpanKind::Internal);
        span.set("tenure.order", order);
        let send = Trace::scope(span.trace(), send);
        self.0.spawn.task(name, Box::pin(send.map(move |()| drop(span))));
    }

    pub(crate) fn order(&self, id: OrderId) -> Option<Row> {
        self.0.replica.local().orders().get(id).cloned()
    }

    /// Returns the ids of an order, and of the other leg if it is in a list.
    fn with_other_leg(&self, id: OrderId) -> Vec<OrderId> {
        let other_leg = self.0.replica.local().orders().get(id).and_then(|order| order.other_leg());
        [id].into_iter().chain(other_leg).collect()
    }

    /// Returns the present state of an order, and of the other leg if it is in a list.
    fn legs(&self, id: OrderId) -> Vec<Row> {
        self.with_other_leg(id).into_iter().filter_map(|id| self.order(id)).collect()
    }

    /// Returns an order that the cluster sends; `None` if a bot sends it itself.
    fn cluster_order(&self, id: OrderId) -> Option<Row> {
        let order = self.order(id)?;
        let authorization = order.authorization?;
        (authorization.sender == Sender::Cluster).then_some(order)
    }

    /// Sends a new order or a new list, and records its outcome. The guard keeps a cancel of it waiting until
    /// then. An order that its bot sends itself is skipped.
    async fn place(&self, term: u64, id: OrderId, _guard: InFlightGuard) {
        let Some(order) = self.cluster_order(id) else { return };
        let Some(handle) = &self.account(order.account()) else {
            return self.record_placement(&order, not_sent_without_key()).await;
        };
        let Some(placement) = self.placement(&order) else { return };

        // A leg must never leave alone.
        let other_leg = match order.other_leg() {
            Some(id) => {
                let Some(placement) = self.order(id).and_then(|leg| self.placement(&leg)) else { return };
                Some(placement)
            }
            None => None,
        };

        // A Spot stop that the cluster has placed can lock the coins of this sale, and is canceled first.
        if let Err(reason) = self.make_way(term, &order, None).await {
            return self.record_placement(&order, Outcome::NotSent(reason)).await;
        }

        // After a pause for the account's order count, one order goes first, and holds this guard until its
        // answer.
        let probe = handle.wait_for_order_probe().await;
        let gate = || self.pass_gate(term, &order, handle);
        let began = Instant::now();
        let Answer { outcome, signal } = match other_leg {
            Some(other_leg) => {
                probe_if_slow(handle, handle.adapter.place_oco(&[placement, other_leg], &gate)).await
            }
            None => probe_if_slow(handle, handle.adapter.place(&placement, &gate)).await,
        };
        handle.time_order(began, &outcome);
        if matches!(outcome, Outcome::Accepted(_)) {
            handle.note_order_count();
        }
        handle.event_watch.lock().note_order(began, &outcome);
        (self.0.observer)(Step::Answered);

        self.record_health(handle, Call::Order, signal);
        drop(probe);

        // A refusal can be the first sign of a halt, so the rules of the symbols are read again sooner.
        if matches!(outcome, Outcome::Refused(_)) {
            handle.exchange().are_rules_doubted.store(true, Ordering::Relaxed);
        }

        self.record_placement(&order, outcome).await;
        (self.0.observer)(Step::Recorded);
        handle.wake_reconciler_on_failure(signal);
    }

    /// Makes the last check of a new order. One that passes counts as sent.
    fn pass_gate(&self, term: u64, order: &Order, handle: &AccountHandle) -> Result<(), NotSentReason> {
        self.check_before_sending(term, order, handle)?;
        (self.0.observer)(Step::Sent);
        Ok(())
    }

    /// Records the outcome of a new order or a new list.
    async fn record_placement(&self, order: &Order, outcome: Outcome) {
        let fact = match outcome {
            Outcome::Accepted(reports) => return self.record_without_duplicates(reports).await,
            Outcome::NotSent(reason) => {
                tracing::warn!(order = %order.id, reason = reason.0, "an authorised order was not sent");
                Fact::Withheld(Text::new(&reason.0))
            }
            // An event has shown the order, so the refusal is that of a copy, which a server on the route has
            // sent.
            Outcome::Refused(_) if self.legs(order.id).iter().any(|leg| leg.venue.is_alive()) => return,
            Outcome::Refused(reason) => Fact::Refused(reason),
            Outcome::Unknown(cause) => {
                tracing::warn!(order = %order.id, %cause, "unknown whether the exchange has the order; asking the exchange");
                Fact::Unknown(cause)
            }
        };

        let reports = self.legs(order.id).iter().map(|leg| cluster_report(leg, fact.clone())).collect();
        self.record(reports).await;
    }

    /// Returns the request that places an order, with the timestamp and the window of its authorisation.
    fn placement(&self, order: &Order) -> Option<Placement> {
        let state = self.0.replica.local();
        let client_order_id = state.desk().client_order_id(order)?;
        let intent = order.intent()?.clone();
        let authorization = order.authorization?;
        Some(Placement {
            client_order_id,
            intent,
            timestamp_ms: authorization.wall_ms,
            window_ms: authorization.window_ms,
            only_if_unfilled: order.is_conditional(),
            purpose: if protection::passes_failed_breaker(state.desk(), order) {
                Purpose::Exit
            } else {
                Purpose::Order
            },
        })
    }

    /// Sends a cancel, and records its outcome. `attempt` is the serial under which this cancel was
    /// authorised.
    pub(crate) async fn cancel(&self, term: u64, id: OrderId, attempt: Serial, _guard: InFlightGuard) {
        // A cancel that overtook its order would find nothing to cancel.
        self.0.placing.answered(id).await;

        // An order that was never authorised, and not placed by others, cannot be at the exchange.
        let Some(order) = self.order(id).filter(|order| order.is_external() || order.authorization.is_some())
        else {
            return;
        };
        let name = order_ref(&self.0.replica.local(), &order);
        let Some(handle) = &self.account(order.account()) else { return };

        // The bot of a direct account cancels its orders itself.
        if !self.cancels_for(handle) {
            return;
        }

        // While the exchange throttles this address, one cancel goes first, and the others wait for its
        // answer.
        let breaker = &handle.exchange().breaker;
        let probe = breaker.cancels.wait_for_turn(|| self.leads_in(term) && breaker.is_throttled()).await;

        let gate = || self.check_leadership(term);
        let Answer { outcome, signal } = handle.adapter.cancel(&name, attempt, &gate).await;
        drop(probe);

        self.record_health(handle, Call::Cancel, signal);
        self.record_cancel(handle, &order, attempt, outcome).await;
        handle.wake_reconciler_on_failure(signal);
    }

    /// Records the outcome of a cancel.
    async fn record_cancel(&self, handle: &AccountHandle, order: &Order, attempt: Serial, outcome: Outcome) {
        let outcome = match outcome {
            Outcome::Accepted(reports) => {
                self.record(reports).await;
                return;
            }
            Outcome::Refused(reason) => CancelOutcome::Refused(reason),
            // The log has no outcome for a cancel that was not sent. As an unknown one it is repeated.
            Outcome::NotSent(_) | Outcome::Unknown(_) => CancelOutcome::Unknown,
        };

        // A leg that was closed before has no part in the cancel.
        let mut legs = self.legs(order.id);
        legs.retain(|leg| leg.id == order.id || leg.cancels.contains(&attempt));
        let fact = Fact::Cancel { cancel: attempt, outcome };
        self.record(legs.iter().map(|leg| cluster_report(leg, fact.clone())).collect()).await;

        // The order may have been filled, or canceled before, so its status is queried.
        for leg in legs {
            handle.request_query(leg.id);
        }
    }

    /// Replaces an order at the exchange with a new one. The old order is canceled even if the new one is
    /// rejected, unless the replacement is conditional: valid only while the old order has no fills.
    async fn replace(&self, term: u64, old_id: OrderId, new_id: OrderId, guards: ReplaceGuards) {
        // A replacement that overtook the old order would find nothing to cancel.
        self.0.placing.answered(old_id).await;

        let (Some(old), Some(new)) = (self.order(old_id), self.cluster_order(new_id)) else { return };
        let (Some(handle), Some(placement)) = (&self.account(new.account()), self.placement(&new)) else {
            return self.record_placement(&new, not_sent_without_key()).await;
        };
        let old_name = order_ref(&self.0.replica.local(), &old);
        // A replacement and its cancel are authorised under one serial.
        let attempt = new_id.0;

        if let Err(reason) = self.make_way(term, &new, Some(old_id)).await {
            return self.record_placement(&new, Outcome::NotSent(reason)).await;
        }

        let probe = handle.wait_for_order_probe().await;
        // An exchange without cancel-replace takes two requests, and the gate runs before each. Only the
        // first run counts the order as sent.
        let has_passed = AtomicBool::new(false);
        let gate = || {
            if has_passed.swap(true, Ordering::Relaxed) {
                self.check_before_sending(term, &new, handle)
            } else {
                self.pass_gate(term, &new, handle)
            }
        };
        let began = Instant::now();
        let replaced = handle.adapter.replace(&old_name, attempt, &placement, &gate).await;
        handle.time_order(began, &replaced.order);
        if matches!(replaced.order, Outcome::Accepted(_)) {
            handle.note_order_count();
        }
        handle.event_watch.lock().note_order(began, &replaced.order);
        (self.0.observer)(Step::Answered);
        self.record_health(handle, Call::Order, replaced.signal);
        drop(probe);

        // The cancel of a conditional replacement is never sent alone.
        let is_cancel_open =
            !new.is_conditional() && needs_separate_cancel(&replaced.cancel, replaced.signal);

        // The log can take the cancel back when the new order fails, so its outcome comes first then.
        let can_be_taken_back = new.is_conditional() || !matches!(replaced.order, Outcome::Accepted(_));
        if can_be_taken_back && !is_cancel_open {
            if !matches!(replaced.cancel, Outcome::NotSent(_)) {
                self.record_cancel(handle, &old, attempt, replaced.cancel).await;
            }
            self.record_placement(&new, replaced.order).await;
            (self.0.observer)(Step::Recorded);
            handle.wake_reconciler_on_failure(replaced.signal);
            return;
        }

        self.record_placement(&new, replaced.order).await;
        (self.0.observer)(Step::Recorded);

        // A cancel that failed together with the new order is sent again by itself, unless a position depends
        // on the old stop: whatever has held back the new stop must hold back that cancel too.
        let must_go = |old: &Order| {
            let state = self.0.replica.local();
            state.desk().has_firm_cancel(old) && !protection::awaits_successor(state.desk(), old)
        };
        if is_cancel_open && self.order(old_id).is_some_and(|old| must_go(&old)) {
            return self.cancel(term, old_id, attempt, guards.cancel).await;
        }
        self.record_cancel(handle, &old, attempt, replaced.cancel).await;
        handle.wake_reconciler_on_failure(replaced.signal);
    }
}

/// Returns whether the cancel of a replacement must be sent again by itself, given its outcome and the signal
/// of the request.
fn needs_separate_cancel(cancel: &Outcome, signal: Signal) -> bool {
    match cancel {
        Outcome::NotSent(_) => true,
        // A limit that refuses the request as a whole need not refuse the cancel alone.
        Outcome::Refused(_) => {
            matches!(signal, Signal::OrderCount(_) | Signal::Throttled(_) | Signal::Blocked(_))
        }
        Outcome::Accepted(_) | Outcome::Unknown(_) => false,
    }
}

pub(crate) fn not_sent_without_key() -> Outcome {
    Outcome::NotSent(NotSentReason(missing_key().to_string()))
}

impl AccountHandle {
    /// Records the latency of an order. One that was not sent has none.
    pub(crate) fn time_order(&self, began: Instant, outcome: &Outcome) {
        if !matches!(outcome, Outcome::NotSent(_)) {
            self.exchange().order_durations.record(began.elapsed());
        }
    }

    /// Wakes the reconciler after a failure, so that it queries the order at once.
    fn wake_reconciler_on_failure(&self, signal: Signal) {
        if signal == Signal::Failing {
            self.wake();
        }
    }
}

/// Creates a report by the cluster itself on an order that it sent, or did not send. Its source is `Venue`,
/// so that it counts like the exchange's own evidence.
pub(crate) fn cluster_report(order: &Order, fact: Fact) -> Report {
    Report::of(order, ReportSource::Venue, fact)
}

/// Returns the names by which the exchange knows an order. An exchange that was reset gives its ids to new
/// orders, so an id that may mean another order is left out. That includes the id of a forgotten order.
pub(crate) fn order_ref(state: &State, order: &Order) -> OrderRef {
    names(state, order, !order.flags().forgotten)
}

/// Returns the names for a query. It keeps the id of a forgotten order, whose client order id an amendment
/// may have changed: the time of creation in the answer shows whether the id still means this order.
pub(crate) fn queried_ref(state: &State, order: &Order) -> OrderRef {
    names(state, order, !order.flags().forgotten || order.venue.venue_ms.is_some())
}

/// Returns the ids by which a request names an order. Without `trusts_venue_id`, the exchange's id of the
/// order is used only if it has no client order id.
fn names(state: &State, order: &Order, trusts_venue_id: bool) -> OrderRef {
    let client_order_id = state.desk().client_order_id(order);
    let symbol = order.symbol().clone();

    // Without a client order id, the exchange's id is the only name. Otherwise it is used only if it can mean
    // no other order.
    let venue_order_id = order.venue_order_id().filter(|id| {
        let claims = state.orders().claiming(&(order.account().clone(), symbol.clone(), id.clone())).count();
        client_order_id.is_none() || (claims == 1 && trusts_venue_id)
    });

    let venue_stop_id = order.venue_stop_id();
    let is_stop =
        venue_stop_id.is_some() || order.intent().is_some_and(|intent| intent.order_type.has_stop());
    OrderRef { symbol, client_order_id, venue_order_id, venue_stop_id, is_stop }
}

/// Awaits the answer to an order. If it is slow, the exchange is probed at once: an order times out too late
/// to report a silent one.
pub(crate) async fn probe_if_slow<T>(handle: &AccountHandle, answer: impl Future<Output = T>) -> T {
    let mut answer = pin!(answer);
    if let Ok(answer) = timeout(ROUND_TRIP_MAX, &mut answer).await {
        return answer;
    }

    handle.exchange().reachability.doubt();
    handle.exchange().wake();
    answer.await
}
