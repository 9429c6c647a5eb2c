//! Change tracking of one table: the names of the rows that changed since the changes were last taken.
//!
//! Each table of the state has a tracker, and [`Changes`](crate::Changes) collects them for the copy on disk.
//! Beyond [`TOUCHED_ROWS_MAX`] rows the tracker forgets the names, and the whole table is copied instead.

use std::collections::BTreeSet;
use std::mem::replace;

use crate::limits::TOUCHED_ROWS_MAX;

/// Names of the rows of one table that have changed since the changes were last taken.
#[derive(Clone, Debug)]
pub(crate) struct ChangeTracker<K> {
    rows: Rows<K>,
    noted: u64,
}

#[derive(Clone, Debug)]
enum Rows<K> {
    /// Tracking is off.
    Untracked,
    Some(BTreeSet<K>),
    /// More than [`TOUCHED_ROWS_MAX`] rows have changed, or nothing has been copied yet.
    All,
}

/// Amount of changes that have not been taken yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// Number of row changes since tracking began, including repeated ones. Its growth in a second is the
    /// load.
    pub noted: u64,
    /// Number of rows that [`State::take_changes`](crate::State::take_changes) would return.
    pub rows: usize,
    /// Whether it would return all rows, because more have changed than are tracked.
    pub everything: bool,
}

impl<K> Default for ChangeTracker<K> {
    fn default() -> Self {
        Self { rows: Rows::Untracked, noted: 0 }
    }
}

impl<K: Ord + Clone> ChangeTracker<K> {
    /// Records that a row was inserted, changed or removed.
    pub(crate) fn note(&mut self, row: &K) {
        match &mut self.rows {
            Rows::Untracked => return,
            Rows::Some(rows) => {
                rows.insert(row.clone());
                if rows.len() > TOUCHED_ROWS_MAX {
                    self.rows = Rows::All;
                }
            }
            Rows::All => {}
        }
        self.noted += 1;
    }

    /// Turns tracking on. With `everything`, all rows count as changed.
    pub(crate) fn track(&mut self, everything: bool) {
        self.rows = if everything { Rows::All } else { Rows::Some(BTreeSet::new()) };
    }

    /// Returns and resets the changed rows. The set is empty if all rows count as changed.
    pub(crate) fn take(&mut self) -> BTreeSet<K> {
        match replace(&mut self.rows, Rows::Some(BTreeSet::new())) {
            Rows::Some(rows) => rows,
            Rows::Untracked | Rows::All => BTreeSet::new(),
        }
    }

    /// Adds the changes of this table to the sum over all tables.
    pub(crate) fn add_to(&self, extent: &mut Extent) {
        extent.noted += self.noted;
        match &self.rows {
            Rows::Untracked => {}
            Rows::Some(rows) => extent.rows += rows.len(),
            Rows::All => extent.everything = true,
        }
    }
}
