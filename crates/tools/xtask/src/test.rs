//! `cargo xtask test`: runs every kind of test and ends with the line `N passed, N failed, N skipped`.
//!
//! The run first announces its duration and the tools that it installs. One build follows, beside their
//! installation. The tests of the crates and the end-to-end tests then run in the foreground. The simulation,
//! the checker of the risk rules and the other checks run at the lowest priority, in the CPU time that is
//! left. A failure does not stop the others; a failed build does.
//!
//! CI runs `cargo test --workspace` itself, and each [`Part`] that this leaves out.

use std::path::Path;
use std::process::Command;
use std::thread::{Scope, ScopedJoinHandle};

use anyhow::Result;
use clap::ValueEnum;

use crate::profile::{self, Profile, cargo_workspace};
use crate::run::{root, succeeds, target};
use crate::runner::{END_TO_END, Environment, Runner, Selection};
use crate::sim::protection::Bots;
use crate::test_tools::{self, Installed, Tool};
use crate::timing::Timing;
use crate::{check, fuzz, on_request, planted, risk, seeds, sim, tools};

/// Extent of a test run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Quick,
    Standard,
    Whole,
}

impl Extent {
    /// Returns the first seed of the simulations and checkers; `None` for fresh ones.
    fn first_seed(self) -> Option<u64> {
        (self != Self::Whole).then_some(seeds::FIRST_FIXED)
    }
}

/// A part of a test run that `cargo test --workspace` leaves out.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Part {
    /// Build everything, and install the foreign clients beside that
    Prepare,
    /// Run the simulations and the checkers with their fixed seeds, at the lowest priority
    Seeds,
    /// Run the tests with foreign clients, the script floods and the power cuts
    Foreign,
}

/// Approximate duration of a first build on two cores, and of each extent of a run after it.
const FIRST_BUILD_MINUTES: u32 = 14;
const QUICK_MINUTES: u32 = 4;
const STANDARD_MINUTES: u32 = 18;
const WHOLE_MINUTES: u32 = 75;

/// The targets of the one build: all programs and tests, so that clippy sees all code.
const TARGETS: [&str; 2] = ["--bins", "--tests"];

/// Number of power cuts under a cluster: one at each kind of moment. The log alone gets five times as many.
const POWER_CUTS: u64 = 5;

/// Variable that names the program under test.
const PROGRAM: &str = "TENURE_BIN";

/// Name prefix of each kind of end-to-end tests.
const PARALLEL: &str = "parallel::";
const EXCLUSIVE: &str = "exclusive::";
const LONG: &str = "long::";

/// Number of end-to-end tests at a time. They mostly wait for timers.
const PARALLEL_THREADS: usize = 5;

/// The end-to-end tests of a quick run, by a part of their names: a few for each interface.
const QUICK_END_TO_END: [&str; 7] = [
    "parallel::cluster::leadership::",
    "parallel::cluster::recovery::",
    "parallel::interfaces::health::",
    "parallel::leases::commands::",
    "parallel::redis::bad_input::",
    "parallel::redis::clients::redis_py",
    "parallel::trading::gateway::dev_prints",
];

/// Niceness of the work in the background: the lowest priority.
const BACKGROUND: i32 = 19;

/// Work in the background, with its name. It returns one verdict for each check that it has made.
type Background<'scope> = (&'static str, ScopedJoinHandle<'scope, Result<Vec<bool>>>);

