//! `tenure setup account`: adds an account at an exchange to the desk file, and its API key to the folder of
//! each node.
//!
//! It needs no cluster, and asks a running one only for its feature level. It checks everything before its
//! first write, and never prints a key. In reading order:
//! * `exchange`: the venue and its symbols; `futures`: the settings of a futures account; `key_file`: the key
//!   as the user has saved it;
//! * `node_files`: the tables and key files of the nodes;
//! * `bridged`: an account that is only watched, through a bridge.

mod bridged;
mod exchange;
mod futures;
mod key_file;
mod node_files;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{self, Format};
use domain::Symbol;
use domain::trading::venue::Market;
use serde::Serialize;
use toml_edit::DocumentMut;

use self::exchange::{Exchange, Known};
use self::key_file::Key;
use crate::desk_file::{self, DeskFile};
use crate::disk::{self, PRIVATE_DIRECTORY, PRIVATE_FILE};
use crate::folder::{Folder, OPERATOR};
use crate::report::Report;
use crate::{block_on, names, refusal, shell};

/// Directory of the key files on a node that was installed by hand.
const MANUAL_DIRECTORY: &str = "/etc/tenure/";

#[derive(clap::Args, Debug)]
pub struct Account {
    /// The set-up folder.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Name of the account in the desk.
    name: String,
    /// The exchange. A new account needs this, --ccxt or --url.
    #[arg(long, ignore_case = true)]
    exchange: Option<Known>,
    /// Any other exchange, by its name in ccxt, such as bybit. The account is direct, and a bridge beside
    /// each node watches it with a read-only key. With --position-mode it trades perpetuals.
    #[arg(long, value_name = "EXCHANGE", conflicts_with_all = ["exchange", "desk_only"])]
    ccxt: Option<String>,
    /// With --ccxt: a Python that has the package tenure-client with its extra ccxt, here and on each node.
    #[arg(long, value_name = "PATH", default_value = bridged::PYTHON, requires = "ccxt")]
    python: PathBuf,
    /// Another address of the exchange, such as http://127.0.0.1:7900 for the simulated one.
    #[arg(long)]
    url: Option<String>,
    /// Name of the exchange in the desk. Default: the value of --exchange or --ccxt, else `exchange`.
    #[arg(long)]
    venue: Option<String>,
    /// File with the API key and its secret or Ed25519 private key, or `-` for standard input. Required for a
    /// new account.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Symbols to add, separated by commas, such as BTCUSDT,ETHUSDT. A new exchange needs this or --quote.
    #[arg(long, value_delimiter = ',')]
    symbols: Vec<String>,
    /// Add every symbol that trades against this asset, such as USDT. Repeat the command to add new ones.
    #[arg(long, value_name = "ASSET", conflicts_with_all = ["symbols", "ccxt"])]
    quote: Option<String>,
    #[command(flatten)]
    futures: futures::Flags,
    /// Replace the key that the account has. The new one must belong to the same account at the exchange.
    #[arg(long, requires = "key_file")]
    replace_key: bool,
    /// For a cluster without a set-up folder: write the desk file and the key files to DIR, and print the
    /// lines for the nodes.
    #[arg(long)]
    desk_only: bool,
}

/// All that the command writes, after its checks.
struct Plan {
    desk: DeskFile,
    /// `None` if no node takes its key from the folder.
    key: Option<Key>,
    notes: Vec<String>,
}

#[derive(Serialize)]
struct Added<'a> {
    account: &'a str,
    venue: &'a str,
    live: bool,
    /// With `--desk-only`: the tables for each node's config file.
    #[serde(skip_serializing_if = "Option::is_none")]
    node_lines: Option<String>,
    #[serde(flatten)]
    report: Report,
}

