//! Keeps the state within what the voter with the least memory can hold. Each node checks the commands that
//! enter there, before it proposes them.
//!
//! The *capacity* is the size of the state from which new data is refused. A node needs several times as much
//! memory: it holds two states while it installs a snapshot, and three things can go beyond the capacity,
//! each by a share of it.
//!
//! | beyond the capacity | why |
//! |---|---|
//! | writes in flight | no node knows those of the others |
//! | exits, stops, the state of the desk's bots, and imports | a full memory must trap no position |
//! | deduplication entries | renewals and deletes need them too; the leader delays commands when their share is used up |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use domain::access::DRILL_LEASE;
use domain::lease_state::IMPORT_HOLDER;
use domain::{Action, LeaseName, NodeId, Room, Shortage, State, StrategyId};
use parking_lot::Mutex;

use super::headroom::Headroom;
use crate::ProposeError;
use crate::limits::{
    CAPACITY_PARTS_MAX, EXIT_PARTS, IN_FLIGHT_PARTS, MEMORY_BASE_BYTES, MEMORY_PER_STATE_BYTE,
    OPERATOR_PARTS, OUTCOME_PARTS,
};

/// The size of the state, and what limits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryStatus {
    pub state_bytes: usize,
    pub capacity_bytes: usize,
    /// The room beyond the capacity that is left for the commands of operators.
    pub operator_room_bytes: usize,
    /// The voter with the least memory, and its limit.
    pub smallest: NodeId,
    pub smallest_limit_bytes: usize,
}

pub(crate) struct MemoryGuard {
    limits: Mutex<Limits>,
    /// The most that the commands in flight from this node can add to the state.
    in_flight_bytes: AtomicUsize,
}

struct Limits {
    /// The last known limit of each node. One that is down still counts, because it must be able to start
    /// again.
    of_nodes: BTreeMap<NodeId, usize>,
    smallest: NodeId,
    voter_count: usize,
    /// Exists while the state is at or beyond its capacity.
    headroom: Option<Headroom>,
}

/// Room for a command, until its outcome is known.
pub(crate) struct InFlight<'a> {
    total: &'a AtomicUsize,
    bytes: usize,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Relaxed);
    }
}

impl MemoryGuard {
    pub(crate) fn new(node: NodeId, limit_bytes: usize) -> Self {
        let limits =
            Limits { of_nodes: [(node, limit_bytes)].into(), smallest: node, voter_count: 1, headroom: None };
        Self { limits: Mutex::new(limits), in_flight_bytes: AtomicUsize::new(0) }
    }

    /// Notes the limits that other nodes have reported.
    pub(crate) fn update(&self, voters: &BTreeSet<NodeId>, reported: impl Iterator<Item = (NodeId, usize)>) {
        let mut limits = self.limits.lock();
        limits.of_nodes.extend(reported);
        limits.voter_count = voters.len().max(1);

        let of_voters = limits.of_nodes.iter().filter(|(node, _)| voters.contains(node));
        if let Some((&smallest, _)) = of_voters.min_by_key(|(_, bytes)| **bytes) {
            limits.smallest = smallest;
        }
    }

    pub(crate) fn limits(&self) -> BTreeMap<NodeId, usize> {
        self.limits.lock().of_nodes.clone()
    }

    /// Notes the size of the state, so that a node without clients knows too how much the exits have added.
    pub(crate) fn observe(&self, state: &State) {
        self.limits.lock().note_size(state);
    }

    pub(crate) fn status(&self, state: &State) -> MemoryStatus {
        let limits = self.limits.lock();
        MemoryStatus {
            state_bytes: state.size(),
            capacity_bytes: limits.capacity(),
            operator_room_bytes: limits.operator_room(state),
            smallest: limits.smallest,
            smallest_limit_bytes: limits.of_nodes[&limits.smallest],
        }
    }

    /// Returns the strategies that have used up their part of the headroom.
    pub(crate) fn strategies_without_room(&self, state: &State) -> Vec<StrategyId> {
        let limits = self.limits.lock();
        let Some(headroom) = &limits.headroom else { return Vec::new() };
        headroom.strategies_without_room(state, limits.free_bytes(headroom, state))
    }

    /// Returns the memory that deduplication entries may take.
    pub(crate) fn outcome_bytes_max(&self) -> usize {
        self.limits.lock().capacity() / OUTCOME_PARTS
    }

    /// Reserves the most that a command can add to the state, or refuses it with [`ProposeError::MemoryLow`].
    pub(crate) fn admit(&self, state: &State, action: &Action) -> Result<InFlight<'_>, ProposeError> {
        let mut limits = self.limits.lock();
        let (size, capacity) = (state.size(), limits.capacity());
        limits.note_size(state);

        // Every other voter may have as much in flight.
        let bytes = action.growth_max();
        let in_flight = limits.voter_count * (self.in_flight_bytes.load(Relaxed) + bytes);
        let has_room = size < capacity && size + in_flight <= capacity + capacity / IN_FLIGHT_PARTS;

