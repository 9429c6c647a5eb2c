//! Options of the Redis server, from the node's configuration file.
//!
//! The crate `node` sets them when a node starts, once for each listener. An invalid config file has been
//! refused before.

use access::Gate;
use client_memory::Budget;

use crate::{Passwords, limits};

/// Purpose of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// Serves leases and keys.
    #[default]
    Keys,
    /// Serves as a Sentinel, which tells clients the address of this master.
    Sentinel { master: String },
}

#[derive(Clone, Debug)]
pub struct Options {
    pub purpose: Purpose,
    /// Like Redis's `requirepass`. Without one every client is the default user.
    pub passwords: Passwords,
    /// Users and their rights, of this node's cluster. A Sentinel has none.
    pub gate: Gate,
    /// The node's memory for the clients of all its ports.
    pub client_memory: Budget,
    /// Enables `FLUSHALL` and `FLUSHDB`. Keep it off in a deployment: one typing error would release every
    /// lease.
    pub allow_flush: bool,
    pub connections_max: usize,
    /// Initial value of `notify-keyspace-events`, until `CONFIG SET` changes it.
    pub notify_keyspace_events: String,
    /// Port that `INFO` reports.
    pub port: u16,
    /// Id of this process run in `INFO`: forty hexadecimal digits, as clients expect.
    pub run_id: String,
}

impl Purpose {
    /// Returns Redis's name for it, as in `HELLO` and `INFO`.
    pub(crate) fn mode(&self) -> &'static str {
        match self {
            Self::Keys => "standalone",
            Self::Sentinel { .. } => "sentinel",
        }
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            purpose: Purpose::Keys,
            passwords: Passwords::default(),
            gate: Gate::default(),
            client_memory: Budget::default(),
            allow_flush: false,
            notify_keyspace_events: String::new(),
            connections_max: limits::CONNECTIONS_MAX,
            port: 6379,
            run_id: "0".repeat(40),
        }
    }
}
