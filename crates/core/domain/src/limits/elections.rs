//! Limits of elections, and of the history of leases.

/// Number of elections. Each has two keys beyond the limits of the store, and a label in the metrics.
pub const ELECTIONS_MAX: usize = 100;

/// Number of holders that the history keeps for one lease, and for all leases together. They fit into the
/// parts of one stored row.
pub const GRANTS_PER_LEASE_MAX: usize = 200;
pub const GRANTS_MAX: usize = 8192;

/// Length at which the history cuts a holder. It is enough for a host name with a UUID.
pub const GRANT_HOLDER_BYTES_MAX: usize = 128;

/// Time without a holder after which an election is a problem. It is the objective for a take-over.
pub const ELECTION_VACANT_MS: u64 = 30_000;

/// Number of holders that an election must lose, and the time in which, until that is a problem. A rolling
/// restart of three candidates stays below it.
pub const ELECTION_FLAPPING_CHANGES: usize = 5;
pub const ELECTION_FLAPPING_WINDOW_MS: u64 = 300_000;

/// Memory for the recent changes of holders, from which a watch resumes. It is enough for some 20,000, and
/// one message can have them all.
pub const HOLDER_CHANGES_BYTES_MAX: usize = 2 << 20;
