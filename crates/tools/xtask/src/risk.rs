//! `cargo xtask risk`: runs the checker of the risk rules, and proves with planted bugs that it finds
//! violations.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use planted::Bug;

use crate::args::Risk;
use crate::profile::{self, Profile};
use crate::seeds::{FIRST_FIXED, Regressions, of_the_code};

pub(crate) const PROGRAM: &str = "risk-checker";

const REGRESSIONS: Regressions = Regressions("crates/testing/risk-checker/seeds.txt");

/// Number of seeds in a test run: the fewest with which the checker demands that every probe has applied.
/// They take about a minute of CPU time.
const SEEDS: u64 = 1_000;

/// Maximum number of seeds for a planted bug. One that takes more could pass a test run unnoticed.
const PLANTED_SEEDS_MAX: u64 = 500;

/// Bugs of futures accounts. The simulation of a cluster must find them too.
const OF_FUTURES: [Bug; 3] = [Bug::HedgeSidesNetted, Bug::FundingCountedTwice, Bug::TriggeredStopBookedTwice];

/// Start of a line in which the checker reports a kind of violation.
const VIOLATION: &str = "violation ";

/// Builds the checker, and runs it as the options demand. Returns whether it found no violation, or with
/// `--planted` every bug.
pub(crate) fn risk(options: &Risk) -> Result<bool> {
    let program = profile::binary(PROGRAM)?;
    if options.planted { find_planted_bugs(&program) } else { check(&program, options) }
}

/// Runs the part of `cargo xtask test`, which has built the checker. Returns whether the seeds passed, and
/// whether the planted bugs were found. Without `first` the seeds follow the committed code.
pub(crate) fn test(first: Option<u64>) -> Result<Vec<bool>> {
    let program = Profile::Dev.directory().join(PROGRAM);

    let mut have_passed = check(&program, &Risk { from: first, ..Risk::default() })?;
    for seed in REGRESSIONS.read()? {
        have_passed &= check(&program, &Risk { seed: Some(seed), ..Risk::default() })?;
    }
    Ok(vec![have_passed, find_planted_bugs(&program)?])
}

/// Runs one seed or a range of them. Returns whether none breaks a risk rule.
fn check(program: &Path, options: &Risk) -> Result<bool> {
    // Without an option, the committed source code determines the first seed.
    let first = options.seed.or(options.from).map_or_else(of_the_code, Ok)?;
    let seeds = if options.seed.is_some() { 1 } else { options.seeds.unwrap_or(SEEDS) };

    let mut command = Command::new(program);
    let numbers = [
        ("--from", Some(first)),
        ("--seeds", Some(seeds)),
        ("--steps", options.steps),
        ("--level", options.level),
    ];
    for (name, number) in numbers {
        if let Some(number) = number {
            command.args([name, &number.to_string()]);
        }
    }
    command.args(options.market.iter().flat_map(|market| ["--market", market]));
    let output =
        command.stderr(Stdio::inherit()).output().context("cannot run the checker of the risk rules")?;
    let printed = String::from_utf8(output.stdout)?;
    print!("{printed}");

    // A seed repeats its failure in a test run only with the default level and number of steps.
    if first != FIRST_FIXED && options.level.is_none() && options.steps.is_none() {
        let violations = printed.lines().filter_map(|line| line.strip_prefix(VIOLATION));
        REGRESSIONS.add(violations.filter_map(seed_and_kind))?;
    }
    Ok(output.status.success())
}

/// Parses a line about a kind of violation, which begins with that kind and ends with its first seed.
fn seed_and_kind(violation: &str) -> Option<(u64, &str)> {
    Some((violation.rsplit(' ').next()?.parse().ok()?, violation.split(' ').next()?))
}

/// Runs the checker with each planted bug of the risk rules. Returns whether it finds all of them.
fn find_planted_bugs(program: &Path) -> Result<bool> {
    let bugs = [Bug::OF_RISK_RULES, &OF_FUTURES].concat();
    let mut found = 0;
    for bug in &bugs {
        let seeds = PLANTED_SEEDS_MAX.to_string();
        let Some(violation) = first_violation(program, &["--planted", bug.name(), "--seeds", &seeds])? else {
            println!("{:<26} not found within {seeds} seeds", bug.name());
            continue;
        };

        // A seed proves nothing if it also fails without the bug.
        let seed = violation.rsplit(' ').next().unwrap_or_default();
        let is_sound = first_violation(program, &["--seed", seed])?.is_none();
        ensure!(is_sound, "seed {seed} fails without a planted bug; run `cargo xtask risk --seed {seed}`");

        println!("{:<26} {violation}", bug.name());
        found += 1;
    }

    println!("{found} of {} planted bugs of the risk rules found", bugs.len());
    Ok(found == bugs.len())
}

/// Runs the checker, and returns its line about the first kind of violation. The line ends with a seed.
fn first_violation(program: &Path, arguments: &[&str]) -> Result<Option<String>> {
    let output = Command::new(program).args(arguments).stderr(Stdio::inherit()).output();
    let printed = String::from_utf8(output.context("cannot run the checker of the risk rules")?.stdout)?;
    Ok(printed.lines().find_map(|line| line.strip_prefix(VIOLATION)).map(str::to_owned))
}
