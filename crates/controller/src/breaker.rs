//! The circuit breaker of an exchange: derives the exchange's health from its answers, and records each change of
//! phase.
//!
//! A change that holds requests back takes effect on this node at once, and on every node as soon as the log has it. The
//! breaker closes only through the log.
//!
//! The adapter asks here before each request and reports each answer, so a rate limit or a ban is logged whichever
//! request of whichever node meets it. Failures count only at the leader, and only after the retries of a query. A change
//! that could not be logged is proposed again every 100 ms.

use std::time::Duration;

use consensus::{ProposeError, Replica};
use domain::limits::NOTE_TEXT_BYTES_MAX;
use domain::trading::breaker::venue_failures::{Call, VenueCallResult, VenueFailures};
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::{Breaker, BreakerTransition, Phase};
use domain::{Action, Answer, Audit, LogTime, Serial, VenueId, level};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
pub(crate) use venue::Purpose;
use venue::{Breaker as _, NotSentReason, Signal};

use crate::account::AccountHandle;
use crate::cancel_probe::CancelProbe;
use crate::controller::Controller;
use crate::limits::{PROPOSE_PAUSE, ROUND_PAUSE};
use crate::shared_exchange::SharedExchange;

pub(crate) struct CircuitBreaker {
    replica: Replica,
    venue: VenueId,
    seen: Mutex<Observations>,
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
}

#[derive(Clone, Debug, PartialEq)]
struct Pending {
    /// Serial of the breaker's last change, on which this one is based.
    expected: Serial,
    turn: BreakerTransition,
    until: Instant,
    reason: String,
}

impl Controller {
    /// Rejects a request that the exchange does not want now. Has no side effects.
    pub(crate) fn admit(&self, site: &SharedExchange, purpose: Purpose) -> Result<(), NotSentReason> {
        site.breaker.admit(purpose)
    }

    /// Counts the result of a call for the health of its account and its exchange.
    pub(crate) fn record_health(&self, desk: &AccountHandle, call: Call, signal: Signal) {
        let site = &desk.site;
        let feature_level = self.0.replica.local().level();
        let closes_alone = feature_level >= level::BLOCKS;
        let cause = site.breaker.seen.lock().cause.clone();
        desk.observe(signal, &cause);
        if call == Call::Order && feature_level >= level::TRADING_STOPS {
            desk.count_late_order(signal);
        }

        let is_refused = |id| self.0.accounts[id].faults.lock().key.is_some();
        let has_no_key_left = !closes_alone && site.accounts.iter().all(is_refused);
        let seen = match signal {
            // The adapter has reported a pause already.
            Signal::None | Signal::Throttled(_) | Signal::Blocked(_) | Signal::Banned(_) => return,
            Signal::Failing => {
                // A short outage fails the queries of all accounts at once. The probes judge it, and end it without a pause.
                if site.way.doubt() && call == Call::Question {
                    return;
                }
                VenueCallResult::Failed
            }
            Signal::Unauthorized if has_no_key_left => VenueCallResult::Unauthorized,
            Signal::Healthy | Signal::ClockWrong | Signal::OrderCount(_) | Signal::Unauthorized => {
                VenueCallResult::Well
            }
        };
        site.breaker.count(call, seen);
    }
}

impl venue::Breaker for CircuitBreaker {
    fn admit(&self, purpose: Purpose) -> Result<(), NotSentReason> {
        let holds_back = |phase, is_over: bool| match (phase, purpose) {
            (Phase::Closed | Phase::HalfOpen, _) => false,
            (Phase::Open | Phase::Unauthorized, _) => purpose == Purpose::Order,
            (Phase::Throttled, Purpose::Cancel) => !is_over && self.cancels.backs_off(),
            (Phase::Throttled, _) | (Phase::Banned, Purpose::Probe | Purpose::Cancel) => !is_over,
            (Phase::Banned, _) => true,
        };
        self.find_phase(holds_back).map_or(Ok(()), |(phase, reason)| {
            Err(NotSentReason(format!(
                "the circuit breaker of {} is {}: {reason}",
                self.venue,
                phase.as_str()
            )))
        })
    }

