//! Rate limit on orders and cancels: the generic cell rate algorithm (GCRA, ITU-T I.371), exact in
//! nanoseconds of log time.
//!
//! Example: 50 in 10 s admits 26 at once, then one every 400 ms.
//!
//! The only state is one timestamp, the clock: when the messages so far would be over at an even pace of one
//! per interval `T`. Up to `burst` messages may run ahead of that pace, so fewer than `burst + W / T` arrive
//! in any time shorter than `W`. With a `burst` of half the count plus one, and `T` of the window divided by
//! the rest plus one, no window ever holds more than the count.

use crate::LogTime;
use crate::trading::limits::MessageRate;

const NS_PER_MS: u64 = 1_000_000;

impl MessageRate {
    /// Returns the number of messages that may come at once.
    pub fn burst(self) -> u64 {
        u64::from(self.count) / 2 + 1
    }

    /// Returns the interval `T` between two messages at the even pace.
    fn interval_ns(self) -> u64 {
        let beyond_burst = u64::from(self.count) - self.burst().min(self.count.into());
        self.per_ms.saturating_mul(NS_PER_MS).div_ceil(beyond_burst + 1)
    }

    /// Returns the milliseconds, rounded up, until `messages` more can be sent at once. 0: they can be sent
    /// now.
    pub fn wait_ms(self, clock: LogTime, messages: u64, now: LogTime) -> u64 {
        self.excess_ms(self.clock_after(clock, messages, now), now)
    }

    /// Returns the clock after `messages` more. Rejected messages move it no further than a full burst: a
    /// client that retries is not locked out for longer.
    pub fn count(self, clock: LogTime, messages: u64, now: LogTime) -> LogTime {
        self.clock_after(clock, messages, now).min(self.clock_max(now))
    }

    /// Returns the clock after one more message. Unlike in [`Self::count`], one beyond the burst is a debt,
    /// which delays the later ones.
    pub(crate) fn count_with_debt(self, clock: LogTime, now: LogTime) -> LogTime {
        clock.max(now).plus_ns(self.interval_ns())
    }

    /// Returns the milliseconds, rounded up, until any debt is paid off and one more message can be sent.
    pub(crate) fn wait_ms_with_debt(self, clock: LogTime, now: LogTime) -> u64 {
        self.excess_ms(self.count_with_debt(clock, now), now)
    }

    /// Returns the milliseconds, rounded up, by which a clock is later than the rate allows.
    fn excess_ms(self, clock: LogTime, now: LogTime) -> u64 {
        clock.as_ns().saturating_sub(self.clock_max(now).as_ns()).div_ceil(NS_PER_MS)
    }

    /// Returns the clock after `messages` more, even if they exceed the rate.
    fn clock_after(self, clock: LogTime, messages: u64, now: LogTime) -> LogTime {
        // A clock that was set under a slower rate counts for at most a burst of this rate.
        let clock = clock.max(now).min(self.clock_max(now));
        clock.plus_ns(self.interval_ns().saturating_mul(messages))
    }

    /// Returns the latest clock that the rate allows: a full burst ahead of `now`.
    fn clock_max(self, now: LogTime) -> LogTime {
        now.plus_ns(self.interval_ns().saturating_mul(self.burst()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Sends one message after each gap, and returns the times of those that pass. All are in nanoseconds.
    fn admitted(rate: MessageRate, gaps: &[u64]) -> Vec<u64> {
        let mut clock = LogTime::ZERO;
        let mut now = LogTime::ZERO;
        let mut admitted = Vec::new();
        for gap in gaps {
            now = now.plus_ns(*gap);
            if rate.wait_ms(clock, 1, now) == 0 {
                admitted.push(now.as_ns());
            }
            // Rejected messages are counted, too, and do no harm.
            clock = rate.count(clock, 1, now);
        }
        admitted
    }

    #[test]
    fn burst_passes_then_even_pace() {
        // 10 in a second: a burst of 6, and then one every 200 ms.
        let rate = MessageRate { count: 10, per_ms: 1000 };
        let at = |ms: u64| LogTime::from_ms(ms);
        let mut clock = LogTime::ZERO;
        for _ in 0..6 {
            assert_eq!(rate.wait_ms(clock, 1, at(0)), 0);
            clock = rate.count(clock, 1, at(0));
        }

        assert_eq!(rate.wait_ms(clock, 1, at(0)), 200);
        assert_eq!(rate.wait_ms(clock, 1, at(199)), 1);
        assert_eq!(rate.wait_ms(clock, 1, at(200)), 0);

        // Two messages at once need two intervals, and a whole burst needs six.
        assert_eq!(rate.wait_ms(clock, 2, at(200)), 200);
        assert_eq!(rate.wait_ms(clock, 6, at(1200)), 0);
    }

    #[test]
    fn extreme_rate_saturates_the_clock() {
        let rate = MessageRate { count: u32::MAX, per_ms: u64::MAX };
        assert_eq!(rate.count(LogTime::MAX, u64::MAX, LogTime::MAX), LogTime::MAX);
    }

    #[test]
    fn far_clock_delays_only_one_interval() {
        // A clock counts for at most a full burst, however far ahead it is. The interval is 10 ms.
        let rate = MessageRate { count: 2, per_ms: 10 };
        assert_eq!(rate.wait_ms(LogTime::MAX, 1, LogTime::from_ms(5)), 10);
    }

    #[test]
    fn count_of_zero_does_not_panic() {
        assert_eq!(
            MessageRate { count: 0, per_ms: 10 }.burst(),
            1,
            "the configuration check rejects it; here it must not panic"
        );
        assert!(MessageRate { count: 0, per_ms: 10 }.wait_ms(LogTime::ZERO, 2, LogTime::ZERO) > 0);
    }

    proptest! {
        #[test]
        fn window_never_exceeds_count(
            count in 2_u32..40,
            per_ms in 1_u64..50,
            // In percent of an even pace: mostly bursts, sometimes a pause.
            gaps in prop::collection::vec(prop_oneof![6 => Just(0_u64), 6 => 0_u64..300, 1 => 0_u64..20_000], 1..400),
        ) {
            let rate = MessageRate { count, per_ms };
            let pace_ns = per_ms * NS_PER_MS / u64::from(count) / 100;
            let gaps: Vec<u64> = gaps.iter().map(|gap| gap * pace_ns).collect();
            let times = admitted(rate, &gaps);

            // The fullest windows are those that begin with an admitted message.
            for (first, from) in times.iter().enumerate() {
                let until = from + per_ms * NS_PER_MS;
                let within = times[first..].iter().take_while(|time| **time < until).count();
                prop_assert!(within <= count as usize, "{within} of {count} from {from} ns");
            }
        }

        #[test]
        fn half_rate_always_passes(count in 2_u32..100, per_ms in 1_u64..1000) {
            let rate = MessageRate { count, per_ms };

            // Messages at the even pace all pass, and that pace is at least half of the rate.
            let gaps = vec![rate.interval_ns(); 300];
            prop_assert_eq!(admitted(rate, &gaps).len(), gaps.len());
            prop_assert!(rate.interval_ns() <= (per_ms * NS_PER_MS).div_ceil((count / 2).into()));
        }
    }
}
