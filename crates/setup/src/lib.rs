//! `tenure setup`: writes a folder for each machine of a cluster, and installs such a folder on its machine.
//!
//! The set-up folder on the operator's machine is the source of truth. Commands change it, and `install` makes a machine equal to
//! one of its sub-folders. Every command can be repeated, also after it was killed, and prints no secret. In reading order:
//! * [`folder`]: the set-up folder; [`manifest`]: the file by which a sub-folder is recognised; `settings`: the arguments of `create`;
//! * [`install`]: checks a machine, puts a sub-folder in place, and starts its services;
//! * [`disk`]: atomic writes; [`names`], [`shell`], [`report`]: names, commands to copy, and the output.

pub mod disk;
pub mod folder;
pub mod install;
pub mod manifest;
pub mod names;
mod node_file;
pub mod report;
pub mod settings;
pub mod shell;

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;

#[derive(Subcommand, Debug)]
pub enum SetupCommand {
    /// Put a folder in place on this machine, check it, and start its services. Never restarts a running node.
    Install(install::Install),
}

pub fn run(command: &SetupCommand, format: Format) -> Result<()> {
    match command {
        SetupCommand::Install(install) => install::run(install, format),
    }
}

/// Returns the error of a command that stops because the folder, the machine or the cluster is not as it must be.
pub fn refusal(reason: &str, message: impl Into<String>, next: &str) -> anyhow::Error {
    Failure::new(Exit::Conflict, reason, message, next).into()
}

/// Runs the part of a command that asks the cluster or an exchange.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}
