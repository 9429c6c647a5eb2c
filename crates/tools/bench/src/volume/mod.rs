//! `cargo xtask bench volume`: what millions of orders cost a desk, and whether that cost grows with the
//! history.
//!
//! `load` sends batches to three nodes and a simulated exchange, and cancels every order. Two stages are
//! measured: one that begins when the key store is full, and one at the end. Before the first and after the
//! last, `follower` measures a snapshot and a restart. `report` compares them.
//!
//! With `--other`, `builds` compares two builds under that load instead.

mod builds;
mod follower;
pub(crate) mod load;
mod report;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Result, ensure};
use clap::{Parser, value_parser};
use domain::limits::{SETTLED_ORDERS_MAX, TOMBSTONES_MAX};
use serde_json::json;
use tests::node::Node;
use tests::{grpc, process, suite};
use wire::v1::{self, access_service_client::AccessServiceClient};

use crate::cpu;
use crate::{page, scratch};
use follower::Costs;
use load::{Fate, Load};
use report::{Disk, Stage};
use tests::desk::{Desk, Setup, Size};

/// Orders after which the key store is full.
const FILLED_AT: u64 = (TOMBSTONES_MAX + SETTLED_ORDERS_MAX) as u64;

/// Fewest orders with which the first stage begins at [`FILLED_AT`]. A shorter run judges no ratio.
const JUDGED_ORDERS_MIN: u64 = 1_500_000;

/// Number of parts of a stage. Memory is sampled after each.
const SAMPLES: u64 = 20;

/// Send orders with their cancels, and compare the cost at the end with that when the key store had just
/// filled.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench volume")]
pub(crate) struct Settings {
    /// Number of orders. Below 1,500,000 the first stage is in the middle, and no ratio is judged.
    #[arg(long, default_value_t = 2_000_000, value_parser = value_parser!(u64).range(4_000..=1_000_000_000))]
    orders: u64,
    /// Another build of Tenure. Compares only the memory and the restart time of both after these orders.
    #[arg(long, value_name = "PROGRAM")]
    other: Option<PathBuf>,
    /// Profile of that build, for the report.
    #[arg(long, value_name = "TEXT", default_value = "another build", requires = "other")]
    other_build: String,
    /// Directory for the data and the logs of the nodes. Those of a failed run are kept.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

/// Runs the benchmark and prints its figures. Fails if a figure misses its goal.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    let Settings { orders, other, other_build, data } = settings;
    scratch::prepare(&data)?;
    let run = page::run_line(false, other.as_deref(), &other_build, &data)?;
    println!("{run}\n");

    let Some(other) = other else { return suite::unless_stopped(measure(orders, &data)).await };
    suite::unless_stopped(builds::compare(other, orders, &data)).await
}

async fn measure(orders: u64, data: &Path) -> Result<()> {
    let mut desk = start(suite::binary(), data).await?;
    let load = Load::new(&desk, Fate::Canceled);

    // Only this node is restarted for measurements, so the memory of the others shows the whole run.
    let follower = (desk.leader().await? + 1) % desk.nodes.len();
    let stage_orders = orders / 10;
    let is_full = orders >= JUDGED_ORDERS_MIN;

    // The baseline. Costs may grow while the key store fills, so it is taken once the store is full.
    let first_stage_start = if is_full { FILLED_AT } else { orders / 2 };
    load.send_until(&desk, first_stage_start).await?;
    let first_costs = measure_follower(&mut desk, follower).await?;
    let first_stage = measure_stage(&desk, &load, follower, first_stage_start + stage_orders).await?;

    // The same figures at the end of the run, with the longest history.
    load.send_until(&desk, orders - stage_orders).await?;
    let last_stage = measure_stage(&desk, &load, follower, orders).await?;
    let last_costs = measure_follower(&mut desk, follower).await?;

    // However long the history, no order may be placed twice.
    load.check_first_key(&desk, is_full).await?;
    let arrived = desk.orders_arrived().await? as u64;
    ensure!(arrived <= load.authorised(), "{arrived} orders arrived, {} were authorised", load.authorised());

    let disk = measure_disk(&desk.nodes[follower], load.authorised()).await?;
    println!("{} orders were authorised, {arrived} arrived, {}\n", load.authorised(), load.summary());
    let first = (first_stage, first_costs);
    let last = (last_stage, last_costs);
    let is_met = report::print(&first, &last, &disk, load.refused_as_full(), is_full);
    ensure!(is_met, "a figure missed its goal; see the logs in {}", data.display());

    load.check_complete(&desk, orders).await?;
    desk.discard().await
}

