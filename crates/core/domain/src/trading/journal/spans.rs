//! [`Spans`]: which history files have the entries of which time.
//!
//! Files follow the order of booking, and the journal is read by the exchange's time. A late correction puts
//! an old time into a new file, so each file has a span for each day that its entries are dated in. The spans
//! are in the state, so a reader knows which periods a lost file concerns.

use std::collections::BTreeMap;

use crate::limits::{SPAN_DAYS_APART, SPANS_PER_DAY_MAX};
use crate::trading::configuration::Day;

/// The spans, by their day and their first file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spans(pub BTreeMap<(Day, u64), Span>);

/// Earliest and latest time of one day's entries in the files up to `last_file`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub last_file: u64,
    pub first_ms: i64,
    pub last_ms: i64,
}

impl Spans {
    /// Records that the open file has an entry of this time, under this day.
    pub(crate) fn add(&mut self, day: Day, file: u64, at_ms: i64) {
        let added = Span { last_file: file, first_ms: at_ms, last_ms: at_ms };
        if let Some((_, last)) = self.0.range_mut(keys_of(day)).next_back()
            && last.last_file == file
        {
            last.join(added);
            return;
        }

        if let Some(((newest, _), _)) = self.0.last_key_value()
            && *newest < day
        {
            self.merge_days_that_age(*newest, day);
        }

        let is_full = self.0.range(keys_of(day)).count() >= SPANS_PER_DAY_MAX;
        match self.0.range_mut(keys_of(day)).next_back() {
            Some((_, last)) if is_full => last.join(added),
            _ => _ = self.0.insert((day, file), added),
        }
    }

    /// Leaves one span to each day that is no longer recent once the newest day is `after`. Spans that it
    /// gets later stay apart, because they are of far later files.
    fn merge_days_that_age(&mut self, before: Day, after: Day) {
        let oldest_recent = |newest: Day| Day(newest.0.saturating_sub(SPAN_DAYS_APART - 1));
        let aging = (oldest_recent(before), 0)..(oldest_recent(after), 0);

        for ((day, first_file), span) in Vec::from_iter(self.0.extract_if(aging, |_, _| true)) {
            match self.0.range_mut(keys_of(day)).next() {
                Some((_, merged)) => merged.join(span),
                None => _ = self.0.insert((day, first_file), span),
            }
        }
    }

    /// Returns each span with its first file. A file can be in the spans of several days.
    pub fn iter(&self) -> impl Iterator<Item = (u64, Span)> {
        self.0.iter().map(|((_, first_file), span)| (*first_file, *span))
    }
}

impl Span {
    fn join(&mut self, other: Self) {
        self.last_file = self.last_file.max(other.last_file);
        self.first_ms = self.first_ms.min(other.first_ms);
        self.last_ms = self.last_ms.max(other.last_ms);
    }

    /// Returns whether it can have entries from `from_ms` on and before `to_ms`.
    pub fn overlaps(self, from_ms: i64, to_ms: i64) -> bool {
        from_ms <= self.last_ms && self.first_ms < to_ms
    }
}

fn keys_of(day: Day) -> std::ops::RangeInclusive<(Day, u64)> {
    (day, 0)..=(day, u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(spans: &Spans) -> Vec<(u64, u64)> {
        spans.iter().map(|(first_file, span)| (first_file, span.last_file)).collect()
    }

    #[test]
    fn old_day_keeps_one_span() {
        let mut spans = Spans::default();
        for (day, file) in [(1, 1), (1, 2), (1, 3), (2, 3), (2, 4)] {
            spans.add(Day(day), file, day);
        }
        assert_eq!(files(&spans), [(1, 1), (2, 2), (3, 3), (3, 3), (4, 4)]);

        spans.add(Day(1 + SPAN_DAYS_APART), 5, 3);
        assert_eq!(files(&spans), [(1, 3), (3, 3), (4, 4), (5, 5)]);
    }

    #[test]
    fn late_entry_widens_no_old_span() {
        let mut spans = Spans::default();
        for (day, file) in [(1, 1), (1, 2), (9, 50), (1, 51), (12, 60)] {
            spans.add(Day(day), file, day);
        }
        assert_eq!(files(&spans), [(1, 2), (51, 51), (50, 50), (60, 60)]);
    }

    #[test]
    fn full_day_widens_its_last_span() {
        let mut spans = Spans::default();
        let limit = SPANS_PER_DAY_MAX as u64;
        (1..=limit + 1).for_each(|file| spans.add(Day(1), file, 0));

        assert_eq!(spans.0.len(), SPANS_PER_DAY_MAX);
        assert_eq!(files(&spans).last(), Some(&(limit, limit + 1)));
    }
}
