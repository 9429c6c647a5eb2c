//! Load generator: many Redis clients on all nodes, each with a window of requests in flight and its own
//! [`ClientHistory`].
//!
//! A client that receives a reply which no test allows ends, and fails the test.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::ledger::{ClientHistory, Operation};
use crate::resp::{Connection, Value};
use crate::wait;

/// Shortest gap between two replies that is recorded.
const GAP_MIN: Duration = Duration::from_millis(5);

/// Time after which a client that finds no node gives up and fails the test.
const CONNECT_WITHIN: Duration = Duration::from_secs(30);

/// Time for which a fault may hold up the load itself.
const FLOWS_WITHIN: Duration = Duration::from_secs(30);

/// One in so many rounds lets a node return and catch up under full load. On a small machine that takes ten
/// times as long as without load.
pub const RETURN_UNDER_LOAD: usize = 4;

/// Pause between two checks.
const PAUSE: Duration = Duration::from_millis(2);

/// Time without a reply that counts as a hang. It is longer than a node takes to report an unknown outcome.
const REPLY_WITHIN: Duration = Duration::from_secs(20);

#[derive(Clone, Debug)]
pub struct Options {
    /// Name of the load, unique in the cluster's life.
    pub name: String,
    pub clients: usize,
    /// Number of requests that each client has in flight.
    pub window: usize,
    /// Smallest size of the values that clients set: 1 if only the number of requests matters.
    pub value_bytes: usize,
    /// Whether a client whose connection ends continues at the next node; otherwise it ends.
    pub goes_on: bool,
    pub ports: [u16; 3],
}

impl Options {
    /// Returns a load that keeps a small machine busy: 32 clients with 48 small requests each, which continue
    /// at another node.
    pub fn full(name: impl Into<String>, ports: [u16; 3]) -> Self {
        Self { name: name.into(), clients: 32, window: 48, value_bytes: 1, goes_on: true, ports }
    }
}

/// Running clients.
pub struct Load {
    shared: Arc<Shared>,
    tasks: Vec<JoinHandle<Result<ClientResult>>>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    in_flight: AtomicUsize,
    acknowledged: AtomicU64,
}

/// Result of one client.
pub struct ClientResult {
    /// Node at which the client started.
    pub home: u64,
    pub ledger: ClientHistory,
    /// End and length of each gap between replies.
    pub gaps: Vec<(Instant, Duration)>,
    /// Requests without a reply when the connection ended. Only clients that do not continue have them.
    pub unanswered: Vec<Operation>,
    /// Time at which the connection ended.
    pub closed: Option<Instant>,
}

/// Longest time without an acknowledged request of any client, accurate to the pause between two calls of
/// [`Gap::update`].
pub struct Gap {
    acknowledged: u64,
    since: Instant,
    pub longest: Duration,
}

struct Client {
    options: Options,
    shared: Arc<Shared>,
    /// Index of the node that it is connected to, modulo the number of nodes.
    node_index: usize,
    result: ClientResult,
    /// Requests in flight, oldest first. Redis replies in this order.
    window: VecDeque<Operation>,
}

impl Load {
    pub fn start(options: &Options) -> Self {
        let shared = Arc::new(Shared::default());
        let start = |index| {
            let client = Client::new(options.clone(), Arc::clone(&shared), index);
            tokio::spawn(client.run())
        };
        Self { tasks: (0..options.clients).map(start).collect(), shared: Arc::clone(&shared) }
    }

    /// Returns the number of requests in flight.
    pub fn in_flight(&self) -> usize {
        self.shared.in_flight.load(Ordering::Relaxed)
    }

    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Ordering::Relaxed)
    }

    /// Waits until `more` requests have been acknowledged and `in_flight` are in flight. Returns the number
    /// in flight.
    pub async fn run_until(&mut self, more: u64, in_flight: usize) -> Result<usize> {
        let goal = self.acknowledged() + more;
        let deadline = Instant::now() + FLOWS_WITHIN;
        loop {
            self.check_alive().await?;

            let now_in_flight = self.in_flight();
            if self.acknowledged() >= goal && now_in_flight >= in_flight {
                return Ok(now_in_flight);
            }
            ensure!(
                Instant::now() < deadline,
                "{} of {goal} acknowledged, {now_in_flight} in flight",
                self.acknowledged()
            );
            sleep(PAUSE).await;
        }
    }

    /// Waits until `more` requests have been acknowledged. Clients may end during the wait, as do those of a
    /// node that stops.
    pub async fn run_on(&mut self, more: u64) -> Result<()> {
        let goal = self.acknowledged() + more;
        wait::until(FLOWS_WITHIN, "the load to continue", || async {
            Ok((self.acknowledged() >= goal).then_some(()))
        })
        .await
    }

    /// Fails if a client has ended early, because it has received a reply that no test allows.
    pub async fn check_alive(&mut self) -> Result<()> {
        let Some(ended) = self.tasks.iter().position(JoinHandle::is_finished) else { return Ok(()) };
        let result = self.tasks.swap_remove(ended).await??;
        bail!("a client ended early: {:?}", result.ledger)
    }

    /// Stops sending, waits for the replies to the requests in flight, and returns the results.
    pub async fn finish(mut self) -> Result<Vec<ClientResult>> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let mut results = Vec::new();
        for task in std::mem::take(&mut self.tasks) {
            results.push(task.await??);
        }
        Ok(results)
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

