//! A state file while its bot runs: finds its completed changes, and reads their result.
//!
//! The change of a database is complete when it is committed. That of another file is complete when the bot
//! has closed the file, or has renamed one into its place, which inotify reports.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::time::Instant;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use crate::Error;
use crate::database::Database;
use crate::limits::{BUSY_PAUSE, BUSY_TIMEOUT, FILES_BYTES_MAX};
use crate::local::LocalFile;
use crate::version::Contents;

/// Room for the events of one read. One with the longest name takes less than 300 bytes.
const EVENTS_BYTES: usize = 4096;

/// A watch of one state file.
pub(crate) struct Source {
    pub(crate) file: LocalFile,
    /// The events of the file's directory. A watch of the file itself would end when that is replaced.
    events: OwnedFd,
    database: Option<Database>,
    /// Once a version is a database, any other contents are damage.
    must_be_database: bool,
    /// Whether the file may have become a database since its first bytes were read.
    is_kind_unknown: bool,
    writing: Writing,
    /// Whether the file has a completed change that [`Source::has_changed`] has not reported.
    is_completed: bool,
}

/// The last write to a file that is no database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writing {
    /// There was none, the file was renamed into place, or the bot has outlived the write.
    Whole,
    /// The bot has written to the file, and has not closed it yet.
    Open,
    /// It was written in place, and closed. The death of the bot closes it too.
    Closed,
}

impl Source {
    /// Begins to watch a file. Its present contents count as a change. `must_be_database`: the cluster's
    /// version is a database.
    pub(crate) fn watch(file: LocalFile, must_be_database: bool) -> Result<Self, Error> {
        let failure = Error::at(file.directory());
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).map_err(&failure)?;
        let kinds = WatchFlags::MODIFY | WatchFlags::CLOSE_WRITE | WatchFlags::MOVE | WatchFlags::DELETE;
        inotify::add_watch(&events, file.directory(), kinds).map_err(&failure)?;
        // The closure borrows `file`, which moves below.
        drop(failure);

