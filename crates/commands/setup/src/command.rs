//! The subcommands of `tenure setup`, and the module that runs each.

use anyhow::Result;
use clap::Subcommand;
use cli_common::output::Format;

use crate::{
    account, addresses, bot, certificates, create, install, password, rebuild, receivers, replace, rotate,
};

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
