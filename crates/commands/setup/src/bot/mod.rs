//! `tenure setup bot`: gives a bot its strategy, its user and its token in the running cluster, and writes
//! the folder for its machines.
//!
//! User, strategy and lease have the bot's name. It checks everything before its first change, and a repeated
//! run completes an interrupted one. In reading order:
//! * `strategy`: the change of the desk; `service`: a program that has an election instead;
//! * `login`: the user and the token;
//! * `unit`: the systemd unit; `install`: the bot's files on a machine.

mod install;
mod login;
mod program;
mod service;
mod strategy;
pub(crate) mod unit;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use cli_common::failure::Failure;
use cli_common::output::Format;
use lease_exec::Bot as Preset;
use serde::{Deserialize, Serialize};
use tenure_client::{TTL_MIN, WATCHDOG_MIN};

pub(crate) use self::install::installation;
use self::login::Login;
use self::service::Election;
pub(crate) use self::service::Service;
use self::strategy::Strategy;
pub(crate) use self::unit::name as unit_name;
use crate::folder::{BOTS, Folder};
use crate::manifest::Kind;
use crate::{block_on, names, refusal, shell};

/// The file in a bot's folder with its [`Settings`].
const SETTINGS: &str = "bot.toml";
pub(crate) const TOKEN: &str = "token";

