//! Periodic maintenance of a node: purges the log below its snapshot, gives the log writer idle time, checks the free
//! disk space, and hands leadership over if that is low or the state is wrong.
//!
//! The log writer gets its idle time every 100 ms, and the disk and the log are checked every 2 s. An error is logged, and the
//! next round tries again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use store::{Snapshots, Wal};
use tokio::time::{MissedTickBehavior, interval};

use crate::admin::Admin;
use crate::limits::TICK_LEASES;
use crate::shared::Shared;
use crate::storage::raft::Raft;

/// How often the log's writer is offered idle time.
const LOG_TICK: Duration = Duration::from_millis(100);

/// Log ticks between two ticks of the leader while there are leases.
const LOG_TICKS_BETWEEN_ENTRIES: u32 = (TICK_LEASES.as_millis() / LOG_TICK.as_millis()) as u32;

/// Log ticks between two rounds of the slow work: snapshots, purges and the disk.
const SLOW_TICKS: u64 = 20;

pub(crate) async fn keep_house(
    shared: Arc<Shared>,
    raft: Raft,
    wal: Wal,
    snapshots: Arc<Snapshots>,
    admin: Admin,
) {
    let mut every = interval(LOG_TICK);
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for tick in 0_u64.. {
        every.tick().await;
        // While there are leases, the leader's next tick comes as soon as a mark would, and serves as one.
        let has_leases = shared.next_end.borrow().is_some();
        wal.tick(if has_leases { LOG_TICKS_BETWEEN_ENTRIES } else { 1 });
        let out_of_service = shared.out_of_service();
        if tick.is_multiple_of(SLOW_TICKS) {
            take_snapshot(&shared, &raft, &wal, &snapshots).await;
            let is_disk_low = look_at_disk(&admin, &wal);
            purge(&raft, &wal, is_disk_low).await;
            if is_disk_low && let Err(error) = snapshots.keep_latest() {
                tracing::warn!(%error, "cannot remove an older snapshot");
            }
            if shared.leadership.borrow().leader == Some(shared.node) {
                hand_over_if_unfit(&admin, out_of_service, is_disk_low).await;
            }
        }
    }
}

/// Takes a snapshot when the log after the last one exceeds both the configured limit and the size of that snapshot. A
/// start reads the last snapshot and the log after it: so neither reading nor writing costs more than twice what one of
/// them does.
async fn take_snapshot(shared: &Shared, raft: &Raft, wal: &Wal, snapshots: &Snapshots) {
    let snapshot = raft.metrics().borrow_watched().snapshot.map_or(0, |id| id.index);
    let behind = wal.bytes_after(snapshot);
    if behind <= shared.options.snapshot_bytes {
        return;
    }
    match snapshots.latest() {
        Ok(latest) if latest.as_ref().is_some_and(|latest| latest.raw_bytes() >= behind) => {}
        // openraft ignores this while it takes a snapshot. An error means that its core has stopped, which other tasks
        // notice.
        Ok(_) => drop(raft.trigger().snapshot().await),
        Err(error) => tracing::error!(%error, "cannot read the last snapshot"),
    }
}

/// Purges the log. Retention is by bytes: a follower that was away catches up from the log as long as the log's limit
/// allows. Entries differ in size, so a snapshot is taken when bytes could go that none covers yet.
///
/// While the disk is low, everything that the snapshot covers goes. A follower that was away then needs a snapshot.
async fn purge(raft: &Raft, wal: &Wal, disk_low: bool) {
    let snapshot = raft.metrics().borrow_watched().snapshot.map_or(0, |id| id.index);
    if disk_low && snapshot > 0 {
        let _ = raft.trigger().purge_log(snapshot).await;
        return;
    }
    let Some(purgeable) = wal.purgeable() else { return };
    // An error here means that the core has stopped, which other tasks notice.
    if snapshot < purgeable.index {
        let _ = raft.trigger().snapshot().await;
    }
    if snapshot > 0 {
        let _ = raft.trigger().purge_log(snapshot.min(purgeable.index)).await;
    }
}

/// Measures the free disk space, publishes whether it is below the reserve, and returns that.
fn look_at_disk(admin: &Admin, wal: &Wal) -> bool {
    let (shared, was_low) = (&admin.shared, admin.shared.space.is_low(admin.shared.node));
    let is_low = match wal.disk_space() {
        Ok(space) => {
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

/// Hands leadership over if this leader's state is wrong or its disk is low. If nobody takes over, the next slow tick
/// tries again.
async fn hand_over_if_unfit(admin: &Admin, out_of_service: bool, is_disk_low: bool) {
    if out_of_service {
        tracing::error!("this leader's state differs from the majority's: it hands leadership over");
        let _ = admin.hand_over(None, None).await;
    } else if is_disk_low
        && let Some(successor) = admin.find_replacement(&BTreeSet::new(), |_| true).await
        && admin.hand_over(Some(successor), None).await.is_ok()
    {
        tracing::warn!(%successor, "the disk of this leader is almost full: it handed leadership over");
    }
}
