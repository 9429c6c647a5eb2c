//! `tenure setup account --ccxt`: adds a direct account, and the bridge that watches it beside each node.
//!
//! Only ccxt knows the exchange. So the command runs a bridge on this machine for a moment, which reads the
//! rules of the symbols and tries the key.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use domain::Symbol;
use domain::trading::venue::Market;
use node::config::bridge::{Bridge, BridgeMarket, KeyFile, Service};
use node::{bridges, inspector};
use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep};
use toml_edit::{Array, DocumentMut, InlineTable, Key, value};
use venue::{KeySlot, Purpose, Venue};

use super::node_files::{KEYS, other_venue};
use super::{Account, Added, apply_command, conflict, key_file, operator_commands, read_key};
use crate::desk_file::{self, DeskFile};
use crate::disk::{self, PRIVATE_FILE};
use crate::folder::{Folder, NODE_FILE};
use crate::install::bridge::socket;
use crate::{block_on, names};

/// The Python of the environment that docs/ccxt.md creates.
pub(super) const PYTHON: &str = "/opt/tenure-bridge/bin/python";

/// Time within which a bridge must listen. ccxt is slow to import.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const START_POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn run(options: &Account, exchange: &str, format: Format) -> Result<()> {
    let (name, venue) = (&options.name, options.venue.as_deref().unwrap_or(exchange));
    names::check("--ccxt", exchange)?;
    names::check("the venue's name", venue)?;

    let folder = Folder::open(&options.directory)?;
    let path = options.directory.join(desk_file::NAME);
    let mut desk = DeskFile::open(path.display().to_string(), disk::read(&path)?)?;
    if let Some(account) = desk.account(name).filter(|account| account.venue != venue) {
        return Err(other_venue(name, &account.venue, &path));
    }

    // All files are extended in memory first, so that a refusal leaves the folder unchanged.
    let bridge = bridge_of(options, &folder, &desk, venue, exchange)?;
    let nodes = folder.node_names();
    let documents = nodes.iter().map(|node| extended(&folder, node, venue, &bridge));
    let documents = documents.collect::<Result<Vec<_>>>()?;
    let key = choose_key(options, &folder)?;
    let notes = block_on(extend_desk(options, &mut desk, venue, &bridge, &key))?;

    let mut next = Vec::new();
    for (node, document) in nodes.iter().zip(&documents) {
        folder.write(Path::new(node).join(key_path(name)), &key)?;
        folder.write_node_file(node, document)?;
        next.extend(folder.install_commands(node)?);
    }
    folder.write(desk_file::NAME, desk.text())?;
    next.extend(operator_commands(&folder, &desk, &[apply_command(options), "venue check".into()]));

    // The cluster sends nothing there.
    let added =
        Added { account: name, venue, live: false, node_lines: None, report: folder.report(notes, next) };
    Ok(format.one(&added, |added| added.report.to_string())?)
}

fn key_path(account: &str) -> String {
    format!("{KEYS}/{account}.ccxt")
}

/// Returns the venue's bridge with this account: the one that the nodes have, or else a new one.
fn bridge_of(
    options: &Account,
    folder: &Folder,
    desk: &DeskFile,
    venue: &str,
    exchange: &str,
) -> Result<Bridge> {
    let is_linear = match desk.account(&options.name) {
        Some(account) => options.futures.check_against(account).map(|()| account.futures.is_some())?,
        None => options.futures.market() == Market::Linear,
    };
    let market = if is_linear { BridgeMarket::Linear } else { BridgeMarket::Spot };

    let first_node = folder.node_names().into_iter().next().context("the folder has no node")?;
    let mut bridge = folder.node_config(&first_node)?.bridges.remove(venue).unwrap_or_else(|| Bridge {
        exchange: exchange.into(),
        market,
        socket: socket(venue),
        accounts: BTreeSet::new(),
        service: None,
    });

    let is_other_in_desk = desk.venue(venue).is_some_and(|known| known.exchange != exchange);
    if is_other_in_desk || bridge.exchange != exchange || bridge.market != market {
        let message = format!("the folder has the venue {venue} as another exchange or market");
        return Err(conflict(message, "give this one a name with --venue"));
    }

    if !options.python.is_absolute() {
        return Err(Failure::usage("--python must be an absolute path, as systemd needs it".into()).into());
    }
    let service = bridge.service.get_or_insert_with(|| Service {
        python: options.python.clone(),
        url: options.url.clone(),
        keys: [].into(),
    });
    if options.url.is_some() && options.url != service.url {
        let message = format!("the bridge of {venue} has another address than --url");
        return Err(conflict(message, "leave --url out, or give this exchange a name with --venue"));
    }

    service.keys.insert(options.name.clone(), KeyFile { file: key_path(&options.name).into() });
    bridge.accounts.insert(options.name.clone());
    Ok(bridge)
}