    fn observe(&self, purpose: Purpose, signal: Signal, cause: &str) {
        let pause = |phase, pause| {
            self.decide(cause, |failures, now, breaker| failures.pause(now, phase, millis(pause), breaker));
        };
        match signal {
            Signal::Banned(time) => pause(Phase::Banned, time),
            // The firewall may be this node's own. `reachability.rs` then reports the node, and the others go on.
            Signal::Blocked(_) if purpose == Purpose::Probe || !self.leads() => {}
            Signal::Throttled(time) | Signal::Blocked(time) => pause(Phase::Throttled, time),
            Signal::Failing | Signal::Unauthorized => cause.clone_into(&mut self.seen.lock().cause),
            Signal::Healthy | Signal::ClockWrong | Signal::OrderCount(_) | Signal::None => {}
        }
        if purpose == Purpose::Cancel && self.is_throttled() {
            self.cancels.observe(signal);
        }
    }
}

impl CircuitBreaker {
    pub(crate) fn new(replica: Replica, venue: VenueId) -> Self {
        Self { replica, venue, seen: Mutex::default(), cancels: CancelProbe::default(), wake: Notify::new() }
    }

    /// Logs the changes of the breaker, and ends the phases that end by themselves, for the life of the node.
    pub(crate) async fn run(&self) {
        loop {
            if self.leads() {
                self.decide("its time has passed", VenueFailures::due);
            }
            if !self.is_throttled() {
                self.cancels.reset();
            }
            if self.log_turn().await {
                let _ = timeout(ROUND_PAUSE, self.wake.notified()).await;
            } else {
                tokio::time::sleep(PROPOSE_PAUSE).await;
            }
        }
    }

    pub(crate) fn is_throttled(&self) -> bool {
        self.find_phase(|phase, is_over| phase == Phase::Throttled && !is_over).is_some()
    }

    /// Returns whether an answered probe would end the phase.
    pub(crate) fn awaits_probe(&self) -> bool {
        let (now, breaker) = self.logged();
        breaker.is_some_and(|breaker| breaker.awaits_probe(now))
    }

    /// Changes the phase if `decide` returns a change for the log time and the logged breaker.
    pub(crate) fn decide(
        &self,
        reason: &str,
        decide: impl FnOnce(&mut VenueFailures, LogTime, Option<&Breaker>) -> Option<BreakerTransition>,
    ) {
        let (now, breaker) = self.logged();
        let mut seen = self.seen.lock();
        let Some(turn) = decide(&mut seen.failures, now, breaker.as_ref()) else { return };
        seen.hold(Pending {
            expected: breaker.map_or(Serial(0), |breaker| breaker.note.serial),
            turn,
            until: Instant::now() + Duration::from_millis(turn.pause_ms),
            reason: reason[..reason.floor_char_boundary(NOTE_TEXT_BYTES_MAX)].to_owned(),
        });
        self.wake.notify_one();
    }

    fn count(&self, call: Call, result: VenueCallResult) {
        if !self.leads() {
            return;
        }
        let cause = (result != VenueCallResult::Well).then(|| self.seen.lock().cause.clone());
        let reason = cause.as_deref().unwrap_or("the trial orders were answered");
        self.decide(reason, |failures, now, breaker| failures.record(now, call, result, breaker));
    }

    pub(crate) fn is_open(&self) -> bool {
        self.find_phase(|phase, _| phase == Phase::Open).is_some()
    }

    /// Returns the pending or the logged phase with its reason, if `is_meant` accepts it and whether its pause is over.
    fn find_phase(&self, is_meant: impl Fn(Phase, bool) -> bool) -> Option<(Phase, String)> {
        // The pending change is read first: it is removed only after the log has it.
        let pending = self.seen.lock().pending.clone();
        if let Some(pending) = pending.filter(|it| is_meant(it.turn.phase, it.until <= Instant::now())) {
            return Some((pending.turn.phase, pending.reason));
        }
        let (now, breaker) = self.logged();
        breaker.filter(|it| is_meant(it.phase, it.until <= now)).map(|it| (it.phase, it.note.reason))
    }

