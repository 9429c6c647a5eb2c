//! Clocks of a simulated node. Both drift from true time, and the wall clock can be stepped. All derive from
//! the time of the simulation.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use consensus::environment::Clock;

/// Unix time in milliseconds at the start of a run.
pub(crate) const EPOCH_MS: i64 = 1_700_000_000_000;

/// Leap of the clocks before the last phase of a run that evicts keys. Settled orders leave the memory after
/// a day.
pub(crate) const LEAP: Duration = Duration::from_secs(25 * 60 * 60);

/// Returns the elapsed time of the simulation in nanoseconds.
pub(crate) fn now_ns() -> u64 {
    turmoil::sim_elapsed().map_or(0, |elapsed| elapsed.as_nanos() as u64)
}

/// Returns the true Unix time in milliseconds.
pub(crate) fn true_ms() -> i64 {
    EPOCH_MS + (now_ns() / 1_000_000) as i64
}

pub(crate) struct NodeClock {
    drift_ppm: i64,
    /// Monotonic clock at the start of the run. It differs for each node, because the monotonic clocks of two
    /// machines are unrelated.
    boot_ns: AtomicU64,
    wall_offset_ms: AtomicI64,
}

impl NodeClock {
    pub(crate) fn new(drift_ppm: i64, boot_ns: u64) -> Self {
        Self { drift_ppm, boot_ns: AtomicU64::new(boot_ns), wall_offset_ms: AtomicI64::new(0) }
    }

    /// Steps the wall clock.
    pub(crate) fn step(&self, by_ms: i64) {
        self.wall_offset_ms.fetch_add(by_ms, Ordering::Relaxed);
    }

    pub(crate) fn leap_monotonic(&self, by: Duration) {
        self.boot_ns.fetch_add(by.as_nanos() as u64, Ordering::Relaxed);
    }

    /// Returns the time since the start of the run as this node's drifting clock measures it.
    fn run_ns(&self) -> u64 {
        let true_ns = i128::from(now_ns());
        (true_ns + true_ns * i128::from(self.drift_ppm) / 1_000_000) as u64
    }
}

impl Clock for NodeClock {
    fn monotonic_ns(&self) -> u64 {
        self.boot_ns.load(Ordering::Relaxed) + self.run_ns()
    }

    fn wall_ns(&self) -> i64 {
        (EPOCH_MS + self.wall_offset_ms.load(Ordering::Relaxed)) * 1_000_000 + self.run_ns() as i64
    }
}
