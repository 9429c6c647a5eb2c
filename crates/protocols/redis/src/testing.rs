//! Test double of the Raft group: a real `domain::State` in memory, a clock that the test moves, and failures
//! on request.
//!
//! The unit tests of the crate `redis` use it: [`Model`] under a whole server, [`Bench`] for single requests
//! without a connection. A wrong use panics and fails the test.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use consensus::{EventBatch, SubscriberCounter};
use domain::{
    Action, Answer, Command, Expiry, Interest, Key, LogTime, NodeId, Position, Serial, SetCondition, Stamp,
    State, WallClockOffset,
};
use futures_util::FutureExt;
use futures_util::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::clients::Entered;
use crate::codec::encode::encode;
use crate::codec::inline;
use crate::error::Failure;
use crate::group::{Addresses, Group, GroupStatus, StateReader};
use crate::node::{GroupQueries, Node};
use crate::options::Options;
use crate::plan::{Plan, View};
use crate::pubsub::Name;
use crate::reply::Reply;
use crate::sentinel::quorum_probe;
use crate::server::{Environment, ProcessUsage};
use crate::session::{Planned, Session};

/// Wall-clock time of the leader at the start of every test.
pub(crate) const WALL_MS: i64 = 1_790_000_000_000;

/// How far the wall clock of the serving node is ahead of the leader's.
const CLOCK_AHEAD_MS: i64 = 2_345;

