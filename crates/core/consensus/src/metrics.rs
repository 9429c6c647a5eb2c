//! Counters and gauges of this crate. The crate `node` exports them.
//!
//! The other files of this crate count here, and `metrics` in `node` reads the numbers whenever Prometheus
//! asks. A restart begins at zero.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::activity::{ActivityCounts, Refusals};

/// A number that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn add(&self, by: u64) {
        self.0.fetch_add(by, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A number that goes up and down.
#[derive(Debug, Default)]
pub struct Gauge(AtomicU64);

impl Gauge {
    pub fn set(&self, to: u64) {
        self.0.store(to, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub struct Metrics {
    pub activity: Mutex<ActivityCounts>,
    pub refusals: Mutex<Refusals>,
    /// Monotonic time of the last successful quorum round, in nanoseconds; 0 before the first.
    pub quorum_proven_ns: Gauge,
    /// Commands that entered here and got an outcome.
    pub proposals_executed: Counter,
    /// Commands that entered here and were certainly not executed.
    pub proposals_refused: Counter,
    /// Commands that entered here and may or may not have been executed.
    pub proposals_unknown: Counter,
    /// Batches sent again, to a new leader or over a new connection.
    pub proposals_resent: Counter,
    /// Entries that this node proposed as leader, and the commands in them.
    pub entries_proposed: Counter,
    pub commands_proposed: Counter,
    /// Applied entries that held more than the cluster's own maintenance.
    pub entries_active: Counter,
    /// Applied commands, and how many of them were repetitions.
    pub commands_applied: Counter,
    pub commands_repeated: Counter,
    /// Quorum rounds for reads, and the reads that shared them.
    pub read_rounds: Counter,
    pub reads: Counter,
    pub reads_failed: Counter,
    pub leases_granted: Counter,
    pub leases_renewed: Counter,
    pub leases_released: Counter,
    pub leases_refused: Counter,
    /// Keys that have expired.
    pub keys_expired: Counter,
    /// Changes of leader that this node saw.
    pub leader_changes: Counter,
    pub snapshots_built: Counter,
    pub snapshots_installed: Counter,
    pub snapshots_sent: Counter,
    /// Sealed history files that this node wrote itself, and those that it fetched from a peer instead.
    pub history_files_written: Counter,
    pub history_files_fetched: Counter,
    /// History files that the state names and that were missing here at the last check.
    pub history_files_missing: Gauge,
    /// Those among them that no peer has sent for a while.
    pub history_files_lost: Gauge,
    /// History files that are not indexed yet.
    pub history_files_unindexed: Gauge,
    /// Rows written to the state store.
    pub state_rows_written: Counter,
    /// Seconds in which the state store lagged behind because too much changed.
    pub state_writes_put_off: Counter,
    /// Times that the whole state was written to the state store.
    pub state_rebuilds: Counter,
    /// Times that the contents of the state store were discarded: at a start, because they could not be used,
    /// or because this node's state is wrong.
    pub state_discarded: Counter,
    /// Requests of peers that were refused because they were damaged, or meant for another cluster or node.
    pub peer_requests_refused: Counter,
}
