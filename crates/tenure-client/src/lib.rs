//! Client of a Tenure cluster, for bots and admin tools. It needs a Tokio runtime, and no part of the server.
//!
//! This bot holds a lease and places an order, also while the leader fails:
//!
//! ```no_run
#![doc = include_str!("../examples/bot.rs")]
//! ```
//!
//! | to | use |
//! |---|---|
//! | connect, with TLS or an access token | [`Client::new`], [`ConnectOptions`] |
//! | hold a lease | [`Client::acquire`], [`LeaseGuard`] |
//! | give way when the bot hangs | [`LeaseOptions::with_watchdog`], [`LeaseGuard::alive`] |
//! | leave state to the standby | [`Client::state`], [`Client::set_state`], [`v1::NewOrder::state`] |
//! | place and cancel orders | [`Client::submit`], [`Client::submit_oco`], [`Client::cancel`] |
//! | stop trading | [`Client::stop`], [`Client::resume`], [`Client::set_kill_switch`], [`Client::set_mode`] |
//! | follow changes | [`Client::watch_orders`], [`Client::watch_lease`] |
//! | call any other method of [`v1`] | [`Client::call`], [`Client::call_repeatable`], [`Client::call_any`], [`Client::call_until`] |
//! | decide what to do after a failure | [`Error`] |
//!
//! Build the messages of [`v1`] with `..Default::default()`, because any release can add fields to them.

// A new public type must be able to grow without breaking a program: see "Public types" in CONTRIBUTING.md.
#![warn(clippy::exhaustive_enums, clippy::exhaustive_structs)]

mod boot_time;
mod client;
mod connection;
mod error;
mod failover;
mod lease;
mod limits;
mod requests;
mod version;
mod watch;

pub use boot_time::BootTime;
pub use client::{Client, request_id};
pub use connection::{Channel, ConnectOptions, UNIX};
pub use error::{Error, is_unreachable};
pub use lease::{Acquisition, LeaseGuard, LeaseLost, LeaseOptions};
pub use limits::{CALL_TIMEOUT, TTL_MIN, WATCHDOG_MIN};
pub use requests::order_key;
pub use tenure_proto::{Cause, Reason, v1};
pub use tonic;
pub use watch::{HolderWatch, LeaseWatch, OrderWatch};
