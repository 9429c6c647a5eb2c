//! Page of tombstones: neighbouring keys of one strategy, packed into three allocations.
//!
//! A node holds a million tombstones, so none has an allocation, a pointer or the name of its strategy. A
//! page must return each tombstone exactly as it was inserted: digests and snapshots depend on that.

use std::ops::Range;

use super::{StrategyKey, Tombstone};
use crate::limits::NAME_BYTES_MAX;
use crate::orders::id::OrderId;
use crate::{Decimal, Digest, LogTime, OrderKey};

/// Rows above which a page is split: few enough to scan in a microsecond, which each change does.
pub(super) const ROWS_MAX: usize = 128;

/// Rows by which a full buffer grows. Doubling would leave most pages half empty, because keys arrive almost
/// in order.
const GROWTH_ROWS: usize = 8;

const _: () = assert!((ROWS_MAX + 1) * NAME_BYTES_MAX <= u16::MAX as usize, "an offset of a key has 16 bits");
const _: () = assert!(ROWS_MAX <= u8::MAX as usize, "an index of an execution has 8 bits");

/// Tombstones of one strategy, sorted by key.
#[derive(Clone, Debug, Default)]
pub(super) struct Page {
    /// Texts of all keys, without separators and in any order.
    keys: String,
    /// Executions of all rows, in any order. Unfilled orders share theirs: a market maker cancels most.
    executions: Vec<Execution>,
    rows: Vec<Row>,
}

/// Filled quantity of an order, and the digest of its fills.
#[derive(Clone, Copy, Debug)]
struct Execution {
    filled: Decimal,
    fills: Digest,
}

/// Packed tombstone. Its optional fields are a value and a flag, because an `Option` would double each.
#[derive(Clone, Debug)]
pub(super) struct Row {
    /// Position of its key in [`Page::keys`].
    key: Range<u16>,
    payload: u128,
    order: OrderId,
    /// Index in [`Page::executions`].
    execution: u8,
    until: LogTime,
    expires: bool,
    /// Timestamp in its key.
    made_ms: i64,
    is_evictable: bool,
}

/// Figures of a page from which the next tombstone to expire or to be evicted is found.
pub(super) struct Summary {
    pub(super) first_expiry: Option<LogTime>,
    /// Least timestamp of a key that can be evicted.
    pub(super) oldest_ms: Option<i64>,
    pub(super) permanent_count: usize,
}

impl Page {
    /// Packs at most [`ROWS_MAX`] tombstones, which must be of one strategy and sorted by key.
    pub(super) fn of(tombstones: &[(StrategyKey, Tombstone)]) -> Self {
        let key_bytes = tombstones.iter().map(|((_, key), _)| key.as_str().len()).sum();
        let mut page = Self::with_capacity(tombstones.len(), key_bytes);
        for ((_, key), tombstone) in tombstones {
            let row = page.pack(key, tombstone);
            page.rows.push(row);
        }
        page.executions.shrink_to_fit();
        page
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn get(&self, key: &OrderKey) -> Option<Tombstone> {
        let at = self.search(key).ok()?;
        Some(self.tombstone_of(&self.rows[at]))
    }

    /// Returns the least key. Panics if the page is empty.
    pub(super) fn first_key(&self) -> OrderKey {
        self.key_of(&self.rows[0])
    }

    /// Returns the tombstones in the order of their keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = (OrderKey, Tombstone)> {
        self.rows.iter().map(|row| (self.key_of(row), self.tombstone_of(row)))
    }

    pub(super) fn summary(&self) -> Summary {
        Summary {
            first_expiry: self.rows.iter().filter_map(Row::until).min(),
            oldest_ms: self.rows.iter().filter_map(Row::evictable_ms).min(),
            permanent_count: self.rows.iter().filter(|row| !row.expires).count(),
        }
    }

    /// Returns whether a further tombstone needs no split, and leaves the first expiry and the oldest
    /// timestamp as they are.
    pub(super) fn absorbs(&self, key: &OrderKey, tombstone: &Tombstone) -> bool {
        let has_earlier = |until: LogTime| self.rows.iter().filter_map(Row::until).any(|kept| kept <= until);
        let has_older =
            |made_ms: i64| self.rows.iter().filter_map(Row::evictable_ms).any(|kept| kept <= made_ms);

        self.len() < ROWS_MAX
            && tombstone.until.is_none_or(has_earlier)
            && evictable_ms(key, tombstone).is_none_or(has_older)
    }

