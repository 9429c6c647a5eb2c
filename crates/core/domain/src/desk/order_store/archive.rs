//! Moves settled orders to the history, and keeps their idempotency keys as tombstones.

use crate::desk::DeskMut;
use crate::level;
use crate::limits::{ARCHIVED_PER_ENTRY_MAX, SETTLED_MS, SETTLED_ORDERS_MAX};
use crate::orders::tombstone::Tombstone;
use crate::orders::{OrderId, tombstone};

/// Archives the orders that are due, and removes expired tombstones and watermarks.
pub(crate) fn advance(desk: &mut DeskMut<'_>) {
    archive_settled(desk);
    desk.orders.tombstones.remove_expired(desk.clock.now);

    // This reads every watermark, so only the first command of a log entry does it.
    if desk.at.offset == 0 {
        desk.orders.tombstones.remove_expired_watermarks(desk.clock.now);
    }
}

/// Moves orders that were settled a day ago to the history, a limited number with each entry. Surplus
/// orders move with each command: one entry can add hundreds.
fn archive_settled(desk: &mut DeskMut<'_>) {
    let begins_entry = desk.at.offset == 0;
    if !begins_entry && desk.clock.level < level::KEY_EVICTION {
        return;
    }

    let settled_max = planted::limits::SETTLED_ORDERS.get().unwrap_or(SETTLED_ORDERS_MAX);
    for _ in 0..ARCHIVED_PER_ENTRY_MAX {
        let Some((since, id)) = desk.orders.first_settled() else { return };
        let is_due = begins_entry && since.plus_ms(SETTLED_MS) <= desk.clock.now;
        if !is_due && desk.orders.settled_count() <= settled_max {
            return;
        }
        archive(desk, id);
    }
}

/// Moves an order to the history under a serial of its own, and leaves records of its key and its id.
fn archive(desk: &mut DeskMut<'_>, id: OrderId) {
    desk.clock.next_serial();

    // Its trades stay counted.
    let row = desk.orders.remove(id).expect("the order is in the table");
    desk.exposures.remove_order(&row);

    // An external order has no key.
    if let Some(intent) = row.intent() {
        let tombstone = Tombstone {
            payload: intent.payload(),
            order: id,
            filled: row.filled_quantity(),
            fills: row.venue.fills.digest(),
            until: tombstone::until(&intent.key, desk.clock.now),
        };
        desk.orders.tombstones.insert(&intent.strategy_key(), &tombstone);
        if desk.clock.level >= level::KEY_EVICTION {
            desk.orders.tombstones.evict_surplus();
        }
    }

    if desk.clock.level >= level::ARCHIVED_IDS {
        desk.trading.archived.record(&row, desk.clock.epoch);
    }

    desk.add_to_history(row);
}
