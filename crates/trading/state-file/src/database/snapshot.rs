//! [`Snapshot`]: a private copy of a database, in which SQLite recovers and checks the last commit.

use std::fs;
use std::io::{self, Read};
use std::path::Path;

use rusqlite::{Connection, ErrorCode, MAIN_DB};

use crate::Error;
use crate::local::{JOURNAL, LocalFile};

/// The first bytes of every database.
pub(super) const MAGIC: &[u8] = b"SQLite format 3\0";

/// The two bytes of the header that choose the journal mode, and their two values.
pub(super) const MODE_BYTES: std::ops::Range<usize> = 18..20;
pub(super) const WITH_WAL: &[u8] = &[2, 2];
const WITHOUT_WAL: &[u8] = &[1, 1];

pub(crate) struct Snapshot {
    pub(super) pages: Vec<u8>,
    /// The journal of a transaction that has not committed.
    pub(super) journal: Option<Vec<u8>>,
}

impl Snapshot {
    /// Returns the last commit of `file` as the bytes of one file; `None` before the first. Fails if it is
    /// damaged, because damage must not replace the last sound version.
    pub(crate) fn last_commit(self, file: &LocalFile) -> Result<Option<Vec<u8>>, Error> {
        let pages = match self.journal {
            Some(journal) => match rolled_back(file, &self.pages, &journal)? {
                pages if pages.is_empty() => return Ok(None),
                pages => pages,
            },
            None => self.pages,
        };

        match damage_in(&pages).map_err(failure(&file.path))? {
            Some(why) => Err(Error::Damaged { path: file.path.clone(), why }),
            None => Ok(Some(pages)),
        }
    }
}

/// Lets SQLite roll a journal back, which it does only on a disk. The bot's own files stay as they are.
fn rolled_back(file: &LocalFile, pages: &[u8], journal: &[u8]) -> Result<Vec<u8>, Error> {
    let disk_failure = Error::at(file.directory());
    let directory =
        tempfile::Builder::new().prefix(".tenure-").tempdir_in(file.directory()).map_err(&disk_failure)?;
    let copy = LocalFile::new(&directory.path().join("copy"))?;
    fs::write(&copy.path, pages).map_err(&disk_failure)?;
    fs::write(copy.beside(JOURNAL), journal).map_err(&disk_failure)?;

    let first_read = |database: Connection| database.execute_batch("PRAGMA schema_version");
    Connection::open(&copy.path).and_then(first_read).map_err(failure(&file.path))?;
    fs::read(&copy.path).map_err(&disk_failure)
}

/// Returns the first fault in the structure of a database.
fn damage_in(pages: &[u8]) -> rusqlite::Result<Option<String>> {
    if !pages.starts_with(MAGIC) || pages.len() < MODE_BYTES.end {
        return Ok(Some("it is no SQLite database any more".into()));
    }

    // A database in memory cannot have a write-ahead log.
    let bytes = pages[..MODE_BYTES.start].chain(WITHOUT_WAL).chain(&pages[MODE_BYTES.end..]);
    let mut database = Connection::open_in_memory()?;
    database.deserialize_read_exact(MAIN_DB, bytes, pages.len(), false)?;

    // A row that breaks a constraint is the bot's own business.
    database.pragma_update(None, "ignore_check_constraints", true)?;
    let result = |query| database.query_row(query, [], |row| row.get::<_, String>(0));

    // The check needs the collations and functions of the bot. Without them only the pages can be checked.
    let fault = match result("PRAGMA quick_check(1)") {
        Err(error) if !is_damage(&error) => result(
            "SELECT coalesce('page ' || min(pageno) || ' is invalid', 'ok') FROM dbstat WHERE pagetype = 'corrupted'",
        )?,
        checked => checked?,
    };
    Ok((fault != "ok").then(|| fault.replace('\n', " ")))
}

fn is_damage(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
}

/// Returns a function that converts an error of SQLite. It separates a damaged database from any other
/// failure.
fn failure(path: &Path) -> impl Fn(rusqlite::Error) -> Error {
    move |error| {
        if is_damage(&error) {
            Error::Damaged { path: path.to_owned(), why: error.to_string() }
        } else {
            Error::at(path)(io::Error::other(error))
        }
    }
}
