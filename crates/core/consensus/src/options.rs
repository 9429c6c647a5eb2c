//! Settings of a node, such as heartbeat and election timeout, and the openraft configuration that follows
//! from them.
//!
//! They come from the configuration file, and are converted for openraft at every start. If openraft rejects
//! them, the node does not start.

use std::time::Duration;

use domain::{FeatureLevel, NodeId};
use openraft::{Config, SnapshotPolicy};

use crate::limits::{
    REPLICATION_ENTRIES_MAX, SNAPSHOT_INSTALL_TIMEOUT, SNAPSHOT_STAGGER_DIVISOR, SNAPSHOT_TURNS,
};
use crate::{Error, FirstUsers};

/// Settings of a node in its Raft group.
#[derive(Clone, Debug)]
pub struct Options {
    pub timeouts: Timeouts,
    /// A snapshot is taken after at most this many entries.
    pub snapshot_entries: u64,
    /// A snapshot is taken after this many bytes of log, or after as many as the last snapshot has if that is
    /// more.
    pub snapshot_bytes: u64,
    /// Memory that this node may use.
    pub memory_limit_bytes: usize,
    /// Version of the program, shown in the status.
    pub version: String,
    /// The newest feature level that this node reports as readable. It is below [`FeatureLevel::NEWEST`] only
    /// in tests of upgrades.
    pub newest_level: FeatureLevel,
    /// Process id, shown in the status.
    pub pid: u32,
    /// The users of a cluster that this node initialises.
    pub first_users: FirstUsers,
    /// Whether the node serves no client while it catches up with a cluster that it joins. First users imply
    /// it.
    pub is_exposed: bool,
    /// Whether this node leads only while no other can.
    pub leads_last: bool,
}

/// Timeouts that detect a failed leader. A follower suspects it after six heartbeats of silence. Unless a
/// majority agrees, the follower stands for election after `election_max` plus a random time between
/// `election_min` and `election_max`, so after 0.6 to 0.8 s with [`Timeouts::LAN`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    pub heartbeat: Duration,
    pub election_min: Duration,
    pub election_max: Duration,
}

impl Timeouts {
    /// For nodes in one room, on one switch.
    pub const LAN: Self = Self::from_ms(50, 200, 400);
    /// For busy or virtual machines with pauses of some 100 ms.
    pub const ROBUST: Self = Self::from_ms(100, 400, 800);

    pub const fn from_ms(heartbeat: u64, election_min: u64, election_max: u64) -> Self {
        Self {
            heartbeat: Duration::from_millis(heartbeat),
            election_min: Duration::from_millis(election_min),
            election_max: Duration::from_millis(election_max),
        }
    }

    /// Returns timeouts for distant sites: ten round trips for an election, as etcd advises, and never below
    /// [`Timeouts::LAN`]. A heartbeat times out after one heartbeat interval, so that is longer than a round
    /// trip. Example: a round trip of 40 ms gives a heartbeat of 100 ms and an election timeout of 400 to 800
    /// ms.
    pub fn wan(round_trip: Duration) -> Self {
        let heartbeat = (round_trip * 5 / 2).max(Self::LAN.heartbeat);
        let election_min = (round_trip * 10).max(heartbeat * 4);
        Self { heartbeat, election_min, election_max: election_min * 2 }
    }
}

impl Options {
    /// Returns the configuration of openraft. openraft must never purge the log by itself: entries below the
    /// last snapshot are kept as long as the log's own limit in bytes allows. `housekeeping` purges them.
    pub(crate) fn raft_config(&self, node: NodeId) -> Result<Config, Error> {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let Timeouts { heartbeat, election_min, election_max } = self.timeouts;

        let config = Config {
            cluster_name: "tenure".into(),

            heartbeat_interval: ms(heartbeat),
            election_timeout_min: ms(election_min),
            election_timeout_max: ms(election_max),
            // A node that alone has lost the leader must not raise the term, which would depose that leader.
            enable_pre_vote: Some(true),
            // `leader/heartbeats.rs` sends the heartbeats, and `failover/timer.rs` switches the election
            // timer on.
            enable_tick: false,
            enable_elect: false,
            // A restarted leader has lost its stopwatch and its promises in flight: it must be elected again.
            enable_leader_restore: Some(false),
            // A follower whose log has become shorter has lost data, and must not be accepted again.
            allow_log_reversion: None,
            // `leader/heartbeats.rs` silences a leader without a quorum.
            quorum_loss_probe_interval: None,

            // Replication starts when an entry is appended, and runs in parallel with the leader's own sync.
            broadcast_submitted_on_append: Some(true),
            // openraft must not suppress a heartbeat: `leader/heartbeats.rs` triggers only those that are
            // due.
            heartbeat_min_interval: Some(0),
            max_payload_entries: REPLICATION_ENTRIES_MAX,
            max_append_entries: Some(4096),
            // The first pause before an unreachable peer is tried again. openraft doubles it, up to 1 s.
            backoff: Some("50ms".into()),

            snapshot_policy: SnapshotPolicy::LogsSinceLast(staggered(self.snapshot_entries, node)),
            // In effect unlimited, so that only `housekeeping` purges the log.
            max_in_snapshot_log_to_keep: u64::MAX / 2,
            replication_lag_threshold: u64::MAX / 2,
            install_snapshot_timeout: ms(SNAPSHOT_INSTALL_TIMEOUT),
            ..Config::default()
        };
        config.validate().map_err(|error| Error::Options(error.to_string()))
    }
}

/// Returns the number of entries between two snapshots of a node. It differs a little between nodes, so that
/// they do not all write their snapshots at once.
fn staggered(snapshot_entries: u64, node: NodeId) -> u64 {
    let turn = node.0 % SNAPSHOT_TURNS;
    snapshot_entries - turn * (snapshot_entries / SNAPSHOT_STAGGER_DIVISOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_take_snapshots_at_different_entries() {
        let intervals = |entries| [1, 2, 7, 8].map(|id| staggered(entries, NodeId(id)));
        assert_eq!(intervals(50_000), [49_610, 49_220, 47_270, 50_000]);
        assert_eq!(intervals(1), [1; 4]);
    }
}
