//! Nodes of a simulated cluster: real ones, each on its own turmoil host, with a simulated disk, clock and
//! random number generator.
//!
//! `nemesis` kills, stops and restarts them; `run` reads their replicas. A node that ends by itself leaves
//! the cause as [`ExitReason`], and its host stays empty until the nemesis has recorded it.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use consensus::environment::{Accepted, BoxFuture, Clock, Random, Spawn};
use consensus::{Change, Contact, Environment, Member, Options, Replica, Restoration, Start, Timeouts};
use domain::Audit;
use domain::elections::{ElectionAction, ElectionChange};
use domain::{Action, Digest, FeatureLevel, Image, LeaseName, NodeId};
use futures_util::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use store::{MemoryIndex, WalOptions};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use turmoil::Sim;
use turmoil::net::{TcpListener, TcpStream};

use crate::clock::NodeClock;
use crate::disk::{Directory, SyncTime};
use crate::firewall::Firewall;
use crate::gateway::{self, Trap};
use crate::plan::Plan;
use crate::plan::protection::Disturbance;
use crate::{coverage, recording};

pub(crate) const API_PORT: u16 = 7101;
const PEER_PORT: u16 = 7102;
pub(crate) const REDIS_PORT: u16 = 7179;

/// Time that a stopping node gives the connections of others to close, as in the real binary.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// Timeouts of a run that lasts minutes. Heartbeats would otherwise take most of its CPU time.
const SLOW_TIMEOUTS: Timeouts = Timeouts::from_ms(400, 1600, 3200);

/// Free space below which a disk is low, in a run in which that happens. Half of it holds two segments.
pub(crate) const RESERVE_BYTES: u64 = 16 << 20;

/// Maximum number of pending operator requests at a node.
const REQUESTS_PENDING_MAX: usize = 16;

/// Number of a host. For initial members it is also the node id; a node that was added later has another id.
pub(crate) type Place = u64;

/// A node across all its restarts.
pub(crate) struct Node {
    pub(crate) place: Place,
    /// Node id: set at once for initial members, and at admission for others.
    id: OnceLock<NodeId>,
    pub(crate) clock: NodeClock,
    pub(crate) directory: Directory,
    pub(crate) sync_time: Arc<SyncTime>,
    pub(crate) firewall: Arc<Firewall>,
    pub(crate) trap: Arc<Trap>,
    pub(crate) plan: Arc<Plan>,
    random: Mutex<StdRng>,
    process: Mutex<NodeProcess>,
}

/// State of the running process.
#[derive(Default)]
struct NodeProcess {
    replica: Option<Replica>,
    requests: Option<mpsc::Sender<NodeRequest>>,
    end: Option<ExitReason>,
}

/// Reason why a process ended by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ExitReason {
    /// The node stopped on request.
    Stopped,
    /// The node ended itself because of a failure.
    Crashed(String),
    /// The node refused to start with the data on its disk.
    Refused(String),
}

/// Request of an operator to one node.
pub(crate) enum NodeRequest {
    Restore(Box<Backup>),
    Found(Vec<Member>),
    Change(Change),
    /// Declares these keys as elections.
    Declare(Vec<String>),
    /// Proposes a command that no service of the node would.
    Propose(Box<Action>),
    /// Drains the node and stops it.
    Stop,
}

/// State of a cluster, with the group that is to be initialised from it.
pub(crate) struct Backup {
    pub(crate) restoration: Restoration,
    pub(crate) image: Image,
    pub(crate) digest: Digest,
}

impl Node {
    /// Returns an initial member, or a spare node that has not been admitted yet.
    pub(crate) fn new(place: Place, plan: &Arc<Plan>, random: &mut StdRng) -> Arc<Self> {
        use rand::RngExt;
        let drift = random.random_range(-plan.drift_ppm_max..=plan.drift_ppm_max);
        let sync_time = Arc::new(SyncTime::default());
        sync_time.set(plan.sync_time);
        let id = OnceLock::new();
        if place <= plan.nodes {
            id.get_or_init(|| NodeId(place));
        }
        Arc::new(Self {
            place,
            id,
            clock: NodeClock::new(drift, random.random_range(0..1 << 50)),
            directory: Directory::new(random.random()),
            sync_time,
            firewall: Arc::default(),
            trap: Arc::default(),
            plan: plan.clone(),
            random: Mutex::new(StdRng::seed_from_u64(random.random())),
            process: Mutex::default(),
        })
    }

