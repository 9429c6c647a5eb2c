//! Failure counter of a circuit breaker: counts the answers of a venue and decides when the breaker changes its phase.
//!
//! Example: five failures in a row open the breaker, and so does a failure rate of 50 % over at least ten calls of one kind in 30 s.
//!
//! Only an order can prove that orders work again, and each failed one has an unknown outcome, so their pauses grow. Cancels and queries
//! are still sent while the breaker is open. Their failures are an *outage*, which ends soon after they are answered again.
//!
//! The counter never changes the breaker itself. Each method takes the breaker's state in the log, where `None` is a closed breaker
//! without a record, and returns the transition that the caller must log. The counts are not in the log: a new leader begins at zero.

use std::collections::VecDeque;

use crate::LogTime;
use crate::limits::{
    BREAKER_CALLS_MIN, BREAKER_FAILED_PERCENT, BREAKER_FAILURES_IN_A_ROW, BREAKER_PAUSE_MS,
    BREAKER_PAUSE_MS_MAX, BREAKER_RECOVERY_MS, BREAKER_STABLE_MS, BREAKER_WINDOW_MS, TRIAL_ANSWER_MS_MAX,
    TRIAL_MS_MAX, TRIAL_ORDERS,
};
use crate::trading::breaker::{Breaker, BreakerTransition, Phase};

/// Opens the breaker for an outage. Its pause is the least time that this lasts, from which clients get their retry time.
const OUTAGE: BreakerTransition =
    BreakerTransition { phase: Phase::Open, pause_ms: BREAKER_STABLE_MS, openings: 0 };

/// Kind of a request to the venue. Each kind is counted by itself: a venue may reject orders and still answer queries.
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

/// Counts the answers of one venue. Only the elected node keeps one. Each change of phase resets it.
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
}

/// Recent calls of one kind.
#[derive(Clone, Debug, Default)]
struct Window {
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

    /// Starts the pause that the venue demands, as [`Phase::Throttled`] or [`Phase::Banned`], unless a stricter one holds.
    pub fn pause(
        &mut self,
        now: LogTime,
        phase: Phase,
        pause_ms: u64,
        breaker: Option<&Breaker>,
    ) -> Option<BreakerTransition> {
        let has_stricter_pause = match breaker {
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
            Phase::Open if current.is_outage() => {
                self.answered_since.is_some_and(|since| now >= since.plus_ms(BREAKER_STABLE_MS))
            }
            // No orders came.
            Phase::HalfOpen => now >= current.since.plus_ms(TRIAL_MS_MAX),
            _ => false,
        };
        if !has_ended {
            return None;
        }

        self.reset_for(transition_to(Phase::Closed, breaker))
    }

    /// Allows new trial orders if the last ones have left the breaker half-open. It would refuse every order otherwise.
    pub fn repeat_trials(&mut self, now: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        if !breaker.is_some_and(|breaker| breaker.phase == Phase::HalfOpen && breaker.trials == 0) {
            self.trials_spent_at = None;
            return None;
        }

        let spent_at = *self.trials_spent_at.get_or_insert(now);
        if now < spent_at.plus_ms(TRIAL_ANSWER_MS_MAX) {
            return None;
        }

        self.reset_for(transition_to(Phase::HalfOpen, breaker))
    }

    /// Opens the breaker without a pause, because probes fail. That explains earlier failures too, and replaces their pause.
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

    /// Handles an answered probe. It proves that the venue is reachable, but only trial orders prove that orders work again.
    pub fn answered(&mut self, now: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        let current = breaker?;
        if !current.awaits_probe(now) {
            return None;
        }

        let phase = if current.is_unreachable() { Phase::Closed } else { Phase::HalfOpen };
        self.reset_for(transition_to(phase, breaker))
    }

    /// Closes a breaker that refused keys have opened, because a new key works.
    pub fn authorized(&mut self, _: LogTime, breaker: Option<&Breaker>) -> Option<BreakerTransition> {
        if breaker?.phase != Phase::Unauthorized {
            return None;
        }

        self.reset_for(transition_to(Phase::Closed, breaker))
    }