/// Returns a node's config file with this bridge.
fn extended(folder: &Folder, node: &str, venue: &str, bridge: &Bridge) -> Result<DocumentMut> {
    let config = folder.node_config(node)?;
    let mut elsewhere =
        config.bridges.iter().filter(|(name, _)| *name != venue).flat_map(|(_, it)| &it.accounts);
    if config.venues.contains_key(venue)
        || elsewhere.any(|account| bridge.accounts.contains(account))
        || config.accounts.keys().any(|account| bridge.accounts.contains(account))
    {
        let message =
            format!("{} has the venue or the account already", folder.path(node).join(NODE_FILE).display());
        return Err(conflict(message, "choose other names"));
    }

    let service = bridge.service.as_ref().context("it was just set")?;
    let mut text = folder.node_file(node)?.to_string();
    if !config.bridges.contains_key(venue) {
        let market = if bridge.market == BridgeMarket::Linear { "market = \"linear\"\n" } else { "" };
        let (name, exchange, socket) = (Key::new(venue), &bridge.exchange, bridge.socket.display());
        text += &format!("\n[bridges.{name}]\nexchange = \"{exchange}\"\n{market}socket = \"{socket}\"\n");
    }

    let mut document: DocumentMut = text.parse()?;
    let table = &mut document["bridges"][venue];
    table["accounts"] = value(Array::from_iter(&bridge.accounts));

    let table = table["service"].or_insert(toml_edit::table());
    table["python"].or_insert(value(service.python.display().to_string()));
    if let Some(url) = &service.url {
        table["url"] = value(url);
    }
    for (account, KeyFile { file }) in &service.keys {
        table["keys"][account] = value(InlineTable::from_iter([("file", file.display().to_string())]));
    }
    Ok(document)
}

/// Returns the text of the key file that the nodes must have: the given one, or else the one that they have.
fn choose_key(options: &Account, folder: &Folder) -> Result<String> {
    let name = &options.name;
    let mut stored = Vec::new();
    for node in folder.node_names() {
        stored.extend(disk::read(&folder.path(&node).join(key_path(name)))?);
    }

    let given = options.key_file.as_deref().map(|file| read_key(file, key_file::read_text)).transpose()?;
    let key = given.or_else(|| stored.first().cloned());
    let key = key.ok_or_else(|| {
        Failure::usage(format!("the account {name} has no API key yet; pass --key-file FILE"))
    })?;

    if !options.replace_key && stored.iter().any(|stored| *stored != key) {
        return Err(conflict(format!("the account {name} has another API key"), "pass --replace-key"));
    }
    Ok(key)
}

