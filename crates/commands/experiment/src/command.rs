//! The command line of `tenure experiment`, and one run from its file to its verdict. The doc comments are
//! the texts of `--help`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use cli_common::output::Format;

use crate::plan::Plan;
use crate::{keeper, trial, verdict};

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
    /// Keep the logs, the bot's output and the verdict in a new directory below this one. Default: the
    /// temporary directory.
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
    // Children are started in `block_on`, so by the main thread, as `local-cluster` requires.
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
