//! In-memory log: an index of all live entries, and the payloads of the recent ones.
//!
//! Entries are readable here before they are durable. Appends and recovery fill the same type, so a restart
//! cannot interpret the log in another way than the process that wrote it. Gaps, overlaps and falling terms
//! are errors: an append is rejected as a whole, and a log that contains them is refused as damaged.
//!
//! Recovery fills it at a start, each call of the log changes it, and the writer adds the positions on disk
//! after each sync.

use super::record::Span;
use super::{Entry, LogId};
use crate::error::Error;
use bytes::Bytes;
use std::collections::VecDeque;

/// Position of an entry on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryPosition {
    pub(crate) segment: u64,
    /// Bytes of body, counted from the start of the segment.
    pub(crate) span: Span,
}

/// Index row of a live entry.
#[derive(Clone, Copy, Debug)]
struct Slot {
    term: u64,
    /// Distinguishes the entry from one that replaced it at the same index while the writer was still writing
    /// it.
    ticket: u64,
    /// Running total of payload bytes, including this entry, from an arbitrary start.
    bytes_upto: u64,
    /// `None` until the entry is durable.
    place: Option<EntryPosition>,
}

/// Entry in memory, or its position on disk.
#[derive(Debug)]
pub(crate) enum EntryLocation {
    Here(Entry),
    OnDisk { id: LogId, place: EntryPosition },
}

/// All live entries.
///
/// Invariants:
/// * indices are contiguous from `first`, terms never fall;
/// * `recent` is a suffix of `slots`; all entries before it have a position on disk;
/// * all live entries are above `purged`.
#[derive(Debug)]
pub(crate) struct Window {
    purged: Option<LogId>,
    /// The last of the entries that the head of the oldest segment names but whose segments are missing. Only
    /// set during recovery: later records must purge or truncate all of them.
    hole: Option<LogId>,
    /// Index of the entry in the first slot.
    first: u64,
    /// The running total of [`Slot::bytes_upto`] before `first`.
    bytes_before_first: u64,
    slots: VecDeque<Slot>,
    /// Payloads of the last slots. The older ones are only on disk.
    recent: VecDeque<Bytes>,
    recent_bytes: usize,
    recent_bytes_max: usize,
}

impl Window {
    pub(crate) fn new(recent_bytes_max: usize) -> Window {
        Window {
            purged: None,
            hole: None,
            first: 0,
            bytes_before_first: 0,
            slots: VecDeque::new(),
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max,
        }
    }

    /// Starts recovery with the state in the head of the oldest segment.
    pub(crate) fn start_at(&mut self, purged: Option<LogId>, last: Option<LogId>) {
        self.purged = purged;
        self.hole = last.filter(|last| above(last.index, purged));
    }

    /// Returns the last entry that should be in the log but is missing.
    pub(crate) fn missing_entry(&self) -> Option<LogId> {
        self.hole
    }

    pub(crate) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    /// Returns the last entry, or the last purged one if the log is empty.
    pub(crate) fn last(&self) -> Option<LogId> {
        let last =
            self.slots.back().map(|slot| LogId { term: slot.term, index: self.first + self.len() - 1 });
        // During recovery, the last entry can be in a segment that is gone.
        last.or(self.hole).or(self.purged)
    }

    /// Returns the last durable entry, or the last purged one. The writer writes entries in order, so the
    /// entries that are not durable yet are the last ones.
    pub(crate) fn synced(&self) -> Option<LogId> {
        let durable_count = self.slots.partition_point(|slot| slot.place.is_some()) as u64;
        let last_durable = durable_count.checked_sub(1).and_then(|at| self.id_at(self.first + at));
        last_durable.or(self.purged)
    }

    /// Returns the first live entry.
    pub(crate) fn first(&self) -> Option<LogId> {
        self.slots.front().map(|slot| LogId { term: slot.term, index: self.first })
    }

    /// Returns the id at an index: of a live entry, or of the last purged one.
    pub(crate) fn id_at(&self, index: u64) -> Option<LogId> {
        match self.purged {
            Some(purged) if purged.index == index => Some(purged),
            _ => self.slot(index).map(|slot| LogId { term: slot.term, index }),
        }
    }

    /// Rejects entries that leave a gap, overlap, or have a falling term. An empty log accepts any index
    /// above the purged one, because the next entry can follow an installed snapshot.
    pub(crate) fn check_append(&self, entries: &[Entry]) -> Result<(), Error> {
        // Without entries, only the `hole` of a recovery dictates the next index.
        let mut before = if self.slots.is_empty() { self.hole } else { self.last() };
        for entry in entries {
            let id = entry.id;
            let follows = match before {
                Some(before) => id.index == before.index + 1 && id.term >= before.term,
                None => above(id.index, self.purged),
            };
            if !follows {
                let last = before.or(self.purged).map_or("nothing".to_owned(), |id| id.to_string());
                return Err(Error::OutOfOrder { why: format!("entry {id} does not follow {last}") });
            }
            before = Some(id);
        }
        Ok(())
    }

    /// Appends an entry that [`Window::check_append`] has accepted.
    pub(crate) fn append(&mut self, entry: Entry, ticket: u64, place: Option<EntryPosition>) {
        if self.slots.is_empty() {
            self.first = entry.id.index;
        }
        assert_eq!(entry.id.index, self.first + self.len(), "entries are appended in order");

        let bytes_upto = self.bytes_before(self.slots.len()) + entry.payload.len() as u64;
        self.slots.push_back(Slot { term: entry.id.term, ticket, bytes_upto, place });

        self.recent_bytes += entry.payload.len();
        self.recent.push_back(entry.payload);
        self.evict();
    }

