//! An SQLite database that another process writes, read without any lock.
//!
//! A second connection would fail the commits of a bot with a rollback journal, and lock out one with
//! `locking_mode = EXCLUSIVE`. So this module copies the files as a crash would leave them, and recovers the
//! last commit in that [`Snapshot`]:
//!
//! | journal mode | the last commit is |
//! |---|---|
//! | `WAL` | the file, with the committed pages of its log |
//! | `DELETE`, `TRUNCATE`, `PERSIST` | the file, after its journal is rolled back |
//! | `MEMORY`, `OFF` | the file, unless the bot is writing it |
//!
//! A snapshot is valid only if the file itself was not written meanwhile, which the caller must check.

mod snapshot;
mod wal;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Instant;

use rustix::process::{Flock, FlockType, fcntl_getlk};

pub(crate) use self::snapshot::Snapshot;
use self::snapshot::{MAGIC, MODE_BYTES, WITH_WAL};
use self::wal::Wal;
use crate::Error;
use crate::limits::{FILES_BYTES_MAX, LOCKED_QUIET};
use crate::local::{JOURNAL, LocalFile, WAL, open_existing};

/// The first bytes of a journal whose transaction can have changed the file.
const JOURNAL_MAGIC: &[u8] = &[0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];

/// The header of a journal has a random number, so it differs between two transactions.
const JOURNAL_HEADER_BYTES: usize = 28;

/// A transaction journals each page once, with a few bytes of its own.
const JOURNAL_BYTES_MAX: usize = 2 * FILES_BYTES_MAX;

/// A byte on which SQLite holds a write lock while it may write to the file.
const FIRST_SHARED_BYTE: u64 = 0x4000_0002;

pub(crate) struct Database {
    file: LocalFile,
    /// `None` while the database has no log with a valid header.
    wal: Option<Wal>,
    /// Whether the file, and its log, were written since the last commit that was reported.
    is_file_written: bool,
    is_wal_written: bool,
    /// Whether the log has a commit that was not reported.
    has_new_commit: bool,
    file_written_at: Instant,
}

/// The state of a database without a log.
#[derive(Debug, PartialEq, Eq)]
enum Transaction {
    /// The file has exactly the last commit.
    None,
    /// The journal with this header can undo the changes of the file.
    Journaled(Vec<u8>),
    /// The file may be changing, and nothing on the disk can undo that.
    Unjournaled,
}

impl Database {
    /// Begins to follow a database; `None` if the file is missing, or does not begin like one.
    pub(crate) fn open(file: &LocalFile) -> Result<Option<Self>, Error> {
        let start = read_start(&file.path, MAGIC.len()).map_err(Error::at(&file.path))?;
        Ok((start.as_deref() == Some(MAGIC)).then(|| Self {
            file: file.clone(),
            wal: None,
            is_file_written: true,
            is_wal_written: true,
            has_new_commit: true,
            file_written_at: Instant::now(),
        }))
    }

    pub(crate) fn note_file_write(&mut self) {
        self.is_file_written = true;
        self.file_written_at = Instant::now();
    }

    pub(crate) fn note_wal_write(&mut self) {
        self.is_wal_written = true;
    }

    /// Returns whether anything was committed since the last call. The first call finds a change. Fails if
    /// that is unknown, as in the middle of a commit, because the bot's requests wait for this call.
    pub(crate) fn has_changed(&mut self) -> Result<bool, Error> {
        if !self.is_file_written && !self.is_wal_written {
            return Ok(false);
        }
        let path = self.file.path.clone();
        self.follow_wal().map_err(Error::at(&path))?;

        let header = read_start(&path, MODE_BYTES.end).map_err(Error::at(&path))?.unwrap_or_default();
        let has_changed = if header.get(MODE_BYTES) == Some(WITH_WAL) {
            self.has_commit_in_wal_mode()
        } else if self.transaction().map_err(Error::at(&path))? == Transaction::None {
            Some(self.has_new_commit || self.is_file_written)
        } else {
            return Err(Error::Busy { path });
        };

        (self.is_file_written, self.is_wal_written, self.has_new_commit) = (false, false, false);
        has_changed.ok_or(Error::Busy { path })
    }

