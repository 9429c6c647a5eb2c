//! The status of a node, collected from Raft, the log and the shared state.
//!
//! No other node is asked. Other threads call this, so it must never take a lock while it holds one: a second
//! read of a lock waits behind a queued writer, which waits for the first.

use std::time::Duration;

use domain::NodeId;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;

use super::Replica;
use crate::admin;
use crate::limits::VOTER_SILENT_MAX;
use crate::status::{Role, Status};

impl Replica {
    /// Returns what this node knows now, without a quorum round.
    pub fn status(&self) -> Status {
        let members = admin::members(&self.shared);
        let fault = self.shared.fault();

        // One statement for each lock, because a guard in the struct below would live to its end.
        let applied = *self.shared.applied.borrow();
        let digest = *self.shared.checkpoint.borrow();
        let memory = self.shared.memory.status(&self.shared.state.read());
        let without_memory = self.shared.memory.strategies_without_room(&self.shared.state.read());
        let without_space = self.shared.space.strategies_without_room(&self.shared.state.read());
        let up = self.shared.as_leader.voters_up.borrow().clone();
        let clocks = self.shared.as_leader.clocks.borrow().clone();
        let metrics = self.raft.metrics().borrow_watched().clone();

        // Raft's own metrics are stale while its core waits for a slow disk, so these positions come from the
        // log.
        let log = self.wal.log_state();

        // A term counts once the vote in it is durable. Before that a power cut undoes it, and no other node
        // has learned of it.
        let term = metrics.current_term.min(self.wal.synced_term());
        let leader = metrics.current_leader.filter(|_| metrics.current_term == term);

        let index = |id: Option<crate::types::LogId>| id.map_or(0, |id| id.index);
        Status {
            node: self.shared.node,
            contact: self.shared.contact.clone(),
            cluster_id: self.shared.cluster_id.get().copied(),
            role: match metrics.state {
                ServerState::Leader => Role::Leader,
                ServerState::Candidate => Role::Candidate,
                ServerState::Follower => Role::Follower,
                ServerState::Learner | ServerState::Shutdown => Role::Learner,
            },
            term,
            leader: leader.map(NodeId),
            last_log: log.last.or(log.purged).map_or(0, |id| id.index),
            committed: index(metrics.local_committed),
            applied: applied.index,
            snapshot: index(metrics.snapshot),
            purged: log.purged.map_or(0, |id| id.index),
            digest,
            replication: metrics.replication.as_ref().map(|replication| {
                replication.iter().map(|(id, matching)| (NodeId(*id), matching.map(|id| id.index))).collect()
            }),
            connected: self.is_connected(),
            up,
            clocks,
            members,
            draining: self.shared.is_draining(),
            out_of_service: fault.is_some(),
            fault,
            // Claimed: a running cluster has called this empty node as its member.
            data_lost: self.admin.is_claimed(),
            disk_low: self.shared.space.is_low(self.shared.node),
            memory,
            without_room: without_memory.into_iter().chain(without_space).collect(),
            disk_stall: self.shared.outcomes.disk_stall(),
            commit_pause: self.shared.outcomes.commit_pause(applied.index),
            slow_commit: self.shared.commit_time.if_slow().filter(|_| self.admin.leads()),
            cut_off: self.shared.is_cut_off(),
            log_bytes: self.wal.retained_bytes(),
            commands_waiting: self.router.waiting(),
            version: self.shared.options.version.clone(),
            pid: self.shared.options.pid,
        }
    }

    /// Returns whether this node believes that it can answer clients: it is connected, does not drain, and is
    /// in service.
    pub fn is_serving(&self) -> bool {
        self.is_connected() && !self.shared.is_draining() && !self.shared.out_of_service()
    }

    /// Returns whether this node believes that it leads a majority that is up.
    pub fn is_leading(&self) -> bool {
        // A leader that is cut off keeps its role in Raft.
        self.admin.leads() && self.is_connected()
    }

    /// Returns the time since this node's last successful quorum round; `None` before the first.
    pub fn quorum_age(&self) -> Option<Duration> {
        self.shared.quorum_age()
    }

    /// Returns whether this node leads a majority that is up, or hears from its leader. This is a belief: the
    /// node may be able to serve although it is false, and unable although it is true.
    fn is_connected(&self) -> bool {
        let leader = self.shared.leadership.borrow().leader;
        if leader == Some(self.shared.node) {
            let voters = self.admin.voters();

            // A new leader has not checked its voters yet, but a majority has just elected it.
            let up = self.shared.as_leader.voters_up.borrow();
            let Some(up) = up.as_ref() else { return true };
            let voters_up = voters.intersection(up).count();
            return voters_up > voters.len() / 2;
        }

        let heard_ns = self.shared.signs.get().heard_ns;
        let silent_ns = self.shared.environment.clock.monotonic_ns().saturating_sub(heard_ns);
        leader.is_some() && Duration::from_nanos(silent_ns) < VOTER_SILENT_MAX
    }
}
