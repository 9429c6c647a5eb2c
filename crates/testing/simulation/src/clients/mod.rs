//! Load of a simulation: clients of both protocols, each with one call at a time, and the record of their
//! answers.
//!
//! Half of the clients use gRPC, half Redis. A gRPC call without an answer is repeated under the same id for
//! up to 20 s; a Redis call is not, and its outcome is then unknown. `run` starts the clients, moves them
//! from phase to phase and hands their record to the checkers.

mod dialect;
mod grpc;
mod lease;
mod orders;
mod pubsub;
mod redis;
mod resp;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hasher;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use turmoil::Sim;

pub(crate) use self::orders::RESOLVED_WITHIN;
use self::orders::SpotLoad;
pub(crate) use self::orders::futures::FINISHED_WITHIN;
use self::orders::futures::FuturesLoad;
pub(crate) use self::orders::protection::ProtectionLoad;
use self::pubsub::PubSubClients;
use crate::clock::now_ns;
use crate::judge::messages::MessageRecord;
use crate::judge::orders::{self as judged, Record};
use crate::judge::{Call, History, Operation, Outcome, Reply, futures};
use crate::nodes::{Place, host};
use crate::pace::Pace;
use crate::plan::Plan;

pub(crate) const HOST: &str = "clients";

/// Timeout of a call. After it the client does not know the outcome.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);

/// Time during which a call is repeated under its id. Nodes accept it for 30 s after the first attempt, and
/// the last attempt needs time too.
const REPEAT_WITHIN_NS: u64 = 20_000_000_000;

/// Pause of a client after a refusal or without a connection.
const PAUSE: Duration = Duration::from_millis(100);

/// Number of clients that only read, one of each protocol. A client that writes is soon stuck at a leader
/// without a majority, and would not see that this leader still answers reads.
const READERS: u32 = 2;

/// Factor by which readers call more often than other clients, so that reads overlap.
const READERS_ARE_FASTER: u32 = 4;

/// Maximum pause of a reader after a slow read.
const READER_PAUSE_MAX: Duration = Duration::from_millis(300);

/// Mean number of reads before a reader moves to the next node.
const READS_AT_A_NODE: u32 = 20;

/// Number of acknowledged operations after which the load counts as flowing again.
const FLOWING: u64 = 50;

/// Mask that derives the random numbers of traders from the seed.
const TRADING_SEED: u64 = 0x0dde_5eed;

/// Phase of the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Wait,
    Load,
    /// Every client reads each key once more and ends.
    LastLook,
}

/// All clients.
pub(crate) struct Clients {
    shared: Arc<Shared>,
    pubsub: PubSubClients,
    load: Option<Arc<SpotLoad>>,
    futures: Option<Arc<FuturesLoad>>,
    protected: Option<Arc<ProtectionLoad>>,
    phase: watch::Sender<Phase>,
    /// Number of acknowledged operations when the faults ended.
    acknowledged_before: AtomicU64,
}

struct Shared {
    plan: Arc<Plan>,
    pace: Pace,
    hosts: Mutex<Vec<(u64, String)>>,
    operations: Mutex<Vec<Operation>>,
    acknowledged: AtomicU64,
    /// Highest serial in any answer.
    shown_serial: AtomicU64,
    /// Number of clients that have not finished. All trading counts as one.
    working: AtomicUsize,
}

/// Kind of key. Its name says which clients touch it.
#[derive(Clone, Debug)]
enum Family {
    /// Leases over gRPC alone: every answer has a serial.
    Lease,
    /// Leases that Redis clients also read and take.
    Mixed,
    /// Values over Redis.
    Value,
    /// Counters over Redis.
    Count,
}

impl Family {
    fn key(&self, number: u32) -> String {
        match self {
            Self::Lease => format!("lease-{number}"),
            Self::Mixed => format!("mixed-{number}"),
            Self::Value => format!("value-{number}"),
            Self::Count => format!("count-{number}"),
        }
    }
}

/// Client that calls one node after another.
struct Client {
    shared: Arc<Shared>,
    id: u32,
    random: StdRng,
    /// Position in the list of hosts of the node that is called next.
    at: usize,
    /// Number of the last value, which makes each value unique.
    count: u64,
    /// Tokens that were granted to the client, by key.
    tokens: BTreeMap<String, u64>,
}

