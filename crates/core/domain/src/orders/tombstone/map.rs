//! Copy-on-write map of tombstones, sorted by key and stored in pages.
//!
//! The indexes for expiry and eviction have one entry for each page, not for each tombstone: the least value
//! in that page. A snapshot shares the pages, and a page is copied only if it changes while a snapshot
//! exists.
//!
//! The division into pages differs between nodes, because a restart packs them anew. No result may depend on
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::page::{Page, ROWS_MAX, Row, Summary};
use super::{StrategyKey, Tombstone};
use crate::{LogTime, StrategyId};

/// Tombstones by their keys. A page is named by its *bound*, which is at most its least key.
///
/// Invariants:
/// * No page is empty, and none has more than [`ROWS_MAX`] rows.
/// * The keys of a page are of the strategy of its bound, and below the bound of the next page.
#[derive(Clone, Debug, Default)]
pub(super) struct TombstoneMap {
    pages: BTreeMap<StrategyKey, Arc<Page>>,
    /// Bounds of the pages, by the first expiry in each.
    by_expiry: BTreeSet<(LogTime, StrategyKey)>,
    /// Bounds of the pages, by the oldest timestamp in each. Bounds sort like the keys in their pages, so the
    /// first page has the least of all keys with the oldest timestamp.
    by_timestamp: BTreeSet<(i64, StrategyKey)>,
    len: usize,
    permanent_count: usize,
}

/// Snapshot of all tombstones.
#[derive(Clone, Debug)]
pub(crate) struct TombstonesSnapshot(Vec<(StrategyId, Arc<Page>)>);

