//! Long tests that run only on request, because they take long, need root or write into the repository:
//! `cargo xtask soak …`, `differential`, `power`, `orders`, `gateway`, `memory`, `mistakes`, `faults`,
//! `alerts`, `notifications`, `year`, `upgrade`, `installed`, `clients`, `fixture N` and `replies VERSION`.
//! Each but `installed` runs end-to-end tests, and passes its parameters as environment variables.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail, ensure};

use crate::profile::{self, Profile, cargo_workspace};
use crate::run::{cargo, existing, output, quietly, root, succeeds, target};
use crate::runner::{END_TO_END, Environment};
use crate::{compatibility, libraries, released, seeds, test, test_tools, tools};

/// Tests of `cargo xtask upgrade`, the longest last.
const UPGRADE_TESTS: [&str; 7] = [
    "manual::manual_shows_real_output",
    "elections::mixed_group_elects_after_crashes",
    "port::port_works_with_released_nodes",
    "setup::setup_extends_cluster_of_last_release",
    "clients::programs_of_last_release_still_run",
    "protection::both_builds_protect_alike",
    "nodes_upgrade_one_by_one_under_load",
];

/// Name of the test that cuts the power. An ordinary test run has it too, with few cuts.
pub(crate) const POWER_TEST: &str = "long::power::acknowledged_writes_survive_power_cuts";

/// Sends the same requests to a cluster and to redis-server, and compares the replies.
pub(crate) fn differential(steps: u64, seed: Option<u64>) -> Result<bool> {
    let mut environment = test_tools::require(&[tools::REDIS_CLI])?;
    environment.push(("TENURE_DIFFERENTIAL_STEPS", steps.to_string().into()));
    environment.extend(seed.map(|seed| ("TENURE_DIFFERENTIAL_SEED", seed.to_string().into())));
    run("differential::many_replies_equal_redis", environment)
}

/// Runs full load while nodes fail in one way after another.
pub(crate) fn soak(minutes: u64, seed: Option<u64>) -> Result<bool> {
    let mut environment = vec![("TENURE_SOAK_MINUTES", minutes.to_string().into())];
    environment.extend(seed.map(|seed| ("TENURE_SOAK_SEED", seed.to_string().into())));
    run("soak::nodes_recover_without_an_operator", environment)
}

/// Runs full load while the leader's disk stalls again and again.
pub(crate) fn soak_stalls(minutes: u64) -> Result<bool> {
    tools::strace()?;
    let environment = vec![("TENURE_STALLS_MINUTES", minutes.to_string().into())];
    run("stalls::leases_survive_disk_stalls", environment)
}

/// Cuts the power of three nodes, and of the log alone, and flips bits.
pub(crate) fn power(program: &Path, cuts: u64, seed: Option<u64>) -> Result<bool> {
    check_disks()?;
    profile::build(&[])?;
    let mut environment = power_environment(cuts);
    environment.push(("TENURE_POWER_SEED", seed.unwrap_or_else(seeds::any).to_string().into()));
    run_test(program, POWER_TEST, environment)
}

/// Returns the variables that [`POWER_TEST`] needs.
pub(crate) fn power_environment(cuts: u64) -> Environment {
    vec![
        ("TENURE_BARE_LOG", Profile::Dev.directory().join("examples/bare_log").into()),
        ("TENURE_POWER_CUTS", cuts.to_string().into()),
    ]
}

/// Follows orders from their authorisation to the history, and measures the memory that they take and how
/// soon they are found.
pub(crate) fn orders(count: u64) -> Result<bool> {
    let environment = vec![("TENURE_ORDERS", count.to_string().into())];
    run("orders::order_queries_take_under_fifty_milliseconds", environment)
}

/// Sends orders through the cluster while the sending node crashes, and compares the log with the ledger of
/// the exchange.
pub(crate) fn gateway(kills: u64) -> Result<bool> {
    run("gateway::gateway_sends_each_order_once", vec![("TENURE_GATEWAY_KILLS", kills.to_string().into())])
}