thread_local! {
    /// Number of times that the test on this thread has read [`PROCESS`].
    pub(crate) static PROCESS_READS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

const PROCESS: ProcessUsage = ProcessUsage {
    resident_bytes: 1536,
    resident_bytes_max: 3 << 20,
    machine_memory_bytes: 8 << 30,
    user_cpu: Duration::from_millis(1500),
    system_cpu: Duration::from_millis(250),
};

/// The group's state, and the leader that this node knows.
#[derive(Clone)]
pub(crate) struct Model(Arc<Mutex<Inner>>, watch::Sender<Option<NodeId>>);

impl Default for Model {
    fn default() -> Self {
        Self(Arc::default(), watch::Sender::new(Some(NodeId(2))))
    }
}

#[derive(Default)]
struct Inner {
    state: State,
    index: u64,
    now_ms: u64,
    failure: Option<Failure>,
    is_unproven: bool,
    unfounded: bool,
    without_sentinels: bool,
    /// An action of another client before each of the next proposals, and how many times.
    interference: Option<(usize, Action)>,
    /// Sizes of the proposals, and number of quorum rounds.
    proposals: Vec<usize>,
    rounds: usize,
    heard: EventBatch,
    arrived: Arc<Notify>,
    applied: watch::Sender<u64>,
}

impl Model {
    /// Makes the group fail from now on. The known leader stays: a real node that is cut off keeps believing
    /// in it.
    pub(crate) fn fail(&self, failure: Option<Failure>) {
        self.0.lock().failure = failure;
    }

    /// Makes the last quorum round of this node an old one.
    pub(crate) fn forget_proof(&self) {
        self.0.lock().is_unproven = true;
    }

    /// Makes this node belong to no group.
    pub(crate) fn unfound(&self) {
        self.0.lock().unfounded = true;
    }

    /// Removes the Sentinel addresses of all members.
    pub(crate) fn forget_sentinels(&self) {
        self.0.lock().without_sentinels = true;
    }

    /// Changes the leader; `None` if none is known.
    pub(crate) fn lead(&self, node: Option<NodeId>) {
        self.1.send_replace(node);
    }

    pub(crate) fn proposals(&self) -> Vec<usize> {
        self.0.lock().proposals.clone()
    }

    pub(crate) fn rounds(&self) -> usize {
        self.0.lock().rounds
    }

    /// Applies an action of another client just before each of the next `times` proposals.
    pub(crate) fn interfere(&self, times: usize, action: Action) {
        self.0.lock().interference = Some((times, action));
    }

    /// Moves the clock and expires keys, like a tick of the leader.
    pub(crate) fn advance(&self, ms: u64) {
        self.0.lock().now_ms += ms;
        self.apply(Action::Tick);
    }

    /// Applies an action as a log entry of its own, even while the group fails.
    pub(crate) fn apply(&self, mut action: Action) -> Answer {
        let inner = &mut *self.0.lock();
        inner.index += 1;
        action.resolve_wall_clock(WALL_MS + i64::try_from(inner.now_ms).unwrap());
        let stamp = Some(Stamp { term: 3, time: LogTime::from_ms(inner.now_ms) });
        let at = Position { index: inner.index, offset: 0, term: 3, stamp };
        let answer = inner.state.apply(at, Command::harmless(action)).answer;

        let events = inner.state.take_events();
        inner.applied.send_replace(inner.index);
        if !events.is_empty() {
            inner.heard.entries.push((inner.index, events));
            inner.arrived.notify_one();
        }
        answer
    }

    /// Loses events, as when a snapshot replaces entries that were not applied yet.
    pub(crate) fn lose(&self) {
        let inner = &mut *self.0.lock();
        inner.heard = EventBatch { lost: true, entries: Vec::new() };
        inner.arrived.notify_one();
    }

    fn hear_now(&self) -> EventBatch {
        std::mem::take(&mut self.0.lock().heard)
    }

    /// Proposes without yielding: applies the interference, then fails or applies the actions.
    pub(crate) fn propose_now(&self, actions: Vec<Action>) -> Vec<Result<Answer, Failure>> {
        self.0.lock().proposals.push(actions.len());
        let interference = self.0.lock().interference.take();
        if let Some((times @ 1.., action)) = interference {
            self.apply(action.clone());
            self.interfere(times - 1, action);
        }

        // Like the real group, a low disk refuses single actions. A low feature level refuses a whole
        // proposal, but only if one of its actions is a cause.
        let failure = self.0.lock().failure;
        match failure {
            Some(Failure::DiskLow) => {
                let run = |action: Action| {
                    let passes =
                        self.0
                            .lock()
                            .state
                            .passes_shortage(&action, domain::Shortage::Disk, &|_| domain::Room::ForExits);
                    if passes { Ok(self.apply(action)) } else { Err(Failure::DiskLow) }
                };
                return actions.into_iter().map(run).collect();
            }
            Some(failure) => return actions.iter().map(|_| Err(failure)).collect(),
            None => {}
        }
        actions.into_iter().map(|action| Ok(self.apply(action))).collect()
    }
}

impl Group for Model {
    type Reading = Self;

    async fn propose(&self, actions: Vec<Action>) -> Vec<Result<Answer, Failure>> {
        tokio::task::yield_now().await;
        self.propose_now(actions)
    }

    async fn read(&self) -> Result<Self, Failure> {
        tokio::task::yield_now().await;
        let mut inner = self.0.lock();
        inner.rounds += 1;
        match inner.failure {
            Some(failure @ (Failure::NoQuorum | Failure::OutOfService)) => Err(failure),
            _ => Ok(self.clone()),
        }
    }

    fn listen(&self, interest: Interest) -> u64 {
        let inner = &mut *self.0.lock();
        inner.state.listen(interest);
        inner.index
    }

    async fn hear(&self) -> EventBatch {
        let arrived = self.0.lock().arrived.clone();
        loop {
            let heard = self.hear_now();
            if heard != EventBatch::default() {
                return heard;
            }
            arrived.notified().await;
        }
    }

    fn scripts_flushed(&self) -> Serial {
        self.0.lock().state.scripts().flushed()
    }

    async fn count_elsewhere(&self, _: u32, names: &[Name]) -> Vec<u64> {
        vec![0; names.len()]
    }

    fn answer_counts(&self, _: SubscriberCounter) {}

    fn group_status(&self) -> GroupStatus {
        let inner = self.0.lock();
        let at = |id: u64| {
            let sentinel = if inner.without_sentinels { String::new() } else { format!("10.0.0.{id}:26379") };
            (NodeId(id), Addresses { redis: format!("10.0.0.{id}:6379"), sentinel })
        };
        GroupStatus {
            node: NodeId(1),
            cluster_id: (!inner.unfounded).then_some([0xab; 16]),
            serves: inner.failure != Some(Failure::OutOfService),
            role: "follower",
            leader: *self.1.borrow(),
            term: 3,
            voters: 3,
            addresses: [1, 2, 3].map(at).into(),
        }
    }

    fn is_cut_off(&self) -> bool {
        self.0.lock().failure == Some(Failure::OutOfService)
    }

    fn quorum_age(&self) -> Option<Duration> {
        (!self.0.lock().is_unproven).then_some(Duration::ZERO)
    }

    fn applied(&self) -> BoxStream<'static, ()> {
        let applied = stream::unfold(self.0.lock().applied.subscribe(), |mut applied| async {
            applied.changed().await.ok()?;
            Some(((), applied))
        });
        applied.boxed()
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        let changes = stream::unfold(self.1.subscribe(), |mut leader| async {
            leader.changed().await.ok()?;
            Some(((), leader))
        });
        changes.boxed()
    }
}

