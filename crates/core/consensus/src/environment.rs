//! Interfaces to the outside world: clocks, random numbers, connections, tasks, and the end of the process.
//!
//! No crate below `node` creates any of these by itself, so that a simulation can supply its own.
//!
//! The node implements them, and passes them in at the start. The end of the process is `crash`: this crate
//! and the log writer call it when the node cannot go on. A supervisor then restarts the node.

use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use domain::NodeId;
use tokio::io::{AsyncRead, AsyncWrite};

pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The two clocks of a node. The wall clock can step, so a lease must never be measured with it.
pub trait Clock: Send + Sync + 'static {
    /// Returns nanoseconds of CLOCK_MONOTONIC_RAW. No time daemon adjusts it, so leases are measured with it.
    fn monotonic_ns(&self) -> u64;
    /// Returns nanoseconds since 1970. For people, for the audit, and to convert a client's wall-clock expiry
    /// into a duration and back.
    fn wall_ns(&self) -> i64;
    /// Returns milliseconds since 1970, rounded down.
    fn wall_ms(&self) -> i64 {
        self.wall_ns().div_euclid(1_000_000)
    }
}

pub trait Random: Send + Sync + 'static {
    fn u64(&self) -> u64;
}

/// A connection to a peer, or from a client.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for T {}

/// Opens connections to peers. An implementation must set TCP_NODELAY.
pub trait Connect: Send + Sync + 'static {
    /// Connects to a node. With TLS, the other end must prove that it is this node.
    fn connect(&self, node: NodeId, address: String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>>;
}

/// An accepted connection. The listener must have set TCP_NODELAY.
pub struct Accepted {
    pub socket: Box<dyn Socket>,
    pub remote: Remote,
}

/// The other end of an accepted connection.
#[derive(Clone, Debug, Default)]
pub struct Remote {
    /// None in tests without a network.
    pub address: Option<SocketAddr>,
    /// Identity that its TLS certificate proves. None without TLS.
    pub identity: Option<Identity>,
    /// Whether the connection has TLS.
    pub is_encrypted: bool,
    pub requested: Requested,
}

/// Whether a connection has sent a request. Its server sets it; a listener at its limit closes only
/// connections without one.
#[derive(Clone, Debug, Default)]
pub struct Requested(Arc<AtomicBool>);

impl Requested {
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Remote {
    /// Fails if the certificate of the other end belongs to another node, or to a user. Without TLS any
    /// id is accepted.
    pub(crate) fn check_node(&self, node: NodeId) -> Result<(), String> {
        match &self.identity {
            Some(identity) if *identity != Identity::Node(node) => {
                Err(format!("the request is of node {node}, but the certificate of {identity}"))
            }
            _ => Ok(()),
        }
    }
}

/// The owner of a certificate that a CA of this cluster has signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    Node(NodeId),
    User(Arc<str>),
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "node {node}"),
            Self::User(user) => write!(f, "user {user}"),
        }
    }
}

impl<S: Socket> From<S> for Accepted {
    /// Wraps a connection whose other end is unknown.
    fn from(socket: S) -> Self {
        Self { socket: Box::new(socket), remote: Remote::default() }
    }
}

/// Runs work in the background.
pub trait Spawn: Send + Sync + 'static {
    /// Runs a task on the runtime that Raft runs on.
    fn task(&self, name: &'static str, task: BoxFuture<'static, ()>);
    /// Runs work that keeps a CPU or a disk busy for long, such as reading and writing snapshots.
    fn blocking(&self, name: &'static str, work: Box<dyn FnOnce() + Send>);
    /// Runs the log writer, the single owner of the log's files. It gets a thread of its own, so that a sync
    /// holds up nothing else.
    fn log_writer(&self, writer: store::Writer);
}

/// All interfaces together. `crash` ends the process: its caller must not go on.
#[derive(Clone)]
pub struct Environment {
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub connect: Arc<dyn Connect>,
    pub spawn: Arc<dyn Spawn>,
    pub crash: Arc<dyn Fn(&str) + Send + Sync>,
}

impl Environment {
    pub(crate) fn task(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn.task(name, Box::pin(task));
    }

    /// Runs `work` in the background and returns its result; `None` if the work was dropped, which happens
    /// only when the process ends.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (tx, rx) = tokio::sync::oneshot::channel();
        self.spawn.blocking(name, Box::new(move || drop(tx.send(work()))));
        rx.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_allows_one_node_id() {
        let remote = |identity| Remote { identity, ..Remote::default() };
        assert!(remote(None).check_node(NodeId(2)).is_ok());
        assert!(remote(Some(Identity::Node(NodeId(2)))).check_node(NodeId(2)).is_ok());
        assert!(remote(Some(Identity::Node(NodeId(3)))).check_node(NodeId(2)).is_err());
        assert!(remote(Some(Identity::User("2".into()))).check_node(NodeId(2)).is_err());
    }
}