/// Fills the memory of nodes with keys, state and orders. One of its tests is in every run, with less memory.
pub(crate) fn memory() -> Result<bool> {
    let python = libraries::venue_python(&target().join("tools"))?;
    let program = Profile::Dev.program()?.canonicalize()?;

    let mut has_passed = true;
    for mebibytes in ["1024", "2048"] {
        let mut tests = Command::new(&python);
        tests
            .args(["-B", "-m", "unittest", "test_memory", "test_flood"])
            .current_dir(root().join("tests/port"));
        has_passed &= succeeds(tests.env("TENURE_BIN", &program).env("TENURE_MEMORY_MIB", mebibytes))?;
    }
    Ok(has_passed)
}

/// Follows `docs/election.md`.
pub(crate) fn election() -> Result<bool> {
    let installed = target().join("tools");
    let mut test = Command::new(libraries::python(&installed)?);
    test.args(["-B", "-m", "unittest", "test_election"]).current_dir(root().join("tests/port"));

    test.env("TENURE_GRPCURL", tools::grpcurl(&installed)?);
    succeeds(test.env("TENURE_BIN", Profile::Dev.program()?.canonicalize()?))
}

/// Makes operators' mistakes on a running cluster. The test is one of every run, with more mistakes.
pub(crate) fn mistakes(count: u64, seed: u64) -> Result<bool> {
    let environment = vec![
        ("TENURE_MISTAKES", count.to_string().into()),
        ("TENURE_MISTAKES_SEED", seed.to_string().into()),
    ];
    run_test(&Profile::Dev.program()?, "parallel::cluster::mistakes::green_checks_mean_survival", environment)
}

/// Injects faults of disks, links and the exchange while a bot trades, and then none. The first test is one
/// of every run, with more faults.
pub(crate) fn faults(count: u64, seed: u64, quiet_minutes: u64) -> Result<bool> {
    let environment = vec![
        (tools::STRACE, tools::strace()?.into()),
        ("TENURE_FAULTS", count.to_string().into()),
        ("TENURE_FAULTS_SEED", seed.to_string().into()),
        ("TENURE_QUIET_MINUTES", quiet_minutes.to_string().into()),
    ];
    let program = Profile::Dev.program()?;
    Ok(run_test(&program, "parallel::cluster::faults::stops_are_named_and_recorded", environment.clone())?
        && run_on(&program, "quiet::desk_without_faults_stays_green", environment)?)
}

/// Makes faults that must each deliver an alert, and then trades normally, which must deliver none.
pub(crate) fn alerts(minutes: u64) -> Result<bool> {
    let mut environment = test_tools::require(&[tools::PROMETHEUS, tools::ALERTMANAGER])?;
    environment.push(("TENURE_ALERTS_MINUTES", minutes.to_string().into()));
    let program = Profile::Dev.program()?;
    Ok(run_on(&program, "alerts::faults::each_fault_delivers_its_alert", environment.clone())?
        && run_on(&program, "alerts::quiet::normal_trading_delivers_no_alert", environment)?)
}

/// Makes faults that must each give one notification and its end, and then does planned work, which must give
/// none.
pub(crate) fn notifications(minutes: u64) -> Result<bool> {
    let environment = vec![("TENURE_NOTIFICATIONS_MINUTES", minutes.to_string().into())];
    let program = Profile::Dev.program()?;
    Ok(run_on(&program, "notifications::each_fault_is_one_incident", environment.clone())?
        && run_on(&program, "notifications::planned_work_sends_nothing", environment)?)
}

/// Lets a desk decay for many days of a moved clock, while its operator acts only on notifications.
pub(crate) fn year(days: u64, given: Option<&Path>) -> Result<bool> {
    let program = given.map_or_else(|| Profile::Dev.program(), existing)?;
    let mut environment = test_tools::require(&[tools::FAKETIME])?;
    environment.push(("TENURE_YEAR_DAYS", days.to_string().into()));
    run_on(&program, "year::each_decay_is_notified_before_harm", environment)
}

