//! A state file while its bot runs: finds its completed changes, and reads their result.
//!
//! The change of a database is complete when it is committed. That of another file is complete when the bot
//! has closed the file, or has renamed one into its place, which inotify reports.

use std::fs;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::time::Instant;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use crate::Error;
use crate::database::{Database, Snapshot};
use crate::limits::{BUSY_PAUSE, BUSY_TIMEOUT, FILES_BYTES_MAX};
use crate::local::{LocalFile, WAL};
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
    /// Whether the file has existed, so that a standby would get an outdated version without it.
    must_exist: bool,
    /// Whether the file may have become a database since its first bytes were read.
    is_kind_unknown: bool,
    writing: Writing,
    /// Whether the file has a completed change that [`Source::has_changed`] has not reported.
    is_completed: bool,
}

#[derive(Default)]
struct Events {
    /// The kinds of those that concern the file.
    kinds: Vec<ReadFlags>,
    is_wal_written: bool,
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
            must_exist: must_be_database || is_completed,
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

    /// Returns the contents after the last completed change; `None` if there has been none yet. Fails if the
    /// file is gone, damaged or too large, or if the bot keeps writing it.
    pub(crate) fn read(&mut self) -> Result<Option<Contents>, Error> {
        let began = Instant::now();
        loop {
            self.follow_events()?;
            let length = self.file.length()?;

            if length.is_none() && !self.must_exist {
                return Ok(None);
            }
            if let Some(snapshot) = self.snapshot_unless_written()? {
                let bytes = snapshot.last_commit(&self.file)?;
                return bytes.map(|bytes| self.contents(bytes, true)).transpose();
            }
            if let Some(length) = length.filter(|_| self.database.is_none())
                && let Some(bytes) = self.read_unless_written(length)?
            {
                return self.contents(bytes, false).map(Some);
            }

            // The bot is writing or replacing the file, so the read is repeated for a limited time.
            if began.elapsed() >= BUSY_TIMEOUT {
                let path = self.file.path.clone();
                return Err(if length.is_some() { Error::Busy { path } } else { Error::Gone { path } });
            }
            std::thread::sleep(BUSY_PAUSE);
        }
    }

    /// Sets a file aside that its killed bot may have left half-written, so that the next start takes the
    /// cluster's version.
    pub(crate) fn set_aside(&mut self) -> Result<(), Error> {
        self.must_exist = false;
        self.file.set_aside()?;
        self.follow_events()
    }

    /// Copies a database. Returns `None` if the file is none, or if the bot has written to it during the
    /// copy.
    fn snapshot_unless_written(&mut self) -> Result<Option<Snapshot>, Error> {
        let Some(database) = &mut self.database else { return Ok(None) };
        let snapshot = database.snapshot();

        // The size of the last commit holds whatever was written since.
        let is_too_large = matches!(snapshot, Err(Error::TooLarge { .. }));
        if self.take_events()? && !is_too_large { Ok(None) } else { snapshot }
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

    /// Makes a version of the bytes, with the file's permission bits.
    fn contents(&mut self, bytes: Vec<u8>, is_database: bool) -> Result<Contents, Error> {
        self.must_exist = true;
        self.must_be_database |= is_database;

        let metadata = fs::metadata(&self.file.path).map_err(Error::at(&self.file.path))?;
        Ok(Contents { bytes, is_database, mode: metadata.permissions().mode() & 0o777 })
    }

    /// Takes the pending events, and opens a file that has become a database.
    fn follow_events(&mut self) -> Result<(), Error> {
        self.take_events()?;
        if self.is_kind_unknown && self.database.is_none() {
            self.database = Database::open(&self.file)?;
        }
        self.is_kind_unknown = false;
        Ok(())
    }

    /// Updates the state of the file from the pending events. Returns whether any concerned the file.
    fn take_events(&mut self) -> Result<bool, Error> {
        let Events { kinds, is_wal_written } =
            self.pending_events().map_err(Error::at(self.file.directory()))?;
        if let Some(database) = &mut self.database {
            if is_wal_written {
                database.note_wal_write();
            }
            if kinds.iter().any(|kind| kind.contains(ReadFlags::MODIFY)) {
                database.note_file_write();
            }
        }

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

                // A file that is gone counts as a change, so that the next read reports the error.
                let is_gone = kind.intersects(ReadFlags::DELETE | ReadFlags::MOVED_FROM);
                self.is_completed = !is_gone || self.must_exist;
            }
        }

        self.is_kind_unknown |= !kinds.is_empty();
        Ok(!kinds.is_empty())
    }

    /// Returns the queued inotify events, without waiting. An overflow of the queue may have hidden some, so
    /// it counts as an event of the file.
    fn pending_events(&self) -> Result<Events, Errno> {
        let mut buffer = [MaybeUninit::uninit(); EVENTS_BYTES];
        let mut reader = inotify::Reader::new(&self.events, &mut buffer);

        let mut events = Events::default();
        loop {
            match reader.next() {
                Ok(event) => {
                    let name = event.file_name().map_or(&[][..], |name| name.to_bytes());
                    let ending = name.strip_prefix(self.file.real_name());
                    if ending == Some(b"") || event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                        events.kinds.push(event.events());
                    }
                    events.is_wal_written |=
                        ending == Some(WAL.as_bytes()) && event.events().contains(ReadFlags::MODIFY);
                }
                Err(Errno::AGAIN) => return Ok(events),
                Err(Errno::INTR) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

#[cfg(test)]
mod tests;
