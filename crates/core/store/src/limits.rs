//! All limits of this crate, each with its reason.
//!
//! The other files of this crate check them at each call, and `config` in `node` takes the defaults of the
//! log from here. A value that is too large is refused with `Error::TooLarge` before anything is written.
//! Appends to a full queue of the log wait.

/// Largest payload of a log entry. An entry holds a batch of commands and travels in one message of at most 8
/// MiB; half of that leaves room for the envelope and for a second entry.
pub const ENTRY_BYTES_MAX: usize = 4 << 20;

/// Default size of a log segment. Small enough that a purge soon frees one.
pub const SEGMENT_BYTES: u64 = 64 << 20;

/// Smallest segment size: room for a segment head and a few entries.
pub const SEGMENT_BYTES_MIN: u64 = 16 << 10;

/// Largest segment size: positions of records must fit into 32 bits, and recovery reads a whole segment into
/// memory.
pub const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// Greatest index, and greatest number of a record, a write or a segment, that recovery accepts. A million a
/// second reach it after 1,000 years, so a greater one is damage. It leaves room to count on: the number of a
/// write has 56 bits.
pub const LOG_NUMBER_MAX: u64 = 1 << 55;

/// Recent entries kept in memory, so that replication and apply need not read the disk. Entries that are not
/// durable yet stay in memory beyond this limit.
pub const WINDOW_BYTES: usize = 32 << 20;

/// Largest queue of the writer in bytes. A longer one would only add latency: a disk writes this much in well
/// under a second.
pub const QUEUE_BYTES_MAX: usize = 32 << 20;

/// Largest queue of the writer in appends.
pub const QUEUE_APPENDS_MAX: usize = 4096;

/// Log that a purge keeps by default, so that a follower that was down for a while catches up without a
/// snapshot.
pub const RETAIN_BYTES: u64 = 256 << 20;

/// Free disk space below which the caller refuses new writes. The rest is reserved for releases, cancels and
/// a snapshot.
pub const RESERVE_BYTES: u64 = 1 << 30;

/// Bytes of the next segment that are zeroed in one step. A whole 64 MiB segment at once stalled syncs for 70
/// to 110 ms; one step takes about a millisecond.
pub const ZERO_STEP_BYTES: u64 = 256 << 10;

/// [`crate::Wal::read`] fetches neighbouring entries from disk in one read of up to this size.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// Size of a snapshot block before compression. A corrupt block is found by one read of this size.
pub const SNAPSHOT_BLOCK_BYTES_MAX: usize = 256 << 10;

/// Metadata of a snapshot, such as the membership.
pub const SNAPSHOT_META_BYTES_MAX: usize = 1 << 20;

/// Snapshots that are kept: the latest, and the one before, which may still be being sent.
pub const SNAPSHOTS_KEPT: usize = 2;

/// Size of a sealed history file. It is in memory as a whole while it is sealed or verified.
pub const HISTORY_FILE_BYTES_MAX: usize = 128 << 20;

/// Keys per sled transaction; a larger one made databend run out of memory.
pub const STATE_KEYS_PER_TRANSACTION_MAX: usize = 1_000;

/// Size of a page of the state store; a larger row has a page of its own. A leaf of sled holds about 16
/// pages, and so stays below the 128 KiB at which it would become a blob file.
pub const STATE_PAGE_BYTES_MAX: usize = 4 << 10;

/// Rows in a page of the state store. More would save little, and the change of one row rewrites them all.
pub const STATE_PAGE_ROWS_MAX: usize = 16;

/// Largest value of a row. Above a quarter of its segment (128 KiB) sled writes blob files that it never
/// syncs. This size still holds a value of 64 KiB with its name and the encoding around them.
pub const STATE_VALUE_BYTES_MAX: usize = 68 << 10;

/// Largest key of a row.
pub const STATE_KEY_BYTES_MAX: usize = 4 << 10;

/// Numbers of history files at which segments of the index are merged, each a multiple of the one before. The
/// largest has two million orders in 250 MB, which a merge needs once more: well within [`RESERVE_BYTES`].
pub const INDEX_SEGMENT_FILES: [u64; 3] = [8, 64, 512];

/// Index entries after which a query returns a partial page and where to continue.
pub const INDEX_ENTRIES_PER_QUERY_MAX: usize = 10_000;
