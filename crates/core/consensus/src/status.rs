//! The status of a node: what it knows about itself and the group.
//!
//! A value that this node does not know is `None` or empty.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use domain::{Digest, NodeId};

use crate::health::memory::MemoryStatus;
use crate::health::withdrawal::Fault;
use crate::types::{Contact, Member};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    Candidate,
    Learner,
}

impl Role {
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
        }
    }
}

/// The status of a node in its own view. Leadership in it is a belief;
/// [`Replica::read`](crate::Replica::read) proves it.
#[derive(Clone, Debug)]
pub struct Status {
    pub node: NodeId,
    pub contact: Contact,
    /// `None` until the node has initialised a cluster, or was adopted by one.
    pub cluster_id: Option<[u8; 16]>,
    pub role: Role,
    /// The newest term whose vote is durable here; it never goes back.
    pub term: u64,
    /// The leader of this term.
    pub leader: Option<NodeId>,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    /// Last index of the newest snapshot, and last index that was purged from the log.
    pub snapshot: u64,
    pub purged: u64,
    /// Index of the latest checkpoint, and the digest of the state just before it.
    pub digest: Option<(u64, Digest)>,
    /// Last index at which each peer's log matches this leader's; `None` unless this node leads.
    pub replication: Option<BTreeMap<NodeId, Option<u64>>>,
    /// Nodes that have durably acknowledged an entry of the last seconds to this leader; `None` unless this
    /// node leads.
    pub up: Option<BTreeSet<NodeId>>,
    /// Whether this node leads a majority that is up, or hears from its leader.
    pub connected: bool,
    /// Milliseconds by which the wall clocks of others are ahead of this leader's; empty unless this node
    /// leads.
    pub clocks: BTreeMap<NodeId, i64>,
    pub members: Vec<Member>,
    pub draining: bool,
    pub out_of_service: bool,
    /// The reason for being out of service.
    pub fault: Option<Fault>,
    /// The data directory is empty, although a running cluster lists this node as a member.
    pub data_lost: bool,
    pub disk_low: bool,
    pub memory: MemoryStatus,
    /// The strategies that have used up their part of the reserve during a shortage of memory or disk space.
    pub without_room: BTreeSet<domain::StrategyId>,
    /// Set while the disk hangs: the time for which the log writer has finished no write.
    pub disk_stall: Option<Duration>,
    /// Set while no entries are applied here: the time since the last one.
    pub commit_pause: Option<Duration>,
    /// Set while this node leads and is slow: the time that a commit takes.
    pub slow_commit: Option<Duration>,
    /// The node reaches no leader, and refuses requests at once.
    pub cut_off: bool,
    pub log_bytes: u64,
    pub commands_waiting: usize,
    pub version: String,
    pub pid: u32,
}

impl Status {
    /// Returns how many voters may still fail; `None` if this node does not lead.
    pub fn failure_tolerance(&self) -> Option<usize> {
        let voters = self.members.iter().filter(|member| member.voter).map(|member| member.id);
        let up = self.up.as_ref()?;
        Some(failure_tolerance(&voters.collect(), up))
    }
}

fn failure_tolerance(voters: &BTreeSet<NodeId>, up: &BTreeSet<NodeId>) -> usize {
    let voters_up = voters.intersection(up).count();
    let majority = voters.len() / 2 + 1;
    voters_up.saturating_sub(majority)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_beyond_a_majority_may_fail() {
        let tolerance = |voters: &[u64], up: &[u64]| {
            let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
            failure_tolerance(&ids(voters), &ids(up))
        };
        assert_eq!(tolerance(&[1, 2, 3], &[1, 2, 3]), 1);
        assert_eq!(tolerance(&[1, 2, 3], &[1, 3]), 0);
        assert_eq!(tolerance(&[1, 2, 3], &[1]), 0);
        assert_eq!(tolerance(&[1], &[1]), 0);
        assert_eq!(tolerance(&[1, 2], &[1, 2, 3]), 0, "a learner keeps nothing alive");
        assert_eq!(tolerance(&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]), 2);
    }
}
