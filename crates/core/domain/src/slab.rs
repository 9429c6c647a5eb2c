//! Copy-on-write slab: snapshots are cheap while rows are added and removed.
//!
//! Rows are stored in boards of 128. A snapshot shares the boards, and a board is copied only if a row is added to it while a
//! snapshot exists: a snapshot of a million rows increments some thousand reference counts. Removed rows free their memory only
//! when their whole board is empty. Rows with different lifetimes therefore use different boards (`kind`).
//!
//! Each command with an id adds a row. The slab has no limits; the deduplication table has them.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Rows in a board: few enough to copy in some microseconds.
const BOARD_ROWS: usize = u128::BITS as usize;

/// Number of kinds of rows. Rows of one kind have similar lifetimes.
const KINDS: usize = 3;

/// Position of a row. Positions are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowId(u64);

impl RowId {
    fn new(board: u64, slot: usize) -> Self {
        Self(board * BOARD_ROWS as u64 + slot as u64)
    }

    fn board(self) -> u64 {
        self.0 / BOARD_ROWS as u64
    }

    fn slot(self) -> usize {
        (self.0 % BOARD_ROWS as u64) as usize
    }
}

/// Copy-on-write slab of rows.
///
/// Invariant: every board has a row that is not removed.
#[derive(Clone, Debug)]
pub(crate) struct Slab<T> {
    boards: BTreeMap<u64, Chunk<T>>,
    /// Board to which new rows of each kind are added, if it still exists.
    open: [Option<u64>; KINDS],
    next: u64,
}

#[derive(Clone, Debug)]
struct Chunk<T> {
    rows: Arc<Vec<T>>,
    /// Bit set of the removed rows.
    gone: u128,
}

impl<T> Chunk<T> {
    fn rows(&self) -> impl Iterator<Item = &T> {
        self.rows.iter().enumerate().filter(|(slot, _)| self.gone >> slot & 1 == 0).map(|(_, row)| row)
    }
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { boards: BTreeMap::new(), open: [None; KINDS], next: 0 }
    }
}

impl<T: Clone> Slab<T> {
    pub(crate) fn get(&self, place: RowId) -> &T {
        &self.boards[&place.board()].rows[place.slot()]
    }

    pub(crate) fn put(&mut self, kind: usize, row: T) -> RowId {
        let has_room = |number: &u64| self.boards.get(number).is_some_and(|b| b.rows.len() < BOARD_ROWS);
        let number = self.open[kind].filter(has_room).unwrap_or_else(|| {
            self.next += 1;
            self.next
        });
        self.open[kind] = Some(number);
        let fresh = || Chunk { rows: Arc::new(Vec::with_capacity(BOARD_ROWS)), gone: 0 };
        let board = self.boards.entry(number).or_insert_with(fresh);
        let rows = Arc::make_mut(&mut board.rows);
        rows.push(row);
        RowId::new(number, rows.len() - 1)
    }

    pub(crate) fn remove(&mut self, place: RowId) {
        let board = self.boards.get_mut(&place.board()).expect("a row that is not removed has a chunk");
        board.gone |= 1 << place.slot();
        if board.gone.count_ones() as usize == board.rows.len() {
            self.boards.remove(&place.board());
        }
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<T> {
        SlabSnapshot(self.boards.values().cloned().collect())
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
        let mut shelf = Slab::default();
        let places: Vec<RowId> = (0..1000).map(|n| shelf.put(n % 2, n)).collect();
        for place in &places[..700] {
            shelf.remove(*place);
        }
        let frozen = shelf.snapshot();
        for n in 1000..1200 {
            shelf.put(n % 2, n);
        }
        for place in &places[700..] {
            shelf.remove(*place);
        }
        let sorted = |frozen: &SlabSnapshot<usize>| {
            let mut rows: Vec<usize> = frozen.rows().copied().collect();
            rows.sort_unstable();
            rows
        };
        assert_eq!(sorted(&frozen), (700..1000).collect::<Vec<_>>());
        assert_eq!(sorted(&shelf.snapshot()), (1000..1200).collect::<Vec<_>>());
        assert_eq!(*shelf.get(places[999]), 999, "removed, but its board is not empty");
    }

    #[test]
    fn empty_open_board_is_dropped() {
        let mut shelf = Slab::default();
        for n in 0..10 * BOARD_ROWS {
            let place = shelf.put(0, n);
            assert_eq!((*shelf.get(place), shelf.boards.len()), (n, 1));
            shelf.remove(place);
            assert!(shelf.boards.is_empty());
        }
    }

    #[test]
    fn kinds_do_not_share_boards() {
        let mut shelf = Slab::default();
        for n in 0..100 * BOARD_ROWS {
            let place = shelf.put(n % 2, n);
            if n % 2 == 0 {
                shelf.remove(place);
            }
        }
        assert_eq!(shelf.boards.len(), 50);
    }
}