/// Upgrades nodes of the last release to this build one by one under load, and back, and finishes the
/// upgrade. Builds the release unless its binary is given.
pub(crate) fn upgrade(released: Option<&Path>) -> Result<bool> {
    let released = released.map_or_else(released::program, existing)?;
    let mut environment = test_tools::require(&[tools::PYTHON, tools::VENUE_PYTHON])?;
    environment.extend(released::clients()?);
    environment.push(("TENURE_RELEASED", released.into()));

    for name in UPGRADE_TESTS {
        if !run(&format!("upgrade::{name}"), environment.clone())? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Installs the program from the repository's URL as a user does, outside the checkout, and floods its nodes
/// with scripts.
pub(crate) fn installed() -> Result<bool> {
    let directory = target().join("installed");
    let url = format!("file://{}", root().display());

    let mut install = cargo();
    install
        .current_dir(std::env::temp_dir())
        .args(["install", "--locked", "--force", "--git", &url, "--root"]);
    if !succeeds(install.arg(&directory).arg("tenure"))? {
        bail!("`cargo install` failed; see the errors above");
    }

    test::with_program(&directory.join("bin/tenure"), &["parallel::redis::scripts::"], Vec::new())
}

/// Tests the locks of every Redis library and updates the page with the results.
pub(crate) fn clients() -> Result<bool> {
    let clients =
        [tools::PYTHON, tools::NODE_MODULES, tools::PHP, tools::RUBY, tools::HIREDIS, tools::REDIS_CLI];
    let mut environment = test_tools::require(&clients)?;
    environment.push(("TENURE_RUST_CLIENTS", libraries::rust()?.into()));
    environment.push(("TENURE_CLIENTS", root().join(compatibility::RESULTS).into()));
    Ok(run("clients::all_library_locks_survive_leader_kills", environment)? && compatibility::fix()?)
}

/// Writes a data directory, the backup of a trading desk and a set-up folder, with which later builds must
/// work. Uses the present build unless the binary of the release is given.
pub(crate) fn fixture(number: u32, released: Option<&Path>) -> Result<bool> {
    let program = released.map_or_else(|| Profile::Release.program(), existing)?;
    let environment = vec![("TENURE_FIXTURE", number.to_string().into())];
    Ok(run_on(&program, "fixture::fixture_of_present_format_is_written", environment.clone())?
        && run_on(&program, "fixture_backup::backup_of_trading_desk_is_written", environment.clone())?
        && run_on(&program, "fixture_setup::setup_folder_of_release_is_written", environment)?)
}

/// Records the replies of a released build, which later builds must give, too. Uses the present build unless
/// the binary of the release is given.
pub(crate) fn replies(version: &str, released: Option<&Path>) -> Result<bool> {
    let program = released.map_or_else(|| Profile::Release.program(), existing)?;
    run_on(
        &program,
        "replies::replies_of_released_build_are_recorded",
        vec![("TENURE_REPLIES", version.into())],
    )
}

/// Runs a test of the module `long` on the release build, and shows its output.
fn run(name: &str, environment: Environment) -> Result<bool> {
    run_on(&Profile::Release.program()?, name, environment)
}

/// Runs a test of the module `long` on this program.
fn run_on(program: &Path, name: &str, environment: Environment) -> Result<bool> {
    run_test(program, &format!("long::{name}"), environment)
}

/// Runs the end-to-end test with this full name on `program`, and shows its output. Returns whether it
/// passed. A test that lacks a tool fails.
fn run_test(program: &Path, name: &str, environment: Environment) -> Result<bool> {
    let cargo = |option| {
        let mut cargo = cargo_workspace("test");
        cargo.args(["--test", END_TO_END, "--", "--include-ignored", "--exact", name, option]);
        cargo
    };

    // An unknown name would select no test, and succeed.
    ensure!(output(&mut cargo("--list"))?.contains(name), "there is no test {name}");
    succeeds(cargo("--nocapture").env("TENURE_BIN", program).envs(environment))
}

/// Checks that this machine can give each node a file system of its own, which the tests create, mount and
/// shut down.
pub(crate) fn check_disks() -> Result<()> {
    ensure!(tools::is_root(), "this test creates, mounts and shuts down file systems; run it as root");
    for (program, version) in [("mkfs.ext4", "-V"), ("mount", "-V"), ("umount", "-V"), ("python3", "-V")] {
        if quietly(Command::new(program).arg(version)).is_err() {
            bail!("{program} is missing; install it (Debian: apt-get install e2fsprogs mount python3)");
        }
    }
    Ok(())
}
