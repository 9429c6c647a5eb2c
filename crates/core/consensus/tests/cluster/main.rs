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
mod history_writer;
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
mod shortage;
mod snapshots;
mod space;
mod storage;
mod upgrade;

/// Returns a follower in a group of the nodes 1 to 3.
fn follower_of(leader: u64) -> u64 {
    1 + leader % 3
}

/// Returns the follower that [`follower_of`] does not return.
fn other_follower_of(leader: u64) -> u64 {
    1 + (leader + 1) % 3
}

/// Returns the one of the nodes 1 to 3 that is neither `a` nor `b`.
fn third_node(a: u64, b: u64) -> u64 {
    1 + 2 + 3 - a - b
}
