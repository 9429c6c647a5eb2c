//! `tenure setup`: writes a folder for each machine of a cluster, and installs such a folder on its machine.
//!
//! The set-up folder on the operator's machine is the source of truth. Commands change it, and `install`
//! makes a machine equal to one of its sub-folders. Every command can be repeated, also after it was killed,
//! and prints no secret. In reading order:
//! * [`folder`]: the set-up folder; [`manifest`]: the file by which a sub-folder is recognised; `history`:
//!   the file by which an older copy is; `settings`: the arguments of `create`;
//! * `create`, `addresses` (`move`), `replace`, `receivers` (`notify`), [`certificates`] (`renew`), `rotate`,
//!   `password`: the commands that change it; `rebuild`: makes a lost one anew;
//! * `account`, `bot`: add an account and a bot; [`desk_file`]: the desk file that they extend;
//! * `complete`: writes the files that a folder lacks; `node_file`: a node's config file; `tokens`: the
//!   folder's access tokens in the cluster;
//! * [`install`]: checks a machine, puts a sub-folder in place, and starts its services;
//! * [`disk`]: atomic writes; [`names`], [`shell`], `rollout`, [`report`]: names, commands to copy, and the
//!   output.

mod account;
mod addresses;
mod bot;
pub mod certificates;
mod complete;
mod create;
pub mod desk_file;
pub mod disk;
mod first_desk;
pub mod folder;
mod history;
pub mod install;
pub mod manifest;
pub mod names;
mod node_file;
mod password;
mod rebuild;
mod receivers;
mod replace;
pub mod report;
mod rollout;
mod rotate;
pub mod settings;
#[cfg(test)]
mod tests;
mod tokens;

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use cli_common::shell;
pub use first_desk::first_desk;

#[derive(Subcommand, Debug)]
pub enum SetupCommand {
    /// Write a folder for each of three or five nodes and one for the operator: config files, certificates,
    /// passwords, the first admins.
    Create(create::Create),
    /// Put a folder in place on this machine, check it, and start its services. Never restarts a running
    /// node.
    Install(install::Install),
    /// Add an account at an exchange: its limits to the desk file, and its API key to the folder of each
    /// node.
    Account(account::Account),
    /// Add a bot to the running cluster, and write a folder with its token and its systemd unit.
    Bot(bot::Bot),
    /// Do the same for a program that does not trade, and must run on one machine at a time.
    Service(bot::Service),
    /// Add, replace or remove receivers of notifications.
    Notify(receivers::Notify),
    /// Issue new certificates for all nodes, with the same keys and the same CA.
    Renew(certificates::Renew),
    /// Replace the access tokens of the operator, the backups and the bots. The old ones stay valid until
    /// --finish.
    Rotate(rotate::Rotate),
    /// Replace the Redis password. The old one stays valid until --finish.
    Password(password::Password),
    /// Give nodes other addresses. They keep their ids and their data.
    Move(addresses::Move),
    /// Replace a lost machine: remove its member, add a new one, and write its folder.
    Replace(replace::Replace),
    /// Make a new set-up folder from copies of the machines' files, after the folder was lost.
    Rebuild(rebuild::Rebuild),
}

pub fn run(command: &SetupCommand, format: Format) -> Result<()> {
    match command {
        SetupCommand::Create(create) => create::run(create)?.print(format),
        SetupCommand::Install(install) => install::run(install, format),
        SetupCommand::Account(account) => account::run(account, format),
        SetupCommand::Bot(bot) => bot::run(bot, format),
        SetupCommand::Service(service) => bot::run(&service.into(), format),
        SetupCommand::Notify(notify) => receivers::run(notify)?.print(format),
        SetupCommand::Renew(renew) => certificates::renew(renew)?.print(format),
        SetupCommand::Rotate(rotate) => rotate::run(rotate)?.print(format),
        SetupCommand::Password(password) => password::run(password)?.print(format),
        SetupCommand::Move(to_move) => addresses::run(to_move)?.print(format),
        SetupCommand::Replace(replace) => replace::run(replace)?.print(format),
        SetupCommand::Rebuild(rebuild) => rebuild::run(rebuild)?.print(format),
    }
}

/// Returns the error of a command that stops because the folder, the machine or the cluster is not as it must
/// be.
pub fn refusal(reason: &str, message: impl Into<String>, next: &str) -> anyhow::Error {
    Failure::new(Exit::Conflict, reason, message, next).into()
}

/// Runs the part of a command that asks the cluster or an exchange.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}
