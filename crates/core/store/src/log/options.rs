//! Options and callbacks of the log, and what it reports about its disk.
//!
//! The crate `node` fills the options from the configuration, and [`crate::Wal::open`] checks them at every
//! start. With a size that the format cannot hold, the log is not opened and the node does not start.

use super::sector::SECTOR_BYTES;
use crate::error::{Error, check_size};
use crate::limits;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Callback of an append. Called once: when the entries are durable, or with the error that stopped the
/// writer. It runs on the writer's thread, so it must only pass a message on and return.
pub type AppendCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Callback that ends the process, with the reason. Called when a disk operation has failed: what is on the
/// disk is then unknown.
pub type CrashCallback = Arc<dyn Fn(&str) + Send + Sync>;

/// Clock for the histogram of sync durations: the time since any fixed point. The log makes no decision by
/// it.
pub type Clock = Arc<dyn Fn() -> Duration + Send + Sync>;

/// Options of a log. The defaults come from [`crate::limits`].
#[derive(Clone)]
pub struct WalOptions {
    /// Directory below the root of the disk.
    pub directory: String,
    /// Size of new segments, a multiple of 512.
    pub segment_bytes: u64,
    /// Payload of recent entries that is kept in memory.
    pub window_bytes: usize,
    /// Largest queue of the writer in bytes. `append` waits while it is full.
    pub queue_bytes_max: usize,
    /// Largest queue of the writer in appends. `append` waits while it is full.
    pub queue_appends_max: usize,
    /// Payload that [`crate::Wal::purgeable`] keeps in the log.
    pub retain_bytes: u64,
    /// Free disk space below which [`crate::Wal::disk_space`] reports it as low. 0: no reserve and no ballast
    /// file.
    pub reserve_bytes: u64,
    /// Clock for the histogram of sync durations, which stays empty without one.
    pub now: Option<Clock>,
}

impl Default for WalOptions {
    fn default() -> Self {
        WalOptions {
            directory: "wal".to_owned(),
            segment_bytes: limits::SEGMENT_BYTES,
            window_bytes: limits::WINDOW_BYTES,
            queue_bytes_max: limits::QUEUE_BYTES_MAX,
            queue_appends_max: limits::QUEUE_APPENDS_MAX,
            retain_bytes: limits::RETAIN_BYTES,
            reserve_bytes: limits::RESERVE_BYTES,
            now: None,
        }
    }
}

impl WalOptions {
    /// Returns the size of the ballast file: two segments, one to write and one to prepare, and at most half
    /// of the reserve.
    pub(super) fn ballast_bytes(&self) -> u64 {
        (2 * self.segment_bytes).min(self.reserve_bytes / 2)
    }

    /// Rejects sizes that are too large for the format. Panics on an empty queue, and on a segment size that
    /// is too small or not a multiple of the sector size.
    pub(super) fn check(&self) -> Result<(), Error> {
        let bytes = self.segment_bytes;
        assert!(bytes.is_multiple_of(SECTOR_BYTES as u64), "a segment is made of whole sectors");
        assert!(bytes >= limits::SEGMENT_BYTES_MIN, "a segment has room for its head and some entries");
        assert!(self.queue_appends_max > 0 && self.queue_bytes_max > 0, "a queue has room");
        check_size("a segment of the log", bytes, limits::SEGMENT_BYTES_MAX)?;
        check_size("the queue of the log", self.queue_bytes_max as u64, u64::from(u32::MAX))
    }
}

/// Disk space, and the reserve that must stay free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    pub available_bytes: u64,
    pub total_bytes: u64,
    /// The configured reserve plus the missing part of the ballast file.
    pub reserve_bytes: u64,
}

impl DiskSpace {
    /// Returns whether new writes must be refused: the rest is reserved for releases, cancels and a snapshot.
    pub fn is_low(&self) -> bool {
        self.available_bytes < self.reserve_bytes
    }
}

/// State in which [`crate::Wal::open`] found the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenReport {
    /// There was no log. If the node has an identity, its log is lost: the caller checks that.
    pub created: bool,
    /// The writer was closed, and nothing has been written since.
    pub closed_cleanly: bool,
    /// Sectors of an interrupted write that were cut off. Nothing of it had been acknowledged.
    pub cut_sectors: u64,
}