        let is_completed = file.length()?.is_some();
        Ok(Self {
            file,
            events,
            database: None,
            must_be_database,
            is_kind_unknown: true,
            writing: Writing::Whole,
            is_completed,
        })
    }

    /// Returns whether a change was completed since the last call.
    pub(crate) fn has_changed(&mut self) -> Result<bool, Error> {
        self.follow_events()?;
        let is_completed = std::mem::take(&mut self.is_completed);

        // A write to a database is complete only with its commit, which no event shows.
        match &mut self.database {
            Some(database) => database.has_changed(),
            None => Ok(is_completed),
        }
    }

    /// Returns whether the file is whole only if the bot was still alive after it had written it.
    pub(crate) fn depends_on_bot(&self) -> bool {
        self.database.is_none() && self.writing != Writing::Whole
    }

    /// Notes that the bot has outlived the write that was read last.
    pub(crate) fn note_survival(&mut self) -> Result<(), Error> {
        self.follow_events()?;

        // A write that was completed since then is another one, which the bot may not outlive.
        if self.writing == Writing::Closed && !self.is_completed {
            self.writing = Writing::Whole;
        }
        Ok(())
    }

    /// Returns the contents after the last completed change; `None` if the file is gone, and was no database.
    /// Fails if a database is gone or damaged, if the file is too large, or if the bot keeps writing it.
    pub(crate) fn read(&mut self) -> Result<Option<Contents>, Error> {
        let began = Instant::now();
        loop {
            self.follow_events()?;
            let Some(length) = self.file.length()? else {
                // A bot keeps its database open, and goes on writing to the file that has lost its name.
                let gone = Error::Gone { path: self.file.path.clone() };
                return if self.must_be_database { Err(gone) } else { Ok(None) };
            };

            if let Some(database) = &mut self.database {
                let bytes = database.read()?;
                self.must_be_database = true;
                // The flag is whether the bytes are a database.
                return self.contents(bytes, true).map(Some);
            }
            if let Some(bytes) = self.read_unless_written(length)? {
                return self.contents(bytes, false).map(Some);
            }

            // The bot is writing the file, so the read is repeated for a limited time.
            if began.elapsed() >= BUSY_TIMEOUT {
                let cause = io::Error::other(
                    "the bot keeps writing it; it must close the file, or rename one into place",
                );
                return Err(Error::at(&self.file.path)(cause));
            }
            std::thread::sleep(BUSY_PAUSE);
        }
    }

    /// Sets a file aside that its killed bot may have left half-written, so that the next start takes the
    /// cluster's version.
    pub(crate) fn set_aside(&mut self) -> Result<(), Error> {
        self.file.set_aside()?;
        self.follow_events()
    }

    /// Reads a file that is no database. Returns `None` if the bot is writing it, or has written to it during
    /// the read.
    fn read_unless_written(&mut self, length: usize) -> Result<Option<Vec<u8>>, Error> {
        let path = &self.file.path;
        if self.writing == Writing::Open {
            return Ok(None);
        }
        if self.must_be_database {
            return Err(Error::Damaged {
                path: path.clone(),
                why: "it is no SQLite database any more".into(),
            });
        }
        if length > FILES_BYTES_MAX {
            return Err(Error::TooLarge { path: path.clone(), bytes: length });
        }

        let bytes = fs::read(path).map_err(Error::at(path))?;
        let was_written = self.take_events()?;
        Ok(Some(bytes).filter(|_| !was_written))
    }

    /// Adds the file's permission bits to its bytes.
    fn contents(&self, bytes: Vec<u8>, is_database: bool) -> Result<Contents, Error> {
        let metadata = fs::metadata(&self.file.path).map_err(Error::at(&self.file.path))?;
        Ok(Contents { bytes, is_database, mode: metadata.permissions().mode() & 0o777 })
    }

    /// Takes the pending events, and opens a file that has become a database.
    fn follow_events(&mut self) -> Result<(), Error> {
        self.take_events()?;
        if self.is_kind_unknown && self.database.is_none() {
            self.database = Database::open(&self.file.path)?;
        }
        self.is_kind_unknown = false;
        Ok(())
    }

    /// Updates the state of the file from the pending events. Returns whether any concerned the file.
    fn take_events(&mut self) -> Result<bool, Error> {
        let kinds = self.pending_events().map_err(Error::at(self.file.directory()))?;

        for kind in &kinds {
            if kind.contains(ReadFlags::MODIFY) {
                self.writing = Writing::Open;
            } else if kind.contains(ReadFlags::CLOSE_WRITE) {
                // A file can be opened for writing, and closed as it was.
                if self.writing == Writing::Open {
                    self.writing = Writing::Closed;
                    self.is_completed = true;
                }
            } else {
                // Another file has its name now, or none. After lost events that is assumed.
                self.database = None;
                self.writing = Writing::Whole;

                // A database that is gone counts as a change, so that the next read reports the error.
                let is_gone = kind.intersects(ReadFlags::DELETE | ReadFlags::MOVED_FROM);
                self.is_completed = !is_gone || self.must_be_database;
            }
        }

        self.is_kind_unknown |= !kinds.is_empty();
        Ok(!kinds.is_empty())
    }

    /// Returns the kinds of the queued inotify events that concern the file, without waiting. An overflow of
    /// the queue may have hidden some, so it is returned too.
    fn pending_events(&self) -> Result<Vec<ReadFlags>, Errno> {
        let mut buffer = [MaybeUninit::uninit(); EVENTS_BYTES];
        let mut reader = inotify::Reader::new(&self.events, &mut buffer);

        let mut kinds = Vec::new();
        loop {
            match reader.next() {
                Ok(event) => {
                    let name = event.file_name().map(|name| OsStr::from_bytes(name.to_bytes()));
                    if name == self.file.path.file_name()
                        || event.events().contains(ReadFlags::QUEUE_OVERFLOW)
                    {
                        kinds.push(event.events());
                    }
                }
                Err(Errno::AGAIN) => return Ok(kinds),
                Err(Errno::INTR) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use rusqlite::Connection;
    use tempfile::TempDir;

    use super::*;

    /// Returns a watch of a file that does not exist yet, with the directory that must outlive it.
    fn watched() -> (TempDir, Source) {
        let directory = tempfile::tempdir().unwrap();
        let file = LocalFile::new(&directory.path().join("state")).unwrap();
        (directory, Source::watch(file, false).unwrap())
    }

    /// Returns the number of rows in a version, as the next holder would find it.
    fn rows_in(contents: &Contents) -> i64 {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("copy");
        fs::write(&path, &contents.bytes).unwrap();
        Connection::open(path)
            .unwrap()
            .query_row("SELECT count(*) FROM trades", [], |row| row.get(0))
            .unwrap()
    }

    /// In both journal modes of SQLite, a row of an open transaction is no change, and is not in the
    /// contents.
    #[test]
    fn only_commits_change_a_database() {
        for mode in ["delete", "wal"] {
            let (_directory, mut source) = watched();
            let bot = Connection::open(&source.file.path).unwrap();
            bot.pragma_update(None, "journal_mode", mode).unwrap();
            bot.execute_batch("CREATE TABLE trades (id); INSERT INTO trades VALUES (1)").unwrap();
            assert!(source.has_changed().unwrap() && !source.has_changed().unwrap(), "{mode}");

            bot.execute_batch("BEGIN; INSERT INTO trades VALUES (2)").unwrap();
            assert!(!source.has_changed().unwrap(), "{mode}");
            assert_eq!(rows_in(&source.read().unwrap().unwrap()), 1, "{mode}");

            bot.execute_batch("COMMIT").unwrap();
            assert!(source.has_changed().unwrap(), "{mode}");
            assert_eq!(rows_in(&source.read().unwrap().unwrap()), 2, "{mode}");
        }
    }

    #[test]
    fn other_file_changes_when_closed_or_renamed() {
        let (directory, mut source) = watched();
        let mut open = fs::File::create(&source.file.path).unwrap();
        open.write_all(b"half").unwrap();
        assert!(!source.has_changed().unwrap());
        assert!(source.read().unwrap_err().to_string().contains("keeps writing"));

        // The death of the bot would close the file too, so it is whole only if the bot lives on.
        drop(open);
        assert!(source.has_changed().unwrap() && source.depends_on_bot());

        // A file that is renamed into place is whole in any case.
        fs::write(directory.path().join("next"), "whole").unwrap();
        assert!(!source.has_changed().unwrap());
        fs::rename(directory.path().join("next"), &source.file.path).unwrap();
        assert!(source.has_changed().unwrap() && !source.depends_on_bot());
        assert_eq!(source.read().unwrap().unwrap().bytes, b"whole");
    }

    /// Overwrites a database from its header on, or from its second page on, where the header still looks
    /// sound.
    #[test]
    fn damaged_database_is_not_read() {
        for damaged_from in [0, 4096] {
            let (_directory, mut source) = watched();
            Connection::open(&source.file.path).unwrap().execute_batch("CREATE TABLE trades (id)").unwrap();
            let mut bytes = source.read().unwrap().unwrap().bytes;

            bytes[damaged_from..].fill(0xff);
            fs::remove_file(&source.file.path).unwrap();
            fs::write(&source.file.path, bytes).unwrap();
            assert!(matches!(source.read(), Err(Error::Damaged { .. })), "from byte {damaged_from}");
        }
    }

    #[test]
    fn file_is_read_up_to_the_limit() {
        let (_directory, mut source) = watched();
        let path = source.file.path.clone();
        let resize = |bytes: usize| fs::File::create(&path).unwrap().set_len(bytes as u64).unwrap();

        resize(FILES_BYTES_MAX);
        assert_eq!(source.read().unwrap().unwrap().bytes.len(), FILES_BYTES_MAX);
        resize(FILES_BYTES_MAX + 1);
        assert!(matches!(source.read(), Err(Error::TooLarge { .. })));
    }
}
