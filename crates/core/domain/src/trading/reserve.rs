//! Reserves: room for orders and keys beyond the limits of the stores, of which every owner has its own
//! share.
//!
//! One runaway bot can fill a store. The others then go on trading within their shares, and every strategy
//! can still close its positions, because entries get only half of a share.
//!
//! The *stores* are those of the orders in memory and of the idempotency keys. An *owner* is a strategy, or
//! an account for its external orders. An *exit* makes a position smaller, and any other order is an *entry*.

use std::collections::{BTreeMap, BTreeSet};

use crate::StrategyId;
use crate::digest::Hasher;
use crate::limits::{RESERVED_KEYS_MAX, RESERVED_ORDERS_MAX};
use crate::orders::id::OrderId;
use crate::trading::controls::Class;
use crate::trading::scope::Owner;

/// Use of the *reserves*: room for orders and keys beyond a full store. Empty until a store is full.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reserves {
    /// Orders that came into a full store and are not settled yet: by strategy, and external ones by account.
    /// No set is empty.
    pub orders: BTreeMap<Owner, BTreeSet<OrderId>>,
    /// Number of keys without a timestamp that came into a full store. They are kept forever, so it never
    /// falls.
    pub keys: BTreeMap<StrategyId, u64>,
}

impl Reserves {
    /// Returns whether `count` more orders of a class fit into an owner's reserve.
    pub(crate) fn has_room_for_orders(&self, owner: &Owner, class: Class, count: usize) -> bool {
        let used = self.orders.get(owner).map_or(0, BTreeSet::len);
        (used + count) as u64 <= share(RESERVED_ORDERS_MAX, class)
    }

    /// Returns whether `count` more keys without a timestamp fit into a strategy's reserve, for orders of a
    /// class.
    pub(crate) fn has_room_for_keys(&self, strategy: &StrategyId, class: Class, count: usize) -> bool {
        let used = self.keys.get(strategy).copied().unwrap_or_default();
        used + count as u64 <= share(RESERVED_KEYS_MAX, class)
    }

    /// Frees the place of an order, if it has one.
    pub(crate) fn release(&mut self, owner: &Owner, order: OrderId) {
        let Some(orders) = self.orders.get_mut(owner) else { return };
        orders.remove(&order);
        if orders.is_empty() {
            self.orders.remove(owner);
        }
    }

    /// Adds the use of all reserves to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { orders, keys } = self;
        for (owner, orders) in orders {
            let (kind, name) = match owner {
                Owner::Account(id) => (0, id.as_str()),
                Owner::Strategy(id) => (1, id.as_str()),
            };
            hasher.bytes(b"reserved orders").u64(kind).bytes(name.as_bytes()).u64(orders.len() as u64);
            for order in orders {
                hasher.u64(order.0.0);
            }
        }

        for (strategy, count) in keys {
            hasher.bytes(b"reserved keys").bytes(strategy.as_str().as_bytes()).u64(*count);
        }
    }
}

/// Returns the part of an owner's reserve that orders of a class may use. Entries leave half of it to exits.
fn share(reserve: u64, class: Class) -> u64 {
    if class.is_exit() { reserve } else { reserve / 2 }
}
