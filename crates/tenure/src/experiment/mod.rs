//! `tenure experiment run`: runs a user's bot against a local cluster, injects faults and judges a hypothesis.
//!
//! ```text
//! runner ─┬─ three nodes and the simulated exchange (`local`), each behind relays in the runner
//!         └─ a keeper for each copy of the bot ── the user's command, with all its descendants
//! ```
//!
//! Invariants:
//! - A fault reaches only processes and connections of this run. No endpoint, token or key of the caller is used or passed on.
//! - No fault is injected before each copy of the bot has connected to this cluster and the steady state holds.
//! - A run passes only if every fault took place and every limit was measured.
//! - No process outlives the runner, even after `kill -9`.
//!
//! Read in this order: [`plan`], [`fault`] and [`party`] (the file), [`trial`] (the phases), [`site`], [`bot`] and [`keeper`] (the
//! processes), [`injector`], [`network`] and [`relay`] (the faults), [`observer`], [`exchange`], [`measure`] and [`verdict`].

mod bot;
mod exchange;
mod fault;
mod injector;
mod keeper;
mod measure;
mod network;
mod observer;
mod party;
mod plan;
mod relay;
mod site;
mod trial;
mod verdict;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};

use self::plan::Plan;
use crate::output::Format;

#[derive(Subcommand, Debug)]
pub enum ExperimentCommand {
    /// Run the experiment of a file. The exit code is 1 if it does not pass.
    Run(Run),
    /// Run one copy of the bot until standard input closes.
    #[command(hide = true)]
    Keeper {
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
}

#[derive(Args, Debug)]
pub struct Run {
    /// TOML file with the hypothesis, the bot, the faults and the limits.
    file: PathBuf,
    /// Only check the file, and start nothing.
    #[arg(long)]
    dry_run: bool,
    /// Keep the logs, the bot's output and the verdict in a new directory below this one. Default: the temporary directory.
    #[arg(long, value_name = "DIR")]
    logs: Option<PathBuf>,
    /// Run this bot, in the current directory, instead of the one in the file.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

pub fn run(command: &ExperimentCommand, format: Format) -> Result<ExitCode> {
    match command {
        ExperimentCommand::Run(args) => run_file(args, format),
        ExperimentCommand::Keeper { command } => keeper::run(command),
    }
}

fn run_file(args: &Run, format: Format) -> Result<ExitCode> {
    // Children are started in `block_on`, so by the main thread, as `local` requires.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let plan = runtime.block_on(Plan::read(&args.file, &args.command))?;
    if args.dry_run {
        format.one(&verdict::Outline::of(&plan), ToString::to_string)?;
        return Ok(ExitCode::SUCCESS);
    }
    let parent = std::path::absolute(args.logs.clone().unwrap_or_else(std::env::temp_dir))?;
    let directory = std::fs::create_dir_all(&parent)
        .and_then(|()| tempfile::Builder::new().prefix("tenure-experiment-").tempdir_in(&parent))
        .with_context(|| format!("no directory can be created in {parent:?}; choose another with --logs"))?
        .keep();
    let verdict = runtime.block_on(trial::run(&plan, &directory, format))?;
    format.one(&verdict, ToString::to_string)?;
    std::fs::write(directory.join("verdict.json"), serde_json::to_string_pretty(&verdict)?)?;
    Ok(if verdict.passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
