//! The duties of a node while it leads: it runs the log's clock, records its tenure and its wall clock, sends heartbeats, and
//! proposes ticks and checkpoints.

pub(crate) mod clock;
pub(crate) mod disk_space;
pub(crate) mod heartbeats;
pub(crate) mod leadership;
pub(crate) mod long_pause;
pub(crate) mod state;
pub(crate) mod ticks;
pub(crate) mod wall_clock;
