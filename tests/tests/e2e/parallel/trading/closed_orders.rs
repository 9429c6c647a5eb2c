//! Closed orders move to the history a day after they were settled, and every node still returns them: also
//! after a restart, and after a return by snapshot.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::desk::{Desk, Setup};
use tests::resp::Connection;
use tests::trading::{self, LogClock, Query};
use tests::{figures, grpc, http, process, suite, wait};
use tokio::time::timeout;
use wire::v1;

/// Number of orders in the version that runs with all tests: enough to seal a history file.
/// `cargo xtask orders` uses more.
const ORDERS: usize = 4200;

/// Longest time of a query when the test runs alone.
pub(crate) const QUERY_MAX: Duration = Duration::from_millis(50);

/// Time limit for one step of the longest version.
const STEP: Duration = Duration::from_secs(900);

/// A short log, so that a frozen node soon needs a snapshot.
const SETTINGS: &str = "[log]\nsegment = \"4MiB\"\nretain = \"8MiB\"\nreserve = \"64MiB\"\n";

/// Size of each write that fills the log.
const FILLER_BYTES: usize = 16 * 1024;

#[test]
fn every_node_returns_archived_orders() {
    suite::parallel(async {
        let (figure, _) = run(ORDERS, 1).await?;
        figures::record("closed_orders", &figure)
    });
}

/// Runs the test with `count` orders, and times each query `rounds` times at each node. Returns the figures
/// and the time of the slowest query.
pub(crate) async fn run(count: usize, rounds: usize) -> Result<(Value, Duration)> {
    let directory = tempfile::Builder::new().prefix("tenure-days-").tempdir()?;
    let log_clock = LogClock::new(directory.path())?;
    let environment = vec![(trading::TEST_STOPWATCH.into(), log_clock.file().into())];
    let mut desk = Desk::start(Setup { settings: SETTINGS.into(), environment, ..trading::setup() }).await?;
    let ports = desk.api_ports();
    let token = desk.token;
    let empty = memory_mib(&desk)?;

    let began = Instant::now();
    let authorized = trading::authorize(&ports, token, 0..count).await?;
    let authorize_s = began.elapsed().as_secs_f64();
    let open = memory_mib(&desk)?;
    let began = Instant::now();
    trading::close(&ports, &authorized).await?;
    let close_s = began.elapsed().as_secs_f64();

    // This order is closed alone and last, so that it moves to the history after all others.
    let number = trading::next_authorized(count);
    let last = trading::authorize(&ports, token, number..number + 1).await?;
    trading::close(&ports, &last).await?;
    let last = last[0].1;
    let total = count + 1;
    let closed = memory_mib(&desk)?;

    let (in_memory, list_memory) = trading::all(ports[0]).await?;
    ensure!(in_memory.len() == total, "{} orders of {total} were returned", in_memory.len());
    let middle_ms = in_memory[total / 2].submitted_at_ms.context("the order has no time of submission")?;
    let queries = trading::queries(&in_memory[total / 2], middle_ms);
    let queries_memory = measure(&queries, &ports, rounds).await?;

    // One node is frozen while the orders move to the history.
    let leader = desk.leader().await?;
    let away = (leader + 1) % 3;
    let stopped_at = node_status(&desk, away).await?.last_log;
    let frozen = desk.nodes[away].freeze()?;
    let running = [leader, (leader + 2) % 3];

    // A day of log time passes.
    log_clock.pass(1)?;
    let began = Instant::now();
    fill_until(&desk, leader, "the history", async || {
        let mut archived = true;
        for node in &running {
            archived &=
                trading::get(ports[*node], last).await?.is_some_and(|order| trading::is_archived(&order));
        }
        Ok(archived)
    })
    .await?;
    let archive_s = began.elapsed().as_secs_f64();
    for node in &running {
        wait_indexed(&desk, *node).await?;
    }
    let indexed_s = began.elapsed().as_secs_f64();

    let archived_ports = [ports[running[0]], ports[running[1]]];
    let queries_history = measure(&queries, &archived_ports, rounds).await?;
    let (from_history, list_history) = trading::all(archived_ports[0]).await?;
    ensure!(from_history.iter().all(trading::is_archived), "some orders are not in the history");
    ensure_same_orders(&in_memory, &from_history)?;

    // The frozen node must return by a snapshot, and fetch the history files that it has missed.
    fill_until(&desk, leader, "a log that begins after the frozen node's last entry", async || {
        Ok(node_status(&desk, leader).await?.purged_index > stopped_at)
    })
    .await?;
    let purged = node_status(&desk, leader).await?.purged_index;
    drop(frozen);
    let began = Instant::now();
    wait::until(STEP, "a snapshot at the node that was frozen", || async {
        let status = node_status(&desk, away).await?;
        Ok((status.snapshot_index >= purged && status.applied > purged).then_some(()))
    })
    .await?;
    wait_indexed(&desk, away).await?;
    let restored_s = began.elapsed().as_secs_f64();
    for (node, port) in ports.iter().enumerate() {
        let (returned, _) = trading::all(*port).await?;
        ensure!(returned == from_history, "node {} returns other orders than the leader", node + 1);
    }
    let history = memory_mib(&desk)?;

    let began = Instant::now();
    let files = desk.stop().await?;
    let stop = began.elapsed();
    let disk = disk_bytes(&desk.directory)?;
    let began = Instant::now();
    desk.start_again(files).await?;
    let restart = began.elapsed();
    for (node, port) in ports.iter().enumerate() {
        wait_indexed(&desk, node).await?;
        let (returned, _) = trading::all(*port).await?;
        ensure!(returned == from_history, "node {} returns other orders after its restart", node + 1);
    }
    let restarted = memory_mib(&desk)?;

    let slowest =
        [&queries_memory, &queries_history].into_iter().map(Queries::worst).max().unwrap_or_default();
    let figure = json!({
        "orders": total, "denied": total - authorized.len() - 1,
        "authorize_s": authorize_s, "close_s": close_s, "to_history_s": archive_s, "indexed_s": indexed_s,
        "memory_mib": {
            "empty": empty, "open": open, "closed": closed, "in_history": history, "restarted": restarted,
        },
        "disk_mib_per_node": disk, "stop_ms": figures::millis(stop), "restart_ms": figures::millis(restart),
        "restored_by_snapshot_s": restored_s,
        "list_all_ms": { "memory": figures::millis(list_memory), "history": figures::millis(list_history) },
        "queries_in_memory": queries_memory.json(), "queries_in_history": queries_history.json(),
    });
    drop(desk);
    suite::keep_on_failure(directory);
    Ok((figure, slowest))
}

