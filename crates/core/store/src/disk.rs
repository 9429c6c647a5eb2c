//! Disk interface: files under one root directory, and durable writes.
//!
//! All files of the node but those of sled go through it: the log, snapshots, history, index, identity and
//! notes use it for every read and write, so that a simulation can lose power, tear writes and fill the disk.
//! Paths are relative to the root, with `/` between directory and name. Nothing written is durable before a
//! sync has returned.
//!
//! Each call returns the error of the operating system to the file that made it. The crate's error type adds
//! what was attempted, and reports a full disk separately.

use crate::error::{Error, IoErrorContext};
use std::io;
use std::sync::Arc;

/// Root directory of a node's files. Implementations: [`crate::RealDisk`], [`crate::FaultyDisk`].
pub trait Disk: Send + Sync + 'static {
    /// Opens a file for reading and writing.
    fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file within its directory and replaces an existing one. Durable after [`Disk::sync_dir`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file. Durable after [`Disk::sync_dir`]. Open handles stay readable.
    fn remove(&self, path: &str) -> io::Result<()>;
    /// Opens a directory directly below the root, or creates it. On return every file name in it and in the
    /// root is durable: a process that died may have left names that are visible but would be lost with the
    /// power, and nothing may be built on those.
    fn open_dir(&self, directory: &str) -> io::Result<()>;
    /// Returns the names of the files in a directory (`""` is the root), sorted.
    fn list(&self, directory: &str) -> io::Result<Vec<String>>;
    /// Returns the names of the directories at the top, sorted.
    fn list_directories(&self) -> io::Result<Vec<String>>;
    /// Makes creations, renames and removals in a directory durable.
    fn sync_dir(&self, directory: &str) -> io::Result<()>;
    /// Returns the space of the device.
    fn space(&self) -> io::Result<Space>;
    /// Returns the full path of a file, for messages.
    fn locate(&self, path: &str) -> String;
}

/// Open file. It has only positioned reads and writes: a shared cursor would be a race.
pub trait DiskFile: Send + Sync {
    /// Fills `buffer` with the bytes at `offset`. Fails if the file ends before.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Writes all of `bytes` at `offset`; durable after [`DiskFile::sync`].
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Writes all of `bytes` at `offset`, durable on return. A single system call where the system has one.
    fn write_durable_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Does the same where the file has only zeros from the end of `bytes` up to `zeros_end`. A disk that
    /// writes whole blocks then need not read them.
    fn append_durable_at(&self, bytes: &[u8], offset: u64, _zeros_end: u64) -> io::Result<()> {
        self.write_durable_at(bytes, offset)
    }
    /// Makes everything written durable. After an error the content of the file is unknown: never sync it
    /// again.
    fn sync(&self) -> io::Result<()>;
    /// Drops the cached pages of the file, so that the next read comes from the disk.
    fn forget_cached(&self) -> io::Result<()> {
        Ok(())
    }
    /// Returns the length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Returns whether the length is 0.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, bytes: u64) -> io::Result<()>;
}

/// Mode of [`Disk::open`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Fails if the file does not exist.
    Existing,
    /// Creates the file if it does not exist, and keeps its content.
    Create,
    /// Creates the file, or empties an existing one.
    Truncate,
}

/// Space of the device in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub available: u64,
    pub total: u64,
}

/// Reads a whole file.
pub fn read_all(file: &dyn DiskFile) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
    file.read_at(&mut bytes, 0)?;
    Ok(bytes)
}

/// Publishes a complete and synced temporary file atomically and durably, by renaming it. Snapshots, history
/// files and the identity are created only in this way: a reader sees the whole file or none.
pub fn publish(disk: &dyn Disk, directory: &str, temporary: &str, name: &str) -> Result<(), Error> {
    disk.rename(temporary, name).context(|| format!("renaming {}", disk.locate(temporary)))?;
    disk.sync_dir(directory).context(|| format!("syncing the directory of {}", disk.locate(name)))
}