    /// Counts an answered call. Closes a half-open breaker once all its trial orders are answered.
    fn count_answer(
        &mut self,
        now: LogTime,
        call: Call,
        breaker: Option<&Breaker>,
    ) -> Option<BreakerTransition> {
        self.windows[call as usize].count(now, false);
        self.answered_since.get_or_insert(now);
        if breaker?.phase != Phase::HalfOpen || call != Call::Order {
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
        let is_failing = self.windows[call as usize].count(now, true);
        let is_outage = is_failing && call != Call::Order;
        self.answered_since = None;

        match breaker {
            Some(breaker) if breaker.phase == Phase::HalfOpen => Some(open(now, Some(breaker))),
            // An outage explains the failed orders too, and replaces their pause.
            Some(breaker) if breaker.phase == Phase::Open && !breaker.is_unreachable() => {
                (is_outage && !breaker.is_outage()).then_some(OUTAGE)
            }
            Some(breaker) if breaker.phase != Phase::Closed => None,
            _ if is_outage => Some(OUTAGE),
            _ => is_failing.then(|| open(now, breaker)),
        }
    }

    /// Resets the counts, because those of one phase mean nothing in the next. Returns the transition for the caller to pass on.
    fn reset_for(&mut self, transition: BreakerTransition) -> Option<BreakerTransition> {
        *self = Self::default();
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

    fn is_failing(&self) -> bool {
        let calls: u32 = self.seconds.iter().map(|second| second.calls).sum();
        let failed: u32 = self.seconds.iter().map(|second| second.failed).sum();
        let is_rate_high = calls >= BREAKER_CALLS_MIN && failed * 100 >= calls * BREAKER_FAILED_PERCENT;

        // A desk that trades little never has enough calls for a rate.
        self.failed_in_a_row >= BREAKER_FAILURES_IN_A_ROW || is_rate_high
    }
}

/// Returns a transition without a pause that keeps the count of openings.
fn transition_to(phase: Phase, last: Option<&Breaker>) -> BreakerTransition {
    BreakerTransition { phase, pause_ms: 0, openings: last.map_or(0, |last| last.openings) }
}

/// Opens the breaker for twice as long as the last time, unless it has been closed for [`BREAKER_RECOVERY_MS`] since.
fn open(now: LogTime, last: Option<&Breaker>) -> BreakerTransition {
    let openings = match last {
        Some(last) if last.phase == Phase::Closed && last.since.plus_ms(BREAKER_RECOVERY_MS) <= now => 0,
        Some(last) => last.openings,
        None => 0,
    };
    let pause_ms = BREAKER_PAUSE_MS.saturating_mul(1 << openings.min(8)).min(BREAKER_PAUSE_MS_MAX);

    // Jitter: 90 to 110 %, derived from the time, so that several desks do not return to a venue at the same moment.
    let percent = 90 + now.as_ns() / 1_000 % 21;
    BreakerTransition { phase: Phase::Open, pause_ms: pause_ms * percent / 100, openings: openings + 1 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Serial;
    use crate::trading::switch::SwitchNote;

    /// Circuit breaker with its failure counter, on a clock that the test moves.
    #[derive(Default)]
    struct Bench {
        now_ms: u64,
        breaker: Option<Breaker>,
        failures: VenueFailures,
    }

    impl Bench {
        fn now(&self) -> LogTime {
            LogTime::from_ms(self.now_ms)
        }

        fn apply(&mut self, transition: Option<BreakerTransition>) -> Phase {
            if let Some(transition) = transition {
                let note =
                    SwitchNote { actor: String::new(), reason: String::new(), serial: Serial(1), wall_ms: 0 };
                self.breaker = Some(Breaker::after(transition, self.now(), note));
            }
            self.breaker.as_ref().map_or(Phase::Closed, |breaker| breaker.phase)
        }

        fn see(&mut self, call: Call, result: VenueCallResult) -> Phase {
            let transition = self.failures.record(self.now(), call, result, self.breaker.as_ref());
            self.apply(transition)
        }

        fn fail(&mut self, times: u32) -> Phase {
            (0..times).map(|_| self.see(Call::Order, VenueCallResult::Failed)).last().expect("at least once")
        }

        fn decide(
            &mut self,
            decide: impl FnOnce(&mut VenueFailures, LogTime, Option<&Breaker>) -> Option<BreakerTransition>,
        ) -> Phase {
            let now = self.now();
            let transition = decide(&mut self.failures, now, self.breaker.as_ref());
            self.apply(transition)
        }

        fn demand(&mut self, phase: Phase, pause_ms: u64) -> Phase {
            self.decide(|failures, now, breaker| failures.pause(now, phase, pause_ms, breaker))
        }

        /// Waits until the pause is over, and answers the probe. Returns the length of the pause.
        fn pause(&mut self) -> u64 {
            let breaker = self.breaker.clone().expect("it has turned");
            let pause_ms = breaker.until.remaining_ms(self.now());
            self.now_ms += pause_ms - 1;
            assert_eq!(self.decide(VenueFailures::answered), breaker.phase);
            self.now_ms += 1;
            assert_eq!(self.decide(VenueFailures::answered), Phase::HalfOpen);
            pause_ms
        }
    }

    #[test]
    fn consecutive_failures_open_breaker() {
        let mut bench = Bench::default();
        assert_eq!(bench.fail(4), Phase::Closed);
        bench.see(Call::Order, VenueCallResult::Answered);
        assert_eq!(bench.fail(4), Phase::Closed);
        assert_eq!(bench.fail(1), Phase::Open);
    }

    #[test]
    fn half_failed_of_ten_opens_breaker() {
        let mut bench = Bench::default();
        for _ in 0..4 {
            assert_eq!(bench.see(Call::Order, VenueCallResult::Failed), Phase::Closed);
            assert_eq!(bench.see(Call::Order, VenueCallResult::Answered), Phase::Closed);
        }
        bench.see(Call::Order, VenueCallResult::Answered);
        assert_eq!(bench.fail(1), Phase::Open, "5 of 10");
    }

    #[test]
    fn answered_queries_do_not_hide_failures() {
        let mut bench = Bench::default();
        for _ in 0..4 {
            bench.fail(1);
            for _ in 0..100 {
                bench.see(Call::Query, VenueCallResult::Answered);
            }
        }
        assert_eq!(bench.fail(1), Phase::Open);
    }

    #[test]
    fn old_failures_expire() {
        let mut bench = Bench::default();
        for _ in 0..5 {
            bench.fail(1);
            bench.see(Call::Order, VenueCallResult::Answered);
            bench.now_ms += BREAKER_WINDOW_MS;
        }
        assert_eq!(bench.see(Call::Order, VenueCallResult::Answered), Phase::Closed);
    }

    #[test]
    fn pause_doubles_up_to_limit() {
        let mut bench = Bench::default();
        for expected_ms in [30_000, 60_000, 120_000, 240_000, 300_000, 300_000] {
            bench.fail(5);
            let pause_ms = bench.pause();
            assert!(
                pause_ms.abs_diff(expected_ms) <= expected_ms / 10,
                "{pause_ms} instead of {expected_ms}"
            );
        }
    }

    #[test]
    fn trial_orders_close_or_reopen_breaker() {
        let mut bench = Bench::default();
        bench.fail(5);
        bench.pause();
        assert_eq!(bench.see(Call::Query, VenueCallResult::Answered), Phase::HalfOpen);
        assert_eq!(bench.fail(1), Phase::Open);
        assert!(bench.pause() > 50_000, "twice as long");
        bench.see(Call::Order, VenueCallResult::Answered);
        assert_eq!(bench.see(Call::Order, VenueCallResult::Answered), Phase::HalfOpen);
        assert_eq!(bench.see(Call::Order, VenueCallResult::Answered), Phase::Closed);
    }

    #[test]
    fn only_lasting_recovery_resets_the_pause() {
        for (healthy_ms, is_reset) in [(BREAKER_RECOVERY_MS - 1, false), (BREAKER_RECOVERY_MS, true)] {
            let mut bench = Bench::default();
            bench.fail(5);
            bench.pause();
            for _ in 0..TRIAL_ORDERS {
                bench.see(Call::Order, VenueCallResult::Answered);
            }

            bench.now_ms += healthy_ms;
            bench.fail(5);
            assert_eq!(bench.pause() < 50_000, is_reset, "after {healthy_ms} ms");
        }
    }

    #[test]
    fn half_open_closes_without_trades() {
        let mut bench = Bench::default();
        bench.fail(5);
        bench.pause();
        bench.now_ms += TRIAL_MS_MAX;
        assert_eq!(bench.decide(VenueFailures::due), Phase::Closed);
        bench.fail(5);
        assert!(bench.pause() > 50_000, "the venue was not well for long enough");
    }

    #[test]
    fn unanswered_trials_are_repeated() {
        for answered in 0..TRIAL_ORDERS {
            let mut bench = Bench::default();
            bench.fail(5);
            bench.pause();
            bench.breaker.as_mut().unwrap().trials = 0;
            for _ in 0..answered {
                bench.see(Call::Order, VenueCallResult::Answered);
            }

            for (waited_ms, trials) in [(0, 0), (TRIAL_ANSWER_MS_MAX - 1, 0), (1, TRIAL_ORDERS)] {
                bench.now_ms += waited_ms;
                assert_eq!(bench.decide(VenueFailures::repeat_trials), Phase::HalfOpen);
                assert_eq!(bench.breaker.as_ref().unwrap().trials, trials, "{answered} answered");
            }
        }
    }

    #[test]
    fn only_time_ends_throttling() {
        let mut bench = Bench::default();
        bench.fail(5);
        assert_eq!(bench.demand(Phase::Throttled, 5_000), Phase::Throttled);
        bench.demand(Phase::Throttled, 1);
        bench.fail(5);
        bench.see(Call::Cancel, VenueCallResult::Unauthorized);
        bench.decide(VenueFailures::unreachable);
        bench.now_ms = 4_999;
        assert_eq!(bench.decide(VenueFailures::due), Phase::Throttled);
        bench.now_ms = 5_000;
        assert_eq!(bench.decide(VenueFailures::due), Phase::Closed);
    }

    #[test]
    fn nothing_shortens_a_ban() {
        let mut bench = Bench::default();
        bench.demand(Phase::Throttled, 300_000);
        bench.demand(Phase::Banned, 120_000);
        bench.demand(Phase::Banned, 1);
        bench.demand(Phase::Throttled, 1);
        bench.decide(VenueFailures::unreachable);
        assert_eq!(bench.decide(VenueFailures::authorized), Phase::Banned);
        assert_eq!(bench.pause(), 120_000);
    }

    /// The rule: however the breaker came to be open, it closes 10 s after an outage of any length. A protected bot cannot move its
    /// stop before that.
    #[test]
    fn outage_ends_soon_after_answers_return() {
        for (call, failed_openings, seconds) in
            [(Call::Query, 0, 5), (Call::Cancel, 0, 600), (Call::Query, 4, 6)]
        {
            let mut bench = Bench::default();
            for _ in 0..failed_openings {
                bench.fail(5);
                bench.pause();
            }

            for _ in 0..seconds {
                bench.now_ms += 1_000;
                bench.see(call, VenueCallResult::Failed);
                bench.decide(VenueFailures::answered);
                bench.decide(VenueFailures::due);
            }

            // A new leader has only the log.
            bench.failures = VenueFailures::default();
            assert_eq!(bench.see(Call::Query, VenueCallResult::Answered), Phase::Open);

            bench.now_ms += BREAKER_STABLE_MS - 1;
            assert_eq!(bench.decide(VenueFailures::due), Phase::Open);
            bench.now_ms += 1;
            assert_eq!(bench.decide(VenueFailures::due), Phase::Closed, "{call:?} for {seconds} s");
        }
    }

    #[test]
    fn failing_cancels_prolong_an_outage() {
        let mut bench = Bench::default();
        for _ in 0..5 {
            bench.see(Call::Cancel, VenueCallResult::Failed);
        }

        for _ in 0..10 {
            bench.see(Call::Query, VenueCallResult::Answered);
            bench.now_ms += BREAKER_STABLE_MS / 2;
            assert_eq!(bench.decide(VenueFailures::due), Phase::Open);
            bench.see(Call::Cancel, VenueCallResult::Failed);
        }
    }

    #[test]
    fn first_answer_ends_lost_connectivity() {
        let mut bench = Bench::default();
        bench.fail(5);
        assert_eq!(bench.decide(VenueFailures::unreachable), Phase::Open);
        assert_eq!(bench.decide(VenueFailures::answered), Phase::Closed);
    }
}
