//! The circuit breaker of an exchange: derives the exchange's health from its answers, and records each
//! change of phase.
//!
//! A change that holds requests back takes effect on this node at once, and on every node as soon as the log
//! has it. The breaker closes only through the log.
//!
//! The adapter asks here before each request and reports each answer, so a rate limit or a ban is logged
//! whichever request of whichever node meets it. Failures count only at the leader, and only after the
//! retries of a query. A change that could not be logged is proposed again every 100 ms.
//!
//! The exchange's wallet has rate limits of its own. Its pause holds back only reads of the wallet, and is
//! not logged.
//!
//! `Throttled` follows a rate limit or a firewall's refusal, `Banned` a ban of the address, and `Open` a
//! series of failures. `HalfOpen` lets a few *trial* orders pass.

use std::time::Duration;

use consensus::{ProposeError, Replica};
use domain::limits::NOTE_TEXT_BYTES_MAX;
use domain::trading::breaker::venue_failures::{Call, VenueCallResult, VenueFailures};
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::{Breaker, BreakerTransition, Phase};
use domain::{Action, Answer, Audit, LogTime, Outcome, Serial, VenueId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use venue::{NotSentReason, Purpose, Signal};

use crate::account::AccountHandle;
use crate::cancel_probe::CancelProbe;
use crate::controller::Controller;
use crate::limits::{PROPOSE_PAUSE, ROUND_PAUSE};

pub(crate) struct CircuitBreaker {
    replica: Replica,
    venue: VenueId,
    observations: Mutex<Observations>,
    pub(crate) cancels: CancelProbe,
    wake: Notify,
}

/// Observations of an exchange since the log last changed its breaker.
#[derive(Default)]
struct Observations {
    failures: VenueFailures,
    /// The cause of the last failure or refused key.
    cause: String,
    /// A change of the breaker that is not in the log yet.
    pending: Option<Pending>,
    /// End of the pause that the wallet has demanded.
    wallet_paused_until: Option<Instant>,
}

#[derive(Clone, Debug, PartialEq)]
struct Pending {
    /// Serial of the breaker's last change, on which this one is based.
    expected: Serial,
    transition: BreakerTransition,
    /// End of the new phase's pause.
    until: Instant,
    reason: String,
}

impl Controller {
    /// Counts the result of a call for the health of its account and its exchange.
    pub(crate) fn record_health(&self, handle: &AccountHandle, call: Call, signal: Signal) {
        let exchange = handle.exchange();

        // A signal has no text. The adapter has passed the exchange's message to `observe` already.
        let cause = exchange.breaker.last_cause();
        handle.observe(signal, &cause);
        if call == Call::Order {
            handle.end_order_probe(signal);
            handle.count_late_order(signal);
        }

        let result = match signal {
            // `None` says nothing about the exchange. The others are pauses, which the adapter has passed to
            // `observe` already.
            Signal::None | Signal::Throttled(_) | Signal::Blocked(_) | Signal::Banned(_) => return,
            Signal::Failing => {
                // A short outage fails the queries of all accounts at once. The probes judge it, and end it
                // without a pause, so only the first failed query counts.
                let was_in_doubt = exchange.reachability.doubt();
                if was_in_doubt && call == Call::Query {
                    return;
                }
                VenueCallResult::Failed
            }
            // An overloaded exchange still takes cancels and reducing orders, which an open breaker would
            // hold back.
            Signal::Overloaded => VenueCallResult::Answered,
            // A refused key blocks only its account.
            Signal::Healthy | Signal::ClockWrong | Signal::OrderCount(_) | Signal::Unauthorized => {
                VenueCallResult::Answered
            }
        };
        exchange.breaker.count(call, result);
    }
}

impl venue::Breaker for CircuitBreaker {
    /// Rejects a request that the present phase, or a pause of the wallet, holds back. The adapter calls it
    /// before each request.
    fn admit(&self, purpose: Purpose) -> Result<(), NotSentReason> {
        if purpose == Purpose::Wallet && self.observations.lock().wallet_paused_until > Some(Instant::now()) {
            return Err(NotSentReason(format!(
                "the wallet of {} has demanded a pause; retry later",
                self.venue
            )));
        }

        let holding =
            self.find_phase(|phase, has_pause_ended| self.holds_back(phase, has_pause_ended, purpose));
        let Some((phase, reason)) = holding else { return Ok(()) };
        Err(NotSentReason(format!("the circuit breaker of {} is {}: {reason}", self.venue, phase.as_str())))
    }

    /// Begins the pause that an answer demands, or keeps the cause of a failure. The adapter calls it after
    /// each request.
    fn observe(&self, purpose: Purpose, signal: Signal, cause: &str) {
        match signal {
            Signal::Banned(duration) => self.pause(Phase::Banned, duration, cause),
            Signal::Throttled(duration) | Signal::Blocked(duration) if purpose == Purpose::Wallet => {
                self.observations.lock().wallet_paused_until = Some(Instant::now() + duration);
            }
            // Any other result of the wallet says nothing about trading.
            _ if purpose == Purpose::Wallet => {}
            // The firewall may be this node's own. Its probes then report the node, and the others go on.
            Signal::Blocked(_) if purpose == Purpose::Probe || !self.leads() => {}
            Signal::Throttled(duration) | Signal::Blocked(duration) => {
                self.pause(Phase::Throttled, duration, cause)
            }
            Signal::Failing | Signal::Unauthorized => cause.clone_into(&mut self.observations.lock().cause),
            Signal::Healthy
            | Signal::Overloaded
            | Signal::ClockWrong
            | Signal::OrderCount(_)
            | Signal::None => {}
        }

        // In a pause, the answer to one cancel decides whether the others may follow.
        if purpose == Purpose::Cancel && self.is_throttled() {
            self.cancels.observe(signal);
        }
    }
}

impl CircuitBreaker {
    pub(crate) fn new(replica: Replica, venue: VenueId) -> Self {
        Self {
            replica,
            venue,
            observations: Mutex::default(),
            cancels: CancelProbe::default(),
            wake: Notify::new(),
        }
    }

    /// Logs the changes of the breaker, and ends the phases that end by themselves, for the life of the node.
    pub(crate) async fn run(&self) {
        loop {
            if self.leads() {
                self.decide("its time has passed", VenueFailures::due);
                self.decide("the trial orders have left no result", VenueFailures::repeat_trials);
            }
            if !self.is_throttled() {
                self.cancels.reset();
            }

            let is_up_to_date = self.log_pending().await;
            if is_up_to_date {
                let _ = timeout(ROUND_PAUSE, self.wake.notified()).await;
            } else {
                tokio::time::sleep(PROPOSE_PAUSE).await;
            }
        }
    }

    /// Returns whether a phase holds back a request with this purpose.
    fn holds_back(&self, phase: Phase, has_pause_ended: bool, purpose: Purpose) -> bool {
        match (phase, purpose) {
            (Phase::Closed | Phase::HalfOpen, _) => false,
            (Phase::Open, _) => purpose == Purpose::Order,
            (Phase::Unauthorized, _) => matches!(purpose, Purpose::Order | Purpose::Exit),
            // The exchange may take cancels in a pause, so they wait only after it has refused one.
            (Phase::Throttled, Purpose::Cancel) => !has_pause_ended && self.cancels.is_backing_off(),
            (Phase::Throttled, _) | (Phase::Banned, Purpose::Probe | Purpose::Cancel) => !has_pause_ended,
            // Each request lengthens a ban, so the others wait until an answered probe has ended the phase.
            (Phase::Banned, _) => true,
        }
    }

    pub(crate) fn is_throttled(&self) -> bool {
        self.find_phase(|phase, has_pause_ended| phase == Phase::Throttled && !has_pause_ended).is_some()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.find_phase(|phase, _| phase == Phase::Open).is_some()
    }

    /// Returns whether an answered probe would end the phase.
    pub(crate) fn awaits_probe(&self) -> bool {
        let (now, breaker) = self.logged();
        breaker.is_some_and(|breaker| breaker.awaits_probe(now))
    }

    /// Returns whether this node leads, and answered test orders would begin an early trial. An operator's
    /// trip is not probed.
    pub(crate) fn awaits_test_orders(&self) -> bool {
        let (now, breaker) = self.logged();
        let is_tripped =
            self.replica.local().trading().controls().switches().breakers.contains_key(&self.venue);
        let allows_trial = |breaker| self.observations.lock().failures.allows_early_trial(now, &breaker);
        self.leads() && !is_tripped && breaker.is_some_and(allows_trial)
    }

    /// Changes the phase if `rule` returns a transition for the log time and the logged breaker. The change
    /// is pending until [`Self::run`] has logged it.
    pub(crate) fn decide(
        &self,
        reason: &str,
        rule: impl FnOnce(&mut VenueFailures, LogTime, Option<&Breaker>) -> Option<BreakerTransition>,
    ) {
        let (now, breaker) = self.logged();
        let mut observations = self.observations.lock();
        let Some(transition) = rule(&mut observations.failures, now, breaker.as_ref()) else { return };

        observations.hold(Pending {
            expected: last_change(breaker.as_ref()),
            transition,
            until: Instant::now() + Duration::from_millis(transition.pause_ms),
            reason: reason[..reason.floor_char_boundary(NOTE_TEXT_BYTES_MAX)].to_owned(),
        });
        self.wake.notify_one();
    }

    /// Begins a pause that the exchange has demanded.
    fn pause(&self, phase: Phase, duration: Duration, cause: &str) {
        self.decide(cause, |failures, now, breaker| failures.pause(now, phase, millis(duration), breaker));
    }

    /// Counts the result of a call at the leader, which can open or close the breaker.
    fn count(&self, call: Call, result: VenueCallResult) {
        if !self.leads() {
            return;
        }

        let cause = (result != VenueCallResult::Answered).then(|| self.last_cause());
        let reason = cause.as_deref().unwrap_or("orders were answered");
        self.decide(reason, |failures, now, breaker| failures.record(now, call, result, breaker));
    }

    fn last_cause(&self) -> String {
        self.observations.lock().cause.clone()
    }

    /// Returns the pending or else the logged phase, with its reason, if `accepts` is true for it. `accepts`
    /// gets a phase, and whether its pause has ended.
    fn find_phase(&self, accepts: impl Fn(Phase, bool) -> bool) -> Option<(Phase, String)> {
        // The pending change is read first: it is removed only after the log has it.
        let pending = self.observations.lock().pending.clone();
        if let Some(pending) = pending
            && accepts(pending.transition.phase, pending.until <= Instant::now())
        {
            return Some((pending.transition.phase, pending.reason));
        }

        let (now, breaker) = self.logged();
        let breaker = breaker?;
        accepts(breaker.phase, breaker.until <= now).then_some((breaker.phase, breaker.note.reason))
    }

    /// Returns the log time, and the breaker in the log; `None` if it has none for this venue.
    fn logged(&self) -> (LogTime, Option<Breaker>) {
        let timestamp = self.replica.stamp();
        let state = self.replica.local();
        // Only a leader has a running log time. Any other node takes that of its state.
        let now = match timestamp {
            Some(timestamp) => timestamp.time,
            None => state.now(),
        };
        (now, state.trading().controls().breaker(&self.venue).cloned())
    }

    fn leads(&self) -> bool {
        self.replica.stamp().is_some()
    }

    /// Proposes the pending change once. Returns whether the log has everything that this node knows of the
    /// breaker.
    async fn log_pending(&self) -> bool {
        let Some(pending) = self.observations.lock().pending.clone() else { return true };
        let result = self.replica.propose(vec![self.action_for(&pending)]).await.pop();

        // A change is *stale* if another has reached the log since it was decided.
        let retry = match result {
            Some(Ok(outcome)) if !is_stale(&outcome) => None,
            // A pause of the exchange holds whatever else was decided, and also if the log cannot take it.
            _ if pending.demanded_pause().is_some() => self.rebase_pause(&pending),
            // Any other change is dropped if it is stale, or if a retry would fail too.
            Some(Ok(_) | Err(ProposeError::LevelTooLow { .. } | ProposeError::OutOfService)) | None => None,
            Some(Err(_)) => self.leads().then(|| pending.clone()),
        };
        self.observations.lock().end_proposal(&pending, retry)
    }

    /// Returns the action that logs a pending change, with the rest of its pause.
    fn action_for(&self, pending: &Pending) -> Action {
        let phase = pending.transition.phase.as_str();
        let audit = Box::new(Audit {
            wall_ms: self.replica.wall_ms(),
            actor: format!("node {}", self.replica.node()),
            action: format!("breaker {phase}"),
            subject: self.venue.to_string(),
            reason: pending.reason.clone(),
        });

        Action::Trading(Box::new(TradingAction::TurnBreaker {
            venue: self.venue.clone(),
            expected: pending.expected,
            turn: BreakerTransition { pause_ms: pending.left_ms(), ..pending.transition },
            audit,
        }))
    }

    /// Decides the rest of a pause anew, from the breaker that the log has now; `None` if that needs no
    /// change.
    fn rebase_pause(&self, pending: &Pending) -> Option<Pending> {
        let (now, breaker) = self.logged();
        let phase = pending.transition.phase;
        let transition =
            self.observations.lock().failures.pause(now, phase, pending.left_ms(), breaker.as_ref())?;
        Some(Pending { expected: last_change(breaker.as_ref()), transition, ..pending.clone() })
    }
}

impl Observations {
    /// Keeps a change until it is in the log. Only a stricter pause replaces a change that is not there yet.
    fn hold(&mut self, new: Pending) {
        // A change that is no demanded pause gives `None`, which sorts before every pause.
        if self.pending.as_ref().is_none_or(|held| new.demanded_pause() > held.demanded_pause()) {
            self.pending = Some(new);
        }
    }

    /// Replaces the proposed change with `retry`, unless a stricter one has replaced it. Returns whether
    /// nothing is left to record.
    fn end_proposal(&mut self, proposed: &Pending, retry: Option<Pending>) -> bool {
        if self.pending.as_ref() == Some(proposed) {
            self.pending = retry;
        }
        self.pending.is_none()
    }
}

impl Pending {
    /// Returns the pause that the exchange has demanded, if this is one. A stricter pause is greater: a ban
    /// before a rate limit, and then the later end.
    fn demanded_pause(&self) -> Option<(Phase, Instant)> {
        let phase = self.transition.phase;
        matches!(phase, Phase::Throttled | Phase::Banned).then_some((phase, self.until))
    }

    fn left_ms(&self) -> u64 {
        millis(self.until.saturating_duration_since(Instant::now()))
    }
}

/// Returns the serial of a logged breaker's last change; 0 if there is none.
fn last_change(breaker: Option<&Breaker>) -> Serial {
    breaker.map_or(Serial(0), |breaker| breaker.note.serial)
}

/// Returns whether the log refused a change because the breaker had changed since it was decided.
fn is_stale(outcome: &Outcome) -> bool {
    matches!(&outcome.answer, Answer::Trading(answer) if **answer == TradingAnswer::Stale)
}

/// Rounds up, so that no pause ends early.
fn millis(pause: Duration) -> u64 {
    pause.as_micros().div_ceil(1_000) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stricter_pause_replaces_pending_change() {
        let change = |(phase, pause_ms)| Pending {
            expected: Serial(0),
            transition: BreakerTransition { phase, pause_ms, openings: 1 },
            until: Instant::now() + Duration::from_millis(pause_ms),
            reason: String::new(),
        };
        let rising =
            [(Phase::Open, 300_000), (Phase::Throttled, 1), (Phase::Throttled, 60_000), (Phase::Banned, 1)];
        for pair in rising.map(change).windows(2) {
            let milder = &pair[0];
            let stricter = &pair[1];
            let mut observations = Observations::default();
            for change in [milder, stricter, milder] {
                observations.hold(change.clone());
            }

            // `end_proposal` returns whether nothing is pending: the stricter change stays until its own
            // proposal ends.
            assert!(!observations.end_proposal(milder, None));
            assert!(observations.end_proposal(stricter, None));
        }
    }
}
