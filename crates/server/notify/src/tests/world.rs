//! Three notifiers in paused time, with the real diagnosis of a simulated cluster, and receivers that record
//! their messages.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use diagnosis::limits::QUORUM_WAIT;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};
use venue::{Connect, Endpoint, Socket};
use wire::v1;

use crate::limits::{HEARTBEAT_INTERVAL, SHARE_TIMEOUT};
use crate::{Gossip, Host, Kind, Ledger, Notifier, Receiver, Settings, Silence, Target};

pub(super) const NODES: [u64; 3] = [1, 2, 3];

/// The receiver that every world has.
pub(super) const HOOK: &str = "hook";

/// Time that gossip takes in each direction.
const LATENCY: Duration = Duration::from_millis(1);

pub(super) const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
pub(super) const REFUSED: &str = "HTTP/1.1 400 No\r\ncontent-length: 0\r\n\r\n";
pub(super) const GONE: &str = "HTTP/1.1 404 No\r\ncontent-length: 0\r\n\r\n";
pub(super) const LIMITED: &str = "HTTP/1.1 429 No\r\ncontent-length: 0\r\n\r\n";
pub(super) const ERROR: &str = "HTTP/1.1 500 No\r\ncontent-length: 0\r\n\r\n";

/// The answer that never comes.
pub(super) const HANG: &str = "";

pub(super) const DAY_MS: i64 = 24 * 60 * 60 * 1000;

#[derive(Clone)]
pub(super) struct World(Arc<Mutex<Facts>>);

pub(super) struct Facts {
    began: Instant,
    running: BTreeMap<u64, (Arc<Notifier>, AbortHandle)>,
    pub disks: BTreeMap<u64, Ledger>,
    pub receivers: BTreeMap<String, Kind>,
    /// The answer of each receiver. Default: [`OK`].
    pub answers: BTreeMap<&'static str, &'static str>,
    /// The answer of all receivers to the messages with a code.
    pub answers_to_code: BTreeMap<&'static str, &'static str>,
    pub requests: Vec<Request>,
    /// Nodes that reach no other node.
    pub isolated: BTreeSet<u64>,
    /// Nodes whose connections to receivers hang.
    pub offline: BTreeSet<u64>,
    pub draining: BTreeSet<u64>,
    pub has_hanging_disks: bool,
    /// The node that leads if it can.
    pub favourite: u64,
    /// The part of every node's status that is about the desk.
    pub desk: v1::StatusResponse,
    pub is_initialized: bool,
    pub silences: Vec<Silence>,
    /// The sum of the steps of all wall clocks.
    pub clock_ahead_ms: i64,
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub receiver: String,
    pub node: u64,
    pub at: Instant,
    pub body: Value,
    pub is_accepted: bool,
}

/// One node's access to the world.
#[derive(Clone)]
struct Seat {
    world: World,
    node: u64,
}

impl World {
    pub(super) fn start() -> Self {
        let world = Self(Arc::new(Mutex::new(Facts {
            began: Instant::now(),
            running: BTreeMap::new(),
            disks: BTreeMap::new(),
            receivers: [(HOOK.to_owned(), Kind::Json)].into(),
            answers: BTreeMap::new(),
            answers_to_code: BTreeMap::new(),
            requests: Vec::new(),
            isolated: BTreeSet::new(),
            offline: BTreeSet::new(),
            draining: BTreeSet::new(),
            has_hanging_disks: false,
            favourite: 1,
            desk: v1::StatusResponse::default(),
            is_initialized: true,
            silences: Vec::new(),
            clock_ahead_ms: 0,
        })));
        NODES.into_iter().for_each(|node| world.boot(node));
        world
    }

    pub(super) fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock()
    }

    pub(super) fn notifier(&self, node: u64) -> Arc<Notifier> {
        self.facts().running[&node].0.clone()
    }

    pub(super) fn ledger(&self, node: u64) -> Ledger {
        self.notifier(node).state.lock().tracker.ledger.clone()
    }

    /// Starts a node, unless it runs.
    pub(super) fn boot(&self, node: u64) {
        if self.facts().running.contains_key(&node) {
            return;
        }

        // The ledger is serialised and parsed, as at a real node.
        let saved = serde_json::to_string(self.facts().disks.entry(node).or_default()).unwrap();
        let seat = Arc::new(Seat { world: self.clone(), node });
        let notifier =
            Arc::new(Notifier::new(node, format!("node{node}"), serde_json::from_str(&saved).unwrap(), seat));
        notifier.configure(self.settings(node));

        let running = notifier.clone();
        let task = tokio::spawn(async move { running.run().await });
        self.facts().running.insert(node, (notifier, task.abort_handle()));
    }

    pub(super) fn kill(&self, node: u64) {
        if let Some((_, task)) = self.facts().running.remove(&node) {
            task.abort();
        }
    }

    /// Stops a node as SIGTERM does.
    pub(super) async fn stop(&self, node: u64) {
        self.notifier(node).stop().await;
        self.kill(node);
    }

    pub(super) fn add_receiver(&self, name: &str, kind: Kind) {
        self.facts().receivers.insert(name.into(), kind);
        NODES.into_iter().for_each(|node| self.notifier(node).configure(self.settings(node)));
    }

    /// Ends all faults of nodes, links, receivers and the desk.
    pub(super) fn heal(&self) {
        NODES.into_iter().for_each(|node| self.boot(node));
        let mut facts = self.facts();
        (facts.isolated, facts.offline, facts.answers, facts.answers_to_code, facts.desk) =
            Default::default();
    }

    /// Returns the requests that a receiver got, accepted or not.
    pub(super) fn requests(&self, receiver: &str) -> Vec<Request> {
        self.facts().requests.iter().filter(|request| request.receiver == receiver).cloned().collect()
    }

    /// Returns the accepted messages of a receiver, each as its event or the reason of its update, and its
    /// code.
    pub(super) fn messages_of(&self, receiver: &str) -> Vec<String> {
        let describe = |Request { body, .. }: Request| {
            let event = if body["update"].is_null() { &body["event"] } else { &body["update"] };
            format!("{event} {}", body["code"]).replace('"', "")
        };
        self.requests(receiver).into_iter().filter(|request| request.is_accepted).map(describe).collect()
    }

    pub(super) fn messages(&self) -> Vec<String> {
        self.messages_of(HOOK)
    }

    fn settings(&self, node: u64) -> Settings {
        let receiver = |(name, &kind): (&String, &Kind)| {
            let target = Target::parse(kind, &format!("https://{name}/?routing_key=key"));
            let network = Arc::new(Seat { world: self.clone(), node });
            (name.clone(), Receiver { kind, target, network, interval: HEARTBEAT_INTERVAL })
        };
        Settings {
            cluster: Some("desk".into()),
            receivers: self.facts().receivers.iter().map(receiver).collect(),
        }
    }
}

