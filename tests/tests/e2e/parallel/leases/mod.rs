//! Leases, and programs that run under one.

mod clocks;
mod commands;
mod exec;
mod exec_failover;
mod exec_faults;
mod holder_and_leader_killed;
mod holders;
mod standbys;
mod take_over;
