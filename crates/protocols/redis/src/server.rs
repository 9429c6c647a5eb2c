//! Redis server of one node: accepts connections, and drains on shutdown.
//!
//! When a node starts, the crate `node` creates two: one for keys and one as a Sentinel. It hands in the
//! listener, the clocks and the task spawner ([`Environment`]). A client above the listener's limit gets an
//! error and is closed. A failed accept is logged, and the server goes on. A drain answers every request that
//! was read before it closes the connections.

#[cfg(test)]
mod tests;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use consensus::environment::{Identity, Requested};
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;

use crate::clients::{Client, Entered};
use crate::connection::Connection;
use crate::error::Error;
use crate::group::Group;
use crate::metrics::{Count, Metrics};
use crate::node::{GroupQueries, Node, WallClock};
use crate::options::{Options, Purpose};
use crate::passwords::Standing;
use crate::pubsub::Family;
use crate::pubsub::counting::counts;
use crate::pubsub::hub::Listen;
use crate::pubsub::source::Source;
use crate::sentinel::quorum_probe;
use crate::stalled_clients;
use crate::worker_pool::BlockingSpawner;

/// Clocks, tasks and threads, which the caller hands in.
#[derive(Clone)]
pub struct Environment {
    /// Wall clock in milliseconds since 1970, for people and audit.
    pub wall_ms: WallClock,
    /// Spawns a task.
    pub spawn: Spawn,
    /// Runs scripts on threads of their own.
    pub spawn_blocking: BlockingSpawner,
    /// Time since any fixed instant, such as the thread's CPU time; limits how long a script runs.
    pub clock: lua::Clock,
    /// Elapsed real time since any fixed instant; measures how old a quorum probe is.
    pub monotonic: lua::Clock,
    /// Completes after the given time.
    pub sleep: Arc<dyn Fn(Duration) -> BoxFuture<'static, ()> + Send + Sync>,
    /// Returns the resources that the process uses, for `INFO`; `None` if they are unknown.
    pub process: Arc<dyn Fn() -> Option<ProcessUsage> + Send + Sync>,
}

/// Resources that the process uses.
#[derive(Clone, Copy, Debug)]
pub struct ProcessUsage {
    pub resident_bytes: u64,
    pub resident_bytes_max: u64,
    pub machine_memory_bytes: u64,
    pub user_cpu: Duration,
    pub system_cpu: Duration,
}

