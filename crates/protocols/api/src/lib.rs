//! gRPC services for clients and operators. They implement the traits of `wire`; the HTTP edge calls the same
//! code.
//!
//! Any node answers any call: [`consensus::Replica`] forwards to the leader what must happen there. A service
//! makes no decisions. It turns a request into an action or a read, and the outcome into a reply, or into a
//! refusal with a reason from the closed list in [`refusal`].

pub mod access;
pub mod account;
pub mod backup;
mod bot_progress;
mod bot_view;
mod bots;
mod bounds;
mod call;
pub mod cluster;
pub mod config;
mod connection;
mod election;
mod faults;
mod hand_over;
mod health;
mod holder_watch;
mod keys;
pub mod lease;
mod lease_state;
mod lease_watch;
pub mod limits;
mod memory;
mod observed;
pub mod order;
mod pacing;
mod page;
mod prefixes;
mod progress;
pub mod refusal;
pub mod risk;
pub mod server;
mod services;
pub mod standby;
mod trailers;
mod turn;
pub mod venue;
mod write_id;

pub use self::access::{AccessControl, Guarded};
pub use account::Accounts;
pub use backup::Backups;
pub use cluster::Cluster;
pub use config::Config;
pub use lease::Leases;
pub use lease_state::check_state_entry;
pub use order::Orders;
pub use refusal::{Reason, all_reasons, is_repeated, reason_of, retry_after};
pub use server::{Guards, serve, serve_guarded};
pub use services::Services;
