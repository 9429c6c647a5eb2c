//! History of leaders: which node was elected, why, and how long each phase of the failover took.
//!
//! The new leader records each change as soon as it can act, and `tenure history` shows it. A repeated record
//! is ignored, and the oldest one is dropped beyond the limit.

use std::collections::VecDeque;

use crate::NodeId;
use crate::change_tracker::ChangeTracker;
use crate::digest::Hasher;
use crate::limits::TENURES_MAX;

/// A *tenure* is the record of one change of the leader, which the new leader writes once it can act. The
/// offsets count from the last message of the old leader to the new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tenure {
    pub term: u64,
    pub node: NodeId,
    /// Previous leader; `None` at the start of the cluster.
    pub from: Option<NodeId>,
    pub cause: Cause,
    /// Until the loss of the old leader was detected.
    pub detected_ms: u64,
    /// Until a majority had voted.
    pub elected_ms: u64,
    /// Until all earlier committed entries were applied.
    pub applied_ms: u64,
    /// Until all takeover tasks were done.
    pub reconciled_ms: u64,
    /// Until this record was proposed.
    pub active_ms: u64,
    /// Wall time of the record in milliseconds since 1970. It dates the end of the outage, and sets the clock
    /// of the uptime records.
    pub wall_ms: i64,
}

/// Reason for a change of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The new leader had heard no leader since its own start.
    Start = 0,
    /// The connection to the old leader broke.
    Crash = 1,
    /// The old leader sent nothing until the election timeout.
    Timeout = 2,
    /// An operator handed leadership over.
    Transfer = 3,
    /// The old leader was drained for a planned stop.
    Drain = 4,
}

impl Cause {
    /// Returns whether the old leader gave leadership up by itself.
    pub fn is_hand_over(self) -> bool {
        matches!(self, Self::Transfer | Self::Drain)
    }
}

/// Last [`TENURES_MAX`] tenures, oldest first. Terms only grow: a record of a recorded or earlier term is
/// ignored, so that a repeated command is harmless.
#[derive(Clone, Debug, Default)]
pub struct Tenures {
    rows: VecDeque<Tenure>,
    pub(crate) touched: ChangeTracker<u64>,
}

impl Tenures {
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Tenure> {
        self.rows.iter()
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(crate) fn get(&self, term: u64) -> Option<&Tenure> {
        self.rows.binary_search_by_key(&term, |tenure| tenure.term).ok().map(|at| &self.rows[at])
    }

    /// Returns the latest tenure. Its node is active if its term is still that of the cluster.
    pub fn last(&self) -> Option<&Tenure> {
        self.rows.back()
    }

    /// Records a tenure and returns whether it is new.
    pub(crate) fn record(&mut self, tenure: Tenure) -> bool {
        if self.last().is_some_and(|last| tenure.term <= last.term) {
            return false;
        }

        // The tracker must also learn of the dropped row, so that the copy on disk removes it.
        if self.rows.len() == TENURES_MAX
            && let Some(oldest) = self.rows.pop_front()
        {
            self.touched.note(&oldest.term);
        }
        self.touched.note(&tenure.term);
        self.rows.push_back(tenure);
        true
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.rows.len() as u64);
        for tenure in &self.rows {
            let Tenure { term, node, from, cause, wall_ms, .. } = tenure;
            hasher.u64(*term).u64(node.0).option(from.map(|node| node.0)).u64(*cause as u64);
            hasher.u64(tenure.detected_ms).u64(tenure.elected_ms).u64(tenure.applied_ms);
            hasher.u64(tenure.reconciled_ms).u64(tenure.active_ms).i64(*wall_ms);
        }
    }
}

impl FromIterator<Tenure> for Tenures {
    fn from_iter<I: IntoIterator<Item = Tenure>>(tenures: I) -> Self {
        Self { rows: tenures.into_iter().take(TENURES_MAX).collect(), touched: ChangeTracker::default() }
    }
}
