//! `cargo xtask sim`: runs many seeds of the simulation and sums up the results. Each run is a process of its
//! own, so that no run affects the next.

pub(crate) mod books;
pub(crate) mod protection;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use planted::Bug;
use serde_json::Value;

use crate::profile;
use crate::run::{on_every_processor, succeeds};
use crate::seeds::{FIRST_FIXED, Regressions, of_the_code};

pub(crate) const PROGRAM: &str = "simulation";

/// Number of fixed seeds in a test run, and of fresh ones in a whole one; each takes about three seconds of
/// CPU time.
pub(crate) const SEEDS: u64 = 30;
pub(crate) const SEEDS_WHOLE: u64 = 300;

const REGRESSIONS: Regressions = Regressions("crates/testing/simulation/seeds.txt");

/// Number of seeds between two progress messages: a few minutes.
const PROGRESS_SEEDS: usize = 100;

/// Number of runs that are repeated to check that they are deterministic.
const REPEATED: usize = 3;

/// Minimum share of conclusive runs, in which enough happened for a verdict, in percent.
const CONCLUSIVE_MIN: usize = 90;

/// Refusal reasons that any large set of seeds must show: a control that never refused anything was not
/// tested.
const REFUSALS: [&str; 9] = [
    "FENCED",
    "EXPIRED",
    "WRONG_LEASE",
    "KILLED",
    "MODE",
    "BREAKER_OPEN",
    "LIMIT",
    "DUPLICATE_KEY",
    "ORDER_STATE",
];

/// Minimum number of seeds for the check of [`REFUSALS`]. The rarest reason occurs once in about five seeds.
const REFUSALS_SEEDS_MIN: usize = 50;

/// Maximum number of failed seeds whose violations are shown. At an older feature level most seeds fail.
const SHOWN_MAX: usize = 20;

/// Exit code of the simulation for wrong arguments.
const CALLED_WRONGLY: i32 = 2;

/// Result of one seed.
pub(crate) struct Run {
    seed: u64,
    /// Exit code. 0: no promise was broken; 1: one was; 3: inconclusive; `None`: killed by a signal, as after
    /// a failed assertion.
    code: Option<i32>,
    summary: Value,
    pub(crate) said: String,
}

impl Run {
    pub(crate) fn failed(&self) -> bool {
        !matches!(self.code, Some(0 | 3))
    }
}

/// Runs the seeds that once failed, `count` others from `first` on, and repeats some of them.
pub(crate) fn sim(program: &Path, count: u64, first: Option<u64>) -> Result<bool> {
    let first = first.map_or_else(of_the_code, Ok)?;
    let mut old = REGRESSIONS.read()?;
    old.retain(|seed| !(first..first + count).contains(seed));
    check(program, &old, &Vec::from_iter(first..first + count), &REFUSALS)
}

/// Runs the first `count` seeds from `first` on that have a futures account, and repeats some of them.
pub(crate) fn futures(program: &Path, count: u64, first: Option<u64>) -> Result<bool> {
    let first = first.map_or_else(of_the_code, Ok)?;
    let listing =
        Command::new(program).args(["--futures-from", &first.to_string(), &count.to_string()]).output();
    let listing = String::from_utf8(listing.context("cannot run the simulation")?.stdout)?;

    let fresh = listing.lines().map(str::parse).collect::<Result<Vec<u64>, _>>()?;
    check(program, &[], &fresh, &[])
}