pub(crate) type Spawn = Arc<dyn Fn(BoxFuture<'static, ()>) + Send + Sync>;
pub(crate) type Sleep = Arc<dyn Fn(Duration) -> BoxFuture<'static, ()> + Send + Sync>;

/// An accepted connection. The listener must set TCP_NODELAY.
pub struct Accepted<S> {
    pub stream: S,
    pub peer: SocketAddr,
    pub local: SocketAddr,
    /// Identity that the TLS certificate of the client proves.
    pub identity: Option<Identity>,
    /// `None`: the listener is at its limit, and the client gets only that error.
    pub requested: Option<Requested>,
}

/// Redis server of one node. Cheap to clone; all clones drain together.
#[derive(Clone)]
pub struct Server<G> {
    group: G,
    node: Arc<Node>,
    environment: Environment,
    draining: watch::Sender<bool>,
    /// Number of connections that may still owe a reply.
    answering: watch::Sender<usize>,
}

impl<G: Group> Server<G> {
    pub fn new(group: G, environment: Environment, options: Options) -> Self {
        // `Node` is not generic over the group, so it reaches the group through closures.
        let status_group = group.clone();
        let listen_group = group.clone();
        let listen: Listen = match options.purpose {
            Purpose::Keys => Box::new(move |interest| listen_group.listen(interest)),
            // A Sentinel publishes nothing from the log.
            Purpose::Sentinel { .. } => Box::new(|_| 0),
        };
        let scripts_group = group.clone();
        let cut_off_group = group.clone();
        let proving_group = group.clone();
        let queries = GroupQueries {
            group_status: Box::new(move || status_group.group_status()),
            is_cut_off: Box::new(move || cut_off_group.is_cut_off()),
            quorum_age: Box::new(move || proving_group.quorum_age()),
            listen,
            scripts_flushed: Box::new(move || scripts_group.scripts_flushed()),
        };
        let node = Arc::new(Node::new(options, &environment, queries));
        node.is_catching_up.store(node.needs_proof() && !node.refuses_keys(), Ordering::Relaxed);

        // Other nodes ask this one for its subscribers when a client sends them `PUBSUB NUMSUB`.
        if node.options.purpose == Purpose::Keys {
            // A weak reference: the node holds the group, so the group must not hold the node.
            let weak_node = Arc::downgrade(&node);
            group.answer_counts(Arc::new(move |family, names| {
                match weak_node.upgrade().zip(Family::from_number(family)) {
                    Some((node, family)) => counts(&node.hub.lock(), family, names),
                    None => vec![0; names.len()],
                }
            }));
        }

        Self {
            group,
            node,
            environment,
            draining: watch::Sender::new(false),
            answering: watch::Sender::new(0),
        }
    }

    pub fn metrics(&self) -> Arc<Metrics> {
        self.node.metrics.clone()
    }

    /// Returns the addresses of the clients that are logged in with the old password of a rotation.
    pub fn clients_of_old_password(&self) -> Vec<IpAddr> {
        self.clients_whose_password_is(Standing::Old).iter().map(|client| client.address.ip()).collect()
    }

    /// Ends the connections that have logged in with a password that is valid no more.
    pub fn end_withdrawn_logins(&self) {
        for client in self.clients_whose_password_is(Standing::Withdrawn) {
            tracing::warn!(client = %client.address, "ending a connection, because its password is withdrawn");
            client.killed.notify_one();
        }
    }

    fn clients_whose_password_is(&self, wanted: Standing) -> Vec<Arc<Client>> {
        let passwords = &self.node.options.passwords;
        let mut clients = self.node.clients.all();
        clients.retain(|client| {
            client.password.lock().is_some_and(|mark| passwords.standing_of(mark) == wanted)
        });
        clients
    }

    /// Serves the connections of `incoming` until it ends or [`drain`](Self::drain) is called, and delivers
    /// published messages. Must be called once. A failed accept is logged; the listener must pause after it.
    pub async fn serve<S>(&self, mut incoming: impl Stream<Item = io::Result<Accepted<S>>> + Unpin)
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let mut draining = self.draining.subscribe();
        let mut source = Source::new(&self.group, &self.node.options.purpose);
        let mut following = pin!(self.follow_quorum());
        loop {
            let accepted = tokio::select! {
                _ = draining.wait_for(|draining| *draining) => return,
                () = &mut following => unreachable!("the loop never ends"),
                events = source.next(&self.group) => {
                    self.node.hub.hand_out(events);
                    continue;
                }
                accepted = incoming.next() => accepted,
            };
            match accepted {
                Some(Ok(accepted)) => self.accept(accepted),
                Some(Err(error)) => tracing::warn!(%error, "accepting a connection failed"),
                None => return,
            }
        }
    }

    /// Follows whether this node has a quorum. Never returns.
    async fn follow_quorum(&self) {
        match self.node.options.purpose {
            Purpose::Keys => {
                if self.node.is_catching_up.load(Ordering::Relaxed) {
                    let _ = self.group.read().await;
                    self.node.is_catching_up.store(false, Ordering::Relaxed);
                }
                stalled_clients::close_after_cuts(&self.node).await;
            }
            Purpose::Sentinel { .. } => quorum_probe::keep(&self.group, &self.node).await,
        }
    }

    /// Stops accepting and reading. Returns when every request that was read is answered and every reply is
    /// with the client. A client that does not read its replies delays this: the caller sets the timeout.
    pub async fn drain(&self) {
        self.draining.send_replace(true);
        let mut answering = self.answering.subscribe();
        // The sender is in `self`, so the wait ends only when the condition holds.
        let _ = answering.wait_for(|answering| *answering == 0).await;
    }

    /// Spawns the task that serves a new client, or that refuses it if the listener is at its limit.
    fn accept<S>(&self, accepted: Accepted<S>)
    where
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let Accepted { stream, peer, local, identity, requested } = accepted;
        let metrics = &self.node.metrics;
        metrics.connections_accepted.add(1);
        let Some(requested) = requested else {
            metrics.connections_rejected.add(1);
            (self.environment.spawn)(Box::pin(refuse(stream)));
            return;
        };

        // The connection is counted before its task starts, so that a drain cannot miss it.
        let entered = self.node.clients.enter(peer, local, self.node.now_ms());
        let answering = AnsweringGuard::new(self.answering.clone());
        let mut connection =
            Connection::new(self.group.clone(), self.node.clone(), entered.client.clone(), stream, requested);

        // A certificate logs in only a user that exists. That of an unknown one does not replace the password
        // in the config file.
        let gate = &self.node.options.gate;
        if let Some(login) = gate.login(identity.as_ref(), None)
            && gate.access().users.contains_key(&login.user)
        {
            connection.log_in(login);
        }

        let task = serve_client(connection, entered, answering, self.node.clone(), self.draining.subscribe());
        (self.environment.spawn)(Box::pin(task));
    }
}

/// Serves one client until its connection closes, then removes its subscriptions.
async fn serve_client<G, S>(
    mut connection: Connection<G, S>,
    entered: Entered,
    answering: AnsweringGuard,
    node: Arc<Node>,
    mut draining: watch::Receiver<bool>,
) where
    G: Group,
    S: AsyncRead + AsyncWrite + Send + 'static,
{
    let _open = OpenGuard::new(node.metrics.clone());
    let result = connection.serve(&mut draining).await;

    // No reply is owed any more, so a drain need not wait while the connection lingers.
    node.hub.lock().leave(entered.client.id);
    drop(answering);
    match result {
        // It still counts as a client, so that clients that never hang up reach the connection limit.
        Ok(()) => connection.linger().await,
        Err(error) => tracing::debug!(client = %entered.client.address, %error, "a connection failed"),
    }
}

/// Sends the error for too many clients, and closes the connection.
async fn refuse(stream: impl AsyncWrite + Send) {
    let mut stream = Box::pin(stream);
    let _ = stream.write_all(format!("-{}\r\n", Error::TooManyClients).as_bytes()).await;
    let _ = stream.shutdown().await;
}

/// Counts a connection as one that may still owe a reply, until it is dropped.
struct AnsweringGuard(watch::Sender<usize>);

impl AnsweringGuard {
    fn new(count: watch::Sender<usize>) -> Self {
        count.send_modify(|count| *count += 1);
        Self(count)
    }
}

impl Drop for AnsweringGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// Counts a connection as open, until it is dropped.
struct OpenGuard(Arc<Metrics>);

impl OpenGuard {
    fn new(metrics: Arc<Metrics>) -> Self {
        metrics.connections_open.add(1);
        Self(metrics)
    }
}

impl Drop for OpenGuard {
    fn drop(&mut self) {
        self.0.connections_open.fetch_sub(1, Ordering::Relaxed);
    }
}
