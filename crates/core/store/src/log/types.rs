//! Types of the log: ids, votes, entries, and the state that results from its records.
//!
//! All files of the log use them, and `consensus` converts them from and to those of Raft. Writing and
//! recovery both apply each record to the state.

use super::record::Record;
use super::window::above;
use bytes::Bytes;
use std::fmt;

/// Id of an entry: its term and index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    pub term: u64,
    pub index: u64,
}

impl fmt::Display for LogId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}", self.term, self.index)
    }
}

/// Vote of this node in a term. `committed` once a majority has voted the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vote {
    pub term: u64,
    pub node: u64,
    pub committed: bool,
}

/// Log entry. The payload is opaque to this crate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: LogId,
    pub payload: Bytes,
}

/// State of the log without its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// The last entry, or `purged` if the log is empty.
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
    /// The last committed entry as a hint: it can be out of date, and after a restart is never beyond `last`.
    pub committed: Option<LogId>,
}

impl LogState {
    /// Applies a record. The writer calls it for each record that it writes, recovery for each that it reads.
    pub(super) fn apply(&mut self, record: &Record) {
        match record {
            Record::Append(entry) => self.last = Some(entry.id),
            Record::Vote(vote) => self.vote = Some(*vote),
            Record::Committed(id) => self.committed = Some(*id),
            Record::TruncateAfter(id) => {
                // A truncation never goes below the purged entry, and never makes the log longer.
                let kept = id.filter(|id| above(id.index, self.purged)).or(self.purged);
                if self.last.is_some_and(|last| above(last.index, kept)) {
                    self.last = kept;
                }
            }
            Record::PurgeUpto(id) => {
                if above(id.index, self.purged) {
                    self.purged = Some(*id);
                }

                // A purge up to the last entry, or beyond it, leaves an empty log.
                if self.last.is_none_or(|last| last.index <= id.index) {
                    self.last = self.purged;
                }
            }
            Record::SegmentHead(_) | Record::Mark { .. } => {}
        }
    }
}
