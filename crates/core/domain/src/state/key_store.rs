//! Key store: archives settled orders, keeps their keys as tombstones, and refuses a new order whose key
//! cannot be kept or checked.
//!
//! It must never accept a key that was used before. It advances with each timestamp, and checks each order
//! with an unknown key.
//!
//! The key is the order's idempotency key. A *tombstone* remembers it after the order has left the memory. A
//! full store evicts the keys with the oldest timestamps, and a strategy's *watermark* is the newest
//! timestamp among its evicted keys. A key without a timestamp is never evicted. The *reserves* let each
//! strategy add some orders to a full store.
//!
//! An order is *settled* once no more reports are expected about it.

use super::State;
use crate::history::HistoryEvent;
use crate::limits::{ARCHIVED_PER_ENTRY_MAX, ORDERS_MAX, SETTLED_MS, SETTLED_ORDERS_MAX};
use crate::orders::id::OrderId;
use crate::orders::intent::Intent;
use crate::orders::order::Order;
use crate::orders::reason::Reason;
use crate::orders::tombstone::{self, Tombstone};
use crate::trading::check::{Checked, Overlap};
use crate::trading::{Class, Owner};
use crate::{Position, level};

impl State {
    /// Adds to the result of the pre-trade check the reasons of the key store: the order's unknown key may
    /// have been evicted, or there is no room.
    pub(super) fn with_key_store(&self, intent: &Intent, overlap: Overlap, checked: Checked) -> Checked {
        let watermark = self.orders.tombstones.watermark_over(&intent.strategy, &intent.key);
        let too_old = watermark.map(|watermark_ms| Reason::KeyTooOld { watermark_ms });
        let full = (!self.has_room_for(intent, overlap)).then_some(Reason::Full);
        if too_old.is_none() && full.is_none() {
            return checked;
        }

        // `KeyTooOld` comes first, because the other reasons suggest that the order was never placed.
        Err(too_old.into_iter().chain(checked.err().unwrap_or_default()).chain(full).collect())
    }

    /// Returns whether there is room for an order, and later for its tombstone: in the stores, or in its
    /// strategy's reserves.
    fn has_room_for(&self, intent: &Intent, overlap: Overlap) -> bool {
        let count = overlap.recorded_orders();
        let has_place = self.orders.len() + count <= ORDERS_MAX;
        let has_key = self.has_room_for_keys(intent, count);
        // Earlier feature levels have no reserves.
        if has_place && has_key || self.level < level::RISK_RULES {
            return has_place && has_key;
        }

        // The class decides how much of a reserve the order may use: entries leave half of it to exits.
        let reserves = &self.trading.reserves;
        let class = self.desk().classify(intent, overlap.added_quantity(intent.quantity.into()));
        (has_place || reserves.has_room_for_orders(&Owner::Strategy(intent.strategy.clone()), class, count))
            && (has_key || reserves.has_room_for_keys(&intent.strategy, class, count))
    }

    /// Returns whether there is room for an order that the venue has shown. It exists whatever its class, so
    /// it can use the whole reserve of its account.
    pub(super) fn has_room_for_external(&self, order: &Order) -> bool {
        let owner = Owner::Account(order.account().clone());
        self.orders.len() < ORDERS_MAX
            || self.level >= level::RISK_RULES
                && self.trading.reserves.has_room_for_orders(&owner, Class::Exit, 1)
    }

    /// Returns whether there is room for the tombstones of `count` new orders with keys like that of
    /// `intent`.
    fn has_room_for_keys(&self, intent: &Intent, count: usize) -> bool {
        let orders = self.orders.len() + count;
        let tombstones = &self.orders.tombstones;
        if self.level < level::KEY_EVICTION {
            return orders + tombstones.len() <= tombstones.capacity();
        }

        // Any order in memory may become a permanent tombstone. A key with a timestamp always has room,
        // because it can be evicted.
        orders + tombstones.permanent_count() <= tombstones.capacity() || intent.key.made_ms().is_some()
    }

    /// Charges a new order to the reserves of its owner, as far as the stores have no room for it.
    pub(super) fn take_from_reserves(&mut self, order: &Order) {
        if self.level < level::RISK_RULES {
            return;
        }

        if self.orders.len() >= ORDERS_MAX {
            self.trading.reserves.orders.entry(order.position_key().owner()).or_default().insert(order.id);
        }
        if let Some(intent) = order.intent().filter(|intent| !self.has_room_for_keys(intent, 1)) {
            *self.trading.reserves.keys.entry(intent.strategy.clone()).or_default() += 1;
        }
    }

    /// Archives the orders that are due, and removes expired tombstones and watermarks.
    pub(super) fn advance_key_store(&mut self, at: Position) {
        self.archive_settled(at);
        self.orders.tombstones.remove_expired(self.now);

        // This reads every watermark, so only the first command of a log entry does it.
        if at.offset == 0 {
            self.orders.tombstones.remove_expired_watermarks(self.now);
        }
    }

    /// Moves orders that were settled a day ago to the history, a limited number with each entry. Surplus
    /// orders move with each command: one entry can add hundreds.
    fn archive_settled(&mut self, at: Position) {
        let begins_entry = at.offset == 0;
        if !begins_entry && self.level < level::KEY_EVICTION {
            return;
        }

        for _ in 0..ARCHIVED_PER_ENTRY_MAX {
            let Some((since, id)) = self.orders.first_settled() else { return };
            let is_due = begins_entry && since.plus_ms(SETTLED_MS) <= self.now;
            if !is_due && self.orders.settled_count() <= SETTLED_ORDERS_MAX {
                return;
            }
            self.archive(at, id);
        }
    }

    /// Moves an order to the history under a serial of its own, and leaves records of its key and its id.
    fn archive(&mut self, at: Position, id: OrderId) {
        self.serial = self.serial.next();
        let row = self.take_order(id);

        // An external order has no key.
        if let Some(intent) = row.intent() {
            let tombstone = Tombstone {
                payload: intent.payload(),
                order: id,
                filled: row.filled_quantity(),
                fills: row.venue.fills.digest(),
                until: tombstone::until(&intent.key, self.now),
            };
            self.orders.tombstones.insert(&intent.strategy_key(), &tombstone);
            if self.level >= level::KEY_EVICTION {
                self.orders.tombstones.evict_surplus();
            }
        }

        if self.level >= level::ARCHIVED_IDS {
            self.trading.archived.record(&row, self.epoch);
            self.trading_touched.records = true;
        }

        self.record(at, HistoryEvent::Order(row));
    }

    /// Replaces the limit of tombstones. Only for tests: the limit is in no digest and no snapshot.
    #[doc(hidden)]
    pub fn limit_tombstones_for_test(&mut self, capacity: usize) {
        self.orders.tombstones.test_capacity = Some(capacity);
    }
}
