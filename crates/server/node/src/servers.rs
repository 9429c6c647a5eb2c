//! The servers of a node: gRPC, peers, Redis, Sentinel and HTTP, and the controller of orders.
//!
//! They start once the node has recovered, and are drained on a signal. A drain answers every request that
//! was read. It takes at most [`STOP_TIMEOUT`]; the rest is then abandoned as in a crash, which loses nothing
//! acknowledged.

use std::sync::Arc;
use std::time::Duration;

use access::Gate;
use anyhow::Result;
use client_memory::Budget;
use consensus::Replica;
use consensus::environment::BoxFuture;
use controller::{Controller, Keys};
use futures_util::future::join_all;
use observe::Requests;
use store::RealDisk;
use tls::Dialer;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::listeners::{Listeners, start_runtime};
use super::local_socket;
use super::this_node::{Health, ThisNode};
use crate::admission::Admission;
use crate::config::{Config, Listener};
use crate::descriptors::ConnectionLimits;
use crate::exchanges::Exchanges;
use crate::hazards::Hazards;
use crate::incoming::Incoming;
use crate::inspector::Inspector;
use crate::metrics::{Metrics, OrderSteps, Problems, QuorumWatch, RespMetrics, process_usage};
use crate::notifications::Notifications;
use crate::otlp::Exporters;
use crate::passwords::NodePasswords;
use crate::security::Security;
use crate::{host, memory_limit, threads, token_uses};

/// Time for clients to close their connections after a drain, before they are closed here. All requests that
/// were read have been answered by then.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// Limit of a planned stop, shorter than that of the supervisor (`TimeoutStopSec` in
/// `deploy/tenure.service`).
const STOP_TIMEOUT: Duration = Duration::from_secs(25);

/// All servers of a running node.
pub(crate) struct Servers {
    replica: Replica,
    controller: Controller,
    exchanges: Arc<Exchanges>,
    api_keys: Keys,
    exporters: Exporters,
    notifications: Arc<Notifications>,
    passwords: NodePasswords,
    redis: redis::Server<Replica>,
    sentinel: redis::Server<Replica>,
    hazards: Hazards,
    /// Futures that complete when the servers for clients have stopped.
    clients_served: Vec<BoxFuture<'static, ()>>,
    peers_served: BoxFuture<'static, ()>,
    stop_clients: watch::Sender<bool>,
    stop_peers: watch::Sender<bool>,
}

