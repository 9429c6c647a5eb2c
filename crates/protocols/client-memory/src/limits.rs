//! Limits of the memory that clients make a node hold, each with its reason.

use std::time::Duration;

/// Parts of a node's memory, of which one is the budget for its clients. The replicated state leaves that
/// much free at its capacity.
pub const NODE_MEMORY_PARTS: usize = 16;

/// Smallest budget. The largest reply, `MGET` of 1,024 values, takes half of it.
pub const BUDGET_BYTES_MIN: usize = 128 * 1024 * 1024;

/// Parts of the budget, of which one is reserved for small requests, renewals, orders and operators.
pub const RESERVE_PARTS: usize = 4;

/// Size up to which a request or a reply is never refused: a renewal with the longest name and holder fits.
pub const SMALL_BYTES_MAX: usize = 80 * 1024;

/// Time for which ordinary requests may use a thread before its other work runs. A renewal takes a few such
/// steps, and Raft's heartbeat is fifty times as long.
pub const TIME_SLICE: Duration = Duration::from_millis(1);
