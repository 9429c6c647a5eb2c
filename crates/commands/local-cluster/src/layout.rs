//! [`Layout`]: the files of a local cluster, and the command lines of its processes.

use std::ffi::OsString;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use node::config::Listener;
use node::config::bridge::Bridge;
use venue_sim::identity::{self, Identity};

use crate::ports::Ports;
use crate::process::{Environment, Process};

/// Flags that give the simulated exchange the account of the futures example, with the settings of its desk
/// file.
pub const FUTURES_FLAGS: [&str; 2] = ["--futures-account", "hedge,hedge,leverage=5"];

/// Name of the venue of the futures example.
const FUTURES_VENUE: &str = "usdm";

/// Name of the venue of the bridge example, and of its account.
const BRIDGED: &str = "far";

/// Files, ports and environment of a local cluster. Node ids begin at 1.
pub struct Layout {
    /// Directory for the data, the configuration files and the logs of all processes.
    pub data: PathBuf,
    pub ports: Ports,
    pub environment: Environment,
}

impl Layout {
    /// Returns the path of a node's configuration file.
    pub fn file_of(&self, id: u16) -> PathBuf {
        self.data.join(format!("node{id}.toml"))
    }

    /// Returns the data directory of a node.
    pub fn directory_of(&self, id: u16) -> PathBuf {
        self.data.join(format!("node{id}"))
    }

    /// Writes a node's configuration file, and returns its process, not yet started. `overrides` are merged
    /// into the file in order. If the ports have no exchange, the file has no venue and no API key.
    pub fn node(&self, id: u16, overrides: impl IntoIterator<Item = toml::Table>) -> Result<Process> {
        let directory = self.directory_of(id);
        std::fs::create_dir_all(&directory)?;

        let address =
            |listener: Listener| format!("{} = \"{}\"\n", listener.name(), self.ports.node(id, listener));
        let mut settings: toml::Table = toml::from_str(&format!(
            "[node]\nid = {id}\ndata = {directory:?}\n[listen]\n{}[log]\nsegment = \"16MiB\"\nreserve = \"64MiB\"\n{}",
            Listener::ALL.map(address).concat(),
            self.trading()?,
        ))?;
        for more in overrides {
            merge(&mut settings, more);
        }

        let file = self.file_of(id);
        std::fs::write(&file, toml::to_string(&settings)?)?;
        let arguments = vec!["node".into(), "--config".into(), file.into_os_string()];
        let log = self.data.join(format!("node{id}.log"));
        Ok(Process::new(format!("node {id}"), arguments, log, self.environment))
    }

    /// Returns the process of the simulated exchange with these further flags, not yet started, if the ports
    /// have one.
    pub fn exchange(&self, flags: &[&str]) -> Option<Process> {
        let [listen, control] = self.ports.exchange()?.map(|address| address.to_string());
        let mut arguments =
            ["venue-sim", "--listen", &listen, "--control", &control, "--data"].map(OsString::from).to_vec();
        arguments.push(self.data.join("exchange").into());
        arguments.extend(flags.iter().map(OsString::from));
        Some(Process::new("the exchange".into(), arguments, self.data.join("exchange.log"), self.environment))
    }

    /// Returns the settings that add the venue and the account of the futures example to a node's file, and
    /// writes the account's key.
    pub fn futures(&self) -> Result<toml::Table> {
        let Some([listen, _]) = self.ports.exchange() else { return Ok(toml::Table::new()) };
        let venue = format!("[venues.{FUTURES_VENUE}]\nkind = \"binance-usdm\"\nurl = \"http://{listen}\"\n");
        Ok(toml::from_str(&(venue + &self.account(identity::HEDGE, FUTURES_VENUE, "hedge")?))?)
    }

    /// Returns the settings that add the bridge example to a node's file, and the process of the bridge,
    /// which all nodes share. Writes its key: that of the exchange's first account.
    pub fn bridge(&self, python: &Path) -> Result<(toml::Table, Process)> {
        let [listen, _] = self.ports.exchange().context("a bridge needs the exchange")?;
        let (socket, key) = (self.data.join("bridge.sock"), self.data.join("bridge.key"));
        write_secret(&key, &format!("{}\n{}\n", identity::API_KEY, identity::SECRET))?;

        let table: toml::Table = toml::from_str(&format!(
            "[bridges.{BRIDGED}]\nexchange = \"binance\"\nsocket = {socket:?}\naccounts = [\"{BRIDGED}\"]\n\
             service = {{ python = {python:?}, url = \"http://{listen}\", keys.{BRIDGED}.file = {key:?} }}\n"
        ))?;
        let bridge: Bridge = table["bridges"][BRIDGED].clone().try_into()?;

        let arguments = bridge.command().into_iter().flatten().skip(1).map(OsString::from).collect();
        let process =
            Process::new("the bridge".into(), arguments, self.data.join("bridge.log"), self.environment);
        Ok((table, process.of_program(python.into())))
    }

    /// Returns whether an earlier run in this directory had the settings of [`Self::futures`].
    pub fn had_futures(&self) -> bool {
        self.last_settings(1).get("venues").is_some_and(|venues| venues.get(FUTURES_VENUE).is_some())
    }

    /// Returns the configuration file of a node's last run; empty if there was none.
    pub fn last_settings(&self, id: u16) -> toml::Table {
        let text = std::fs::read_to_string(self.file_of(id)).unwrap_or_default();
        toml::from_str(&text).unwrap_or_default()
    }

    /// Returns the settings for the exchange and its gateway account.
    fn trading(&self) -> Result<String> {
        let Some([listen, _]) = self.ports.exchange() else { return Ok(String::new()) };
        // The first account, `sim`, has no entry here.
        let [_, main] = identity::ACCOUNTS;
        Ok(format!("[venues.sim]\nurl = \"http://{listen}\"\n{}", self.account(main, "sim", "exchange")?))
    }

    /// Writes the key of an account into two files with this stem, and returns the table that names them.
    pub fn account(&self, identity: Identity, venue: &str, stem: &str) -> Result<String> {
        let Identity { account, api_key, secret, .. } = identity;
        let [key_file, secret_file] =
            ["key", "secret"].map(|suffix| self.data.join(format!("{stem}.{suffix}")));
        write_secret(&key_file, api_key)?;
        write_secret(&secret_file, secret)?;
        Ok(format!(
            "[accounts.{account}]\nvenue = \"{venue}\"\n\
             api_key = {{ file = {key_file:?} }}\nsecret = {{ file = {secret_file:?} }}\n"
        ))
    }
}

/// Writes a key of the simulated exchange. Everybody knows it, but a node reports each key file that all can
/// read. The file of an earlier start can exist.
fn write_secret(file: &Path, text: &str) -> std::io::Result<()> {
    std::fs::write(file, text)?;
    std::fs::set_permissions(file, Permissions::from_mode(0o600))
}

/// Merges tables key by key, at every depth. Any other value of `more` replaces the old one.
fn merge(into: &mut toml::Table, more: toml::Table) {
    for (key, value) in more {
        match (into.get_mut(&key), value) {
            (Some(toml::Value::Table(into)), toml::Value::Table(more)) => merge(into, more),
            (_, value) => drop(into.insert(key, value)),
        }
    }
}
