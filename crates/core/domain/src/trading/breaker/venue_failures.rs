//! Failure counter of a circuit breaker: counts the answers of a venue and decides when the breaker changes
//! its phase.
//!
//! Example: five failures in a row open the breaker, and so does a failure rate of 50 % over at least ten
//! calls of one kind in 30 s.
//!
//! Only an order can prove that orders work again, and each failed one has an unknown outcome, so their
//! pauses grow. Cancels and queries are still sent while the breaker is open. Their failures are an *outage*,
//! which ends soon after they are answered again.
//!
//! The counter never changes the breaker itself. Each method takes the breaker's state in the log, where
//! `None` is a closed breaker without a record, and returns the transition that the caller must log. The
//! counts are not in the log: a new leader begins at zero.
//!
//! *Trial orders* are the few that a half-open breaker lets pass.

use std::collections::VecDeque;

use crate::LogTime;
use crate::limits::{
    BREAKER_CALLS_MIN, BREAKER_FAILED_PERCENT, BREAKER_FAILURES_IN_A_ROW, BREAKER_PAUSE_MS,
    BREAKER_PAUSE_MS_MAX, BREAKER_RECOVERY_MS, BREAKER_STABLE_MS, BREAKER_WINDOW_MS, EARLY_TRIAL_INTERVAL_MS,
    TRIAL_ANSWER_MS_MAX, TRIAL_MS_MAX, TRIAL_ORDERS,
};
use crate::trading::breaker::{Breaker, BreakerTransition, Phase, RETRY_AFTER_MS_MIN};

/// Opens the breaker for an outage. Its pause is the minimum length of an outage, and gives clients their
/// retry time.
const OUTAGE: BreakerTransition =
    BreakerTransition { phase: Phase::Open, pause_ms: BREAKER_STABLE_MS, openings: 0 };

/// Kind of a request to the venue. Each kind is counted by itself: a venue may reject orders and still answer
/// queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    Order,
    Cancel,
    Query,
}

/// Result of a request, as far as it concerns the health of the venue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VenueCallResult {
    /// The venue answered, whatever the answer was.
    Answered,
    Failed,
    /// The venue rejects every API key of this node.
    Unauthorized,
}

/// Counts the answers of one venue. Only the leader keeps one. Each change of phase resets it.
#[derive(Clone, Debug, Default)]
pub struct VenueFailures {
    /// One window for each kind of [`Call`].
    windows: [Window; 3],
    /// Orders answered since the breaker became half-open.
    answered: u32,
    /// Time since which no trial order is left.
    trials_spent_at: Option<LogTime>,
    /// Time of the first answer since the last failure.
    answered_since: Option<LogTime>,
    /// End of the pause that has had its early trial. It outlasts the phases of that pause.
    tried_until: Option<LogTime>,
    /// Time from which that pause can have another one.
    next_trial_at: LogTime,
}

/// Recent calls of one kind.
#[derive(Clone, Debug, Default)]
struct Window {
    /// Counts of the last [`BREAKER_WINDOW_MS`], the oldest first.
    seconds: VecDeque<Second>,
    failed_in_a_row: u32,
}

/// Calls in one second of log time.
#[derive(Clone, Copy, Debug)]
struct Second {
    from: LogTime,
    calls: u32,
    failed: u32,
}

impl VenueFailures {
    /// Counts the result of a call. Returns the transition that must be logged, if there is one.
    pub fn record(
        &mut self,
        now: LogTime,
        call: Call,
        result: VenueCallResult,
        breaker: Option<&Breaker>,
    ) -> Option<BreakerTransition> {
        let phase = breaker.map_or(Phase::Closed, |breaker| breaker.phase);
        let transition = match result {
            VenueCallResult::Unauthorized => match phase {
                Phase::Closed | Phase::HalfOpen | Phase::Open => {
                    Some(transition_to(Phase::Unauthorized, breaker))
                }
                // A rejected key must not end a pause that the venue has demanded.
                Phase::Throttled | Phase::Banned | Phase::Unauthorized => None,
            },
            VenueCallResult::Answered => self.count_answer(now, call, breaker),
            VenueCallResult::Failed => self.count_failure(now, call, breaker),
        };

        self.reset_for(transition?)
    }

    /// Starts the pause that the venue demands, as [`Phase::Throttled`] or [`Phase::Banned`], unless a
    /// stricter one holds.
    pub fn pause(
        &mut self,
        now: LogTime,
        phase: Phase,
        pause_ms: u64,
        breaker: Option<&Breaker>,
    ) -> Option<BreakerTransition> {
        let has_stricter_pause = match breaker {
            // The same pause lasts at least as long already, or a ban is in force.
            Some(breaker) if breaker.phase == phase => breaker.until >= now.plus_ms(pause_ms),
            Some(breaker) => breaker.phase == Phase::Banned && breaker.until > now,
            None => false,
        };
        if pause_ms == 0 || has_stricter_pause {
            return None;
        }

        self.reset_for(BreakerTransition { pause_ms, ..transition_to(phase, breaker) })
    }

