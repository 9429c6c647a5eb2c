//! Sends the amendments that the log has authorised, and records their outcomes.
//!
//! An amendment must never be sent twice. If its outcome is unknown, the reconciler queries the order, and
//! the terms in the answer decide.

use domain::Serial;
use domain::orders::amendment::{AmendOutcome, Amendment};
use domain::orders::id::OrderId;
use domain::orders::order::Order;
use domain::orders::report::{Fact, Rejection, Report, Text};
use domain::trading::breaker::venue_failures::Call;
use tokio::time::Instant;
use venue::{AmendRequest, Answer, Outcome};

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::in_flight::InFlightGuard;
use crate::sending::{cluster_report, not_sent_without_key, order_ref, probe_if_slow};

impl Controller {
    /// Sends an amendment, and records its outcome. `attempt` is the serial under which it was authorised.
    /// The guard marks it as in flight until the outcome is recorded.
    pub(crate) async fn amend(&self, term: u64, id: OrderId, attempt: Serial, _guard: InFlightGuard) {
        let Some(order) = self.order(id) else { return };
        let Some(request) = self.amend_request(&order, attempt) else { return };
        let Some(handle) = &self.account(order.account()) else {
            self.record(outcome_reports(&order, attempt, not_sent_without_key())).await;
            return;
        };

        let outcome = self.send_amendment(term, &order, &request, handle).await;
        let is_refused = matches!(outcome, Outcome::Refused(_));
        self.record(outcome_reports(&order, attempt, outcome)).await;

        // The usual cause of a refusal is that the order has left the book.
        if is_refused {
            handle.request_query(id);
        }
    }

    /// Returns the request of an order's last amendment, with the timestamp and the window of its
    /// authorisation; `None` unless that amendment is the one of `attempt`.
    fn amend_request(&self, order: &Order, attempt: Serial) -> Option<AmendRequest> {
        let amendment =
            order.amendment.as_ref().filter(|amendment| amendment.authorization.serial == attempt)?;
        Some(AmendRequest {
            order: order_ref(&self.0.replica.local(), order),
            serial: attempt,
            side: order.side()?,
            size: amendment.asked,
            reduce_only: order.intent()?.is_sent_reduce_only(),
            timestamp_ms: amendment.authorization.wall_ms,
            window_ms: amendment.authorization.window_ms,
        })
    }

    /// Sends an amendment. It counts like a new order, for the order count and for the circuit breaker.
    async fn send_amendment(
        &self,
        term: u64,
        order: &Order,
        request: &AmendRequest,
        handle: &AccountHandle,
    ) -> Outcome {
        // After a pause for the account's order count, one request goes first, and the others wait here.
        let _probe = handle.wait_for_order_probe().await;
        // The adapter calls the gate right before the first byte leaves.
        let gate = || self.check_before_amending(term, order, handle);

        let began = Instant::now();
        let Answer { outcome, signal } = probe_if_slow(handle, handle.adapter.amend(request, &gate)).await;
        handle.time_order(began, &outcome);
        self.record_health(handle, Call::Order, signal);
        outcome
    }
}

/// Returns the reports for the outcome of an amendment's request.
fn outcome_reports(order: &Order, attempt: Serial, outcome: Outcome) -> Vec<Report> {
    let outcome = match outcome {
        Outcome::Accepted(reports) => return reports,
        Outcome::NotSent(reason) => AmendOutcome::NotApplied(Text::new(&format!("not sent: {}", reason.0))),
        Outcome::Refused(Rejection { code, message }) => {
            AmendOutcome::NotApplied(Text::new(&format!("{code}: {message}")))
        }
        Outcome::Unknown(cause) => {
            tracing::warn!(order = %order.id, %cause, "unknown whether the exchange has amended the order; asking the exchange");
            AmendOutcome::Unknown
        }
    };
    vec![cluster_report(order, Fact::Amend { amendment: attempt, outcome })]
}

/// Returns the report that resolves an amendment in doubt, given the reports that a query has found; `None`
/// while it can still be applied. `is_final` means that the query began after the amendment's window and the
/// lag of the exchange's queries, so its answer is certain.
pub(crate) fn resolving_report(
    order: &Order,
    amendment: &Amendment,
    found: &[Report],
    is_final: bool,
) -> Option<Report> {
    let fact = |outcome| Fact::Amend { amendment: amendment.authorization.serial, outcome };

    // A lagging query can show the same terms from an earlier amendment, so before the end only a later
    // change counts.
    let applied = found.iter().find(|report| {
        let has_asked_terms = report.terms.as_ref().is_some_and(|terms| {
            terms.quantity == Some(amendment.asked.quantity) && terms.price == Some(amendment.asked.price)
        });
        let is_later_change =
            report.venue_ms >= order.venue.venue_ms.max(Some(amendment.authorization.wall_ms));
        has_asked_terms && (is_final || is_later_change)
    });

    match applied {
        Some(status) => Some(Report { fact: fact(AmendOutcome::Applied), ..status.clone() }),
        None if is_final => {
            let reason = Text::new("the exchange does not show the new terms after the window");
            Some(cluster_report(order, fact(AmendOutcome::NotApplied(reason))))
        }
        None => None,
    }
}
