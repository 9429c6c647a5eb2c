//! The duties of a node while it leads: it runs the log's clock, records its tenure and its wall clock, sends
//! heartbeats, and proposes ticks and checkpoints.
//!
//! In reading order: `leadership` follows Raft and starts the `clock`. Then `ticks`, `heartbeats`, and the
//! records of the `wall_clock` and of low `disk_space`. `long_pause` spares slow followers, and `state` has
//! the data that these tasks share.

pub(crate) mod clock;
pub(crate) mod disk_space;
pub(crate) mod heartbeats;
pub(crate) mod leadership;
pub(crate) mod long_pause;
pub(crate) mod state;
pub(crate) mod ticks;
pub(crate) mod wall_clock;
