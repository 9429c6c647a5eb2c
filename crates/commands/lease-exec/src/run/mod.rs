//! `tenure run`: `lease exec` with the flags that a strategy and its bot need.
//!
//! It only chooses. The choice is printed as the `lease exec` command that it stands for, and that command is
//! then parsed and run, so the two cannot differ.
//!
//! In reading order: `desk` (the strategy), `freqtrade` (the bot's configuration), `advice` (the lines that
//! this lacks), `open_trades` (the check before the first start).

mod advice;
mod desk;
mod freqtrade;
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
use self::freqtrade::Configuration;
use crate::{Bot, Exec, args};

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
    let exec = runtime.block_on(prepare(run, target, format))?;
    drop(runtime);

    exec.map_or(Ok(ExitCode::SUCCESS), |exec| crate::run(&exec, target, format))
}

/// Chooses, prints and checks. Returns `None` for a dry run.
async fn prepare(run: &Run, target: &Target, format: Format) -> Result<Option<Exec>> {
    let client = Client::new(&target.endpoints, target.options()?)?;
    let desk = desk::read(&client, run.dry_run).await?;
    let strategy = Strategy::find(desk, &run.strategy, run.account.as_deref())?;

    let bot = run.preset.or_else(|| Bot::recognise(&run.command));
    let configuration = if bot == Some(Bot::Freqtrade) { read_configuration(run)? } else { None };
    refuse_detour(run, bot, configuration.as_ref())?;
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

    if let Some((database, files)) = configuration.and_then(|it| it.database()).zip(exec.state_files()?) {
        open_trades::check(&client, &strategy, &database, &files, run.dry_run).await?;
    }
    Ok((!run.dry_run).then_some(exec))
}

/// Reads Freqtrade's configuration. Without it the path of the database is unknown, and a guess could leave
/// the standby without the open trades. So the operator must then name the file.
fn read_configuration(run: &Run) -> Result<Option<Configuration>, Failure> {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));

    match Configuration::read(&run.command, ".".as_ref(), variables) {
        Ok(configuration) => Ok(Some(configuration)),
        Err(_) if !run.state_file.is_empty() => Ok(None),
        Err(problem) => Err(Failure {
            next: "run it in the bot's directory, pass the bot its --config, or name its database with --state-file"
                .into(),
            ..Failure::usage(format!("Freqtrade's configuration cannot be read: {problem}"))
        }),
    }
}

/// Refuses a Freqtrade whose orders would miss the exchange port.
fn refuse_detour(run: &Run, bot: Option<Bot>, configuration: Option<&Configuration>) -> Result<(), Failure> {
    let refusal = |message: String, next: &str| Err(Failure { next: next.into(), ..Failure::usage(message) });

    if let Some(exchange) = configuration.and_then(Configuration::foreign_exchange) {
        return refusal(
            format!("the bot would trade on {exchange} directly: the exchange port serves only Binance"),
            r#"set "name": "binance" in the exchange of its configuration"#,
        );
    }

    let is_freqtrade = |word: &str| word.rsplit('/').next() == Some("freqtrade");
    if bot.is_none() && run.command.iter().flat_map(|word| word.split_whitespace()).any(is_freqtrade) {
        return refusal(
            format!(
                "{} seems to start Freqtrade, which would trade directly without its preset",
                run.command[0]
            ),
            "add --preset freqtrade, and pass its variables on; start another program with `tenure lease exec`",
        );
    }
    Ok(())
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
    let usual_watchdog = configuration.map_or(freqtrade::WATCHDOG_MIN, Configuration::watchdog);
    let watchdog = run.watchdog.or((bot == Some(Bot::Freqtrade)).then_some(usual_watchdog));

    let mut state_files = run.state_file.clone();
    if state_files.is_empty() {
        state_files.extend(configuration.and_then(Configuration::database));
    }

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
