//! Members of the group by the log, and all node ids ever assigned. A node id is never reused.
//!
//! `State::apply` calls this for each membership entry, each reserved id and each digest report. A voter's
//! log is compared with [`Members::durable`], and a voter that has lost entries goes out of service.

use std::collections::{BTreeMap, BTreeSet};

use crate::digest::Hasher;
use crate::{NodeId, Serial};

/// Members of the latest applied membership entry, and all assigned ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    pub voters: BTreeSet<NodeId>,
    pub learners: BTreeSet<NodeId>,
    /// Every id that was ever a member or reserved. None is reused: a node that returns without data under an
    /// old id would have lost the votes that it cast.
    pub known: BTreeSet<NodeId>,
    /// Log index up to which each voter last reported its log as durable. A voter whose log ends earlier has
    /// lost acknowledged entries.
    pub durable: BTreeMap<NodeId, u64>,
}

impl Members {
    /// Replaces the members by those of a membership entry. Their ids stay known for ever.
    pub(crate) fn set(&mut self, voters: Vec<NodeId>, learners: Vec<NodeId>) {
        self.voters = voters.into_iter().collect();
        self.learners = learners.into_iter().collect();
        self.known.extend(self.voters.iter().chain(&self.learners));
        self.durable.retain(|node, _| self.voters.contains(node));
    }

    /// Records that a voter's log is on disk up to `index`. A late report never lowers that.
    pub(crate) fn report_durable(&mut self, node: NodeId, index: u64) {
        if self.voters.contains(&node) {
            let known = self.durable.entry(node).or_default();
            *known = index.max(*known);
        }
    }

    /// Reserves and returns a new id: the serial, or the next unused number after it. The initial members are
    /// numbered from 1 and already have the first serials as ids.
    pub(crate) fn reserve(&mut self, serial: Serial) -> NodeId {
        let mut node = NodeId(serial.0);
        while !self.known.insert(node) {
            node.0 += 1;
        }
        node
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        for set in [&self.voters, &self.learners, &self.known] {
            hasher.u64(set.len() as u64);
            for node in set {
                hasher.u64(node.0);
            }
        }
        // States from before this field existed keep their digest.
        if !self.durable.is_empty() {
            hasher.u64(self.durable.len() as u64);
            for (node, index) in &self.durable {
                hasher.u64(node.0).u64(*index);
            }
        }
    }
}
