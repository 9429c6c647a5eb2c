//! Watches the two outcomes on which every request depends: the log writer finishes its writes, and entries
//! are applied.
//!
//! It adds no writes: an idle leader commits a tick every second. Only time in which this process ran counts,
//! so a pause of the machine is no fault. A leader whose disk hangs hands over, and after a minute any such
//! node ends its process.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use store::WalMetrics;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::admin::Admin;
use crate::limits::{DISK_STALL_FATAL, PROGRESS_INTERVAL};
use crate::shared::Shared;

/// Runs for the life of the node.
pub(crate) async fn watch_progress(admin: Admin, log: Arc<WalMetrics>) {
    let stalled = Notify::new();

    // A hand-over can wait for the disk itself, and must not delay the end of the process.
    let resign = async {
        loop {
            stalled.notified().await;
            if admin.leads() && admin.shared.outcomes.disk_stall().is_some() {
                admin.resign(None, "the disk of the leader hangs").await;
            }
        }
    };

    tokio::select! {
        biased;
        () = observe(&admin.shared, &log, &stalled) => {}
        () = resign => {}
    }
}

/// Samples the progress, and notifies `stalled` while the disk hangs. Returns only after it has ended the
/// process.
async fn observe(shared: &Shared, log: &WalMetrics, stalled: &Notify) {
    let mut sync_totals = (0, 0.0);
    loop {
        sleep(PROGRESS_INTERVAL).await;
        let was_stalled = shared.outcomes.disk_stall().is_some();

        // A full disk is no hang: the writer goes on when there is space, and a restart would not help.
        let has_work = log.queued.load(Relaxed) > 0 && log.waits_for_space.load(Relaxed) == 0;
        shared.outcomes.observe_writes(log.syncs.load(Relaxed), has_work);

        let applied = shared.applied.borrow().index;
        let is_member = shared.cluster_id.get().is_some();
        shared.outcomes.observe_applied(applied, is_member);
        if let Some(mean) = mean_sync_time(log, &mut sync_totals) {
            shared.outcomes.set_sync_time(mean);
        }
        // Wakes the other periodic checks, which share this timer.
        shared.outcomes.end_observation();

        let Some(stall) = shared.outcomes.disk_stall() else { continue };
        if stall >= DISK_STALL_FATAL {
            return shared
                .crash(&format!("the disk hangs: the log writer has finished no write for {stall:?}"));
        }
        if !was_stalled {
            tracing::error!(
                "the disk hangs: this node ends its process unless a write finishes within a minute"
            );
        }
        stalled.notify_one();
    }
}

/// Returns the mean duration of the syncs since the last call; `None` if there was none. `totals` keeps their
/// number and the sum of their seconds.
fn mean_sync_time(log: &WalMetrics, totals: &mut (u64, f64)) -> Option<Duration> {
    let times = log.sync_time.0.read();
    let count: u64 = times.counts.iter().sum();
    let seconds = times.sum;
    let (count_before, seconds_before) = std::mem::replace(totals, (count, seconds));

    // Without a new sync this divides by zero, and the conversion fails.
    let mean_seconds = (seconds - seconds_before) / count.saturating_sub(count_before) as f64;
    Duration::try_from_secs_f64(mean_seconds).ok()
}