    /// Closes a breaker whose phase ends by itself at `now`.
    pub fn due(&mut self, now: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        let current = breaker?;
        let has_ended = match current.phase {
            Phase::Throttled => now >= current.until,
            // The venue has answered without a failure for long enough.
            Phase::Open if current.is_outage() => {
                self.answered_since.is_some_and(|since| now >= since.plus_ms(BREAKER_STABLE_MS))
            }
            // Too few orders came for the trial, and none has failed.
            Phase::HalfOpen => now >= current.since.plus_ms(TRIAL_MS_MAX),
            _ => false,
        };
        if !has_ended {
            return None;
        }

        self.reset_for(transition_to(Phase::Closed, breaker))
    }

    /// Allows new trial orders if the last ones have left the breaker half-open. It would refuse every order
    /// otherwise.
    pub fn repeat_trials(&mut self, now: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        let are_trials_spent =
            breaker.is_some_and(|breaker| breaker.phase == Phase::HalfOpen && breaker.trials == 0);
        if !are_trials_spent {
            self.trials_spent_at = None;
            return None;
        }

        // After this wait each trial order is answered or has failed. If the breaker is still half-open, one
        // was not sent, or was answered to another leader.
        let spent_at = *self.trials_spent_at.get_or_insert(now);
        if now < spent_at.plus_ms(TRIAL_ANSWER_MS_MAX) {
            return None;
        }

        self.reset_for(transition_to(Phase::HalfOpen, breaker))
    }

    /// Opens the breaker without a pause, because probes fail. That explains earlier failures too, and
    /// replaces their pause.
    pub fn unreachable(&mut self, now: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        let opens = breaker.is_none_or(|breaker| match breaker.phase {
            Phase::Closed | Phase::HalfOpen => true,
            Phase::Open => !breaker.is_unreachable(),
            // A failed probe must not shorten a pause that the venue has demanded.
            Phase::Throttled | Phase::Banned => now >= breaker.until,
            Phase::Unauthorized => false,
        });
        if !opens {
            return None;
        }

        self.reset_for(transition_to(Phase::Open, breaker))
    }

    /// Handles an answered probe. It proves that the venue is reachable, but only trial orders prove that
    /// orders work again.
    pub fn answered(&mut self, now: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        let current = breaker?;
        if !current.awaits_probe(now) {
            return None;
        }

        let phase = if current.is_unreachable() { Phase::Closed } else { Phase::HalfOpen };
        self.reset_for(transition_to(phase, breaker))
    }

    /// Returns whether failed orders hold the breaker open, and its pause has had no recent early trial.
    pub fn allows_early_trial(&self, now: LogTime, breaker: &Breaker) -> bool {
        let is_due = self.rest_of_tried_pause(now).is_none() || now >= self.next_trial_at;
        is_opened_by_orders(breaker) && now < breaker.until && is_due
    }

    /// Begins the trial before the pause has ended, because test orders were answered. They do not prove that
    /// orders work, so such trials are [`EARLY_TRIAL_INTERVAL_MS`] apart.
    pub fn begin_early_trial(
        &mut self,
        now: LogTime,
        breaker: Option<&Breaker>,
    ) -> Option<BreakerTransition> {
        self.tried_until = Some(breaker.filter(|breaker| self.allows_early_trial(now, breaker))?.until);
        self.next_trial_at = now.plus_ms(EARLY_TRIAL_INTERVAL_MS);
        self.reset_for(transition_to(Phase::HalfOpen, breaker))
    }

    fn rest_of_tried_pause(&self, now: LogTime) -> Option<u64> {
        self.tried_until.filter(|until| now < *until).map(|until| until.remaining_ms(now))
    }

    /// Closes a breaker that refused keys have opened, because a new key works. It takes the time only to
    /// have the signature of the other methods.
    pub fn authorized(&mut self, _: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        if breaker?.phase != Phase::Unauthorized {
            return None;
        }

        self.reset_for(transition_to(Phase::Closed, breaker))
    }

    /// Counts an answered call. Closes a half-open breaker once all its trial orders are answered.
    ///
    /// Stops and exits pass a breaker that failures have opened. Unlike a test order, such an order proves
    /// that orders work. So it ends an outage whose calls are answered again, and begins a further trial in a
    /// pause that has had its early one.
    fn count_answer(
        &mut self,
        now: LogTime,
        call: Call,
        breaker: Option<&Breaker>,
    ) -> Option<BreakerTransition> {
        // `false`: the call has not failed.
        self.windows[call as usize].count(now, false);
        let follows_answer = self.answered_since.is_some();
        self.answered_since.get_or_insert(now);

        let current = breaker.filter(|_| call == Call::Order)?;
        if current.is_outage() && follows_answer {
            return Some(transition_to(Phase::Closed, breaker));
        }
        if is_opened_by_orders(current) && self.rest_of_tried_pause(now).is_some() {
            return Some(transition_to(Phase::HalfOpen, breaker));
        }
        if current.phase != Phase::HalfOpen {
            return None;
        }

        // The count of openings stays: a venue that flaps answers a few trials every time.
        self.answered += 1;
        (self.answered >= TRIAL_ORDERS).then(|| transition_to(Phase::Closed, breaker))
    }

