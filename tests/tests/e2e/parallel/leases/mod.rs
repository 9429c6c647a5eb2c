//! Leases, and programs that run under one.

mod clocks;
mod exec;
mod exec_faults;
mod leases;
