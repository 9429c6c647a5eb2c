//! `cargo xtask test`: runs every kind of test and ends with the line `N passed, N failed`.
//!
//! Order: unit tests of the crates, end-to-end tests of the real binary with foreign clients, script floods, power
//! cuts, simulation. A failure does not stop the others; a failed build does.

use std::ffi::OsString;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};

use crate::profile::{self, Profile, cargo_ci};
use crate::run::{output, root, succeeds, target};
use crate::timing::Timing;
use crate::{on_request, planted, sim, tools};

/// Extent of a test run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Quick,
    /// Runs one in [`SHARES`] of the tests that need the machine for themselves. The commit chooses them, so each runs
    /// after that many commits on average.
    Share,
    Whole,
}

const SHARES: u64 = 3;

/// Number of power cuts under a cluster, and in a quick test run. The log alone gets five times as many.
const POWER_CUTS: u64 = 10;
const POWER_CUTS_QUICK: u64 = 5;

/// Name prefix of each kind of end-to-end tests, and how many of them may run at a time.
const BESIDE: (&str, &str) = ("beside::", "3");
const ALONE: (&str, &str) = ("alone::", "1");
const ASKED: &str = "asked::";

/// Arguments of `cargo test` for the end-to-end tests.
const END_TO_END: [&str; 3] = ["--test", "e2e", "--"];

#[derive(Default)]
struct Totals {
    passed: usize,
    failed: usize,
    /// Test programs that failed without reporting a failed test.
    broken: usize,
}

impl Totals {
    fn add(&mut self, has_passed: bool) {
        self.passed += usize::from(has_passed);
        self.failed += usize::from(!has_passed);
    }
}

pub(crate) fn test(extent: Extent, filter: Option<&str>) -> Result<bool> {
    let quick = extent == Extent::Quick;
    let mut parts = Timing::begin();
    // Built first, so that a compile error shows before anything is installed.
    profile::build(&["--bin", "tenure", "--tests"])?;
    let profile = if extent == Extent::Whole && filter.is_none() { Profile::Release } else { Profile::Ci };
    let program = profile.program()?;
    parts.end("build of the program and its tests");
    let environment = tools::install()?;
    parts.end("installation of foreign clients");
    let mut totals = Totals::default();

    for targets in ["--tests", "--doc"] {
        let mut units = cargo_ci("test");
        units.args([targets, "--no-fail-fast"]).args(filter).arg("--");
        units.args([BESIDE.0, ALONE.0, ASKED].into_iter().flat_map(|suite| ["--skip", suite]));
        units.envs(environment.iter().map(|(name, value)| (name, value)));
        run(&mut units, &mut totals)?;
    }
    parts.end("tests of the crates");

    for (suite, threads) in [BESIDE, ALONE] {
        let mut names = end_to_end(suite, filter)?;
        if extent == Extent::Share && suite == ALONE.0 {
            names = share(names, sim::of_the_commit()?);
        }
        if names.is_empty() {
            continue;
        }
        let mut command = cargo_ci("test");
        command.args(END_TO_END).args(["--exact", "--test-threads", threads]).args(names);
        command.env("TENURE_BIN", &program);
        command.envs(environment.iter().map(|(name, value)| (name, value)));
        if quick {
            command.env("TENURE_QUICK", "1");
        }
        run(&mut command, &mut totals)?;
        parts.end(format!("end-to-end tests {suite}"));
    }
    let is_wanted = |name: &str| filter.is_none_or(|part| name.contains(part));
    if is_wanted("scripts") {
        totals.add(flood_scripts()?);
        parts.end("script floods");
    }
    if is_wanted("power") {
        match on_request::check_disks() {
            Ok(()) => totals.add(on_request::power(
                profile,
                if quick { POWER_CUTS_QUICK } else { POWER_CUTS },
                None,
            )?),
            Err(why) if tools::is_ci() => return Err(why.context("CI must not skip the power cuts")),
            Err(why) => println!("WARNING: skipping the power cuts: {why:#}"),
        }
        parts.end("power cuts");
    }
    if is_wanted("simulation") {
        sim::build()?;
        parts.end("build of the simulation");
        totals.add(sim::sim(if quick { sim::SEEDS_QUICK } else { sim::SEEDS }, None)?);
        parts.end("simulation");
        if !quick {
            totals.add(planted::check_common_bugs()?);
            parts.end("planted bugs");
        }
    }
    println!("{parts}");
    let Totals { passed, failed, broken } = totals;
    println!("{passed} passed, {} failed", failed + broken);
    Ok(failed + broken == 0)
}