    /// Returns whether the log has got a commit; `None` if that is unknown. A write to the file itself is
    /// only a checkpoint, which a bot also makes when it ends without having recorded its last order.
    fn has_commit_in_wal_mode(&self) -> Option<bool> {
        let is_emptied = self.is_file_written && !self.wal.as_ref().is_some_and(Wal::has_commit);
        if self.has_new_commit || !is_emptied || !self.is_wal_written {
            return Some(self.has_new_commit);
        }

        // A log that is gone was written by a commit. One that is empty may only have been truncated.
        (!self.file.beside(WAL).exists()).then_some(true)
    }

    /// Copies the files; `None` if the bot is in the middle of a change that the copy could not undo.
    pub(crate) fn snapshot(&mut self) -> Result<Option<Snapshot>, Error> {
        let path = self.file.path.clone();
        let length = self.file.length()?.unwrap_or_default();
        let pages = read_start(&path, FILES_BYTES_MAX).map_err(Error::at(&path))?.unwrap_or_default();

        // The log comes second, because it must have every page that a checkpoint has brought into the file.
        self.follow_wal().map_err(Error::at(&path))?;

        // Until the next checkpoint, the file can be larger or smaller than the database.
        let bytes = self.wal.as_ref().filter(|wal| wal.has_commit()).map_or(length, Wal::database_bytes);
        if bytes > FILES_BYTES_MAX {
            return Err(Error::TooLarge { path, bytes });
        }
        self.add_side_file(pages).map_err(Error::at(&path))
    }

    /// Completes a copy of the file with its log or its journal.
    fn add_side_file(&self, mut pages: Vec<u8>) -> io::Result<Option<Snapshot>> {
        if let Some(wal) = &self.wal {
            return Ok(wal.apply_to(&mut pages)?.then_some(Snapshot { pages, journal: None }));
        }

        let transaction = self.transaction()?;
        let journal = match transaction {
            Transaction::None => None,
            // A journal that is gone has ended its transaction during the copy, and a part of one would undo
            // only a part.
            Transaction::Journaled(_) => match read_start(&self.file.beside(JOURNAL), JOURNAL_BYTES_MAX)? {
                Some(journal) if journal.len() < JOURNAL_BYTES_MAX => Some(journal),
                Some(_) | None => return Ok(None),
            },
            Transaction::Unjournaled => return Ok(None),
        };

        // A journal that was used again during the read has parts of two transactions.
        Ok((self.transaction()? == transaction).then_some(Snapshot { pages, journal }))
    }

    /// Reads the commits that the log has got. SQLite begins a log anew once the file has all its pages.
    fn follow_wal(&mut self) -> io::Result<()> {
        let present = Wal::open(&self.file.beside(WAL))?;
        if !self.wal.as_ref().zip(present.as_ref()).is_some_and(|(known, present)| known.is_same_log(present))
        {
            self.wal = present;
        }

        if let Some(wal) = &mut self.wal {
            self.has_new_commit |= wal.read_commits()?;
        }
        Ok(())
    }

    fn transaction(&self) -> io::Result<Transaction> {
        Ok(match read_start(&self.file.beside(JOURNAL), JOURNAL_HEADER_BYTES)? {
            Some(header) if header.starts_with(JOURNAL_MAGIC) => Transaction::Journaled(header),
            // With `locking_mode = EXCLUSIVE` the lock stays, and only a pause shows the end of a commit.
            None if self.wal.is_none()
                && self.file_written_at.elapsed() < LOCKED_QUIET
                && self.is_locked()? =>
            {
                Transaction::Unjournaled
            }
            Some(_) | None => Transaction::None,
        })
    }

    /// Returns whether another process may write to the file. It asks for no lock itself.
    fn is_locked(&self) -> io::Result<bool> {
        let read_lock = Flock { start: FIRST_SHARED_BYTE, length: 1, ..FlockType::ReadLock.into() };
        Ok(fcntl_getlk(File::open(&self.file.path)?, &read_lock)?.is_some())
    }
}

/// Returns at most this many bytes from the start of a file; `None` if there is no file.
fn read_start(path: &Path, bytes: usize) -> io::Result<Option<Vec<u8>>> {
    let Some(file) = open_existing(path)? else { return Ok(None) };
    let mut start = Vec::new();
    file.take(bytes as u64).read_to_end(&mut start)?;
    Ok(Some(start))
}
