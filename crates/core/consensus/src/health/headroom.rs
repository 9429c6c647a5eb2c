//! The room for exits while memory or disk space is short, and its division among the desk's bots, each known
//! by its lease.
//!
//! A bot can take as much as it leaves free. So a runaway bot gets half of the headroom, and the others
//! always find room, however many the desk has. Its state can take more, so that it can record a stop. Its
//! stops can take the most, so that a bot that has canceled its stop can place the next one, even after it
//! has saved until it was refused.

use std::collections::{BTreeMap, BTreeSet};

use domain::limits::ORDER_ROW_BYTES;
use domain::{LeaseName, Room, Serial, State, StrategyId};

use crate::limits::{STATE_ROOM_FACTOR, STOP_ROOM_FACTOR};

/// The *headroom* is the reserve that exits, stops and the bots' state may use during a shortage. This is its
/// use: the growth of the state since this node has noticed the shortage.
pub(super) struct Headroom {
    /// The size of the state at that time. It can be far beyond the capacity, if a limit was lowered.
    full_at: usize,
    lease_sizes_at_first: BTreeMap<LeaseName, usize>,
    new_orders: BTreeMap<LeaseName, usize>,
    counted_to: Serial,
}

impl Headroom {
    pub(super) fn open(state: &State) -> Self {
        Self {
            full_at: state.size(),
            lease_sizes_at_first: state.lease_states().sizes().clone(),
            new_orders: BTreeMap::new(),
            counted_to: state.serial(),
        }
    }

    pub(super) fn full_at(&self) -> usize {
        self.full_at
    }

    /// Counts the orders that were recorded since the last call, through whichever node.
    pub(super) fn count_orders(&mut self, state: &State) {
        // The id of an order is the serial at which it was recorded, so the new ones are the last.
        let new = state.orders().iter().rev().take_while(|order| order.id.0 > self.counted_to);
        for strategy in new.filter_map(|order| state.trading().configuration.strategy(order.strategy()?)) {
            *self.new_orders.entry(strategy.lease.clone()).or_default() += 1;
        }
        self.counted_to = state.serial();
    }

    /// Compares the bytes that this bot has added with the free rest of the headroom.
    pub(super) fn room_of(&self, state: &State, lease: &LeaseName, free_bytes: usize) -> Room {
        room(self.taken_by(state, lease), free_bytes)
    }

    /// Returns the bytes that all bots of the desk have added.
    pub(super) fn taken(&self, state: &State) -> usize {
        let strategies = state.trading().configuration.strategies();
        let leases = BTreeSet::from_iter(strategies.map(|strategy| &strategy.lease));
        leases.into_iter().map(|lease| self.taken_by(state, lease)).sum()
    }

    /// Returns the strategies whose exits have no room.
    pub(super) fn strategies_without_room(&self, state: &State, free_bytes: usize) -> Vec<StrategyId> {
        let strategies = state.trading().configuration.strategies();
        let without_room =
            strategies.filter(|strategy| self.room_of(state, &strategy.lease, free_bytes) != Room::ForExits);
        without_room.map(|strategy| strategy.id.clone()).collect()
    }

    fn taken_by(&self, state: &State, lease: &LeaseName) -> usize {
        let of_lease = |counts: &BTreeMap<LeaseName, usize>| counts.get(lease).copied().unwrap_or_default();
        let new_state =
            of_lease(state.lease_states().sizes()).saturating_sub(of_lease(&self.lease_sizes_at_first));
        of_lease(&self.new_orders) * ORDER_ROW_BYTES + new_state
    }
}

fn room(taken: usize, free: usize) -> Room {
    if taken < free {
        Room::ForExits
    } else if taken < STATE_ROOM_FACTOR * free {
        Room::ForState
    } else if taken < STOP_ROOM_FACTOR * free {
        Room::ForStops
    } else {
        Room::None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runaway_bots_leave_room_for_others() {
        let mut free = 8100;
        let mut run_away = |until: Room| {
            let mut taken = 0;
            while room(taken, free) != until {
                (taken, free) = (taken + 1, free - 1);
            }
            taken
        };

        // Three bots in turn take 4/5, 2/3 and 1/2 of what is free: of 8100, 1620 and 540.
        let taken = [Room::None, Room::ForStops, Room::ForState].map(&mut run_away);
        assert_eq!(taken, [6480, 1080, 270]);
        assert_eq!(room(0, free), Room::ForExits);
    }
}
