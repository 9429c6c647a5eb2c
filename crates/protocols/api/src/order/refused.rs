//! Refusals of orders, with the time until a retry can succeed, the quantity that would pass, and the causes
//! behind a limit.
//!
//! It runs after the log has refused or denied a new order. If the time cannot be read, the client gets the
//! refusal without it.

use std::time::Duration;

use domain::desk::status::{self, Advice};
use domain::orders::id::OrderId;
use domain::orders::intent::Intent;
use domain::orders::reason::{Fault, Field, Limit, Mode, Reason};
use domain::trading::{BlockCause, Market, Total};
use domain::{LeaseName, Outcome, Token};
use tonic::Status;

use crate::call::has_applied;
use crate::keys::wrong_database_hint;
use crate::order::Orders;
use crate::order::view::View;
use crate::refusal::{from_reasons, with_hints, with_retry_time};
use crate::risk::stops;

/// Returns the refusal for an order that does not exist.
pub(super) fn unknown_order() -> Status {
    from_reasons(&[Reason::Unknown(Field::Order)], None, false)
}

impl Orders {
    /// Returns the refusal of an order, with what the trader can do about it. `replaced` is the order that it
    /// was to replace, and `denied` the id under which it is recorded.
    pub(super) async fn refused(
        &self,
        outcome: &Outcome,
        (intent, replaced): (&Intent, Option<OrderId>),
        reasons: &[Reason],
        denied: Option<OrderId>,
    ) -> Status {
        let refused = from_reasons(reasons, denied, outcome.repeated);
        let refused = self.with_database(refused, reasons, &intent.lease, intent.token).await;
        if reasons.contains(&Reason::BreakerOpen) {
            return self.with_breaker_pause(refused, outcome, intent).await;
        }

        // Only a node that has applied the refusal can explain it, and a fenced bot must not wait for that.
        // `spares_exits` marks the controls that the order might have passed as an exit.
        let has_explanation = |reason: &Reason| reason.spares_exits() || *reason == Reason::NoReferencePrice;
        if !reasons.iter().any(has_explanation) {
            return refused;
        }

        let explain = |view: View<'_>| {
            let describe = |advice: Advice| match &advice {
                Advice::GiveCoins(position) => {
                    stops::restored_coins(view.state, position).unwrap_or_else(|| advice.to_string())
                }
                _ => advice.to_string(),
            };
            let advice =
                status::advice(view.state.desk(), intent, replaced, reasons).into_iter().map(describe);
            let is_by_quantity = replaced.is_none() && !intent.is_by_amount();
            let quantity = if is_by_quantity { passing_quantity(view, intent, reasons) } else { None };
            quantity.into_iter().chain(advice).collect::<Vec<_>>()
        };
        let hints = self.read_after_write(outcome, explain).await.unwrap_or_default();
        with_hints(&refused, &hints)
    }

    /// Adds the database to a refusal for the lease, if the token is that of a lease outside database 0.
    pub(super) async fn with_database(
        &self,
        refused: Status,
        reasons: &[Reason],
        lease: &LeaseName,
        token: Token,
    ) -> Status {
        if !reasons.iter().any(|reason| matches!(reason, Reason::LeaseFree | Reason::Fenced { .. })) {
            return refused;
        }

        // A follower may not have applied the grant yet. A fenced bot's token is old, so it does not wait
        // here.
        has_applied(&self.replica, token.serial()).await;
        match wrong_database_hint(&self.replica.local(), lease, token) {
            Some(hint) => with_hints(&refused, &[hint]),
            None => refused,
        }
    }

    /// Adds the time until an open circuit breaker may let orders through.
    async fn with_breaker_pause(&self, refused: Status, outcome: &Outcome, intent: &Intent) -> Status {
        let pause_ms = self
            .read_after_write(outcome, |view| {
                view.state.trading().breaker_pause_ms(&intent.account, view.present.now)
            })
            .await;
        match pause_ms {
            Ok(Some(pause_ms)) => with_retry_time(&refused, Duration::from_millis(pause_ms)),
            // The time is unknown: a person must act, or this node cannot read the state.
            _ => refused,
        }
    }
}

/// Returns a hint at the greatest quantity that would pass, if every reason is about the position.
fn passing_quantity(view: View<'_>, intent: &Intent, reasons: &[Reason]) -> Option<String> {
    let trading = view.state.trading();

    // The greatest quantity with which this order would count as an exit.
    let reducible = match trading.difference_halt(&intent.account, view.state.level()) {
        // An unexplained difference from the exchange has stopped the account, exits included.
        Some((Mode::CancelOnly, _)) => Total::ZERO,
        // On futures the flags of an order make it reducing, never its quantity.
        _ if trading.configuration.market_of(&intent.account) == Market::Linear => Total::ZERO,
        _ => view.state.desk().risk().reducible(intent),
    };

    // The quantity must pass every reason, and be a multiple of the symbol's step.
    let bounds: Option<Vec<Total>> =
        reasons.iter().map(|reason| passing(reason, intent, reducible)).collect();
    let most = bounds?.into_iter().min()?.max(Total::ZERO);
    let step = trading.configuration.instrument_of(&intent.account, &intent.symbol)?.step;
    let most = Total::from(most.decimal().rounded_down_to(step));

    if most >= intent.quantity.into() {
        None
    } else if most.is_zero() {
        Some("no quantity would pass".to_owned())
    } else {
        Some(format!("a quantity of at most {most} would pass"))
    }
}

/// Returns the greatest quantity to which a reason would not apply; `None` if no quantity helps.
fn passing(reason: &Reason, intent: &Intent, reducible: Total) -> Option<Total> {
    match reason {
        Reason::Limit { limit: Limit::Position, allowed, found, .. } => {
            // The order must shrink by as much as the position would exceed its limit.
            Some(Total::from(intent.quantity).minus((*found).into()).plus((*allowed).into()))
        }
        Reason::LongOnly { sellable, .. } => Some((*sellable).into()),
        // These reasons and the next let only an exit pass.
        Reason::Invalid(Field::ReduceOnly, Fault::WouldNotReduce)
        | Reason::Mode(_, Mode::ReduceOnly)
        | Reason::Limit { limit: Limit::DailyLoss, .. } => Some(reducible),
        Reason::Closed(block) if block.cause == BlockCause::Difference => Some(reducible),
        _ => None,
    }
}
