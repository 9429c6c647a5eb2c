//! Repositories of backups on a simulated disk: runs, restores to any position, crashes, damage and pruning.

#![allow(clippy::unwrap_used)]
#![allow(unreachable_pub, reason = "in a test binary `pub` says what a module offers to the others")]

mod damage;
mod epochs;
mod fixture;
mod logins;
mod node;
mod numbers;
mod prune;
mod runs;
mod targets;