    /// Adds a tombstone. The caller must split a page that exceeds [`ROWS_MAX`].
    ///
    /// # Panics
    /// If the key has a tombstone already.
    pub(super) fn insert(&mut self, key: &OrderKey, tombstone: &Tombstone) {
        let at = self.search(key).expect_err("a key belongs to one order");

        if self.rows.len() == self.rows.capacity() {
            self.rows.reserve_exact(GROWTH_ROWS);
            self.keys.reserve_exact(GROWTH_ROWS * key.as_str().len());
        }

        let row = self.pack(key, tombstone);
        self.rows.insert(at, row);
    }

    /// Removes the wanted tombstone with the least key. Panics if there is none.
    pub(super) fn remove_first(&mut self, is_wanted: impl Fn(&Row) -> bool) -> (OrderKey, Tombstone) {
        let at = self.rows.iter().position(is_wanted).expect("the indexes name only pages with such a row");
        let removed = self.rows.remove(at);
        let key = self.key_of(&removed);
        let tombstone = self.tombstone_of(&removed);
        self.release_execution(removed.execution);

        // Close the gap that the key leaves in the text.
        self.keys.replace_range(removed.key_range(), "");
        let gap = removed.key.end - removed.key.start;
        for row in &mut self.rows {
            if row.key.start > removed.key.start {
                row.key = row.key.start - gap..row.key.end - gap;
            }
        }

        // A few tombstones that outlive their neighbours must not keep the memory of a whole page.
        if self.rows.len() < self.rows.capacity() / 2 {
            self.rows.shrink_to_fit();
            self.keys.shrink_to_fit();
            self.executions.shrink_to_fit();
        }
        (key, tombstone)
    }

    /// Returns the lower and the upper half, each without spare capacity.
    pub(super) fn halves(&self) -> (Self, Self) {
        let (lower, upper) = self.rows.split_at(self.rows.len() / 2);
        (self.part(lower), self.part(upper))
    }

    /// Returns a page with some rows of this one.
    fn part(&self, rows: &[Row]) -> Self {
        let key_bytes = rows.iter().map(|row| row.key_range().len()).sum();
        let mut page = Self::with_capacity(rows.len(), key_bytes);
        for row in rows {
            let key = page.push_key(self.text_of(row));
            let execution = page.push_execution(self.execution_of(row));
            page.rows.push(Row { key, execution, ..*row });
        }
        page.executions.shrink_to_fit();
        page
    }

    fn with_capacity(rows: usize, key_bytes: usize) -> Self {
        Self {
            keys: String::with_capacity(key_bytes),
            executions: Vec::with_capacity(rows),
            rows: Vec::with_capacity(rows),
        }
    }

    /// Stores the text of a key and the execution, and returns the row that the caller must insert.
    fn pack(&mut self, key: &OrderKey, tombstone: &Tombstone) -> Row {
        let Tombstone { payload, order, filled, fills, until } = *tombstone;

        let made_ms = evictable_ms(key, tombstone);
        Row {
            key: self.push_key(key.as_str()),
            payload,
            order,
            execution: self.push_execution(Execution { filled, fills }),
            until: until.unwrap_or_default(),
            expires: until.is_some(),
            made_ms: made_ms.unwrap_or_default(),
            is_evictable: made_ms.is_some(),
        }
    }

    /// Appends the text of a key, and returns its position.
    fn push_key(&mut self, text: &str) -> Range<u16> {
        let offset = |keys: &str| u16::try_from(keys.len()).expect("a page is split in time");
        let start = offset(&self.keys);
        self.keys.push_str(text);
        start..offset(&self.keys)
    }

    /// Appends an execution unless it can be shared, and returns its index.
    fn push_execution(&mut self, execution: Execution) -> u8 {
        let Execution { filled, fills } = execution;
        let is_same = |kept: &Execution| kept.fills == fills && kept.filled.is_identical_to(filled);

        // The fills of two orders always differ, so only an unfilled order searches.
        let shared = if filled.is_zero() { self.executions.iter().position(is_same) } else { None };
        let index = shared.unwrap_or(self.executions.len());
        if shared.is_none() {
            if self.executions.len() == self.executions.capacity() {
                self.executions.reserve_exact(GROWTH_ROWS);
            }
            self.executions.push(execution);
        }
        u8::try_from(index).expect("a page is split in time")
    }

