//! [`Budget`]: the sum over all connections of a node, and the choice of those that must close.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;

use crate::Share;
use crate::limits::{BUDGET_BYTES_MIN, NODE_MEMORY_PARTS, RESERVE_PARTS, SMALL_BYTES_MAX};

/// The memory for the clients of one node. Clones count together.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Totals>);

#[derive(Debug, Default)]
struct Totals {
    budget_bytes: usize,
    /// Includes evicted connections until their memory is freed.
    held_bytes: AtomicUsize,
    connections: Mutex<BTreeMap<u64, Arc<Connection>>>,
    last_id: AtomicU64,
    refusals: AtomicU64,
    evictions: AtomicU64,
}

/// One connection, as the budget knows it.
#[derive(Debug, Default)]
pub(crate) struct Connection {
    id: u64,
    client: Option<SocketAddr>,
    pub(crate) held_bytes: AtomicUsize,
    pub(crate) is_evicted: AtomicBool,
    pub(crate) task: AtomicWaker,
}

/// The figures of a budget, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    pub held_bytes: usize,
    pub budget_bytes: usize,
    pub refusals: u64,
    pub evictions: u64,
}

/// Refusal of a large request or reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node has no memory for a request or reply of {} KiB, because its clients hold {} of {} MiB; retry \
     later or at another node, or ask for less",
    .wanted_bytes.div_ceil(1024),
    .held_bytes >> 20,
    .budget_bytes >> 20
)]
pub struct Full {
    wanted_bytes: usize,
    held_bytes: usize,
    budget_bytes: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(BUDGET_BYTES_MIN)
    }
}

impl Budget {
    pub fn new(budget_bytes: usize) -> Self {
        Self(Arc::new(Totals { budget_bytes, ..Totals::default() }))
    }

    /// Returns the budget of a node that may use this much memory in all.
    pub fn of_node(memory_bytes: usize) -> Self {
        Self::new(BUDGET_BYTES_MIN.max(memory_bytes / NODE_MEMORY_PARTS))
    }

    /// Returns the share of a new connection. The log names `client` if it is evicted.
    pub fn open(&self, client: Option<SocketAddr>) -> Share {
        let id = self.0.last_id.fetch_add(1, Relaxed);
        let connection = Arc::new(Connection { id, client, ..Connection::default() });
        self.0.connections.lock().insert(id, connection.clone());
        Share::new(self.clone(), connection)
    }

    pub fn usage(&self) -> Usage {
        Usage {
            held_bytes: self.0.held_bytes.load(Relaxed),
            budget_bytes: self.0.budget_bytes,
            refusals: self.0.refusals.load(Relaxed),
            evictions: self.0.evictions.load(Relaxed),
        }
    }

    /// Returns whether the reserve is in use. A server should then read no more than it must.
    pub fn is_short(&self) -> bool {
        self.0.held_bytes.load(Relaxed) > self.unreserved_bytes()
    }

    fn reserve_bytes(&self) -> usize {
        self.0.budget_bytes / RESERVE_PARTS
    }

    fn unreserved_bytes(&self) -> usize {
        self.0.budget_bytes - self.reserve_bytes()
    }

    pub(crate) fn close(&self, connection: &Connection) {
        self.0.connections.lock().remove(&connection.id);
    }

    /// Counts more memory of a connection, unless that would take from the reserve.
    pub(crate) fn try_add(&self, connection: &Connection, bytes: usize) -> Result<(), Full> {
        let if_fits = |held: usize| Some(held + bytes).filter(|sum| *sum <= self.unreserved_bytes());

        if let Err(held_bytes) = self.0.held_bytes.fetch_update(Relaxed, Relaxed, if_fits) {
            self.0.refusals.fetch_add(1, Relaxed);
            return Err(Full { wanted_bytes: bytes, held_bytes, budget_bytes: self.0.budget_bytes });
        }
        connection.held_bytes.fetch_add(bytes, Relaxed);
        Ok(())
    }

    /// Counts more memory of a connection, and evicts connections if that exceeds the budget.
    pub(crate) fn add(&self, connection: &Connection, bytes: usize) {
        let of_connection = connection.held_bytes.fetch_add(bytes, Relaxed) + bytes;
        let of_all = self.0.held_bytes.fetch_add(bytes, Relaxed) + bytes;
        if of_all <= self.0.budget_bytes {
            return;
        }

        // An evicted connection frees its memory only when its task runs, and a thousand others can grow
        // before that. The one that grows now can stop at once.
        if of_all > self.0.budget_bytes + self.reserve_bytes() && of_connection > SMALL_BYTES_MAX {
            self.evict(connection);
        }
        self.evict_largest();
    }

    pub(crate) fn subtract(&self, connection: &Connection, bytes: usize) {
        connection.held_bytes.fetch_sub(bytes, Relaxed);
        self.0.held_bytes.fetch_sub(bytes, Relaxed);
    }

    /// Evicts the connections that hold the most, until the others fit into the budget.
    fn evict_largest(&self) {
        let connections = self.0.connections.lock();
        let remaining = || connections.values().filter(|connection| !connection.is_evicted.load(Relaxed));
        let bytes_of = |connection: &Arc<Connection>| connection.held_bytes.load(Relaxed);

        while remaining().map(bytes_of).sum::<usize>() > self.0.budget_bytes
            && let Some(largest) = remaining().max_by_key(|connection| bytes_of(connection))
        {
            self.evict(largest);
        }
    }

    fn evict(&self, connection: &Connection) {
        if connection.is_evicted.swap(true, Relaxed) {
            return;
        }
        connection.task.wake();

        self.0.evictions.fetch_add(1, Relaxed);
        tracing::warn!(
            client = connection.client.map(tracing::field::display),
            held_bytes = connection.held_bytes.load(Relaxed),
            budget_bytes = self.0.budget_bytes,
            "the memory for clients is full; closing a connection that holds much of it"
        );
    }
}
