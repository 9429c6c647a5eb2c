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

use std::collections::{BTreeMap, BTreeSet};

use rpds::RedBlackTreeMapSync;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::limits::{TOMBSTONE_MS, TOMBSTONES_MAX};
use crate::orders::id::OrderId;
use crate::{Decimal, Digest, LogTime, OrderKey, StrategyId};

/// Idempotency key of an order: its strategy and its order key.
pub type StrategyKey = (StrategyId, OrderKey);

/// Remainder of an archived order.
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

/// Summary of the evicted keys of one strategy. An unknown key at or below it may have been used, and is
/// refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watermark {
    /// Greatest timestamp of an evicted key, in milliseconds since 1970.
    pub made_ms: i64,
    /// Expiry: the latest one of the evicted tombstones.
    pub until: LogTime,
}

/// Copy-on-write map of tombstones: a snapshot shares it.
pub(crate) type TombstoneMap = RedBlackTreeMapSync<StrategyKey, Tombstone>;

/// All tombstones, and the watermarks of the evicted ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tombstones {
    pub(crate) rows: TombstoneMap,
    /// Keys with a timestamp, by the expiry of their tombstones.
    by_expiry: BTreeSet<(LogTime, StrategyKey)>,
    /// The same keys by their timestamps, which is the order of eviction.
    by_timestamp: BTreeSet<(i64, StrategyKey)>,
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
    pub(crate) fn get(&self, key: &StrategyKey) -> Option<&Tombstone> {
        self.rows.get(key)
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.size()
    }

    /// Returns the number of tombstones beyond which keys are evicted. Only tests and simulations change it.
    pub(crate) fn capacity(&self) -> usize {
        self.test_capacity.or(planted::tombstones_max()).unwrap_or(TOMBSTONES_MAX)
    }

    /// Returns the number of tombstones that are never removed.
    pub(crate) fn permanent_count(&self) -> usize {
        self.len() - self.by_expiry.len()
    }

    /// Returns the timestamp of the strategy's watermark, if the key is at or below it: such a key may have
    /// been evicted.
    pub(crate) fn watermark_over(&self, strategy: &StrategyId, key: &OrderKey) -> Option<i64> {
        let watermark_ms = self.watermarks.get(strategy)?.made_ms;
        (key.made_ms()? <= watermark_ms).then_some(watermark_ms)
    }

    /// Adds a tombstone. It evicts nothing: see [`Self::evict_surplus`].
    ///
    /// # Panics
    /// If the key has a tombstone already.
    pub(crate) fn insert(&mut self, key: StrategyKey, tombstone: Tombstone) {
        self.touched.note(&key);
        self.sum.add(hash_tombstone(&key, &tombstone));

        // A permanent tombstone is in neither index, so it never expires and is never evicted.
        if let Some(until) = tombstone.until {
            self.by_expiry.insert((until, key.clone()));
            let (_, order_key) = &key;
            if let Some(made_ms) = order_key.made_ms() {
                self.by_timestamp.insert((made_ms, key.clone()));
            }
        }

        let len_before = self.len();
        self.rows.insert_mut(key, tombstone);
        assert!(self.len() > len_before, "a key belongs to one order");
    }

    /// Evicts the keys with the oldest timestamps while there are too many tombstones.
    pub(crate) fn evict_surplus(&mut self) {
        while self.len() > self.capacity() {
            // Without such a key only permanent tombstones are left, and the surplus stays.
            let Some((made_ms, key)) = self.by_timestamp.first().cloned() else { return };
            let until = self.remove(&key);

            // The watermark takes the tombstone's place: it refuses the key for at least as long.
            let (strategy, _) = key;
            self.watermarks_touched.note(&strategy);
            let watermark = self.watermarks.entry(strategy).or_insert(Watermark { made_ms, until });
            watermark.made_ms = watermark.made_ms.max(made_ms);
            watermark.until = watermark.until.max(until);
        }
    }

    /// Removes expired tombstones. Their keys have long been rejected by their age.
    pub(crate) fn remove_expired(&mut self, now: LogTime) {
        while let Some((until, key)) = self.by_expiry.first()
            && *until <= now
        {
            let key = key.clone();
            self.remove(&key);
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

    /// Removes the tombstone of a key with a timestamp, and returns its expiry.
    fn remove(&mut self, key: &StrategyKey) -> LogTime {
        let tombstone = self.rows.get(key).expect("an indexed key has a tombstone");
        let until = tombstone.until.expect("an indexed key expires");

        self.sum.remove(hash_tombstone(key, tombstone));
        self.rows.remove_mut(key);

        self.by_expiry.remove(&(until, key.clone()));
        let (_, order_key) = key;
        if let Some(made_ms) = order_key.made_ms() {
            self.by_timestamp.remove(&(made_ms, key.clone()));
        }

        self.touched.note(key);
        until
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
            tombstones.insert((strategy.clone(), key(text)), tombstone);
        }

        // The first stays until the last nanosecond of its time, and the second forever.
        let end = now.plus_ms(TOMBSTONE_MS);
        tombstones.remove_expired(LogTime::from_ns(end.as_ns() - 1));
        assert_eq!(tombstones.len(), 2);
        tombstones.remove_expired(end);
        tombstones.remove_expired(LogTime::MAX);
        assert_eq!(tombstones.rows.keys().map(|(_, key)| key.as_str()).collect::<Vec<_>>(), ["k1"]);
    }
}
