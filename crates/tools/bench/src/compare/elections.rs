//! `cargo xtask bench elections`: a busy machine must not cause an election. Full load runs beside a
//! compiler.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Parser, value_parser};
use rustix::process::{Pid, Signal, kill_process_group};
use tests::{suite, wait};
use tokio::task::LocalSet;
use tokio::time::sleep;

use super::load::Generator;
use super::scenario::{Load, Operation, Setting};
use super::system::Cluster;
use super::tenure::Tenure;
use super::{load, results};
use crate::machine::Machine;
use crate::scratch;

const LOAD: Load =
    Load { operation: Operation::Write, clients: 256, connections: 12, setting: Setting::Spread };

const MINUTE: Duration = Duration::from_secs(60);

/// Pause between two checks whether the build has ended.
const BUILD_PAUSE: Duration = Duration::from_secs(1);

/// Keep up full load while this repository is compiled again and again, and fail if there is an election.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench elections")]
pub(crate) struct Settings {
    /// Duration of the load.
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u32).range(1..=1380))]
    minutes: u32,
    /// Directory for the build, and for the data and the logs of the nodes. They are kept after a failure.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    scratch::prepare(&settings.data)?;
    println!("{}", Machine::describe(&settings.data)?);
    let measure = async |data: &Path| {
        let cluster = Cluster::Tenure(Tenure::start(&suite::binary(), data, LOAD.clients, "").await?);
        tokio::select! {
            done = keep_loading(&cluster, settings.minutes) => done,
            failed = keep_compiling(data) => failed,
        }
    };
    LocalSet::new().run_until(suite::unless_stopped(scratch::within(&settings.data, measure))).await
}

async fn keep_loading(cluster: &Cluster, minutes: u32) -> Result<()> {
    let term = || wait::until(load::HANG, "a leader", || async { Ok(Some(cluster.leader().await?.1)) });
    let first_term = term().await?;

    let mut failures = 0;
    for minute in 1..=minutes {
        let samples = async { Generator::connect(cluster, LOAD).await?.slice(MINUTE).await }.await;
        failures += u32::from(samples.is_err());
        let outcome = match samples {
            Ok(samples) => results::summary(&samples),
            Err(error) => format!("{error:#}"),
        };
        println!("minute {minute}, term {}: {outcome}", term().await?);
    }

    // Every election raises the term.
    let elections = term().await? - first_term;
    ensure!(
        elections + u64::from(failures) == 0,
        "{elections} elections; the load failed in {failures} minutes"
    );
    println!("No election in {minutes} minutes of full load beside a compiler.");
    Ok(())
}

/// Builds the repository from nothing, on all cores and at the priority of the nodes. Returns only if a build
/// fails.
async fn keep_compiling(data: &Path) -> Result<()> {
    loop {
        let directory = tempfile::tempdir_in(data)?;
        let log = std::fs::File::create(data.join("build.log"))?;
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.args(["build", "--offline", "--workspace", "--target-dir"]).arg(directory.path());
        cargo.current_dir(env!("CARGO_MANIFEST_DIR")).stdin(Stdio::null()).stderr(log).process_group(0);

        let mut build = Build(cargo.spawn().context("cannot run cargo")?);
        while build.0.try_wait()?.is_none() {
            sleep(BUILD_PAUSE).await;
        }
        ensure!(build.0.wait()?.success(), "the compiler failed; see build.log");
    }
}

/// A cargo that leads a process group. It ends with its compilers when this is dropped.
struct Build(Child);

impl Drop for Build {
    fn drop(&mut self) {
        if let Ok(None) = self.0.try_wait() {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            let _ = self.0.wait();
        }
    }
}
