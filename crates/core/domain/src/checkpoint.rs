//! Checkpoints detect nodes whose state has diverged. At each checkpoint every node computes the digest of
//! its state and reports it in the log. A node that differs from the majority of the voters goes out of
//! service; while there is no majority, no order is authorised.
//!
//! The leader commits a checkpoint every 10,000 entries or 10 s of activity, and each node reports its
//! digest.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::{Members, NodeId};

/// Latest checkpoint and the digests reported for it. A digest is that of the state just before the
/// checkpoint was applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// Log index of the checkpoint; 0 before the first.
    pub index: u64,
    pub reports: BTreeMap<NodeId, u128>,
}

/// State of one node, judged by the reports of the latest checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Integrity {
    /// All reports are equal.
    Whole,
    /// Reports differ, and a majority of the voters agrees with this node.
    Majority,
    /// Reports differ, and a majority of the voters agrees on another digest: this node is wrong.
    Minority,
    /// Reports differ and there is no majority yet: no order is authorised.
    Undecided,
}

impl Checkpoint {
    /// Records a report and returns whether it is new. Ignores reports for other checkpoints and of unknown
    /// nodes.
    pub(crate) fn report(&mut self, node: NodeId, index: u64, digest: u128, members: &Members) -> bool {
        let is_expected =
            index == self.index && (members.voters.contains(&node) || members.learners.contains(&node));
        is_expected && self.reports.insert(node, digest) != Some(digest)
    }

    /// Whether the reports differ without a majority.
    pub(crate) fn is_undecided(&self, members: &Members) -> bool {
        self.reports_differ()
            && self.reports.keys().all(|node| self.integrity(*node, members) == Integrity::Undecided)
    }

    fn reports_differ(&self) -> bool {
        let mut reports = self.reports.values();
        let first = reports.next();
        reports.any(|digest| Some(digest) != first)
    }

    /// Returns how the digest of a node compares with those of the voters. A node that has not reported is
    /// undecided while the reports differ.
    pub(crate) fn integrity(&self, node: NodeId, members: &Members) -> Integrity {
        if !self.reports_differ() {
            return Integrity::Whole;
        }

        // Learners report too, but only voters decide which digest is right.
        let mut votes: BTreeMap<u128, usize> = BTreeMap::new();
        for voter in &members.voters {
            if let Some(digest) = self.reports.get(voter) {
                *votes.entry(*digest).or_default() += 1;
            }
        }

        let majority = votes.into_iter().find(|(_, count)| *count > members.voters.len() / 2);
        match (majority, self.reports.get(&node)) {
            (Some((agreed, _)), Some(own)) if agreed == *own => Integrity::Majority,
            (Some(_), Some(_)) => Integrity::Minority,
            _ => Integrity::Undecided,
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.index).u64(self.reports.len() as u64);
        for (node, digest) in &self.reports {
            hasher.u64(node.0).u128(*digest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voter_majority_decides_integrity() {
        let mut members = Members::default();
        members.set(vec![NodeId(1), NodeId(2), NodeId(3)], vec![]);
        let mut checkpoint = Checkpoint { index: 7, ..Checkpoint::default() };

        // The arguments are the node, the index of the checkpoint, and the node's digest.
        assert!(checkpoint.report(NodeId(1), 7, 10, &members));
        assert!(!checkpoint.report(NodeId(2), 6, 10, &members), "another checkpoint");
        assert!(!checkpoint.report(NodeId(9), 7, 10, &members), "an unknown node");
        assert_eq!(checkpoint.integrity(NodeId(1), &members), Integrity::Whole);

        // One against one.
        assert!(checkpoint.report(NodeId(2), 7, 11, &members));
        assert_eq!(checkpoint.integrity(NodeId(1), &members), Integrity::Undecided);
        assert!(checkpoint.is_undecided(&members));

        // The third voter agrees with node 2.
        assert!(checkpoint.report(NodeId(3), 7, 11, &members));
        assert_eq!(checkpoint.integrity(NodeId(1), &members), Integrity::Minority);
        assert_eq!(checkpoint.integrity(NodeId(2), &members), Integrity::Majority);
    }
}
