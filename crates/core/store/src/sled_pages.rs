//! Pages of the state store: neighbouring rows that were written together share one value in sled.
//!
//! sled copies a leaf for each changed key, and rewrites two leaves and their parent for every eight new
//! keys. Most rows are added and removed in the order of their keys, so pages save most of that work.
//!
//! A page is stored under the key of its last row, and the pages of a tree never overlap. It holds the key
//! and the value of each row, both after their length.
//!
//! A change splits its page around the changed rows, and pages are never merged. So a row that changes alone
//! gets a page of its own, and its later changes rewrite no neighbour.

use crate::error::Error;
use crate::limits::{STATE_PAGE_BYTES_MAX, STATE_PAGE_ROWS_MAX};
use crate::sled_cache::SledCache;
use crate::state_store::{Change, Changes};
use std::mem::take;

/// Size of the length before a key or a value.
const LENGTH_BYTES: usize = size_of::<u32>();

/// Converts changes of rows to changes of pages. Reads the pages that they affect, and writes nothing.
pub(crate) fn changed_pages(sled: &SledCache, changes: &Changes) -> Result<Changes, Error> {
    let mut pages = Changes::default();
    for changes in changes.list().chunk_by(|change, next| change.tree == next.tree) {
        change_tree(sled, changes[0].tree, changes, &mut pages)?;
    }
    Ok(pages)
}

/// Iterates over the keys and values of a page. A malformed page ends early, which the digest reveals.
pub(crate) fn rows(mut page: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        let (key, rest) = split_field(page)?;
        let (value, rest) = split_field(rest)?;
        page = rest;
        Some((key, value))
    })
}

/// Adds to `pages` the result of the changes of one tree, which must be sorted by key.
fn change_tree(
    sled: &SledCache,
    tree: &str,
    mut changes: &[Change<'_>],
    pages: &mut Changes,
) -> Result<(), Error> {
    while let Some(first) = changes.first() {
        let Some((page_key, page)) = sled.first_from(tree, first.key)? else { break };
        let last_key: &[u8] = &page_key;
        let first_key = rows(&page).next().map_or(last_key, |(key, _)| key);

        let start = changes.partition_point(|change| change.key < first_key);
        let (before, rest) = changes.split_at(start);
        let end = rest.partition_point(|change| change.key <= last_key);
        let (inside, after) = rest.split_at(end);

        // Rows in the gap before the page get new pages, and leave it as it is.
        put_pages(tree, &merge(&[], before), pages);
        if !inside.is_empty() {
            pages.delete(tree, last_key);
            put_pages(tree, &merge(&page, inside), pages);
        }
        changes = after;
    }

    // The remaining changes come after the last page.
    put_pages(tree, &merge(&[], changes), pages);
    Ok(())
}

/// Row of a page that is rewritten.
struct Row<'a> {
    key: &'a [u8],
    /// `None` for a removed row.
    value: Option<&'a [u8]>,
    is_changed: bool,
}

