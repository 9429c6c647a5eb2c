//! End-to-end tests of the real binary.
//!
//! The tests in [`parallel`] may run at the same time. Each test in [`exclusive`] needs the machine for
//! itself. Those in [`long`] run only if `cargo xtask` requests them.

mod exclusive;
mod long;
mod parallel;
