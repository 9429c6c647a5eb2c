//! As many clients as a node accepts, nearly all of them idle, beside a thousand that hold leases. Below the
//! limit no client is refused, no request takes longer, no lease is lost and no election starts.
//!
//! The idle clients are all at the leader. It does the work of all nodes, so that they disturb the most
//! clients there.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::json;
use tests::cluster::Cluster;
use tests::idle_clients::{CHANNEL, IdleClients};
use tests::resp::{Connection, Value};
use tests::{figures, goal, http, process, suite, wait};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

/// Largest number of clients of one node.
const CLIENTS_MAX: usize = 10_000;

/// All clients but the probe and the operator.
const IDLE: usize = CLIENTS_MAX - 2;

/// Clients at the other nodes that hold a lease each.
const BUSY: usize = 1000;
const LEASE: Duration = Duration::from_secs(3);
const RENEWED_EVERY: Duration = Duration::from_millis(500);

/// Number of connections beyond the limit.
const REFUSED: usize = 100;

/// More than the connections of this program, and enough for a node with as many clients, which inherits the
/// limit.
const OPEN_FILES: u64 = CLIENTS_MAX as u64 + 4096;

/// Time for which locks are measured, without the idle clients and with them.
const MEASURING_TIME: Duration = Duration::from_secs(3);

/// Largest memory of a node for each idle client: the few kilobytes of its tasks and tables.
const IDLE_BYTES_MAX: u64 = 8 * 1024;

/// Clients that connect at once while that memory is measured.
const WAVE: usize = 200;

/// Maximum ratio of the median time of a lock beside idle clients to that without them, and the slack on top.
const MEDIAN_RATIO_MAX: u32 = 2;
const MEDIAN_SLACK: Duration = Duration::from_millis(2);
/// Ratio and slack for the slowest lock, also while all clients connect, receive a message or disconnect at
/// once. The limit is shorter than the leases that are held meanwhile. The clients run on this machine too,
/// and use most of it for a second.
const WORST_RATIO_MAX: u32 = 3;
const WORST_SLACK: Duration = Duration::from_secs(2);

/// Time limit for anything that ten thousand clients do at once.
const ALL_WITHIN: Duration = Duration::from_secs(20);

/// Time within which a node with ten thousand idle clients must stop, like any other.
const STOPS_WITHIN: Duration = Duration::from_secs(5);

#[test]
fn idle_clients_do_not_slow_locks() {
    suite::exclusive(async {
        process::allow_open_files(OPEN_FILES)?;
        let mut cluster = Cluster::start().await?;
        let before = cluster.wait_ready().await?;
        let leader = before.leader.context("a ready cluster has a leader")?;
        let (port, pid) = (cluster.redis(leader), cluster.pid(leader).await?);
        let others = cluster.followers().await?;
        let idle_bytes = memory_of_idle_client(&cluster, leader).await?;

        let busy = Busy::start(&others.iter().map(|node| cluster.redis(*node)).collect::<Vec<_>>()).await?;
        let probe = Probe::open(port)?;
        let mut operator = Connection::open(port).await?;
        // Without a request it would be closed at the limit.
        operator.ask(&["PING"]).await?;
        let mut figure = json!({ "idle": IDLE, "busy": BUSY, "idle_bytes": idle_bytes });

        // Each step yields the latencies of the locks that the probe took during it.
        let ((), without) = probe.during(let_probe_measure()).await?;
        let (mut crowd, coming) = probe.during(IdleClients::connect_all(port, IDLE)).await?;
        let ((), beside) = probe.during(let_probe_measure()).await?;

        // The node is now at its limit of clients. The next steps each involve all of them at once.
        let limit = worst(&without) * WORST_RATIO_MAX + WORST_SLACK;
        let mut phases = vec![("coming", coming)];
        let ((), refusing) = probe.during(all_are_refused(port)).await?;
        phases.push(("refused", refusing));

        let (listed, listing) = probe.during(async { operator.ask(&["CLIENT", "LIST"]).await }).await?;
        ensure!(listed.text()?.lines().count() == CLIENTS_MAX, "CLIENT LIST is incomplete");
        phases.push(("listed", listing));

        let (receivers, publishing) = probe.during(publish(&mut operator, &mut crowd)).await?;
        ensure!(receivers == IDLE / 4, "{receivers} subscribers received the message");
        phases.push(("told", publishing));

        // Only the probe and the operator stay.
        let going = async {
            drop(crowd);
            wait_connected(&cluster, leader, 2).await
        };
        let ((), going) = probe.during(going).await?;
        phases.push(("going", going));

        for (name, latencies) in [("without", &without), ("beside", &beside)] {
            figure[name] = latency_figure(latencies);
        }
        for (name, latencies) in &phases {
            figure[name] = latency_figure(latencies);
        }

        let after = cluster.status().await?;
        ensure!((after.term, after.leader) == (before.term, before.leader), "an election: {after:?}");

        // A planned stop must close every connection cleanly.
        let again = in_time(IdleClients::connect_all(port, IDLE)).await?;
        let stopped = Instant::now();
        cluster.signal_pid(leader, pid, Signal::TERM)?;
        in_time(again.expect_clean_close()).await?;
        wait::until(ALL_WITHIN, "the end of the node", || async {
            Ok((!process::is_alive(pid)).then_some(()))
        })
        .await?;
        let stopped = stopped.elapsed();
        figure["stopped_ms"] = figures::millis(stopped).into();

        // The clients connect to another node then.
        let moved = Instant::now();
        let crowd = in_time(IdleClients::connect_all(cluster.redis(others[0]), CLIENTS_MAX - BUSY)).await?;
        figure["moved_ms"] = figures::millis(moved.elapsed()).into();
        cluster.wait_ready().await?;
        drop(crowd);
        figure["renewals"] = in_time(busy.finish()).await?.into();
        figures::record("connections", &figure)?;

        ensure!(idle_bytes <= IDLE_BYTES_MAX, "{idle_bytes} bytes for each idle client");
        let (usual, now) = (median(&without), median(&beside));
        goal!(now <= usual * MEDIAN_RATIO_MAX + MEDIAN_SLACK, "a lock takes {now:?} instead of {usual:?}");
        for (name, latencies) in phases.iter().chain([&("beside", beside)]) {
            let worst = worst(latencies);
            goal!(worst <= limit, "{name}: a lock took {worst:?}, more than {limit:?}");
        }
        goal!(stopped <= STOPS_WITHIN, "stopped only after {stopped:?}");
        Ok(())
    });
}

