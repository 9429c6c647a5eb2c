//! Invariants that hold at every moment, whatever fails. `run` checks them on every running node between two
//! steps.
//!
//! Indices, log time and serials never go back while a process runs, and terms never do. A term has one
//! leader. A committed entry that a leader knows to be durable on a node stays there. A node confirms no new
//! entry while its disk stalls. Two nodes at the same serial have the same digest of their state. A violation
//! is recorded, and the run goes on.
//!
//! A *serial* is the sequence number of a command, and a `Place` the number of a node's host.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus::{Replica, Role};
use domain::{Digest, LogTime, NodeId};

use crate::nodes::Place;

/// Maximum number of serials whose digest is kept for comparison.
const DIGESTS_MAX: usize = 4096;

#[derive(Default)]
pub(crate) struct Invariants {
    leaders: BTreeMap<u64, Place>,
    digests: BTreeMap<u64, (Place, Digest)>,
    /// Highest term of each node, across restarts.
    terms: BTreeMap<Place, u64>,
    /// Last committed entry that a leader knows to be durable on each node.
    promised: BTreeMap<NodeId, u64>,
    /// Highest index that any log has had.
    last_log_max: u64,
    /// Value of `last_log_max` when a disk began to stall, by node and start of the stall.
    before_stall: BTreeMap<(NodeId, Duration), u64>,
    /// Last observation of each running process.
    lives: BTreeMap<Place, Observation>,
    /// Number of comparisons between two nodes at the same serial.
    pub(crate) compared: u64,
    pub(crate) violations: Vec<String>,
}

#[derive(Clone, Copy, Default)]
struct Observation {
    committed: u64,
    applied: u64,
    purged: u64,
    now: LogTime,
    serial: u64,
}

impl Invariants {
    /// Returns every observed leader, by term.
    pub(crate) fn leaders(&self) -> impl Iterator<Item = (u64, Place)> {
        self.leaders.iter().map(|(term, place)| (*term, *place))
    }

    /// Forgets a process that has ended: data that it had not made durable may be gone.
    pub(crate) fn forget(&mut self, node: Place) {
        self.lives.remove(&node);
    }

    /// Forgets the stalls that have ended. Call it before the nodes are checked.
    pub(crate) fn end_stalls(&mut self, lasting: &[(NodeId, Duration)]) {
        self.before_stall.retain(|stall, _| lasting.contains(stall));
    }

    /// Notes the stalls that have begun. Call it after all members were checked: none of them has a later
    /// entry.
    pub(crate) fn begin_stalls(&mut self, lasting: &[(NodeId, Duration)]) {
        for stall in lasting {
            self.before_stall.entry(*stall).or_insert(self.last_log_max);
        }
    }

    /// Checks every invariant on one running node.
    pub(crate) fn look(&mut self, node: Place, replica: &Replica) {
        let status = replica.status();
        self.last_log_max = self.last_log_max.max(status.last_log);
        for (node, matching) in status.replication.iter().flatten() {
            self.check_stalled_disk(*node, matching.unwrap_or(0));
        }

        let state = replica.local();
        let now = state.now();
        let serial = state.serial().0;
        let last = self.lives.get(&node).copied();
        let seen = Observation {
            committed: status.committed,
            applied: status.applied,
            purged: status.purged,
            now,
            serial,
        };
        let state_of = |seen: &Observation| (seen.applied, seen.now, seen.serial);
        // An unchanged state was already compared at the last check.
        let digest = (last.as_ref().map(state_of) != Some(state_of(&seen))).then(|| state.digest());
        drop(state);

        self.check_progress(node, last.unwrap_or_default(), seen);
        self.check_term(node, status.term);

        // A committed entry that a leader counts as durable on a node must stay there, across restarts too.
        for (node, matching) in status.replication.iter().flatten() {
            let promised = self.promised.entry(*node).or_default();
            *promised = matching.unwrap_or(0).min(status.committed).max(*promised);
        }
        let holds = status.last_log.max(status.snapshot);
        if let Some(promised) = self.promised.get_mut(&status.node).filter(|promised| **promised > holds) {
            // Lowers the promise, so that one loss is reported once.
            let promised = std::mem::replace(promised, holds);
            self.report(format!(
                "node {node} has lost durable entries: its log ends at {holds}, {promised} was durable"
            ));
        }

        // Raft's Election Safety: a term has at most one leader.
        if status.role == Role::Leader {
            let leader = *self.leaders.entry(status.term).or_insert(node);
            if leader != node {
                self.report(format!("nodes {leader} and {node} both lead in term {}", status.term));
            }
        }

        if status.purged > status.applied {
            let (purged, applied) = (status.purged, status.applied);
            self.report(format!("node {node} has purged up to {purged} but applied only up to {applied}"));
        }
        if let Some(digest) = digest {
            self.compare(node, serial, digest);
        }
    }

    /// Checks that no position has gone back since the last observation of the same process.
    fn check_progress(&mut self, node: Place, before: Observation, seen: Observation) {
        for (what, before, seen) in [
            ("the commit index", before.committed, seen.committed),
            ("the applied index", before.applied, seen.applied),
            ("the purged index", before.purged, seen.purged),
            ("log time", before.now.as_ns(), seen.now.as_ns()),
            ("the serial", before.serial, seen.serial),
        ] {
            if seen < before {
                self.report(format!("{what} of node {node} went back from {before} to {seen}"));
            }
        }
        self.lives.insert(node, seen);
    }

    /// Checks that a node's term never goes back. Raft persists it, so this holds across restarts.
    fn check_term(&mut self, node: Place, term: u64) {
        let highest = self.terms.entry(node).or_default();
        let before = *highest;
        *highest = before.max(term);

        if term < before {
            self.report(format!("the term of node {node} went back from {before} to {term}"));
        }
    }

    /// Checks that a leader counts no entry as durable on a disk that has stalled since before the entry
    /// existed.
    fn check_stalled_disk(&mut self, node: NodeId, confirmed: u64) {
        let broken = self.before_stall.iter().find(|((at, _), last)| *at == node && confirmed > **last);
        if let Some((&stall, &last)) = broken {
            self.before_stall.remove(&stall);
            self.report(format!(
                "node {node} confirmed entry {confirmed}, but its disk has stalled since entry {last}"
            ));
        }
    }

    /// Compares digests by serial, which identifies a state: entries that change nothing take no serial.
    fn compare(&mut self, node: Place, serial: u64, digest: Digest) {
        match self.digests.get(&serial) {
            Some((other, theirs)) if *theirs != digest => {
                self.report(format!(
                    "nodes {other} and {node} differ at serial {serial}: {theirs} and {digest}"
                ));
            }
            Some((other, _)) => self.compared += u64::from(*other != node),
            None => drop(self.digests.insert(serial, (node, digest))),
        }
        while self.digests.len() > DIGESTS_MAX {
            self.digests.pop_first();
        }
    }

    fn report(&mut self, what: String) {
        tracing::error!(what, "invariant violated");
        self.violations.push(what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_disk_confirms_no_new_entry() {
        let mut invariants = Invariants { last_log_max: 7, ..Invariants::default() };
        invariants.begin_stalls(&[(NodeId(2), Duration::ZERO)]);

        invariants.check_stalled_disk(NodeId(2), 7);
        invariants.check_stalled_disk(NodeId(3), 8);
        assert!(invariants.violations.is_empty());

        invariants.check_stalled_disk(NodeId(2), 8);
        assert_eq!(
            invariants.violations,
            ["node 2 confirmed entry 8, but its disk has stalled since entry 7"]
        );
    }
}