impl Servers {
    /// Starts all servers. Call it on the runtime that Raft runs on.
    pub(crate) fn start(
        config: &Config,
        replica: Replica,
        listeners: Listeners,
        passwords: NodePasswords,
        limits: ConnectionLimits,
        security: &Security,
        health: Health,
    ) -> Result<Self> {
        // The controller sends orders from this thread, and reconciles on a thread of its own.
        let spawn = threads::spawn(Handle::current());
        let steps = Arc::new(OrderSteps::default());
        let counted = steps.clone();
        let crash_test = host::crash_test(config.is_on_loopback())?;
        // The controller calls this at each step of an order.
        let observer = Arc::new(move |step| {
            counted.count(step);
            crash_test(step);
        });
        let exchanges = Arc::new(Exchanges::open(config)?);
        let background = threads::spawn(start_runtime("reconciliation")?);
        let controller =
            Controller::start(replica.clone(), spawn, background, exchanges.accounts(), observer);
        let api_keys = Keys::watch(controller.clone());

        // Each listener gets a connection limit, which the metrics read later. Only the Redis protocol has an
        // error for a connection beyond it.
        let mut admissions = Vec::new();
        let mut incoming = |listener: Listener, socket| {
            let has_refusal = matches!(listener, Listener::Redis | Listener::Sentinel);
            let admission = Admission::new(listener.name(), limits.of(listener), has_refusal);
            admissions.push(admission.clone());
            Incoming::new(socket, admission, security.acceptor(listener, &listeners.handshake_runtime))
        };

        // Peers have a stop signal of their own: a drain needs them until the last client is answered.
        let (stop_clients, stopped) = watch::channel(false);
        let (stop_peers, peers_stopped) = watch::channel(false);
        let peers = {
            let replica = replica.clone();
            let incoming = incoming(Listener::Peer, listeners.peer).for_http();
            tokio::spawn(async move { replica.serve_peers(incoming, until(peers_stopped)).await })
        };

        // The gate checks logins and permissions, and dials no peer. Redis and Sentinel share one thread.
        let environment = host::environment(Handle::current(), Dialer::plain());
        let gate = Gate::new(&replica, &environment, config.access.without_login.clone());
        token_uses::keep(gate.clone(), RealDisk::shared(&config.node.data))?;
        let client_memory = Budget::of_node(memory_limit::of_node(config));
        let [for_redis, for_sentinel] =
            redis_options(config, passwords.clone(), limits, gate.clone(), &client_memory);
        let for_sentinel =
            redis::Options { silent_members: health.peer_reports.silent.clone(), ..for_sentinel };
        let runtime = &listeners.redis_runtime;
        let redis_clients = incoming(Listener::Redis, listeners.redis);
        let (redis, redis_served) = serve_redis(for_redis, redis_clients, &replica, runtime);
        let sentinel_clients = incoming(Listener::Sentinel, listeners.sentinel);
        let (sentinel, sentinel_served) = serve_redis(for_sentinel, sentinel_clients, &replica, runtime);

        // The notifier needs the diagnosis, and the diagnosis includes the notifier's warnings. So the
        // notifier is opened before `ThisNode`, and started after it.
        let wall_ms: api::cluster::WallClock = Arc::new(host::wall_ms);
        let notifications = Notifications::open(config, &replica)?;
        let pauses = health.pauses.clone();
        let hazards = Hazards::watch(config, exchanges.clone());
        let local = Arc::new(ThisNode {
            hazards: hazards.clone(),
            notifications: notifications.clone(),
            controller: controller.clone(),
            keys: api_keys.clone(),
            exchanges: exchanges.clone(),
            inspector: Inspector::new(config.name(), exchanges.clone(), Some(replica.clone())),
            security: security.clone(),
            health,
            redis: redis.clone(),
            sentinel: sentinel.clone(),
            gate: gate.clone(),
            passwords: passwords.clone(),
            is_set_up: config.access.is_from_set_up(),
            exposure: config.exposure(),
            revoked_tokens: config.access.revoked_tokens.iter().cloned().collect(),
        });
        notifications.start(api::cluster::Cluster::new(replica.clone(), wall_ms.clone(), local.clone()));

        // gRPC over TCP passes the access gate.
        let grpc = Arc::new(Requests::default());
        let api = tokio::spawn(api::serve_guarded(
            api::Guards { gate: gate.clone(), client_memory: client_memory.clone(), requests: grpc.clone() },
            replica.clone(),
            wall_ms.clone(),
            local.clone(),
            incoming(Listener::Api, listeners.api).for_http(),
            until(stopped.clone()),
        ));

        // The Unix socket does not: only root and the node's own user can open it.
        let local_api = tokio::spawn(api::serve(
            replica.clone(),
            wall_ms.clone(),
            local.clone(),
            local_socket::open(&config.node.data),
            until(stopped.clone()),
        ));

        // This must precede the metrics, which take the list of all connection limits.
        let http_clients = incoming(Listener::Http, listeners.http).for_http();

        let cluster = api::cluster::Cluster::new(replica.clone(), wall_ms.clone(), local.clone());
        let metrics = Arc::new(Metrics {
            hazards: hazards.clone(),
            replica: replica.clone(),
            controller: controller.clone(),
            exchanges: exchanges.clone(),
            local: local.clone(),
            gate: gate.clone(),
            data: config.node.data.clone(),
            admissions,
            client_memory: client_memory.clone(),
            doors: RespMetrics { redis: redis.metrics(), sentinel: sentinel.metrics() },
            grpc,
            http: Arc::default(),
            steps,
            pauses,
            quorum: QuorumWatch::start(replica.clone(), until(stopped.clone())),
            notifier: notifications.notifier.clone(),
            problems: Problems::new(cluster, listeners.http_runtime.clone()),
        });
        let exporters = Exporters::start(config, &replica, metrics.clone())?;

        let http = listeners.http_runtime.spawn(http::serve(
            replica.clone(),
            services_of_http(api::Services::new(&gate, &replica, &wall_ms, local)),
            http::Options {
                metrics: metrics.http.clone(),
                metrics_text: Arc::new(move || metrics.text()),
                gate,
                client_memory,
                browser_hosts: config.browser_hosts(),
            },
            http_clients,
            until(stopped),
        ));

        Ok(Self {
            replica,
            controller,
            exchanges,
            api_keys,
            exporters,
            notifications,
            passwords,
            redis,
            sentinel,
            hazards,
            clients_served: vec![ended(api), ended(local_api), ended(http), redis_served, sentinel_served],
            peers_served: ended(peers),
            stop_clients,
            stop_peers,
        })
    }

    /// Applies the settings of a reloaded file that need no restart. A new API key is used as soon as the
    /// exchange has confirmed it.
    pub(crate) async fn reload(&self, config: &Config) -> Result<()> {
        self.notifications.reload(config);
        self.hazards.reload(config);

        // Reading keys and the machine's CAs must not delay Raft, which runs on this thread.
        let (exchanges, passwords) = (self.exchanges.clone(), self.passwords.clone());
        let reloaded = config.clone();
        let read_files = move || {
            if let Err(error) = passwords.reload(&reloaded) {
                tracing::error!(%error, "the passwords cannot be read; the old ones stay");
            }
            exchanges.reload(&reloaded)
        };
        let new_keys = spawn_blocking(read_files).await?;
        self.redis.end_withdrawn_logins();
        self.sentinel.end_withdrawn_logins();
        let new_keys = new_keys?;

        self.controller.add_accounts(self.exchanges.accounts());
        self.api_keys.offer(new_keys);
        Ok(())
    }

