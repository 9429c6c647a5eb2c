//! Limits of a lease's state, and of the supervision of bots.

/// Length of a key in the state of a lease.
pub const STATE_KEY_BYTES_MAX: usize = 512;

/// Size of a value in the state of a lease. A file is stored as many values.
pub const STATE_VALUE_BYTES_MAX: usize = 64 * 1024;

/// Size for which a smaller value counts, with its key. That limits the number of values, which each snapshot
/// copies.
pub const STATE_VALUE_BYTES_MIN: usize = 2 * 1024;

/// Size of the keys and values of one change, and their number. A renewal or an order waits for at most a few
/// such changes.
pub const STATE_CHANGE_BYTES_MAX: usize = 256 * 1024;
pub const STATE_CHANGE_KEYS_MAX: usize = 1024;

/// Size of the state of one lease. Its files can take 64 MiB, and need twice that while a new version
/// replaces the old one.
pub const LEASE_STATE_BYTES_MAX: usize = 144 * 1024 * 1024;

/// Size of the state of all leases. Every node keeps it in memory. `status` warns from 80 % on.
pub const ALL_STATE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Size by which the state of exits can exceed both limits, so that a full state traps no position.
pub const EXIT_STATE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Orders of one grant that the cluster remembers as unsaved. Beyond that the oldest can no longer become
/// unclaimed.
pub const UNSAVED_ORDERS_MAX: usize = 256;

/// The same for all grants, with the unclaimed orders. The newest one of each position stays beyond that.
pub const ALL_UNSAVED_ORDERS_MAX: usize = 4096;

/// Time without a holder after which a strategy with `standbys_min` lacks its bot. A take-over must be
/// faster.
pub const BOT_MISSING_MS: u64 = 30_000;

/// So many failed or expired grants within this time are a crash loop. It ends after the same time without
/// another one.
pub const CRASH_LOOP_FAILURES: usize = 3;
pub const CRASH_LOOP_WINDOW_MS: u64 = 5 * 60 * 1000;

/// Age of a grant that ends a crash loop.
pub const STEADY_GRANT_MS: u64 = 60_000;
