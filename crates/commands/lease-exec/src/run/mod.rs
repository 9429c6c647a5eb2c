//! `tenure run`: `lease exec` with the flags that a strategy and its bot need.
//!
//! It only chooses. The choice is printed as the `lease exec` command that it stands for, and that command is
//! then parsed and run, so the two cannot differ.
//!
//! In reading order: `desk` (the strategy), `advice` (the lines that the bot's configuration lacks),
//! `open_trades` (the check before the first start).

mod advice;
mod desk;
mod open_trades;

use std::fmt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, FromArgMatches};
use cli_common::failure::Failure;
use cli_common::output::Format;
use cli_common::shell;
use cli_common::target::Target;
use humantime::format_duration;
use serde::Serialize;
use tenure_client::Client;

use self::desk::Strategy;
use crate::freqtrade::Configuration;
use crate::{Bot, Exec, args, keeper};

/// Arguments of `tenure run`.
#[derive(Args, Debug)]
pub struct Run {
    /// Strategy of the bot, as in the desk file.
    strategy: String,
    /// Kind of the bot. Default: freqtrade if COMMAND starts it directly.
    #[arg(long, ignore_case = true)]
    preset: Option<Bot>,
    /// Account on which it trades, if the strategy has several.
    #[arg(long)]
    account: Option<String>,
    /// Time to live of the lease. The standby takes over this long after the death of the active machine.
    #[arg(long, value_parser = args::ttl, default_value = "10s")]
    ttl: Duration,
    /// Serve Binance's API to the bot at 127.0.0.1:PORT. 0 takes a free port.
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    exchange_port: u16,
    /// On Spot, show the bot only its strategy's own coins, even if that has `long_only = false`.
    #[arg(long)]
    own_balances: bool,
    /// Let the standby take over if the bot gives no sign of life for this long. Default: chosen for
    /// Freqtrade, and none for other programs.
    #[arg(long, value_parser = args::watchdog, value_name = "TIME")]
    watchdog: Option<Duration>,
    /// Take the success of this shell command as the sign of life.
    #[arg(long, value_name = "COMMAND", requires = "watchdog")]
    check: Option<String>,
    /// Make this file follow the lease. Repeatable. Default: Freqtrade's database, and none for other
    /// programs.
    #[arg(long, value_name = "PATH")]
    state_file: Vec<PathBuf>,
    /// Only print the choices and make the checks. Start nothing.
    #[arg(long)]
    dry_run: bool,
    /// Program to run, with its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// The result of `tenure run --dry-run`.
#[derive(Serialize)]
struct Choice {
    strategy: String,
    account: String,
    lease: String,
    preset: Option<&'static str>,
    /// The arguments of `tenure lease exec`.
    arguments: Vec<String>,
    /// The lines that the bot's configuration lacks, each with its reason.
    lacking: Vec<String>,
    notes: Vec<String>,
}

pub fn run(run: &Run, target: &Target, format: Format) -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (exec, configuration) = runtime.block_on(prepare(run, target, format))?;
    drop(runtime);

    if run.dry_run { Ok(ExitCode::SUCCESS) } else { keeper::run_with(&exec, configuration, target, format) }
}

/// Chooses, prints and checks. Returns the flags, and the configuration of a Freqtrade.
async fn prepare(run: &Run, target: &Target, format: Format) -> Result<(Exec, Option<Configuration>)> {
    let client = Client::new(&target.endpoints, target.options()?)?;
    let desk = desk::read(&client, run.dry_run).await?;
    let strategy = Strategy::find(desk, &run.strategy, run.account.as_deref())?;

    let bot = run.preset.or_else(|| Bot::recognise(&run.command));
    let configuration = if bot == Some(Bot::Freqtrade) { Some(read_configuration(run).await?) } else { None };
    refuse_detour(run, bot)?;
    let mut choice = choose(run, &strategy, bot, configuration.as_ref());

    let command = Exec::augment_args(clap::Command::new("exec").no_binary_name(true));
    let exec = Exec::from_arg_matches(&command.try_get_matches_from(&choice.arguments)?)?;
    choice.arguments = choice.arguments.iter().map(|word| without_password(word)).collect();

    // Standard output belongs to the bot.
    match (run.dry_run, format.is_json()) {
        (true, _) => format.one(&choice, ToString::to_string)?,
        (false, true) => eprintln!("{}", serde_json::to_string(&choice)?),
        (false, false) => eprintln!("{choice}"),
    }

    let database =
        configuration.as_ref().filter(|it| it.knows_database()).and_then(|it| it.database().file());
    if let Some((database, files)) = database.zip(exec.state_files(None)?) {
        open_trades::check(&client, &strategy, &database, &files, run.dry_run).await?;
    }
    Ok((exec, configuration))
}

