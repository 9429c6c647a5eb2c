//! The exchange's clock, estimated: this node's steady clock plus a measured offset.
//!
//! Orders, cancels and queries carry this time as their timestamp, and the exchange refuses one that is too
//! far off. Without a recent measurement no signed request is sent, except cancels. The wall clock of this
//! machine is never used.
//!
//! Example: `GET /time` leaves at 1,000 ms, and the answer "5,000,000 ms" arrives at 1,040 ms. The exchange
//! read its clock somewhere in between, so at 1,020 ms its time was 5,000,000 ms, with an error of at most 20
//! ms.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::limits::{CLOCK_AGE_MAX, CLOCK_DRIFT_PPM};

/// A clock in milliseconds that never runs backwards and also counts while the machine is suspended.
pub type SteadyClock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The estimate of one exchange's time.
pub struct ExchangeClock {
    steady_ms: SteadyClock,
    state: Mutex<ClockState>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ClockState {
    reading: Option<Reading>,
    /// Steady time of the last answer with the exchange's time. The reading can be older, because a more
    /// exact one is kept.
    checked_ms: u64,
    /// Whether there is a reading, and the exchange has rejected no timestamp since the last answer.
    is_trusted: bool,
}

/// One measurement of the exchange's clock.
#[derive(Clone, Copy, Debug)]
struct Reading {
    /// The exchange's time at `measured_ms` of the steady clock.
    exchange_ms: i64,
    measured_ms: u64,
    /// Maximum error at the measurement: half of the round trip.
    error_ms: u64,
}

impl Reading {
    /// Returns the maximum error at `steady_ms`. It grows with age, because clocks of two machines drift
    /// apart.
    fn error_at(&self, steady_ms: u64) -> u64 {
        self.error_ms + steady_ms.saturating_sub(self.measured_ms) * CLOCK_DRIFT_PPM / 1_000_000
    }

    /// Returns whether this new reading should replace `old`: it is at least as exact, or it contradicts
    /// `old`.
    fn supersedes(&self, old: &Self, steady_ms: u64) -> bool {
        let expected_ms = old.exchange_ms + self.measured_ms.cast_signed() - old.measured_ms.cast_signed();
        let old_error_ms = old.error_at(steady_ms);
        if self.error_ms <= old_error_ms {
            return true;
        }

        // A difference that both errors together cannot explain means that the exchange's clock was set.
        expected_ms.abs_diff(self.exchange_ms) > old_error_ms + self.error_ms
    }
}

impl ExchangeClock {
    pub fn new(steady_ms: SteadyClock) -> Self {
        Self { steady_ms, state: Mutex::default() }
    }

    /// Returns the time of this node's steady clock, which measures only spans.
    pub fn steady_ms(&self) -> u64 {
        (self.steady_ms)()
    }

    /// Returns the exchange's time in milliseconds since 1970; `None` if it was never measured, or too long
    /// ago.
    pub fn now_ms(&self) -> Option<i64> {
        let age_ms = self.steady_ms().saturating_sub(self.state.lock().checked_ms);
        let estimate_ms = self.estimate_ms()?;
        (age_ms <= CLOCK_AGE_MAX.as_millis() as u64).then_some(estimate_ms)
    }

    /// Returns the exchange's time by the last measurement, however old that is.
    pub fn estimate_ms(&self) -> Option<i64> {
        let Reading { exchange_ms, measured_ms, .. } = self.state.lock().reading?;
        Some(exchange_ms.saturating_add_unsigned(self.steady_ms().saturating_sub(measured_ms)))
    }

    /// Returns the time since the last measurement; `None` if there was none, or if the exchange has rejected
    /// a timestamp since.
    pub fn age(&self) -> Option<Duration> {
        let ClockState { checked_ms, is_trusted, .. } = *self.state.lock();
        is_trusted.then(|| Duration::from_millis(self.steady_ms().saturating_sub(checked_ms)))
    }

    /// Records an answer that has just arrived, with its round trip. Keeps the older reading if it is more
    /// exact, agrees with the new one, and the exchange has not rejected a timestamp since.
    pub fn learn(&self, exchange_ms: i64, round_trip: Duration) {
        // The exchange read its clock at some time during the round trip. The middle has the smallest worst
        // error.
        let steady_ms = self.steady_ms();
        let half_trip_ms = round_trip.as_millis() as u64 / 2;
        let measured_ms = steady_ms.saturating_sub(half_trip_ms);
        // The extra millisecond covers the rounding of the round trip.
        let new = Reading { exchange_ms, measured_ms, error_ms: half_trip_ms + 1 };

        let mut state = self.state.lock();
        let is_better = match state.reading {
            Some(old) if state.is_trusted => new.supersedes(&old, steady_ms),
            _ => true,
        };
        if is_better {
            state.reading = Some(new);
        }

        // An older reading that was kept has just been confirmed, so it counts as fresh too.
        state.checked_ms = steady_ms;
        state.is_trusted = true;
    }

