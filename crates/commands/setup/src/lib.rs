//! `tenure setup`: writes a folder for each machine of a cluster, and installs such a folder on its machine.
//!
//! The set-up folder on the operator's machine is the source of truth. Commands change it, and `install`
//! makes a machine equal to one of its sub-folders. Every command can be repeated, also after it was killed,
//! and prints no secret. In reading order:
//! * `command`: the subcommands;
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
mod command;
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
use cli_common::failure::{Exit, Failure};
use cli_common::shell;
pub use command::{SetupCommand, run};
pub use first_desk::first_desk;

/// Returns the error of a command that stops because the folder, the machine or the cluster is not as it must
/// be.
pub fn refusal(reason: &str, message: impl Into<String>, next: &str) -> anyhow::Error {
    Failure::new(Exit::Conflict, reason, message, next).into()
}

/// Runs the part of a command that asks the cluster or an exchange.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}
