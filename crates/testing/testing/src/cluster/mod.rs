//! Test cluster: several nodes in one task, under paused time. Disks are in memory, connections can be cut,
//! and time moves only when nothing else can run.

mod environment;
mod network;
mod state_store;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use consensus::environment::Spawn;
use consensus::{Environment, Member, Options, Replica, Start, StoppedNode, Timeouts};
use domain::{Action, Answer, Audit, FeatureLevel, Key, NodeId, Outcome};
use parking_lot::Mutex;
use store::{FaultyDisk, MemoryIndex, StateStore, WalOptions};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;

use self::environment::{Paused, Stuck, Tasks};
use self::network::{Cable, Wires};
pub use self::state_store::Kept;
use crate::node::Counting;
pub use crate::node::member;

pub struct Node {
    pub replica: Replica,
    tasks: Arc<Mutex<JoinSet<()>>>,
    alive: Arc<AtomicBool>,
    stop: oneshot::Sender<()>,
    stopped: oneshot::Receiver<()>,
}

pub struct Cluster {
    wires: Arc<Wires>,
    pub disks: BTreeMap<u64, FaultyDisk>,
    stores: BTreeMap<u64, Kept>,
    pub nodes: BTreeMap<u64, Node>,
    origin: Instant,
    /// Nanoseconds by which the wall clock of each node is fast.
    clocks: Mutex<BTreeMap<u64, Arc<AtomicI64>>>,
    /// Nanoseconds that the monotonic clocks of all nodes have skipped.
    skipped_ns: Arc<AtomicU64>,
    random: Arc<Counting>,
    stuck: Arc<Mutex<Stuck>>,
    pub timeouts: Timeouts,
    pub snapshot_entries: u64,
    pub snapshot_bytes: u64,
    pub retain_bytes: u64,
    pub reserve_bytes: u64,
    /// Memory of the nodes that have a limit.
    pub memory_limits: BTreeMap<u64, usize>,
    /// Newest feature levels that nodes report, unless it is the newest of this build.
    pub levels: BTreeMap<u64, FeatureLevel>,
    /// Whether nodes get a state store.
    pub keeps_state: bool,
    /// First users of the nodes that start from now on.
    pub first_users: consensus::FirstUsers,
}

pub fn key(name: &str) -> Key {
    Key::new(0, name.as_bytes())
}

/// Returns a client's id with the fingerprint of a request.
pub fn client_request(id: u8, request: &str) -> consensus::ClientRequest {
    consensus::ClientRequest { id: [id; 16], fingerprint: domain::Fingerprint::of(request.as_bytes()) }
}

pub fn audit() -> Audit {
    let text = |text: &str| text.to_owned();
    Audit { wall_ms: 0, actor: text("test"), action: text("test"), subject: text(""), reason: text("") }
}

impl Default for Cluster {
    fn default() -> Self {
        Self::new()
    }
}

impl Cluster {
    /// Returns an initialised cluster of `founders` nodes, once it has a leader.
    pub async fn founded(founders: u64) -> Self {
        let mut cluster = Self::new();
        cluster.found(founders).await;
        cluster
    }

    /// Initialises the group as [`Cluster::founded`] does, after the limits of the cluster were set.
    pub async fn found(&mut self, founders: u64) {
        for id in 1..=founders {
            self.start(id).await;
        }
        let members: Vec<Member> = (1..=founders).map(member).collect();
        self.nodes[&1].replica.init(&members).await.expect("founded");
        self.leader().await;
    }

    pub fn new() -> Self {
        Self {
            wires: Arc::default(),
            disks: BTreeMap::new(),
            stores: BTreeMap::new(),
            nodes: BTreeMap::new(),
            origin: Instant::now(),
            clocks: Mutex::default(),
            skipped_ns: Arc::default(),
            random: Arc::new(Counting(AtomicU64::new(1))),
            stuck: Arc::default(),
            timeouts: Timeouts::LAN,
            snapshot_entries: 50_000,
            snapshot_bytes: 64 << 20,
            retain_bytes: 64 << 20,
            reserve_bytes: 0,
            memory_limits: BTreeMap::new(),
            levels: BTreeMap::new(),
            keeps_state: true,
            first_users: consensus::FirstUsers::default(),
        }
    }