impl Facts {
    /// Returns the running nodes that a node reaches, with itself.
    fn reached_by(&self, node: u64) -> Vec<u64> {
        let is_linked =
            |other: &u64| *other == node || ![node, *other].iter().any(|end| self.isolated.contains(end));
        self.running.keys().copied().filter(is_linked).collect()
    }

    pub(super) fn wall_ms(&self) -> i64 {
        self.began.elapsed().as_millis() as i64 + self.clock_ahead_ms
    }

    fn answer(&self, receiver: &str, body: &Value) -> &'static str {
        let to_code = body["code"].as_str().and_then(|code| self.answers_to_code.get(code));
        to_code.or(self.answers.get(receiver)).copied().unwrap_or(OK)
    }

    fn status(&self, node: u64, reached: &[u64]) -> v1::StatusResponse {
        let member = |id| v1::Member { id, name: format!("node{id}"), voter: true, ..Default::default() };
        // The favourite leads if it is reached, else another node. A node that is alone has no quorum.
        let leader =
            reached.iter().copied().max_by_key(|&id| id == self.favourite).filter(|_| reached.len() > 1);
        let cluster_id = if self.is_initialized { "0123456789abcdef" } else { "" }.into();
        let draining = self.draining.contains(&node);

        v1::StatusResponse {
            header: Some(v1::ReplyHeader { cluster_id, ..Default::default() }),
            node: Some(v1::NodeStatus { member: Some(member(node)), draining, ..Default::default() }),
            members: NODES.map(member).into(),
            proven_leader: leader,
            proven_active: leader,
            proven_term: leader.map(|_| 1),
            node_notes: self.running[&node].0.notes(),
            ..self.desk.clone()
        }
    }
}

impl Host for Seat {
    fn diagnose(&self) -> BoxFuture<'_, v1::Diagnosis> {
        Box::pin(async {
            let (answers, wall_ms) = {
                let facts = self.world.facts();
                let reached = facts.reached_by(self.node);
                (Vec::from_iter(reached.iter().map(|&node| facts.status(node, &reached))), facts.wall_ms())
            };

            // The clocks of the nodes are hours apart.
            let view = diagnosis::diagnose(answers.into(), wall_ms + self.node as i64 * 7_200_000);
            sleep(if view.leader.is_some() { LATENCY } else { QUORUM_WAIT }).await;
            view
        })
    }

    fn silences(&self) -> Vec<Silence> {
        self.world.facts().silences.clone()
    }

    fn share(&self, gossip: Gossip) -> BoxFuture<'_, Vec<Gossip>> {
        Box::pin(async move {
            sleep(LATENCY).await;
            let mut peers = self.world.facts().reached_by(self.node);
            peers.retain(|peer| *peer != self.node);
            let answers =
                peers.iter().filter_map(|&peer| self.world.notifier(peer).answer(gossip.clone())).collect();

            // A dead node refuses at once, and an isolated one is silent.
            let has_silent_peer = !self.world.facts().isolated.is_empty();
            sleep(if has_silent_peer { SHARE_TIMEOUT } else { LATENCY }).await;
            answers
        })
    }

    fn save(&self, ledger: Ledger) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if self.world.facts().has_hanging_disks {
                std::future::pending::<()>().await;
            }
            self.world.facts().disks.insert(self.node, ledger);
        })
    }

    fn wall_ms(&self) -> i64 {
        self.world.facts().wall_ms()
    }
}

impl Connect for Seat {
    fn connect(&self, to: Endpoint) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let seat = self.clone();
        Box::pin(async move {
            if seat.world.facts().offline.contains(&seat.node) {
                std::future::pending::<()>().await;
            }
            let (near, far) = tokio::io::duplex(1 << 16);
            tokio::spawn(seat.receive(to.host, far));
            Ok(Box::new(near) as Box<dyn Socket>)
        })
    }
}

impl Seat {
    /// Serves one request, which the client writes at once.
    async fn receive(self, receiver: String, mut socket: DuplexStream) -> io::Result<usize> {
        let mut request = Vec::with_capacity(1 << 16);
        socket.read_buf(&mut request).await?;
        let request = String::from_utf8_lossy(&request);
        let Some((_, body)) = request.split_once("\r\n\r\n") else { return Ok(0) };

        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let answer = self.world.facts().answer(&receiver, &body);
        let request =
            Request { receiver, node: self.node, at: Instant::now(), body, is_accepted: answer == OK };
        self.world.facts().requests.push(request);

        socket.write_all(answer.as_bytes()).await?;
        socket.read_to_end(&mut Vec::new()).await
    }
}
