//! `cargo xtask bench cost OTHER`: the cost of a lease write, a read, a lock and a filled order, in this
//! build and in another.
//!
//! Each program runs a desk of its own, with logs and metrics as by default. The desks take turns with a
//! short round of [`work`], so that other work on the machine affects both alike. The [`counts`] need no
//! turns.

mod counts;
mod work;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Parser;
use serde_json::json;
use tests::desk::{Desk, Setup};
use tests::suite;

use self::work::{Operation, SIZE, pids};
use crate::cpu::Threads;
use crate::ratio::{Ratio, median, shuffle};
use crate::{program, scratch};

/// Compare the CPU time of lease writes, reads and orders with that of another build.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench cost")]
pub(crate) struct Settings {
    /// The other program, built in the same profile.
    other: PathBuf,
    /// Number of rounds of each operation.
    #[arg(long, default_value_t = 300, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..=1000))]
    rounds: usize,
    /// Also count system calls, wake-ups, syncs, peer messages and allocations. Needs perf, nm and root.
    #[arg(long)]
    counts: bool,
    /// Directory for the data and the logs of the nodes.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    program::version(&suite::binary(), "Tenure", suite::BINARY)?;
    program::version(&settings.other, "Tenure", "the first argument")?;
    scratch::prepare(&settings.data)?;

    suite::unless_stopped(scratch::within(&settings.data, async |data| compare(&settings, data).await)).await
}

async fn compare(Settings { other, rounds, counts, .. }: &Settings, data: &Path) -> Result<()> {
    let setup = || Setup { data: Some(data.into()), ..Setup::generated(SIZE) };
    let desks =
        [Desk::start(setup()).await?, Desk::start(Setup { program: other.clone(), ..setup() }).await?];
    for desk in &desks {
        let unlimited = json!({"orders_per_10_seconds": u32::MAX, "weight_per_minute": 1_000_000});
        desk.control("/settings", unlimited).await?;
        work::declare_election(desk).await?;
    }

    // After thousands of orders, work in the background would add to the counts.
    if *counts {
        for (title, desk) in ["this build", "the other"].into_iter().zip(&desks) {
            println!("{}", counts::table(title, desk).await?);
        }
    }

    println!("| CPU time of all nodes | this build | the other | ratio |\n|---|---|---|---|");
    for operation in Operation::ALL {
        println!("{}", row(operation, &desks, *rounds).await?);
    }

    for desk in desks {
        desk.finish().await?;
    }
    Ok(())
}

/// Lets the desks take turns with one operation, and returns its row of the table.
async fn row(operation: Operation, desks: &[Desk; 2], rounds: usize) -> Result<String> {
    let mut costs = [Vec::new(), Vec::new()];
    let mut sides = [0, 1];
    for _ in 0..rounds {
        shuffle(&mut sides);
        for side in sides {
            costs[side].push(micros_of(operation, &desks[side]).await?);
        }
    }

    let [own, others] = costs;
    let own_micros = median(&own);
    let other_micros = median(&others);
    let ratio = Ratio::of_turns(own.into_iter().zip(others)).context("the nodes have used no CPU time")?;
    Ok(format!("| {} | {own_micros:.0} µs | {other_micros:.0} µs | {ratio} |", operation.name()))
}

/// Runs a round, and returns the CPU time of all nodes for one operation.
async fn micros_of(operation: Operation, desk: &Desk) -> Result<f64> {
    let round = operation.prepare(desk, 1).await?;
    let before = Threads::read(&pids(desk)?)?;
    round.run().await?;

    let micros = Threads::read(&pids(desk)?)?.micros_since(&before) / round.count as f64;
    round.check().await?;
    Ok(micros)
}
