//! The cost of a snapshot and of a restart, measured at one node while no orders arrive.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tests::node::{Node, NodeFile};
use tests::{grpc, http, process, wait};
use tokio::time::sleep;
use wire::v1;

use crate::cpu;

/// Number of snapshots and of restarts. The least cost counts, because other work only adds to it.
const ROUNDS: usize = 3;

/// Time until the outcomes of the last requests have expired. Their number follows the speed of the load, not
/// the history.
pub(super) const OUTCOMES_EXPIRE: Duration = Duration::from_secs(45);

const TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Clone, Copy)]
pub(super) struct Costs {
    /// CPU time and size of a snapshot.
    pub(super) snapshot_s: f64,
    pub(super) snapshot_bytes: u64,
    /// Time from the start of the process to its first answer from the history.
    pub(super) restart_s: f64,
    /// Peak memory of a node so far.
    pub(super) peak_bytes: u64,
}

/// Measures a snapshot at a node that takes one after every entry, and then several restarts. Returns the
/// running node with its usual settings.
pub(super) async fn measure(node: Node) -> Result<(Node, Costs)> {
    sleep(OUTCOMES_EXPIRE).await;
    let mut peak_bytes = process::peak_bytes(node.pid()?)?;
    let file = node.stop().await?;

    // Removing the state store forces exactly one rebuild, whatever the load has left in the store.
    std::fs::remove_dir_all(file.data.join("sled"))?;
    let settings = format!("{}[raft]\nsnapshot_entries = 1\n", file.settings);
    let mut node = start(NodeFile { settings, ..file.clone() }).await?;
    wait_above(&node, "tenure_state_store_rebuilds_total", 0).await?;
    let snapshot_s = snapshot_s(&node).await?;

    let mut restart_s = f64::INFINITY;
    for _ in 0..ROUNDS {
        peak_bytes = peak_bytes.max(process::peak_bytes(node.pid()?)?);
        node.stop().await?;
        let (restarted, seconds) = timed_start(file.clone()).await?;
        node = restarted;
        restart_s = restart_s.min(seconds);
    }

    let snapshot_bytes = newest_snapshot_bytes(&file)?;
    Ok((node, Costs { snapshot_s, snapshot_bytes, restart_s, peak_bytes }))
}

/// Starts a node, and returns it with the seconds until its first answer from the history.
pub(super) async fn timed_start(file: NodeFile) -> Result<(Node, f64)> {
    let began = Instant::now();
    let node = start(file).await?;
    Ok((node, began.elapsed().as_secs_f64()))
}

fn newest_snapshot_bytes(file: &NodeFile) -> Result<u64> {
    let mut snapshots = std::fs::read_dir(file.data.join("snap"))?.collect::<Result<Vec<_>, _>>()?;
    snapshots.retain(|entry| entry.path().extension().is_some_and(|extension| extension == "snap"));

    let newest = snapshots
        .iter()
        .max_by_key(|entry| entry.metadata().and_then(|metadata| metadata.modified()).ok())
        .context("there is no snapshot")?;
    Ok(newest.metadata()?.len())
}

/// Starts a node, and waits until it answers a query of its whole history.
async fn start(file: NodeFile) -> Result<Node> {
    let node = file.launch()?;
    wait::until(TIMEOUT, "an answer from the history", || async {
        // An order with so low an id has long left the memory, so only the history can answer.
        let oldest = v1::ListOrdersRequest { limit: 1, before: 1_000, ..Default::default() };
        grpc::orders(node.file.first_port)?.list(oldest).await?;
        Ok(Some(()))
    })
    .await?;
    Ok(node)
}

/// Returns the least CPU time of a snapshot, at a node that takes one after every entry.
async fn snapshot_s(node: &Node) -> Result<f64> {
    const BUILT: &str = "tenure_raft_snapshots_built_total";

    // Wait for the count to rise, so that the first round begins just after a snapshot.
    let built_at_start = wait_above(node, BUILT, 0).await?;
    let mut built = wait_above(node, BUILT, built_at_start).await?;

    let mut least_us = f64::INFINITY;
    for _ in 0..ROUNDS {
        let built_before = built;
        let cpu_us_before = cpu::micros(node.pid()?)?;
        built = wait_above(node, BUILT, built).await?;

        // Several snapshots can be built between two scrapes.
        let cpu_us = cpu::micros(node.pid()?)? - cpu_us_before;
        least_us = least_us.min(cpu_us / (built - built_before) as f64);
    }
    Ok(least_us / 1e6)
}

/// Waits until a counter exceeds a value, and returns it.
async fn wait_above(node: &Node, counter: &str, value: u64) -> Result<u64> {
    wait::until(TIMEOUT, counter, || async {
        // A scrape costs CPU time too.
        sleep(Duration::from_millis(50)).await;
        let found = http::metric(&http::get(node.file.http_port(), "/metrics").await?.body, counter)?;
        Ok((found > value).then_some(found))
    })
    .await
}
