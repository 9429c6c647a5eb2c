//! `cargo xtask bench …`: builds and runs a benchmark on this machine. The report of `etcd` goes into `docs/benchmarks`;
//! `take-over` prints its table, and `goals` writes `target/figures`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use crate::profile::Profile;
use crate::run::{cargo, output, root, succeeds, target};
use crate::{test, tools};

/// Rounds, of which the report shows medians, and seconds of each measurement. The whole run takes about 14 minutes.
const ROUNDS: &str = "3";
const SECONDS: &str = "8";

/// Rounds and seconds of a trial: enough to see that everything works.
const ROUNDS_TRIAL: &str = "1";
const SECONDS_TRIAL: &str = "2";

/// End-to-end tests with goals for their times.
const WITH_GOALS: [&str; 6] =
    ["exclusive::", "::report::", "::tls_cost::", "::exec::", "::scripts::", "::status::"];

/// Measures every scenario and writes the report into `docs/benchmarks`.
pub(crate) fn etcd() -> Result<bool> {
    run(ROUNDS, SECONDS, &root().join("docs/benchmarks"), None)
}

/// Measures every scenario or one of them briefly. The figures are too rough to publish.
pub(crate) fn etcd_trial(scenario: Option<&str>) -> Result<bool> {
    run(ROUNDS_TRIAL, SECONDS_TRIAL, &data(), scenario)
}

/// Runs a benchmark of a trading desk, which parses its own arguments.
pub(crate) fn on_desk(name: &str, arguments: &[String]) -> Result<bool> {
    succeeds(build()?.arg(name).args(arguments).env("TENURE_BENCH_DATA", data()))
}

/// Runs the end-to-end tests that measure times, and checks each time against its goal.
pub(crate) fn goals() -> Result<bool> {
    test::with_program(&Profile::Release.program()?, &WITH_GOALS, vec![("TENURE_GOALS", "1".into())])
}

fn run(rounds: &str, seconds: &str, reports: &Path, scenario: Option<&str>) -> Result<bool> {
    let mut bench = build()?;
    bench.args([rounds, seconds]).arg(data()).arg(reports).args(scenario);
    succeeds(bench.env("TENURE_ETCD", tools::etcd()?).env("TENURE_COMMIT", commit()?))
}

/// Builds Tenure and the benchmarks, and returns the command that starts them.
fn build() -> Result<Command> {
    // Built one at a time: together, Tenure would be built with library features that the other package needs.
    for package in ["tenure", "bench"] {
        if !succeeds(cargo().args(["build", "--release", "--package", package]))? {
            bail!("the build failed; see the errors above");
        }
    }
    let mut bench = Command::new(target().join("release/bench"));
    bench.env("TENURE_BIN", target().join("release/tenure"));
    Ok(bench)
}

/// Returns the commit that is built, marked as dirty if there are uncommitted changes.
fn commit() -> Result<String> {
    let described =
        output(Command::new("git").current_dir(root()).args(["describe", "--always", "--dirty"]))?;
    Ok(described.trim().into())
}

/// Returns the data directory. It is on a disk, which a temporary directory may not be.
fn data() -> PathBuf {
    target().join("bench")
}