/// Runs the tests whose name contains `filter`, of all parts or `only` of one, and with `checks` also
/// `cargo xtask check`. Returns whether all passed.
pub(crate) fn test(extent: Extent, filter: Option<&str>, only: Option<Part>, checks: bool) -> Result<bool> {
    let runs = |part| only.is_none_or(|only| only == part);
    let needed =
        test_tools::needed_by(|name| only != Some(Part::Seeds) && is_selected(name, extent, filter))?;
    if only.is_none() {
        println!("{}", expected_duration(extent, filter));
    }
    println!("{}\n", test_tools::announcement(&needed, checks, tools::is_root()));

    let mut parts = Timing::begin();
    let (mut runner, warnings) = prepare(extent, &needed)?;
    parts.end("build of the program and its tests, and installation of foreign clients");
    if only == Some(Part::Prepare) {
        println!("{parts}");
        return Ok(true);
    }

    // A quick run has such a suite only if the filter names it.
    let is_wanted = |part, suite: &str| {
        runs(part) && filter.map_or(extent != Extent::Quick, |filter| suite.contains(filter))
    };

    std::thread::scope(|scope| {
        let mut background = Vec::new();
        if is_wanted(Part::Seeds, "simulation") {
            background.push(in_background(scope, "simulation", move || simulate(extent)));
        }
        if is_wanted(Part::Seeds, "risk") {
            background.push(in_background(scope, "risk checker", move || risk::test(extent.first_seed())));
        }
        if is_wanted(Part::Seeds, "fuzz") {
            background.push(in_background(scope, "seeds of the fuzz targets", fuzz::try_seeds));
        }
        if checks {
            background.push(in_background(scope, "checks", || Ok(vec![check::check_after_build(&TARGETS)?])));
        }

        if only.is_none() && (filter.is_some() || extent != Extent::Quick) {
            runner.run_doctests(filter.as_slice())?;
        }
        if is_wanted(Part::Foreign, "scripts") {
            runner.add(flood_scripts()?);
        }
        parts.end("doctests and script floods");

        if runs(Part::Foreign) {
            let filters = filter.as_slice();
            let selection = Selection { filters, only_ignored: only.is_some(), ..Selection::default() };
            runner.run(&Selection { except: &[PARALLEL, EXCLUSIVE, LONG], ..selection })?;
            parts.end("tests of the crates");
            run_end_to_end(&mut runner, &mut parts, extent, selection)?;
        }
        if is_wanted(Part::Foreign, "power") {
            cut_power(&mut runner)?;
            parts.end("power cuts");
        }

        for (name, thread) in background {
            for has_passed in join(thread)? {
                runner.add(has_passed);
            }
            parts.end(format!("rest of the {name}"));
        }
        anyhow::Ok(())
    })?;

    let totals = runner.totals();
    println!("{parts}");
    for warning in warnings {
        println!("{warning}");
    }
    println!("{totals}");
    Ok(if tools::is_ci() { totals.all_passed() } else { totals.none_failed() })
}

/// Returns whether a run includes the test with this full name, unless it is a long test.
fn is_selected(name: &str, extent: Extent, filter: Option<&str>) -> bool {
    if let Some(filter) = filter {
        return name.contains(filter);
    }

    let is_end_to_end = name.starts_with(PARALLEL) || name.starts_with(EXCLUSIVE);
    if extent == Extent::Quick && is_end_to_end {
        return QUICK_END_TO_END.iter().any(|part| name.contains(part));
    }
    true
}

fn expected_duration(extent: Extent, filter: Option<&str>) -> String {
    let minutes = match extent {
        Extent::Quick => QUICK_MINUTES,
        Extent::Standard => STANDARD_MINUTES,
        Extent::Whole => WHOLE_MINUTES,
    };
    let tests = match filter {
        Some(filter) => format!("the time of the tests that match `{filter}`"),
        None => format!("about {minutes} minutes"),
    };
    format!(
        "On two cores this run takes {tests}, and about {FIRST_BUILD_MINUTES} minutes more for a first build."
    )
}

