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
    BREAKER_PAUSE_MS_MAX, BREAKER_RECOVERY_MS, BREAKER_STABLE_MS, BREAKER_WINDOW_MS, TRIAL_ANSWER_MS_MAX,
    TRIAL_MS_MAX, TRIAL_ORDERS,
};
use crate::trading::breaker::{Breaker, BreakerTransition, Phase};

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

    /// Closes a breaker that refused keys have opened, because a new key works. It takes the time only to
    /// have the signature of the other methods.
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
        // `false`: the call has not failed.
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
        // `true`: the call has failed.
        let is_failing = self.windows[call as usize].count(now, true);
        let is_outage = is_failing && call != Call::Order;
        self.answered_since = None;

        match breaker {
            Some(breaker) if breaker.phase == Phase::HalfOpen => Some(open(now, Some(breaker))),
            // An outage explains the failed orders too, and replaces their pause.
            Some(breaker) if breaker.phase == Phase::Open && !breaker.is_unreachable() => {
                (is_outage && !breaker.is_outage()).then_some(OUTAGE)
            }
            // Throttled, banned, unauthorised or unreachable: orders are stopped already.
            Some(breaker) if breaker.phase != Phase::Closed => None,
            // The breaker is closed.
            _ if is_outage => Some(OUTAGE),
            _ => is_failing.then(|| open(now, breaker)),
        }
    }

    /// Resets the counts, because those of one phase mean nothing in the next. Returns the transition for the
    /// caller to pass on.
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

    /// Returns whether too many calls have failed: in a row, or as a share of the window.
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

        /// Applies a transition as the log would. Returns the phase after it, as the methods below do.
        fn apply(&mut self, transition: Option<BreakerTransition>) -> Phase {
            if let Some(transition) = transition {
                let note =
                    SwitchNote { actor: String::new(), reason: String::new(), serial: Serial(1), wall_ms: 0 };
                self.breaker = Some(Breaker::after(transition, self.now(), note));
            }
            self.breaker.as_ref().map_or(Phase::Closed, |breaker| breaker.phase)
        }

        /// Counts the result of one call.
        fn record(&mut self, call: Call, result: VenueCallResult) -> Phase {
            let transition = self.failures.record(self.now(), call, result, self.breaker.as_ref());
            self.apply(transition)
        }

        /// Counts failed orders in a row.
        fn fail_orders(&mut self, times: u32) -> Phase {
            (0..times)
                .map(|_| self.record(Call::Order, VenueCallResult::Failed))
                .last()
                .expect("at least once")
        }

        /// Calls a method of the counter at the present time, and applies its transition.
        fn decide(
            &mut self,
            decide: impl FnOnce(&mut VenueFailures, LogTime, Option<&Breaker>) -> Option<BreakerTransition>,
        ) -> Phase {
            let now = self.now();
            let transition = decide(&mut self.failures, now, self.breaker.as_ref());
            self.apply(transition)
        }

        /// Starts a pause that the venue demands.
        fn demand_pause(&mut self, phase: Phase, pause_ms: u64) -> Phase {
            self.decide(|failures, now, breaker| failures.pause(now, phase, pause_ms, breaker))
        }

        /// Moves the clock to the end of the pause, and checks that an answered probe makes the breaker
        /// half-open then, and not a millisecond earlier. Returns the length of the pause.
        fn wait_out_pause(&mut self) -> u64 {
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
        assert_eq!(bench.fail_orders(BREAKER_FAILURES_IN_A_ROW - 1), Phase::Closed);

        // One answer begins the count anew.
        bench.record(Call::Order, VenueCallResult::Answered);
        assert_eq!(bench.fail_orders(BREAKER_FAILURES_IN_A_ROW - 1), Phase::Closed);
        assert_eq!(bench.fail_orders(1), Phase::Open);
    }

    /// No two failures are in a row. Only the tenth call reaches [`BREAKER_CALLS_MIN`], from which the rate
    /// counts.
    #[test]
    fn half_failed_of_ten_opens_breaker() {
        let mut bench = Bench::default();
        for _ in 0..4 {
            assert_eq!(bench.record(Call::Order, VenueCallResult::Failed), Phase::Closed);
            assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::Closed);
        }
        bench.record(Call::Order, VenueCallResult::Answered);
        assert_eq!(bench.fail_orders(1), Phase::Open, "5 of 10");
    }

    /// Each kind of call has its own count, so five orders fail in a row although queries are answered
    /// between them.
    #[test]
    fn answered_queries_do_not_hide_failures() {
        let mut bench = Bench::default();
        for _ in 0..4 {
            bench.fail_orders(1);
            for _ in 0..100 {
                bench.record(Call::Query, VenueCallResult::Answered);
            }
        }
        assert_eq!(bench.fail_orders(1), Phase::Open);
    }

    /// Every second order fails, but each failure has left the window before the next. If none expired, the
    /// sixth would open the breaker: 6 of 11 calls.
    #[test]
    fn old_failures_expire() {
        let mut bench = Bench::default();
        for failure in 1..=BREAKER_CALLS_MIN {
            assert_eq!(bench.fail_orders(1), Phase::Closed, "failure {failure}");
            bench.record(Call::Order, VenueCallResult::Answered);
            bench.now_ms += BREAKER_WINDOW_MS;
        }
        assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::Closed);
    }

    #[test]
    fn pause_doubles_up_to_limit() {
        let mut bench = Bench::default();
        for expected_ms in [30_000, 60_000, 120_000, 240_000, 300_000, 300_000] {
            bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
            let pause_ms = bench.wait_out_pause();

            // The jitter is up to a tenth.
            assert!(
                pause_ms.abs_diff(expected_ms) <= expected_ms / 10,
                "{pause_ms} instead of {expected_ms}"
            );
        }
    }

    #[test]
    fn trial_orders_close_or_reopen_breaker() {
        let mut bench = Bench::default();
        bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
        bench.wait_out_pause();

        // A query is no trial. One failed order opens the breaker again, for about 60 s instead of 30 s.
        assert_eq!(bench.record(Call::Query, VenueCallResult::Answered), Phase::HalfOpen);
        assert_eq!(bench.fail_orders(1), Phase::Open);
        assert!(bench.wait_out_pause() > 50_000, "twice as long");

        // The third answered order closes it.
        bench.record(Call::Order, VenueCallResult::Answered);
        assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::HalfOpen);
        assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::Closed);
    }

    #[test]
    fn only_lasting_recovery_resets_the_pause() {
        for (healthy_ms, is_reset) in [(BREAKER_RECOVERY_MS - 1, false), (BREAKER_RECOVERY_MS, true)] {
            let mut bench = Bench::default();
            bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
            bench.wait_out_pause();
            for _ in 0..TRIAL_ORDERS {
                bench.record(Call::Order, VenueCallResult::Answered);
            }

            // The next pause is about 30 s if the count of openings was reset, and about 60 s otherwise.
            bench.now_ms += healthy_ms;
            bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
            assert_eq!(bench.wait_out_pause() < 50_000, is_reset, "after {healthy_ms} ms");
        }
    }

    #[test]
    fn half_open_closes_without_trades() {
        let mut bench = Bench::default();
        bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
        bench.wait_out_pause();

        // No trial order comes. The breaker closes, but remembers its opening: the next pause is doubled.
        bench.now_ms += TRIAL_MS_MAX;
        assert_eq!(bench.decide(VenueFailures::due), Phase::Closed);
        bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
        assert!(bench.wait_out_pause() > 50_000, "the venue was not well for long enough");
    }

    /// All trial orders were authorised, and at least one never gets an answer. New ones must be allowed
    /// after the wait time, and not before.
    #[test]
    fn unanswered_trials_are_repeated() {
        for answered in 0..TRIAL_ORDERS {
            let mut bench = Bench::default();
            bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
            bench.wait_out_pause();
            bench.breaker.as_mut().unwrap().trials = 0;
            for _ in 0..answered {
                bench.record(Call::Order, VenueCallResult::Answered);
            }

            // Columns: the further wait time, and the trial orders that may pass after it.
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
        bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
        assert_eq!(bench.demand_pause(Phase::Throttled, 5_000), Phase::Throttled);

        // A shorter pause, failed orders, a rejected key and a failed probe must all leave the pause as it
        // is.
        bench.demand_pause(Phase::Throttled, 1);
        bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
        bench.record(Call::Cancel, VenueCallResult::Unauthorized);
        bench.decide(VenueFailures::unreachable);

        bench.now_ms = 4_999;
        assert_eq!(bench.decide(VenueFailures::due), Phase::Throttled);
        bench.now_ms = 5_000;
        assert_eq!(bench.decide(VenueFailures::due), Phase::Closed);
    }

    #[test]
    fn nothing_shortens_a_ban() {
        let mut bench = Bench::default();
        bench.demand_pause(Phase::Throttled, 300_000);
        bench.demand_pause(Phase::Banned, 120_000);

        // A shorter ban, throttling, a failed probe and a new key must all leave the ban as it is.
        bench.demand_pause(Phase::Banned, 1);
        bench.demand_pause(Phase::Throttled, 1);
        bench.decide(VenueFailures::unreachable);
        assert_eq!(bench.decide(VenueFailures::authorized), Phase::Banned);
        assert_eq!(bench.wait_out_pause(), 120_000);
    }

    /// However the breaker was opened, it closes 10 s after the end of an outage of any length. A bot cannot
    /// move its stop before that. Each case has the kind of call that fails, the earlier openings by failed
    /// orders, and the length of the outage in seconds.
    #[test]
    fn outage_ends_soon_after_answers_return() {
        for (call, failed_openings, seconds) in
            [(Call::Query, 0, 5), (Call::Cancel, 0, 600), (Call::Query, 4, 6)]
        {
            let mut bench = Bench::default();
            for _ in 0..failed_openings {
                bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
                bench.wait_out_pause();
            }

            // While the calls fail, neither an answered probe nor the time ends the outage.
            for _ in 0..seconds {
                bench.now_ms += 1_000;
                bench.record(call, VenueCallResult::Failed);
                bench.decide(VenueFailures::answered);
                bench.decide(VenueFailures::due);
            }

            // A new leader has only the log.
            bench.failures = VenueFailures::default();
            assert_eq!(bench.record(Call::Query, VenueCallResult::Answered), Phase::Open);

            bench.now_ms += BREAKER_STABLE_MS - 1;
            assert_eq!(bench.decide(VenueFailures::due), Phase::Open);
            bench.now_ms += 1;
            assert_eq!(bench.decide(VenueFailures::due), Phase::Closed, "{call:?} for {seconds} s");
        }
    }

    /// Queries are answered, but a cancel fails every 5 s. The venue never works for 10 s, so the breaker
    /// stays open.
    #[test]
    fn failing_cancels_prolong_an_outage() {
        let mut bench = Bench::default();
        for _ in 0..5 {
            bench.record(Call::Cancel, VenueCallResult::Failed);
        }

        for _ in 0..10 {
            bench.record(Call::Query, VenueCallResult::Answered);
            bench.now_ms += BREAKER_STABLE_MS / 2;
            assert_eq!(bench.decide(VenueFailures::due), Phase::Open);
            bench.record(Call::Cancel, VenueCallResult::Failed);
        }
    }

    /// Orders fail, and then probes show that the route was lost. That explains the failures, so the first
    /// answered probe closes the breaker without a pause or trial orders.
    #[test]
    fn first_answer_ends_lost_connectivity() {
        let mut bench = Bench::default();
        bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
        assert_eq!(bench.decide(VenueFailures::unreachable), Phase::Open);
        assert_eq!(bench.decide(VenueFailures::answered), Phase::Closed);
    }
}