pub(crate) fn run(options: &Account, format: Format) -> Result<()> {
    names::check("the account's name", &options.name)?;
    if let Some(exchange) = &options.ccxt {
        return bridged::run(options, exchange, format);
    }

    let exchange = exchange_of(options)?;
    names::check("the venue's name", &exchange.name)?;

    let (report, node_lines) = if options.desk_only {
        let lines = node_files::venue_table(&exchange)
            + &node_files::account_table(&options.name, &exchange.name, MANUAL_DIRECTORY);
        (add_without_folder(options, &exchange)?, Some(lines))
    } else {
        (add_to_folder(options, &exchange)?, None)
    };

    let account = &options.name;
    let live = exchange.settings.live;
    let added = Added { account, venue: &exchange.name, live, node_lines, report };
    format.one(&added, |added| {
        format!("{}{}", added.report, added.node_lines.as_deref().unwrap_or_default())
    })?;
    if live {
        output::warn(format_args!(
            "LIVE: the account {account} trades REAL MONEY at {}",
            exchange.settings.url
        ));
    }
    Ok(())
}

/// Returns the exchange that the flags name, or else the one that the account has.
fn exchange_of(options: &Account) -> Result<Exchange> {
    if options.exchange.is_some() || options.url.is_some() {
        return Ok(Exchange::of(options.exchange, options.url.as_deref(), options.venue.as_deref())?);
    }

    if !options.desk_only {
        let folder = Folder::open(&options.directory).map_err(mention_desk_only)?;
        for node in folder.node_names() {
            let config = folder.node_config(&node)?;
            if let Some(bridge) = config.bridges.values().find(|it| it.accounts.contains(&options.name)) {
                let message = format!("a bridge watches {}; pass --ccxt {}", options.name, bridge.exchange);
                return Err(Failure::usage(message).into());
            }
            let Some(account) = config.accounts.get(&options.name) else { continue };
            let Some(venue) = config.venues.get(&account.venue) else { continue };

            // Only the operator's own flag has made a venue live.
            let known = Some(Known::of(venue));
            let name = options.venue.as_deref().unwrap_or(&account.venue);
            return Ok(Exchange::of(known, Some(&venue.url), Some(name))?);
        }
    }
    let message =
        format!("the exchange of the account {} is not known; pass --exchange or --url", options.name);
    Err(Failure::usage(message).into())
}

fn add_to_folder(options: &Account, exchange: &Exchange) -> Result<Report> {
    let folder = Folder::open(&options.directory).map_err(mention_desk_only)?;

    // All config files are extended in memory first, so that a refusal leaves the folder unchanged.
    let mut documents: Vec<(String, DocumentMut)> = Vec::new();
    let mut key_holders = Vec::new();
    for node in folder.node_names() {
        let document = node_files::extended(&folder, &node, &options.name, exchange)?;
        if node_files::takes_key_from_folder(&document, &options.name) {
            key_holders.push(node.clone());
        }
        documents.push((node, document));
    }
    let key_directories = Vec::from_iter(key_holders.iter().map(|node| folder.path(node)));
    let Plan { desk, key, notes } = plan(options, exchange, &key_directories)?;

    // A file comes after the files that it names, so that an interrupted run leaves a folder that can be
    // installed.
    for node in &key_holders {
        for (file, text) in key.iter().flat_map(|key| node_files::key_files(&options.name, key)) {
            folder.write(Path::new(node).join(file), &text)?;
        }
    }

    let mut next = Vec::new();
    for (node, document) in &documents {
        folder.write_node_file(node, document)?;
        next.extend(folder.install_commands(node)?);
    }
    folder.write(desk_file::NAME, desk.text())?;

    next.extend(operator_commands(&folder, &desk, &desk_commands(options, exchange)));
    Ok(folder.report(notes, next))
}

/// Returns these commands of `tenure` for the folder's cluster, after those that a new cluster needs first.
fn operator_commands(folder: &Folder, desk: &DeskFile, commands: &[String]) -> Vec<String> {
    let tenure = format!("tenure --context {}", folder.cluster());

    let mut next = Vec::new();
    if desk.was_never_applied() {
        let once = "# unless you have done so";
        next.push(format!("tenure setup install {}   {once}", shell::path(&folder.path(OPERATOR))));
        next.push(format!("{tenure} init   {once}"));
    }
    next.extend(commands.iter().map(|command| format!("{tenure} {command}")));
    next
}

