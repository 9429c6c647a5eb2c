//! A desk in real processes: three nodes with gateway accounts, and a simulated exchange with Binance's rate limits.
//!
//! All nodes have one address, so a new leader inherits the request weight that the old one has used. The processes end when the
//! desk is dropped; their directory is removed only by [`Desk::finish`].

pub mod orders;

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use crate::audit::{Audit, Logged};
use crate::cli::Cli;
use crate::exchange::Exchange;
use crate::exchange::ledger::NEW_ORDER;
use crate::node::{Node, NodeFile};
use crate::ports::Ports;
use crate::{grpc, http, suite, trading, wait};
use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use self::orders::{Kind, Orders, asset};
use crate::links::Links;

/// Timeout of every wait: twice the longest goal.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Pause between two checks that start a process or place an order.
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// Pause between two audits, each of which reads all orders.
const AUDIT_PAUSE: Duration = Duration::from_secs(2);

const BATCH_ORDERS: usize = 20;

/// Time after which an order of a batch will not be sent any more.
const BATCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Binance's limit of unfilled orders.
const ORDERS_PER_10_SECONDS: u32 = 100;

#[derive(Clone, Copy)]
pub struct Size {
    pub accounts: usize,
    pub symbols: usize,
    /// Pairs of account and symbol that get orders.
    pub pairs: usize,
    pub round_trip_ms: u32,
}

pub struct Setup {
    /// Program of the nodes.
    pub program: PathBuf,
    /// Limit of the position in each symbol.
    pub position_max: u32,
    /// Whether the connections of the nodes pass [`Links`], which can fail.
    pub has_links: bool,
}

impl Default for Setup {
    fn default() -> Self {
        Self { program: suite::binary(), position_max: 1_000_000, has_links: false }
    }
}

pub struct Desk {
    pub nodes: Vec<Node>,
    links: Option<Links>,
    pub orders: Orders,
    size: Size,
    exchange: Exchange,
    directory: PathBuf,
    _ports: Ports,
}

impl Desk {
    /// Starts the processes and applies the desk file. The accounts may not be open yet.
    pub async fn start(data: &Path, size: Size) -> Result<Self> {
        Self::start_with(data, size, Setup::default()).await
    }

    pub async fn start_with(data: &Path, size: Size, setup: Setup) -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("desk-").tempdir_in(data)?.keep();
        // The desk leaves out the two symbols and the two accounts that every simulated exchange has.
        let exchange = Exchange::start_sized(size.symbols + 2, size.accounts + 2, size.round_trip_ms).await?;
        let (ports, accounts) = (Ports::claim()?, Orders::accounts(size));

        let files = NodeFile::three(&directory, ports.base)
            .map(|file| NodeFile { binary: setup.program.clone(), ..file });
        let links = match setup.has_links {
            true => Some(Links::start(&directory, &files, &exchange.address()).await?),
            false => None,
        };
        let start = |mut file: NodeFile| {
            let exchange = links.as_ref().map_or_else(|| exchange.address(), |links| links.attach(&mut file));
            with_keys(file, &exchange, &accounts).start()
        };
        let nodes = try_join_all(files.map(start)).await?;