    /// Sets the network's latency, and the timeouts that fit it.
    pub fn spread(&mut self, round_trip: Duration) {
        *self.wires.latency.lock() = round_trip / 2;
        self.timeouts = Timeouts::wan(round_trip);
    }

    /// Starts a node on its disk, which is empty the first time.
    pub async fn start(&mut self, id: u64) {
        self.start_at(id, id).await;
    }

    /// Starts a node at the addresses of `member(address)`.
    pub async fn start_at(&mut self, id: u64, address: u64) {
        let disk = self.disks.entry(id).or_insert_with(|| FaultyDisk::new(id)).mount();
        let tasks: Arc<Mutex<JoinSet<()>>> = Arc::default();
        // Once this is false, the node can open no connection.
        let alive = Arc::new(AtomicBool::new(true));
        let environment = self.environment(id, &tasks, &alive);
        let wal = self.log_options();
        let options = Options {
            timeouts: self.timeouts,
            snapshot_entries: self.snapshot_entries,
            snapshot_bytes: self.snapshot_bytes,
            memory_limit_bytes: self.memory_limits.get(&id).copied().unwrap_or(usize::MAX),
            version: "test".into(),
            newest_level: self.levels.get(&id).copied().unwrap_or(FeatureLevel::NEWEST),
            pid: 0,
            first_users: self.first_users.clone(),
            is_exposed: false,
            leads_last: false,
        };

        let contact = member(address).contact();
        let store = self.store(id);
        let state_store = self.keeps_state.then(|| Box::new(store) as Box<dyn StateStore>);
        let history_index = Some(Box::<MemoryIndex>::default() as _);
        let start =
            Start { node: NodeId(id), contact, disk, wal, state_store, history_index, options, environment };
        let replica = Replica::start(start).await.expect("started");

        // The node accepts its peers until `Cluster::stop` signals it, or its tasks are aborted.
        let (sockets, incoming) = mpsc::channel(64);
        self.wires.listeners.lock().insert(format!("peer{address}"), (id, sockets));
        let server = replica.clone();
        let (stop, stopping) = oneshot::channel::<()>();
        let (done, stopped) = oneshot::channel();
        tasks.lock().spawn(async move {
            let stop = async { stopping.await.unwrap_or(()) };
            let served = server.serve_peers(ReceiverStream::new(incoming), stop).await;
            served.expect("peers are served");
            let _ = done.send(());
        });

        self.nodes.insert(id, Node { replica, tasks, alive, stop, stopped });
    }

    fn environment(&self, id: u64, tasks: &Arc<Mutex<JoinSet<()>>>, alive: &Arc<AtomicBool>) -> Environment {
        Environment {
            clock: Arc::new(Paused {
                since: self.origin,
                fast_ns: self.fast_ns(id),
                skipped_ns: self.skipped_ns.clone(),
            }),
            random: self.random.clone(),
            connect: Arc::new(Cable { from: id, alive: alive.clone(), wires: self.wires.clone() }),
            spawn: Arc::new(Tasks { running: tasks.clone(), stuck: self.stuck.clone() }),
            crash: Arc::new(move |why| panic!("node {id} crashed: {why}")),
        }
    }

    /// Returns the offset of a node's wall clock. It differs for each node, and outlives a restart.
    fn fast_ns(&self, id: u64) -> Arc<AtomicI64> {
        let skew = || Arc::new(AtomicI64::new(1_234_567_890 * id as i64));
        self.clocks.lock().entry(id).or_insert_with(skew).clone()
    }

    /// Sets the wall clock of a node forward or back.
    pub fn step_clock(&self, id: u64, days: i64) {
        self.fast_ns(id).fetch_add(days * 86_400_000_000_000, Ordering::Relaxed);
    }