fn add_without_folder(options: &Account, exchange: &Exchange) -> Result<Report> {
    let directory = &options.directory;
    let Plan { desk, key, mut notes } = plan(options, exchange, std::slice::from_ref(directory))?;

    let mut files = Vec::new();
    let key_files = key.iter().flat_map(|key| node_files::key_files(&options.name, key));
    for (file, text) in key_files.chain([(desk_file::NAME.to_owned(), desk.text().to_owned())]) {
        let path = directory.join(file);
        if disk::read(&path)?.as_ref() != Some(&text) {
            disk::create_directories(path.parent().unwrap_or(directory), PRIVATE_DIRECTORY, None)?;
            disk::write(&path, &text, PRIVATE_FILE, None)?;
            files.push(path.display().to_string());
        }
    }

    notes.push(format!(
        "on each node, copy {} to {MANUAL_DIRECTORY}, let the group tenure read it, and add the tables below to node.toml",
        directory.join(node_files::KEYS).display()
    ));
    let mut next = vec!["systemctl reload tenure   # on each node".into()];
    next.extend(desk_commands(options, exchange).iter().map(|command| format!("tenure {command}")));
    Ok(Report { cluster: directory.display().to_string(), changed: !files.is_empty(), files, notes, next })
}

/// Checks the key and the desk file, and asks the exchange for what is new. `key_holders` are the directories
/// that get the key.
fn plan(options: &Account, exchange: &Exchange, key_holders: &[PathBuf]) -> Result<Plan> {
    let name = &options.name;
    let venue = &exchange.name;
    let path = options.directory.join(desk_file::NAME);
    let mut desk = DeskFile::open(path.display().to_string(), disk::read(&path)?)?;
    if let Some(account) = desk.account(name).filter(|account| account.venue != *venue) {
        return Err(node_files::other_venue(name, &account.venue, &path));
    }

    let market = exchange.settings.kind.market();
    if desk.is_futures_venue(venue).is_some_and(|is_futures| is_futures != (market == Market::Linear)) {
        let message = format!(
            "{} has the venue {venue} with another kind than {}",
            path.display(),
            exchange.settings.kind
        );
        return Err(conflict(message, "give the other exchange a name with --venue"));
    }

    // An account that exists keeps its settings, and the flags must agree with them.
    let new_futures_settings = match desk.account(name) {
        Some(account) => options.futures.check_against(account).map(|()| None)?,
        None => options.futures.lines(market)?,
    };

    // At Binance one key serves the Spot account and the futures account of its owner.
    let is_of_other_market = |other: &str| {
        desk.account(other).is_some_and(|other| other.futures.is_some() != (market == Market::Linear))
    };
    let given = options.key_file.as_deref().map(|file| read_key(file, key_file::read)).transpose()?;
    let chosen = node_files::choose_key(name, given, options.replace_key, key_holders, &is_of_other_market)?;

    let mut listed = match &options.quote {
        Some(quote) => block_on(exchange.symbols_against(quote.trim()))?,
        None => block_on(exchange.symbols(new_symbols(&options.symbols, &desk, venue)?))?,
    };
    let known = BTreeSet::from_iter(desk.symbols(venue).iter().map(|it| &it.symbol));
    listed.retain(|symbol| symbol.instrument.as_ref().is_some_and(|it| !known.contains(&it.symbol)));

    let mut notes = Vec::new();
    let mut symbols = Vec::new();
    for symbol in listed {
        let rules = symbol.instrument.unwrap_or_default();
        if !symbol.trading {
            notes.push(format!("{venue} takes no orders for {} now", rules.symbol));
        }
        symbols.push(rules);
    }
    desk.add_symbols(venue, exchange.settings.kind.kind(), &symbols)?;

    match new_futures_settings {
        Some(_) if desk.strategy(name).is_some() => {
            let message = format!(
                "a futures account gets a strategy of its name, and the desk file has a strategy {name}"
            );
            return Err(conflict(message, "give the account another name"));
        }
        Some(settings) => {
            desk.add_futures_account(name, venue, &settings)?;
            notes.push(format!(
                "each futures symbol belongs to one strategy, here {name}; give its bot that name"
            ));
        }
        None if desk.account(name).is_none() => desk.add_account(name, venue)?,
        None => {}
    }

    notes.push(format!("read the limits of the account {name} in {}: they begin small", path.display()));

    for other in chosen.iter().flat_map(|chosen| &chosen.left_behind) {
        notes.push(format!(
            "the account {other} still uses the replaced key; replace it there too before you delete it at the exchange"
        ));
    }

    // A key is often restricted to the addresses of the nodes, so a refusal here proves nothing.
    if let Some(chosen) = chosen.as_ref().filter(|chosen| chosen.is_new)
        && let Some(error) = block_on(exchange.try_key(name, &chosen.key))?
    {
        notes.push(format!(
            "the key does not work from this machine ({error}). That is expected if it is restricted to the nodes' addresses; \
             `tenure venue check` tries it there"
        ));
    }
    Ok(Plan { desk, key: chosen.map(|chosen| chosen.key), notes })
}

