//! `cargo xtask bench cost OTHER`: the cost of a lease write, a read and a filled order, in this build and in another.
//!
//! Each program runs a desk of its own, with logs and metrics as by default. The desks take turns with a round of [`work`], and the
//! one that begins alternates, so that other work on the machine affects both alike. The [`counts`] need no turns.

mod counts;
mod work;

use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Parser;
use serde_json::json;
use tests::desk::{Desk, Setup};
use tests::suite;

use self::work::{Operation, SIZE, pids};
use crate::cpu::Threads;
use crate::ratio::{Ratio, median};

/// Microseconds of CPU time for each of [`Operation::ALL`].
type Costs = [f64; Operation::ALL.len()];

/// Compare the CPU time of lease writes, reads and orders with that of another build.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench cost")]
pub(crate) struct Settings {
    /// The other program, built in the same profile.
    other: PathBuf,
    #[arg(long, default_value_t = 60, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..=1000))]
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
    suite::unless_stopped(compare(settings)).await
}

async fn compare(Settings { other, rounds, counts, data }: Settings) -> Result<()> {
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
    println!("{}", table(&costs)?);

    if counts {
        for (title, desk) in ["this build", "the other"].into_iter().zip(&desks) {
            println!("{}", counts::table(title, desk).await?);
        }
    }

    for desk in desks {
        desk.finish().await?;
    }
    Ok(())
}

async fn round(desk: &Desk) -> Result<Costs> {
    let mut costs = Costs::default();
    for (cost, operation) in costs.iter_mut().zip(Operation::ALL) {
        let round = operation.prepare(desk).await?;
        let before = Threads::read(&pids(desk)?)?;
        round.run().await?;

        *cost = Threads::read(&pids(desk)?)?.micros_since(&before) / operation.count();
        round.check().await?;
    }
    Ok(costs)
}

fn table(costs: &[Vec<Costs>; 2]) -> Result<String> {
    let mut text =
        String::from("| CPU time of all nodes | this build | the other | ratio |\n|---|---|---|---|\n");
    for (column, operation) in Operation::ALL.into_iter().enumerate() {
        let [own, others] =
            costs.each_ref().map(|rounds| Vec::from_iter(rounds.iter().map(|round| round[column])));
        let (own_micros, other_micros) = (median(&own), median(&others));
        let ratio =
            Ratio::of_turns(own.into_iter().zip(others)).context("the nodes have used no CPU time")?;
        text += &format!("| {} | {own_micros:.0} µs | {other_micros:.0} µs | {ratio} |\n", operation.name());
    }
    Ok(text)
}