#[derive(clap::Args, Debug)]
pub struct Bot {
    /// The set-up folder. Its cluster must run, and have the account.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Name of the bot, and of its user, strategy and lease.
    name: String,
    /// Account on which it trades.
    #[arg(long, required = true)]
    account: Option<String>,
    /// Person responsible for its orders. Default: the name of the bot.
    #[arg(long)]
    trader: Option<String>,
    /// Time to live of the lease. The standby takes over this long after the death of the active machine.
    #[arg(long, value_parser = humantime::parse_duration, default_value = "10s")]
    ttl: Duration,
    /// The bot acquires the lease itself, as with `Client.lease` in Python: run it without `lease exec`.
    #[arg(long, conflicts_with_all = ["ttl", "exchange_port", "watchdog", "state_file"])]
    own_lease: bool,
    /// Serve the API of Binance to the bot at 127.0.0.1:PORT. 0 takes a free port.
    #[arg(long, value_name = "PORT")]
    exchange_port: Option<u16>,
    /// Also set the variables that this bot needs. Default: freqtrade if COMMAND starts it directly.
    #[arg(long, conflicts_with = "own_lease", ignore_case = true)]
    preset: Option<Preset>,
    /// On Spot, show the bot only its strategy's own coins, even if that has `long_only = false`.
    #[arg(long, requires = "exchange_port")]
    own_balances: bool,
    /// Let the standby take over if the bot gives no sign of life for this long.
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME")]
    watchdog: Option<Duration>,
    /// Take the success of this shell command as the sign of life.
    #[arg(long, value_name = "COMMAND", requires = "watchdog")]
    check: Option<String>,
    /// Make this file of the bot follow the lease. A relative path begins in the bot's own directory.
    /// Repeatable.
    #[arg(long, value_name = "PATH")]
    state_file: Vec<String>,
    /// Program to run, with its arguments. Paths are those on the bot's machines.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// The facts that `install` checks on a bot's machine.
#[derive(Serialize, Deserialize)]
struct Settings {
    /// Empty in a rebuilt folder: a machine has it only in its unit.
    command: Vec<String>,
}

/// The record in the cluster that gives a lease its room, its history and its problems.
enum Purpose<'a> {
    Trading(Box<Strategy<'a>>),
    Service(Election<'a>),
}

pub(crate) fn run(bot: &Bot, format: Format) -> Result<()> {
    bot.check()?;
    let folder = Folder::open(&bot.directory)?;
    let directory = Path::new(BOTS).join(&bot.name);

    let mut notes = block_on(async {
        let client = folder.client()?;
        let purpose = match &bot.account {
            Some(account) => {
                Purpose::Trading(Box::new(Strategy::check(&folder, &client, bot, account).await?))
            }
            None => Purpose::Service(Election::check(&folder, &client, bot).await?),
        };
        let login = Login::check(&folder, &client, bot).await?;

        let mut changes = match purpose {
            Purpose::Trading(strategy) => strategy.apply().await?,
            Purpose::Service(election) => election.declare().await?,
        };
        changes.extend(login.create(&directory).await?);
        Ok(changes)
    })?;
    // So far each note describes a change of the cluster.
    let has_changed_cluster = !notes.is_empty();

    folder.write(
        directory.join(unit::name(&bot.name)),
        &unit::text(&bot.name, bot.trader(), &bot.command_line()),
    )?;
    seal(&folder, &bot.name, bot.command.clone())?;

    notes.push(format!(
        "install it on two machines: the first holds the lease {} and works, and the second is the standby",
        bot.name
    ));
    notes.extend(bot.advice());
    let next = vec![
        format!("scp -r {} root@MACHINE:", shell::path(&folder.path(&directory))),
        format!("ssh root@MACHINE tenure setup install {}", bot.name),
        format!("tenure --context {} lease get {}", folder.cluster(), bot.name),
    ];
    let mut report = folder.report(notes, next);
    report.changed |= has_changed_cluster;
    report.print(format)
}

/// Completes a bot's folder, which has its token and its unit.
pub(crate) fn seal(folder: &Folder, name: &str, command: Vec<String>) -> Result<()> {
    let directory = Path::new(BOTS).join(name);
    folder.write(directory.join(SETTINGS), &toml::to_string(&Settings { command })?)?;
    folder.seal(&directory, Kind::Bot, name)
}

impl Bot {
    fn check(&self) -> Result<(), Failure> {
        names::check("the bot's name", &self.name)?;
        names::check("--trader", self.trader())?;
        // Its user gets the name as a lease prefix, which would cover other strategies then.
        if !self.name.ends_with(char::is_alphanumeric) {
            return Err(Failure::usage("the bot's name must end with a letter or a digit".into()));
        }
        if self.ttl < TTL_MIN {
            return Err(Failure::usage(format!(
                "--ttl must be at least {}",
                humantime::format_duration(TTL_MIN)
            )));
        }

        if self.watchdog.is_some_and(|timeout| timeout < WATCHDOG_MIN) {
            let min = humantime::format_duration(WATCHDOG_MIN);
            return Err(Failure::usage(format!("--watchdog must be at least {min}")));
        }

        // The unit has a working directory of its own, and no shell.
        let program = &self.command[0];
        // A plain name is searched in `PATH`. `env` would take a word with `=` for a variable.
        let is_on_path = names::check("", program).is_ok();
        if program.contains('=') || !(program.starts_with('/') || is_on_path) {
            return Err(Failure::usage(
                "COMMAND must begin with the absolute path of a program on the bot's machines, or its name"
                    .into(),
            ));
        }
        Ok(())
    }

    fn trader(&self) -> &str {
        self.trader.as_ref().unwrap_or(&self.name)
    }

    /// Returns whether the bot trades through an exchange port. `tenure run` then chooses its flags on the
    /// bot's machines, which have its configuration.
    fn is_behind_port(&self) -> bool {
        let has_preset = self.preset.is_some() || Preset::recognise(&self.command).is_some();
        self.account.is_some() && !self.own_lease && (has_preset || self.exchange_port.is_some())
    }

    /// Returns the command that the unit runs.
    fn command_line(&self) -> Vec<String> {
        let (name, account) = (&self.name, self.account.as_deref().unwrap_or_default());
        let ttl = format!("--ttl {}ms", self.ttl.as_millis());

        // systemd reads its own prefixes in the first word, and refuses some characters there.
        let mut launcher = if self.own_lease {
            "/usr/bin/env".to_owned()
        } else if self.is_behind_port() {
            format!("/usr/bin/tenure run {name} {ttl} --account {account}")
        } else {
            format!("/usr/bin/tenure lease exec {name} {ttl}")
        };

        if let Some(port) = self.exchange_port {
            launcher += &format!(" --exchange-port {port}");
        }
        if let Some(preset) = self.preset {
            launcher += &format!(" --preset {}", preset.name());
        }
        if self.own_balances {
            launcher += " --own-balances";
        }
        if let Some(timeout) = self.watchdog {
            launcher += &format!(" --watchdog {}ms", timeout.as_millis());
        }

        // These values can contain spaces.
        let mut words = Vec::from_iter(launcher.split(' ').map(str::to_owned));
        words.extend(self.check.iter().map(|command| format!("--check={command}")));
        words.extend(self.state_file.iter().map(|path| format!("--state-file={path}")));

        words.push("--".to_owned());
        words.extend(self.command.clone());
        words
    }

    fn advice(&self) -> Vec<String> {
        let mut advice = Vec::new();
        if self.is_behind_port() {
            advice.push(format!(
                "`tenure run` chooses its flags on each machine, and logs them: journalctl -u {}",
                unit::name(&self.name)
            ));
        }

        let is_wrapped = self.preset == Some(Preset::Freqtrade) && Preset::recognise(&self.command).is_none();
        if is_wrapped && self.state_file.is_empty() {
            advice.push("pass the script its --config, or add --state-file: the bot starts only once its database is known".into());
        }
        advice
    }

    /// Returns the reason of its changes, for the audit history.
    fn reason(&self) -> String {
        format!("setup {} {}", if self.account.is_some() { "bot" } else { "service" }, self.name)
    }
}

fn conflict(message: String, next: &str) -> anyhow::Error {
    refusal("CONFLICT", format!("{message}; nothing was changed"), next)
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    fn unit_command(arguments: &str) -> String {
        let words = format!("bot desk trend --account main {arguments}");
        let matches = Bot::augment_args(clap::Command::new("bot")).get_matches_from(words.split(' '));
        Bot::from_arg_matches(&matches).unwrap().command_line().join(" ")
    }

    #[test]
    fn bot_behind_port_is_left_to_run() {
        assert_eq!(
            unit_command("-- freqtrade trade"),
            "/usr/bin/tenure run trend --ttl 10000ms --account main -- freqtrade trade"
        );
        assert_eq!(
            unit_command("--exchange-port 0 --preset freqtrade -- /opt/start"),
            "/usr/bin/tenure run trend --ttl 10000ms --account main --exchange-port 0 --preset freqtrade -- /opt/start"
        );
        assert_eq!(
            unit_command("--exchange-port 7950 -- /opt/bot"),
            "/usr/bin/tenure run trend --ttl 10000ms --account main --exchange-port 7950 -- /opt/bot"
        );
        assert_eq!(unit_command("-- /opt/bot"), "/usr/bin/tenure lease exec trend --ttl 10000ms -- /opt/bot");
    }
}
