//! The audit history: actions of operators and of the cluster itself, the newest first.
//!
//! A call searches at most 16 files, and names the record at which the next page continues. If a file is
//! missing or damaged here, the client gets an error that advises it to ask another node.
//!
//! The newest records are in the state (the tail), and all older ones in sealed files, numbered from 1.

use std::sync::Arc;

use domain::Audit;
use domain::{HistoryEvent, HistoryRecord, Serial};

use super::{Archive, ArchiveError};
use crate::limits::ARCHIVE_FILES_AFTER_MAX;

/// A query of the audit history.
#[derive(Clone, Debug)]
pub struct AuditQuery {
    /// Prefix of the action's name.
    pub action: String,
    /// Subject of the action; empty for any.
    pub subject: String,
    /// Only records older than this one.
    pub before: Serial,
    pub limit: usize,
}

/// One page of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditPage {
    /// Sorted by age, the newest first.
    pub records: Vec<AuditRecord>,
    /// The value of `before` for the next page; `None` if there are no older records.
    pub next: Option<Serial>,
}

/// One action, with its serial and term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    pub serial: Serial,
    pub term: u64,
    pub audit: Audit,
}

impl AuditQuery {
    /// Returns the records that match, the newest first.
    fn matches_in(&self, records: &[HistoryRecord]) -> Vec<AuditRecord> {
        let mut matches = Vec::new();
        for record in records.iter().rev() {
            let HistoryEvent::Audit(audit) = &record.event else { continue };
            let has_subject = self.subject.is_empty() || self.subject == audit.subject;
            if record.serial < self.before && has_subject && audit.action.starts_with(&self.action) {
                matches.push(AuditRecord { serial: record.serial, term: record.term, audit: audit.clone() });
            }
        }
        matches
    }

    /// Cuts the matches to a page. `next` is the serial from which they are complete, or `None` if the search
    /// has reached the oldest record.
    fn page(&self, mut records: Vec<AuditRecord>, next: Option<Serial>) -> AuditPage {
        let is_cut = records.len() > self.limit;
        records.truncate(self.limit);
        let next = if is_cut { records.last().map(|last| last.serial) } else { next };
        AuditPage { records, next }
    }
}

impl Archive {
    /// Returns one page of the actions that match a query. A page may be short or empty and still have a next
    /// one, because most files hold orders.
    pub async fn audits(self: &Arc<Self>, query: AuditQuery) -> Result<AuditPage, ArchiveError> {
        // One lock for both, so that no record moves from the tail into a file in between.
        let (records, sealed) = {
            let state = self.shared.state.read();
            (query.matches_in(state.history().tail()), state.history().sealed_count())
        };
        if sealed == 0 {
            return Ok(query.page(records, None));
        }

        // The tail fills the page, and the files may have older matches.
        if records.len() >= query.limit {
            let next = records.last().map(|last| last.serial);
            return Ok(query.page(records, next));
        }

        let archive = self.clone();
        let read = move || archive.read_audits(&query, records, sealed);
        let read = self.shared.environment.blocking("read audits", read).await;
        read.unwrap_or(Err(store::Error::Stopped)).map_err(|error| {
            self.report_damage(&error);
            ArchiveError::Unreadable(error.to_string())
        })
    }

    /// Completes a page from the files up to `sealed`.
    fn read_audits(
        &self,
        query: &AuditQuery,
        mut found: Vec<AuditRecord>,
        sealed: u64,
    ) -> Result<AuditPage, store::Error> {
        self.write_sealed()?;

        let newest_file = self.files_before(query.before, sealed)?;
        let mut next = None;
        for number in (1..=newest_file).rev().take(ARCHIVE_FILES_AFTER_MAX) {
            let records = self.read_records(&self.describe_file(number)?)?;
            found.extend(query.matches_in(&records));

            // The next page continues before this file, unless it is the first of the history.
            next = records.first().map(|first| first.serial).filter(|_| number > 1);
            if found.len() > query.limit {
                break;
            }
        }
        Ok(query.page(found, next))
    }

    /// Returns how many of the files up to `sealed` begin before a serial. Reads no file if the state lists
    /// the last of them.
    fn files_before(&self, serial: Serial, sealed: u64) -> Result<u64, store::Error> {
        // The result is in `low..=high`. The files that the state lists narrow that range without a read.
        let mut low = 0;
        let mut high = sealed;
        for listed in self.shared.state.read().history().sealed().iter().filter(|file| file.number <= sealed)
        {
            if listed.first < serial {
                low = listed.number;
            } else {
                high = high.min(listed.number - 1);
            }
        }

        // Binary search among the older files, by the serial of each one's first record.
        while low < high {
            let probe = low.midpoint(high) + 1;
            let records = self.read_records(&self.describe_file(probe)?)?;
            if records.first().is_some_and(|first| first.serial < serial) {
                low = probe;
            } else {
                high = probe - 1;
            }
        }
        Ok(low)
    }
}
