//! [`JournalCache`]: what a node remembers of the journal in the history files that it has read.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::Serial;
use domain::trading::journal::Entry;
use domain::trading::journal::spans::Span;

use crate::limits::{JOURNAL_ENTRIES_CACHED_MAX, JOURNAL_SPANS_CACHED_MAX};

/// The journal entries of one command, and the serial of their record.
pub(super) type JournalRecord = (Serial, Arc<[Entry]>);

#[derive(Default)]
pub(super) struct JournalCache {
    /// The exact span of each file; `None` if it has no entry. The state has one span for all files of an
    /// older day.
    spans: BTreeMap<u64, Option<Span>>,
    /// The records of the newest files, because the verification reads them once for each symbol.
    newest: BTreeMap<u64, Arc<[JournalRecord]>>,
    entry_count: usize,
}

impl JournalCache {
    /// Returns whether a file is known to have no entry in a span that `is_needed`.
    pub(super) fn rules_out(&self, file: u64, is_needed: impl FnOnce(Span) -> bool) -> bool {
        self.spans.get(&file).is_some_and(|span| !span.is_some_and(is_needed))
    }

    pub(super) fn records_of(&self, file: u64) -> Option<Arc<[JournalRecord]>> {
        self.newest.get(&file).cloned()
    }

    pub(super) fn add(&mut self, file: u64, records: &Arc<[JournalRecord]>) {
        if self.spans.len() >= JOURNAL_SPANS_CACHED_MAX {
            self.spans.clear();
        }
        self.spans.insert(file, span_of(file, records));

        // Two readers can add the same file.
        if !records.is_empty() && self.newest.insert(file, records.clone()).is_none() {
            self.entry_count += entries(records).count();
        }
        while self.entry_count > JOURNAL_ENTRIES_CACHED_MAX
            && let Some((_, oldest)) = self.newest.pop_first()
        {
            self.entry_count -= entries(&oldest).count();
        }
    }
}

fn span_of(file: u64, records: &[JournalRecord]) -> Option<Span> {
    let times = entries(records).map(Entry::at_ms);
    Some(Span { last_file: file, first_ms: times.clone().min()?, last_ms: times.max()? })
}

fn entries(records: &[JournalRecord]) -> impl Iterator<Item = &Entry> + Clone {
    records.iter().flat_map(|(_, entries)| entries.iter())
}

#[cfg(test)]
mod tests {
    use domain::trading::journal::Movement;
    use domain::trading::journal::entry::Closing;

    use super::*;

    fn file_of(entries: usize, venue_ms: i64) -> Arc<[JournalRecord]> {
        let closing = Closing { venue_ms, sums: Default::default(), prices: BTreeMap::new() };
        let account = "main".parse().unwrap();
        let entry =
            Entry { number: 1, account, booked_ms: 0, final_ms: 0, movement: Movement::Closing(closing) };
        Arc::new([(Serial(1), vec![entry; entries].into())])
    }

    #[test]
    fn entry_beyond_limit_evicts_oldest_file() {
        let mut cache = JournalCache::default();
        cache.add(3, &file_of(JOURNAL_ENTRIES_CACHED_MAX - 1, 0));
        cache.add(2, &file_of(1, 0));
        cache.add(2, &file_of(1, 0));
        assert_eq!(Vec::from_iter(cache.newest.keys()), [&2, &3]);

        // The statement of an old day must not push out what the verification needs.
        cache.add(1, &file_of(1, 0));
        assert_eq!(Vec::from_iter(cache.newest.keys()), [&2, &3]);

        cache.add(4, &file_of(1, 0));
        assert_eq!(Vec::from_iter(cache.newest.keys()), [&3, &4]);
    }

    #[test]
    fn spans_are_forgotten_beyond_their_limit() {
        let mut cache = JournalCache::default();
        let limit = JOURNAL_SPANS_CACHED_MAX as u64;
        (1..=limit).for_each(|file| cache.add(file, &file_of(1, 7)));
        assert!(cache.rules_out(1, |span| span.overlaps(8, 9)));
        assert!(!cache.rules_out(1, |span| span.overlaps(7, 8)));

        cache.add(limit + 1, &file_of(1, 7));
        assert!(!cache.rules_out(1, |span| span.overlaps(8, 9)));
    }
}