/// Builds everything while the tools are installed. Returns a runner that passes the programs to the tests,
/// and a warning for each tool that is missing.
fn prepare(extent: Extent, needed: &[&Tool]) -> Result<(Runner, Vec<String>)> {
    let (program, Installed { mut environment, warnings }) = std::thread::scope(|scope| {
        let installed = scope.spawn(move || test_tools::install(needed));
        profile::build(&TARGETS)?;

        let profile = if extent == Extent::Whole { Profile::Release } else { Profile::Dev };
        anyhow::Ok((profile.program()?, join(installed)?))
    })?;

    environment.push((PROGRAM, program.into()));
    environment.extend(on_request::power_environment(POWER_CUTS));
    match extent {
        Extent::Quick => environment.push(("TENURE_QUICK", "1".into())),
        Extent::Standard => {}
        Extent::Whole => environment.extend([("TENURE_WHOLE", "1".into()), new_seed()]),
    }
    Ok((Runner::new(environment)?, warnings))
}

/// Runs the end-to-end tests that may share the machine, and then those that run one at a time.
fn run_end_to_end(
    runner: &mut Runner,
    parts: &mut Timing,
    extent: Extent,
    selection: Selection,
) -> Result<()> {
    let is_quick = extent == Extent::Quick && selection.filters.is_empty();
    let filters = if is_quick { &QUICK_END_TO_END[..] } else { selection.filters };
    let end_to_end = |except, threads| Selection {
        program: Some(END_TO_END),
        filters,
        except,
        threads: Some(threads),
        ..selection
    };

    runner.run(&end_to_end(&[EXCLUSIVE, LONG], PARALLEL_THREADS))?;
    parts.end(format!("end-to-end tests {PARALLEL}"));

    runner.run(&end_to_end(&[PARALLEL, LONG], 1))?;
    parts.end(format!("end-to-end tests {EXCLUSIVE}"));
    Ok(())
}

fn in_background<'scope>(
    scope: &'scope Scope<'scope, '_>,
    name: &'static str,
    work: impl FnOnce() -> Result<Vec<bool>> + Send + 'scope,
) -> Background<'scope> {
    let thread = scope.spawn(|| {
        // On Linux the priority belongs to the thread, and to the threads and programs that it starts.
        rustix::process::setpriority_process(None, BACKGROUND)?;
        work()
    });
    (name, thread)
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Returns the variable that gives the property tests new inputs.
fn new_seed() -> (&'static str, std::ffi::OsString) {
    let seed = seeds::any();
    println!("property tests run with PROPTEST_RNG_SEED={seed}");
    ("PROPTEST_RNG_SEED", seed.to_string().into())
}

/// Floods the script engine with scripts that exceed their limits. The build runs outside the checkout, as
/// with `cargo install --git`, where `.cargo/config.toml` has no effect.
fn flood_scripts() -> Result<bool> {
    let mut build = cargo_workspace("build");
    build.current_dir(std::env::temp_dir()).env("CARGO_TARGET_DIR", target());
    // Without the same wrapper, cargo would build the libraries once more.
    build.env("RUSTC_WORKSPACE_WRAPPER", root().join(profile::WRAPPER));
    build.args(["--example", "limits", "--manifest-path"]).arg(root().join("Cargo.toml"));
    Ok(succeeds(&mut build)?
        && succeeds(&mut Command::new(Profile::Dev.directory().join("examples/limits")))?)
}

/// Runs the simulation. Returns whether the seeds of each kind passed, and whether the planted bugs were
/// found.
fn simulate(extent: Extent) -> Result<Vec<bool>> {
    let program = Profile::Dev.directory().join(sim::PROGRAM);
    let seeds = if extent == Extent::Whole { sim::SEEDS_WHOLE } else { sim::SEEDS };
    let protected =
        if extent == Extent::Whole { sim::protection::SEEDS_WHOLE } else { sim::protection::SEEDS };
    let books = if extent == Extent::Whole { sim::books::SEEDS_WHOLE } else { sim::books::SEEDS };
    let first = extent.first_seed();
    Ok(vec![
        sim::sim(&program, seeds, first)?,
        sim::protection::many(&program, protected, first, Bots::WithStops(None))?,
        sim::protection::many(&program, protected / 2, first, Bots::InMemory)?,
        sim::books::many(&program.with_file_name(sim::books::PROGRAM), books, first, None)?,
        planted::check_common_bugs(&program)?,
    ])
}