/// Runs old and fresh seeds, and returns whether all have passed. Enough seeds must show each of the
/// `refusals`.
fn check(program: &Path, old: &[u64], fresh: &[u64], refusals: &[&str]) -> Result<bool> {
    let (count, first) = (fresh.len(), fresh.first().copied().unwrap_or_default());
    let started = Instant::now();
    let seeds = [old, fresh].concat();
    let runs = run_all(program, &[], &seeds)?;
    let repeated: Vec<u64> = seeds.iter().rev().take(REPEATED).copied().collect();
    let again = run_all(program, &[], &repeated)?;
    let differ: Vec<u64> = again
        .iter()
        .filter(|again| runs.iter().any(|run| run.seed == again.seed && run.summary != again.summary))
        .map(|run| run.seed)
        .collect();
    for seed in &differ {
        println!("seed {seed} is not deterministic: two runs gave different results");
    }
    let failed: Vec<&Run> = runs.iter().filter(|run| run.failed()).collect();
    for run in &failed {
        println!(
            "seed {} failed; repeat it with: cargo xtask sim --seed {}\n{}",
            run.seed, run.seed, run.said
        );
    }
    keep_failures(&REGRESSIONS, &runs, first)?;

    let fresh = runs.iter().filter(|run| !old.contains(&run.seed));
    let conclusive = fresh.filter(|run| run.code == Some(0)).count();
    println!("{}", figures(&runs, started));
    println!("commands that no seed has reached: {}", unreached(&runs, "commands"));
    println!("reasons for refusals that no seed has reached: {}", unreached(&runs, "reasons"));
    let refused = sums(&runs, "orders_refused");
    let unseen: Vec<&str> = match runs.len() {
        REFUSALS_SEEDS_MIN.. => refusals.iter().copied().filter(|it| !refused.contains_key(*it)).collect(),
        _ => Vec::new(),
    };
    if !unseen.is_empty() {
        println!("these refusals never occurred, so their checks were not tested: {}", unseen.join(", "));
    }
    println!(
        "{} seeds from {first}, of which {conclusive} conclusive, and {} earlier failures: {} failed, {} not \
         deterministic",
        count,
        old.len(),
        failed.len(),
        differ.len()
    );
    Ok(failed.is_empty()
        && differ.is_empty()
        && unseen.is_empty()
        && conclusive * 100 >= CONCLUSIVE_MIN * count)
}

/// Runs one seed and shows its output.
pub(crate) fn one(seed: u64) -> Result<bool> {
    let program = build()?;
    succeeds(Command::new(program).args(["--seed", &seed.to_string()]))
}

/// Builds the simulation. One build serves runs with and without a planted bug.
pub(crate) fn build() -> Result<PathBuf> {
    profile::binary(PROGRAM)
}

/// Adds the runs that have failed to the fixed seeds. A fixed seed that fails is there already.
fn keep_failures(regressions: &Regressions, runs: &[Run], first: u64) -> Result<()> {
    let failed = runs.iter().filter(|run| run.failed() && first != FIRST_FIXED);
    regressions.add(failed.map(|run| (run.seed, run.said.as_str())))
}

/// Returns the seeds that once failed, and then `count` consecutive ones. An older feature level has only the
/// latter.
fn with_regressions(
    regressions: &Regressions,
    first: u64,
    count: u64,
    level: Option<u32>,
) -> Result<Vec<u64>> {
    let mut seeds = if level.is_none() { regressions.read()? } else { Vec::new() };
    seeds.retain(|seed| !(first..first + count).contains(seed));
    seeds.extend(first..first + count);
    Ok(seeds)
}

/// Runs seeds in parallel, one for each processor.
fn run_all(program: &Path, flags: &[String], seeds: &[u64]) -> Result<Vec<Run>> {
    let (done, failed) = (AtomicUsize::new(0), AtomicUsize::new(0));
    on_every_processor(seeds, |seed| {
        let run = run(program, flags, *seed, None)?;
        if run.failed() {
            eprintln!("seed {seed} failed");
            failed.fetch_add(1, Ordering::Relaxed);
        }

        let done = done.fetch_add(1, Ordering::Relaxed) + 1;
        if done % PROGRESS_SEEDS == 0 {
            eprintln!("{done} of {} seeds, {} failed", seeds.len(), failed.load(Ordering::Relaxed));
        }
        Ok(run)
    })
}