    /// Lets log time pass at once. Timers and wall clocks do not notice it.
    pub fn skip_log_time(&self, time: Duration) {
        self.skipped_ns.fetch_add(time.as_nanos() as u64, Ordering::Relaxed);
    }

    /// Lets time pass at once on all clocks. Timers do not notice it.
    pub fn skip_time(&self, time: Duration) {
        self.skip_log_time(time);
        for fast_ns in self.clocks.lock().values() {
            fast_ns.fetch_add(time.as_nanos() as i64, Ordering::Relaxed);
        }
    }

    fn log_options(&self) -> WalOptions {
        WalOptions {
            segment_bytes: 4 << 20,
            retain_bytes: self.retain_bytes,
            reserve_bytes: self.reserve_bytes,
            ..WalOptions::default()
        }
    }

    /// Makes a stopped node a cluster of its own, as `tenure recover` does.
    pub async fn recover(&self, id: u64) -> Result<[u8; 16], Box<dyn Error>> {
        let tasks = Arc::default();
        let alive = Arc::new(AtomicBool::new(false));
        let environment = self.environment(id, &tasks, &alive);
        let audit = Audit { wall_ms: environment.clock.wall_ms(), ..audit() };
        let stopped = StoppedNode::open(self.disks[&id].mount(), self.log_options(), environment)?;
        Ok(stopped.recover(member(id).contact(), audit).await?)
    }

    /// Stores the new address of another member at a stopped node, as `tenure member update --config` does.
    pub fn tell_moved(&self, id: u64, moved: u64, address: u64) {
        let tasks = Arc::default();
        let alive = Arc::new(AtomicBool::new(false));
        let environment = self.environment(id, &tasks, &alive);
        let stopped = StoppedNode::open(self.disks[&id].mount(), self.log_options(), environment);
        // `true`: it is a voter.
        let member = member(address).contact().member(NodeId(moved), true);
        stopped.expect("it can be read").move_member(&member).expect("noted");
    }

    /// Stops a node as SIGTERM does.
    pub async fn stop(&mut self, id: u64) {
        let node = self.nodes.remove(&id).expect("it runs");
        node.replica.drain().await;
        node.replica.shutdown().await;
        let _ = node.stop.send(());
        node.stopped.await.expect("peers are served to the end");
        node.alive.store(false, Ordering::Relaxed);
        self.wires.unplug(id);
        node.tasks.lock().abort_all();
    }

    /// Makes blocking work of this name hang at every node; `None`: new work completes again.
    pub fn hold_up(&self, name: Option<&'static str>) {
        self.stuck.lock().name = name;
    }

    /// Stalls the disks of all nodes from now on, for this long.
    pub fn stall_disks(&self, length: Duration) {
        self.stuck.lock().syncs_until = Some(Instant::now() + length);
    }

    /// Kills a node as `kill -9` does. Whatever its kernel had not synced is still there.
    pub async fn kill(&mut self, id: u64) {
        let node = self.nodes.remove(&id).expect("it runs");
        node.alive.store(false, Ordering::Relaxed);
        self.wires.unplug(id);
        self.disks[&id].kill();
        node.tasks.lock().abort_all();

        // openraft's tasks are not among the node's, so it must end them. The disk no longer answers.
        let _ = timeout(Duration::from_secs(5), node.replica.halt()).await;
    }

    /// Kills a node and starts it again before its old connections break.
    pub async fn restart_unseen(&mut self, id: u64) {
        self.isolate(id);

        // `kill` breaks the connections that it finds, so they are taken out until the node runs again.
        let old = std::mem::take(&mut *self.wires.pumps.lock());
        self.kill(id).await;
        self.start(id).await;
        self.wires.pumps.lock().extend(old);

        for other in self.nodes.keys() {
            self.break_connections(id, *other);
        }
        self.heal();
    }

    /// Replaces the disk of a node with an empty one.
    pub fn wipe(&mut self, id: u64) {
        self.disks.insert(id, FaultyDisk::new(id));
        self.stores.remove(&id);
    }