        let cli = Cli::of_nodes(&nodes);
        cli.json(&["init"]).await?;
        let file = directory.join("desk.toml");
        std::fs::write(&file, desk_file(&accounts, size.symbols, setup.position_max)?)?;
        cli.json(&["desk", "apply", &file.to_string_lossy(), "--reason", "benchmark", "--yes"]).await?;
        let lease = grpc::acquire("bench", "bench", 7_200_000);
        let token = grpc::token(grpc::leases(nodes[0].file.first_port)?.acquire(lease).await?.get_ref())?;
        Ok(Self { nodes, links, orders: Orders::new(size, token), size, exchange, directory, _ports: ports })
    }

    pub fn links(&self) -> &Links {
        self.links.as_ref().expect("the desk was started with links")
    }

    pub fn cli(&self) -> Cli {
        Cli::of_nodes(&self.nodes)
    }

    pub fn http_ports(&self) -> Vec<u16> {
        self.nodes.iter().map(|node| node.file.http_port()).collect()
    }

    /// Places `count` more resting orders, with the exchange close by and without its order limit.
    pub async fn rest(&self, count: usize) -> Result<()> {
        self.wait_open().await?;
        self.control("/settings", json!({"round_trip_ms": 0, "orders_per_10_seconds": u32::MAX})).await?;
        let (port, begun) = (self.nodes[self.leader().await?].file.http_port(), Instant::now());
        let mut arrived = self.orders_arrived().await?;
        let goal = arrived + count;
        while arrived < goal {
            let next = goal.min(arrived + BATCH_ORDERS);
            let batch: Vec<Value> = (arrived..next).map(|_| self.orders.next(Kind::Resting)).collect();
            let answer = http::post(port, "/api/v1/orders/batch", &json!({"orders": batch})).await?;
            ensure!(
                begun.elapsed() < TIMEOUT,
                "only {arrived} of {goal} orders were placed: {}",
                answer.body
            );
            let sent = Instant::now();
            while arrived < next && sent.elapsed() < BATCH_TIMEOUT {
                sleep(Duration::from_millis(2)).await;
                arrived = self.orders_arrived().await?;
            }
        }
        self.reset_order_counts().await?;
        let (round_trip_ms, limit) = (self.size.round_trip_ms, ORDERS_PER_10_SECONDS);
        self.control("/settings", json!({"round_trip_ms": round_trip_ms, "orders_per_10_seconds": limit}))
            .await
    }

    async fn reset_order_counts(&self) -> Result<()> {
        for account in Orders::accounts(self.size) {
            self.control("/order-count", json!({"account": account, "per_10_seconds": 0})).await?;
        }
        Ok(())
    }

    /// Submits orders until one reaches the exchange.
    pub async fn wait_trading(&self) -> Result<()> {
        let before = self.orders_arrived().await?;
        wait::until(TIMEOUT, "an order at the exchange", || async {
            let order = self.orders.next(Kind::Expiring);
            let answer = http::post(self.nodes[0].file.http_port(), "/api/v1/orders", &order).await?;
            sleep(POLL_PAUSE).await;
            ensure!(self.orders_arrived().await? > before, "{}", answer.body);
            Ok(Some(()))
        })
        .await
    }

    /// Waits until every symbol of every account takes orders.
    pub async fn wait_open(&self) -> Result<()> {
        wait::until(TIMEOUT, "all symbols to open", || async {
            sleep(POLL_PAUSE).await;
            let status = self.cli().json(&["reconcile", "status"]).await?;
            let is_open =
                |account: &&Value| account["reconciled"] == true && account["closed_symbols"][0].is_null();
            let open = status.as_array().into_iter().flatten().filter(is_open).count();
            ensure!(open == self.size.accounts, "{status}");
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
        self.usage().await?["weight"].as_u64().context("the exchange reports no weight")
    }

    pub async fn orders_arrived(&self) -> Result<usize> {
        Ok(self.usage().await?["requests"][NEW_ORDER].as_u64().unwrap_or(0).try_into()?)
    }

    async fn usage(&self) -> Result<Value> {
        self.exchange.control().get("/usage").await
    }

    /// Waits until the log equals the exchange's ledger, and returns both.
    pub async fn audit(&self) -> Result<Audit> {
        wait::until(TIMEOUT, "the log to equal the ledger", || async {
            sleep(AUDIT_PAUSE).await;
            let ledger = self.exchange.control().ledger().await?;
            let (log, _) = trading::all(self.nodes[0].file.first_port).await?;
            Audit::pass(log.iter().map(Logged::from).collect(), &ledger).map(Some)
        })
        .await
    }

    /// Audits the desk, stops it and removes its data.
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

fn with_keys(mut file: NodeFile, exchange: &str, accounts: &[String]) -> NodeFile {
    file.settings += &format!("[venues.sim]\nurl = 'http://{exchange}'\n");
    for account in accounts {
        let (key, secret) = (format!("{account}HmacKey"), format!("{account}HmacSecret"));
        file.settings +=
            &format!("[accounts.{account}]\nvenue = 'sim'\napi_key.env = '{key}'\nsecret.env = '{secret}'\n");
        file.environment.extend([key, secret].map(|name| (name.clone().into(), name.into())));
    }
    file
}

fn desk_file(accounts: &[String], symbols: usize, position_max: u32) -> Result<String> {
    const RULES: &str = "quote = 'USDT'\ntick = '0.01'\nstep = '0.001'\nquantity_min = '0.001'\nquantity_max = '9000'\n\
        notional_min = '5'\norder_types = ['LIMIT']\nreference_price = '100'";
    const LIMITS: &str =
        "price_collar_bps = 1000, open_orders_max = 100000, daily_notional_max = '1000000000'";
    let mut text = "day_offset_minutes = 0\n[venues.sim]\nkind = 'binance-spot'\n".to_owned();
    for base in (0..symbols).map(asset) {
        writeln!(text, "[venues.sim.symbols.{base}USDT]\nbase = '{base}'\n{RULES}")?;
    }
    for account in accounts {
        writeln!(text, "[accounts.{account}]\nvenue = 'sim'\nmode = 'gateway'")?;
        writeln!(text, "limits = {{ {LIMITS}, position_max = '{position_max}' }}")?;
    }
    writeln!(text, "[strategies.bench]\naccounts = {accounts:?}\nlease = 'bench'")?;
    Ok(text)
}
