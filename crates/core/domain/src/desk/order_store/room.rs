//! Refuses a new order that the memory has no room for, or whose idempotency key cannot be kept or checked.
//!
//! It must never accept a key that was used before. A full store evicts the keys with the oldest timestamps,
//! so from then on it refuses unknown keys that are no newer. A key without a timestamp is never evicted.
//! A restore or a recovery loses the newest keys, so it refuses all unknown ones from before it, and one
//! without a timestamp if its order looks like a restored one.

use crate::desk::{DeskMut, DeskView};
use crate::limits::{ORDERS_AFTER_RESTORE_MAX, ORDERS_MAX, TOMBSTONE_MS};
use crate::orders::table::Row;
use crate::orders::tombstone::Watermark;
use crate::orders::{Intent, Order, Reason};
use crate::trading::check::Checked;
use crate::trading::{Class, Overlap, Owner, PositionKey};
use crate::{StrategyId, level};

/// Adds to the result of the pre-trade check the reasons of the key store: the order's unknown key may
/// have been evicted, or there is no room.
pub(crate) fn with_room(desk: DeskView<'_>, intent: &Intent, overlap: Overlap, checked: Checked) -> Checked {
    let watermark = desk.orders.tombstones.watermark_over(&intent.strategy, &intent.key);
    let watermark = watermark.or_else(|| watermark_over_restored_twin(desk, intent, overlap));
    let too_old = watermark.map(|watermark_ms| Reason::KeyTooOld { watermark_ms });
    let full = (!has_room_for(desk, intent, overlap)).then_some(Reason::Full);
    if too_old.is_none() && full.is_none() {
        return checked;
    }

    // `KeyTooOld` comes first, because the other reasons suggest that the order was never placed.
    Err(too_old.into_iter().chain(checked.err().unwrap_or_default()).chain(full).collect())
}

/// Refuses the unknown keys up to `wall_ms` of the strategies that `is_concerned` selects. The lost end of
/// the log may have had their orders.
pub(crate) fn refuse_lost_keys(
    desk: &mut DeskMut<'_>,
    wall_ms: i64,
    is_concerned: impl Fn(&StrategyId) -> bool,
) {
    if !refuses_lost_keys(desk.view()) {
        return;
    }

    let watermark = Watermark { made_ms: wall_ms, until: desk.clock.now.plus_ms(TOMBSTONE_MS) };
    for strategy in desk.trading.configuration.strategies().filter(|strategy| is_concerned(&strategy.id)) {
        desk.orders.tombstones.raise_watermark(strategy.id.clone(), watermark);
    }
}

/// Returns the strategy's watermark if a key without a timestamp may be that of a lost order, because a
/// restored one has the same terms. No position must be trapped, so its stop passes, and so does an exit for
/// all of it.
fn watermark_over_restored_twin(desk: DeskView<'_>, intent: &Intent, overlap: Overlap) -> Option<i64> {
    let watermark_ms = desk.orders.tombstones.watermark(&intent.strategy)?;
    if intent.key.made_ms().is_some() || !refuses_lost_keys(desk) {
        return None;
    }

    let is_twin = |order: &Row| {
        order.restored_id().is_some()
            && (order.account(), order.symbol(), order.side())
                == (&intent.account, &intent.symbol, Some(intent.side))
            && order.quantity(&order.venue) == Some(intent.quantity)
            && order.size().map(|size| size.price) == intent.price
    };
    let has_twin = || desk.orders.iter().rev().take(ORDERS_AFTER_RESTORE_MAX).any(is_twin);
    (!is_way_out(desk, intent, overlap) && has_twin()).then_some(watermark_ms)
}

/// Returns whether an order is a protective stop, or an exit that leaves at most dust.
fn is_way_out(desk: DeskView<'_>, intent: &Intent, overlap: Overlap) -> bool {
    let key = PositionKey::of(intent);
    let left = desk.trading.open_trade(&key).absolute().minus(intent.quantity.into());
    let class = desk.risk().classify(intent, overlap.added_quantity(intent.quantity.into()));
    class == Class::ProtectiveStop || (class.is_exit() && desk.is_dust(&key, left))
}

fn refuses_lost_keys(desk: DeskView<'_>) -> bool {
    desk.clock.level >= level::LOST_KEYS_ARE_REFUSED
}

/// Returns whether there is room for an order, and later for its tombstone: in the stores, or in its
/// strategy's reserves.
fn has_room_for(desk: DeskView<'_>, intent: &Intent, overlap: Overlap) -> bool {
    let count = overlap.recorded_orders();
    let has_place = desk.orders.len() + count <= ORDERS_MAX;
    let has_key = has_room_for_keys(desk, intent, count);
    // Earlier feature levels have no reserves.
    if has_place && has_key || desk.clock.level < level::RISK_RULES {
        return has_place && has_key;
    }

    // The class decides how much of a reserve the order may use: entries leave half of it to exits.
    let reserves = &desk.trading.reserves;
    let class = desk.risk().classify(intent, overlap.added_quantity(intent.quantity.into()));
    (has_place || reserves.has_room_for_orders(&Owner::Strategy(intent.strategy.clone()), class, count))
        && (has_key || reserves.has_room_for_keys(&intent.strategy, class, count))
}

/// Returns whether there is room for an order that the venue has shown. It exists whatever its class, so
/// it can use the whole reserve of its account.
pub(crate) fn has_room_for_external(desk: DeskView<'_>, order: &Order) -> bool {
    let owner = Owner::Account(order.account().clone());
    desk.orders.len() < ORDERS_MAX
        || desk.clock.level >= level::RISK_RULES
            && desk.trading.reserves.has_room_for_orders(&owner, Class::Exit, 1)
}

/// Returns whether there is room for the tombstones of `count` new orders with keys like that of
/// `intent`.
fn has_room_for_keys(desk: DeskView<'_>, intent: &Intent, count: usize) -> bool {
    let orders = desk.orders.len() + count;
    let tombstones = &desk.orders.tombstones;
    if desk.clock.level < level::KEY_EVICTION {
        return orders + tombstones.len() <= tombstones.capacity();
    }

    // Any order in memory may become a permanent tombstone. A key with a timestamp always has room,
    // because it can be evicted.
    orders + tombstones.permanent_count() <= tombstones.capacity() || intent.key.made_ms().is_some()
}

/// Charges a new order to the reserves of its owner, as far as the stores have no room for it.
pub(super) fn take_from_reserves(desk: &mut DeskMut<'_>, order: &Order) {
    if desk.clock.level < level::RISK_RULES {
        return;
    }

    if desk.orders.len() >= ORDERS_MAX {
        desk.trading.reserves.orders.entry(order.position_key().owner()).or_default().insert(order.id);
    }
    if let Some(intent) = order.intent().filter(|intent| !has_room_for_keys(desk.view(), intent, 1)) {
        *desk.trading.reserves.keys.entry(intent.strategy.clone()).or_default() += 1;
    }
}
