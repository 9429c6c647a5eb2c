//! Copy-on-write slab: snapshots are cheap while rows are added and removed.
//!
//! Rows are stored in chunks of 128. A snapshot shares the chunks, and a chunk is copied only if a row is
//! added to it while a snapshot exists: a snapshot of a million rows increments some thousand reference
//! counts. Removed rows free their memory only when their whole chunk is empty. Rows with different lifetimes
//! therefore use different chunks (`kind`).
//!
//! Each command with an id adds a row. The slab has no limits; the deduplication table has them.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Rows in a chunk: few enough to copy in some microseconds.
const CHUNK_ROWS: usize = u128::BITS as usize;

/// Number of kinds of rows. Rows of one kind have similar lifetimes.
const KINDS: usize = 3;

/// Position of a row. Positions are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowId(u64);

impl RowId {
    fn new(chunk: u64, slot: usize) -> Self {
        Self(chunk * CHUNK_ROWS as u64 + slot as u64)
    }

    fn chunk_number(self) -> u64 {
        self.0 / CHUNK_ROWS as u64
    }

    fn slot(self) -> usize {
        (self.0 % CHUNK_ROWS as u64) as usize
    }
}

/// Copy-on-write slab of rows.
///
/// Invariant: every chunk has a row that is not removed.
#[derive(Clone, Debug)]
pub(crate) struct Slab<T> {
    chunks: BTreeMap<u64, Chunk<T>>,
    /// Chunk to which new rows of each kind are added, if it still exists.
    open: [Option<u64>; KINDS],
    next: u64,
}

#[derive(Clone, Debug)]
struct Chunk<T> {
    rows: Arc<Vec<T>>,
    /// Bit set of the removed rows.
    removed: u128,
}

impl<T> Chunk<T> {
    fn rows(&self) -> impl Iterator<Item = &T> {
        self.rows.iter().enumerate().filter(|(slot, _)| self.removed >> slot & 1 == 0).map(|(_, row)| row)
    }
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { chunks: BTreeMap::new(), open: [None; KINDS], next: 0 }
    }
}

impl<T: Clone> Slab<T> {
    /// Returns the row at a position. Panics if its chunk is gone.
    pub(crate) fn get(&self, place: RowId) -> &T {
        &self.chunks[&place.chunk_number()].rows[place.slot()]
    }

    /// Appends a row to the open chunk of its kind, which is below [`KINDS`], and returns its position.
    pub(crate) fn put(&mut self, kind: usize, row: T) -> RowId {
        let has_room =
            |number: &u64| self.chunks.get(number).is_some_and(|open| open.rows.len() < CHUNK_ROWS);
        let number = self.open[kind].filter(has_room).unwrap_or_else(|| {
            self.next += 1;
            self.next
        });
        self.open[kind] = Some(number);

        // `make_mut` copies the chunk if a snapshot shares it.
        let fresh = || Chunk { rows: Arc::new(Vec::with_capacity(CHUNK_ROWS)), removed: 0 };
        let chunk = self.chunks.entry(number).or_insert_with(fresh);
        let rows = Arc::make_mut(&mut chunk.rows);
        rows.push(row);
        RowId::new(number, rows.len() - 1)
    }

    /// Marks a row as removed, without touching the rows that a snapshot may share. Drops the chunk with its
    /// last row.
    pub(crate) fn remove(&mut self, place: RowId) {
        let chunk =
            self.chunks.get_mut(&place.chunk_number()).expect("a row that is not removed has a chunk");
        chunk.removed |= 1 << place.slot();
        if chunk.removed.count_ones() as usize == chunk.rows.len() {
            self.chunks.remove(&place.chunk_number());
        }
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<T> {
        SlabSnapshot(self.chunks.values().cloned().collect())
    }
}

/// Snapshot of the rows.
#[derive(Clone, Debug)]
pub(crate) struct SlabSnapshot<T>(Vec<Chunk<T>>);

impl<T> SlabSnapshot<T> {
    pub(crate) fn rows(&self) -> impl Iterator<Item = &T> {
        self.0.iter().flat_map(Chunk::rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_is_not_affected_by_changes() {
        let mut slab = Slab::default();
        let places: Vec<RowId> = (0..1000).map(|n| slab.put(n % 2, n)).collect();
        for place in &places[..700] {
            slab.remove(*place);
        }
        let snapshot = slab.snapshot();

        // Replace all rows that the snapshot has.
        for n in 1000..1200 {
            slab.put(n % 2, n);
        }
        for place in &places[700..] {
            slab.remove(*place);
        }

        let sorted = |snapshot: &SlabSnapshot<usize>| {
            let mut rows: Vec<usize> = snapshot.rows().copied().collect();
            rows.sort_unstable();
            rows
        };
        assert_eq!(sorted(&snapshot), (700..1000).collect::<Vec<_>>());
        assert_eq!(sorted(&slab.snapshot()), (1000..1200).collect::<Vec<_>>());
        assert_eq!(*slab.get(places[999]), 999, "removed, but its chunk is not empty");
    }

    #[test]
    fn empty_open_chunk_is_dropped() {
        let mut slab = Slab::default();
        for n in 0..10 * CHUNK_ROWS {
            let place = slab.put(0, n);
            assert_eq!((*slab.get(place), slab.chunks.len()), (n, 1));
            slab.remove(place);
            assert!(slab.chunks.is_empty());
        }
    }

    /// Every second row is removed at once. In shared chunks, the others would keep all 100 alive.
    #[test]
    fn kinds_do_not_share_chunks() {
        let mut slab = Slab::default();
        for n in 0..100 * CHUNK_ROWS {
            let place = slab.put(n % 2, n);
            if n % 2 == 0 {
                slab.remove(place);
            }
        }
        assert_eq!(slab.chunks.len(), 50);
    }
}
