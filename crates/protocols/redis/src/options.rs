//! Options of the Redis server, from the node's configuration file.
//!
//! The crate `node` sets them when a node starts, once for each listener. An invalid config file has been
//! refused before.

use std::collections::BTreeSet;
use std::sync::Arc;

use access::Gate;
use client_memory::Budget;
use domain::NodeId;
use parking_lot::RwLock;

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

/// The members that have not answered this node lately. Clones share the list, so that the node can update
/// it.
#[derive(Clone, Debug, Default)]
pub struct SilentMembers(Arc<RwLock<BTreeSet<NodeId>>>);

impl SilentMembers {
    pub fn replace(&self, members: BTreeSet<NodeId>) {
        *self.0.write() = members;
    }

    pub(crate) fn contains(&self, member: NodeId) -> bool {
        self.0.read().contains(&member)
    }
}

#[derive(Clone, Debug)]
pub struct Options {
    pub purpose: Purpose,
    /// Like Redis's `requirepass`. Without one every client is the default user.
    pub passwords: Passwords,
    /// Users and their rights, of this node's cluster. A Sentinel has none.
    pub gate: Gate,
    /// Users who can log in without getting rights, for a Sentinel. `None` stands for those of `gate`.
    pub logins: Option<Gate>,
    /// Members that a Sentinel reports as down.
    pub silent_members: SilentMembers,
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
            logins: None,
            silent_members: SilentMembers::default(),
            client_memory: Budget::default(),
            allow_flush: false,
            notify_keyspace_events: String::new(),
            connections_max: limits::CONNECTIONS_MAX,
            port: 6379,
            run_id: "0".repeat(40),
        }
    }
}