impl StateReader for Model {
    fn look<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> T {
        let inner = self.0.lock();
        let clock = LogTime::from_ms(inner.now_ms);
        let wall_zero = WallClockOffset::from_ns(WALL_MS * 1_000_000);
        let (state, leader) = (&inner.state, NodeId(2));
        let (scripts, active) = (state.scripts(), Some(leader));
        look(&View { state, scripts, clock, wall_zero, leader, term: 3, active })
    }
}

/// Runs a future to its end. The model never makes it wait for long.
fn finish<T>(work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        if let Some(done) = (&mut work).now_or_never() {
            break done;
        }
    }
}

pub(crate) fn set(key: &[u8], value: &[u8]) -> Action {
    let (key, value) = (Key::new(0, key), value.into());
    Action::Set { key, value, condition: SetCondition::Always, expiry: Expiry::Never, previous: false }
}

/// Escapes bytes, but keeps quotes readable.
fn readable(out: &[u8]) -> String {
    out.escape_ascii().to_string().replace("\\'", "'").replace("\\\"", "\"")
}

/// A session on the model, without a connection.
pub(crate) struct Bench {
    pub(crate) model: Model,
    pub(crate) node: Arc<Node>,
    pub(crate) session: Session,
    _entered: Entered,
}

impl Bench {
    /// Creates a bench on which scripts have no time limit.
    pub(crate) fn new(options: Options) -> Self {
        Self::with_clock(options, Arc::new(|| Duration::ZERO))
    }

