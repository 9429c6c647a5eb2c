//! Periodic maintenance of a node: purges the log below its snapshot, gives the log writer idle time, checks
//! the free disk space, and hands leadership over if that is low or the state is wrong.
//!
//! The log writer gets its idle time every 100 ms, and the disk and the log are checked every 2 s. An error
//! is logged, and the next round tries again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use store::{Snapshots, Wal};
use tokio::time::{MissedTickBehavior, interval};

use crate::admin::Admin;
use crate::limits::TICK_IDLE;
use crate::shared::Shared;
use crate::storage::raft::Raft;

/// How often the log's writer is offered idle time.
const LOG_TICK: Duration = Duration::from_millis(100);

/// Idle log ticks before a mark: after a client's write, and after a tick of the leader. The second number
/// leaves the leader's next tick time to arrive.
const LOG_TICKS_AFTER_ACTIVITY: u32 = 2;
const LOG_TICKS_AFTER_TICK: u32 = 2 + (TICK_IDLE.as_millis() / LOG_TICK.as_millis()) as u32;

/// Log ticks between two rounds of the slow work: snapshots, purges and the disk.
const SLOW_TICKS: u64 = 20;

/// Runs the maintenance for the life of the node.
pub(crate) async fn keep_house(
    shared: Arc<Shared>,
    raft: Raft,
    wal: Wal,
    snapshots: Arc<Snapshots>,
    admin: Admin,
) {
    let mut timer = interval(LOG_TICK);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);

    for tick in 0_u64.. {
        timer.tick().await;

        // An idle log writes a mark after its last sync, so that damage before it cannot pass for an
        // interrupted write. A later entry does the same, so the leader's ticks need no marks between them.
        let is_active = shared.last_batch.lock().is_active;
        wal.tick(if is_active { LOG_TICKS_AFTER_ACTIVITY } else { LOG_TICKS_AFTER_TICK });

        // This call also withdraws a node whose state differs from the majority's.
        let out_of_service = shared.out_of_service();
        if !tick.is_multiple_of(SLOW_TICKS) {
            continue;
        }

        snapshot_if_due(&shared, &raft, &wal, &snapshots).await;

        let is_disk_low = check_disk_space(&admin, &wal);
        purge(&raft, &wal, is_disk_low).await;
        // `keep_latest` deletes all older snapshots.
        if is_disk_low && let Err(error) = snapshots.keep_latest() {
            tracing::warn!(%error, "cannot remove an older snapshot");
        }

        if shared.leadership.borrow().leader == Some(shared.node) {
            hand_over_if_unfit(&admin, out_of_service, is_disk_low).await;
        }
    }
}

/// Takes a snapshot when the log after the last one exceeds both the configured limit and the size of that
/// snapshot.
///
/// The limit bounds the log that a start must apply. The second condition keeps a large state from being
/// written again for a log that is smaller than the state.
async fn snapshot_if_due(shared: &Shared, raft: &Raft, wal: &Wal, snapshots: &Snapshots) {
    let log_bytes = wal.bytes_after(last_snapshot_index(raft));
    if log_bytes <= shared.options.snapshot_bytes {
        return;
    }

    match snapshots.latest() {
        Ok(latest) if latest.as_ref().is_some_and(|latest| latest.raw_bytes() >= log_bytes) => {}
        // openraft ignores this while it takes a snapshot. An error means that its core has stopped, which
        // other tasks notice.
        Ok(_) => drop(raft.trigger().snapshot().await),
        Err(error) => tracing::error!(%error, "cannot read the last snapshot"),
    }
}

/// Purges the log up to `wal.purgeable()`, which leaves the newest `log.retain` bytes (a setting). A follower
/// that was away can catch up from them.
///
/// While the disk is low, all entries that the snapshot covers are purged. Such a follower then needs a
/// snapshot.
async fn purge(raft: &Raft, wal: &Wal, is_disk_low: bool) {
    // The triggers below fail only if openraft's core has stopped, which other tasks notice.
    let snapshot_index = last_snapshot_index(raft);
    if is_disk_low && snapshot_index > 0 {
        let _ = raft.trigger().purge_log(snapshot_index).await;
        return;
    }

    // Only entries that a snapshot covers can be purged. A new snapshot lets a later round purge the rest.
    let Some(purgeable) = wal.purgeable() else { return };
    if snapshot_index < purgeable.index {
        let _ = raft.trigger().snapshot().await;
    }
    if snapshot_index > 0 {
        let _ = raft.trigger().purge_log(snapshot_index.min(purgeable.index)).await;
    }
}

/// Returns the index of the last entry in the newest snapshot; 0 if there is none.
fn last_snapshot_index(raft: &Raft) -> u64 {
    raft.metrics().borrow_watched().snapshot.map_or(0, |id| id.index)
}

/// Measures the free disk space, publishes whether it is below the reserve, and returns that.
fn check_disk_space(admin: &Admin, wal: &Wal) -> bool {
    let shared = &admin.shared;
    let was_low = shared.space.is_low(shared.node);

    let is_low = match wal.disk_space() {
        Ok(space) => {
            shared.space.set_reserve(space.reserve_bytes);
            if space.is_low() && !was_low {
                tracing::error!(
                    available_bytes = space.available_bytes,
                    reserve_bytes = space.reserve_bytes,
                    "the disk is almost full: deleting log entries and snapshots that are not needed"
                );
            }
            space.is_low()
        }
        Err(error) => {
            tracing::warn!(%error, "cannot read the free space of the disk");
            was_low
        }
    };

    shared.space.update(&admin.voters(), [(shared.node, Some(is_low))]);
    is_low
}

/// Hands leadership over if this leader's state is wrong, its disk is low, or it leads last. If no node takes
/// over, the next slow tick tries again.
async fn hand_over_if_unfit(admin: &Admin, out_of_service: bool, is_disk_low: bool) {
    if out_of_service {
        tracing::error!("this leader is out of service: it hands leadership over");
        let _ = admin.hand_over(None, None).await;
        return;
    }

    // This leader can still serve, so it keeps leadership unless it finds a replacement.
    if !is_disk_low && !admin.shared.options.leads_last {
        return;
    }

    // Any voter will do that would lead and can trade as much; no keys need to be tried first.
    let Some(successor) = admin.find_replacement(&BTreeSet::new(), |_| true).await else { return };
    if !is_disk_low {
        admin.resign(Some(successor), "this node leads last").await;
    } else if admin.hand_over(Some(successor), None).await.is_ok() {
        tracing::warn!(%successor, "the disk of this leader is almost full: it handed leadership over");
    }
}
