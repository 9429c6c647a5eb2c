//! Limits of the journal and of its verification.

/// Maximum number of trades or payments that one command corrects. Each can take several entries, and the
/// rest waits for the next command.
pub const CORRECTIONS_MAX: usize = 64;

/// Number of days whose history files have a span each. Those of an earlier day share one, because only
/// statements and exports still read them.
pub const SPAN_DAYS_APART: i64 = 2;

/// Maximum number of spans of one day. Further files widen its last span, which only makes reads slower.
pub const SPANS_PER_DAY_MAX: usize = 256;

/// Estimated memory of a journal entry, and of one balance, position or price in the sums of a day. They
/// decide where history files end.
pub const ENTRY_BYTES: usize = 512;
pub const SUM_BYTES: usize = 256;

/// Greatest difference between two times of one trade that leaves no doubt that they are the same trade.
pub const SAME_TRADE_MS: u64 = 1_000;

/// Objective for the time from a row to its verification: the 15 minutes between two passes, and some room.
pub const VERIFICATION_GOAL_MS: i64 = 20 * 60_000;

/// Age from which an entry that is still not verified is a problem.
pub const UNVERIFIED_MS_MAX: i64 = 3 * VERIFICATION_GOAL_MS;

/// Number of days whose longest wait for a verification is kept, so that a report can cover a year.
pub const DELAY_DAYS_MAX: usize = 400;

/// Time for which a list without new entries may stay unverified. It is read once a day.
pub const IDLE_UNVERIFIED_MS_MAX: i64 = 2 * 86_400_000;

/// Distance between the revisions of a statement in two epochs. A restored cluster does not know how many
/// revisions the lost one has given, and must not use their numbers again.
pub const REVISIONS_PER_EPOCH: u32 = 1_000;

/// Number of idempotency keys of position adjustments that are kept. A further one replaces the oldest.
pub const ADJUSTMENT_KEYS_MAX: usize = 256;

/// Maximum number of trades that one assignment takes from named orders.
pub const ASSIGNED_TRADES_MAX: usize = 256;

/// Number of accepted findings of balances and of positions, of orders without their fills, and of dropped
/// costs, that an account remembers so that the real rows can replace them. A further one replaces the
/// oldest.
pub const SUSPENSE_RECORDS_MAX: usize = 256;