    /// Transfers leadership first, so that the new leader answers the pending requests. Then closes the
    /// listeners, each after its last answer, then Raft.
    pub(crate) async fn drain(self) {
        let stopping = async {
            tokio::join!(self.replica.drain(), self.notifications.stop());

            let _ = self.stop_clients.send(true);
            let clients_closed = async {
                tokio::join!(self.redis.drain(), self.sentinel.drain());
                join_all(self.clients_served).await;
            };

            // A client that keeps its connection open must not hold up the stop.
            let clients = async {
                if timeout(STOP_GRACE, clients_closed).await.is_err() {
                    tracing::warn!("closed connections that clients had left open");
                }
            };
            tokio::join!(clients, self.controller.finish());

            // Raft stops last: the answers to clients and the controller's last reports need it.
            self.replica.shutdown().await;
            let _ = self.stop_peers.send(true);
            let _ = timeout(STOP_GRACE, self.peers_served).await;
            self.exporters.finish();
        };

        match timeout(STOP_TIMEOUT, stopping).await {
            Ok(()) => tracing::info!("stopped"),
            Err(_) => {
                tracing::warn!(limit = ?STOP_TIMEOUT, "the planned stop timed out; the rest is abandoned")
            }
        }
    }
}

fn services_of_http(services: api::Services) -> http::Services {
    http::Services {
        leases: Arc::new(services.leases),
        orders: Arc::new(services.orders),
        config: Arc::new(services.config),
        accounts: Arc::new(services.accounts),
        access: Arc::new(services.access),
        cluster: Arc::new(services.cluster),
        backups: Arc::new(services.backups),
        venues: Arc::new(services.venues),
    }
}

/// Waits for the end of a server, whatever its result: a drain cannot fix a failure.
fn ended<T: Send + 'static>(task: tokio::task::JoinHandle<T>) -> BoxFuture<'static, ()> {
    Box::pin(async move { drop(task.await) })
}

/// Returns the options of the Redis listener and of the Sentinel listener.
fn redis_options(
    config: &Config,
    passwords: NodePasswords,
    limits: ConnectionLimits,
    gate: Gate,
    client_memory: &Budget,
) -> [redis::Options; 2] {
    // Redis reports a run id of 40 hexadecimal digits, new at each start.
    let run_id = format!("{:040x}", rand::random::<u128>());
    let keys = redis::Options {
        passwords: passwords.redis,
        gate: gate.clone(),
        client_memory: client_memory.clone(),
        allow_flush: config.redis.allow_flush,
        connections_max: limits.of(Listener::Redis),
        notify_keyspace_events: config.redis.notify_keyspace_events.clone(),
        port: port(config, Listener::Redis),
        run_id: run_id.clone(),
        ..redis::Options::default()
    };
    let sentinel = redis::Options {
        purpose: redis::Purpose::Sentinel { master: config.sentinel.master.clone() },
        passwords: passwords.sentinel,
        logins: Some(gate),
        client_memory: client_memory.clone(),
        connections_max: limits.of(Listener::Sentinel),
        port: port(config, Listener::Sentinel),
        run_id,
        ..redis::Options::default()
    };
    [keys, sentinel]
}

/// Returns the advertised port, which clients can ask for.
fn port(config: &Config, listener: Listener) -> u16 {
    let address = config.advertise(listener);
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    port.unwrap_or_else(|| listener.default_port())
}

/// Serves a listener of the Redis protocol on `runtime`. Returns the server, and a future for its end.
fn serve_redis(
    options: redis::Options,
    incoming: Incoming,
    replica: &Replica,
    runtime: &Handle,
) -> (redis::Server<Replica>, BoxFuture<'static, ()>) {
    let blocking_runtime = runtime.clone();
    let started = std::time::Instant::now();
    let environment = redis::Environment {
        wall_ms: Arc::new(host::wall_ms),
        spawn: Arc::new(|task| drop(tokio::spawn(task))),
        spawn_blocking: Arc::new(move |work| drop(blocking_runtime.spawn_blocking(work))),
        clock: Arc::new(host::thread_time),
        monotonic: Arc::new(move || started.elapsed()),
        sleep: Arc::new(|time| Box::pin(tokio::time::sleep(time))),
        process: Arc::new(process_usage),
    };

    let server = redis::Server::new(replica.clone(), environment, options);
    let serving = server.clone();
    let served = async move { serving.serve(incoming.for_redis()).await };
    (server, ended(runtime.spawn(served)))
}

/// Waits until the stop signal is set.
async fn until(mut stopped: watch::Receiver<bool>) {
    // A dropped sender means that the process is exiting anyway.
    let _ = stopped.wait_for(|stopped| *stopped).await;
}
