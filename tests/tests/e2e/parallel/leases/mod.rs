//! Leases, and programs that run under one.

mod clocks;
mod commands;
mod exec;
mod exec_faults;
mod standbys;
