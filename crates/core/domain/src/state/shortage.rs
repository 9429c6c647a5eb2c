//! Decides which commands pass while the cluster is short of memory or disk space. Nodes ask before they
//! propose; `apply` never does, because the resources of a node are no part of the log.
//!
//! A shortage must trap nobody: a bot can take its lease, move its stops, close its positions and save its
//! state, and an election still elects. Those commands use a reserve, of which each bot has a part.

use super::State;
use crate::desk::status;
use crate::{Action, LeaseName};

/// The resource that is short.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    Memory,
    Disk,
}

/// The data that a bot can still add from its part of the reserve. Each variant includes the room of those
/// below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    ForExits,
    ForState,
    ForStops,
    None,
}

impl State {
    /// Returns whether a command is accepted during a shortage: it takes none of that resource, or it
    /// protects a position and its bot has room. `room_of` returns the room of the bot that holds a lease.
    pub fn passes_shortage(
        &self,
        action: &Action,
        shortage: Shortage,
        room_of: &impl Fn(&LeaseName) -> Room,
    ) -> bool {
        if let Action::Transaction { actions, .. } = action {
            let mut orders = actions.iter().filter(|action| matches!(action, Action::Order(_)));
            return !self.takes(action, shortage)
                && orders.all(|order| self.passes_shortage(order, shortage, room_of));
        }

        let desk = self.desk();
        let room = status::desk_lease_behind(desk, action).map_or(Room::ForExits, room_of);
        if !self.takes(action, shortage) {
            // A bot cancels its stop before it places the next one or its sale, so it must keep a stop if
            // either would be refused.
            return room == Room::ForExits || !status::uncovers_position(desk, action);
        }

        // State counts as protection: a successor that starts from an older state than the stop would move
        // the stop back.
        let keeps_cover = || status::submits_stop(desk, action) || status::saves_bot_state(desk, action);
        match room {
            Room::ForExits => keeps_cover() || status::trades_against_position(desk, action),
            Room::ForState => keeps_cover(),
            Room::ForStops => status::submits_stop(desk, action),
            Room::None => false,
        }
    }

    /// Returns whether a command takes more of a resource. The orders in a transaction are left out.
    fn takes(&self, action: &Action, shortage: Shortage) -> bool {
        match shortage {
            Shortage::Memory => self.grows_by(action),
            Shortage::Disk => self.takes_disk_space(action),
        }
    }

    fn takes_disk_space(&self, action: &Action) -> bool {
        match action {
            // A client that releases a lock can notify the waiting ones. So messages pass beside another
            // action, but not alone.
            Action::Transaction { actions, .. } => {
                let is_message = |action: &Action| matches!(action, Action::Publish(_));
                let is_all_messages = !actions.is_empty() && actions.iter().all(is_message);
                let mut others = actions
                    .iter()
                    .filter(|action| !is_message(action) && !matches!(action, Action::Order(_)));
                is_all_messages || others.any(|action| self.takes_disk_space(action))
            }
            _ if action.frees_space() => false,
            // The retry of an order must learn that the order exists.
            Action::Order(order) if order.submit().is_some() => self.grows_by(action),
            _ => !self.changes_only_reserved_keys(action),
        }
    }

    /// Returns whether a command concerns only the leases of strategies, elections and their counters.
    fn changes_only_reserved_keys(&self, action: &Action) -> bool {
        let mut keys = action.changed_keys().peekable();
        keys.peek().is_some() && keys.all(|key| self.keys.reserved().contains(key))
    }
}
