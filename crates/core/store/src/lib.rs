//! Storage of a node: write-ahead log, snapshots, sealed history files and node identity; and two caches: the
//! applied state on sled, and an index over the history.
//!
//! It stores `u64` and bytes, and knows neither the consensus library nor the encoding of commands nor
//! trading. It has no thread, runtime, clock or random numbers of its own and never ends the process: the
//! caller passes in the [`Disk`], the clock and the `crash` callback, so that a simulation can pass in its
//! own.
//!
//! In reading order:
//! * [`disk`]: the disk interface; [`RealDisk`] implements it, [`FaultyDisk`] simulates disk faults;
//! * `log`: the write-ahead log, [`Wal`], and its [`Writer`]; it is the source of truth;
//! * `block_file`: files of checksummed blocks, for snapshots and backups;
//! * `snapshot`, `history`, `identity`, `note`: files that are published atomically;
//! * `state_store`, `sled_state`: [`StateStore`], a cache of the applied state that is checked before it is
//!   used; `sled_pages` packs its rows, and `sled_cache` puts a marker file beside sled;
//! * `index`: [`HistoryIndex`], a cache too, which finds records in sealed history files;
//! * [`limits`], `metrics`, `error`.
//!
//! Architecture invariant: damage is refused with file and offset, never repaired. Only a write that provably
//! was never acknowledged is cut off the end of the log.

mod block_file;
#[cfg(target_os = "linux")]
mod direct_io;
pub mod disk;
mod error;
mod faulty_disk;
mod history;
mod identity;
mod index;
pub mod limits;
mod log;
mod metrics;
mod note;
mod real_disk;
mod sled_cache;
mod sled_pages;
mod sled_state;
mod snapshot;
mod state_store;

pub use block_file::{BlockFile, BlockWriter, Blocks};
pub use disk::{Disk, DiskFile, OpenMode, Space};
pub use error::Error;
pub use faulty_disk::{FaultyDisk, INJECTED, Operation, Operations};
pub use history::{History, Import, RecordPosition, SealedFile};
pub use identity::{FORMAT_VERSION, Identity};
pub use index::{
    FileIndex, HistoryIndex, IndexHit, IndexPage, IndexQuery, IndexedRecord, MemoryIndex, NO_TIME,
    RecordKeys, Term,
};
pub use log::{
    AppendCallback, Clock, CrashCallback, DiskSpace, Entry, LogId, LogState, OpenReport, Vote, Wal,
    WalOptions, Writer,
};
pub use metrics::{SyncTimes, WalMetrics};
pub use note::Note;
pub use real_disk::RealDisk;
pub use sled_state::SledState;
pub use snapshot::{Snapshot, SnapshotWriter, Snapshots};
pub use state_store::{Changes, MemoryState, StateStore, StoredVersion};
