//! `cargo xtask bench compare`: Tenure beside etcd, Redis and another build of Tenure, with the same clients.
//!
//! Each round has new clusters. The systems take turns, so that other work on the machine affects all alike.
//! Only ratios are meaningful, and only as far as their intervals are narrow.
//!
//! Modules in reading order: [`scenario`] (workloads), [`system`] with [`tenure`], [`etcd`], [`redis`] and
//! [`floor`] (servers and their clients), [`turns`] with [`load`], [`failover`] and [`idle`] (measurements),
//! [`results`], [`report`] and [`plot`].

pub(crate) mod elections;
pub(crate) mod etcd;
mod failover;
pub(crate) mod floor;
mod idle;
mod load;
mod plot;
mod raw;
mod redis;
mod report;
mod results;
mod scenario;
mod system;
mod tenure;
mod turns;

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::{Parser, value_parser};
use tests::suite;
use tokio::task::LocalSet;

use self::failover::Fault;
use self::results::Results;
use self::scenario::{Kind, Scenario};
use self::system::{Program, System};
use crate::machine::Machine;
use crate::{page, scratch};

/// Size of a value in etcd and in Redis, and of a lease's holder.
const VALUE_BYTES: usize = 64;

/// Maximum number of attempts to measure a load without a leader change or a failed request.
const ATTEMPTS_MAX: usize = 3;

/// Kills for each frozen leader, and for each failover of a desk.
const KILLS_PER_FREEZE: u32 = 5;

/// Measure Tenure beside etcd, Redis and another build, in interleaved rounds.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench compare", after_help = format!("Scenarios: {}", scenario::names()))]
pub(crate) struct Settings {
    /// Scenarios to run. A part of a name, such as `write`, `read-64` or `slow`, selects a group. Default:
    /// all.
    scenarios: Vec<String>,
    /// Systems to measure. Default: all whose program is known.
    #[arg(long, value_delimiter = ',')]
    systems: Vec<System>,
    /// Another build of Tenure to compare with.
    #[arg(long, value_name = "PROGRAM")]
    other: Option<PathBuf>,
    /// Profile of that build, for the report.
    #[arg(long, value_name = "TEXT", default_value = "another build", requires = "other")]
    other_build: String,
    /// Number of rounds. Each measures every scenario on new clusters of every system.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Seconds of a load on each system in a round, unless its ratios are narrow before.
    #[arg(long, default_value_t = 15, value_parser = value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Delay Tenure's answers to a single client by this many percent, to see whether the benchmark detects
    /// that.
    #[arg(long, value_name = "PERCENT", default_value_t = 0, conflicts_with = "page")]
    plant_delay: u16,
    /// Number of kills in all rounds together. `freeze` and `order` make a fifth of them.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..=1000))]
    kills: u32,
    /// Write the figures into docs/benchmarks.md, and the plot and the full tables beside it.
    #[arg(long, conflicts_with_all = ["scenarios", "systems"])]
    page: bool,
    /// Directory for the data and the logs of the nodes. Those of a failed measurement are kept.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

/// Runs the scenarios and prints their figures. Fails if a measurement fails.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    LocalSet::new().run_until(suite::unless_stopped(compare(&settings))).await
}

async fn compare(settings: &Settings) -> Result<()> {
    let scenarios = scenario::select(&settings.scenarios)?;
    let mut programs = system::programs(settings, page::build(settings.page)?)?;
    let is_possible =
        scenarios.iter().any(|scenario| programs.iter().any(|program| scenario.runs_on(program.system)));
    ensure!(
        is_possible,
        "none of these scenarios runs on these systems; add a scenario, or a system to --systems"
    );

    let mut notes = notes(settings, &programs)?;
    let mut results = Results::default();
    let mut failures = 0;
    for round in 0..settings.rounds {
        for scenario in &scenarios {
            let name = format!("round {}, {}", round + 1, scenario.name);
            let measured = Vec::from_iter(programs.iter().filter(|program| scenario.runs_on(program.system)));
            let attempts = if matches!(scenario.kind, Kind::Load(_)) { ATTEMPTS_MAX } else { 1 };

            for attempt in 1..=attempts {
                eprintln!("{name}");
                match settings.measure(scenario, &measured, round).await {
                    Ok(round_results) => {
                        results.append(round_results);
                        break;
                    }
                    Err(error) => eprintln!("{name}: {error:#}"),
                }

                // The report lists every failed attempt, but only the last one fails the run.
                if attempt == attempts {
                    failures += 1;
                    notes.push(("failed", name.clone()));
                } else {
                    notes.push(("repeated", name.clone()));
                }
            }
        }
        // Another system is started first in each round.
        programs.rotate_left(1);
    }

    let summary = report::summary(&notes, &report::headlines(&scenarios, &results));
    let loads = report::loads(&scenarios, &results);
    println!("\n{summary}\n{loads}");
    if settings.page {
        std::fs::write(page::path(page::MAIN).with_extension("svg"), plot::draw(&scenarios, &results))?;
        let short = report::summary(&notes, &report::first_headlines(&scenarios, &results));
        page::write(page::MAIN, "summary", &format!("![Tenure beside etcd](benchmarks.svg)\n\n{short}"))?;
        page::write(page::LOADS, "loads", &format!("{summary}\n{loads}"))?;
    }

    ensure!(failures == 0, "{failures} of the measurements failed; see the errors above");
    Ok(())
}

/// Returns the facts that the figures depend on, as the rows of a table.
fn notes(settings: &Settings, programs: &[Program]) -> Result<Vec<(&'static str, String)>> {
    let Settings { rounds, seconds, kills, plant_delay, data, .. } = settings;
    scratch::prepare(data)?;
    let date = page::today();
    let mut notes = vec![
        ("run", format!("{date}: `--rounds {rounds} --seconds {seconds} --kills {kills}`")),
        ("machine", format!("{}; {}", Machine::describe(data)?, raw::costs(data)?)),
    ];
    if *plant_delay > 0 {
        notes.push(("planted delay", format!("{plant_delay} % for Tenure, only in the loads of one client")));
    }
    notes.extend(programs.iter().map(|program| (program.system.name(), program.build.clone())));
    Ok(notes)
}

impl Settings {
    /// Measures one round of a scenario in a directory of its own, which is kept if it fails.
    async fn measure(&self, scenario: &Scenario, programs: &[&Program], round: u32) -> Result<Results> {
        scratch::within(&self.data, async |data| self.measure_in(data, scenario, programs, round).await).await
    }

    async fn measure_in(
        &self,
        data: &Path,
        scenario: &Scenario,
        programs: &[&Program],
        round: u32,
    ) -> Result<Results> {
        // Divides a total among the rounds. The first rounds take the remainder.
        let share = |total: u32| (total + self.rounds - 1 - round) / self.rounds;
        let kills = share(self.kills);
        let freezes = share(self.kills.div_ceil(KILLS_PER_FREEZE));

        match scenario.kind {
            Kind::Load(load) => turns::measure(self, (scenario, load), programs, data).await,
            Kind::Kill => failover::writes((scenario, Fault::Kill), programs, data, kills).await,
            Kind::Freeze => failover::writes((scenario, Fault::Freeze), programs, data, freezes).await,
            Kind::Order => failover::orders(scenario, programs, data, freezes).await,
            Kind::Idle => idle::measure(scenario, programs, data).await,
        }
    }
}

/// Returns the name of a client's key and lease.
fn key(client: usize) -> String {
    format!("bench-{client:03}")
}

fn value() -> String {
    "v".repeat(VALUE_BYTES)
}
