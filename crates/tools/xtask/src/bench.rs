//! `cargo xtask bench …`: builds and runs a benchmark on this machine. `docs/benchmarks.md` has the method
//! and the figures.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use crate::run::{cargo, existing, root, succeeds, target};
use crate::runner::Environment;
use crate::{dist, libraries, profile, test, test_tools, tools};

/// Environment variable with a program to measure in place of a new build.
const PROGRAM: &str = "TENURE_BIN";

/// End-to-end tests with goals for their times.
const WITH_GOALS: [&str; 9] = [
    "exclusive::",
    "::report::",
    "::tls_cost::",
    "::exec::",
    "::scripts::",
    "::status::",
    "::cluster::dev::",
    "::gateway_leader_killed::",
    "::holder_and_leader_killed::",
];

/// Measures Tenure beside etcd and Redis, which are installed first.
pub(crate) fn compare(arguments: &[String]) -> Result<bool> {
    let servers = tools::compared()?;
    succeeds(benchmark("compare")?.args(arguments).envs(servers))
}

/// Measures the time that an order loses. etcd and the libraries of the Python client are installed first.
pub(crate) fn order(arguments: &[String]) -> Result<bool> {
    let baselines = baselines()?;
    succeeds(benchmark("order")?.args(arguments).envs(baselines))
}

/// Runs a benchmark that needs no other server. It parses its own arguments.
pub(crate) fn on_desk(name: &str, arguments: &[String]) -> Result<bool> {
    succeeds(benchmark(name)?.args(arguments))
}

/// Measures a backup and a report at two ages of a desk. The benchmark times only commands of the program, so
/// it can itself be the build of the tests.
pub(crate) fn year(days: u32, given: Option<&Path>) -> Result<bool> {
    let program = given.map_or_else(program, existing)?;
    let mut bench = command(&profile::binary("bench")?, &program);
    succeeds(bench.args(["year", "--days", &days.to_string()]).envs(test_tools::require(&[tools::FAKETIME])?))
}

/// Measures the verification and the statement. The node runs in the benchmark's process, under paused time.
pub(crate) fn books(fills: u64) -> Result<bool> {
    succeeds(Command::new(profile::binary("books-benchmark")?).arg(fills.to_string()))
}

/// Measures the clients. The libraries of the Python client are installed first.
pub(crate) fn clients(arguments: &[String]) -> Result<bool> {
    let python = libraries::python(&target().join("tools"))?;
    succeeds(benchmark("clients")?.args(arguments).env("TENURE_PYTHON", python))
}

/// Measures take-overs and state files, with the bots of the exchange port's tests.
pub(crate) fn standby() -> Result<bool> {
    let tools = target().join("tools");
    let mut bench = Command::new(libraries::venue_python(&tools)?);
    bench.args(["-B", "bench_standby.py"]).current_dir(root().join("tests/port"));
    succeeds(bench.env(PROGRAM, program()?.canonicalize()?).env("TENURE_PYTHON", libraries::python(&tools)?))
}

/// Runs the end-to-end tests that measure times, and checks each time against its goal.
pub(crate) fn goals() -> Result<bool> {
    test::with_program(&program()?, &WITH_GOALS, vec![("TENURE_GOALS", "1".into())])
}

/// Installs the other servers and the libraries of the Python client, and returns the environment that names
/// them.
pub(crate) fn baselines() -> Result<Environment> {
    let mut environment = tools::compared()?;
    environment.push((tools::PYTHON, libraries::python(&target().join("tools"))?.into()));
    Ok(environment)
}

/// Returns a command of the program `bench` that measures a given build of Tenure.
pub(crate) fn command(bench: &Path, program: &Path) -> Command {
    let mut command = Command::new(bench);
    // The data is on a disk, which a temporary directory may not be.
    command.env(PROGRAM, program).env("TENURE_BENCH_DATA", target().join("bench"));
    command
}

/// Builds Tenure and the benchmarks, and returns the command that starts one of them.
fn benchmark(name: &str) -> Result<Command> {
    let mut bench = command(&build()?, &program()?);
    bench.arg(name);
    if std::env::var_os(PROGRAM).is_none() {
        bench.env("TENURE_BUILD", "profile `dist`");
    }
    Ok(bench)
}

/// Returns the program to measure: that of the variable, or a new build of the program of the packages.
pub(crate) fn program() -> Result<PathBuf> {
    std::env::var_os(PROGRAM).map_or_else(dist::build, |program| existing(program.as_ref()))
}

/// Builds the benchmarks in the profile `dist`.
fn build() -> Result<PathBuf> {
    // In the usual build directory, the profile would write into the directory of the packages.
    let directory = target().join("dist-build");
    let mut build = cargo();
    build.args(["build", "--profile", "dist", "--package", "bench"]).env("CARGO_TARGET_DIR", &directory);
    ensure!(succeeds(&mut build)?, "the build failed; see the errors above");
    Ok(directory.join("dist/bench"))
}
