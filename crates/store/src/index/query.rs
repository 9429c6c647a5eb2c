//! Query execution: intersects the posting lists of all terms (leapfrog join) in each segment, from the greatest id down.
//!
//! Each list returns its greatest id that is not above the current one. If all lists return the current id, that record is a
//! hit. So each list is read about as often as the shortest one has entries, and no query plan or statistics are needed. Zones
//! outside the time range of the query are skipped. The segment with the greatest current id takes the next step.
//!
//! Each request for closed orders runs a query. After 10,000 index entries the page ends early and names the next id.

use super::segment::{self, Segment, Zone};
use super::table::Reader;
use super::{IndexHit, IndexPage, IndexQuery, NO_TIME};
use crate::disk::Disk;
use crate::error::Error;
use crate::limits::INDEX_ENTRIES_PER_QUERY_MAX;
use std::collections::{BTreeMap, BinaryHeap};

pub(super) fn run(disk: &dyn Disk, segments: &[Segment], query: &IndexQuery) -> Result<IndexPage, Error> {
    let mut page = IndexPage::default();
    let top = query.before.unwrap_or(u64::MAX).checked_sub(1).filter(|_| !query.times.is_empty());
    let Some(top) = top else { return Ok(page) };
    // The current id of each segment that can have hits. All ids above it are done.
    let current = |id: u64, at: usize| (id >= query.from.max(segments[at].least_id)).then_some((id, at));
    let wanted = segments.iter().enumerate().filter(|(_, it)| it.zone.may_match(&query.times));
    let mut queue: BinaryHeap<_> =
        wanted.filter_map(|(at, it)| current(it.greatest_id.min(top), at)).collect();
    let first = queue.peek().map(|(id, _)| *id);
    let mut cursors = BTreeMap::new();
    while let Some((id, at)) = queue.pop() {
        let is_found = page.hits.last().is_some_and(|last| last.id == id);
        // A page always gets beyond its first id.
        let is_spent = page.entries >= INDEX_ENTRIES_PER_QUERY_MAX && Some(id) != first;
        if !is_found && (page.hits.len() >= query.limit || is_spent) {
            page.next = Some(id + 1);
            break;
        }
        let cursor = cursors.entry(at).or_insert_with(|| Cursor::new(disk, &segments[at], query));
        let lower = match cursor.step(id, &mut page.entries)? {
            Step::To(lower) => lower,
            Step::Hit(hit) => {
                page.hits.extend((!is_found).then_some(hit));
                id.checked_sub(1)
            }
        };
        match lower.and_then(|id| current(id, at)) {
            Some(next) => queue.push(next),
            None => drop(cursors.remove(&at)),
        }
    }
    Ok(page)
}

enum Step {
    /// There are no more hits above this id, but it can be one itself. `None`: no more hits at all.
    To(Option<u64>),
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
    fn new(disk: &'a dyn Disk, of: &'a Segment, query: &'a IndexQuery) -> Self {
        let list = |term| (segment::hash(term), of.postings().reader(disk, &of.path));
        Cursor {
            query,
            lists: query.terms.iter().map(list).collect(),
            records: of.records().reader(disk, &of.path),
            zones: of.zones().reader(disk, &of.path),
            overlaps_from: if query.times.start == NO_TIME { 0 } else { u64::MAX },
        }
    }

    /// Checks one id, and counts the entries that it reads.
    fn step(&mut self, id: u64, entries: &mut usize) -> Result<Step, Error> {
        if id < self.overlaps_from {
            *entries += 1;
            let Some([first, least, greatest]) = self.zones.seek(&[id])? else { return Ok(Step::To(None)) };
            if !Zone::of(least, greatest).may_match(&self.query.times) {
                return Ok(Step::To(first.checked_sub(1)));
            }
            self.overlaps_from = first;
        }
        for (hash, list) in &mut self.lists {
            *entries += 1;
            let found = list.seek(&[*hash, id])?.filter(|[of, _]| of == hash).map(|[_, found]| found);
            if found != Some(id) {
                return Ok(Step::To(found));
            }
        }
        *entries += 1;
        Ok(match self.records.seek(&[id])?.map(segment::hit) {
            Some(hit) if hit.id == id && self.query.times.contains(&hit.time_ms) => Step::Hit(hit),
            Some(hit) if hit.id == id => Step::To(id.checked_sub(1)),
            lower => Step::To(lower.map(|hit| hit.id)),
        })
    }
}
