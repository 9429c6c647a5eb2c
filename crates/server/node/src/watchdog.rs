//! Watchdog: aborts the process when its main thread hangs for 20 s. Raft runs on that thread, and the other
//! threads would still report a healthy node. The supervisor then restarts it. The watchdog starts once the
//! node has recovered its data.
//!
//! While the main thread works, systemd's watchdog gets heartbeats as well. It covers a process that does not
//! run at all.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::host;
use crate::systemd::Heartbeat;

/// Interval at which the main thread increments its counter.
const TICK_INTERVAL: Duration = Duration::from_millis(250);

/// Interval at which the watchdog's thread reads that counter.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Consecutive checks without a new count before the process is aborted. Checks are counted instead of time,
/// because a suspended process makes no checks either.
const STALLED_CHECKS_MAX: u32 = 20;

/// Starts the watchdog for the runtime of this thread.
pub(crate) fn start() -> io::Result<()> {
    // This task runs on the main thread, so the counter stops when that thread hangs.
    let ticks = Arc::new(AtomicU64::new(0));
    let main_ticks = ticks.clone();
    tokio::spawn(async move {
        loop {
            main_ticks.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(TICK_INTERVAL).await;
        }
    });

    let watch = move || {
        let mut detector = HangDetector::default();
        let mut heartbeat = Heartbeat::from_environment();
        // The loop ends only when the main thread hangs. systemd gets a heartbeat only if the counter has
        // moved.
        while !detector.check(ticks.load(Ordering::Relaxed)) {
            if detector.stalled_checks == 0 {
                heartbeat.beat();
            }
            std::thread::sleep(CHECK_INTERVAL);
        }
        host::crash(&format!("the main thread hangs for {STALLED_CHECKS_MAX} s"));
    };
    std::thread::Builder::new().name("watchdog".into()).spawn(watch).map(drop)
}

#[derive(Default)]
struct HangDetector {
    last_count: u64,
    /// Number of checks in a row that found the counter unchanged.
    stalled_checks: u32,
}

impl HangDetector {
    /// Compares the counter with the last check. Returns true when the main thread hangs.
    fn check(&mut self, count: u64) -> bool {
        self.stalled_checks = if count == self.last_count { self.stalled_checks + 1 } else { 0 };
        self.last_count = count;
        self.stalled_checks >= STALLED_CHECKS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_count_resets_watchdog() {
        let mut detector = HangDetector::default();
        for _ in 1..STALLED_CHECKS_MAX {
            assert!(!detector.check(0));
        }
        assert!(!detector.check(1), "a sign");
        for _ in 1..STALLED_CHECKS_MAX {
            assert!(!detector.check(1));
        }
        assert!(detector.check(1));
    }
}
