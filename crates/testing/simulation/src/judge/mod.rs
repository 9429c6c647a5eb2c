//! Checkers of the histories that clients of a cluster recorded. They know nothing of the cluster's
//! implementation.
//!
//! In reading order: [`history`] (calls and answers), [`model`] (semantics of leases and keys, written apart
//! from `domain`), `parts` (splits an operation into its effects). Then the checkers, each of which works
//! alone: [`witness`] (replays operations in log order), `order` (whether that order is consistent),
//! [`search`] (linearizability from times alone), [`leases`] and [`writes`] (named promises, without the
//! model), [`grants`] (the cluster's history of leases), [`messages`] (published and received messages),
//! [`orders`] (trading), [`futures`] (a futures account), [`protection`] (outcomes for positions and their
//! stops). [`verdict`] collects and formats the violations.

pub mod futures;
pub mod grants;
pub mod history;
pub mod leases;
pub mod messages;
pub mod model;
mod order;
pub mod orders;
mod parts;
pub mod protection;
pub mod search;
pub mod verdict;
pub mod witness;
pub mod writes;

pub use history::{Call, Condition, History, Lease, NotHeld, Operation, Outcome, Reply, TimeLeft};
pub use verdict::{Rule, Verdict, Violation, judge};