    /// Marks the reading as doubtful after the exchange has rejected a timestamp. The reading stays in use
    /// until the next answer replaces it: without a timestamp not even a cancel could be sent, and a wrong
    /// timestamp is only refused.
    pub fn mark_doubtful(&self) {
        self.state.lock().is_trusted = false;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// An [`ExchangeClock`] on a steady clock, `now_ms`, that only the test moves.
    struct Bench {
        now_ms: Arc<AtomicU64>,
        clock: ExchangeClock,
    }

    fn bench() -> Bench {
        let now_ms = Arc::new(AtomicU64::new(1_000));
        let steady = now_ms.clone();
        Bench { now_ms, clock: ExchangeClock::new(Arc::new(move || steady.load(Ordering::Relaxed))) }
    }

    impl Bench {
        /// Measures an exchange whose clock is `ahead_ms` ahead of the steady clock and that answers after
        /// half of `round_trip_ms`.
        fn measure(&self, ahead_ms: i64, round_trip_ms: u64) {
            let sent_ms = self.now_ms.fetch_add(round_trip_ms, Ordering::Relaxed);
            let exchange_ms = sent_ms as i64 + round_trip_ms as i64 / 2 + ahead_ms;
            self.clock.learn(exchange_ms, Duration::from_millis(round_trip_ms));
        }

        /// Returns the estimated lead of the exchange's clock over the steady clock; `None` without a recent
        /// measurement.
        fn ahead_ms(&self) -> Option<i64> {
            Some(self.clock.now_ms()? - self.clock.steady_ms() as i64)
        }
    }

    #[test]
    fn half_of_round_trip_is_added() {
        let bench = bench();
        assert_eq!(bench.ahead_ms(), None);
        bench.measure(5_000, 40);
        assert_eq!(bench.ahead_ms(), Some(5_000));
    }

    #[test]
    fn exact_reading_survives_slower_answers() {
        let bench = bench();
        bench.measure(5_000, 2);
        bench.measure(5_015, 40);
        assert_eq!(bench.ahead_ms(), Some(5_000), "within the error of the slow answer");
        bench.measure(-5_000, 40);
        assert_eq!(bench.ahead_ms(), Some(-5_000), "the exchange's clock was set back");
    }

    #[test]
    fn reading_survives_a_rejected_timestamp() {
        let bench = bench();
        bench.measure(5_000, 2);
        bench.clock.mark_doubtful();
        assert_eq!((bench.ahead_ms(), bench.clock.age()), (Some(5_000), None));
        bench.measure(5_015, 40);
        assert_eq!((bench.ahead_ms(), bench.clock.age()), (Some(5_015), Some(Duration::ZERO)));
    }

    #[test]
    fn age_counts_from_last_answer() {
        let bench = bench();
        bench.measure(5_000, 2);
        bench.now_ms.fetch_add(10_000, Ordering::Relaxed);
        bench.measure(5_000, 40);
        bench.now_ms.fetch_add(7, Ordering::Relaxed);
        assert_eq!(bench.clock.age(), Some(Duration::from_millis(7)), "although the older reading is kept");
    }

    /// For 20 minutes, longer than a reading lives, every answer is slower than the first. Each must still
    /// count as a measurement.
    #[test]
    fn slower_answers_keep_reading_alive() {
        let bench = bench();
        bench.measure(5_000, 20);
        for _ in 0..40 {
            bench.now_ms.fetch_add(30_000, Ordering::Relaxed);
            bench.measure(5_000, 270);
            assert_eq!(bench.ahead_ms(), Some(5_000));
        }
    }

    #[test]
    fn old_reading_expires() {
        let bench = bench();
        bench.measure(5_000, 0);
        bench.now_ms.fetch_add(CLOCK_AGE_MAX.as_millis() as u64, Ordering::Relaxed);
        assert_eq!(bench.ahead_ms(), Some(5_000));
        bench.now_ms.fetch_add(1, Ordering::Relaxed);
        assert_eq!(bench.ahead_ms(), None);
    }
}
