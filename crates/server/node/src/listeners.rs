//! The five listeners of a node: binds their ports before the recovery, and opens them after it.
//!
//! A port that is in use ends the process, and the supervisor tries again.

use std::collections::BTreeMap;
use std::io;
use std::net::ToSocketAddrs;

use anyhow::{Context, Result};
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::{Builder, Handle};

use crate::config::{Config, Listener};

/// Length of the queue of connections that are not accepted yet. After the loss of a node all its clients
/// connect at once, and one that finds the queue full retries only a second later. The kernel has its own
/// limit as well.
const BACKLOG: u32 = 4096;

/// Bound ports, which refuse connections until [`Sockets::listen`].
pub(crate) struct Sockets(BTreeMap<Listener, TcpSocket>);

/// Open listeners, and the runtimes that serve them. The main thread serves peers and gRPC.
pub(crate) struct Listeners {
    pub peer: TcpListener,
    pub api: TcpListener,
    pub redis: TcpListener,
    pub sentinel: TcpListener,
    pub http: TcpListener,
    /// For Redis and Sentinel.
    pub redis_runtime: Handle,
    pub http_runtime: Handle,
    /// For TLS handshakes with clients of gRPC and Redis.
    pub handshake_runtime: Handle,
}

impl Sockets {
    /// Binds the ports of all listeners.
    pub(crate) fn bind(config: &Config) -> Result<Self> {
        let bound = Listener::ALL.map(|listener| bind(config, listener).map(|socket| (listener, socket)));
        Ok(Self(bound.into_iter().collect::<Result<_>>()?))
    }

    /// Opens all listeners. Call it on the runtime of the main thread.
    pub(crate) fn listen(mut self, config: &Config) -> Result<Listeners> {
        let main_runtime = Handle::current();
        let redis_runtime = start_runtime(Listener::Redis.name())?;
        let http_runtime = start_runtime(Listener::Http.name())?;

        let mut listen = |listener: Listener, runtime: &Handle| {
            let socket = self.0.remove(&listener).expect("each listener is bound, and taken once");
            // A listener belongs to the runtime in which it is created.
            let _entered = runtime.enter();
            socket.listen(BACKLOG).with_context(|| bind_failure(config, listener))
        };
        Ok(Listeners {
            peer: listen(Listener::Peer, &main_runtime)?,
            api: listen(Listener::Api, &main_runtime)?,
            redis: listen(Listener::Redis, &redis_runtime)?,
            sentinel: listen(Listener::Sentinel, &redis_runtime)?,
            http: listen(Listener::Http, &http_runtime)?,
            redis_runtime,
            http_runtime,
            handshake_runtime: start_runtime("handshakes")?,
        })
    }
}

/// Starts a thread with its own runtime for work that takes long, or must be done while the main thread is
/// busy.
pub(super) fn start_runtime(name: &str) -> Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let thread = std::thread::Builder::new().name(name.into());
    thread.spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
}

/// Binds the port. Connections are refused until the socket listens.
pub(crate) fn bind(config: &Config, listener: Listener) -> Result<TcpSocket> {
    bind_address(&config.listen(listener)).with_context(|| bind_failure(config, listener))
}

/// Binds a socket to the first IP address of `address`.
fn bind_address(address: &str) -> io::Result<TcpSocket> {
    let address = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;

    // A restart must not wait until the connections of the previous process have left TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

fn bind_failure(config: &Config, listener: Listener) -> String {
    format!(
        "listen.{} = {:?} cannot be bound; is another node running, or is it the address of another machine?",
        listener.name(),
        config.listen(listener)
    )
}
