//! Spans of wall time, in milliseconds since 1970. Records can overlap, so their lengths cannot be added.

use std::ops::Range;

/// Length of a day in UTC.
pub const DAY_MS: i64 = 86_400_000;

/// A span is empty unless its end is after its start.
pub type Span = Range<i64>;

/// Returns the span with this start and length.
pub fn span(start_ms: i64, length_ms: u64) -> Span {
    start_ms..start_ms.saturating_add_unsigned(length_ms)
}

pub fn length_ms(span: &Span) -> u64 {
    span.end.max(span.start).abs_diff(span.start)
}

/// Returns the time that lies in both spans.
pub fn overlap(one: &Span, other: &Span) -> Span {
    one.start.max(other.start)..one.end.min(other.end)
}

/// Returns the same time in order, as spans that neither overlap nor touch.
pub fn merged(spans: impl IntoIterator<Item = Span>) -> Vec<Span> {
    let mut spans = Vec::from_iter(spans.into_iter().filter(|span| !span.is_empty()));
    spans.sort_by_key(|span| span.start);

    let mut merged: Vec<Span> = Vec::new();
    for span in spans {
        match merged.last_mut() {
            Some(last) if span.start <= last.end => last.end = last.end.max(span.end),
            _ => merged.push(span),
        }
    }
    merged
}

/// Returns the time that at least one of the spans covers, and none of the excluded ones.
pub fn covered_ms(spans: &[Span], excluded: &[Span]) -> u64 {
    union_ms([spans, excluded].concat()) - union_ms(excluded.to_vec())
}

fn union_ms(spans: Vec<Span>) -> u64 {
    merged(spans).iter().map(length_ms).sum()
}

/// Returns the length of a span without the parts that lie in `skipped`, whose spans do not overlap.
pub fn real_ms(span: &Span, skipped: impl IntoIterator<Item = Span>) -> u64 {
    let parts = skipped.into_iter().map(|skipped| length_ms(&overlap(span, &skipped)));
    parts.fold(length_ms(span), u64::saturating_sub)
}
