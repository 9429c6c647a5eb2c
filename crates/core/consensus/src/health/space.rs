//! Free space on the disks of the voters. New data needs a majority of voters with free space, whichever node
//! is asked. Without one, only the commands that [`State::passes_shortage`] names are accepted.
//!
//! The disk of this node is reported every 2 s, and those of the others every 5 s. Each proposal is checked,
//! and new data is refused as *disk low* while space is short.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use domain::{Action, LeaseName, NodeId, Shortage, State, StrategyId};
use parking_lot::Mutex;

use super::headroom::Headroom;
use crate::ProposeError;
use crate::limits::DISK_EXIT_PARTS;

#[derive(Default)]
pub(crate) struct VoterSpace {
    /// Whether the disk of a node is below its reserve; nodes that did not answer lately are missing.
    low: Mutex<BTreeMap<NodeId, bool>>,
    is_short: AtomicBool,
    /// The part of this node's reserve that the bots can use.
    headroom_bytes: AtomicUsize,
    /// Exists while space is short.
    headroom: Mutex<Option<Headroom>>,
}

impl VoterSpace {
    /// Updates what is known of some nodes; `None`: the node did not answer.
    pub(crate) fn update(
        &self,
        voters: &BTreeSet<NodeId>,
        nodes: impl IntoIterator<Item = (NodeId, Option<bool>)>,
    ) {
        let mut low = self.low.lock();
        for (node, is_low) in nodes {
            match is_low {
                Some(is_low) => drop(low.insert(node, is_low)),
                None => drop(low.remove(&node)),
            }
        }
        self.is_short.store(is_short(voters, &low), Ordering::Relaxed);
    }

    /// Returns whether new data is rejected.
    pub(crate) fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Relaxed)
    }

    pub(crate) fn is_low(&self, node: NodeId) -> bool {
        self.low.lock().get(&node) == Some(&true)
    }

    /// Notes the free space below which this node's disk is low.
    pub(crate) fn set_reserve(&self, reserve_bytes: u64) {
        let headroom_bytes = usize::try_from(reserve_bytes).unwrap_or(usize::MAX) / DISK_EXIT_PARTS;
        self.headroom_bytes.store(headroom_bytes, Ordering::Relaxed);
    }

    /// Refuses a command with [`ProposeError::DiskLow`] if space is short and it can wait.
    pub(crate) fn admit(&self, state: &State, action: &Action) -> Result<(), ProposeError> {
        if !self.is_short() {
            return Ok(());
        }

        let passes = self.with_headroom(state, |headroom, free_bytes| {
            let room_of = |lease: &LeaseName| headroom.room_of(state, lease, free_bytes);
            state.passes_shortage(action, Shortage::Disk, &room_of)
        });
        if passes == Some(false) { Err(ProposeError::DiskLow) } else { Ok(()) }
    }

    /// Counts the use of the headroom, so that a node without clients knows it too.
    pub(crate) fn observe(&self, state: &State) {
        self.with_headroom(state, |_, _| ());
    }

    /// Returns the strategies that have used up their part of the headroom.
    pub(crate) fn strategies_without_room(&self, state: &State) -> Vec<StrategyId> {
        let list = |headroom: &Headroom, free_bytes| headroom.strategies_without_room(state, free_bytes);
        self.with_headroom(state, list).unwrap_or_default()
    }

    /// Brings the headroom up to date, and passes it to `read` with its free rest; `None` unless space is
    /// short. An order that moves to the history frees no disk space, so nothing is given back.
    fn with_headroom<T>(&self, state: &State, read: impl FnOnce(&Headroom, usize) -> T) -> Option<T> {
        let mut headroom = self.headroom.lock();
        if !self.is_short() {
            *headroom = None;
            return None;
        }

        let headroom = headroom.get_or_insert_with(|| Headroom::open(state));
        headroom.count_orders(state);
        let free_bytes = self.headroom_bytes.load(Ordering::Relaxed).saturating_sub(headroom.taken(state));
        Some(read(headroom, free_bytes))
    }
}

/// Returns whether new data must be rejected. Example: of three voters one is low and one is down. What they
/// accept now must be durable on the low disk, so new data is rejected.
fn is_short(voters: &BTreeSet<NodeId>, low: &BTreeMap<NodeId, bool>) -> bool {
    let count = |is_low| voters.iter().filter(|voter| low.get(voter) == Some(&is_low)).count();
    let low_voters = count(true);
    let voters_with_space = count(false);

    // If no disk is low, the missing voters are the problem, and the client must get *no quorum* instead.
    low_voters > 0 && voters_with_space <= voters.len() / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_data_needs_a_majority_with_space() {
        let is_short = |voters: u64, low: &[(u64, bool)]| {
            let low = low.iter().map(|(id, is_low)| (NodeId(*id), *is_low)).collect();
            is_short(&(1..=voters).map(NodeId).collect(), &low)
        };
        assert!(!is_short(3, &[(1, false), (2, false), (3, false)]));
        assert!(!is_short(3, &[(1, true), (2, false), (3, false)]));
        assert!(is_short(3, &[(1, true), (2, true), (3, false)]));
        assert!(is_short(3, &[(1, true), (2, false)]), "the third is down");
        assert!(!is_short(3, &[(1, false)]), "without a quorum the disks are not the reason");
        assert!(!is_short(3, &[(1, false), (2, false), (4, true)]), "a learner confirms nothing");
        assert!(is_short(1, &[(1, true)]));
    }
}