/// Fails unless both lists have the same orders, apart from the flag `archived` and the time of the last
/// update.
fn ensure_same_orders(memory: &[v1::Order], history: &[v1::Order]) -> Result<()> {
    let comparable = |order: &v1::Order| {
        let flags = order.flags.iter().filter(|flag| *flag != "archived").cloned().collect();
        v1::Order { flags, updated_at_ms: 0, ..order.clone() }
    };
    ensure!(memory.len() == history.len(), "{} orders, and {} before", history.len(), memory.len());
    for (before, after) in memory.iter().zip(history) {
        ensure!(comparable(before) == comparable(after), "it was {before:?}, and is {after:?}");
    }
    Ok(())
}

/// Writes through the leader until the condition holds: due orders move to the history with new entries, and
/// the log grows.
async fn fill_until(
    desk: &Desk,
    leader: usize,
    what: &str,
    mut is_done: impl AsyncFnMut() -> Result<bool>,
) -> Result<()> {
    let value = "x".repeat(FILLER_BYTES);
    let fill = async {
        loop {
            let mut connection = Connection::open(desk.nodes[leader].file.redis_port()).await?;
            for _ in 0..64 {
                // A request that was sent just before the log's clock advanced by a day has expired.
                if connection.ask(&["SET", "filler", &value]).await.is_err() {
                    break;
                }
            }
            if is_done().await? {
                return anyhow::Ok(());
            }
        }
    };
    timeout(STEP, fill).await.with_context(|| format!("waited {STEP:?} for {what}"))?
}

