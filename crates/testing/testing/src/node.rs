//! A replica in memory. Its consensus is real; its disk, clock, random numbers and connections are simulated.
//!
//! The worlds of the `api` and `http` tests start their nodes here. The random numbers depend only on the
//! node's id.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use consensus::environment::{BoxFuture, Clock, Connect, Random, Socket, Spawn};
use consensus::{Environment, Member, Options, Replica, Start, Timeouts};
use domain::{FeatureLevel, NodeId};
use store::{FaultyDisk, HistoryIndex, WalOptions, Writer};

/// Constant value of the nodes' wall clock.
pub const WALL_MS: i64 = 1_790_000_000_000;

/// Timeout for a node to reach a state.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Clock of a node. The test can skip time.
#[derive(Clone, Debug)]
pub struct TestClock {
    since: Instant,
    skipped_ns: Arc<AtomicU64>,
}

impl Default for TestClock {
    fn default() -> Self {
        Self { since: Instant::now(), skipped_ns: Arc::default() }
    }
}

impl TestClock {
    /// Advances the log's clock.
    pub fn skip(&self, time: Duration) {
        self.skipped_ns.fetch_add(time.as_nanos() as u64, Relaxed);
    }
}

impl Clock for TestClock {
    fn monotonic_ns(&self) -> u64 {
        self.since.elapsed().as_nanos() as u64 + self.skipped_ns.load(Relaxed)
    }

    fn wall_ns(&self) -> i64 {
        WALL_MS * 1_000_000
    }
}

/// Repeatable random numbers: a counter whose step is odd, so that no number comes twice.
pub(crate) struct Counting(pub(crate) AtomicU64);

impl Random for Counting {
    fn u64(&self) -> u64 {
        self.0.fetch_add(0x9E37_79B9_7F4A_7C15, Relaxed)
    }
}

struct Tasks;

impl Spawn for Tasks {
    fn task(&self, _: &'static str, task: BoxFuture<'static, ()>) {
        tokio::spawn(task);
    }

    fn blocking(&self, _: &'static str, work: Box<dyn FnOnce() + Send>) {
        tokio::task::spawn_blocking(work);
    }

    fn log_writer(&self, writer: Writer) {
        std::thread::spawn(move || writer.run());
    }
}

/// Connections of a node that has no peers.
#[derive(Debug)]
pub struct NoPeers;

impl Connect for NoPeers {
    fn connect(&self, _: NodeId, _: String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
    }
}

/// Returns the node with this id as the cluster knows it.
pub fn member(id: u64) -> Member {
    Member {
        id: NodeId(id),
        name: format!("node{id}"),
        peer: format!("peer{id}"),
        api: format!("api{id}"),
        redis: format!("redis{id}"),
        sentinel: format!("sentinel{id}"),
        http: format!("http{id}"),
        voter: true,
    }
}

/// Starts a node that does not belong to a cluster yet.
pub async fn start(
    id: u64,
    disk: &FaultyDisk,
    clock: TestClock,
    connect: Arc<dyn Connect>,
    index: Box<dyn HistoryIndex>,
    newest_level: FeatureLevel,
) -> Replica {
    // Each node counts from its own start, so that the nodes draw different numbers.
    let environment = Environment {
        clock: Arc::new(clock),
        random: Arc::new(Counting(AtomicU64::new(id << 32))),
        connect,
        spawn: Arc::new(Tasks),
        crash: Arc::new(|reason| eprintln!("a node must stop: {reason}")),
    };
    let options = Options {
        timeouts: Timeouts::LAN,
        snapshot_entries: 10_000,
        snapshot_bytes: 64 * 1024 * 1024,
        memory_limit_bytes: usize::MAX,
        newest_level,
        first_users: consensus::FirstUsers::default(),
        is_exposed: false,
        leads_last: false,
        version: "0.0.0-test".into(),
        pid: 4711,
    };
    let wal = WalOptions {
        segment_bytes: 4 * 1024 * 1024,
        reserve_bytes: 8 * 1024 * 1024,
        ..WalOptions::default()
    };
    let start = Start {
        node: NodeId(id),
        contact: member(id).contact(),
        disk: disk.mount(),
        wal,
        state_store: None,
        history_index: Some(index),
        options,
        environment,
    };
    Replica::start(start).await.expect("a new node starts")
}

/// Waits until a node is the active leader, and returns its id.
pub async fn wait_for_active(replica: &Replica) -> NodeId {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Ok(reading) = replica.read().await
            && let Some(active) = reading.active()
        {
            return active;
        }
        assert!(Instant::now() < deadline, "no node became active: {:?}", replica.status());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
