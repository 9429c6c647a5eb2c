//! Audit log: operators' actions, closed orders and the journal, appended to history files. A sealed file
//! never changes.
//!
//! The end of a file depends only on the log, so that the files have the same bytes on every node. `State`
//! holds the records of the open file and the chained hashes of the latest sealed ones; `store` writes a file
//! once it is sealed. An older file is described by its own head, and the chain of the next file covers it.
//!
//! `State::apply` appends a record for each audited command and each archived order. Sealed files are taken
//! after each entry, and written in the background. If a file cannot be written, the process ends.

use std::sync::Arc;

use crate::Audit;
use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::limits::{
    HISTORY_BYTES_PER_FILE, HISTORY_BYTES_PER_FILE_BEFORE, HISTORY_FILES_LISTED_MAX,
    HISTORY_RECORDS_PER_FILE, HISTORY_TAIL_RECORD_BYTES_MAX,
};
use crate::orders::Order;
use crate::trading::journal::Entry;
use crate::{FeatureLevel, LogTime, Serial, level};

/// Record of the history, with the serial, term and log time of its command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryRecord {
    pub serial: Serial,
    pub term: u64,
    pub time: LogTime,
    pub event: HistoryEvent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryEvent {
    /// Action of an operator or of the cluster itself.
    Audit(Audit),
    /// Closed or denied order.
    Order(Arc<Order>),
    /// The journal entries of one command.
    Journal(Arc<[Entry]>),
}

/// A *history file* holds closed orders, audit records and journal entries. Once it is complete it is
/// *sealed*, and never changes. `chain` is a hash over its records and the `chain` of the previous file, so
/// that it covers everything older too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealedHistory {
    /// Number of the file, from 1.
    pub number: u64,
    pub first: Serial,
    pub last: Serial,
    pub records: u64,
    pub chain: u128,
}

/// Returns the chained hash after these records. `previous` is the hash of the previous file, 0 for the
/// first. A file copied from another node is verified with it.
pub fn chain<'a>(previous: u128, records: impl IntoIterator<Item = &'a HistoryRecord>) -> u128 {
    records.into_iter().fold(previous, |chain, record| {
        let mut hasher = Hasher::new(record.event.kind());
        record.feed(&mut hasher);
        hasher.u128(chain).finish()
    })
}

/// The *history* has the audit records, the journal, and the closed orders that have left the memory. The
/// state keeps the records of its open file, called the *tail*, and lists the latest sealed files.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The latest sealed files, without a gap.
    pub(crate) sealed: Vec<SealedHistory>,
    pub(crate) tail: Vec<HistoryRecord>,
    tail_bytes: usize,
    /// Running digest of the open file.
    tail_sum: Sum,
    pub(crate) chain: u128,
    /// Files sealed but not yet taken for writing. Not part of the replicated state, and therefore not of its
    /// digest.
    pub(crate) unwritten: Vec<(SealedHistory, Vec<HistoryRecord>)>,
    /// Numbers of the sealed files that have changed.
    pub(crate) sealed_touched: ChangeTracker<u64>,
    pub(crate) tail_touched: ChangeTracker<Serial>,
}

impl History {
    /// Rebuilds the history from the parts in a snapshot.
    pub(crate) fn restored(sealed: Vec<SealedHistory>, tail: Vec<HistoryRecord>, chain: u128) -> Self {
        let mut history = Self { sealed, chain, ..Self::default() };
        tail.into_iter().for_each(|record| history.push(record));
        history
    }

    /// Adds a record to the open file, and seals the file if it is full.
    pub(crate) fn append(&mut self, record: HistoryRecord, level: FeatureLevel) {
        // From this feature level on, files are larger, and the list of the sealed ones has a limit.
        let is_bounded = level >= level::BOUNDED_HISTORY;
        let bytes_max = if is_bounded { HISTORY_BYTES_PER_FILE } else { HISTORY_BYTES_PER_FILE_BEFORE };

        // The state store keeps each record of the open file as a row of limited size, so a long one seals
        // the file at once.
        let is_long = record.bytes() > HISTORY_TAIL_RECORD_BYTES_MAX;

        self.chain = chain(self.chain, [&record]);
        self.tail_touched.note(&record.serial);
        self.push(record);
        if is_long || self.tail.len() >= HISTORY_RECORDS_PER_FILE || self.tail_bytes >= bytes_max {
            self.seal();
        }

        // The state lists only the latest files. The hash chain covers the older ones.
        if is_bounded {
            let surplus = self.sealed.len().saturating_sub(HISTORY_FILES_LISTED_MAX);
            self.sealed.drain(..surplus).for_each(|file| self.sealed_touched.note(&file.number));
        }
    }