/// Returns the rows of a page with the changes applied, sorted by key.
fn merge<'a>(page: &'a [u8], changes: &[Change<'a>]) -> Vec<Row<'a>> {
    let changed = changes.iter().map(|change| Row { key: change.key, value: change.value, is_changed: true });
    let stored = rows(page).map(|(key, value)| Row { key, value: Some(value), is_changed: false });
    let mut merged: Vec<Row<'a>> = changed.chain(stored).collect();

    // The sort is stable, so a change comes before the stored row with its key, and replaces it.
    merged.sort_by_key(|row| row.key);
    merged.dedup_by_key(|row| row.key);
    merged
}

/// Encodes sorted rows as pages. Changed and unchanged rows never share one.
fn put_pages(tree: &str, rows: &[Row<'_>], pages: &mut Changes) {
    for group in rows.chunk_by(|row, next| row.is_changed == next.is_changed) {
        let mut page = Page::default();
        for row in group {
            let Some(value) = row.value else { continue };
            if !page.has_room(row.key, value) {
                take(&mut page).put(tree, pages);
            }
            page.push(row.key, value);
        }
        page.put(tree, pages);
    }
}

/// Page that is being filled.
#[derive(Default)]
struct Page<'a> {
    bytes: Vec<u8>,
    row_count: usize,
    last_key: &'a [u8],
}

impl<'a> Page<'a> {
    fn has_room(&self, key: &[u8], value: &[u8]) -> bool {
        let row_bytes = 2 * LENGTH_BYTES + key.len() + value.len();
        self.row_count < STATE_PAGE_ROWS_MAX && self.bytes.len() + row_bytes <= STATE_PAGE_BYTES_MAX
    }

    fn push(&mut self, key: &'a [u8], value: &[u8]) {
        for field in [key, value] {
            let length = u32::try_from(field.len()).expect("keys and values were checked against the limits");
            self.bytes.extend_from_slice(&length.to_le_bytes());
            self.bytes.extend_from_slice(field);
        }
        self.row_count += 1;
        self.last_key = key;
    }

    /// Adds the page to the changes, unless it is empty.
    fn put(self, tree: &str, pages: &mut Changes) {
        if self.row_count > 0 {
            pages.put(tree, self.last_key, self.bytes);
        }
    }
}

/// Returns the key or value at the start of `bytes`, and the rest.
fn split_field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_store::Trees;
    use proptest::collection::vec;
    use proptest::prelude::{ProptestConfig, proptest};
    use proptest::{option, sample};

    const TREES: [&str; 2] = ["keys", "orders"];

    /// Values that fill a page by its rows, by its bytes, and alone.
    const VALUE_BYTES: [usize; 4] = [0, 9, 600, STATE_PAGE_BYTES_MAX];

    fn open(directory: &tempfile::TempDir) -> SledCache {
        SledCache::open(&directory.path().join("sled"), "test").unwrap()
    }

    /// Writes the changes, and returns the number of pages that were written or removed.
    fn write(sled: &SledCache, changes: &Changes) -> usize {
        let pages = changed_pages(sled, changes).unwrap();
        sled.transact(&pages.list(), &[]).unwrap();
        pages.len()
    }

    /// Sets or removes the rows with these keys in the first tree.
    fn changes_of(keys: impl IntoIterator<Item = u8>, value: Option<&[u8]>) -> Changes {
        let mut changes = Changes::default();
        for key in keys {
            match value {
                Some(value) => changes.put(TREES[0], [key], value),
                None => changes.delete(TREES[0], [key]),
            }
        }
        changes
    }

    fn rows_per_page(sled: &SledCache) -> Vec<usize> {
        let mut counts = Vec::new();
        sled.scan(TREES[0], &mut |_, page| counts.push(rows(page).count())).unwrap();
        counts
    }

    #[test]
    fn pages_fill_up_to_their_limits() {
        let directory = tempfile::tempdir().unwrap();
        let sled = open(&directory);
        write(&sled, &changes_of(0..17, Some(b"small")));
        assert_eq!(rows_per_page(&sled), [STATE_PAGE_ROWS_MAX, 1]);

        // With its key of one byte, such a row takes exactly half of a page.
        const HALF: usize = STATE_PAGE_BYTES_MAX / 2 - 2 * LENGTH_BYTES - 1;
        write(&sled, &changes_of(20..23, Some(&[0; HALF])));
        write(&sled, &changes_of(30..32, Some(&[0; HALF + 1])));
        assert_eq!(rows_per_page(&sled), [STATE_PAGE_ROWS_MAX, 1, 2, 1, 1, 1]);

        write(&sled, &changes_of(0..32, None));
        assert!(rows_per_page(&sled).is_empty());
    }

    #[test]
    fn lone_change_splits_its_page_once() {
        let directory = tempfile::tempdir().unwrap();
        let sled = open(&directory);
        write(&sled, &changes_of(10..20, Some(b"old")));

        assert_eq!(write(&sled, &changes_of([13], Some(b"new"))), 3);
        assert_eq!(write(&sled, &changes_of([13], Some(b"newer"))), 1);
        assert_eq!(rows_per_page(&sled), [3, 1, 6]);

        assert_eq!(write(&sled, &changes_of([9, 20], Some(b"new"))), 2, "no neighbour is rewritten");
        assert_eq!(write(&sled, &changes_of([8, 21], None)), 0, "absent rows change no page");
    }

    /// Range of rows that are set or removed: position of the tree, first number, count, and size of a value.
    type Span = (usize, u32, u32, Option<usize>);

    /// Returns the changes of one write. The keys are decimal numbers, so they differ in length, and some are
    /// prefixes of others. The key of 0 is empty.
    fn changes_in(spans: &[Span], fill: u8) -> Changes {
        let mut changes = Changes::default();
        for &(tree, first, count, value_bytes) in spans {
            for number in first..first + count {
                let key = if number == 0 { String::new() } else { number.to_string() };
                match value_bytes {
                    Some(bytes) => changes.put(TREES[tree], key, vec![fill; bytes]),
                    None => changes.delete(TREES[tree], key),
                }
            }
        }
        changes
    }

    fn check_against_plain_trees(writes: &[Vec<Span>]) {
        let directory = tempfile::tempdir().unwrap();
        let sled = open(&directory);
        let mut plain = Trees::default();
        for (fill, spans) in (0_u8..).zip(writes) {
            let changes = changes_in(spans, fill);
            write(&sled, &changes);
            plain.apply(&changes);

            for tree in TREES {
                let mut expected = Vec::new();
                plain.scan(tree, &mut |key, value| expected.push((key.to_vec(), value.to_vec())));

                let mut found = Vec::new();
                let mut read_page = |_: &[u8], page: &[u8]| {
                    found.extend(rows(page).map(|(key, value)| (key.to_vec(), value.to_vec())));
                };
                sled.scan(tree, &mut read_page).unwrap();
                assert!(found == expected, "{tree} differs after write {fill}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn pages_behave_like_plain_trees(
            writes in vec(
                vec(
                    (0..TREES.len(), 0..150_u32, 1..40_u32, option::of(sample::select(VALUE_BYTES.to_vec()))),
                    0..6,
                ),
                1..16,
            ),
        ) {
            check_against_plain_trees(&writes);
        }
    }
}