        if !has_room && !limits.passes_while_full(state, action) {
            return Err(ProposeError::MemoryLow);
        }

        self.in_flight_bytes.fetch_add(bytes, Relaxed);
        Ok(InFlight { total: &self.in_flight_bytes, bytes })
    }
}

impl Limits {
    /// Opens the headroom for exits when the state reaches its capacity, and drops it when there is room
    /// again.
    fn note_size(&mut self, state: &State) {
        if state.size() < self.capacity() {
            self.headroom = None;
        } else {
            self.headroom.get_or_insert_with(|| Headroom::open(state)).count_orders(state);
        }
    }

    /// Returns whether a command is accepted although the memory is full.
    fn passes_while_full(&self, state: &State, action: &Action) -> bool {
        if is_of_operator(state, action) && self.operator_room(state) > 0 {
            return true;
        }

        // There is no headroom yet if only commands in flight fill the memory.
        let room_of = |lease: &LeaseName| match &self.headroom {
            Some(headroom) => headroom.room_of(state, lease, self.free_bytes(headroom, state)),
            None => Room::ForExits,
        };
        state.passes_shortage(action, Shortage::Memory, &room_of)
    }

    /// Returns the free rest of the headroom.
    fn free_bytes(&self, headroom: &Headroom, state: &State) -> usize {
        (headroom.full_at() + self.capacity() / EXIT_PARTS).saturating_sub(state.size())
    }

    /// Returns the rest of the operators' part of the headroom. All of them together count as one more bot.
    fn operator_room(&self, state: &State) -> usize {
        let capacity = self.capacity();
        let full_at = self.headroom.as_ref().map_or(capacity, Headroom::full_at);
        (full_at + capacity / OPERATOR_PARTS).saturating_sub(state.size().max(full_at))
    }

    fn capacity(&self) -> usize {
        capacity_of(self.of_nodes[&self.smallest])
    }
}

/// Returns whether a command acquires the lease of a drill or an import, or writes the imported state.
fn is_of_operator(state: &State, action: &Action) -> bool {
    let is_import = |holder: &[u8]| holder.starts_with(IMPORT_HOLDER.as_bytes());
    match (action, action.state_write()) {
        (Action::Acquire { key, holder, .. }, _) => *key.name == *DRILL_LEASE.as_bytes() || is_import(holder),
        (_, Some(write)) => {
            let lease = state.lease(&write.lease.key(), state.now());
            lease.ok().flatten().is_some_and(|lease| is_import(&lease.holder))
        }
        _ => false,
    }
}

/// Returns the size of the state from which a node with this much memory needs new data to be refused.
pub(crate) fn capacity_of(limit_bytes: usize) -> usize {
    // A node with less than the base memory still gets a small capacity, from the second term.
    let beyond_base = limit_bytes.saturating_sub(MEMORY_BASE_BYTES) / MEMORY_PER_STATE_BYTE;
    beyond_base.max(limit_bytes / CAPACITY_PARTS_MAX)
}

#[cfg(test)]
mod tests {
    use domain::Key;

    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn capacity_follows_the_limit() {
        let capacities = [256, 1024, 2048, 4096].map(|limit| capacity_of(limit * MIB) / MIB);
        assert_eq!(capacities, [16, 102, 307, 716]);
    }

    #[test]
    fn smallest_voter_decides_also_while_silent() {
        let guard = MemoryGuard::new(NodeId(1), 4096 * MIB);
        let smallest_among = |voters: &[u64], reported: &[(u64, usize)]| {
            let reported = reported.iter().map(|(node, limit)| (NodeId(*node), limit * MIB));
            guard.update(&voters.iter().copied().map(NodeId).collect(), reported);
            guard.status(&State::default()).smallest.0
        };

        assert_eq!(smallest_among(&[1, 2, 3], &[(2, 2048), (3, 1024), (4, 512)]), 3, "4 is a learner");
        assert_eq!(smallest_among(&[1, 2, 3], &[(2, 2048)]), 3);
        assert_eq!(smallest_among(&[1, 2], &[]), 2);
    }

    /// A copy is a few bytes in the log, and a whole value in the state.
    #[test]
    fn commands_in_flight_take_room() {
        let (guard, state) = (MemoryGuard::new(NodeId(1), 1024 * MIB), State::default());
        let key = |name: &str| Key { database: 0, name: name.as_bytes().into() };
        let copy = Action::Copy { from: key("a"), to: key("b"), if_absent: false, moves: false };

        let admitted = Vec::from_iter((0..10_000).map_while(|_| guard.admit(&state, &copy).ok()));
        // Commands in flight may exceed the capacity by an eighth (`IN_FLIGHT_PARTS`).
        assert_eq!(admitted.len(), capacity_of(1024 * MIB) * 9 / 8 / copy.growth_max());
        assert!(guard.admit(&state, &Action::Take { key: key("a") }).is_ok());

        drop(admitted);
        assert!(guard.admit(&state, &copy).is_ok());
    }
}