/// Starts a desk whose exchange has no rate limits, and no market maker: in an hour its price would reach the
/// orders.
async fn start(program: PathBuf, data: &Path) -> Result<Desk> {
    let size = Size { accounts: 2, symbols: 4, pairs: 4, round_trip_ms: 0 };
    let mut desk = Desk::start(Setup { program, data: Some(data.into()), ..Setup::generated(size) }).await?;

    for limit in ["weight_per_minute", "requests_per_5_minutes", "orders_per_10_seconds", "orders_per_day"] {
        desk.control("/settings", json!({limit: 1_000_000_000})).await?;
    }
    desk.control("/settings", json!({"quoting": false})).await?;

    // The nodes have read the old limits; a restart makes them read the new ones.
    let files = desk.stop().await?;
    desk.start_again(files).await?;
    desk.wait_open().await?;
    Ok(desk)
}

/// Sends orders until `until` are authorised in all, and measures throughput, CPU time and memory.
async fn measure_stage(desk: &Desk, load: &Load, follower: usize, until: u64) -> Result<Stage> {
    let pids = desk.nodes.iter().map(Node::pid).collect::<Result<Vec<_>>>()?;
    let cpu_us = || pids.iter().map(|pid| cpu::micros(*pid)).sum::<Result<f64>>();
    let began = Instant::now();
    let cpu_us_before = cpu_us()?;
    let orders_before = load.authorised();

    let mut resident_bytes_sum = 0;
    for sample in 1..=SAMPLES {
        let part_end = orders_before + until.saturating_sub(orders_before) * sample / SAMPLES;
        load.send_until(desk, part_end).await?;

        // The follower was restarted, so its memory does not show what a long run accumulates.
        for (node, pid) in pids.iter().enumerate() {
            if node != follower {
                resident_bytes_sum += process::resident_bytes(*pid)?;
            }
        }
    }
    let sampled_nodes = pids.len() as u64 - 1;
    let memory_bytes = resident_bytes_sum / SAMPLES / sampled_nodes;

    let orders = load.authorised();
    let sent = (orders - orders_before) as f64;
    let per_second = sent / began.elapsed().as_secs_f64();
    let order_us = (cpu_us()? - cpu_us_before) / sent;
    Ok(Stage { orders, per_second, order_us, memory_bytes })
}

/// Measures a snapshot and a restart while no orders are sent.
async fn measure_follower(desk: &mut Desk, follower: usize) -> Result<Costs> {
    let (node, mut costs) = follower::measure(desk.nodes.remove(follower)).await?;
    desk.nodes.insert(follower, node);
    desk.wait_open().await?;

    // The goal for peak memory applies to every node.
    for node in &desk.nodes {
        costs.peak_bytes = costs.peak_bytes.max(process::peak_bytes(node.pid()?)?);
    }
    Ok(costs)
}

/// Verifies the history of a node, and returns the size of its files.
async fn measure_disk(node: &Node, authorised: u64) -> Result<Disk> {
    let mut client = AccessServiceClient::new(grpc::channel(node.file.first_port)?);
    let verified = client.verify_audits(v1::VerifyAuditsRequest {}).await?.into_inner();
    ensure!(verified.broken_file.is_none(), "the history is damaged: {verified:?}");

    let bytes = |name: &str| directory_bytes(&node.file.data.join(name));
    let history_bytes = bytes("history")?;
    let index_bytes = bytes("history-index")?;
    let other_bytes = bytes("")? - history_bytes - index_bytes;

    // The newest settled orders are still in memory. The verified records are only an upper bound, because
    // they include the audit history.
    let orders = authorised.saturating_sub(SETTLED_ORDERS_MAX as u64).min(verified.records);
    Ok(Disk { orders, history_bytes, index_bytes, other_bytes })
}

fn directory_bytes(directory: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        // The node may have removed the file by now.
        let Ok((path, metadata)) = entry.and_then(|file| Ok((file.path(), file.metadata()?))) else {
            continue;
        };
        bytes += if metadata.is_dir() { directory_bytes(&path)? } else { metadata.len() };
    }
    Ok(bytes)
}
