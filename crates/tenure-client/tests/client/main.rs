//! Tests of the client against nodes whose every answer the test writes. The end-to-end tests of the command
//! line use it with a real cluster.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod connection;
mod failover;
mod lease;
mod node;
mod watch;