fn cut_power(runner: &mut Runner) -> Result<()> {
    if let Err(why) = on_request::check_disks() {
        runner.add_skipped("power", &format!("{why:#}"));
        return Ok(());
    }

    let filters = &[on_request::POWER_TEST];
    runner.run(&Selection { program: Some(END_TO_END), filters, threads: Some(1), ..Selection::default() })
}

/// Runs the end-to-end tests whose name contains one of `filters`, one at a time, on a program that was built
/// elsewhere.
pub(crate) fn with_program(program: &Path, filters: &[&str], environment: Environment) -> Result<bool> {
    let mut runner = runner_for(program, filters, environment)?;
    runner.run(&Selection {
        program: Some(END_TO_END),
        filters,
        threads: Some(1),
        ..Selection::default()
    })?;
    let totals = runner.totals();
    println!("{totals}");
    Ok(totals.all_passed())
}

/// Runs all end-to-end tests but the long ones on a program that was built elsewhere.
pub(crate) fn end_to_end(program: &Path) -> Result<bool> {
    let mut parts = Timing::begin();
    let mut runner = runner_for(program, &[PARALLEL, EXCLUSIVE], Environment::new())?;
    run_end_to_end(&mut runner, &mut parts, Extent::Standard, Selection::default())?;

    let totals = runner.totals();
    println!("{parts}\n{totals}");
    Ok(totals.all_passed())
}

/// Installs the tools of the tests whose name contains one of `filters`, and returns a runner that passes
/// them and `program` to the tests.
fn runner_for(program: &Path, filters: &[&str], mut environment: Environment) -> Result<Runner> {
    let needed = test_tools::needed_by(|name| filters.iter().any(|filter| name.contains(filter)))?;
    let installed = test_tools::install(&needed)?;
    for warning in installed.warnings {
        println!("{warning}");
    }

    environment.extend(installed.environment);
    environment.push((PROGRAM, program.into()));
    Runner::new(environment)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the variables of the tools that a run installs.
    fn installed_tools(extent: Extent, filter: Option<&str>) -> Vec<&'static str> {
        let needed = test_tools::needed_by(|name| is_selected(name, extent, filter)).unwrap();
        needed.iter().map(|tool| tool.variable).collect()
    }

    #[test]
    fn full_run_installs_every_tool() {
        let all = test_tools::needed_by(|_| true).unwrap();
        assert_eq!(installed_tools(Extent::Standard, None).len(), all.len());
        assert_eq!(installed_tools(Extent::Whole, None).len(), all.len());
    }

    #[test]
    fn quick_run_installs_three_tools() {
        let expected = [tools::PYTHON, tools::VENUE_PYTHON, tools::SYSTEMD_ANALYZE];
        assert_eq!(installed_tools(Extent::Quick, None), expected);
    }

    #[test]
    fn filter_matches_inside_a_test_name() {
        assert_eq!(installed_tools(Extent::Standard, Some("futures_through_faults")), [tools::VENUE_PYTHON]);
    }

    #[test]
    fn filter_selects_a_test_of_a_crate() {
        assert_eq!(installed_tools(Extent::Standard, Some("ccxt_agrees")), [tools::VENUE_PYTHON]);
    }

    #[test]
    fn filter_replaces_the_quick_selection() {
        assert_eq!(
            installed_tools(Extent::Quick, Some("console")),
            [tools::CHROMIUM, tools::CONSOLE_MODULES]
        );
    }

    /// Other tests of the same module need Python and Node.js.
    #[test]
    fn test_without_tools_installs_nothing() {
        assert!(installed_tools(Extent::Standard, Some("sentinel::isolated_sentinel")).is_empty());
    }
}