/// Waits until a node has all history files in its index, and answers queries.
async fn wait_indexed(desk: &Desk, node: usize) -> Result<()> {
    wait::until(STEP, "an index of the whole history", || async {
        let metrics = http::get(desk.http_ports()[node], "/metrics").await?.body;
        let [missing, unindexed] = ["missing", "unindexed"]
            .map(|what| http::metric(&metrics, &format!("tenure_history_files_{what}")));
        Ok((missing? == 0 && unindexed? == 0).then_some(()))
    })
    .await?;
    // The node may have checked its index before it knew all history files.
    wait::until(STEP, "an answer from the history", || async {
        let mut client = grpc::orders(desk.api_ports()[node])?;
        Ok(client.list(v1::ListOrdersRequest { limit: 1, ..Default::default() }).await.ok().map(drop))
    })
    .await
}

/// Durations of each query, with its number of orders.
struct Queries(Vec<(&'static str, usize, Vec<Duration>)>);

impl Queries {
    fn worst(&self) -> Duration {
        self.0.iter().flat_map(|(_, _, took)| took.iter().copied()).max().unwrap_or_default()
    }

    fn json(&self) -> Value {
        let one = |(name, orders, took): &(&str, usize, Vec<Duration>)| {
            let (middle, worst) = figures::median_and_worst(took);
            let figure = json!({
                "orders": orders, "p50_ms": figures::millis(middle), "max_ms": figures::millis(worst),
            });
            ((*name).to_owned(), figure)
        };
        Value::Object(self.0.iter().map(one).collect())
    }
}

/// Times each query `rounds` times at each of these ports.
async fn measure(named_queries: &[(&'static str, Query)], ports: &[u16], rounds: usize) -> Result<Queries> {
    let mut queries = Vec::new();
    for (name, query) in named_queries {
        let (mut took, mut orders) = (Vec::new(), 0);
        for port in ports {
            let mut client = grpc::orders(*port)?;
            // The first query opens the connection.
            query.ask(&mut client).await?;
            for _ in 0..rounds {
                let (count, time) = query.ask(&mut client).await?;
                took.push(time);
                orders = count;
            }
        }
        queries.push((*name, orders, took));
    }
    Ok(Queries(queries))
}

/// Returns the resident memory of each node.
fn memory_mib(desk: &Desk) -> Result<Vec<u64>> {
    desk.nodes.iter().map(|node| Ok(process::resident_bytes(node.pid()?)? >> 20)).collect()
}

/// Returns the size of each kind of file of a node and of the newest snapshot, in MiB.
fn disk_bytes(data: &Path) -> Result<Value> {
    let mib = |bytes: u64| (bytes as f64 / f64::from(1 << 20) * 10.0).round() / 10.0;
    let node = data.join("node1");
    let mut kinds = serde_json::Map::new();
    for entry in std::fs::read_dir(&node)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() {
            kinds.insert(name, json!(mib(tree_bytes(&path)?)));
        }
    }

    let mut newest = (std::time::SystemTime::UNIX_EPOCH, 0);
    for entry in std::fs::read_dir(node.join("snap"))? {
        let metadata = entry?.metadata()?;
        newest = newest.max((metadata.modified()?, metadata.len()));
    }
    kinds.insert("newest_snapshot".into(), json!(mib(newest.1)));
    Ok(Value::Object(kinds))
}

/// Returns the size of all files below a directory.
fn tree_bytes(directory: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        bytes += if metadata.is_dir() { tree_bytes(&entry.path())? } else { metadata.len() };
    }
    Ok(bytes)
}

async fn node_status(desk: &Desk, node: usize) -> Result<v1::NodeStatus> {
    let mut client = grpc::cluster(desk.api_ports()[node])?;
    let status = client.status(v1::StatusRequest { quorum_wait_ms: 0 }).await?.into_inner();
    status.node.context("a status has a node")
}
