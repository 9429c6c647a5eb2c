//! State that all Redis connections of one node share: options, metrics, script cache, subscriptions, clock.
//!
//! The listener for keys and the Sentinel each have one. Connections and command handlers use it for every
//! request.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use domain::Serial;
use parking_lot::{Mutex, MutexGuard};

use crate::clients::Clients;
use crate::command::{self, Table};
use crate::conflict_locks::ConflictLocks;
use crate::group::GroupStatus;
use crate::limits::{PING_PROOF_AGE_MAX, PING_PROOF_OVERDUE};
use crate::metrics::Metrics;
use crate::options::{Options, Purpose};
use crate::pubsub::hub::{Hub, Listen};
use crate::pubsub::notify::Notify;
use crate::redlock::Redlock;
use crate::refused_writes::RefusedWrite;
use crate::reply::Reply;
use crate::script::Cache;
use crate::sentinel::{self, QuorumProbe};
use crate::server::{Environment, ProcessUsage, Sleep, Spawn};
use crate::worker_pool::WorkerPools;

/// Wall clock in milliseconds since 1970, for people and audit. No decision depends on it.
pub type WallClock = Arc<dyn Fn() -> i64 + Send + Sync>;

pub(crate) struct Node {
    pub(crate) options: Options,
    pub(crate) commands: Table,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clients: Arc<Clients>,
    scripts: Mutex<Cache>,
    /// Checks that a new script compiles.
    pub(crate) compiler: Mutex<lua::Engine>,
    /// Threads that run scripts and transactions.
    pub(crate) lanes: WorkerPools,
    /// Locks at which writers queue after a conflict.
    pub(crate) turns: ConflictLocks,
    /// Number of seeds that were handed out.
    seeds: AtomicU64,
    pub(crate) wall_ms: WallClock,
    pub(crate) started_ms: i64,
    pub(crate) hub: Arc<Hub>,
    /// Time of the last successful quorum probe; used only by a Sentinel.
    pub(crate) vigil: QuorumProbe,
    /// Monotonic time from which a `PING` has waited for a quorum round.
    proof_awaited_since: Mutex<Option<Duration>>,
    /// The first quorum round after the start has not ended, so the state can be old.
    pub(crate) is_catching_up: AtomicBool,
    pub(crate) monotonic: lua::Clock,
    pub(crate) sleep: Sleep,
    pub(crate) spawn: Spawn,
    pub(crate) process: Arc<dyn Fn() -> Option<ProcessUsage> + Send + Sync>,
    pub(crate) redlock: Redlock,
    group_status: Box<dyn Fn() -> GroupStatus + Send + Sync>,
    is_cut_off: Box<dyn Fn() -> bool + Send + Sync>,
    quorum_age: Box<dyn Fn() -> Option<Duration> + Send + Sync>,
    scripts_flushed: Box<dyn Fn() -> Serial + Send + Sync>,
}

/// Queries to the Raft group that answer without waiting.
pub(crate) struct GroupQueries {
    pub(crate) group_status: Box<dyn Fn() -> GroupStatus + Send + Sync>,
    pub(crate) is_cut_off: Box<dyn Fn() -> bool + Send + Sync>,
    pub(crate) quorum_age: Box<dyn Fn() -> Option<Duration> + Send + Sync>,
    pub(crate) listen: Listen,
    pub(crate) scripts_flushed: Box<dyn Fn() -> Serial + Send + Sync>,
}

