//! `cargo xtask bench take-over`: how soon a desk of real size trades again after a failover, and what it
//! costs while idle.
//!
//! Each scenario of `busy`, `scenarios` and `volume` has a desk of its own: three nodes and a simulated
//! exchange in real processes. It ends with an audit of the log against the exchange's ledger. A failed
//! scenario does not stop the others.

mod busy;
mod figure;
mod scenarios;
mod volume;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum, value_parser};
use futures_util::future::join_all;
use tests::desk::{Setup, Size};
use tests::suite;

use crate::{page, scratch};
use figure::Figure;

/// Scenarios of one stage run at the same time. One of each pair mostly waits.
const STAGES: [&[Scenario]; 5] = [
    &[Scenario::Busy],
    &[Scenario::BusyFutures, Scenario::IdleFutures],
    &[Scenario::Kills],
    &[Scenario::Outage, Scenario::Empty],
    &[Scenario::Idle, Scenario::Volume],
];

/// Measure failovers of a desk of real size, and compare the figures with their goals.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench take-over")]
pub(crate) struct Settings {
    /// Scenarios to run. Default: all.
    scenarios: Vec<Scenario>,
    /// Number of failures of each kind in the scenarios `busy`, `busy-futures` and `kills`.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..=200))]
    kills: u32,
    /// Use a tenth of the orders and trades, to test the benchmark itself.
    #[arg(long)]
    trial: bool,
    /// Write the figures into docs/benchmarks-loads.md.
    #[arg(long, conflicts_with_all = ["scenarios", "trial"])]
    page: bool,
    /// Directory for the data and the logs of the nodes. Those of a failed scenario are kept.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// Time from a failure to the next accepted order in the slowest symbol, at 50 orders a second.
    Busy,
    /// The same on a futures account in hedge mode, at 15 orders a second and under Binance's limits.
    BusyFutures,
    /// Request weight of that desk while it is idle.
    IdleFutures,
    /// Time from a kill to the next accepted order, with 200 and with 2,000 symbols.
    Kills,
    /// Time to open all symbols after foreign trades and expiries during an outage.
    Outage,
    /// First order and failover of a desk with many symbols and no orders.
    Empty,
    /// Request weight of the idle desk.
    Idle,
    /// CPU time and failover with up to 20,000 open orders.
    Volume,
}

/// Runs the scenarios and prints their figures. Fails if a scenario fails or a figure misses its goal.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    suite::unless_stopped(run_stages(settings)).await
}

async fn run_stages(settings: Settings) -> Result<()> {
    scratch::prepare(&settings.data)?;
    let run = page::run_line(settings.page, None, "", &settings.data)?;
    println!("{run}\n\n{}", figure::HEAD);

    let mut table = format!("{run}\n\n{}\n", figure::PAGE_HEAD);
    let mut failures = 0;
    for stage in STAGES {
        let wanted = stage
            .iter()
            .filter(|scenario| settings.scenarios.is_empty() || settings.scenarios.contains(scenario));
        let results = join_all(wanted.map(|scenario| scenario.report(&settings))).await;

        for result in &results {
            let Some(figures) = result else {
                failures += 1;
                continue;
            };
            if !figures.iter().all(Figure::is_met) {
                failures += 1;
            }

            table.extend(figures.iter().map(Figure::page_row));
        }
    }

    if settings.page {
        page::write(page::LOADS, "take-over", &table)?;
    }
    ensure!(failures == 0, "{failures} of the scenarios failed or missed a goal");
    println!("\nIn each scenario the log equals the ledger, and no order was sent twice.");
    Ok(())
}

impl Scenario {
    /// Runs the scenario and prints its rows. Returns them, or `None` if it has failed.
    async fn report(self, settings: &Settings) -> Option<Vec<Figure>> {
        let figures = match self {
            Self::Busy => busy::run(settings, &busy::SPOT).await,
            Self::BusyFutures => busy::run(settings, &busy::FUTURES).await,
            Self::IdleFutures => scenarios::idle_futures(settings).await,
            Self::Kills => scenarios::kills(settings).await,
            Self::Outage => scenarios::outage(settings).await,
            Self::Empty => scenarios::empty(settings).await,
            Self::Idle => scenarios::idle(settings).await,
            Self::Volume => volume::run(settings).await,
        };
        match &figures {
            Ok(figures) => figures.iter().for_each(|figure| println!("{figure}")),
            Err(error) => {
                eprintln!("{self:?} failed, see the logs in {}: {error:#}", settings.data.display())
            }
        }
        figures.ok()
    }
}

impl Settings {
    fn setup(&self, size: Size) -> Setup {
        Setup { data: Some(self.data.clone()), ..Setup::generated(size) }
    }

    fn futures_setup(&self, size: Size, position_max: u32) -> Setup {
        Setup { data: Some(self.data.clone()), ..Setup::generated_futures(size, position_max) }
    }

    /// Returns the number of orders or trades of this run for that of a full one.
    fn scaled(&self, full: usize) -> usize {
        if self.trial { full / 10 } else { full }
    }
}
