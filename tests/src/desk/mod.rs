//! A desk in real processes: nodes, a simulated exchange with Binance's rate limits, a desk file, and a lease
//! that the test holds.
//!
//! [`Desk::start`] is the only code that assembles these, and a [`Setup`] says how one desk differs from
//! another. Nothing restarts a node but the test. All nodes have one address, so a new leader inherits the
//! request weight that the old one has used. The processes end when the desk is dropped.

pub mod generated;
mod launch;
pub mod orders;
mod setup;

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use serde_json::Value;
use tokio::time::sleep;

pub use self::generated::Size;
use self::orders::Orders;
pub use self::setup::{EXAMPLE, FUTURES_EXAMPLE, Setup};
use crate::audit::{Audit, Logged};
use crate::cli::Cli;
use crate::exchange::Exchange;
use crate::exchange::ledger::{NEW_FUTURES_ORDER, NEW_ORDER};
use crate::links::Links;
use crate::node::{Node, NodeFile};
use crate::ports::Ports;
use crate::trader::Trader;
use crate::{trading, wait};

/// Timeout of every wait: twice the longest bound of a benchmark.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Pause between two checks that start a process or place an order.
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// Pause between two audits, each of which reads all orders.
const AUDIT_PAUSE: Duration = Duration::from_secs(2);

pub struct Desk {
    /// The running nodes, at first in the order of their ids.
    pub nodes: Vec<Node>,
    pub exchange: Exchange,
    /// Fencing token of [`Setup::lease`].
    pub token: u64,
    /// Directory with the data, the config files and the logs of the nodes.
    pub directory: PathBuf,
    pub ports: Ports,
    links: Option<Links>,
    orders: Option<Orders>,
    is_futures: bool,
    /// Gateway accounts of the desk file that was applied last.
    gateway_accounts: Vec<String>,
}

impl Desk {
    /// Starts a desk. Returns when the lease is held and every gateway account takes orders.
    pub async fn start(setup: Setup) -> Result<Self> {
        let directory = launch::directory(&setup)?;
        let ports = Ports::claim()?;
        let exchange = Exchange::start_with_flags(&setup.exchange_flags).await?;
        let (nodes, links) = launch::nodes(&setup, &directory, &ports, &exchange).await?;
        let mut desk = Self {
            nodes,
            exchange,
            token: 0,
            directory,
            ports,
            links,
            orders: None,
            is_futures: setup.is_futures,
            gateway_accounts: Vec::new(),
        };

        desk.cli().json(&["init"]).await?;
        desk.leader().await?;

        desk.token = desk.acquire(setup.lease).await?;
        desk.orders =
            setup.size.map(|size| Orders { is_futures: setup.is_futures, ..Orders::new(size, desk.token) });

        if let Some(desk_file) = &setup.desk_file {
            desk.apply(desk_file).await?;
            desk.wait_open().await?;
        }
        Ok(desk)
    }

    /// Applies a desk file. Its accounts may not be open yet.
    pub async fn apply(&mut self, desk_file: &str) -> Result<()> {
        let path = self.directory.join("desk.toml");
        std::fs::write(&path, desk_file)?;
        self.cli().json(&["desk", "apply", &path.to_string_lossy(), "--reason", "test", "--yes"]).await?;

        self.gateway_accounts = gateway_accounts(desk_file)?;
        Ok(())
    }

    /// Acquires a lease for longer than any test, also one that skips a day. Returns its fencing token.
    pub async fn acquire(&self, lease: &str) -> Result<u64> {
        let grant =
            self.cli().json(&["lease", "acquire", lease, "--holder", lease, "--ttl", "30days"]).await?;
        grant["token"].as_u64().context("a grant has a token")
    }

    /// Returns a trader for a desk whose lease is `manual`.
    pub fn trader(&self) -> Trader {
        Trader::new(self.exchange.control(), self.cli(), self.token)
    }

    /// Returns the source of orders. Panics unless the desk is a generated one.
    pub fn orders(&self) -> &Orders {
        self.orders.as_ref().expect("the desk is a generated one")
    }

    /// Returns the network between the nodes. Panics unless [`Setup::has_links`] was set.
    pub fn links(&self) -> &Links {
        self.links.as_ref().expect("the desk was started with links")
    }

    pub fn cli(&self) -> Cli {
        Cli::of_nodes(&self.nodes)
    }