/// Protocol that carries calls to a node.
trait Protocol {
    async fn call(&mut self, host: &str, id: [u8; 16], key: &str, call: &Call) -> Answered;

    /// Drops the connection: an answer that may still arrive there is of no use.
    fn disconnect(&mut self);

    /// Whether an unanswered call may be repeated under its id.
    fn repeats(&self) -> bool;
}

enum Answered {
    Returned(Outcome),
    Refused,
    /// Possibly executed; the connection is of no more use.
    Unknown,
    /// Not connected; nothing was sent.
    Unreachable,
}

impl Clients {
    pub(crate) fn start(plan: &Arc<Plan>, sim: &mut Sim<'static>, random: &mut StdRng) -> Self {
        let trades = plan.trading.is_some() || plan.futures.is_some();
        let working = (plan.clients + READERS) as usize + usize::from(trades);
        let shared = Arc::new(Shared {
            plan: plan.clone(),
            pace: Pace::default(),
            hosts: Mutex::default(),
            operations: Mutex::default(),
            acknowledged: AtomicU64::new(0),
            shown_serial: AtomicU64::new(0),
            working: AtomicUsize::new(working),
        });
        let (phase, phases) = watch::channel(Phase::Wait);

        let client = |id| Client::new(shared.clone(), id, StdRng::seed_from_u64(random.random()));
        let all: Vec<Client> = (1..=plan.clients + READERS).map(client).collect();
        let loaded = Arc::default();

        let pubsub = PubSubClients::new(shared.clone());
        let pubsub_clients = pubsub.clone();
        let pubsub_random = StdRng::seed_from_u64(random.random());

        let load = plan.trading.map(|trading| SpotLoad::new(trading, shared.clone()));
        // Traders have random numbers of their own, so that trading does not change those of other clients.
        let trade = trade(load.clone(), phases.clone(), StdRng::seed_from_u64(plan.seed ^ TRADING_SEED));
        let futures = plan.futures.map(|futures| FuturesLoad::new(futures, shared.clone()));
        let trade_futures = trade_futures(shared.clone(), futures.clone(), phases.clone());

        // In a run that tests protection, its load replaces all other.
        let protected = plan.protection.clone().map(|plan| ProtectionLoad::new(plan, shared.clone()));
        let only_load = protected.clone().map(|load| (load, StdRng::seed_from_u64(plan.seed ^ TRADING_SEED)));

        // One host for all clients: each host costs time at every step, and no fault affects this one.
        sim.client(HOST, async move {
            if let Some((load, random)) = only_load {
                Box::pin(load.work(random)).await;
                return Ok(());
            }

            let work = all.into_iter().map(async |client| match client.id % 2 {
                0 => client.work(phases.clone(), redis::Redis::new(Arc::clone(&loaded))).await,
                _ => client.work(phases.clone(), lease::Leases::default()).await,
            });
            tokio::join!(
                join_all(work),
                pubsub_clients.work(phases.clone(), pubsub_random),
                trade,
                trade_futures
            );
            Ok(())
        });
        Self { shared, pubsub, load, futures, protected, phase, acknowledged_before: AtomicU64::new(0) }
    }

    /// Sets the nodes that clients are configured with.
    pub(crate) fn set_nodes(&self, places: &[Place]) {
        let mut hosts = self.shared.hosts.lock();
        if !hosts.iter().map(|(place, _)| place).eq(places) {
            *hosts = places.iter().map(|place| (*place, host(*place))).collect();
        }
    }

    pub(crate) fn protection_load(&self) -> Option<Arc<ProtectionLoad>> {
        self.protected.clone()
    }

