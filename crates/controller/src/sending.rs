//! Sends orders, cancels and replacements to an exchange, and records the answers. `controller.rs` calls
//! `start_request` whenever the log has authorised one of them.
//!
//! A new order is sent at most once. If its outcome is unknown, that is recorded, and the reconciler asks the exchange.
//! A cancel with an unknown outcome is authorised again while the order is open.

use std::pin::pin;
use std::sync::atomic::Ordering;

use consensus::Authorized;
use domain::orders::command::OrderAnswer;
use domain::orders::id::OrderId;
use domain::orders::order::{Order, Sender};
use domain::orders::report::{CancelOutcome, Fact, Report, ReportSource, Text};
use domain::orders::table::Row;
use domain::trading::breaker::venue_failures::Call;
use domain::{Serial, State, level};
use futures_util::FutureExt;
use observe::{Span, SpanKind, Trace};
use tokio::time::{Instant, timeout};
use venue::{Answer, OrderRef, Outcome, Placement, Signal};

use crate::account::{AccountHandle, missing_key};
use crate::controller::{Controller, Step};
use crate::in_flight::InFlightGuard;
use crate::limits::ROUND_TRIP_MAX;

impl Controller {
    /// Starts the request that an answer of the log authorises.
    pub(crate) fn start_request(&self, Authorized { term, answer, unanswered }: Authorized) {
        let controller = self.clone();
        (self.0.observer)(Step::Authorized);
        // Registered here, in the order of the log, because a cancel waits for the answer to its order.
        match answer {
            OrderAnswer::Authorized { order, .. } => {
                let ticket = self.0.placing.enter(order);
                self.spawn_traced("place order", order, async move {
                    controller.place(term, order, ticket).await;
                    drop(unanswered);
                });
            }
            OrderAnswer::Canceling { order, attempt, .. } => {
                let ticket = self.0.canceling.enter(order);
                let cancel = async move { controller.cancel(term, order, attempt, ticket).await };
                self.spawn_traced("cancel order", order, cancel);
            }
            OrderAnswer::Replacing { canceled, order, .. } => {
                let tickets = (self.0.canceling.enter(canceled), self.0.placing.enter(order));
                let replace = async move {
                    controller.replace(term, canceled, order, tickets).await;
                    drop(unanswered);
                };
                self.spawn_traced("replace order", order, replace);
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

    fn order(&self, id: OrderId) -> Option<Row> {
        self.0.replica.local().orders().get(id).cloned()
    }

    /// Returns an order that the cluster sends; `None` if a bot sends it itself.
    fn cluster_order(&self, id: OrderId) -> Option<Row> {
        let is_own = |row: &Row| row.authorization.is_some_and(|it| it.sender == Sender::Cluster);
        self.order(id).filter(is_own)
    }

    async fn place(&self, term: u64, id: OrderId, _ticket: InFlightGuard) {
        let Some(order) = self.cluster_order(id) else { return };
        let Some(desk) = self.0.accounts.get(order.account()) else {
            return self.record_placement(&order, without_key()).await;
        };
        let Some(placement) = self.placement(&order) else { return };
        let gate = || {
            self.check(term, &order, desk)?;
            (self.0.observer)(Step::Sent);
            Ok(())
        };
        let began = Instant::now();
        let Answer { outcome, signal } = doubt_if_slow(desk, desk.exchange.place(&placement, &gate)).await;
        desk.time_order(began, &outcome);
        (self.0.observer)(Step::Answered);
        self.record_health(desk, Call::Order, signal);
        if matches!(outcome, Outcome::Refused(_)) {
            desk.site.are_rules_doubted.store(true, Ordering::Relaxed);
        }
        self.record_placement(&order, outcome).await;
        (self.0.observer)(Step::Recorded);
        desk.wake_reconciler_on_failure(signal);
    }

    /// Records the outcome of a new order.
    async fn record_placement(&self, order: &Order, outcome: Outcome) {
        let reports = match outcome {
            Outcome::NotSent(why) => {
                tracing::warn!(order = %order.id, reason = why.0, "an authorised order was not sent");
                let keeps_cause = self.0.replica.local().level() >= level::RESOLUTIONS;
                vec![cluster_report(
                    order,
                    if keeps_cause { Fact::Withheld(Text::new(&why.0)) } else { Fact::NotSent },
                )]
            }
            Outcome::Refused(why) => vec![cluster_report(order, Fact::Refused(why))],
            Outcome::Accepted(reports) => reports,
            Outcome::Unknown(cause) => {
                tracing::warn!(order = %order.id, %cause, "unknown whether the exchange has the order; asking the exchange");
                vec![cluster_report(order, Fact::Unknown(cause))]
            }
        };
        self.record(reports).await;
    }

    fn placement(&self, order: &Order) -> Option<Placement> {
        let client_order_id = self.0.replica.local().client_order_id(order)?;
        let (intent, authorization) = order.intent().cloned().zip(order.authorization)?;
        let (timestamp_ms, window_ms) = (authorization.wall_ms, authorization.window_ms);
        Some(Placement {
            client_order_id,
            intent,
            timestamp_ms,
            window_ms,
            only_if_unfilled: order.is_conditional(),
        })
    }

    /// Sends a cancel once the answer to the order itself has come.
    async fn cancel(&self, term: u64, id: OrderId, attempt: Serial, _ticket: InFlightGuard) {
        self.0.placing.answered(id).await;
        let Some(order) = self.order(id).filter(|order| order.is_external() || order.authorization.is_some())
        else {
            return;
        };
        let name = order_ref(&self.0.replica.local(), &order);
        let Some(desk) = self.0.accounts.get(order.account()) else { return };
        // A bot cancels the orders of its account itself.
        if !self.cancels_for(desk) {
            return;
        }
        let gate = || match self.leads_in(term) {
            true => Ok(()),
            false => Err(venue::NotSentReason("this node no longer leads".into())),
        };
        let breaker = &desk.site.breaker;
        let probe = breaker.cancels.turn(|| self.leads_in(term) && breaker.is_throttled()).await;
        let Answer { outcome, signal } = desk.exchange.cancel(&name, attempt, &gate).await;
        drop(probe);
        self.record_health(desk, Call::Cancel, signal);
        self.record_cancel(desk, &order, attempt, outcome).await;
        desk.wake_reconciler_on_failure(signal);
    }

    /// Records the outcome of a cancel.
    async fn record_cancel(&self, desk: &AccountHandle, order: &Order, attempt: Serial, outcome: Outcome) {
        let ended = |outcome| vec![cluster_report(order, Fact::Cancel { cancel: attempt, outcome })];
        let (reports, is_done) = match outcome {
            Outcome::Accepted(reports) => (reports, true),
            // The order may have been filled, or canceled before, so the exchange is asked for its status.
            Outcome::Refused(why) => (ended(CancelOutcome::Refused(why)), false),
            Outcome::NotSent(_) | Outcome::Unknown(_) => (ended(CancelOutcome::Unknown), false),
        };
        self.record(reports).await;
        if !is_done {
            desk.suspect(order.id);
        }
    }

    /// Replaces an order at the exchange with a new one. The old order is canceled even if the new one is rejected, unless the
    /// replacement is conditional.
    async fn replace(
        &self,
        term: u64,
        canceled: OrderId,
        new: OrderId,
        tickets: (InFlightGuard, InFlightGuard),
    ) {
        self.0.placing.answered(canceled).await;
        let Some((old, order)) = self.order(canceled).zip(self.cluster_order(new)) else { return };
        // A replacement and its cancel are authorised under one serial.
        let attempt = new.0;
        let Some((desk, placement)) = self.0.accounts.get(order.account()).zip(self.placement(&order)) else {
            return self.record_placement(&order, without_key()).await;
        };
        let name = order_ref(&self.0.replica.local(), &old);
        let gate = || {
            self.check(term, &order, desk)?;
            (self.0.observer)(Step::Sent);
            Ok(())
        };
        let began = Instant::now();
        let replaced = desk.exchange.replace(&name, attempt, &placement, &gate).await;
        desk.time_order(began, &replaced.order);
        (self.0.observer)(Step::Answered);
        self.record_health(desk, Call::Order, replaced.signal);

        // The cancel of a conditional replacement is never sent alone. Its outcome comes first, because the log takes the cancel
        // back when the new order fails.
        if order.is_conditional() {
            if !matches!(replaced.cancel, Outcome::NotSent(_)) {
                self.record_cancel(desk, &old, attempt, replaced.cancel).await;
            }
            self.record_placement(&order, replaced.order).await;
            (self.0.observer)(Step::Recorded);
            return desk.wake_reconciler_on_failure(replaced.signal);
        }

        self.record_placement(&order, replaced.order).await;
        (self.0.observer)(Step::Recorded);
        // A limit that refuses the request as a whole need not refuse the cancel alone.
        let is_limited =
            matches!(replaced.signal, Signal::OrderCount(_) | Signal::Throttled(_) | Signal::Blocked(_));
        if let (Outcome::NotSent(_), _) | (Outcome::Refused(_), true) = (&replaced.cancel, is_limited) {
            return self.cancel(term, canceled, attempt, tickets.0).await;
        }
        self.record_cancel(desk, &old, attempt, replaced.cancel).await;
        desk.wake_reconciler_on_failure(replaced.signal);
    }
}

fn without_key() -> Outcome {
    Outcome::NotSent(venue::NotSentReason(missing_key().to_string()))
}

impl AccountHandle {
    /// Records the latency of an order. One that was not sent has none.
    fn time_order(&self, began: Instant, outcome: &Outcome) {
        if !matches!(outcome, Outcome::NotSent(_)) {
            self.site.order_durations.record(began.elapsed());
        }
    }

    /// Wakes the reconciler after a failure, so that it asks about the order at once.
    fn wake_reconciler_on_failure(&self, signal: Signal) {
        if signal == Signal::Failing {
            self.wake();
        }
    }
}

/// Creates a report by the cluster itself on an order that it sent, or did not send.
pub(crate) fn cluster_report(order: &Order, fact: Fact) -> Report {
    Report::of(order, ReportSource::Venue, fact)
}

/// Returns the names by which the exchange knows an order. An exchange that was reset gives its ids to new orders, so an id
/// that may mean another order is left out.
pub(crate) fn order_ref(state: &State, order: &Order) -> OrderRef {
    names(state, order, !order.flags().forgotten)
}

/// Returns the names for a query. It keeps the id of a forgotten order, whose client order id an amendment may have changed:
/// the time of creation in the answer tells whether the id still means this order.
pub(crate) fn queried_ref(state: &State, order: &Order) -> OrderRef {
    names(state, order, !order.flags().forgotten || order.venue.venue_ms.is_some())
}

fn names(state: &State, order: &Order, trusts_id: bool) -> OrderRef {
    let client_order_id = state.client_order_id(order);
    let symbol = order.symbol().clone();
    let venue_order_id = order.venue_order_id().filter(|id| {
        let claims = state.orders().claiming(&(order.account().clone(), symbol.clone(), id.clone())).count();
        client_order_id.is_none() || (claims == 1 && trusts_id)
    });
    OrderRef { symbol, client_order_id, venue_order_id }
}

/// Awaits the answer to an order. If it is slow, the exchange is probed at once: an order times out too late to report a silent one.
async fn doubt_if_slow<T>(account: &AccountHandle, answer: impl Future<Output = T>) -> T {
    let mut answer = pin!(answer);
    if let Ok(answer) = timeout(ROUND_TRIP_MAX, &mut answer).await {
        return answer;
    }

    account.site.way.doubt();
    account.site.wake();
    answer.await
}
