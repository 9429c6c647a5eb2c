//! `cargo xtask test`: runs every kind of test and ends with the line `N passed, N failed, N skipped`.
//!
//! Order: tests of the crates, end-to-end tests of the real binary with foreign clients, script floods, power cuts, and the
//! end-to-end tests that need the machine for themselves. The simulation uses the processor time that all but the last of
//! them leave. A failure does not stop the others; a failed build does.

use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::process::Command;
use std::thread::ScopedJoinHandle;

use anyhow::Result;

use crate::profile::{self, Profile, cargo_ci};
use crate::run::{root, succeeds, target};
use crate::runner::{END_TO_END, Environment, Runner, Selection};
use crate::timing::Timing;
use crate::{on_request, planted, risk, sim, tools};

/// Extent of a test run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Quick,
    Standard,
    Whole,
}

/// Number of power cuts under a cluster, and in a quick test run. The log alone gets five times as many.
const POWER_CUTS: u64 = 10;
const POWER_CUTS_QUICK: u64 = 5;

/// Name prefix of each kind of end-to-end tests.
const PARALLEL: &str = "parallel::";
const EXCLUSIVE: &str = "exclusive::";
const LONG: &str = "long::";

/// Number of end-to-end tests at a time. They mostly wait for timers.
const PARALLEL_THREADS: usize = 3;

/// Niceness of the simulation: the lowest priority.
const BACKGROUND: i32 = 19;

pub(crate) fn test(extent: Extent, filter: Option<&str>) -> Result<bool> {
    let mut parts = Timing::begin();
    let (program, mut environment) = std::thread::scope(|scope| {
        let installed = scope.spawn(tools::install);
        profile::build(&["--bin", "tenure", "--tests"])?;
        let program = if extent == Extent::Whole { Profile::Release } else { Profile::Ci }.program()?;
        anyhow::Ok((program, join(installed)?))
    })?;
    environment.push(("TENURE_BIN", program.clone().into()));
    match extent {
        Extent::Quick => environment.push(("TENURE_QUICK", "1".into())),
        Extent::Standard => {}
        Extent::Whole => environment.extend([("TENURE_WHOLE", "1".into()), new_seed()]),
    }
    let mut runner = Runner::new(environment)?;
    parts.end("build of the program and its tests, and installation of foreign clients");

    let filters = filter.as_slice();
    let is_wanted = |part: &str| filter.is_none_or(|filter| part.contains(filter));
    runner.run_doctests(filters)?;
    if is_wanted("scripts") {
        runner.add(flood_scripts()?);
    }
    parts.end("doctests and script floods");

    let end_to_end =
        |except, threads| Selection { program: Some(END_TO_END), filters, except, threads: Some(threads) };
    std::thread::scope(|scope| {
        let simulates = is_wanted("simulation") && extent != Extent::Quick;
        let simulation = simulates.then(|| scope.spawn(|| simulate(extent)));
        let checks_risk = is_wanted("risk") && extent != Extent::Quick;
        let risk_rules = checks_risk.then(|| scope.spawn(check_risk_rules));
        runner.run(&Selection { filters, except: &[PARALLEL, EXCLUSIVE, LONG], ..Selection::default() })?;
        parts.end("tests of the crates");
        runner.run(&end_to_end(&[EXCLUSIVE, LONG], PARALLEL_THREADS))?;
        parts.end(format!("end-to-end tests {PARALLEL}"));
        if is_wanted("power") {
            cut_power(&mut runner, &program, extent)?;
            parts.end("power cuts");
        }
        if let Some(simulation) = simulation {
            join(simulation)?.into_iter().for_each(|has_passed| runner.add(has_passed));
            parts.end("rest of the simulation");
        }
        if let Some(risk_rules) = risk_rules {
            join(risk_rules)?.into_iter().for_each(|has_passed| runner.add(has_passed));
            parts.end("rest of the risk checker");
        }
        anyhow::Ok(())
    })?;
    runner.run(&end_to_end(&[PARALLEL, LONG], 1))?;
    parts.end(format!("end-to-end tests {EXCLUSIVE}"));

    let totals = runner.totals()?;
    println!("{parts}\n{totals}");
    Ok(if tools::is_ci() { totals.all_passed() } else { totals.none_failed() })
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Returns the variable that gives the property tests new inputs.
fn new_seed() -> (&'static str, std::ffi::OsString) {
    let seed = RandomState::new().hash_one(0);
    println!("property tests run with PROPTEST_RNG_SEED={seed}");
    ("PROPTEST_RNG_SEED", seed.to_string().into())
}

/// Floods the script engine with scripts that exceed their limits. The build runs outside the checkout, as with `cargo
/// install --git`, where `.cargo/config.toml` has no effect.
fn flood_scripts() -> Result<bool> {
    let mut build = cargo_ci("build");
    build.current_dir(std::env::temp_dir()).env("CARGO_TARGET_DIR", target());
    build.args(["--example", "limits", "--manifest-path"]).arg(root().join("Cargo.toml"));
    Ok(succeeds(&mut build)? && succeeds(&mut Command::new(Profile::Ci.directory().join("examples/limits")))?)
}

/// Builds and runs the simulation at the lowest priority. Returns whether the seeds passed, and whether the planted bugs were found.
fn simulate(extent: Extent) -> Result<[bool; 2]> {
    // On Linux the priority belongs to the thread, and to the threads and programs that it starts.
    rustix::process::setpriority_process(None, BACKGROUND)?;
    let program = sim::build()?;
    let seeds = if extent == Extent::Whole { sim::SEEDS_WHOLE } else { sim::SEEDS };
    Ok([sim::sim(&program, seeds, None)?, planted::check_common_bugs(&program)?])
}

/// Builds and runs the checker of the risk rules at the lowest priority, like the simulation.
fn check_risk_rules() -> Result<[bool; 2]> {
    rustix::process::setpriority_process(None, BACKGROUND)?;
    risk::test()
}

fn cut_power(runner: &mut Runner, program: &Path, extent: Extent) -> Result<()> {
    if let Err(why) = on_request::check_disks() {
        return runner.add_skipped("power", &format!("{why:#}"));
    }
    let cuts = if extent == Extent::Quick { POWER_CUTS_QUICK } else { POWER_CUTS };
    runner.add(on_request::power(program, cuts, None)?);
    Ok(())
}

/// Runs the end-to-end tests whose name contains one of `filters`, one at a time, on a program that was built elsewhere.
pub(crate) fn with_program(program: &Path, filters: &[&str], mut environment: Environment) -> Result<bool> {
    environment.push(("TENURE_BIN", program.into()));
    let mut runner = Runner::new(environment)?;
    runner.run(&Selection { program: Some(END_TO_END), filters, except: &[], threads: Some(1) })?;
    let totals = runner.totals()?;
    println!("{totals}");
    Ok(totals.all_passed())
}
