//! A state file on this machine: its marker, and the ways to replace it that destroy nothing.
//!
//! To *set a file aside* is to rename it to `NAME.aside-TIME`.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::fs::Access;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::version::{Contents, Head, checksum};

/// Endings of the files that SQLite keeps beside a database. An old log beside a new database would bring old
/// rows back, and pass every check.
const SIDE_FILES: [&str; 3] = [WAL, "-shm", JOURNAL];
pub(crate) const WAL: &str = "-wal";
pub(crate) const JOURNAL: &str = "-journal";

const MARKER: &str = ".tenure";
const MARKER_MODE: u32 = 0o644;

#[derive(Clone, Debug)]
pub(crate) struct LocalFile {
    /// Absolute, and no symbolic link.
    pub(crate) path: PathBuf,
    /// The name under which the cluster has the file. Machines can keep it in different directories.
    pub(crate) name: String,
}

/// The *marker* is a small JSON file beside a state file, `NAME.tenure`. It records the file's lineage, and
/// under which grant this machine's bot has last run on the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marker {
    pub(crate) lease: String,
    /// As in the head of the version that the file continues.
    pub(crate) lineage: String,
    /// The fencing token of the last grant on this machine; after an operator's choice, that of the cluster's
    /// version.
    pub(crate) token: u64,
    /// An operator has decided that the bot may start without the file.
    pub(crate) may_be_absent: bool,
    /// The token of the newest version that this machine has seen in the cluster. A restore can take that
    /// version away.
    #[serde(default)]
    pub(crate) newest_seen: u64,
}

impl LocalFile {
    /// Returns the state file at this path, which need not exist yet.
    pub(crate) fn new(path: &Path) -> Result<Self, Error> {
        let name = path.file_name().and_then(|name| name.to_str()).filter(|_| !path.is_dir());
        let Some(name) = name else {
            return Err(Error::Usage(format!("{} must be a file, with a name in UTF-8", path.display())));
        };

        // Only the path of an existing file can be freed of symbolic links.
        let resolved =
            fs::canonicalize(path).or_else(|_| std::path::absolute(path)).map_err(Error::at(path))?;
        Ok(Self { path: resolved, name: name.to_owned() })
    }

    pub(crate) fn directory(&self) -> &Path {
        self.path.parent().expect("an absolute path with a name has a parent")
    }

    /// Returns the name in its directory, which differs from `name` behind a symbolic link.
    pub(crate) fn real_name(&self) -> &[u8] {
        self.path.file_name().expect("the path has a name").as_encoded_bytes()
    }

    /// Returns the size of the file; `None` if there is none.
    pub(crate) fn length(&self) -> Result<Option<usize>, Error> {
        match fs::metadata(&self.path) {
            Ok(metadata) => Ok(Some(usize::try_from(metadata.len()).unwrap_or(usize::MAX))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::at(&self.path)(error)),
        }
    }

    /// Returns whether the file is a copy of this version, byte for byte.
    pub(crate) fn equals(&self, head: &Head) -> Result<bool, Error> {
        // With a log beside it, a database can have other contents than its bytes show.
        let has_side_files = SIDE_FILES.iter().any(|ending| self.beside(ending).exists());
        if has_side_files || self.length()? != Some(head.length) {
            return Ok(false);
        }
        Ok(checksum(&fs::read(&self.path).map_err(Error::at(&self.path))?) == head.checksum)
    }

    /// Fails unless this process could write a new file of this size into the directory.
    pub(crate) fn check_room(&self, bytes: usize) -> Result<(), Error> {
        let directory = self.directory();
        rustix::fs::access(directory, Access::WRITE_OK | Access::EXEC_OK).map_err(Error::at(directory))?;

        // The marker needs a block too.
        let space = rustix::fs::statvfs(directory).map_err(Error::at(directory))?;
        if space.f_bavail.saturating_mul(space.f_frsize) <= bytes as u64 {
            return Err(Error::at(directory)(rustix::io::Errno::NOSPC));
        }
        Ok(())
    }

    /// Returns the marker, unless it is missing, unreadable, or of another lease.
    pub(crate) fn marker(&self, lease: &str) -> Option<Marker> {
        let marker: Marker = serde_json::from_slice(&fs::read(self.beside(MARKER)).ok()?).ok()?;
        (marker.lease == lease).then_some(marker)
    }