    /// Counts a failed call. Opens a closed breaker if too many have failed, and a half-open one at once.
    fn count_failure(
        &mut self,
        now: LogTime,
        call: Call,
        breaker: Option<&Breaker>,
    ) -> Option<BreakerTransition> {
        // `true`: the call has failed.
        let is_failing = self.windows[call as usize].count(now, true);
        let is_outage = is_failing && call != Call::Order;
        self.answered_since = None;

        match breaker {
            Some(breaker) if breaker.phase == Phase::HalfOpen => Some(self.reopen(now, breaker)),
            // An outage explains the failed orders too, and replaces their pause.
            Some(breaker) if breaker.phase == Phase::Open && !breaker.is_unreachable() => {
                (is_outage && !breaker.is_outage()).then_some(OUTAGE)
            }
            // Throttled, banned, unauthorised or unreachable: orders are stopped already.
            Some(breaker) if breaker.phase != Phase::Closed => None,
            // The breaker is closed.
            _ if is_outage => Some(OUTAGE),
            _ if is_failing => {
                self.tried_until = None;
                Some(open(now, breaker))
            }
            _ => None,
        }
    }

    /// Opens the breaker after a failed trial. After an early one its pause goes on, and does not double.
    fn reopen(&self, now: LogTime, breaker: &Breaker) -> BreakerTransition {
        match self.rest_of_tried_pause(now) {
            // An opening without a pause would mean a lost route.
            Some(rest_ms) => BreakerTransition {
                pause_ms: rest_ms.max(RETRY_AFTER_MS_MIN),
                ..transition_to(Phase::Open, Some(breaker))
            },
            None => open(now, Some(breaker)),
        }
    }

    /// Resets the counts, because those of one phase mean nothing in the next. Returns the transition for the
    /// caller to pass on.
    fn reset_for(&mut self, transition: BreakerTransition) -> Option<BreakerTransition> {
        *self = Self { tried_until: self.tried_until, next_trial_at: self.next_trial_at, ..Self::default() };
        Some(transition)
    }
}

impl Window {
    /// Counts a call. Returns whether the venue is failing, judged by this call and those before it.
    fn count(&mut self, now: LogTime, is_failed: bool) -> bool {
        self.advance_to(now);

        if let Some(second) = self.seconds.back_mut() {
            second.calls += 1;
            second.failed += u32::from(is_failed);
        }
        self.failed_in_a_row = if is_failed { self.failed_in_a_row + 1 } else { 0 };

        self.is_failing()
    }

    /// Drops the seconds that have left the window, and makes sure that the last one contains `now`.
    fn advance_to(&mut self, now: LogTime) {
        while self.seconds.front().is_some_and(|oldest| oldest.from.plus_ms(BREAKER_WINDOW_MS) <= now) {
            self.seconds.pop_front();
        }

        if self.seconds.back().is_none_or(|newest| newest.from.plus_ms(1_000) <= now) {
            self.seconds.push_back(Second { from: now, calls: 0, failed: 0 });
        }
    }

    /// Returns whether too many calls have failed: in a row, or as a share of the window.
    fn is_failing(&self) -> bool {
        let calls: u32 = self.seconds.iter().map(|second| second.calls).sum();
        let failed: u32 = self.seconds.iter().map(|second| second.failed).sum();
        let is_rate_high = calls >= BREAKER_CALLS_MIN && failed * 100 >= calls * BREAKER_FAILED_PERCENT;

        // A desk that trades little never has enough calls for a rate.
        self.failed_in_a_row >= BREAKER_FAILURES_IN_A_ROW || is_rate_high
    }
}

/// Returns whether failed orders hold a breaker open.
fn is_opened_by_orders(breaker: &Breaker) -> bool {
    breaker.phase == Phase::Open && !breaker.is_outage() && !breaker.is_unreachable()
}

/// Returns a transition without a pause that keeps the count of openings.
fn transition_to(phase: Phase, last: Option<&Breaker>) -> BreakerTransition {
    BreakerTransition { phase, pause_ms: 0, openings: last.map_or(0, |last| last.openings) }
}

/// Opens the breaker for twice as long as the last time, unless it has been closed for
/// [`BREAKER_RECOVERY_MS`] since.
fn open(now: LogTime, last: Option<&Breaker>) -> BreakerTransition {
    let openings = match last {
        Some(last) if last.phase == Phase::Closed && last.since.plus_ms(BREAKER_RECOVERY_MS) <= now => 0,
        Some(last) => last.openings,
        None => 0,
    };

    // The bound on the shift only prevents an overflow: the pause reaches its maximum earlier.
    let pause_ms = BREAKER_PAUSE_MS.saturating_mul(1 << openings.min(8)).min(BREAKER_PAUSE_MS_MAX);

    // Jitter: 90 to 110 %, derived from the time, so that several desks do not return to a venue at the same
    // moment.
    let percent = 90 + now.as_ns() / 1_000 % 21;
    BreakerTransition { phase: Phase::Open, pause_ms: pause_ms * percent / 100, openings: openings + 1 }
}

#[cfg(test)]
mod tests;
