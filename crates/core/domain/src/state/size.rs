//! The size of the state in memory, and what a command can add to it. Nodes refuse new data by these figures
//! before they propose it; `apply` never uses them, because the memory of a node is no part of the log.
//!
//! The size is computed and not measured. So it is the same on every node and after a restart, and falls as
//! soon as a key is deleted.

use std::collections::BTreeSet;
use std::slice;

use super::State;
use crate::desk::bots;
use crate::limits::{KEY_ROW_BYTES, ORDER_ROW_BYTES, TOMBSTONE_BYTES, VALUE_BYTES_MAX};
use crate::orders::command::OrderAction;
use crate::{Action, Answer, Scratch};

impl State {
    /// Returns the memory of the keys, the state of leases, and the orders with their tombstones. All other
    /// tables are small.
    pub fn size(&self) -> usize {
        let orders =
            self.orders().len() * ORDER_ROW_BYTES + self.orders().tombstone_count() * TOMBSTONE_BYTES;
        self.keys.memory_bytes() + self.lease_states.size() + orders
    }

    /// Returns whether a command would make the state larger if it ran now.
    pub fn grows_by(&self, action: &Action) -> bool {
        match action {
            _ if action.growth_max() == 0 => false,
            // An order under a known key is a retry, which must learn that the order exists.
            Action::Order(action) => {
                action.submit().is_some_and(|submit| self.desk().order_with_key(&submit.intent).is_none())
            }
            Action::Bot(_) => {
                action.state_write().is_some_and(|write| bots::state_growth(self.desk(), write) > 0)
            }
            // The source may be absent now, and be created by a command in flight. So a copy always counts.
            Action::Copy { moves: false, .. } => true,
            // A counter gains a few digits at most.
            Action::Increment { key, .. } if self.keys.get(key).is_some() => false,
            Action::Transaction { actions, .. } => self.enlarges_keys(actions),
            _ => self.enlarges_keys(slice::from_ref(action)),
        }
    }

    /// Returns whether actions would make their keys take more memory, by trying them on a copy. Reserved
    /// keys never count, so that a full memory locks no bot out.
    fn enlarges_keys(&self, actions: &[Action]) -> bool {
        let keys = BTreeSet::from_iter(actions.iter().flat_map(Action::changed_keys));
        let memory_in = |state: &State| -> usize {
            let counted = keys.iter().filter(|key| !self.keys.reserved().contains(key));
            counted.filter_map(|key| Some(state.get(key)?.memory_bytes(key))).sum()
        };

        let mut scratch = Scratch::new(self, self.clock.now);
        for key in &keys {
            scratch.copy(key, self);
        }
        for mut action in actions.iter().cloned() {
            action.resolve_wall_clock(self.wall_ms().unwrap_or_default());

            // A refusal here proves nothing: the leader can accept an expiry that is out of range by this
            // node's clock. So assume growth.
            if matches!(scratch.run(action), Answer::Refused(_)) {
                return keys.iter().any(|key| !self.keys.reserved().contains(key));
            }
        }
        memory_in(scratch.state()) > memory_in(self)
    }
}

impl Action {
    /// Returns about the most that a client's command adds to [`State::size`]. Reports, cancels and the
    /// commands of operators and of the cluster count as nothing: they must never be refused.
    pub fn growth_max(&self) -> usize {
        match self {
            Self::Set { .. } | Self::Acquire { .. } | Self::Increment { .. } => KEY_ROW_BYTES + self.bytes(),
            Self::SetMany { pairs, .. } => pairs.len() * KEY_ROW_BYTES + self.bytes(),
            Self::Alter { alteration, .. } if alteration.only_shrinks() => 0,
            // The memory of a collection is twice its size: see `Entry::memory_bytes`.
            Self::Alter { .. } | Self::MoveElement { .. } => KEY_ROW_BYTES + 2 * self.bytes(),
            Self::Copy { .. } => KEY_ROW_BYTES + 2 * VALUE_BYTES_MAX,
            Self::Transaction { actions, .. } => actions.iter().map(Self::growth_max).sum(),
            Self::Order(action) => action.submit().map_or(0, |submit| {
                let legs = if matches!(**action, OrderAction::SubmitOco(_)) { 2 } else { 1 };
                legs * ORDER_ROW_BYTES + submit.state.change.size()
            }),
            _ => self.state_write().map_or(0, |write| write.change.size()),
        }
    }
}