/// Reads Freqtrade's configuration. Without it the path of the database is unknown, and a guess could leave
/// the standby without the open trades. So the operator must then name the database.
async fn read_configuration(run: &Run) -> Result<Configuration, Failure> {
    let configuration = Configuration::read(&run.command).await;
    configuration.check()?;

    match &configuration.unread {
        Some(problem) if !configuration.knows_database() && run.state_file.is_empty() => Err(Failure {
            next: "run it in the bot's directory, pass the bot its --config, or name its database with --state-file or FREQTRADE__DB_URL"
                .into(),
            ..Failure::usage(format!("Freqtrade's configuration cannot be read: {problem}"))
        }),
        _ => Ok(configuration),
    }
}

/// Refuses a Freqtrade whose orders would miss the exchange port.
fn refuse_detour(run: &Run, bot: Option<Bot>) -> Result<(), Failure> {
    let is_freqtrade = |word: &str| word.rsplit('/').next() == Some("freqtrade");
    if bot.is_some() || !run.command.iter().flat_map(|word| word.split_whitespace()).any(is_freqtrade) {
        return Ok(());
    }

    let program = &run.command[0];
    Err(Failure {
        next: "add --preset freqtrade, and pass its variables on; start another program with `tenure lease exec`".into(),
        ..Failure::usage(format!("{program} seems to start Freqtrade, which would trade directly without its preset"))
    })
}

/// Hides the password in a word such as `postgresql://user:password@host/trades`.
fn without_password(word: &str) -> String {
    let hidden = || {
        let (scheme, rest) = word.split_once("://")?;
        let (login, host) = rest.rsplit_once('@')?;
        Some(format!("{scheme}://{}:***@{host}", login.split_once(':')?.0))
    };
    hidden().unwrap_or_else(|| word.into())
}

fn choose(run: &Run, strategy: &Strategy, bot: Option<Bot>, configuration: Option<&Configuration>) -> Choice {
    let Strategy { settings, account, .. } = strategy;
    let watchdog = run.watchdog.or(configuration.map(Configuration::watchdog));
    let state_files = args::state_paths(&run.state_file, configuration);
    let configuration = configuration.filter(|it| it.unread.is_none());

    let mut arguments = vec![
        settings.lease.clone(),
        format!("--ttl={}", format_duration(run.ttl)),
        format!("--exchange-port={}", run.exchange_port),
        format!("--strategy={}", settings.id),
        format!("--account={}", account.id),
    ];
    arguments.extend(bot.map(|bot| format!("--preset={}", bot.name())));
    arguments.extend(run.own_balances.then(|| "--own-balances".to_owned()));
    arguments.extend(watchdog.map(|time| format!("--watchdog={}", format_duration(time))));
    arguments.extend(run.check.iter().map(|command| format!("--check={command}")));
    arguments.extend(state_files.iter().map(|path| format!("--state-file={}", path.display())));
    arguments.push("--".into());
    arguments.extend(run.command.iter().cloned());

    Choice {
        strategy: settings.id.clone(),
        account: account.id.clone(),
        lease: settings.lease.clone(),
        preset: bot.map(Bot::name),
        arguments,
        lacking: configuration.map(|it| advice::lacking_lines(it, account)).unwrap_or_default(),
        notes: advice::notes(strategy, bot, configuration),
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { strategy, account, lease, preset, arguments, lacking, notes } = self;
        let bot = preset.unwrap_or("an unknown program");
        writeln!(f, "{bot} as the strategy {strategy}, on the account {account}, under the lease {lease}:")?;

        let words = Vec::from_iter(arguments.iter().map(|word| shell::quote(word)));
        write!(f, "  tenure lease exec {}", words.join(" "))?;

        if !lacking.is_empty() {
            write!(f, "\nits configuration lacks these lines:")?;
        }
        lacking.iter().try_for_each(|line| write!(f, "\n  {line}"))?;
        notes.iter().try_for_each(|note| write!(f, "\nnote: {note}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_is_hidden() {
        assert_eq!(
            without_password("--db-url=postgresql://bot:p@ss@db/x"),
            "--db-url=postgresql://bot:***@db/x"
        );
        assert_eq!(without_password("postgresql://bot@db:5432/x"), "postgresql://bot@db:5432/x");
    }
}
