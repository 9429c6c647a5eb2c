//! `cargo xtask demo partition`: Redis with Sentinel and Tenure under the same network partition, with the
//! same clients. The result is drawn into `docs/partition.svg`.
//!
//! The command runs twice. The first process builds and installs everything. It then starts itself again as
//! the first process of its own namespaces, where [`network`] creates the machines.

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

/// Builds and installs everything, and runs [`inside`] in new namespaces. Returns whether it succeeded.
pub(crate) fn partition() -> Result<bool> {
    network::check()?;
    ensure!(
        succeeds(cargo().args(["build", "--release", "--package", "tenure"]))?,
        "the build failed; see the errors above"
    );
    Programs::install()?;
    succeeds(network::in_new_namespaces(&std::env::current_exe()?).args(["demo", "partition", INSIDE]))
}

/// Runs both trials inside the namespaces. Returns whether Tenure's was conclusive, without two holders and
/// without a lost order.
pub(crate) fn inside() -> Result<bool> {
    // This is the first process of its namespaces, so its exit ends every server and bot.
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
    let mut captions =
        vec![format!("cargo xtask demo partition, {}, redis-py {}", date.trim(), trials[0].redis_py)];
    captions.extend(trials.iter().map(|trial| format!("{}: {}", trial.system, trial.settings)));

    println!("\n{title}\n\n{}\n{}", report::table(trials), captions.join("\n"));
    for trial in trials.iter().filter(|trial| !trial.verdict.is_conclusive()) {
        println!("{}: inconclusive: no bot on the other side took over during the partition", trial.system);
    }

    // An inconclusive run must not replace the published picture.
    let output_directory = target().join("demo");
    let picture = match trials.iter().all(|trial| trial.verdict.is_conclusive()) {
        true => root().join(PICTURE),
        false => output_directory.join("inconclusive.svg"),
    };
    std::fs::write(&picture, picture::draw(trials, &title, &captions)?)?;
    println!(
        "picture: {}; output of the bots and servers: {}",
        picture.display(),
        output_directory.display()
    );
    Ok(())
}