    /// Returns the gRPC addresses of the running nodes.
    pub fn endpoints(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.file.api()).collect()
    }

    pub fn api_ports(&self) -> Vec<u16> {
        self.nodes.iter().map(|node| node.file.first_port).collect()
    }

    pub fn http_ports(&self) -> Vec<u16> {
        self.nodes.iter().map(|node| node.file.http_port()).collect()
    }

    /// Waits until every symbol of every gateway account takes orders.
    pub async fn wait_open(&self) -> Result<()> {
        wait::until(TIMEOUT, "all symbols to open", || async {
            sleep(POLL_PAUSE).await;
            let status = self.cli().json(&["reconcile", "status"]).await?;

            let is_open =
                |account: &Value| account["reconciled"] == true && account["closed_symbols"][0].is_null();
            for id in &self.gateway_accounts {
                let mut accounts = status.as_array().into_iter().flatten();
                let account = accounts.find(|account| account["account"] == *id);
                ensure!(account.is_some_and(is_open), "{status}");
            }
            Ok(Some(()))
        })
        .await
    }

    /// Waits for an active leader among the running nodes, and returns its index.
    pub async fn leader(&self) -> Result<usize> {
        wait::until(TIMEOUT, "an active leader", || async {
            let active = self.cli().status().await?.active;
            Ok(self.nodes.iter().position(|node| Some(node.file.id) == active))
        })
        .await
    }

    /// Kills the leader. Returns its configuration and the time of the kill.
    pub async fn kill_leader(&mut self) -> Result<(NodeFile, SystemTime)> {
        let leader = self.leader().await?;
        let killed = SystemTime::now();
        Ok((self.nodes.remove(leader).kill().await?, killed))
    }

    /// Stops all nodes with SIGTERM, and returns their files for [`Self::start_again`].
    pub async fn stop(&mut self) -> Result<Vec<NodeFile>> {
        try_join_all(self.nodes.drain(..).map(Node::stop)).await
    }

    /// Starts stopped nodes, and waits for an active leader.
    pub async fn start_again(&mut self, files: Vec<NodeFile>) -> Result<()> {
        self.nodes.extend(try_join_all(files.into_iter().map(NodeFile::start)).await?);
        self.leader().await.map(drop)
    }

    /// Freezes all nodes for a fixed time, as a pause of their host does.
    pub async fn pause_all(&self, length: Duration) -> Result<()> {
        let _frozen = self.nodes.iter().map(Node::freeze).collect::<Result<Vec<_>>>()?;
        sleep(length).await;
        Ok(())
    }

    /// Sends a request to the exchange's control API.
    pub async fn control(&self, path: &str, body: Value) -> Result<()> {
        self.exchange.control().post(path, &body).await.map(drop)
    }

    /// Ends the faults that were armed at the exchange.
    pub async fn disarm(&self) -> Result<()> {
        self.exchange.control().disarm().await
    }

    /// Returns the request weight that the nodes have used so far.
    pub async fn weight(&self) -> Result<u64> {
        let key = if self.is_futures { "futures_weight" } else { "weight" };
        self.usage().await?[key].as_u64().context("the exchange reports no weight")
    }

    /// Returns the number of requests for new orders that the exchange has received, accepted or not.
    pub async fn orders_arrived(&self) -> Result<usize> {
        let endpoint = if self.is_futures { NEW_FUTURES_ORDER } else { NEW_ORDER };
        Ok(self.usage().await?["requests"][endpoint].as_u64().unwrap_or(0).try_into()?)
    }

    /// Returns the exchange's counters: request weight, and requests by endpoint.
    async fn usage(&self) -> Result<Value> {
        self.exchange.control().get("/usage").await
    }

    /// Waits until the log equals the exchange's ledger, and returns both.
    pub async fn audit(&self) -> Result<Audit> {
        wait::until(TIMEOUT, "the log to equal the ledger", || async {
            sleep(AUDIT_PAUSE).await;
            let ledger = self.exchange.control().ledger().await?;
            let ledger = if self.is_futures { ledger.of_futures() } else { ledger };
            let (log, _) = trading::all(self.nodes[0].file.first_port).await?;
            Audit::pass(log.iter().map(Logged::from).collect(), &ledger).map(Some)
        })
        .await
    }

    /// Audits the desk, checks that its accounts still take orders, stops it and removes its data.
    pub async fn finish(self) -> Result<Audit> {
        let audit = self.audit().await?;
        self.wait_open().await?;
        self.discard().await?;
        Ok(audit)
    }

    /// Stops the desk and removes its data.
    pub async fn discard(self) -> Result<()> {
        try_join_all(self.nodes.into_iter().map(Node::kill)).await?;
        Ok(std::fs::remove_dir_all(self.directory)?)
    }
}

/// Returns the ids of the gateway accounts in a desk file.
fn gateway_accounts(desk_file: &str) -> Result<Vec<String>> {
    let desk: toml::Table = desk_file.parse()?;
    let accounts = desk.get("accounts").and_then(toml::Value::as_table).into_iter().flatten();
    let is_gateway =
        |account: &toml::Value| account.get("mode").and_then(toml::Value::as_str) == Some("gateway");
    Ok(accounts.filter(|(_, account)| is_gateway(account)).map(|(id, _)| id.clone()).collect())
}
