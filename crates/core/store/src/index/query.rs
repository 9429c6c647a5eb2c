//! Query execution: intersects the posting lists of all terms (leapfrog join) in each segment, from the
//! greatest id down.
//!
//! Each list returns its greatest id that is not above the current one. If all lists return the current id,
//! that record is a hit. So each list is read about as often as the shortest one has entries, and no query
//! plan or statistics are needed. Zones outside the time range of the query are skipped. The segment with the
//! greatest current id takes the next step.
//!
//! Each request for closed orders runs a query. After 10,000 index entries the page ends early and names the
//! next id.
//!
//! A *posting list* has the ids of all records with one term.

use super::segment::{self, Segment, Zone};
use super::table::Reader;
use super::{IndexHit, IndexPage, IndexQuery, NO_TIME};
use crate::disk::Disk;
use crate::error::Error;
use crate::limits::INDEX_ENTRIES_PER_QUERY_MAX;
use std::collections::{BTreeMap, BinaryHeap};

/// Returns one page of the hits of a query, by descending id.
pub(super) fn run(disk: &dyn Disk, segments: &[Segment], query: &IndexQuery) -> Result<IndexPage, Error> {
    let mut page = IndexPage::default();
    let Some(id_max) = query.before.unwrap_or(u64::MAX).checked_sub(1) else { return Ok(page) };
    if query.times.is_empty() {
        return Ok(page);
    }

    // The ids of segments can overlap, so all are searched together. This max-heap has the current id of each
    // segment that can still have hits, and its position in `segments`. All ids above it are done.
    let mut candidates: BinaryHeap<(u64, usize)> = BinaryHeap::new();
    let id_min = |segment: &Segment| query.from.max(segment.least_id);
    for (at, segment) in segments.iter().enumerate() {
        let id = segment.greatest_id.min(id_max);
        if segment.zone.may_match(&query.times) && id >= id_min(segment) {
            candidates.push((id, at));
        }
    }

    let first_id = candidates.peek().map(|(id, _)| *id);
    let mut cursors = BTreeMap::new();
    while let Some((id, at)) = candidates.pop() {
        // The next page begins with this id. So a page must not end at its last hit, which would be repeated.
        // Nor may the limit on entries end it at its first id, or paging would never advance.
        let is_last_hit = page.hits.last().is_some_and(|last| last.id == id);
        let is_full = page.hits.len() >= query.limit;
        let has_read_too_much = page.entries >= INDEX_ENTRIES_PER_QUERY_MAX && Some(id) != first_id;
        if !is_last_hit && (is_full || has_read_too_much) {
            page.next = Some(id + 1);
            break;
        }

        let segment = &segments[at];
        let cursor = cursors.entry(at).or_insert_with(|| Cursor::new(disk, segment, query));
        let next_id = match cursor.step(id, &mut page.entries)? {
            Step::SkipTo(next_id) => next_id,
            // If two segments have the same id, it is returned once.
            Step::Hit(hit) => {
                if !is_last_hit {
                    page.hits.push(hit);
                }
                id.checked_sub(1)
            }
        };

        match next_id {
            Some(next_id) if next_id >= id_min(segment) => candidates.push((next_id, at)),
            // The segment is done, and its cursor would only hold on to its pages.
            _ => drop(cursors.remove(&at)),
        }
    }
    Ok(page)
}

/// Result of checking one id in a segment.
enum Step {
    /// There are no more hits above this id, but it can be one itself. `None`: no more hits at all.
    SkipTo(Option<u64>),
    Hit(IndexHit),
}

/// Position of a query in one segment.
struct Cursor<'a> {
    query: &'a IndexQuery,
    /// Hash and postings of each term.
    lists: Vec<(u64, Reader<'a, 2>)>,
    records: Reader<'a, 5>,
    zones: Reader<'a, 3>,
    /// The zones from this id up to the current one overlap the time range.
    overlaps_from: u64,
}

impl<'a> Cursor<'a> {
    fn new(disk: &'a dyn Disk, segment: &'a Segment, query: &'a IndexQuery) -> Self {
        let list = |term| (segment::hash(term), segment.postings().reader(disk, &segment.path));
        Cursor {
            query,
            lists: query.terms.iter().map(list).collect(),
            records: segment.records().reader(disk, &segment.path),
            zones: segment.zones().reader(disk, &segment.path),
            // A query that includes records without a time skips no zone. Any other has checked none yet.
            overlaps_from: if query.times.start == NO_TIME { 0 } else { u64::MAX },
        }
    }

    /// Checks whether one id is a hit, and adds the index entries that it reads to `entries`. The ids of
    /// consecutive calls must fall.
    fn step(&mut self, id: u64, entries: &mut usize) -> Result<Step, Error> {
        // A zone whose times are all outside the range is skipped as a whole.
        if id < self.overlaps_from {
            *entries += 1;
            // `seek` returns the last row up to its key: here the zone that contains the id.
            let Some([first_id, least_ms, greatest_ms]) = self.zones.seek(&[id])? else {
                return Ok(Step::SkipTo(None));
            };
            if !Zone::of(least_ms, greatest_ms).may_match(&self.query.times) {
                return Ok(Step::SkipTo(first_id.checked_sub(1)));
            }
            self.overlaps_from = first_id;
        }

        // A hit is in the list of every term. If a list lacks this id, its next lower id is the next
        // candidate.
        for (hash, list) in &mut self.lists {
            *entries += 1;
            let found = match list.seek(&[*hash, id])? {
                Some([found_hash, found_id]) if found_hash == *hash => Some(found_id),
                // All lists share one table. A row of another term means that this list has no lower id.
                _ => None,
            };
            if found != Some(id) {
                return Ok(Step::SkipTo(found));
            }
        }

        // Only the record has the exact time. In a query without terms, the id may also have no record at
        // all.
        *entries += 1;
        Ok(match self.records.seek(&[id])?.map(segment::hit) {
            Some(hit) if hit.id == id && self.query.times.contains(&hit.time_ms) => Step::Hit(hit),
            Some(hit) if hit.id == id => Step::SkipTo(id.checked_sub(1)),
            lower => Step::SkipTo(lower.map(|hit| hit.id)),
        })
    }
}