    pub(crate) fn host(&self) -> String {
        host(self.place)
    }

    pub(crate) fn id(&self) -> Option<NodeId> {
        self.id.get().copied()
    }

    /// Adds a host for the node and starts it.
    pub(crate) fn install(self: &Arc<Self>, sim: &mut Sim<'_>) {
        let node = self.clone();
        sim.host(self.host(), move || node.clone().live());
    }

    /// Sets the id under which the cluster has admitted the node.
    pub(crate) fn admit(&self, id: NodeId) {
        self.id.get_or_init(|| id);
    }

    pub(crate) fn replica(&self) -> Option<Replica> {
        self.process.lock().replica.clone()
    }

    pub(crate) fn end(&self) -> Option<ExitReason> {
        self.process.lock().end.clone()
    }

    /// Sends a request to the node. Returns false if it is not running or its queue is full.
    pub(crate) fn order(&self, request: NodeRequest) -> bool {
        self.process.lock().requests.as_ref().is_some_and(|requests| requests.try_send(request).is_ok())
    }

    /// Forgets the process after it was killed.
    pub(crate) fn bury(&self) {
        *self.process.lock() = NodeProcess::default();
    }

    /// Runs the process from start to end. Its host then stays empty until it is killed.
    pub(crate) async fn live(self: Arc<Self>) -> turmoil::Result {
        let id = self.id().expect("only admitted nodes are installed");
        let (requests, received) = mpsc::channel(REQUESTS_PENDING_MAX);
        *self.process.lock() = NodeProcess { replica: None, requests: Some(requests), end: None };

        let end = match self.serve(id, received).await {
            Ok(()) => ExitReason::Stopped,
            Err(error) => ExitReason::Refused(format!("{error:#}")),
        };
        {
            let mut process = self.process.lock();
            tracing::info!(node = %id, ?end, "a node has ended");
            process.replica = None;
            process.end.get_or_insert(end);
        }
        std::future::pending().await
    }