impl Gap {
    /// Starts the measurement.
    pub fn new(load: &Load) -> Self {
        Self { acknowledged: load.acknowledged(), since: Instant::now(), longest: Duration::ZERO }
    }

    /// Ends the present gap if a request was acknowledged since the last call.
    pub fn update(&mut self, load: &Load) {
        if load.acknowledged() > self.acknowledged {
            self.acknowledged = load.acknowledged();
            self.longest = self.longest.max(self.since.elapsed());
            self.since = Instant::now();
        }
    }
}

impl Client {
    fn new(options: Options, shared: Arc<Shared>, index: usize) -> Self {
        let node_index = index % options.ports.len();
        let result = ClientResult {
            home: node_index as u64 + 1,
            ledger: ClientHistory::new(&options.name, index, options.value_bytes),
            gaps: Vec::new(),
            unanswered: Vec::new(),
            closed: None,
        };
        Self { options, shared, node_index, result, window: VecDeque::new() }
    }

    /// Sends requests until the load is stopped. After a lost connection it continues at the next node, or
    /// ends, as the options demand.
    async fn run(mut self) -> Result<ClientResult> {
        let mut connection = self.connect().await?;
        self.result.ledger.open(&mut connection).await?;
        loop {
            let Err(error) = self.keep_window_full(&mut connection).await else { return Ok(self.result) };

            // Only the loss of the connection is expected. Any other error fails the test.
            let error = error.downcast::<io::Error>()?;
            trace(&self.result.ledger.client, self.node_index, &error);
            self.shared.in_flight.fetch_sub(self.window.len(), Ordering::Relaxed);

            if !self.options.goes_on {
                self.result.unanswered = self.window.drain(..).collect();
                self.result.closed = Some(Instant::now());
                return Ok(self.result);
            }

            // The node may have executed the requests that it did not answer.
            while let Some(operation) = self.window.pop_front() {
                self.result.ledger.record_unknown(operation);
            }
            self.node_index += 1;
            connection = self.connect().await?;
        }
    }

    /// Keeps the window full. Returns `Ok` once the load is stopped and every request has its reply.
    async fn keep_window_full(&mut self, connection: &mut Connection) -> Result<()> {
        loop {
            if !self.shared.stop.load(Ordering::Relaxed) {
                let room = self.options.window - self.window.len();
                for _ in 0..room {
                    let operation = self.result.ledger.push(connection);
                    self.window.push_back(operation);
                }
                self.shared.in_flight.fetch_add(room, Ordering::Relaxed);
                connection.flush().await?;
            } else if self.window.is_empty() {
                return Ok(());
            }

            // All replies that have arrived are taken before the window is filled again, so requests leave in
            // batches.
            let reply = timeout(REPLY_WITHIN, connection.next()).await.context("no reply in time")??;
            self.handle_reply(&reply)?;
            while let Some(reply) = connection.buffered()? {
                self.handle_reply(&reply)?;
            }
        }
    }

    /// Matches a reply with the oldest request in flight, checks it, and updates the figures of the load.
    fn handle_reply(&mut self, reply: &Value) -> Result<()> {
        let operation =
            self.window.pop_front().with_context(|| format!("a reply without a request: {reply:?}"))?;
        let previous_reply = self.result.ledger.last_reply;
        let acknowledged_before = self.result.ledger.acknowledged;
        self.result.ledger.record_reply(operation, reply)?;

        let now = Instant::now();
        if let Some(previous_reply) = previous_reply {
            let gap = now - previous_reply;
            if gap >= GAP_MIN {
                self.result.gaps.push((now, gap));
            }
        }

        // This is 0 for a refusal and for an unknown outcome.
        let newly_acknowledged = self.result.ledger.acknowledged - acknowledged_before;
        self.shared.in_flight.fetch_sub(1, Ordering::Relaxed);
        self.shared.acknowledged.fetch_add(newly_acknowledged, Ordering::Relaxed);
        Ok(())
    }

    /// Connects to the client's node, or to the next one that accepts it.
    async fn connect(&mut self) -> Result<Connection> {
        let deadline = Instant::now() + CONNECT_WITHIN;
        loop {
            match Connection::open(self.options.ports[self.node_index % self.options.ports.len()]).await {
                Ok(connection) => return Ok(connection),
                Err(error) if Instant::now() > deadline => {
                    return Err(error).context("no node accepts the client");
                }
                Err(_) => {
                    self.node_index += 1;
                    // A node that is starting refuses connections at once; retries without a pause would slow
                    // its start.
                    sleep(Duration::from_millis(5)).await;
                }
            }
        }
    }
}

/// Prints the loss of a connection if `TENURE_TRACE` is set.
fn trace(client: &str, node_index: usize, error: &io::Error) {
    if std::env::var_os("TENURE_TRACE").is_some() {
        eprintln!("client {client} at {node_index}: {error}");
    }
}

/// Returns the longest gap between replies that ended in `from..=to`.
pub fn longest_gap(result: &ClientResult, from: Instant, to: Instant) -> Duration {
    let within = result.gaps.iter().filter(|(end, _)| (from..=to).contains(end)).map(|(_, gap)| *gap);
    within.max().unwrap_or_default()
}
