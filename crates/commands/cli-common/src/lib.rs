//! The parts that all commands of `tenure` share, whichever crate they are in.
//!
//! In reading order:
//! * [`failure`]: errors with their exit codes;
//! * [`output`]: tables for people, JSON for programs;
//! * [`target`]: the cluster of a command; [`connection`]: its TLS flags; [`contexts`]: the clusters that a
//!   user has named;
//! * [`hint`]: the next command, for the same cluster;
//! * [`confirmation`]: the question before a change;
//! * [`audit`]: the actor and the reason of a change;
//! * [`requests`]: the requests that commands of several crates send.

pub mod audit;
pub mod confirmation;
pub mod connection;
pub mod contexts;
pub mod failure;
pub mod hint;
pub mod output;
pub mod requests;
pub mod shell;
pub mod target;