    /// Starts the replica and its listeners, executes operator requests, and shuts down on
    /// [`NodeRequest::Stop`].
    async fn serve(
        self: &Arc<Self>,
        id: NodeId,
        mut requests: mpsc::Receiver<NodeRequest>,
    ) -> anyhow::Result<()> {
        let peers = listen(PEER_PORT).await?;
        let api = listen(API_PORT).await?;
        let clients = listen(REDIS_PORT).await?;

        let replica = Replica::start(self.start(id)).await?;
        self.process.lock().replica = Some(replica.clone());
        if self.plan.protection.is_none() {
            tokio::spawn(coverage::count_commands(replica.clone()));
        }
        if pinned_logs::is_recording() {
            tokio::spawn(recording::record_log(replica.clone()));
        }
        let spawn = Arc::new(Tasks(self.sync_time.clone()));
        let controller = self.plan.has_gateway().then(|| gateway::control(self, &replica, spawn));

        // The peer listener has its own stop signal, because it must outlive the listeners for clients.
        let (stop, stopped) = watch::channel(false);
        let (stop_peers, peers_stopped) = watch::channel(false);
        let peers = tokio::spawn({
            let replica = replica.clone();
            async move { replica.serve_peers(accept(peers).map(into_accepted), until(peers_stopped)).await }
        });

        let wall_ms: api::cluster::WallClock = Arc::new({
            let node = self.clone();
            move || node.clock.wall_ms()
        });
        let incoming = accept(api).map(into_accepted);
        let local = Arc::new({
            let controller = controller.clone();
            move || controller.as_ref().map(gateway::facts).unwrap_or_default()
        });
        let api = tokio::spawn(api::serve(replica.clone(), wall_ms.clone(), local, incoming, until(stopped)));

        let redis = redis::Server::new(
            replica.clone(),
            redis::Environment {
                wall_ms,
                spawn: Arc::new(|task| drop(tokio::spawn(task))),
                spawn_blocking: Arc::new(|work| work()),
                // A script is limited by its steps: time stands still while it runs.
                clock: Arc::new(|| Duration::ZERO),
                monotonic: Arc::new(|| Duration::ZERO),
                sleep: Arc::new(|time| Box::pin(tokio::time::sleep(time))),
                process: Arc::new(|| None),
            },
            redis::Options { allow_flush: false, port: REDIS_PORT, ..redis::Options::default() },
        );
        let redis_served = tokio::spawn({
            let redis = redis.clone();
            async move { redis.serve(accept(clients).map(into_redis_accepted)).await }
        });

        while let Some(request) = requests.recv().await {
            match request {
                NodeRequest::Found(members) => {
                    if let Err(error) = replica.init(&members).await {
                        tracing::info!(%error, "cannot found the cluster");
                    }
                }
                NodeRequest::Declare(names) => {
                    let declare = |name: &String| {
                        let name = LeaseName::new(name).expect("the name of a key");
                        let change = ElectionChange::Add { counter: None };
                        let audit = audit(self.clock.wall_ms());
                        Action::Election(Box::new(ElectionAction { name, change, audit }))
                    };
                    replica.propose(names.iter().map(declare).collect()).await;
                }
                NodeRequest::Propose(action) => {
                    let replica = replica.clone();
                    tokio::spawn(async move { replica.propose(vec![*action]).await });
                }
                NodeRequest::Restore(backup) => {
                    replica.restore(backup.restoration, backup.image, backup.digest).await?;
                }
                NodeRequest::Change(change) => {
                    let replica = replica.clone();
                    let audit = audit(self.clock.wall_ms());
                    tokio::spawn(async move {
                        let changed = replica.change(change.clone(), audit).await;
                        tracing::info!(?change, ?changed, "membership change ended");
                    });
                }
                NodeRequest::Stop => break,
            }
        }

        // Clients first: their last requests still need the replica and its peers.
        replica.drain().await;
        let _ = stop.send(true);
        let listeners = async {
            if let Some(controller) = controller {
                controller.finish().await;
            }
            redis.drain().await;
            let _ = redis_served.await;
            let _ = api.await;
        };
        // A peer that is cut off never closes its side.
        let _ = timeout(STOP_GRACE, listeners).await;

        replica.shutdown().await;
        let _ = stop_peers.send(true);
        let _ = timeout(STOP_GRACE, peers).await;
        Ok(())
    }

    /// Returns the settings and the simulated environment with which the replica starts.
    fn start(self: &Arc<Self>, id: NodeId) -> Start {
        let plan = &self.plan;
        let crash = {
            let node = self.clone();
            move |reason: &str| {
                tracing::info!(node = %id, reason, "a node ends itself");
                node.process.lock().end.get_or_insert(ExitReason::Crashed(reason.to_owned()));
                // The process is gone and must not write any more. If the cause was a power cut, the disk
                // comes back later.
                if !node.directory.disk.has_lost_power() {
                    node.directory.disk.kill();
                }
            }
        };
        let can_run_low = plan.protection.as_ref().is_some_and(|plan| plan.has(Disturbance::DiskLow));
        Start {
            node: id,
            contact: contact(self.place),
            disk: self.directory.disk.mount(),
            wal: WalOptions {
                segment_bytes: 4 << 20,
                retain_bytes: plan.retain_bytes,
                reserve_bytes: if can_run_low { RESERVE_BYTES } else { 0 },
                ..WalOptions::default()
            },
            state_store: Some(Box::new(self.directory.state.clone())),
            // Rebuilt at every start, as after a crash that lost it.
            history_index: Some(Box::<MemoryIndex>::default()),
            options: Options {
                timeouts: if plan.protection.is_some() { SLOW_TIMEOUTS } else { Timeouts::LAN },
                snapshot_entries: plan.snapshot_entries,
                snapshot_bytes: 1 << 20,
                memory_limit_bytes: usize::MAX,
                version: "simulation".into(),
                newest_level: plan
                    .protection
                    .as_ref()
                    .map_or(FeatureLevel::NEWEST, |plan| FeatureLevel(plan.level)),
                first_users: consensus::FirstUsers::default(),
                is_exposed: false,
                leads_last: false,
                pid: 0,
            },
            environment: Environment {
                clock: Arc::new(NodeEnvironment(self.clone())),
                random: Arc::new(NodeEnvironment(self.clone())),
                connect: self.firewall.clone(),
                spawn: Arc::new(Tasks(self.sync_time.clone())),
                crash: Arc::new(crash),
            },
        }
    }
}

