//! Tombstones of archived orders. Each keeps the idempotency key of an order that has gone to the history, so
//! that the same order is never placed again.
//!
//! The same order under a known key is answered with the first one, and another order is refused. A key can
//! begin with a timestamp, the time at which the bot made it (`made_ms`).
//!
//! Invariants of `Tombstones`:
//! * A key that begins with a timestamp is rejected by its age
//!   ([`KEY_AGE_MS_MAX`](crate::limits::KEY_AGE_MS_MAX)) long before its tombstone expires
//!   ([`TOMBSTONE_MS`]). The difference is the error that a wall clock may have. The tombstone of any other
//!   key stays forever.
//! * Apart from the reserves of the strategies there are at most [`TOMBSTONES_MAX`]. Beyond that the key with
//!   the oldest timestamp is evicted, and raises the [`Watermark`] of its strategy. So until its expiry every
//!   archived key has a tombstone or is at or below a watermark.
//! * Eviction follows the timestamps in the keys, not the time of archiving: a key from a fast clock goes
//!   last, and does not raise the watermark above the keys that other bots make now.
//!
//! `map` stores the tombstones, and `page` packs them.

mod map;
mod page;

use std::collections::BTreeMap;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::limits::{TOMBSTONE_MS, TOMBSTONES_MAX};
use crate::orders::id::OrderId;
use crate::{Decimal, Digest, LogTime, OrderKey, StrategyId};
use map::TombstoneMap;
pub(crate) use map::TombstonesSnapshot;

/// Idempotency key of an order: its strategy and its order key.
pub type StrategyKey = (StrategyId, OrderKey);

/// A *tombstone* keeps the idempotency key of an order that has moved to the history, so that a late retry
/// does not place the order again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tombstone {
    /// Hash of the intent: another order under the same key has another one.
    pub payload: u128,
    pub order: OrderId,
    pub filled: Decimal,
    /// Digest of its fills.
    pub fills: Digest,
    /// Expiry. `None`: the key has no timestamp, so the tombstone stays forever.
    pub until: Option<LogTime>,
}

/// A strategy's *watermark* is the newest timestamp among its evicted keys, or the time of a restore or a
/// recovery. An unknown key at or below it may have been used, and is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watermark {
    /// Greatest timestamp of an evicted key, in milliseconds since 1970.
    pub made_ms: i64,
    /// Expiry: the latest one of the evicted tombstones.
    pub until: LogTime,
}

/// All tombstones, and the watermarks of the evicted ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tombstones {
    rows: TombstoneMap,
    /// Sum of the hashes of all tombstones, so that the digest reads none of them.
    sum: Sum,
    pub(crate) touched: ChangeTracker<StrategyKey>,
    pub(crate) watermarks: BTreeMap<StrategyId, Watermark>,
    pub(crate) watermarks_touched: ChangeTracker<StrategyId>,
    /// Limit of a test, in place of [`TOMBSTONES_MAX`].
    pub(crate) test_capacity: Option<usize>,
}

/// Returns the expiry of a tombstone that is made now; `None` for a key without a timestamp.
pub(crate) fn until(key: &OrderKey, now: LogTime) -> Option<LogTime> {
    key.made_ms().map(|_| now.plus_ms(TOMBSTONE_MS))
}

impl Tombstones {
    /// Returns the tombstones and the watermarks of an image.
    ///
    /// # Panics
    /// If two tombstones have the same key.
    pub(crate) fn restored(
        rows: Vec<(StrategyKey, Tombstone)>,
        watermarks: BTreeMap<StrategyId, Watermark>,
    ) -> Self {
        let mut sum = Sum::default();
        for (key, tombstone) in &rows {
            sum.add(hash_tombstone(key, tombstone));
        }
        Self { rows: TombstoneMap::of(rows), sum, watermarks, ..Self::default() }
    }