    fn push(&mut self, record: HistoryRecord) {
        // With its position, so that the sum covers the order of the records.
        self.tail_sum.add(chain(self.tail.len() as u128, [&record]));
        self.tail_bytes += record.bytes();
        self.tail.push(record);
    }

    /// Closes the open file, and queues its records for writing.
    fn seal(&mut self) {
        let records = std::mem::take(&mut self.tail);
        (self.tail_bytes, self.tail_sum) = (0, Sum::default());
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return };
        let sealed = SealedHistory {
            number: self.sealed_count() + 1,
            first: first.serial,
            last: last.serial,
            records: records.len() as u64,
            chain: self.chain,
        };

        // The records leave the state, so its copy on disk must drop their rows.
        for record in &records {
            self.tail_touched.note(&record.serial);
        }
        self.sealed_touched.note(&sealed.number);
        self.sealed.push(sealed);
        self.unwritten.push((sealed, records));
    }

    /// Returns a record of the open file.
    pub(crate) fn get(&self, serial: Serial) -> Option<&HistoryRecord> {
        self.tail.binary_search_by_key(&serial, |record| record.serial).ok().map(|at| &self.tail[at])
    }

    /// Returns the latest sealed history files. Older ones are described only by their own heads.
    pub fn sealed(&self) -> &[SealedHistory] {
        &self.sealed
    }

    /// Returns the audit records that are not in a sealed file yet.
    pub fn tail(&self) -> &[HistoryRecord] {
        &self.tail
    }

    /// Returns the last audit record that is not in a sealed file yet.
    pub fn last_audit(&self) -> Option<&Audit> {
        self.tail.iter().rev().find_map(|record| match &record.event {
            HistoryEvent::Audit(audit) => Some(audit),
            HistoryEvent::Order(_) | HistoryEvent::Journal(_) => None,
        })
    }

    /// Returns the serial of the last record; 0 without any.
    pub(crate) fn last_serial(&self) -> Serial {
        let last_sealed = self.sealed.last().map(|file| file.last);
        self.tail.last().map(|record| record.serial).or(last_sealed).unwrap_or(Serial(0))
    }

    /// Returns a sealed file by its number, if it is still listed.
    pub fn sealed_file(&self, number: u64) -> Option<&SealedHistory> {
        let first_listed = self.sealed.first()?.number;
        let index = usize::try_from(number.checked_sub(first_listed)?).ok()?;
        self.sealed.get(index)
    }

    /// Returns the number of all files ever sealed, listed or not. They are numbered from 1.
    pub fn sealed_count(&self) -> u64 {
        self.sealed.last().map_or(0, |last| last.number)
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher, level: FeatureLevel) {
        hasher.u128(self.chain).u64(self.sealed.len() as u64).u64(self.tail.len() as u64);
        for sealed in &self.sealed {
            hasher.u64(sealed.number).u64(sealed.first.0).u64(sealed.last.0);
            hasher.u64(sealed.records).u128(sealed.chain);
        }

        // The running sum saves hashing thousands of records for each digest. Older levels keep their digest.
        if level >= level::BOUNDED_HISTORY && !self.tail.is_empty() {
            hasher.u128(self.tail_sum.get());
        } else {
            self.tail.iter().for_each(|record| record.feed(hasher));
        }
    }
}

impl HistoryRecord {
    /// Returns the size that the record counts for in its file. It decides where files end, and so must be
    /// the same on every node.
    pub(crate) fn bytes(&self) -> usize {
        match &self.event {
            HistoryEvent::Audit(Audit { actor, action, subject, reason, .. }) => {
                32 + actor.len() + action.len() + subject.len() + reason.len()
            }
            HistoryEvent::Order(order) => order.bytes(),
            HistoryEvent::Journal(entries) => entries.iter().map(Entry::bytes).sum(),
        }
    }

    fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.serial.0).u64(self.term).u64(self.time.as_ns());
        match &self.event {
            HistoryEvent::Audit(Audit { wall_ms, actor, action, subject, reason }) => {
                hasher.i64(*wall_ms);
                for text in [actor, action, subject, reason] {
                    hasher.bytes(text.as_bytes());
                }
            }
            HistoryEvent::Order(order) => _ = hasher.u128(order.digest().0),
            HistoryEvent::Journal(entries) => entries.iter().for_each(|entry| entry.feed(hasher)),
        }
    }
}

impl HistoryEvent {
    fn kind(&self) -> &'static str {
        match self {
            Self::Audit(_) => "audit",
            Self::Order(_) => "order",
            Self::Journal(_) => "journal",
        }
    }
}
