//! The phases of a circuit breaker, on a clock that each test moves.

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
        (0..times).map(|_| self.record(Call::Order, VenueCallResult::Failed)).last().expect("at least once")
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
        assert!(pause_ms.abs_diff(expected_ms) <= expected_ms / 10, "{pause_ms} instead of {expected_ms}");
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
fn failed_early_trial_resumes_the_pause() {
    let mut bench = Bench::default();
    bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
    let until = bench.breaker.as_ref().unwrap().until;

    bench.now_ms += 6_000;
    assert_eq!(bench.decide(VenueFailures::begin_early_trial), Phase::HalfOpen);
    assert_eq!(bench.fail_orders(1), Phase::Open);
    assert_eq!(bench.decide(VenueFailures::begin_early_trial), Phase::Open, "too soon");
    bench.wait_out_pause();
    assert_eq!(bench.now(), until);

    // The ordinary trial fails, and the next pause has an early one again.
    bench.fail_orders(1);
    assert_eq!(bench.decide(VenueFailures::begin_early_trial), Phase::HalfOpen);
}

#[test]
fn long_pause_has_further_early_trials() {
    let mut bench = Bench::default();
    bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
    bench.wait_out_pause();
    bench.fail_orders(1);
    let until = bench.breaker.as_ref().unwrap().until;

    for _ in 0..2 {
        assert_eq!(bench.decide(VenueFailures::begin_early_trial), Phase::HalfOpen);
        bench.fail_orders(1);
        bench.now_ms += EARLY_TRIAL_INTERVAL_MS - 1;
        assert_eq!(bench.decide(VenueFailures::begin_early_trial), Phase::Open);
        bench.now_ms += 1;
    }
    assert_eq!(bench.breaker.as_ref().unwrap().until, until);
}

/// The first answer is that of an order from before the opening, and the last that of a stop or an exit.
#[test]
fn answered_order_begins_further_trial() {
    let mut bench = Bench::default();
    bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
    let until = bench.breaker.as_ref().unwrap().until;
    assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::Open);

    bench.decide(VenueFailures::begin_early_trial);
    bench.fail_orders(1);
    assert_eq!(bench.record(Call::Cancel, VenueCallResult::Answered), Phase::Open);
    assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::HalfOpen);

    bench.fail_orders(1);
    assert_eq!(bench.breaker.as_ref().unwrap().until, until, "its failure doubles nothing");
}

#[test]
fn only_failed_orders_allow_early_trial() {
    let causes: [fn(&mut Bench) -> Phase; 4] = [
        |bench| bench.demand_pause(Phase::Throttled, 60_000),
        |bench| bench.demand_pause(Phase::Banned, 60_000),
        |bench| bench.decide(VenueFailures::unreachable),
        |bench| (0..5).map(|_| bench.record(Call::Query, VenueCallResult::Failed)).last().unwrap(),
    ];
    for cause in causes {
        let mut bench = Bench::default();
        bench.fail_orders(BREAKER_FAILURES_IN_A_ROW);
        let phase = cause(&mut bench);
        assert_eq!(bench.decide(VenueFailures::begin_early_trial), phase);
    }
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
    for (call, failed_openings, seconds) in [(Call::Query, 0, 5), (Call::Cancel, 0, 600), (Call::Query, 4, 6)]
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

/// A stop passes the open breaker. Once it is answered, its bot must be able to cancel the stop that it
/// replaces. While the queries still fail, that answer proves too little.
#[test]
fn answered_order_ends_an_outage() {
    let mut bench = Bench::default();
    for _ in 0..BREAKER_FAILURES_IN_A_ROW {
        bench.record(Call::Query, VenueCallResult::Failed);
    }
    assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::Open);

    bench.record(Call::Query, VenueCallResult::Failed);
    assert_eq!(bench.record(Call::Query, VenueCallResult::Answered), Phase::Open);
    assert_eq!(bench.record(Call::Order, VenueCallResult::Answered), Phase::Closed);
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
