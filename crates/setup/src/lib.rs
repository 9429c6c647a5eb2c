//! `tenure setup`: writes a folder for each machine of a cluster, and installs such a folder on its machine.
//!
//! The set-up folder on the operator's machine is the source of truth. Commands change it, and `install` makes a machine equal to
//! one of its sub-folders. Every command can be repeated, also after it was killed, and prints no secret. In reading order:
//! * [`folder`]: the set-up folder; [`manifest`]: the file by which a sub-folder is recognised; `settings`: the arguments of `create`;
//! * `account`, `bot`: add an account and a bot; [`desk_file`]: the desk file that they extend;
//! * [`install`]: checks a machine, puts a sub-folder in place, and starts its services;
//! * [`disk`]: atomic writes; [`names`], [`shell`], [`report`]: names, commands to copy, and the output.

mod account;
mod bot;
pub mod desk_file;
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
    /// Add an account at an exchange: its limits to the desk file, and its API key to the folder of each node.
    Account(account::Account),
    /// Add a bot to the running cluster, and write a folder with its token and its systemd unit.
    Bot(bot::Bot),
}

pub fn run(command: &SetupCommand, format: Format) -> Result<()> {
    match command {
        SetupCommand::Install(install) => install::run(install, format),
        SetupCommand::Account(account) => account::run(account, format),
        SetupCommand::Bot(bot) => bot::run(bot, format),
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
