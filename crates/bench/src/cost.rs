//! `cargo xtask bench cost OTHER`: the CPU time of a lease write and of a filled order, in this build and in another.
//!
//! Each program runs a desk of its own, with logs and metrics as by default. The desks take turns, and the one that begins
//! alternates, so that other work on the machine affects both alike.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use serde_json::json;
use tests::desk::{Desk, Setup, Size};
use tests::node::Node;
use tests::{grpc, suite};
use tokio::time::sleep;
use wire::v1;

use crate::cpu::Threads;
use crate::ratio::{Ratio, median};

const SIZE: Size = Size { accounts: 1, symbols: 10, pairs: 10, round_trip_ms: 0 };

/// Operations of one round. Rounds are short, because the speed of a shared machine changes within seconds.
const WRITES: u32 = 300;
const ORDERS: u32 = 100;

/// Time in which the last reports and log lines of a round are written.
const SETTLE_TIME: Duration = Duration::from_millis(100);

/// Compare the CPU time of lease writes and orders with that of another build.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench cost")]
pub(crate) struct Settings {
    /// The other program, built in the same profile.
    other: PathBuf,
    #[arg(long, default_value_t = 60, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..=1000))]
    rounds: usize,
    /// Directory for the data and the logs of the nodes.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    suite::unless_stopped(compare(settings)).await
}

async fn compare(Settings { other, rounds, data }: Settings) -> Result<()> {
    std::fs::create_dir_all(&data)?;
    let setup = || Setup { data: Some(data.clone()), ..Setup::generated(SIZE) };
    let desks = [Desk::start(setup()).await?, Desk::start(Setup { program: other, ..setup() }).await?];
    for desk in &desks {
        let unlimited = json!({"orders_per_10_seconds": u32::MAX, "weight_per_minute": 1_000_000});
        desk.control("/settings", unlimited).await?;
        round(desk).await?;
    }
    let mut costs = [Vec::new(), Vec::new()];
    for number in 0..rounds {
        for side in [number % 2, 1 - number % 2] {
            costs[side].push(round(&desks[side]).await?);
        }
    }

    println!("| CPU time of all nodes | this build | the other | ratio |\n|---|---|---|---|");
    for (kind, name) in ["lease write", "filled order"].into_iter().enumerate() {
        let [own, others] =
            costs.each_ref().map(|rounds| Vec::from_iter(rounds.iter().map(|round| round[kind])));
        let (own_micros, other_micros) = (median(&own), median(&others));
        let ratio =
            Ratio::of_turns(own.into_iter().zip(others)).context("the nodes have used no CPU time")?;
        println!("| {name} | {own_micros:.0} µs | {other_micros:.0} µs | {ratio} |");
    }

    for desk in desks {
        desk.finish().await?;
    }
    Ok(())
}

/// Returns the microseconds of a renewal and of an order. One client sends them to the leader, one at a time.
async fn round(desk: &Desk) -> Result<[f64; 2]> {
    let leader = desk.leader().await?;
    let (port, token) = (desk.nodes[leader].file.first_port, desk.token);
    let (mut leases, mut orders) = (grpc::leases(port)?, grpc::orders(port)?);
    let used = async || {
        sleep(SETTLE_TIME).await;
        Threads::read(&desk.nodes.iter().map(Node::pid).collect::<Result<Vec<_>>>()?)
    };
    let start = used().await?;
    for _ in 0..WRITES {
        leases.renew(grpc::renew("bench", "bench", token)).await?;
    }
    let renewed = used().await?;
    let arrived = desk.orders_arrived().await?;
    for number in 0..ORDERS {
        // Each symbol is bought and sold in turn, so that no balance runs out.
        let order = Some(desk.orders().next_filled((number as usize / SIZE.pairs).is_multiple_of(2)));
        orders.submit(v1::SubmitRequest { order, request_id: grpc::request_id() }).await?;
    }
    let ordered = used().await?;
    ensure!(desk.orders_arrived().await? == arrived + ORDERS as usize, "not all orders reached the exchange");
    ensure!(desk.leader().await? == leader, "the leader has changed");
    Ok([renewed.since(&start).micros / f64::from(WRITES), ordered.since(&renewed).micros / f64::from(ORDERS)])
}