/// Runs one seed, with or without a planted bug.
pub(crate) fn run(program: &Path, flags: &[String], seed: u64, bug: Option<Bug>) -> Result<Run> {
    let mut command = Command::new(program);
    command.args(flags).args(["--seed", &seed.to_string()]).stdin(Stdio::null());
    if let Some(bug) = bug {
        command.args(["--planted", bug.name()]);
    }
    let Output { status, stdout, stderr } = command.output().context("cannot run the simulation")?;
    let said = String::from_utf8_lossy(&stderr);
    ensure!(status.code() != Some(CALLED_WRONGLY), "{}", said.trim_end());
    Ok(Run {
        seed,
        code: status.code(),
        summary: serde_json::from_slice(&stdout).unwrap_or_default(),
        said: format!("{}\n{status}", said.trim_end()),
    })
}

/// Returns the flags for a run at this feature level; none for the newest.
fn level_flags(level: Option<u32>) -> Vec<String> {
    level.into_iter().flat_map(|level| ["--level".to_owned(), level.to_string()]).collect()
}

/// Runs a seed again, and returns whether it gives the same result. Otherwise no failure could be repeated.
fn repeats(program: &Path, flags: &[String], seed: u64, runs: &[Run]) -> Result<bool> {
    let again = run(program, flags, seed, None)?;
    let is_same = runs.iter().all(|run| run.seed != seed || run.summary == again.summary);
    if !is_same {
        println!("seed {seed} is not deterministic: two runs gave different results");
    }
    Ok(is_same)
}

/// Prints the violations of the first runs that have failed, and returns the number of all.
fn print_failures(runs: &[Run], flags: &[String]) -> usize {
    let failed = Vec::from_iter(runs.iter().filter(|run| run.failed()));
    for Run { seed, said, .. } in failed.iter().take(SHOWN_MAX) {
        println!(
            "seed {seed} failed; repeat it with: cargo xtask sim {} --seed {seed}\n{said}",
            flags.join(" ")
        );
    }
    failed.len()
}

/// Prints for each kind of harm the number of its seeds, and the first.
fn print_harms(runs: &[Run]) {
    let harms = sums(runs, "harms");
    println!("kinds of harm: {}", harms.len());
    for (harm, count) in harms {
        let seeds = runs.iter().filter(|run| run.summary["harms"].get(&harm).is_some()).map(|run| run.seed);
        println!("{count:>6}  {harm}; first in seed {}", seeds.min().unwrap_or_default());
    }
}

/// Returns the sums over all runs.
fn figures(runs: &[Run], started: Instant) -> Value {
    let sum = |what: &str| runs.iter().filter_map(|run| run.summary[what].as_u64()).sum::<u64>();
    serde_json::json!({
        "runs": runs.len(),
        "inconclusive": runs.iter().filter(|run| run.code == Some(3)).count(),
        "seconds": started.elapsed().as_secs(),
        "simulated_seconds": sum("simulated_ms") / 1000,
        "operations": sum("operations"),
        "acknowledged": sum("acknowledged"),
        "unknown": sum("unknown"),
        "refused": sum("refused"),
        "undecided": sum("undecided"),
        "digests_compared": sum("digests_compared"),
        "orders": sums(runs, "orders"),
        "orders_refused": sums(runs, "orders_refused"),
        "faults": sums(runs, "faults"),
    })
}

/// Returns the names whose count is 0 in every run.
fn unreached(runs: &[Run], what: &str) -> String {
    let names: Vec<String> =
        sums(runs, what).into_iter().filter(|(_, count)| *count == 0).map(|(name, _)| name).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// Sums counts that the summaries list by name.
fn sums(runs: &[Run], what: &str) -> BTreeMap<String, u64> {
    let mut sums: BTreeMap<String, u64> = BTreeMap::new();
    for (name, count) in runs.iter().filter_map(|run| run.summary[what].as_object()).flatten() {
        *sums.entry(name.clone()).or_default() += count.as_u64().unwrap_or_default();
    }
    sums
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreached_needs_zero_in_every_run() {
        let run = |set: u64, tick: u64| Run {
            seed: 0,
            code: Some(0),
            summary: serde_json::json!({"commands": {"Flush": 0, "Set": set, "Tick": tick}}),
            said: String::new(),
        };
        assert_eq!(unreached(&[run(0, 1), run(1, 0)], "commands"), "Flush");
        assert_eq!(unreached(&[run(0, 1)], "commands"), "Flush, Set");
    }
}