    fn logged(&self) -> (LogTime, Option<Breaker>) {
        let stamp = self.replica.stamp();
        let state = self.replica.local();
        (
            stamp.map_or_else(|| state.now(), |stamp| stamp.time),
            state.trading().breakers.get(&self.venue).cloned(),
        )
    }

    fn leads(&self) -> bool {
        self.replica.stamp().is_some()
    }

    /// Records the pending change. Returns whether the log has everything that this node knows of the breaker.
    async fn log_turn(&self) -> bool {
        let Some(pending) = self.seen.lock().pending.clone() else { return true };
        let Pending { expected, turn, until, reason } = pending.clone();
        let left_ms = || millis(until.saturating_duration_since(Instant::now()));
        let phase = turn.phase.as_str();
        let audit = Box::new(Audit {
            wall_ms: self.replica.wall_ms(),
            actor: format!("node {}", self.replica.node()),
            action: format!("breaker {phase}"),
            subject: self.venue.to_string(),
            reason: reason.clone(),
        });
        let turn = BreakerTransition { pause_ms: left_ms(), ..turn };
        let turned = TradingAction::TurnBreaker { venue: self.venue.clone(), expected, turn, audit };
        let result = self.replica.propose(vec![Action::Trading(Box::new(turned))]).await.pop();
        let is_stale =
            |answer: &Answer| matches!(answer, Answer::Trading(it) if **it == TradingAnswer::Stale);
        let next = match result {
            Some(Ok(outcome)) if !is_stale(&outcome.answer) => None,
            // A pause of the exchange holds whatever else was decided, and also if the log cannot take it.
            _ if pending.pause().is_some() => {
                let (now, breaker) = self.logged();
                let turn = self.seen.lock().failures.pause(now, turn.phase, left_ms(), breaker.as_ref());
                let expected = breaker.map_or(Serial(0), |breaker| breaker.note.serial);
                turn.map(|turn| Pending { expected, turn, until, reason })
            }
            Some(Ok(_) | Err(ProposeError::LevelTooLow { .. } | ProposeError::OutOfService)) | None => None,
            Some(Err(_)) => self.leads().then(|| pending.clone()),
        };
        self.seen.lock().settle(&pending, next)
    }
}

impl Observations {
    /// Keeps a change until it is in the log. Only a stricter pause replaces a change that is not there yet.
    fn hold(&mut self, new: Pending) {
        if self.pending.as_ref().is_none_or(|held| new.pause() > held.pause()) {
            self.pending = Some(new);
        }
    }

    /// Replaces the proposed change with `next`, unless a stricter one has replaced it. Returns whether nothing is left
    /// to record.
    fn settle(&mut self, proposed: &Pending, next: Option<Pending>) -> bool {
        if self.pending.as_ref() == Some(proposed) {
            self.pending = next;
        }
        self.pending.is_none()
    }
}

impl Pending {
    /// Returns the pause that the exchange has demanded, if this is one. A stricter pause is greater.
    fn pause(&self) -> Option<(Phase, Instant)> {
        matches!(self.turn.phase, Phase::Throttled | Phase::Banned).then_some((self.turn.phase, self.until))
    }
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
            turn: BreakerTransition { phase, pause_ms, openings: 1 },
            until: Instant::now() + Duration::from_millis(pause_ms),
            reason: String::new(),
        };
        let rising =
            [(Phase::Open, 300_000), (Phase::Throttled, 1), (Phase::Throttled, 60_000), (Phase::Banned, 1)];
        for pair in rising.map(change).windows(2) {
            let (milder, stricter) = (&pair[0], &pair[1]);
            let mut seen = Observations::default();
            [milder, stricter, milder].into_iter().for_each(|it| seen.hold(it.clone()));
            assert!(!seen.settle(milder, None));
            assert!(seen.settle(stricter, None));
        }
    }
}
