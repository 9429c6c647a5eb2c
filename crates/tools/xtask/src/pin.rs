//! `cargo xtask pin VERSION`: writes the pinned logs of a release, with the results of the present build. The
//! crate `pinned-logs` says what they are for.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use crate::profile::{self, Profile, cargo_workspace};
use crate::run::{quietly, root, succeeds, target};
use crate::{risk, sim};

const PROGRAM: &str = "pinned-logs";

/// Variable with the directory to which tests and checkers record their commands.
const RECORDINGS: &str = "TENURE_RECORDINGS";

/// Modules of the tests of `domain` whose golden scripts apply commands.
const SCRIPTS: [&str; 2] = ["scripts::", "desk_log::"];

/// Desks of the risk checker, and the seeds of each.
const RISK_DESKS: [&str; 2] = ["--market spot", "--market futures"];
const RISK_SEEDS: u64 = 6;

/// Runs of the simulation. They are few, because each has thousands of commands. Those of protection
/// have both kinds of desk, stand-in stops, and sales by hand.
const SIMULATION_RUNS: [&str; 12] = [
    "--seed 1",
    "--seed 2",
    "--protection --seed 1",
    "--protection --seed 2",
    "--protection --seed 6",
    "--protection --seed 13",
    "--protection --seed 16",
    "--protection --seed 30",
    "--protection --seed 44",
    "--protection --seed 76",
    "--protection --seed 89",
    "--protection --seed 102",
];

pub(crate) fn pin(version: &str) -> Result<bool> {
    let fixture = root().join("tests/fixtures/logs").join(version);
    ensure!(!fixture.exists(), "{} exists, and pinned logs are never written again", fixture.display());
    profile::build(&["--bin", PROGRAM, "--bin", risk::PROGRAM, "--bin", sim::PROGRAM])?;

    let seeds_of = |desk| (1..=RISK_SEEDS).map(move |seed| format!("{desk} --seed {seed}"));
    let recordings = [
        record_scripts()?,
        record_runs(risk::PROGRAM, RISK_DESKS.into_iter().flat_map(seeds_of))?,
        record_runs(sim::PROGRAM, SIMULATION_RUNS.into_iter().map(str::to_owned))?,
    ];

    fs::create_dir_all(&fixture)?;
    for directory in recordings {
        let file = fixture.join(directory.file_name().unwrap_or_default()).with_extension("zst");
        if !succeeds(Command::new(Profile::Dev.directory().join(PROGRAM)).arg(directory).arg(file))? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Runs the golden scripts, and returns the directory of their recordings.
fn record_scripts() -> Result<PathBuf> {
    let directory = empty_directory("scripts")?;
    quietly(
        cargo_workspace("test").args(["--test", "domain", "--"]).args(SCRIPTS).env(RECORDINGS, &directory),
    )?;
    Ok(directory)
}

/// Runs a checker once with each list of arguments, and returns the directory of its recordings.
fn record_runs(checker: &str, runs: impl Iterator<Item = String>) -> Result<PathBuf> {
    let directory = empty_directory(checker)?;
    for arguments in runs {
        // The verdict does not matter: released rules must stay, even those that do harm.
        let mut run = Command::new(Profile::Dev.directory().join(checker));
        run.args(arguments.split(' ')).env(RECORDINGS, &directory).output()?;

        // A recording has the name of its thread.
        fs::rename(directory.join("main"), directory.join(arguments))?;
    }
    Ok(directory)
}

fn empty_directory(name: impl AsRef<Path>) -> Result<PathBuf> {
    let directory = target().join("recordings").join(name);
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }

    fs::create_dir_all(&directory)?;
    Ok(directory)
}