/// Returns the bytes by which a node grows for each idle client. The cluster must have no load: the log and
/// the deduplication entries of other clients grow with time, and would count as well.
async fn memory_of_idle_client(cluster: &Cluster, node: u64) -> Result<u64> {
    let pid = cluster.pid(node).await?;
    let without = process::resident_bytes(pid)?;

    // They come in waves, because the allocator keeps the memory of requests that were in flight together.
    let mut crowd = Vec::new();
    for connected in (0..IDLE).step_by(WAVE) {
        crowd.push(in_time(IdleClients::connect_all(cluster.redis(node), WAVE.min(IDLE - connected))).await?);
    }
    wait_connected(cluster, node, IDLE as u64).await?;
    let growth = process::resident_bytes(pid)?.saturating_sub(without);

    drop(crowd);
    wait_connected(cluster, node, 0).await?;
    Ok(growth / IDLE as u64)
}

/// Fails if the work takes longer than [`ALL_WITHIN`].
async fn in_time<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(ALL_WITHIN, work).await.context("no end in time")?
}

/// Client that takes a lock and releases it, again and again. It has its own thread: in the thread of the
/// other clients it would measure how long this program takes for ten thousand connections.
struct Probe(TcpStream);

impl Probe {
    fn open(port: u16) -> Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(ALL_WITHIN))?;
        Ok(Self(stream))
    }

    /// Returns how long each lock took while the work went on.
    async fn during<T>(&self, work: impl Future<Output = Result<T>>) -> Result<(T, Vec<Duration>)> {
        let is_done = Arc::new(AtomicBool::new(false));
        let (stream, until) = (self.0.try_clone()?, is_done.clone());
        let locks = spawn_blocking(move || lock_until(stream, &until));
        let done = in_time(work).await;
        is_done.store(true, Ordering::Relaxed);
        Ok((done?, locks.await??))
    }
}

/// Takes and releases a lock until `is_done` is set. Returns the duration of each such pair of requests.
fn lock_until(mut stream: TcpStream, is_done: &AtomicBool) -> Result<Vec<Duration>> {
    let mut latencies = Vec::new();
    while !is_done.load(Ordering::Relaxed) {
        let started = Instant::now();
        for (request, reply) in LOCK {
            stream.write_all(request)?;
            let mut received = vec![0; reply.len()];
            stream.read_exact(&mut received)?;
            ensure!(received == reply, "{} instead of {}", received.escape_ascii(), reply.escape_ascii());
        }
        latencies.push(started.elapsed());
    }
    Ok(latencies)
}