    /// Removes the execution of a removed row, unless another row shares it.
    fn release_execution(&mut self, index: u8) {
        if self.rows.iter().any(|row| row.execution == index) {
            return;
        }

        self.executions.remove(usize::from(index));
        for row in &mut self.rows {
            if row.execution > index {
                row.execution -= 1;
            }
        }
    }

    /// Returns the index of a key's row, or as an error the index at which it belongs.
    fn search(&self, key: &OrderKey) -> Result<usize, usize> {
        self.rows.binary_search_by(|row| self.text_of(row).cmp(key.as_str()))
    }

    fn tombstone_of(&self, row: &Row) -> Tombstone {
        let Execution { filled, fills } = self.execution_of(row);
        Tombstone { payload: row.payload, order: row.order, filled, fills, until: row.until() }
    }

    fn execution_of(&self, row: &Row) -> Execution {
        self.executions[usize::from(row.execution)]
    }

    fn key_of(&self, row: &Row) -> OrderKey {
        self.text_of(row).parse().expect("the text is that of a key")
    }

    fn text_of(&self, row: &Row) -> &str {
        &self.keys[row.key_range()]
    }
}

impl Row {
    /// Returns the expiry; `None` for a permanent tombstone.
    pub(super) fn until(&self) -> Option<LogTime> {
        self.expires.then_some(self.until)
    }

    /// Returns the timestamp in the key; `None` if the tombstone is never evicted.
    pub(super) fn evictable_ms(&self) -> Option<i64> {
        self.is_evictable.then_some(self.made_ms)
    }

    fn key_range(&self) -> Range<usize> {
        usize::from(self.key.start)..usize::from(self.key.end)
    }
}

/// Returns the timestamp in the key; `None` for a permanent tombstone, which is never evicted.
fn evictable_ms(key: &OrderKey, tombstone: &Tombstone) -> Option<i64> {
    tombstone.until.and(key.made_ms())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Serial;

    fn bytes_of(page: &Page) -> usize {
        let executions = page.executions.capacity() * size_of::<Execution>();
        page.keys.capacity() + executions + page.rows.capacity() * size_of::<Row>()
    }

    fn unfilled(zero: &str) -> Tombstone {
        let filled = zero.parse().unwrap();
        Tombstone { payload: 1, order: OrderId(Serial(2)), filled, fills: Digest(3), until: None }
    }

    #[test]
    fn unfilled_orders_share_identical_executions() {
        let zeros = [("a", "0"), ("b", "0.00"), ("c", "0"), ("d", "0.00")];
        let mut page = Page::default();
        for (key, zero) in zeros {
            page.insert(&key.parse().unwrap(), &unfilled(zero));
        }
        assert_eq!((page.executions.len(), size_of::<Row>()), (2, 48));

        // Each execution stays until its last row is removed.
        for ((_, zero), executions_left) in zeros.into_iter().zip([2, 2, 1, 0]) {
            let (_, tombstone) = page.remove_first(|_| true);
            assert_eq!(tombstone.filled.to_string(), zero);
            assert_eq!(page.executions.len(), executions_left);
        }
    }

    #[test]
    fn memory_follows_number_of_rows() {
        const KEY_BYTES: usize = 20;
        const ROW_BYTES: usize = 80 + KEY_BYTES;
        let tombstone = Tombstone { filled: Decimal::ONE, ..unfilled("0") };

        let mut page = Page::default();
        for number in 0..ROWS_MAX {
            page.insert(&format!("{number:0KEY_BYTES$}").parse().unwrap(), &tombstone);
            assert!(bytes_of(&page) < (page.len() + GROWTH_ROWS) * ROW_BYTES, "{number}");
        }

        let (lower, upper) = page.halves();
        assert_eq!(bytes_of(&lower) + bytes_of(&upper), ROWS_MAX * ROW_BYTES);

        while page.len() > 1 {
            page.remove_first(|_| true);
            assert!(bytes_of(&page) <= (2 * page.len() + 1) * ROW_BYTES, "{}", page.len());
        }
    }
}
