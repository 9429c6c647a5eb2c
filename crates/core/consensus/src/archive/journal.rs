//! Reads the journal by the exchange's time.
//!
//! The state knows which files have the entries of which time, so the journal needs no index, and a lost file
//! fails only the periods that it concerns. A [`JournalReader`] gets the entries one by one, so a read needs
//! the memory of one file, however long its period is.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use domain::trading::journal::Entry;
use domain::trading::journal::spans::{Span, Spans};
use domain::{AccountId, HistoryEvent, HistoryRecord, Serial, State};

use super::journal_cache::JournalRecord;
use super::{Archive, ArchiveError};

/// The extent of the journal at one moment of the state.
#[derive(Clone, Debug)]
pub struct JournalExtent {
    spans: Spans,
    /// Number of the file that is not sealed yet, and its entries.
    open_file: u64,
    tail: Vec<JournalRecord>,
}

/// The place of an entry in the history.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    pub file: u64,
    /// Serial of its record, which has all entries of one command.
    pub serial: Serial,
}

/// Receiver of the entries of all accounts, in the order of their numbers.
pub trait JournalReader: Send + 'static {
    /// Returns whether it needs a file whose entries lie in this span. It is asked right before each file, so
    /// its answer can depend on the earlier ones.
    fn needs(&self, file: u64, span: Span) -> bool;

    fn add(&mut self, place: Place, entry: &Entry);
}

impl JournalExtent {
    pub fn of(state: &State) -> Self {
        Self {
            spans: state.trading().books().journal_spans().clone(),
            open_file: state.history().sealed_count() + 1,
            tail: state.history().tail().iter().filter_map(entries_of).collect(),
        }
    }

    /// Returns the first file that can have an entry from this time on.
    pub fn first_file_from(&self, from_ms: i64) -> u64 {
        let later = self.spans.iter().filter(|(_, span)| span.last_ms >= from_ms);
        later.map(|(first_file, _)| first_file).min().unwrap_or(self.open_file)
    }

    /// Returns the sealed files that a reader needs so far.
    fn sealed_files_for(&self, reader: &impl JournalReader) -> BTreeSet<u64> {
        let mut files = BTreeSet::new();
        for (first_file, span) in self.spans.iter() {
            let sealed = first_file..=span.last_file.min(self.open_file - 1);
            files.extend(sealed.filter(|file| reader.needs(*file, span)));
        }
        files
    }

    fn is_needed(&self, file: u64, reader: &impl JournalReader) -> bool {
        let has_file = |(first_file, span): &(u64, Span)| (*first_file..=span.last_file).contains(&file);
        self.spans.iter().filter(has_file).any(|(_, span)| reader.needs(file, span))
    }
}

impl Archive {
    /// Passes a reader the entries of each file that it needs, and returns it. Fails if one of those files
    /// cannot be read.
    pub async fn read_journal<Reader: JournalReader>(
        self: &Arc<Self>,
        extent: &JournalExtent,
        mut reader: Reader,
    ) -> Result<Reader, ArchiveError> {
        let files = extent.sealed_files_for(&reader);
        if files.is_empty() {
            add_records(extent.open_file, &extent.tail, &mut reader);
            return Ok(reader);
        }

        let archive = self.clone();
        let extent = extent.clone();
        let read = move || {
            for file in files {
                if extent.is_needed(file, &reader) {
                    archive.add_file_to(file, &mut reader)?;
                }
            }
            add_records(extent.open_file, &extent.tail, &mut reader);
            Ok(reader)
        };

        let read = self.shared.environment.blocking("read journal", read).await;
        read.unwrap_or(Err(store::Error::Stopped)).map_err(|error| {
            self.report_damage(&error);
            ArchiveError::Unreadable(error.to_string())
        })
    }

    /// Returns the entries of an account in a period that `is_wanted` accepts, in the order of their numbers.
    pub async fn entries(
        self: &Arc<Self>,
        extent: &JournalExtent,
        account: &AccountId,
        period: Range<i64>,
        is_wanted: impl Fn(&Entry) -> bool + Send + 'static,
    ) -> Result<Vec<(Place, Entry)>, ArchiveError> {
        let collector = Collector { account: account.clone(), period, is_wanted, found: Vec::new() };
        Ok(self.read_journal(extent, collector).await?.found)
    }

    /// Returns the time of the entries in lost files, if some of them can be in `period`. A file is lost once
    /// no peer has sent it for a while.
    pub async fn lost_period(
        self: &Arc<Self>,
        extent: &JournalExtent,
        period: Range<i64>,
    ) -> Option<Range<i64>> {
        if self.shared.metrics.history_files_lost.get() == 0 {
            return None;
        }

        let archive = self.clone();
        let extent = extent.clone();
        let search = move || {
            let is_lost = |file| archive.journal_of(file).is_err();
            let mut lost: Option<Range<i64>> = None;
            for (first_file, span) in extent.spans.iter() {
                let mut sealed = first_file..=span.last_file.min(extent.open_file - 1);
                if span.overlaps(period.start, period.end) && sealed.any(is_lost) {
                    let Range { start, end } = lost.unwrap_or(span.first_ms..span.first_ms);
                    lost = Some(start.min(span.first_ms)..end.max(span.last_ms.saturating_add(1)));
                }
            }
            lost
        };
        self.shared.environment.blocking("read journal", search).await.flatten()
    }

    fn add_file_to(&self, file: u64, reader: &mut impl JournalReader) -> Result<(), store::Error> {
        if self.journal_cache.lock().rules_out(file, |span| reader.needs(file, span)) {
            return Ok(());
        }

        let cached = self.journal_cache.lock().records_of(file);
        let records = match cached {
            Some(records) => records,
            None => self.journal_of(file).inspect(|records| self.journal_cache.lock().add(file, records))?,
        };
        add_records(file, &records, reader);
        Ok(())
    }

    fn journal_of(&self, file: u64) -> Result<Arc<[JournalRecord]>, store::Error> {
        // In a statement of its own, so that the lock is not held: apply needs it to seal a file.
        let in_memory = self.progress.lock().in_memory(file);
        if let Some(records) = in_memory {
            return Ok(records.iter().filter_map(entries_of).collect());
        }

        self.write_sealed()?;
        let records = wire::decode_journal(&self.files.read(&self.describe_file(file)?)?);
        let records = records.map_err(|error| store::Error::Unfit { why: error.to_string() })?;
        Ok(records.iter().filter_map(entries_of).collect())
    }
}

struct Collector<IsWanted> {
    account: AccountId,
    period: Range<i64>,
    is_wanted: IsWanted,
    found: Vec<(Place, Entry)>,
}

impl<IsWanted: Fn(&Entry) -> bool + Send + 'static> JournalReader for Collector<IsWanted> {
    fn needs(&self, _: u64, span: Span) -> bool {
        span.overlaps(self.period.start, self.period.end)
    }

    fn add(&mut self, place: Place, entry: &Entry) {
        if entry.account == self.account && self.period.contains(&entry.at_ms()) && (self.is_wanted)(entry) {
            self.found.push((place, entry.clone()));
        }
    }
}

fn add_records(file: u64, records: &[JournalRecord], reader: &mut impl JournalReader) {
    for (serial, entries) in records {
        entries.iter().for_each(|entry| reader.add(Place { file, serial: *serial }, entry));
    }
}

fn entries_of(record: &HistoryRecord) -> Option<JournalRecord> {
    match &record.event {
        HistoryEvent::Journal(entries) => Some((record.serial, entries.clone())),
        HistoryEvent::Audit(_) | HistoryEvent::Order(_) => None,
    }
}