/// Clock and random numbers of a node.
struct NodeEnvironment(Arc<Node>);

impl Clock for NodeEnvironment {
    fn monotonic_ns(&self) -> u64 {
        self.0.clock.monotonic_ns()
    }

    fn wall_ns(&self) -> i64 {
        self.0.clock.wall_ns()
    }
}

impl Random for NodeEnvironment {
    fn u64(&self) -> u64 {
        self.0.random.lock().next_u64()
    }
}

/// Runs all tasks on the one thread of the host. Work that blocks a real node takes simulated time here.
struct Tasks(Arc<SyncTime>);

impl Spawn for Tasks {
    fn task(&self, _name: &'static str, task: BoxFuture<'static, ()>) {
        tokio::spawn(task);
    }

    fn blocking(&self, _name: &'static str, work: Box<dyn FnOnce() + Send>) {
        let sync_time = self.0.clone();
        tokio::spawn(async move {
            sync_time.wait().await;
            work();
        });
    }

    fn log_writer(&self, writer: store::Writer) {
        let sync_time = self.0.clone();
        tokio::spawn(writer.run_async(move || {
            let sync_time = sync_time.clone();
            async move { sync_time.wait().await }
        }));
    }
}

pub(crate) async fn listen(port: u16) -> io::Result<TcpListener> {
    TcpListener::bind((IpAddr::V4(Ipv4Addr::UNSPECIFIED), port)).await
}

pub(crate) fn accept(listener: TcpListener) -> impl Stream<Item = io::Result<TcpStream>> + Send + Unpin {
    Box::pin(stream::unfold(listener, async |listener| {
        let accepted = listener.accept().await.map(|(socket, _)| socket);
        Some((accepted, listener))
    }))
}

fn into_accepted(socket: io::Result<TcpStream>) -> io::Result<Accepted> {
    Ok(socket?.into())
}

fn into_redis_accepted(socket: io::Result<TcpStream>) -> io::Result<redis::Accepted<TcpStream>> {
    let stream = socket?;
    let peer = stream.peer_addr()?;
    let local = stream.local_addr()?;
    // With `None` the server would reject the client, as it does at its connection limit.
    let requested = Some(Default::default());
    Ok(redis::Accepted { peer, local, identity: None, stream, requested })
}

async fn until(mut stopped: watch::Receiver<bool>) {
    // A dropped sender means that the host is ending anyway.
    let _ = stopped.wait_for(|stopped| *stopped).await;
}

pub(crate) fn host(place: Place) -> String {
    format!("node{place}")
}

/// Returns the place of a host name, the inverse of [`host`]; `None` if it is not a node's.
pub(crate) fn place(host: &str) -> Option<Place> {
    host.strip_prefix("node")?.parse().ok()
}

pub(crate) fn contact(place: Place) -> Contact {
    let at = |port: u16| format!("{}:{port}", host(place));
    Contact {
        name: host(place),
        peer: at(PEER_PORT),
        api: at(API_PORT),
        redis: at(REDIS_PORT),
        sentinel: at(26379),
        http: at(7180),
    }
}

pub(crate) fn founder(place: Place) -> Member {
    // `true`: it is a voter.
    contact(place).member(NodeId(place), true)
}

pub(crate) fn audit(wall_ms: i64) -> Audit {
    let text = |text: &str| text.to_owned();
    Audit {
        wall_ms,
        actor: text("simulation"),
        action: text("change"),
        subject: text(""),
        reason: text("fault"),
    }
}