/// Returns the tests that run with this commit.
fn share(names: Vec<String>, commit: u64) -> Vec<String> {
    let turns = (commit % SHARES..).step_by(SHARES as usize).map(|at| at as usize);
    turns.map_while(|at| names.get(at).cloned()).collect()
}

/// Floods the script engine with scripts that exceed their limits. The build runs outside the checkout, as with `cargo
/// install --git`, where `.cargo/config.toml` has no effect.
fn flood_scripts() -> Result<bool> {
    let mut build = cargo_ci("build");
    build.current_dir(std::env::temp_dir()).env("CARGO_TARGET_DIR", target());
    build.args(["--example", "limits", "--manifest-path"]).arg(root().join("Cargo.toml"));
    Ok(succeeds(&mut build)? && succeeds(&mut Command::new(Profile::Ci.directory().join("examples/limits")))?)
}

/// Runs one of the end-to-end tests that need an environment variable, and shows its output.
pub(crate) fn run_requested(name: &str, environment: &[(&str, OsString)]) -> Result<bool> {
    run_requested_in(Profile::Release, name, environment)
}

/// Like [`run_requested`], with the program of this profile.
pub(crate) fn run_requested_in(
    profile: Profile,
    name: &str,
    environment: &[(&str, OsString)],
) -> Result<bool> {
    let mut command = cargo_ci("test");
    command.args(END_TO_END).args(["--exact", "--nocapture", &format!("{ASKED}{name}")]);
    command.env("TENURE_BIN", profile.program()?);
    command.envs(environment.iter().map(|(name, value)| (name, value)));
    let mut totals = Totals::default();
    run(&mut command, &mut totals)?;
    // An unknown test name would also succeed, so one test must have passed.
    Ok(totals.passed == 1 && totals.failed + totals.broken == 0)
}

/// Runs the end-to-end tests with this name prefix on a binary that was built elsewhere.
pub(crate) fn with_binary(binary: &Path, beginning: &str) -> Result<bool> {
    let names = end_to_end(beginning, None)?;
    let mut command = cargo_ci("test");
    command.args(END_TO_END).args(["--exact", "--test-threads", "1"]).args(&names);
    command.env("TENURE_BIN", binary);
    let mut totals = Totals::default();
    run(&mut command, &mut totals)?;
    Ok(totals.passed == names.len() && !names.is_empty())
}

/// Returns the names of the end-to-end tests of one kind that contain the filter.
fn end_to_end(suite: &str, filter: Option<&str>) -> Result<Vec<String>> {
    let listed = output(cargo_ci("test").args(END_TO_END).args(["--list", "--format", "terse"]))?;
    let names = listed.lines().filter_map(|line| line.strip_suffix(": test"));
    let wanted =
        names.filter(|name| name.starts_with(suite) && filter.is_none_or(|part| name.contains(part)));
    Ok(wanted.map(str::to_owned).collect())
}

/// Runs tests, shows their output and adds up their results.
fn run(command: &mut Command, totals: &mut Totals) -> Result<()> {
    let mut child = command.stdout(Stdio::piped()).spawn().context("cannot run cargo")?;
    let stdout = child.stdout.take().context("standard output is not piped")?;
    let mut failed = 0;
    for line in BufReader::new(stdout).lines() {
        let line = line?;
        println!("{line}");
        if let Some((now_passed, now_failed)) = counts(&line) {
            totals.passed += now_passed;
            failed += now_failed;
        }
    }
    let ended_well = child.wait()?.success();
    totals.failed += failed;
    totals.broken += usize::from(!ended_well && failed == 0);
    Ok(())
}

/// Returns the passed and failed tests of a line like `test result: ok. 12 passed; 0 failed; …`.
fn counts(line: &str) -> Option<(usize, usize)> {
    let (_, rest) = line.strip_prefix("test result: ")?.split_once(". ")?;
    let mut counts = rest.split("; ").map(|part| part.split(' ').next().and_then(|count| count.parse().ok()));
    Some((counts.next()??, counts.next()??))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slow_test_gets_a_turn() {
        let names: Vec<String> = ["a", "b", "c", "d"].map(String::from).into();
        assert_eq!(share(names.clone(), 6), ["a", "d"]);
        assert_eq!(share(names.clone(), 7), ["b"]);
        assert_eq!(share(names, 8), ["c"]);
    }

    #[test]
    fn results_are_counted() {
        let line =
            "test result: FAILED. 12 passed; 3 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1s";
        assert_eq!(counts(line), Some((12, 3)));
        assert_eq!(counts("test x ... ok"), None);
    }
}