    pub(crate) fn get(&self, key: &StrategyKey) -> Option<Tombstone> {
        self.rows.get(key)
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns a snapshot, which shares the memory of the tombstones.
    pub(crate) fn snapshot(&self) -> TombstonesSnapshot {
        self.rows.snapshot()
    }

    /// Returns the number of tombstones beyond which keys are evicted. Only tests and simulations change it.
    pub(crate) fn capacity(&self) -> usize {
        self.test_capacity.or(planted::limits::TOMBSTONES.get()).unwrap_or(TOMBSTONES_MAX)
    }

    /// Returns the number of tombstones that are never removed.
    pub(crate) fn permanent_count(&self) -> usize {
        self.rows.permanent_count()
    }

    /// Returns the timestamp of the strategy's watermark, if the key is at or below it: such a key may have
    /// been evicted.
    pub(crate) fn watermark_over(&self, strategy: &StrategyId, key: &OrderKey) -> Option<i64> {
        let watermark_ms = self.watermark(strategy)?;
        (key.made_ms()? <= watermark_ms).then_some(watermark_ms)
    }

    /// Returns the timestamp of the strategy's watermark.
    pub(crate) fn watermark(&self, strategy: &StrategyId) -> Option<i64> {
        self.watermarks.get(strategy).map(|watermark| watermark.made_ms)
    }

    /// Adds a tombstone. It evicts nothing: see [`Self::evict_surplus`].
    ///
    /// # Panics
    /// If the key has a tombstone already.
    pub(crate) fn insert(&mut self, key: &StrategyKey, tombstone: &Tombstone) {
        self.touched.note(key);
        self.sum.add(hash_tombstone(key, tombstone));
        self.rows.insert(key, tombstone);
    }

    /// Evicts the keys with the oldest timestamps while there are too many tombstones.
    pub(crate) fn evict_surplus(&mut self) {
        while self.len() > self.capacity() {
            // Without such a key only permanent tombstones are left, and the surplus stays.
            let Some((made_ms, key, tombstone)) = self.rows.pop_oldest() else { return };
            let until = tombstone.until.expect("a permanent tombstone is not evicted");
            self.note_removal(&key, &tombstone);

            // The watermark takes the tombstone's place: it refuses the key for at least as long.
            let (strategy, _) = key;
            self.raise_watermark(strategy, Watermark { made_ms, until });
        }
    }

    /// Raises the watermark of a strategy to at least this one.
    pub(crate) fn raise_watermark(&mut self, strategy: StrategyId, least: Watermark) {
        self.watermarks_touched.note(&strategy);
        let watermark = self.watermarks.entry(strategy).or_insert(least);
        watermark.made_ms = watermark.made_ms.max(least.made_ms);
        watermark.until = watermark.until.max(least.until);
    }

    /// Removes expired tombstones. Their keys have long been rejected by their age.
    pub(crate) fn remove_expired(&mut self, now: LogTime) {
        while let Some((key, tombstone)) = self.rows.pop_expired(now) {
            self.note_removal(&key, &tombstone);
        }
    }

    /// Removes expired watermarks, such as those of strategies that no longer exist.
    pub(crate) fn remove_expired_watermarks(&mut self, now: LogTime) {
        self.watermarks.retain(|strategy, watermark| {
            let is_expired = watermark.until <= now;
            if is_expired {
                self.watermarks_touched.note(strategy);
            }
            !is_expired
        });
    }

    /// Takes a removed tombstone out of the digest, and records the change.
    fn note_removal(&mut self, key: &StrategyKey, tombstone: &Tombstone) {
        self.touched.note(key);
        self.sum.remove(hash_tombstone(key, tombstone));
    }

    /// Adds the tombstones and the watermarks to the digest of the state.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.len() as u64).u128(self.sum.get());
        for (strategy, Watermark { made_ms, until }) in &self.watermarks {
            hasher.bytes(b"watermark").bytes(strategy.as_str().as_bytes()).i64(*made_ms).u64(until.as_ns());
        }
    }
}

/// Returns the hash of a tombstone and its key: its summand in the digest of all tombstones.
fn hash_tombstone((strategy, key): &StrategyKey, tombstone: &Tombstone) -> u128 {
    let Tombstone { payload, order, filled, fills, until } = tombstone;
    let mut hasher = Hasher::new("tombstone");
    hasher.bytes(strategy.as_str().as_bytes()).bytes(key.as_str().as_bytes());
    hasher.u128(*payload).u64(order.0.0).u128(fills.0).option(until.map(LogTime::as_ns));
    filled.feed(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Serial;
    use crate::limits::{KEY_AGE_MS_MAX, KEY_AHEAD_MS_MAX};

    fn key(text: &str) -> OrderKey {
        text.parse().unwrap()
    }

    #[test]
    fn tombstone_outlives_age_of_key() {
        // A key must be rejected by its age before its tombstone expires, even if it came from a fast clock.
        assert!(i64::try_from(TOMBSTONE_MS).unwrap() >= KEY_AGE_MS_MAX + KEY_AHEAD_MS_MAX);

        // One key begins with a timestamp, and the other does not.
        let mut tombstones = Tombstones::default();
        let strategy: StrategyId = "s".parse().unwrap();
        let now = LogTime::from_ms(5);
        for (number, text) in [(1, "1764534000000-1"), (2, "k1")] {
            let until = until(&key(text), now);
            let fills = Digest::default();
            let order = OrderId(Serial(number));
            let tombstone = Tombstone { payload: 0, order, filled: Decimal::ZERO, fills, until };
            tombstones.insert(&(strategy.clone(), key(text)), &tombstone);
        }

        // The first stays until the last nanosecond of its time, and the second forever.
        let end = now.plus_ms(TOMBSTONE_MS);
        tombstones.remove_expired(LogTime::from_ns(end.as_ns() - 1));
        assert_eq!(tombstones.len(), 2);
        tombstones.remove_expired(end);
        tombstones.remove_expired(LogTime::MAX);
        assert_eq!(tombstones.len(), 1);
        assert!(tombstones.get(&(strategy, key("k1"))).is_some());
    }
}