    pub(crate) fn pace(&self) -> &Pace {
        &self.shared.pace
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    pub(crate) fn announce_power_cut(&self) {
        self.load.iter().for_each(|load| load.power_cut.notify_one());
        self.futures.iter().for_each(|load| load.power_cut.notify_one());
    }

    /// Lets a trader repeat the keys of the previous day. [`Clients::are_done`] is false until it has
    /// finished.
    pub(crate) fn announce_next_day(&self) {
        if let Some(load) = &self.load {
            self.shared.working.fetch_add(1, Ordering::Relaxed);
            load.next_day.notify_one();
        }
    }

    /// Starts the count for [`Clients::is_flowing`].
    pub(crate) fn mark(&self) {
        let acknowledged = self.shared.acknowledged.load(Ordering::Relaxed);
        self.acknowledged_before.store(acknowledged, Ordering::Relaxed);
    }

    /// Whether clients are answered again.
    pub(crate) fn is_flowing(&self) -> bool {
        let before = self.acknowledged_before.load(Ordering::Relaxed);
        self.shared.acknowledged.load(Ordering::Relaxed) >= before + FLOWING
    }

    pub(crate) fn shown_serial(&self) -> u64 {
        self.shared.shown_serial.load(Ordering::Relaxed)
    }

    pub(crate) fn are_done(&self) -> bool {
        self.shared.working.load(Ordering::Relaxed) == 0
    }

    /// Returns the published and received messages.
    pub(crate) fn talk(&self) -> MessageRecord {
        self.pubsub.talk()
    }

    /// Returns the record of orders and the desk's configuration, in runs with trading.
    pub(crate) fn orders(&self) -> Option<(Record, judged::DeskConfiguration)> {
        self.load.as_ref().map(|load| (load.record(), load.terms()))
    }

    /// Returns the record of the futures account, in runs that have one.
    pub(crate) fn futures(&self) -> Option<futures::Record> {
        self.futures.as_ref().map(|load| load.record())
    }

    /// Returns all calls and answers.
    pub(crate) fn history(&self) -> History {
        History { operations: self.shared.operations.lock().clone() }
    }
}

/// Runs the Spot load, if there is one. If a next day is announced, it then repeats old keys.
async fn trade(load: Option<Arc<SpotLoad>>, phases: watch::Receiver<Phase>, mut random: StdRng) {
    if let Some(load) = load {
        load.clone().work(phases, StdRng::from_rng(&mut random)).await;
        load.leave();

        load.next_day.notified().await;
        orders::old_keys::repeat(&load, random).await;
        load.leave();
    }
}

async fn trade_futures(shared: Arc<Shared>, load: Option<Arc<FuturesLoad>>, phases: watch::Receiver<Phase>) {
    if let Some(load) = load {
        load.work(phases, StdRng::seed_from_u64(shared.plan.seed ^ TRADING_SEED)).await;
        shared.working.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns a digest of everything that was recorded: equal for equal runs.
pub(crate) fn trace(recorded: &impl Debug) -> u64 {
    let mut hasher = std::hash::DefaultHasher::new();
    hasher.write(format!("{recorded:?}").as_bytes());
    hasher.finish()
}

impl Client {
    fn new(shared: Arc<Shared>, id: u32, random: StdRng) -> Self {
        Self { shared, id, random, at: id as usize, count: 0, tokens: BTreeMap::new() }
    }

    /// Makes calls while the load runs. At the end it reads every key, and retries each read until it is
    /// answered.
    async fn work(mut self, mut phases: watch::Receiver<Phase>, mut protocol: impl Protocol + Calls) {
        loop {
            let phase = *phases.borrow_and_update();
            match phase {
                Phase::Wait => drop(phases.changed().await),
                Phase::Load => {
                    // The readers have the highest ids.
                    let reads_only = self.id > self.shared.plan.clients;
                    let (key, call) =
                        if reads_only { self.next_read(&protocol) } else { protocol.next(&mut self) };
                    let invoked_ns = now_ns();
                    self.perform(&mut protocol, key, call).await;

                    let waited = Duration::from_nanos(now_ns() - invoked_ns);
                    let mean_pause =
                        if reads_only { self.pause_of_reader(waited) } else { self.shared.plan.pause };
                    let mean_pause_us = mean_pause.as_micros() as u64;
                    let pause = Duration::from_micros(self.random.random_range(0..=2 * mean_pause_us));
                    self.shared.pace.pause(pause).await;
                }
                Phase::LastLook => {
                    for (key, call) in protocol.last(&self.shared.plan) {
                        while !self.perform(&mut protocol, key.clone(), call.clone()).await {}
                    }
                    self.shared.working.fetch_sub(1, Ordering::Relaxed);
                    return;
                }
            }
        }
    }

    /// Returns the mean pause of a reader that has `waited` for its last read. At a slow node the readers get
    /// their answers together. Without longer pauses they would stay in step, and no read would arrive late
    /// in the round of another.
    fn pause_of_reader(&self, waited: Duration) -> Duration {
        let usual = self.shared.plan.pause / READERS_ARE_FASTER;
        usual.max(waited.min(READER_PAUSE_MAX) / 2)
    }

    /// Returns the next call of a client that only reads.
    fn next_read(&mut self, protocol: &impl Calls) -> (String, Call) {
        if self.random.random_ratio(1, READS_AT_A_NODE) {
            self.at += 1;
        }
        let all = protocol.last(&self.shared.plan);
        all.choose(&mut self.random).expect("there are keys").clone()
    }

    /// Makes a call and records it. Returns false if it was not answered. A call that reached no node is not
    /// recorded.
    async fn perform(&mut self, protocol: &mut (impl Protocol + Calls), key: String, call: Call) -> bool {
        let invoked_ns = now_ns();
        let id = self.random.random();
        let mut may_have_run = false;

        // Once an attempt may have run, a refusal of a later one proves nothing: only an answer settles the
        // call.
        let outcome = loop {
            let (_, host) = self.node();
            let answered = timeout(ANSWER_WITHIN, protocol.call(&host, id, &key, &call)).await;
            match answered.unwrap_or(Answered::Unknown) {
                Answered::Returned(outcome) => break outcome,
                Answered::Unknown => may_have_run = true,
                Answered::Refused if !may_have_run => break Outcome::Refused { at_ns: now_ns() },
                Answered::Unreachable if !may_have_run => {
                    self.move_on().await;
                    return false;
                }
                Answered::Refused | Answered::Unreachable => {}
            }

            protocol.disconnect();
            if !protocol.repeats() || now_ns() - invoked_ns > REPEAT_WITHIN_NS {
                break Outcome::Unknown;
            }
            self.move_on().await;
        };

        if let Outcome::Returned { serial: Some(serial), .. } = outcome {
            self.shared.shown_serial.fetch_max(serial, Ordering::Relaxed);
        }

        let (node, _) = self.node();
        let operation = Operation { client: self.id, node, key, call, invoked_ns, outcome };
        let is_answered = operation.reply().is_some();
        if is_answered {
            self.shared.acknowledged.fetch_add(1, Ordering::Relaxed);
            protocol.learn(&mut self.tokens, &operation);
        }
        tracing::debug!(?operation, "answered");
        self.shared.operations.lock().push(operation);

        if !is_answered {
            self.move_on().await;
        }
        is_answered
    }

    fn node(&self) -> (u64, String) {
        let hosts = self.shared.hosts.lock();
        hosts[self.at % hosts.len()].clone()
    }

    /// Changes to a random node, and pauses.
    async fn move_on(&mut self) {
        self.at = self.random.random_range(0..1 << 16);
        sleep(PAUSE).await;
    }

    fn key(&mut self, families: &[Family]) -> (Family, String) {
        let family = families.choose(&mut self.random).expect("it is not empty").clone();
        let key = family.key(self.random.random_range(1..=self.shared.plan.keys));
        (family, key)
    }

    /// Returns a value that no client has written before.
    fn fresh(&mut self) -> String {
        self.count += 1;
        self.latest()
    }

    /// Returns the last value that the client wrote or tried to write.
    fn latest(&self) -> String {
        let padding = ".".repeat(self.shared.plan.value_bytes);
        format!("c{}-{}{padding}", self.id, self.count)
    }
}

/// Choice of calls for the clients of a protocol.
trait Calls {
    fn next(&self, client: &mut Client) -> (String, Call);

    /// Returns one read of every key.
    fn last(&self, plan: &Plan) -> Vec<(String, Call)>;

    /// Remembers the token if the operation was a grant.
    fn learn(&self, tokens: &mut BTreeMap<String, u64>, operation: &Operation);
}

/// Returns an answer that arrives now. `place` is the reply's serial, its log index, and whether it was
/// repeated.
fn returned(reply: Reply, place: Option<(u64, u64, bool)>) -> Answered {
    let (serial, index, repeated) = match place {
        Some((serial, index, repeated)) => (Some(serial), Some(index), repeated),
        None => (None, None, false),
    };
    Answered::Returned(Outcome::Returned { at_ns: now_ns(), reply, serial, index, repeated })
}
