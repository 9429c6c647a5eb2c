//! An SQLite database that another process writes. Only SQLite knows which of its bytes are committed, so
//! every read goes through it.
//!
//! POSIX locks belong to a process, and the close of any descriptor drops them. So nothing else in this
//! process may open the file while a [`Database`] exists.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, ErrorCode, MAIN_DB, OpenFlags};

use crate::Error;
use crate::limits::{BUSY_TIMEOUT, FILES_BYTES_MAX};

/// The first bytes of every database.
const MAGIC: &[u8; 16] = b"SQLite format 3\0";

/// A second connection to a bot's database.
pub(crate) struct Database {
    path: PathBuf,
    connection: Connection,
    /// SQLite changes this number when another connection has committed.
    data_version: Option<i64>,
}

impl Database {
    /// Opens a database; `None` if the file is missing, or does not begin like one.
    pub(crate) fn open(path: &Path) -> Result<Option<Self>, Error> {
        let mut start = [0; MAGIC.len()];
        match File::open(path).and_then(|mut file| file.read_exact(&mut start)) {
            Ok(()) if start == *MAGIC => {}
            Ok(()) => return Ok(None),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) => {
                return Ok(None);
            }
            Err(error) => return Err(Error::at(path)(error)),
        }

        // It never writes a row, but it must roll back the transaction of a bot that was killed.
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = Connection::open_with_flags(path, flags).map_err(failure(path))?;
        Ok(Some(Self { path: path.to_owned(), connection, data_version: None }))
    }

    /// Returns whether anything was committed since the last call. The first call finds a change. Fails
    /// rather than wait for a lock, because the bot's requests wait for this call.
    pub(crate) fn has_changed(&mut self) -> Result<bool, Error> {
        self.connection.busy_timeout(Duration::ZERO).map_err(failure(&self.path))?;
        let version = self.connection.pragma_query_value(None, "data_version", |row| row.get(0));
        let version = version.map_err(failure(&self.path))?;
        Ok(self.data_version.replace(version) != Some(version))
    }

    /// Returns the committed database as the bytes of one file, after a check of its structure.
    pub(crate) fn read(&mut self) -> Result<Vec<u8>, Error> {
        self.connection.busy_timeout(BUSY_TIMEOUT).map_err(failure(&self.path))?;
        self.connection.execute_batch("BEGIN").map_err(failure(&self.path))?;
        let bytes = self.read_in_transaction();

        // An open transaction would keep the bot from writing. SQLite may have ended it after an error.
        if !self.connection.is_autocommit() {
            self.connection.execute_batch("ROLLBACK").map_err(failure(&self.path))?;
        }
        bytes
    }

    /// Checks the size and the structure, and copies the database. The caller's transaction makes all three
    /// see one commit.
    fn read_in_transaction(&mut self) -> Result<Vec<u8>, Error> {
        let failure = failure(&self.path);

        let size = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size";
        let bytes: i64 = self.connection.query_row(size, [], |row| row.get(0)).map_err(&failure)?;
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        if bytes > FILES_BYTES_MAX {
            return Err(Error::TooLarge { path: self.path.clone(), bytes });
        }

        // Damage must not replace the last sound version.
        let check_result: String =
            self.connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0)).map_err(&failure)?;
        if check_result != "ok" {
            return Err(Error::Damaged { path: self.path.clone(), why: check_result.replace('\n', " ") });
        }

        Ok(self.connection.serialize(MAIN_DB).map_err(&failure)?.to_vec())
    }
}

/// Returns a function that converts an error of SQLite. It separates a damaged database from any other
/// failure.
fn failure(path: &Path) -> impl Fn(rusqlite::Error) -> Error {
    move |error| match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
            Error::Damaged { path: path.to_owned(), why: error.to_string() }
        }
        _ => Error::at(path)(io::Error::other(error)),
    }
}
