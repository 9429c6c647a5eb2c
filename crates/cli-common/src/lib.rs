//! The parts that all commands of `tenure` share, whichever crate they are in.
//!
//! In reading order:
//! * [`failure`]: errors with their exit codes;
//! * [`output`]: tables for people, JSON for programs;
//! * [`connection`]: the TLS flags, and the options of the client;
//! * [`audit`]: the actor and the reason of a change;
//! * [`requests`]: the requests that commands of several crates send.

pub mod audit;
pub mod connection;
pub mod failure;
pub mod output;
pub mod requests;
