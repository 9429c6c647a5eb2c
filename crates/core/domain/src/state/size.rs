//! The size of the state in memory, and what a command can add to it. Nodes refuse new data by these figures
//! before they propose it; `apply` never uses them, because the memory of a node is no part of the log.
//!
//! The size is computed and not measured. So it is the same on every node and after a restart, and falls as
//! soon as a key is deleted.
//!
//! The *desk* is the trading configuration, and its leases are those of the bots. An *exit* makes its
//! strategy's position smaller. The questions about exits, stops and a bot's state decide which commands may
//! use the reserve when the memory is full.

use std::collections::BTreeSet;
use std::slice;

use super::State;
use crate::limits::{KEY_ROW_BYTES, ORDER_ROW_BYTES, TOMBSTONE_BYTES, VALUE_BYTES_MAX};
use crate::orders::command::{Authority, Cancel, OrderAction, Submit};
use crate::trading::{Overlap, PositionKey};
use crate::{Action, Answer, BotAction, LeaseName, Scratch, StateWrite};

impl State {
    /// Returns the memory of the keys, the state of leases, and the orders with their tombstones. All other
    /// tables are small.
    pub fn size(&self) -> usize {
        let orders = self.orders.len() * ORDER_ROW_BYTES + self.orders.tombstone_count() * TOMBSTONE_BYTES;
        self.keys.memory_bytes() + self.lease_states.size() + orders
    }

    /// Returns whether a command would make the state larger if it ran now.
    pub fn grows_by(&self, action: &Action) -> bool {
        match action {
            _ if action.growth_max() == 0 => false,
            // An order under a known key is a retry, which must learn that the order exists.
            Action::Order(action) => {
                action.submit().is_some_and(|submit| self.known(&submit.intent).is_none())
            }
            Action::Bot(_) => state_write(action).is_some_and(|write| self.state_growth(write) > 0),
            // The source may be absent now, and be created by a command in flight. So a copy always counts.
            Action::Copy { moves: false, .. } => true,
            // A counter gains a few digits at most.
            Action::Increment { key, .. } if self.keys.get(key).is_some() => false,
            Action::Transaction { actions, .. } => self.enlarges_keys(actions),
            _ => self.enlarges_keys(slice::from_ref(action)),
        }
    }

    /// Returns whether actions would make their keys take more memory, by trying them on a copy. The leases
    /// of the desk never count, so that a full memory locks no bot out.
    fn enlarges_keys(&self, actions: &[Action]) -> bool {
        let keys = BTreeSet::from_iter(actions.iter().flat_map(Action::changed_keys));
        let memory_in = |state: &State| -> usize {
            let counted = keys.iter().filter(|key| !self.keys.is_desk_lease(key));
            counted.filter_map(|key| Some(state.get(key)?.memory_bytes(key))).sum()
        };

        let mut scratch = Scratch::new(self, self.now);
        for key in &keys {
            scratch.copy(key, self);
        }
        for mut action in actions.iter().cloned() {
            action.resolve_wall_clock(self.wall_ms().unwrap_or_default());

            // A refusal here proves nothing: the leader can accept an expiry that is out of range by this
            // node's clock. So assume growth.
            if matches!(scratch.run(action), Answer::Refused(_)) {
                return keys.iter().any(|key| !self.keys.is_desk_lease(key));
            }
        }
        memory_in(scratch.state()) > memory_in(self)
    }

    /// Returns whether a command is an order that the pre-trade check would take for an exit.
    pub fn submits_exit(&self, action: &Action) -> bool {
        let Action::Order(action) = action else { return false };
        let Some(intent) = action.submit().map(|submit| &submit.intent) else { return false };

        let replaced = match &**action {
            OrderAction::Replace(replace) => self.orders.get(replace.cancel),
            _ => None,
        };
        let overlap = replaced.and_then(|old| self.conditional_overlap(old, intent)).unwrap_or(Overlap::None);
        let class = self.desk().classify(intent, overlap.added_quantity(intent.quantity.into()));
        class.is_exit() || self.can_be_made_reducing(intent)
    }

    /// Returns whether a command is a stop-loss against an open position. Its quantity can exceed the
    /// position, which makes it no exit.
    pub fn submits_stop(&self, action: &Action) -> bool {
        let Action::Order(action) = action else { return false };
        action.submit().is_some_and(|Submit { intent, .. }| {
            intent.order_type.is_stop_loss() && self.is_closed_by(&PositionKey::of(intent), intent.side)
        })
    }

    /// Returns whether a command writes the state of a lease that the desk names.
    pub fn saves_bot_state(&self, action: &Action) -> bool {
        state_write(action).is_some_and(|write| self.keys.is_desk_lease(&write.lease.key()))
    }

    /// Returns the lease of the bot that submits or cancels an order, or saves its state.
    pub fn desk_lease_behind<'a>(&'a self, action: &'a Action) -> Option<&'a LeaseName> {
        let Action::Order(action) = action else {
            return state_write(action).filter(|_| self.saves_bot_state(action)).map(|write| &write.lease);
        };

        let strategy = match &**action {
            OrderAction::Cancel(cancel) => self.orders.get(cancel.order)?.strategy()?,
            _ => &action.submit()?.intent.strategy,
        };
        Some(&self.trading.configuration.strategy(strategy)?.lease)
    }

    /// Returns whether a command is a bot's cancel of a stop that its position needs.
    pub fn uncovers_position(&self, action: &Action) -> bool {
        let Action::Order(action) = action else { return false };
        let OrderAction::Cancel(Cancel { order, by: Authority::Lease { .. }, .. }) = &**action else {
            return false;
        };
        self.orders.get(*order).is_some_and(|order| self.gives_needed_cover(order))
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
            _ => state_write(self).map_or(0, |write| write.change.size()),
        }
    }
}

/// Returns the write if the action changes the state of a lease.
fn state_write(action: &Action) -> Option<&StateWrite> {
    let Action::Bot(action) = action else { return None };
    let BotAction::WriteState(write) = &**action else { return None };
    Some(write)
}
