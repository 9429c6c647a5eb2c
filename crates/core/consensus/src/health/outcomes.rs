//! Measures for how long the log writer and apply of this node have made no progress. Both are sampled at a
//! fixed interval.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::limits::{COMMIT_PAUSE_MAX, DISK_STALL_MAX, PROGRESS_INTERVAL};

#[derive(Default)]
pub(crate) struct Outcomes {
    /// Counts the finished writes.
    writes: Mutex<Standstill>,
    /// Counts the applied entries.
    applied: Mutex<Standstill>,
    /// Mean duration of the last syncs.
    sync_time: Mutex<Duration>,
    observed: Notify,
}

/// Time for which a counter has not moved.
#[derive(Clone, Copy, Default)]
struct Standstill {
    count: u64,
    time: Duration,
}

impl Outcomes {
    /// Samples the number of finished writes. A writer without work does not stall.
    pub(crate) fn observe_writes(&self, count: u64, has_work: bool) {
        self.writes.lock().observe(count, has_work);
    }

    /// Samples the applied index. A node that belongs to no cluster does not stall.
    pub(crate) fn observe_applied(&self, index: u64, is_member: bool) {
        self.applied.lock().observe(index, is_member);
    }

    /// Wakes the tasks that wait in [`Self::next_observation`].
    pub(crate) fn end_observation(&self) {
        self.observed.notify_waiters();
    }

    /// Waits for at most [`PROGRESS_INTERVAL`]. Periodic checks share this one timer, because wake-ups are
    /// most of what an idle node costs.
    pub(crate) async fn next_observation(&self) {
        self.observed.notified().await;
    }

    pub(crate) fn set_sync_time(&self, time: Duration) {
        *self.sync_time.lock() = time;
    }

    /// Returns for how long the log writer has finished no write, if its disk counts as hung.
    pub(crate) fn disk_stall(&self) -> Option<Duration> {
        Some(self.writes.lock().time).filter(|time| *time >= DISK_STALL_MAX)
    }

    /// Returns for how long the entry `applied` has been the last one, if that is longer than a working
    /// cluster pauses.
    pub(crate) fn commit_pause(&self, applied: u64) -> Option<Duration> {
        // The last sample can be older than `applied`, and then its standstill has ended.
        let Standstill { count, time } = *self.applied.lock();
        (time >= COMMIT_PAUSE_MAX && count == applied).then_some(time)
    }

    pub(crate) fn sync_time(&self) -> Duration {
        *self.sync_time.lock()
    }
}

impl Standstill {
    fn observe(&mut self, count: u64, should_move: bool) {
        let is_still = should_move && count == self.count;
        self.count = count;

        // Samples are counted instead of elapsed time, so that a pause of the process is no stall.
        self.time = if is_still { self.time + PROGRESS_INTERVAL } else { Duration::ZERO };
    }
}