/// Lock and release as in the documentation of Redis: each request with its reply.
const LOCK: [(&[u8], &[u8]); 2] = [
    (b"SET probe me NX PX 10000\r\n", b"+OK\r\n"),
    (
        b"EVAL \"if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end\" 1 probe me\r\n",
        b":1\r\n",
    ),
];

/// Metric with the number of clients at the Redis port.
const CONNECTIONS: &str = "tenure_resp_connections{door=\"redis\"}";

async fn let_probe_measure() -> Result<()> {
    sleep(MEASURING_TIME).await;
    Ok(())
}

/// Checks that connections beyond the limit receive the error of Redis and are closed.
async fn all_are_refused(port: u16) -> Result<()> {
    let mut attempts = JoinSet::new();
    for _ in 0..REFUSED {
        attempts.spawn(async move {
            let mut connection = Connection::open(port).await?;
            let received = connection.next().await?;
            ensure!(received.error() == Some("ERR max number of clients reached"), "{received:?}");
            ensure!(connection.next().await.is_err(), "the connection stays open");
            Ok(())
        });
    }
    while let Some(refused) = attempts.join_next().await {
        refused??;
    }
    Ok(())
}

/// Publishes a message, and returns the number of idle clients that have received it.
async fn publish(operator: &mut Connection, crowd: &mut IdleClients) -> Result<usize> {
    operator.ask(&["PUBLISH", CHANNEL, "news"]).await?;
    crowd.hear("news").await
}

/// Waits until this many clients are connected to the node.
async fn wait_connected(cluster: &Cluster, node: u64, count: u64) -> Result<()> {
    wait::until(ALL_WITHIN, "the end of the other connections", || async {
        let metrics = http::get(cluster.http(node), "/metrics").await?.body;
        Ok((http::metric(&metrics, CONNECTIONS)? == count).then_some(()))
    })
    .await
}

/// Clients that hold a lease each until they are stopped.
struct Busy {
    stop: Arc<AtomicBool>,
    holders: JoinSet<Result<u64>>,
}

impl Busy {
    async fn start(ports: &[u16]) -> Result<Self> {
        let stop = Arc::new(AtomicBool::new(false));
        let mut holders = JoinSet::new();
        for number in 0..BUSY {
            let connection = Connection::open(ports[number % ports.len()]).await?;
            holders.spawn(hold(connection, number, stop.clone()));
        }
        Ok(Self { stop, holders })
    }

    /// Stops the clients and returns the number of all renewals.
    async fn finish(mut self) -> Result<u64> {
        self.stop.store(true, Ordering::Relaxed);
        let mut renewals = 0;
        while let Some(held) = self.holders.join_next().await {
            renewals += held??;
        }
        Ok(renewals)
    }
}

/// Renews a lease until `stop` is set. Fails if the lease is lost.
async fn hold(mut connection: Connection, number: usize, stop: Arc<AtomicBool>) -> Result<u64> {
    let (name, length) = (format!("busy:{number}"), LEASE.as_millis().to_string());
    // The clients must not all renew at the same moment.
    sleep(RENEWED_EVERY.mul_f64(number as f64 / BUSY as f64)).await;
    let token = token_of(&connection.ask(&["LEASE.ACQUIRE", &name, "me", "PX", &length]).await?)?;
    let mut renewals = 0;
    while !stop.load(Ordering::Relaxed) {
        sleep(RENEWED_EVERY).await;
        let renewed = connection.ask(&["LEASE.RENEW", &name, "me", "PX", &length]).await?;
        ensure!(token_of(&renewed)? == token, "{name} was lost: {renewed:?} after token {token}");
        renewals += 1;
    }
    Ok(renewals)
}

/// Returns the token of a grant or renewal. Its remaining time is no part of the comparison: that passes
/// while the reply is made.
fn token_of(reply: &Value) -> Result<i64> {
    match reply.array()? {
        [Value::Integer(1), Value::Integer(token), _] => Ok(*token),
        _ => bail!("the lease is refused: {reply:?}"),
    }
}

fn latency_figure(latencies: &[Duration]) -> serde_json::Value {
    let millis = |duration| figures::millis(duration);
    json!({ "locks": latencies.len(), "median_ms": millis(median(latencies)), "worst_ms": millis(worst(latencies)) })
}

fn median(latencies: &[Duration]) -> Duration {
    figures::median_and_worst(latencies).0
}

fn worst(latencies: &[Duration]) -> Duration {
    figures::median_and_worst(latencies).1
}
