//! [`LimitGuard`] checks a run against its limits of time and steps. Luau calls it at every loop iteration
//! and function call, the libraries in Rust every 1,024 values. The first limit that a run exceeds stops it
//! for good: a script that catches the error gets it again at the next check.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use crate::error::Limit;
use crate::limits::Limits;

/// Monotonic clock: returns the time since any fixed instant.
pub type Clock = Arc<dyn Fn() -> Duration + Send + Sync>;

/// Time and step limit of the current run. The fields are atomic only because an engine can move between
/// threads; one thread uses it at a time.
pub(crate) struct LimitGuard {
    clock: Clock,
    deadline_ns: AtomicU64,
    steps_left: AtomicU64,
    /// Index in [`LIMITS`] of the limit that stopped the run, or [`NO_LIMIT_EXCEEDED`].
    exceeded_index: AtomicU8,
}

/// An index beyond the end of [`LIMITS`].
const NO_LIMIT_EXCEEDED: u8 = u8::MAX;

/// Every limit, so that an atomic can hold one as its index.
const LIMITS: [Limit; 6] =
    [Limit::Time, Limit::Steps, Limit::Memory, Limit::Requests, Limit::ResultSize, Limit::ResultDepth];

impl LimitGuard {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, deadline_ns: 0.into(), steps_left: 0.into(), exceeded_index: NO_LIMIT_EXCEEDED.into() }
    }

    /// Begins a run: its time counts from now, and the limit that stopped the previous run is forgotten.
    pub(crate) fn start(&self, limits: &Limits) {
        self.deadline_ns.store(nanoseconds((self.clock)() + limits.time), Relaxed);
        self.steps_left.store(limits.steps, Relaxed);
        self.exceeded_index.store(NO_LIMIT_EXCEEDED, Relaxed);
    }

    /// Counts one step. Returns the limit that stopped the run, now or before.
    pub(crate) fn check(&self) -> Option<Limit> {
        if self.exceeded().is_none() {
            let steps_left = self.steps_left.load(Relaxed);
            if nanoseconds((self.clock)()) > self.deadline_ns.load(Relaxed) {
                self.end(Limit::Time);
            } else if steps_left == 0 {
                self.end(Limit::Steps);
            } else {
                self.steps_left.store(steps_left - 1, Relaxed);
            }
        }
        self.exceeded()
    }

    /// Stops the run. If it has already been stopped, the first limit stays.
    pub(crate) fn end(&self, limit: Limit) {
        if self.exceeded().is_none() {
            let index = LIMITS.iter().position(|known| *known == limit);
            let index = index.and_then(|index| u8::try_from(index).ok());
            self.exceeded_index.store(index.expect("every limit has its place"), Relaxed);
        }
    }

    /// Returns the limit that has stopped the run. Unlike [`Self::check`], it counts no step and reads no
    /// clock.
    pub(crate) fn exceeded(&self) -> Option<Limit> {
        LIMITS.get(usize::from(self.exceeded_index.load(Relaxed))).copied()
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a guard whose clock shows `now_ms`.
    fn watch(now_ms: &Arc<AtomicU64>) -> LimitGuard {
        let now_ms = now_ms.clone();
        LimitGuard::new(Arc::new(move || Duration::from_millis(now_ms.load(Relaxed))))
    }

    #[test]
    fn run_stays_stopped_after_time_limit() {
        let now_ms = Arc::new(AtomicU64::new(1000));
        let watch = watch(&now_ms);
        watch.start(&Limits { time: Duration::from_millis(100), ..Limits::default() });

        // The deadline itself is still within the limit.
        now_ms.store(1100, Relaxed);
        assert_eq!(watch.check(), None);
        now_ms.store(1101, Relaxed);
        assert_eq!(watch.check(), Some(Limit::Time));

        // Neither a second limit nor a clock before the deadline changes the verdict.
        watch.end(Limit::Memory);
        now_ms.store(0, Relaxed);
        assert_eq!(watch.check(), Some(Limit::Time));
    }

    #[test]
    fn step_limit_works_with_stopped_clock() {
        let watch = watch(&Arc::default());
        watch.start(&Limits { steps: 3, ..Limits::default() });
        assert_eq!([(); 4].map(|()| watch.check()), [None, None, None, Some(Limit::Steps)]);
    }

    #[test]
    fn every_limit_survives_its_encoding() {
        for limit in LIMITS {
            let watch = watch(&Arc::default());
            watch.end(limit);
            assert_eq!(watch.exceeded(), Some(limit));
        }
    }
}