    pub(crate) fn with_clock(options: Options, clock: lua::Clock) -> Self {
        let model = Model::default();
        let group_status = model.clone();
        let wall = model.clone();
        let monotonic = model.clone();
        let environment = Environment {
            wall_ms: Arc::new(move || {
                WALL_MS + CLOCK_AHEAD_MS + i64::try_from(wall.0.lock().now_ms).unwrap()
            }),
            spawn: Arc::new(drop),
            spawn_blocking: Arc::new(|work| work()),
            clock,
            monotonic: Arc::new(move || Duration::from_millis(monotonic.0.lock().now_ms)),
            sleep: Arc::new(|_| futures_util::future::ready(()).boxed()),
            process: Arc::new(|| {
                PROCESS_READS.set(PROCESS_READS.get() + 1);
                Some(PROCESS)
            }),
        };
        let listening = model.clone();
        let flushing = model.clone();
        let cut_off = model.clone();
        let proving = model.clone();
        let queries = GroupQueries {
            group_status: Box::new(move || group_status.group_status()),
            is_cut_off: Box::new(move || cut_off.is_cut_off()),
            quorum_age: Box::new(move || proving.quorum_age()),
            listen: Box::new(move |interest| listening.listen(interest)),
            scripts_flushed: Box::new(move || flushing.scripts_flushed()),
        };
        let node = Arc::new(Node::new(options, &environment, queries));
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 50_000));
        let local = SocketAddr::from((Ipv4Addr::LOCALHOST, 6379));
        let entered = node.clients.enter(address, local, node.now_ms());
        let session = Session::new(entered.client.clone(), &node);
        Self { model, node, session, _entered: entered }
    }

    pub(crate) fn plan(&mut self, request: Vec<Bytes>) -> Planned {
        self.session.plan(&self.node, request)
    }

    /// Returns the reply to a request, as the bytes that a client would get.
    pub(crate) fn call(&mut self, request: Vec<Bytes>) -> String {
        let mut planned = self.plan(request);
        // As in a connection, a request with a password is planned again after its verification.
        if let Plan::Login(verification) = planned.plan {
            self.session.verdict = Some(finish(verification.finish()));
            let again = self.session.unverified.take().expect("the request is planned again");
            planned = self.plan(again);
        }

        let Planned { plan, command, protocol, silent, .. } = planned;
        let reply = self.reply(plan);
        self.node.count(self.session.client.address, command, &reply);
        let mut out = BytesMut::new();
        if !silent || matches!(reply, Reply::Several(_)) {
            encode(&reply, protocol, &mut out);
        }
        readable(&out)
    }

    /// Returns the reply of a plan that was made without a request.
    pub(crate) fn answer(&mut self, plan: Plan) -> String {
        let mut out = BytesMut::new();
        encode(&self.reply(plan), self.session.protocol, &mut out);
        readable(&out)
    }

    /// Executes a plan alone, without a batch.
    fn reply(&mut self, plan: Plan) -> Reply {
        match plan {
            Plan::Local(reply) => reply,
            Plan::Write { actions, reply } => reply(self.model.propose_now(actions)),
            Plan::Read(on_view) => {
                let failure = self.model.0.lock().failure;
                match failure {
                    Some(failure) => on_view(Err(failure)),
                    None => self.model.look(|view| on_view(Ok(view))),
                }
            }
            Plan::BlockingPop(pop) => finish(pop.execute(&self.model, &self.node)),
            Plan::Edit(edit) => finish(edit.execute(&self.model, &self.node)),
            Plan::Login(_) => unreachable!("a verified login has a reply"),
            Plan::Subscription { ask, .. } => ask(&mut self.node.hub.lock()),
            Plan::Counting(counting) => finish(counting.execute(&self.model, &self.node)),
            Plan::Loading(loading) => finish(loading.execute(&self.model)),
            Plan::Script(evaluation) => finish(evaluation.execute(&self.model, &self.node)),
            Plan::Transaction(transaction) => finish(transaction.execute(&self.model, &self.node)),
            Plan::Walk(mut walk) => loop {
                let ahead = self.model.look(|view| walk.ahead(view));
                walk = match walk.go(ahead) {
                    Ok(walk) => walk,
                    Err(reply) => break reply,
                };
            },
        }
    }

    /// Makes the quorum probe of a Sentinel.
    pub(crate) fn prove(&self) {
        finish(quorum_probe::prove(&self.model, &self.node));
    }

    /// Returns the messages since the last call.
    pub(crate) fn hear(&mut self) -> String {
        self.node.hub.hand_out(self.model.hear_now());
        let mut out = BytesMut::new();
        self.session.client.mailbox.empty_into(&mut out, self.session.protocol);
        readable(&out)
    }

    /// Returns the reply to an inline request.
    pub(crate) fn say(&mut self, line: &str) -> String {
        self.call(inline::split(line.as_bytes()).expect("balanced quotes"))
    }

    /// Sends an inline request of another client.
    pub(crate) fn another(&mut self, line: &str) {
        let fresh = Session::new(self.session.client.clone(), &self.node);
        let own = std::mem::replace(&mut self.session, fresh);
        self.say(line);
        self.session = own;
    }

    pub(crate) fn eval(&mut self, script: &str, keys: &[&str], arguments: &[&str]) -> String {
        let count = keys.len().to_string();
        let request =
            ["EVAL", script, &count].into_iter().chain(keys.iter().copied()).chain(arguments.iter().copied());
        self.call(request.map(|word| Bytes::copy_from_slice(word.as_bytes())).collect())
    }
}