fn read_key<T>(file: &Path, read: fn(&Path) -> Result<T, String>) -> Result<T, Failure> {
    read(file).map_err(|error| {
        // An argument that names no file may be the key itself, so the message does not repeat it.
        let name = if file.exists() { file.display().to_string() } else { "--key-file".to_owned() };
        let next = "pass a file with the API key on its first line, and the secret or private key below it";
        Failure::new(Exit::Usage, "INVALID", format!("{name}: {error}"), next)
    })
}

/// Returns the symbols that the desk file lacks. `btc/usdt` stands for BTCUSDT.
fn new_symbols(given: &[String], desk: &DeskFile, venue: &str) -> Result<BTreeSet<Symbol>, Failure> {
    let known = desk.symbols(venue);
    let mut symbols = BTreeSet::new();
    for text in given.iter().flat_map(|text| text.split_whitespace()) {
        let name = text.replace('/', "").to_ascii_uppercase();
        if !known.iter().any(|symbol| symbol.symbol == name) {
            symbols.insert(
                name.parse().map_err(|error| Failure::usage(format!("--symbols {text:?}: {error}")))?,
            );
        }
    }

    if known.is_empty() && symbols.is_empty() {
        return Err(Failure::usage(format!(
            "the venue {venue} has no symbol yet; pass --symbols BTCUSDT,ETHUSDT, or --quote USDT"
        )));
    }
    Ok(symbols)
}

/// Returns the commands that bring the account into the cluster's desk, and its futures settings to the
/// exchange.
fn desk_commands(options: &Account, exchange: &Exchange) -> Vec<String> {
    let name = &options.name;
    let mut commands = vec![apply_command(options)];
    if exchange.settings.kind.market() == Market::Linear {
        commands.push(format!("venue configure {} --account {name}", exchange.name));
    }
    commands
}

fn apply_command(options: &Account) -> String {
    let file = shell::path(&options.directory.join(desk_file::NAME));
    format!("desk apply {file} --reason 'account {}'", options.name)
}

/// Adds the advice to pass `--desk-only` to the error about a missing set-up folder.
fn mention_desk_only(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref::<Failure>() {
        Some(failure) if failure.exit == Exit::NotFound => {
            let next = format!("{}, or --desk-only for a cluster without one", failure.next);
            Failure { next, ..failure.clone() }.into()
        }
        _ => error,
    }
}

fn conflict(message: String, next: &str) -> anyhow::Error {
    refusal("CONFLICT", format!("{message}; nothing was changed"), next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SetupCommand;
    use crate::tests::{Desk, parse};

    #[test]
    fn account_keeps_its_exchange() {
        let desk = Desk::created();
        let exchange = Exchange::of(None, Some("http://127.0.0.1:1"), Some("sim")).unwrap();
        let tables = node_files::venue_table(&exchange) + &node_files::account_table("main", "sim", "");
        let file = desk.path("a/node.toml");
        std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + &tables).unwrap();

        let venue_of = |name: &str| {
            let line = format!("account {} {name}", desk.path("").display());
            let SetupCommand::Account(options) = parse(&line).unwrap() else {
                unreachable!("the line begins with account")
            };
            exchange_of(&options).ok().map(|exchange| exchange.name)
        };
        assert_eq!(venue_of("main").as_deref(), Some("sim"));
        assert_eq!(venue_of("new"), None);
    }
}
