//! Shared by the tests of several crates: nodes whose disks, clocks and random numbers are simulated, and a
//! small desk.
//!
//! Only tests use this crate: `cargo xtask check` refuses it as a dependency of the product. A timeout or a
//! wrong answer panics, which fails the test.
//!
//! [`node`] starts one replica in real time, and [`cluster`] a Raft group under paused time. [`desk`] has the
//! configuration that orders are tested against.

pub mod cluster;
pub mod desk;
pub mod node;