impl Node {
    pub(crate) fn new(options: Options, environment: &Environment, queries: GroupQueries) -> Self {
        let GroupQueries { group_status, is_cut_off, quorum_age, listen, scripts_flushed } = queries;
        let commands = match options.purpose {
            Purpose::Keys => command::COMMANDS,
            Purpose::Sentinel { .. } => sentinel::COMMANDS,
        };
        let metrics = Arc::new(Metrics::new(commands));
        // Invalid letters were already refused when the configuration file was read.
        let notify = Notify::parse(&options.notify_keyspace_events).unwrap_or_default();

        let Environment { wall_ms, spawn, spawn_blocking, clock, monotonic, sleep, process } = environment;
        Self {
            hub: Arc::new(Hub::new(notify, listen, metrics.clone(), options.gate.clone())),
            clients: Arc::new(Clients::new(commands, options.client_memory.clone())),
            options,
            commands,
            metrics,
            scripts: Mutex::default(),
            compiler: Mutex::new(lua::Engine::new(clock.clone(), lua::Limits::default())),
            lanes: WorkerPools::new(spawn_blocking, clock),
            turns: ConflictLocks::default(),
            seeds: AtomicU64::new(0),
            started_ms: wall_ms(),
            wall_ms: wall_ms.clone(),
            vigil: QuorumProbe::new(monotonic()),
            proof_awaited_since: Mutex::default(),
            is_catching_up: AtomicBool::new(false),
            monotonic: monotonic.clone(),
            sleep: sleep.clone(),
            spawn: spawn.clone(),
            process: process.clone(),
            redlock: Redlock::default(),
            group_status,
            is_cut_off,
            quorum_age,
            scripts_flushed,
        }
    }

    /// Returns this node's local view of the group, without a quorum round.
    pub(crate) fn group_status(&self) -> GroupStatus {
        (self.group_status)()
    }

    /// Whether this is the listener for keys, and its node is cut off. A Sentinel still answers then.
    pub(crate) fn refuses_keys(&self) -> bool {
        self.options.purpose == Purpose::Keys && (self.is_cut_off)()
    }

    /// Whether this is the listener for keys, and its node may have lost its quorum without knowing it yet.
    pub(crate) fn needs_proof(&self) -> bool {
        self.options.purpose == Purpose::Keys
            && (self.quorum_age)().is_none_or(|age| age > PING_PROOF_AGE_MAX)
    }

    pub(crate) fn has_had_quorum(&self) -> bool {
        (self.quorum_age)().is_some()
    }

    /// Notes a `PING`, and returns whether an earlier one has waited so long that this one need not.
    pub(crate) fn is_proof_overdue(&self) -> bool {
        let now = (self.monotonic)();
        let mut since = self.proof_awaited_since.lock();
        let waited = since.map(|since| now.saturating_sub(since)).filter(|waited| {
            *waited < PING_PROOF_OVERDUE.end && (self.quorum_age)().is_none_or(|age| age > *waited)
        });
        if waited.is_none() {
            *since = self.needs_proof().then_some(now);
        }
        waited.is_some_and(|waited| PING_PROOF_OVERDUE.contains(&waited))
    }

    /// Counts a reply to a client. `place` is the index of the command in the table; `None` if it is unknown
    /// or was only queued.
    pub(crate) fn count(&self, client: SocketAddr, place: Option<usize>, reply: &Reply) {
        self.metrics.count(place, reply);
        if let Some(place) = place
            && let Some(refused) = RefusedWrite::of_reply(self.commands.0[place].name, reply)
        {
            refused.record(self, client);
        }
    }

    /// Returns the script cache, cleared of everything older than the last flush that was applied on this
    /// node.
    pub(crate) fn scripts(&self) -> MutexGuard<'_, Cache> {
        let mut scripts = self.scripts.lock();
        scripts.flushed_at((self.scripts_flushed)());
        scripts
    }

    /// Returns a new seed for each script and each command that draws, so that no two draw the same values,
    /// such as tokens.
    pub(crate) fn seed(&self) -> u32 {
        let mut hasher = DefaultHasher::new();
        (&self.options.run_id, self.seeds.fetch_add(1, Ordering::Relaxed)).hash(&mut hasher);
        (hasher.finish() >> 32) as u32
    }

    pub(crate) fn now_ms(&self) -> i64 {
        (self.wall_ms)()
    }
}
