//! `cargo xtask demo partition`: Redis with Sentinel and Tenure under the same network partition, with the same
//! clients. The result is drawn into `docs/partition.svg`.
//!
//! The command runs twice. The first process builds and installs everything. It then starts itself again as the first
//! process of its own namespaces, where [`network`] creates the machines.

mod judge;
pub(crate) mod network;
mod picture;
mod redis;
mod report;
mod tenure;
mod testbed;
mod trial;

use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};

use self::testbed::{Programs, Testbed};
use self::trial::Trial;
use crate::run::{cargo, output, root, succeeds, target};

const PICTURE: &str = "docs/partition.svg";

/// Argument of the second process.
const INSIDE: &str = "--inside";

/// Timeout: twice the usual duration. After it the machines are gone, whatever hangs.
const TAKES_MAX: Duration = Duration::from_secs(240);

pub(crate) fn partition() -> Result<bool> {
    network::check()?;
    ensure!(
        succeeds(cargo().args(["build", "--release", "--package", "tenure"]))?,
        "the build failed; see the errors above"
    );
    Programs::install()?;
    succeeds(network::in_new_namespaces(&std::env::current_exe()?).args(["demo", "partition", INSIDE]))
}

/// Runs both trials inside the namespaces.
pub(crate) fn inside() -> Result<bool> {
    thread::spawn(|| {
        thread::sleep(TAKES_MAX);
        eprintln!("xtask: the demo did not finish within {TAKES_MAX:?}");
        std::process::exit(1);
    });
    let testbed = Testbed::new()?;
    let trials = [trial::run(&testbed, redis::start)?, trial::run(&testbed, tenure::start)?];
    write_report(&trials)?;
    let [_, tenure] = &trials;
    Ok(tenure.verdict.is_clean() && tenure.verdict.is_conclusive())
}

/// Prints the result and draws the picture.
fn write_report(trials: &[Trial]) -> Result<()> {
    let seconds = trial::CUT.as_secs();
    let title = format!(
        "One lock, three machines. For {seconds} s machine 1 is cut off, and with it the leader and bot A"
    );
    let date = output(Command::new("date").args(["-u", "+%F"]))?;
    let mut below =
        vec![format!("cargo xtask demo partition, {}, redis-py {}", date.trim(), trials[0].redis_py)];
    below.extend(trials.iter().map(|trial| format!("{}: {}", trial.system, trial.settings)));
    println!("\n{title}\n\n{}\n{}", report::table(trials), below.join("\n"));
    for trial in trials.iter().filter(|trial| !trial.verdict.is_conclusive()) {
        println!("{}: inconclusive: no bot on the other side took over during the partition", trial.system);
    }
    let printed = target().join("demo");
    let picture = match trials.iter().all(|trial| trial.verdict.is_conclusive()) {
        true => root().join(PICTURE),
        false => printed.join("inconclusive.svg"),
    };
    std::fs::write(&picture, picture::draw(trials, &title, &below)?)?;
    println!("picture: {}; output of the bots and servers: {}", picture.display(), printed.display());
    Ok(())
}
