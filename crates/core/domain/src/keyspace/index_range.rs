//! Resolves the indexes and index ranges of Redis commands. Indexes count from 0; negative ones count from
//! the end, and -1 is the last element.
//!
//! An index out of range is `None`, and a range without elements is empty.

use std::ops::Range;

/// Returns the position of `index` among `len` elements, or `None` if it is out of range.
pub fn place(len: usize, index: i64) -> Option<usize> {
    let place = if index < 0 { i64::try_from(len).ok()?.checked_add(index)? } else { index };
    usize::try_from(place).ok().filter(|place| *place < len)
}

/// Returns the positions from `start` to `stop`, both included, limited to existing elements.
pub fn span(len: usize, start: i64, stop: i64) -> Range<usize> {
    let from_start = |index: i64| {
        let len = i64::try_from(len).unwrap_or(i64::MAX);
        if index < 0 { index.saturating_add(len) } else { index.min(len) }
    };

    // A `start` before the first element counts as 0, as in Redis.
    let start = usize::try_from(from_start(start)).unwrap_or(0);

    // `stop` is before the first element: the range is empty.
    let Ok(stop) = usize::try_from(from_start(stop)) else { return 0..0 };
    let end = stop.saturating_add(1).min(len);
    if start < end { start..end } else { 0..0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn place_matches_redis() {
        let cases = [(0, Some(0)), (2, Some(2)), (3, None), (-1, Some(2)), (-3, Some(0)), (-4, None)];
        for (index, expected) in cases.into_iter().chain([(i64::MAX, None), (i64::MIN, None)]) {
            assert_eq!(place(3, index), expected, "{index}");
        }
        assert_eq!(place(0, 0), None);
    }

    #[test]
    fn span_matches_redis() {
        let cases = [
            (0, -1, 0..3),
            (0, 0, 0..1),
            (-2, -1, 1..3),
            (-100, 100, 0..3),
            (1, 0, 0..0),
            (3, 5, 0..0),
            (0, -4, 0..0),
            (-5, -3, 0..1),
            (i64::MIN, i64::MAX, 0..3),
            (i64::MAX, i64::MIN, 0..0),
        ];
        for (start, stop, expected) in cases {
            assert_eq!(span(3, start, stop), expected, "{start} {stop}");
        }
        assert_eq!(span(0, 0, -1), 0..0);
    }
}
