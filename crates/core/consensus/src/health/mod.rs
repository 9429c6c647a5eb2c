//! Checks whether this node and the other voters can be relied on, and the faults that take a node out of
//! service.

pub(crate) mod commit_time;
pub(crate) mod fault_check;
mod headroom;
pub(crate) mod memory;
pub(crate) mod outcomes;
pub(crate) mod progress;
pub(crate) mod reach;
pub(crate) mod space;
pub(crate) mod voters;
pub(crate) mod watchdog;
pub(crate) mod withdrawal;
