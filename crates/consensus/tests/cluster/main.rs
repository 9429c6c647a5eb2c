//! Whole groups of nodes in one process, under paused time.

#![allow(unreachable_pub, reason = "in a test binary `pub` says what a module offers to the others")]

mod audits;
mod bounds;
mod evidence;
mod expiry;
mod failover;
mod first_admins;
mod guards;
mod health;
mod local_acts;
mod long_history;
mod membership;
mod memory;
mod orders;
mod outages;
mod pacing;
mod recovery;
mod request_ids;
mod restoring;
mod samples;
mod snapshots;
mod space;
mod storage;
mod upgrade;