impl TombstoneMap {
    /// Packs tombstones into full pages.
    ///
    /// # Panics
    /// If two have the same key.
    pub(super) fn of(mut tombstones: Vec<(StrategyKey, Tombstone)>) -> Self {
        // Those of a snapshot are sorted, so this is one pass.
        tombstones.sort_unstable_by(|(left, _), (right, _)| left.cmp(right));
        assert!(tombstones.is_sorted_by(|(left, _), (right, _)| left < right), "a key belongs to one order");

        let mut map = Self::default();
        for of_strategy in tombstones.chunk_by(|((left, _), _), ((right, _), _)| left == right) {
            for of_page in of_strategy.chunks(ROWS_MAX) {
                let (bound, _) = &of_page[0];
                map.put_page(bound.clone(), Arc::new(Page::of(of_page)));
            }
        }
        map
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of tombstones without an expiry.
    pub(super) fn permanent_count(&self) -> usize {
        self.permanent_count
    }

    pub(super) fn get(&self, key: &StrategyKey) -> Option<Tombstone> {
        let (_, order_key) = key;
        let (_, page) = self.page_for(key)?;
        page.get(order_key)
    }

    pub(super) fn snapshot(&self) -> TombstonesSnapshot {
        let pages = self.pages.iter().map(|((strategy, _), page)| (strategy.clone(), page.clone()));
        TombstonesSnapshot(pages.collect())
    }

    /// Adds a tombstone.
    ///
    /// # Panics
    /// If the key has one already.
    pub(super) fn insert(&mut self, key: &StrategyKey, tombstone: &Tombstone) {
        let (strategy, order_key) = key;

        // Keys arrive almost in order, so most change neither the bound of their page nor an index.
        let below = self.pages.range_mut::<StrategyKey, _>(..=key).next_back();
        if let Some(((strategy_of_page, _), page)) = below
            && strategy_of_page == strategy
            && page.absorbs(order_key, tombstone)
        {
            Arc::make_mut(page).insert(order_key, tombstone);
            self.len += 1;
            self.permanent_count += usize::from(tombstone.until.is_none());
            return;
        }

        let (bound, mut page) = match self.page_for(key).map(|(bound, _)| bound.clone()) {
            Some(bound) => {
                let page = self.take_page(&bound);
                (if *key < bound { key.clone() } else { bound }, page)
            }
            None => (key.clone(), Arc::default()),
        };

        // `make_mut` copies the page if a snapshot shares it.
        Arc::make_mut(&mut page).insert(order_key, tombstone);
        if page.len() <= ROWS_MAX {
            return self.put_page(bound, page);
        }

        let (lower, upper) = page.halves();
        let upper_bound = (strategy.clone(), upper.first_key());
        self.put_page(bound, Arc::new(lower));
        self.put_page(upper_bound, Arc::new(upper));
    }

    /// Removes one of the tombstones that have expired, if there are any.
    pub(super) fn pop_expired(&mut self, now: LogTime) -> Option<(StrategyKey, Tombstone)> {
        let (until, bound) = self.by_expiry.first().filter(|(until, _)| *until <= now).cloned()?;
        Some(self.remove_first(bound, |row| row.until() == Some(until)))
    }

    /// Removes the least of the keys with the oldest timestamp, and returns it with that timestamp. Permanent
    /// tombstones do not count.
    pub(super) fn pop_oldest(&mut self) -> Option<(i64, StrategyKey, Tombstone)> {
        let (made_ms, bound) = self.by_timestamp.first().cloned()?;
        let (key, tombstone) = self.remove_first(bound, |row| row.evictable_ms() == Some(made_ms));
        Some((made_ms, key, tombstone))
    }

    /// Removes the first wanted tombstone of a page, and the page with its last one.
    fn remove_first(
        &mut self,
        bound: StrategyKey,
        is_wanted: impl Fn(&Row) -> bool,
    ) -> (StrategyKey, Tombstone) {
        let mut page = self.take_page(&bound);
        let (order_key, tombstone) = Arc::make_mut(&mut page).remove_first(is_wanted);

        let (strategy, _) = &bound;
        let key = (strategy.clone(), order_key);
        if page.len() > 0 {
            self.put_page(bound, page);
        }
        (key, tombstone)
    }

    /// Returns the page to which a key belongs, with its bound; `None` if its strategy has no page.
    fn page_for(&self, key: &StrategyKey) -> Option<(&StrategyKey, &Arc<Page>)> {
        let (strategy, _) = key;
        let is_of_strategy = |((other, _), _): &(&StrategyKey, &Arc<Page>)| other == strategy;

        // A key below all bounds of its strategy belongs to the first page.
        let below = self.pages.range::<StrategyKey, _>(..=key).next_back().filter(is_of_strategy);
        below.or_else(|| self.pages.range::<StrategyKey, _>(key..).next().filter(is_of_strategy))
    }

    /// Adds a page to the map, the indexes and the counts.
    fn put_page(&mut self, bound: StrategyKey, page: Arc<Page>) {
        let Summary { first_expiry, oldest_ms, permanent_count } = page.summary();
        if let Some(until) = first_expiry {
            self.by_expiry.insert((until, bound.clone()));
        }
        if let Some(made_ms) = oldest_ms {
            self.by_timestamp.insert((made_ms, bound.clone()));
        }

        self.len += page.len();
        self.permanent_count += permanent_count;
        self.pages.insert(bound, page);
    }

    /// Reverses [`Self::put_page`].
    fn take_page(&mut self, bound: &StrategyKey) -> Arc<Page> {
        let page = self.pages.remove(bound).expect("a bound names a page");

        let Summary { first_expiry, oldest_ms, permanent_count } = page.summary();
        if let Some(until) = first_expiry {
            self.by_expiry.remove(&(until, bound.clone()));
        }
        if let Some(made_ms) = oldest_ms {
            self.by_timestamp.remove(&(made_ms, bound.clone()));
        }

        self.len -= page.len();
        self.permanent_count -= permanent_count;
        page
    }
}

impl TombstonesSnapshot {
    /// Unpacks all tombstones, in the order of their keys.
    pub(crate) fn unpack(&self) -> Vec<(StrategyKey, Tombstone)> {
        let count = self.0.iter().map(|(_, page)| page.len()).sum();
        let mut tombstones = Vec::with_capacity(count);
        for (strategy, page) in &self.0 {
            tombstones.extend(page.iter().map(|(key, tombstone)| ((strategy.clone(), key), tombstone)));
        }
        tombstones
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64_with_seed;

    use super::*;
    use crate::orders::id::OrderId;
    use crate::{Decimal, Digest, Serial};

    /// Number of different expiries, in milliseconds, and of different timestamps.
    const TIMES: u64 = 400;

    /// Plain map with an entry for each tombstone, which the pages must equal.
    #[derive(Default)]
    struct Model {
        rows: BTreeMap<StrategyKey, Tombstone>,
        by_timestamp: BTreeSet<(i64, StrategyKey)>,
    }

    impl Model {
        fn insert(&mut self, key: StrategyKey, tombstone: Tombstone) {
            if let (Some(_), Some(made_ms)) = (tombstone.until, key.1.made_ms()) {
                self.by_timestamp.insert((made_ms, key.clone()));
            }
            self.rows.insert(key, tombstone);
        }

        fn pop_oldest(&mut self) -> Option<(i64, StrategyKey, Tombstone)> {
            let (made_ms, key) = self.by_timestamp.pop_first()?;
            let tombstone = self.rows.remove(&key).unwrap();
            Some((made_ms, key, tombstone))
        }

        fn remove_expired(&mut self, now: LogTime) -> BTreeMap<StrategyKey, Tombstone> {
            let rows = std::mem::take(&mut self.rows).into_iter();
            let (expired, kept): (BTreeMap<_, _>, BTreeMap<_, _>) =
                rows.partition(|(_, tombstone)| tombstone.until.is_some_and(|until| until <= now));
            self.by_timestamp.retain(|(_, key)| kept.contains_key(key));
            self.rows = kept;
            expired
        }

        fn all(&self) -> Vec<(StrategyKey, Tombstone)> {
            self.rows.clone().into_iter().collect()
        }
    }

    /// Returns a random number below `end`. Each `field` of a step has its own.
    fn draw(step: u64, field: u64, end: u64) -> u64 {
        xxh3_64_with_seed(&step.to_le_bytes(), field) % end
    }

    /// Returns a key in one of the three forms. Strategies share keys, and keys share timestamps.
    fn any_key(step: u64) -> StrategyKey {
        let strategy = ["a", "a-b", "b"][draw(step, 1, 3) as usize];
        let made_ms = 1_764_534_000_000 + draw(step, 2, TIMES);
        let number = draw(step, 3, 12);
        let key = match draw(step, 4, 8) {
            0 => format!("k{made_ms}"),
            1..=3 => format!("{:08x}-{:04x}-7000-8000-{number:012x}", made_ms >> 16, made_ms & 0xffff),
            _ => format!("{made_ms}-{number}"),
        };
        (strategy.parse().unwrap(), key.parse().unwrap())
    }

    /// Returns a tombstone whose expiry is independent of its key, as that in an image can be. Every second
    /// one is unfilled, with one of two digests.
    fn any_tombstone(step: u64) -> Tombstone {
        let is_unfilled = draw(step, 7, 2) == 0;
        let (filled, fills) = if is_unfilled { (0, draw(step, 8, 2)) } else { (step, step) };
        Tombstone {
            payload: u128::MAX - u128::from(step),
            order: OrderId(Serial(step)),
            filled: Decimal::from(filled),
            fills: Digest(u128::from(fills) << 64),
            until: (draw(step, 5, 50) > 0).then(|| LogTime::from_ms(draw(step, 6, TIMES))),
        }
    }

    fn assert_same(map: &TombstoneMap, model: &Model) {
        assert_eq!(map.snapshot().unpack(), model.all());
        assert!(model.rows.iter().all(|(key, tombstone)| map.get(key).as_ref() == Some(tombstone)));

        let permanent_count = model.rows.values().filter(|tombstone| tombstone.until.is_none()).count();
        assert_eq!((map.len(), map.permanent_count()), (model.rows.len(), permanent_count));
        assert!(map.pages.values().all(|page| (1..=ROWS_MAX).contains(&page.len())));
    }

    /// In each round the map grows to many pages, and then shrinks by expiry and by eviction. Every second
    /// round packs it anew in between, as a restart does.
    #[test]
    fn pages_behave_like_plain_map() {
        const STEPS: u64 = 3_000;
        let mut map = TombstoneMap::default();
        let mut model = Model::default();

        for round in 0..4 {
            let snapshot = map.snapshot();
            let rows_of_snapshot = model.all();

            for step in round * STEPS..(round + 1) * STEPS {
                let key = any_key(step);
                assert_eq!(map.get(&key).as_ref(), model.rows.get(&key), "step {step}");
                if draw(step, 0, 5) == 0 {
                    assert_eq!(map.pop_oldest(), model.pop_oldest(), "step {step}");
                } else if map.get(&key).is_none() {
                    map.insert(&key, &any_tombstone(step));
                    model.insert(key, any_tombstone(step));
                }
            }
            assert!(map.pages.len() > 6, "round {round} has split too few pages");
            assert_same(&map, &model);

            if round % 2 == 1 {
                map = TombstoneMap::of(model.all().into_iter().rev().collect());
                assert_same(&map, &model);
            }

            let now = LogTime::from_ms(TIMES / 2);
            let expired = BTreeMap::from_iter(std::iter::from_fn(|| map.pop_expired(now)));
            assert_eq!(expired, model.remove_expired(now));
            assert_same(&map, &model);

            while let Some(oldest) = model.pop_oldest() {
                assert_eq!(map.pop_oldest(), Some(oldest));
            }
            assert_eq!(map.pop_oldest(), None);
            assert_same(&map, &model);
            assert_eq!(snapshot.unpack(), rows_of_snapshot, "round {round} has changed its snapshot");
        }
    }

    #[test]
    #[should_panic(expected = "a key belongs to one order")]
    fn repeated_key_in_image_panics() {
        TombstoneMap::of(vec![(any_key(1), any_tombstone(1)), (any_key(1), any_tombstone(2))]);
    }
}