    /// Records the position of an entry that has become durable. Ignored if it has been truncated or purged
    /// since.
    pub(crate) fn place(&mut self, index: u64, ticket: u64, place: EntryPosition) {
        // A purged index wraps around to beyond the last slot. An entry that replaced this one has another
        // ticket.
        let at = index.wrapping_sub(self.first) as usize;
        if let Some(slot) = self.slots.get_mut(at).filter(|slot| slot.ticket == ticket) {
            slot.place = Some(place);
        }
    }

    /// Drops payloads beyond the memory limit, the oldest first. Entries that are not durable yet stay.
    pub(crate) fn evict(&mut self) {
        while self.recent_bytes > self.recent_bytes_max {
            let oldest = self.slots.get(self.evicted_count());
            let is_durable = oldest.is_some_and(|slot| slot.place.is_some());
            if !is_durable {
                return;
            }

            let payload_bytes = self.recent.pop_front().map_or(0, |payload| payload.len());
            self.recent_bytes -= payload_bytes;
        }
    }

    /// Removes the entries after `id`, or all for `None`.
    pub(crate) fn truncate_after(&mut self, id: Option<LogId>) {
        let first_removed = id.map_or(0, |id| id.index.saturating_add(1));
        let kept_count = first_removed.saturating_sub(self.first);
        while self.len() > kept_count {
            self.slots.pop_back();
            if let Some(payload) = self.recent.pop_back() {
                self.recent_bytes -= payload.len();
            }
        }

        // During recovery: entries whose segments are gone are no longer missing once they are truncated.
        if self.hole.is_some_and(|hole| hole.index >= first_removed) {
            self.hole = id.filter(|id| above(id.index, self.purged));
        }
    }

    /// Removes the entries up to and including `id`, which can be beyond the last one.
    pub(crate) fn purge(&mut self, id: LogId) {
        while !self.slots.is_empty() && self.first <= id.index {
            // The first slot has its payload in memory only if no slot was evicted.
            if self.evicted_count() == 0
                && let Some(payload) = self.recent.pop_front()
            {
                self.recent_bytes -= payload.len();
            }
            self.bytes_before_first = self.bytes_before(1);
            self.slots.pop_front();
            self.first += 1;
        }

        if above(id.index, self.purged) {
            self.purged = Some(id);
        }

        // During recovery: entries whose segments are gone are no longer missing once they are purged.
        self.hole = self.hole.filter(|hole| hole.index > id.index);
    }

    /// Returns entries `from..to`: at least one, and at most `bytes_max` of payload.
    pub(crate) fn find(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<EntryLocation>, Error> {
        let mut found = Vec::new();
        let mut bytes = 0;
        for index in from..to {
            let slot = self.slot(index).ok_or(Error::Missing { index })?;
            let at = (index - self.first) as usize;
            bytes += slot.bytes_upto - self.bytes_before(at);
            if !found.is_empty() && bytes > bytes_max as u64 {
                break;
            }

            let id = LogId { term: slot.term, index };
            let at_in_recent = at.checked_sub(self.evicted_count());
            found.push(match (at_in_recent, slot.place) {
                (Some(recent), _) => EntryLocation::Here(Entry { id, payload: self.recent[recent].clone() }),
                (None, Some(place)) => EntryLocation::OnDisk { id, place },
                (None, None) => unreachable!("an entry that is not durable is never evicted"),
            });
        }
        Ok(found)
    }

    /// Returns the payload bytes of all live entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.slots.back().map_or(0, |last| last.bytes_upto - self.bytes_before(0))
    }

    /// Returns the payload bytes of the live entries after `index`.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        let count_upto_index = index.saturating_add(1).saturating_sub(self.first).min(self.len());
        self.slots.back().map_or(0, |last| last.bytes_upto - self.bytes_before(count_upto_index as usize))
    }

    /// Returns the last entry that can be purged so that at least `bytes_min` of payload stay.
    pub(crate) fn purgeable(&self, bytes_min: u64) -> Option<LogId> {
        let total_bytes = self.slots.back()?.bytes_upto;
        let purgeable_bytes_upto = total_bytes.checked_sub(bytes_min)?;

        // The running totals never fall, so a binary search finds the entries within that total.
        let count = self.slots.partition_point(|slot| slot.bytes_upto <= purgeable_bytes_upto);
        let at = count.checked_sub(1)?;
        let slot = self.slots.get(at)?;
        Some(LogId { term: slot.term, index: self.first + at as u64 })
    }

    fn slot(&self, index: u64) -> Option<&Slot> {
        let at = index.checked_sub(self.first)?;
        self.slots.get(usize::try_from(at).ok()?)
    }

    /// Returns the number of slots, from the first on, whose payload is only on disk.
    fn evicted_count(&self) -> usize {
        self.slots.len() - self.recent.len()
    }

    /// Returns the running total of payload bytes before the slot at this position.
    fn bytes_before(&self, at: usize) -> u64 {
        at.checked_sub(1).map_or(self.bytes_before_first, |before| self.slots[before].bytes_upto)
    }

    fn len(&self) -> u64 {
        self.slots.len() as u64
    }
}

/// Returns whether `index` is above that of `id`. Terms are not compared: a snapshot of an older term can
/// replace entries of a newer one that were never committed.
pub(super) fn above(index: u64, id: Option<LogId>) -> bool {
    id.is_none_or(|id| index > id.index)
}