    /// Returns the state store of a node, which is empty the first time.
    pub fn store(&mut self, id: u64) -> Kept {
        self.stores.entry(id).or_default().clone()
    }

    /// Replaces the state store of a node with an empty one.
    pub fn forget(&mut self, id: u64) {
        self.stores.remove(&id);
    }

    pub fn replace_store(&mut self, id: u64, store: Kept) {
        self.stores.insert(id, store);
    }

    /// Cuts a node off from every other, both ways.
    pub fn isolate(&self, id: u64) {
        let others: Vec<u64> = self.disks.keys().copied().filter(|other| *other != id).collect();
        self.wires
            .cut
            .send_modify(|cut| cut.extend(others.iter().flat_map(|other| [(id, *other), (*other, id)])));
    }

    /// Holds back what `from` sends to `to` until [`Cluster::heal`] or [`Cluster::release`].
    pub fn hold(&self, from: u64, to: u64) {
        self.wires.cut.send_modify(|cut| {
            cut.insert((from, to));
        });
    }

    pub fn release(&self, from: u64, to: u64) {
        self.wires.cut.send_modify(|cut| {
            cut.remove(&(from, to));
        });
    }

    /// Breaks the open connections between two nodes and loses the bytes on their way. The nodes may open new
    /// ones.
    pub fn break_connections(&self, a: u64, b: u64) {
        self.wires.pumps.lock().retain(|(from, to, pump)| {
            let concerned = [(a, b), (b, a)].contains(&(*from, *to));
            if concerned {
                pump.abort();
            }
            !concerned
        });
    }

    /// Refuses new connections to a node. Open ones stay.
    pub fn refuse_connections(&self, to: u64) {
        self.wires.listeners.lock().retain(|_, (at, _)| *at != to);
    }

    /// Ends every cut: the bytes that were held back are delivered.
    pub fn heal(&self) {
        self.wires.cut.send_modify(BTreeSet::clear);
    }

    /// Returns a spawner of tasks that end with the node.
    pub fn spawner(&self, id: u64) -> Arc<dyn Spawn> {
        Arc::new(Tasks { running: self.nodes[&id].tasks.clone(), stuck: self.stuck.clone() })
    }

    pub fn replica(&self, id: u64) -> &Replica {
        &self.nodes[&id].replica
    }

    /// Waits for a leader that a quorum round confirms, and returns it.
    pub async fn leader(&self) -> u64 {
        self.leader_among(&self.nodes.keys().copied().collect::<Vec<_>>()).await
    }

    /// Asks only these nodes for the active leader, and returns it. It need not be one of them.
    pub async fn leader_among(&self, ids: &[u64]) -> u64 {
        let proven = async {
            loop {
                for id in ids {
                    if let Ok(reading) = self.replica(*id).read().await
                        && reading.active().is_some()
                    {
                        return reading.leader.0;
                    }
                }
                // A group of one answers at once, and time stands still while anything can run.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(Duration::from_secs(30), proven).await.expect("a leader within 30 s")
    }

    pub async fn propose(&self, at: u64, action: Action) -> Outcome {
        let mut results = self.replica(at).propose(vec![action]).await;
        results.pop().expect("one result").expect("an outcome")
    }

    pub async fn increment(&self, at: u64, name: &str) -> i64 {
        match self.propose(at, Action::Increment { key: key(name), by: 1 }).await.answer {
            Answer::Integer(value) => value,
            answer => panic!("{answer:?}"),
        }
    }

    /// Waits until every node has applied the same entries and has the same digest.
    pub async fn agree(&self) {
        let agreed = async {
            loop {
                let states: BTreeSet<_> = self
                    .nodes
                    .values()
                    .map(|node| (node.replica.status().applied, node.replica.local().digest()))
                    .collect();
                if states.len() == 1 {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_secs(60), agreed).await.expect("equal digests within 60 s");
    }
}
