//! Watchdog: aborts the process when its main thread hangs for 20 s. Raft runs on that thread, and the other threads would still
//! report a healthy node. The supervisor then restarts it. The watchdog starts once the node has recovered its data.
//!
//! While the main thread works, systemd's watchdog gets signs of life as well. It covers a process that does not run at all.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::host;
use crate::systemd::Heartbeat;

/// Interval at which the main thread increments its counter.
const SIGN_INTERVAL: Duration = Duration::from_millis(250);

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Consecutive checks without a new count before the process is aborted. Checks are counted instead of time, because a suspended
/// process makes no checks either.
const LOOKS_MAX: u32 = 20;

/// Starts the watchdog for the runtime of this thread.
pub(crate) fn start() -> io::Result<()> {
    let signs = Arc::new(AtomicU64::new(0));
    let given = signs.clone();
    tokio::spawn(async move {
        loop {
            given.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(SIGN_INTERVAL).await;
        }
    });
    let watch = move || {
        let (mut looks, mut heartbeat) = (HangDetector::default(), Heartbeat::from_environment());
        while !looks.look(signs.load(Ordering::Relaxed)) {
            if looks.in_vain == 0 {
                heartbeat.beat();
            }
            std::thread::sleep(LOOK_INTERVAL);
        }
        host::crash(&format!("the main thread hangs for {LOOKS_MAX} s"));
    };
    std::thread::Builder::new().name("watchdog".into()).spawn(watch).map(drop)
}

#[derive(Default)]
struct HangDetector {
    last_sign: u64,
    in_vain: u32,
}

impl HangDetector {
    /// Compares the counter with the last check. Returns true when the main thread hangs.
    fn look(&mut self, sign: u64) -> bool {
        self.in_vain = if sign == self.last_sign { self.in_vain + 1 } else { 0 };
        self.last_sign = sign;
        self.in_vain >= LOOKS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_count_resets_watchdog() {
        let mut looks = HangDetector::default();
        for _ in 1..LOOKS_MAX {
            assert!(!looks.look(0));
        }
        assert!(!looks.look(1), "a sign");
        for _ in 1..LOOKS_MAX {
            assert!(!looks.look(1));
        }
        assert!(looks.look(1));
    }
}
