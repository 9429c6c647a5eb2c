//! Redis protocol server (RESP2 and RESP3) for leases and keys, so that existing Redis clients work
//! unchanged.
//!
//! The decoder turns bytes into a request, and planning turns the request into a `Plan`: an immediate reply,
//! actions to propose to the Raft group, or a read of the state. Planning is pure; only `connection` and
//! `server` move bytes and wait. Every node answers every request. Without a leader a command is refused with
//! `LOADING`; an unknown outcome is `TIMEOUT`.
//!
//! Values and leases belong to [`domain`]. This crate holds no state that matters, so a lost node loses
//! nothing that a client was told.
//!
//! Modules in reading order:
//! * [`limits`]
//! * `codec`: bytes to requests, replies to bytes
//! * `request`, `plan`, `reply`, `error`: input and output of a command
//! * `session` and `node`: state of one connection, and state that all connections share; `rights`:
//!   permissions
//! * `command`: one file per command family
//! * `script`: lock scripts, recognized by their meaning
//! * `group` and `replica`: the interface to consensus
//! * `transaction` (`MULTI` to `EXEC`), `evaluation` and `loading` (scripts), `read_modify_write` (commands
//!   such as `APPEND`), `random` (random numbers), `long_double` (`INCRBYFLOAT`), `conflict_locks` (queue
//!   after conflicts), `blocking` (`BLPOP`), `pubsub`
//! * `batch`: requests that are executed together; `connection`: the event loop; `server`: accepting and
//!   draining
//! * `sentinel`: the second listener, which tells clients the address of the master
//! * `redlock`: detects clients that treat the three nodes as three Redis servers
//! * `clients`, `metrics`, `refused_writes`
//!
//! This crate never reads a clock, draws a random number, spawns a task or opens a socket by itself: the
//! caller hands these in.

mod batch;
mod blocking;
mod clients;
mod codec;
mod command;
mod conflict_locks;
mod connection;
mod error;
mod evaluation;
#[cfg(test)]
mod golden;
mod group;
pub mod limits;
mod loading;
mod long_double;
mod metrics;
mod node;
mod options;
mod overlay;
mod passwords;
mod plan;
mod pubsub;
mod random;
mod read_modify_write;
mod redlock;
mod refused_writes;
mod replica;
mod reply;
mod request;
mod rights;
mod script;
mod sentinel;
mod server;
mod session;
mod stalled_clients;
#[cfg(test)]
mod testing;
mod transaction;
mod worker_pool;

pub use codec::Protocol;
pub use command::table::serves;
pub use command::type_named;
pub use error::{Error, Failure, Severity};
pub use group::{Addresses, Group, GroupStatus, StateReader};
pub use metrics::{CommandCount, Metrics, Outcome};
pub use node::WallClock;
pub use options::{Options, Purpose, SilentMembers};
pub use passwords::Passwords;
pub use plan::{VIRTUAL_PREFIX, View};
pub use pubsub::notify::knows_events;
pub use refused_writes::{RefusalCount, RefusalReason, RefusedWrites};
pub use reply::Reply;
pub use server::{Accepted, Environment, ProcessUsage, Server};
pub use worker_pool::BlockingSpawner;
