//! Refusals of orders, with the time until a retry can succeed, or the quantity that would pass.
//!
//! `mod.rs` calls it when the log has refused or denied a new order. If the time cannot be read, the client gets the refusal
//! without it.

use std::time::Duration;

use domain::Outcome;
use domain::orders::id::OrderId;
use domain::orders::intent::Intent;
use domain::orders::reason::{Fault, Field, Limit, Mode, Reason};
use domain::trading::{ClosureCause, Total};
use tonic::Status;

use crate::order::Orders;
use crate::order::view::View;
use crate::refusal::{from_reasons, with_retry_time};

/// Returns the refusal for an order that does not exist.
pub(super) fn unknown_order() -> Status {
    from_reasons(&[Reason::Unknown(Field::Order)], None, false)
}

impl Orders {
    /// Returns the refusal of an order. `denied` is the id under which it is recorded. If a circuit breaker is open, the refusal
    /// says when it may let orders through.
    pub(super) async fn refused(
        &self,
        outcome: &Outcome,
        intent: &Intent,
        reasons: &[Reason],
        denied: Option<OrderId>,
    ) -> Status {
        let refused = from_reasons(reasons, denied, outcome.repeated);
        if !reasons.contains(&Reason::BreakerOpen) {
            return self.with_quantity(refused, outcome, intent, reasons).await;
        }
        let pause_ms = self
            .show(outcome, |view| view.state.trading().breaker_pause_ms(&intent.account, view.present.now))
            .await;
        match pause_ms {
            Ok(Some(pause_ms)) => with_retry_time(&refused, Duration::from_millis(pause_ms)),
            // The time is unknown: a person must act, or this node cannot read the state.
            _ => refused,
        }
    }

    /// Adds the greatest quantity that would pass, if every reason is about the position.
    async fn with_quantity(
        &self,
        refused: Status,
        outcome: &Outcome,
        intent: &Intent,
        reasons: &[Reason],
    ) -> Status {
        if reasons.iter().any(|reason| passing(reason, intent, Total::ZERO).is_none()) {
            return refused;
        }
        let most = |view: View<'_>| {
            let reducible = match view.state.trading().difference_stop(&intent.account) {
                Some((Mode::CancelOnly, _)) => Total::ZERO,
                _ => view.state.desk().reducible(intent, view.state.level()),
            };
            let most = reasons
                .iter()
                .filter_map(|reason| passing(reason, intent, reducible))
                .min()?
                .max(Total::ZERO);
            let step =
                view.state.trading().configuration.instrument_of(&intent.account, &intent.symbol)?.step;
            Some(Total::from(most.decimal().rounded_down_to(step)))
                .filter(|most| *most < intent.quantity.into())
        };
        let Ok(Some(most)) = self.show(outcome, most).await else { return refused };
        let hint = if most.is_zero() {
            "no quantity would pass".to_owned()
        } else {
            format!("a quantity of at most {most} would pass")
        };
        Status::with_details(
            refused.code(),
            format!("{}; {hint}", refused.message()),
            refused.details().to_vec().into(),
        )
    }
}

/// Returns the greatest quantity to which a reason would not apply; `None` if no quantity helps.
fn passing(reason: &Reason, intent: &Intent, reducible: Total) -> Option<Total> {
    match reason {
        Reason::Limit { limit: Limit::Position, allowed, found, .. } => {
            Some(Total::from(intent.quantity).minus((*found).into()).plus((*allowed).into()))
        }
        Reason::Invalid(Field::ReduceOnly, Fault::WouldNotReduce)
        | Reason::Mode(_, Mode::ReduceOnly)
        | Reason::Limit { limit: Limit::DailyLoss, .. } => Some(reducible),
        Reason::Closed(closure) if closure.cause == ClosureCause::Difference => Some(reducible),
        _ => None,
    }
}
