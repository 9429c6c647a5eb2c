//! Ends the process when apply is stuck: entries are committed, and none is applied for 10 s.
//!
//! openraft does not report that the task of its state machine hangs, and a node that votes but does not
//! apply is worse than none. A snapshot that replaces the state may take up to 120 s.
//!
//! The check runs every second. A program must call `abort_on_panic` first of all, so that a panic ends the
//! process, too.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{MissedTickBehavior, interval};

use crate::limits::{APPLY_STUCK_TIMEOUT, SNAPSHOT_INSTALL_TIMEOUT};
use crate::shared::Shared;
use crate::storage::raft::Raft;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Makes a panic in any task end the process. A node that lost a task would go on voting with a broken state
/// machine.
pub fn abort_on_panic() {
    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print_panic(panic);
        std::process::abort();
    }));
}

/// Runs for the life of the node, and ends the process when apply is stuck.
pub(crate) async fn watch_apply(shared: Arc<Shared>, raft: Raft) {
    let metrics = raft.metrics();
    let mut checks = interval(CHECK_INTERVAL);

    // A process that was paused has missed checks, and these are not made up for: only time counts in which
    // it could have applied something.
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let mut progress = Progress::default();
    loop {
        checks.tick().await;
        let committed = metrics.borrow_watched().local_committed.map_or(0, |id| id.index);
        let applied = shared.applied.borrow().index;

        let limit = match shared.installing.load(Ordering::Relaxed) {
            true => SNAPSHOT_INSTALL_TIMEOUT,
            false => APPLY_STUCK_TIMEOUT,
        };
        if progress.is_stuck(applied, committed, limit) {
            return shared.crash(&format!(
                "apply is stuck: no entry applied for {limit:?}; applied index {applied}, committed index {committed}"
            ));
        }
    }
}

#[derive(Default)]
struct Progress {
    applied: u64,
    /// Checks since something was applied or there was nothing to do.
    checks_without_progress: u64,
}

impl Progress {
    /// Records one check. Returns whether committed entries have been pending for longer than `limit`, while
    /// none was applied.
    fn is_stuck(&mut self, applied: u64, committed: u64, limit: Duration) -> bool {
        let is_still = applied == self.applied && applied < committed;
        self.applied = applied;
        self.checks_without_progress = if is_still { self.checks_without_progress + 1 } else { 0 };
        self.checks_without_progress > limit.as_secs() / CHECK_INTERVAL.as_secs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[test]
    fn pending_work_without_progress_is_stuck() {
        let stuck_at = |applied, committed, limit| {
            let mut progress = Progress::default();
            (0..1000).find(|_| progress.is_stuck(applied, committed, limit))
        };
        assert_eq!(stuck_at(7, 8, LIMIT), Some(11), "the first look saw it move");
        assert_eq!(stuck_at(7, 8, 2 * LIMIT), Some(21));
        assert_eq!(stuck_at(8, 8, LIMIT), None, "nothing to do");
    }

    #[test]
    fn progress_restarts_the_timeout() {
        let mut progress = Progress::default();
        for applied in 1..=5 {
            for _ in 0..=10 {
                assert!(!progress.is_stuck(applied, 100, LIMIT), "at {applied}");
            }
        }
        assert!(progress.is_stuck(5, 100, LIMIT));
    }
}