/// Adds the venue, its new symbols and the account to the desk file. Returns the notes for the operator.
async fn extend_desk(
    options: &Account,
    desk: &mut DeskFile,
    venue: &str,
    bridge: &Bridge,
    key: &str,
) -> Result<Vec<String>> {
    let name = &options.name;
    let symbols = new_symbols(&options.symbols, desk, venue)?;
    if desk.account(name).is_none() && desk.strategy(name).is_some() {
        let message =
            format!("the account gets a strategy of its name, and the desk file has a strategy {name}");
        return Err(conflict(message, "give the account another name"));
    }

    let running = Running::start(bridge, name, key).await?;
    let transport = bridges::open(&running.bridge);

    if desk.venue(venue).is_none() {
        desk.add_bridged_venue(venue, &bridge.exchange)?;
    }
    if !symbols.is_empty() {
        let next =
            "check --symbols: they have ccxt's names, such as BTC/USDT, or BTC/USDT:USDT for a perpetual";
        let rules = transport.symbol_rules(&symbols).await.context("cannot read the rules of the symbols")?;
        let listed = inspector::list(&venue.parse()?, rules, &symbols)
            .map_err(|status| Failure { next: next.into(), ..Failure::from_status(status) })?;
        desk.add_symbols(venue, "ccxt", &Vec::from_iter(listed.into_iter().filter_map(|it| it.instrument)))?;
    }
    if desk.account(name).is_none() {
        desk.add_direct_account(name, venue, options.futures.lines(options.futures.market())?.as_deref())?;
    }

    let mut notes = vec![format!("read the limits of the account {name} in the desk file: they begin small")];
    notes.extend(try_key(&*transport, name).await?);
    Ok(notes)
}

fn new_symbols(given: &[String], desk: &DeskFile, venue: &str) -> Result<BTreeSet<Symbol>, Failure> {
    let known = desk.symbols(venue);
    let names = given.iter().flat_map(|text| text.split_whitespace());
    let new = names.filter(|name| known.iter().all(|symbol| symbol.symbol != *name));

    let parse =
        |name: &str| name.parse().map_err(|error| Failure::usage(format!("--symbols {name:?}: {error}")));
    let symbols: BTreeSet<Symbol> = new.map(parse).collect::<Result<_, _>>()?;
    if known.is_empty() && symbols.is_empty() {
        return Err(Failure::usage(format!("the venue {venue} has no symbol yet; pass --symbols BTC/USDT")));
    }
    Ok(symbols)
}

/// Reads the account. Returns a note if that fails, which proves nothing: a key is often restricted to the
/// addresses of the nodes.
async fn try_key(transport: &dyn Venue, account: &str) -> Result<Option<String>> {
    let account = transport.account(account.parse()?, KeySlot::default());
    let read = async {
        transport.measure_clock(Purpose::Probe).await?;
        account.holdings().await
    };

    let note = |error| {
        format!(
            "the key does not work from this machine ({error}); `tenure venue check` tries it at the nodes"
        )
    };
    Ok(read.await.err().map(note))
}

/// A bridge on this machine, with one key. Dropping it ends the process, and removes its files.
struct Running {
    bridge: Bridge,
    child: Child,
    directory: TempDir,
}

impl Running {
    /// Starts the bridge, and waits until it listens.
    async fn start(bridge: &Bridge, account: &str, key: &str) -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("tenure-bridge-").tempdir()?;
        let [key_file, socket, log] = ["key", "socket", "log"].map(|name| directory.path().join(name));
        disk::write(&key_file, key, PRIVATE_FILE, None)?;

        let keys = [(account.to_owned(), KeyFile { file: key_file })].into();
        let service = bridge.service.clone().map(|service| Service { keys, ..service });
        let bridge = Bridge { socket, service, ..bridge.clone() };

        let words = bridge.command().context("it has a service")?;
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg(format!("--end-with={}", std::process::id()));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(std::fs::File::create(&log)?);
        let child = command.spawn().map_err(|error| not_started(&format!("{}: {error}", words[0])))?;

        let mut running = Self { bridge, child, directory };
        running.until_listening().await?;
        Ok(running)
    }

    async fn until_listening(&mut self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        // The socket's file exists a moment before the bridge listens on it.
        while UnixStream::connect(&self.bridge.socket).await.is_err() {
            if self.child.try_wait()?.is_some() || Instant::now() > deadline {
                let log = disk::read(&self.directory.path().join("log"))?.unwrap_or_default();
                return Err(not_started(log.lines().last().unwrap_or("it does not listen")));
            }
            sleep(START_POLL_INTERVAL).await;
        }
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have exited before.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn not_started(cause: &str) -> anyhow::Error {
    let message = format!("the bridge does not start: {cause}; nothing was changed");
    let next =
        "correct that; --python must have the package tenure-client with its extra ccxt, see docs/ccxt.md";
    Failure::new(Exit::Usage, "INVALID", message, next).into()
}
