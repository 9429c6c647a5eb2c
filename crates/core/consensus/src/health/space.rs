//! Free space on the disks of the voters. New data needs a majority of voters with free space, whichever node
//! is asked. Without one, only commands that free or renew something, or protect a position, are accepted.
//!
//! The disk of this node is reported every 2 s, and those of the others every 5 s. Each proposal is checked,
//! and new data is refused as *disk low* while space is short.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use domain::desk::status;
use domain::{Action, NodeId, State};
use parking_lot::Mutex;

#[derive(Default)]
pub(crate) struct VoterSpace {
    /// Whether the disk of a node is below its reserve; nodes that did not answer lately are missing.
    low: Mutex<BTreeMap<NodeId, bool>>,
    is_short: AtomicBool,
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
}

/// Returns whether a command is accepted although space is short: it needs no more, or it protects a
/// position. A bot cancels its stop before it places the next one or its sale, so those must pass where the
/// cancel does.
pub(crate) fn passes_while_short(state: &State, action: &Action) -> bool {
    // The retry of an order must learn that the order exists.
    let is_known_order =
        matches!(action, Action::Order(order) if order.submit().is_some()) && !state.grows_by(action);

    action.frees_space()
        || is_known_order
        || status::starts_bot(state.desk(), action)
        // A successor that starts from an older state would move the stop back.
        || status::saves_bot_state(state.desk(), action)
        || status::submits_stop(state.desk(), action)
        || status::submits_exit(state.desk(), action)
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
