//! All limits and timeouts of state files, with the reason for each value. None can be configured.

use std::time::Duration;

/// Size of all state files of a lease. Every node keeps them in memory, and each save reads a changed file
/// whole.
pub(crate) const FILES_BYTES_MAX: usize = 64 << 20;

/// Size of the parts in which a file is compared and stored. It is SQLite's page, so a changed row costs a
/// few of them.
pub(crate) const BLOCK_BYTES: usize = 4 << 10;

/// Blocks in one write: 128 KiB. A holder has one write in flight, so other bots wait for at most that much.
pub(crate) const BLOCKS_PER_WRITE: usize = 32;

/// Blocks that one write deletes, and orders that it claims. Both stay within the cluster's limits.
pub(crate) const DELETES_PER_WRITE: usize = 128;
pub(crate) const CLAIMS_PER_WRITE: usize = 1024;

/// Interval at which the files are checked for a change. An order checks them at once.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The same while the last orders are in no saved version.
pub(crate) const ORDER_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Time for which a file that was written in place waits before it is saved. The death of the bot closes it
/// too, half-written.
pub(crate) const CLOSE_WAIT: Duration = Duration::from_millis(200);

/// Time for which a read waits for a file that the bot is writing, and the pause between its attempts.
pub(crate) const BUSY_TIMEOUT: Duration = Duration::from_millis(500);
pub(crate) const BUSY_PAUSE: Duration = Duration::from_millis(5);

/// Time without a write after which a database counts as committed, if it has no journal on the disk and its
/// bot keeps the lock. SQLite writes the pages of a commit without a pause.
pub(crate) const LOCKED_QUIET: Duration = Duration::from_millis(100);

/// Time for which a write is repeated. It outlasts a failover.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause after a failed save.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(1);
