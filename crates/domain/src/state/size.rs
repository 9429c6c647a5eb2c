//! The size of the state in memory, and what a command can add to it. Nodes refuse new data by these figures before they propose it;
//! `apply` never uses them, because the memory of a node is no part of the log.
//!
//! The size is computed and not measured. So it is the same on every node and after a restart, and falls as soon as a key is deleted.

use super::State;
use crate::limits::{KEY_ROW_BYTES, ORDER_ROW_BYTES, TOMBSTONE_BYTES, VALUE_BYTES_MAX};
use crate::orders::command::{Authority, Cancel, OrderAction, Submit};
use crate::trading::{Overlap, PositionKey};
use crate::{Action, BotAction, Key, StrategyId};

impl State {
    /// Returns the memory of the keys, the state of leases, and the orders with their tombstones. All other tables are small.
    pub fn size(&self) -> usize {
        let orders = self.orders.len() * ORDER_ROW_BYTES + self.orders.tombstone_count() * TOMBSTONE_BYTES;
        self.keys.memory_bytes() + self.lease_states.size() + orders
    }

    /// Returns whether a command makes the state larger. It does not if it only replaces a value by one that is no longer, as some
    /// locks renew themselves. The leases of the desk never count, so that a full memory locks no bot out.
    pub fn grows_by(&self, action: &Action) -> bool {
        let outgrows = |key: &Key, value: &[u8]| {
            let is_longer = self.keys.get(key).is_none_or(|entry| entry.value.bytes() < value.len());
            is_longer && !self.keys.is_desk_lease(key)
        };

        match action {
            Action::Set { key, value, .. } => outgrows(key, value),
            Action::SetMany { pairs, .. } => pairs.iter().any(|(key, value)| outgrows(key, value)),
            Action::Acquire { key, .. } | Action::Increment { key, .. } if self.keys.get(key).is_some() => {
                false
            }
            Action::Acquire { key, holder, .. } => outgrows(key, holder),
            Action::Transaction { actions, .. } => actions.iter().any(|action| self.grows_by(action)),
            // An order under a known key is a retry, which must learn that the order exists.
            Action::Order(action) => {
                action.submit().is_some_and(|submit| self.known(&submit.intent).is_none())
            }
            Action::Bot(action) => match &**action {
                BotAction::WriteState(write) => self.lease_states.growth(&write.lease, &write.change) > 0,
                _ => false,
            },
            _ => action.growth_max() > 0,
        }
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

    /// Returns whether a command is a stop-loss against an open position. Its quantity can exceed the position, which makes it no exit.
    pub fn submits_stop(&self, action: &Action) -> bool {
        let Action::Order(action) = action else { return false };
        action.submit().is_some_and(|Submit { intent, .. }| {
            intent.order_type.is_stop_loss() && self.is_closed_by(&PositionKey::of(intent), intent.side)
        })
    }

    /// Returns the strategy whose order a command submits or cancels.
    pub fn ordering_strategy<'a>(&'a self, action: &'a Action) -> Option<&'a StrategyId> {
        let Action::Order(action) = action else { return None };
        match &**action {
            OrderAction::Cancel(cancel) => self.orders.get(cancel.order)?.strategy(),
            _ => Some(&action.submit()?.intent.strategy),
        }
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
    /// Returns about the most that a client's command adds to [`State::size`]. Reports, cancels and the commands of operators and of
    /// the cluster count as nothing: they must never be refused.
    pub fn growth_max(&self) -> usize {
        match self {
            Self::Set { .. } | Self::Acquire { .. } | Self::Increment { .. } => KEY_ROW_BYTES + self.bytes(),
            Self::SetMany { pairs, .. } => pairs.len() * KEY_ROW_BYTES + self.bytes(),
            Self::Alter { alteration, .. } if alteration.only_shrinks() => 0,
            Self::Alter { .. } | Self::MoveElement { .. } => KEY_ROW_BYTES + 2 * self.bytes(),
            Self::Copy { .. } => KEY_ROW_BYTES + 2 * VALUE_BYTES_MAX,
            Self::Transaction { actions, .. } => actions.iter().map(Self::growth_max).sum(),
            Self::Order(action) => action.submit().map_or(0, |submit| {
                let legs = if matches!(**action, OrderAction::SubmitOco(_)) { 2 } else { 1 };
                legs * ORDER_ROW_BYTES + submit.state.change.size()
            }),
            Self::Bot(action) => match &**action {
                BotAction::WriteState(write) => write.change.size(),
                _ => 0,
            },
            _ => 0,
        }
    }
}
