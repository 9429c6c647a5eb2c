//! Change tracking for the state store: [`ChangeTracker`] for a table, and [`Tracked`] for a single row.
//!
//! Each part of the state has one of them, and [`Changes`](crate::Changes) collects them for the copy on
//! disk. Beyond [`TOUCHED_ROWS_MAX`] rows the tracker forgets the names, and the whole table is copied
//! instead.

use std::collections::BTreeSet;
use std::mem::replace;
use std::ops::{Deref, DerefMut};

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
    pub(crate) fn take(&mut self) -> ChangedNames<K> {
        match replace(&mut self.rows, Rows::Some(BTreeSet::new())) {
            Rows::Some(rows) => ChangedNames(rows),
            Rows::Untracked | Rows::All => ChangedNames(BTreeSet::new()),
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

/// Names of changed rows, taken from their tracker.
pub(crate) struct ChangedNames<K>(BTreeSet<K>);

impl<K> ChangedNames<K> {
    /// Returns each name with its present row; `None` stands for a row that was removed.
    pub(crate) fn with_rows<V>(self, row_of: impl Fn(&K) -> Option<V>) -> Vec<(K, Option<V>)> {
        let with_row = |name| {
            let row = row_of(&name);
            (name, row)
        };
        self.0.into_iter().map(with_row).collect()
    }
}

/// Value that is stored as one row. Any mutable access counts as a change, so none can be forgotten.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tracked<T> {
    value: T,
    is_changed: bool,
}

impl<T> Tracked<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { value, is_changed: false }
    }

    /// Begins anew. With `everything`, the value counts as changed.
    pub(crate) fn track(&mut self, everything: bool) {
        self.is_changed = everything;
    }

    /// Returns the value if it has changed since the last call.
    pub(crate) fn take(&mut self) -> Option<&T> {
        replace(&mut self.is_changed, false).then_some(&self.value)
    }

    pub(crate) fn add_to(&self, extent: &mut Extent) {
        extent.rows += usize::from(self.is_changed);
    }
}

impl<T> Deref for Tracked<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Tracked<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.is_changed = true;
        &mut self.value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mutable_access_is_a_change() {
        let mut row = Tracked::new(vec![1]);
        assert_eq!(row.len(), 1);
        assert_eq!(row.take(), None);

        row.push(2);
        assert_eq!(row.take(), Some(&vec![1, 2]));
        assert_eq!(row.take(), None);
    }
}