    /// Replaces the marker, atomically and durably.
    pub(crate) fn mark(&self, marker: &Marker) -> Result<(), Error> {
        let bytes = serde_json::to_vec(marker).expect("a marker has only numbers and texts");
        let new = self.write_new(&bytes, MARKER_MODE)?;
        self.rename(&new, &self.beside(MARKER))
    }

    /// Puts contents in the place of the file, which is set aside.
    pub(crate) fn replace(&self, contents: &Contents) -> Result<(), Error> {
        let new = self.write_new(&contents.bytes, contents.mode)?;
        self.set_aside()?;
        self.rename(&new, &self.path)
    }

    /// Writes contents to a new file with the name of one that was set aside, and returns its path.
    pub(crate) fn keep_aside(&self, contents: &Contents) -> Result<PathBuf, Error> {
        let new = self.write_new(&contents.bytes, contents.mode)?;
        let aside = self.beside(&aside_ending());
        self.rename(&new, &aside).map(|()| aside)
    }

    /// Moves the file and SQLite's files beside it to names with the present time. They still open as one
    /// database there.
    pub(crate) fn set_aside(&self) -> Result<(), Error> {
        let aside = aside_ending();
        for ending in std::iter::once("").chain(SIDE_FILES) {
            let old = self.beside(ending);
            if old.exists() {
                let new = self.beside(&format!("{aside}{ending}"));
                self.rename(&old, &new)?;
                tracing::info!(file = %old.display(), kept_as = %new.display(), "set a file aside");
            }
        }
        Ok(())
    }

    /// Writes a durable file under a temporary name, and returns that. Nothing is left of it after a failure.
    fn write_new(&self, bytes: &[u8], mode: u32) -> Result<PathBuf, Error> {
        let new = self.beside(".tenure-new");
        // A crash can have left this name, and `create_new` would then fail.
        let _ = fs::remove_file(&new);

        let created = OpenOptions::new().write(true).create_new(true).mode(mode & 0o777).open(&new);
        let written = created.and_then(|mut file| {
            file.write_all(bytes)?;
            file.sync_all()
        });
        if let Err(error) = written {
            let _ = fs::remove_file(&new);
            return Err(Error::at(&new)(error));
        }
        Ok(new)
    }

    /// Renames a file, and syncs the directory, so that the new name survives a power cut.
    fn rename(&self, from: &Path, to: &Path) -> Result<(), Error> {
        fs::rename(from, to).map_err(Error::at(from))?;
        File::open(self.directory())
            .and_then(|directory| directory.sync_all())
            .map_err(Error::at(self.directory()))
    }

    /// Returns the path of the file with an ending appended.
    pub(crate) fn beside(&self, ending: &str) -> PathBuf {
        let mut path = OsString::from(&self.path);
        path.push(ending);
        path.into()
    }
}

/// Opens a file for reading; `None` if there is none.
pub(crate) fn open_existing(path: &Path) -> io::Result<Option<File>> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        file => file.map(Some),
    }
}

/// Returns the ending for a file that is set aside now.
fn aside_ending() -> String {
    format!(".aside-{}", humantime::format_rfc3339_micros(SystemTime::now())).replace(':', "")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The old database and its write-ahead log must move together, to names under which SQLite still opens
    /// them as one.
    #[test]
    fn replaced_database_keeps_its_log() {
        let directory = tempfile::tempdir().unwrap();
        let file = LocalFile::new(&directory.path().join("trades")).unwrap();
        fs::write(&file.path, "old").unwrap();
        fs::write(file.beside("-wal"), "log").unwrap();

        file.replace(&Contents { bytes: b"new".to_vec(), is_database: true, mode: 0o600 }).unwrap();

        let mut paths =
            Vec::from_iter(fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path()));
        paths.sort();
        assert_eq!(
            Vec::from_iter(paths.iter().map(|path| fs::read_to_string(path).unwrap())),
            ["new", "old", "log"]
        );
        assert_eq!(format!("{}-wal", paths[1].display()), paths[2].display().to_string());
    }
}
