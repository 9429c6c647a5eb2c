//! The processes of a run and the relays between them. Dropping a [`Testbed`] ends them all.
//!
//! Nodes and exchange listen on ports that only the runner knows. Relays listen on the ports that
//! `tenure dev` would have for a free base port, and the nodes advertise those.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cli_common::failure::{Exit, Failure};
use cli_common::requests;
use local_cluster::{Environment, Layout, Ports, Process};
use node::config::Listener;
use rustix::process::Signal;
use tenure_client::{Client, ConnectOptions};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::bot::{self, BotCopy, Start};
use crate::exchange::Exchange;
use crate::network::Network;
use crate::party::{NODES, Party};
use crate::plan::Plan;
use crate::relay::Relay;
use crate::twin::Twin;

/// Base ports of relays: above the ports that Linux gives to outgoing connections.
const BASE_PORTS: Range<u16> = 61_000..64_600;

/// Number of random base ports that are tried.
const BASE_PORT_ATTEMPTS: usize = 100;

/// Timeout until a new process listens.
const LISTENS_WITHIN: Duration = Duration::from_secs(60);

pub(crate) struct Testbed {
    // In the order in which they end.
    bots: Vec<BotCopy>,
    pub twin: Option<Twin>,
    nodes: Vec<Process>,
    venue: Process,
    relays: JoinSet<std::io::Result<()>>,
    pub layout: Layout,
    pub network: Arc<Network>,
    /// It reaches the nodes directly, so faults of links do not hide the evidence.
    pub client: Client,
    pub exchange: Exchange,
}

impl Testbed {
    /// Starts the cluster with its desk and the exchange, and prepares the bots.
    pub(crate) async fn open(plan: &Plan, directory: &Path) -> Result<Testbed> {
        let layout = Layout {
            data: directory.to_owned(),
            ports: Ports::free(NODES)?,
            environment: Environment::Cleared,
        };
        let (base_port, listeners) = bind_relays().await?;
        let relayed = Ports::from_base(base_port, NODES);
        let [listen, control] = layout.ports.exchange().context("no port for the exchange")?;

        let nodes = layout.ports.ids().map(|id| layout.node(id, [settings(plan, &layout, &relayed, id)?]));
        let bots = (1..=plan.bot.copies).map(|number| {
            let variables = bot::variables(base_port, number, &std::path::absolute(&plan.directory)?);
            let name = format!("bot{number}");
            let start = Start { name: &name, command: &plan.bot.command, environment: &plan.bot.environment };
            BotCopy::new(plan, &start, &variables, directory)
        });
        let mut testbed = Testbed {
            bots: bots.collect::<Result<_>>()?,
            nodes: nodes.collect::<Result<_>>()?,
            twin: None,
            venue: plan.exchange(&layout)?,
            relays: JoinSet::new(),
            network: Arc::default(),
            client: Client::new(layout.ports.endpoints(), ConnectOptions::default())?,
            exchange: Exchange(control),
            layout,
        };

        // Each relay starts to serve once its server listens.
        testbed.venue.start()?;
        (1..=NODES).try_for_each(|id| testbed.start(Party::Node(id)))?;
        for ((server, upstream), listener) in servers(&testbed.layout.ports).into_iter().zip(listeners) {
            testbed.wait_listening(upstream).await?;
            testbed
                .relays
                .spawn(Relay { network: testbed.network.clone(), server, upstream }.serve(listener));
        }

        // Initialises the cluster. New nodes need no login, so no client of their admin sockets is passed.
        local_cluster::found(&testbed.client, None, Some(listen)).await?;
        match &plan.desk.file {
            Some(file) => testbed.apply_desk(file).await?,
            None => local_cluster::set_up_example(&testbed.client).await?,
        }

        // The gateway sends no order before its account is reconciled.
        let shown = requests::show_desk(&testbed.client).await?.configuration.unwrap_or_default();
        if shown.accounts.iter().any(|account| account.mode() == wire::v1::AccountMode::Gateway) {
            local_cluster::wait_reconciled(&testbed.client).await;
        }

        if let Some(settings) = &plan.twin {
            let twin = testbed.twin.insert(Twin::open(plan, settings, &shown, directory)?);
            let (exchange, settings) = (twin.exchange, twin.exchange_settings.clone());
            testbed.wait_listening(exchange.0).await?;
            exchange.post("/settings", settings).await?;
        }
        Ok(testbed)
    }

    /// Returns the exchange of the cluster, and then that of the twin.
    pub(crate) fn exchanges(&self) -> Vec<Exchange> {
        std::iter::once(self.exchange).chain(self.twin.as_ref().map(|twin| twin.exchange)).collect()
    }

    /// Returns `tenure` for the cluster of this run, without any context or token of the caller.
    fn tenure(&self) -> Result<tokio::process::Command> {
        let mut tenure = tokio::process::Command::new(std::env::current_exe()?);
        tenure.env_clear().env("TENURE_ENDPOINTS", self.layout.ports.endpoints().join(","));
        tenure.stdin(Stdio::null()).kill_on_drop(true);
        Ok(tenure)
    }

    /// Runs an operator's command to its end, and returns the first line of its output.
    pub(crate) async fn operate(&self, arguments: &[String]) -> Result<String> {
        let output = self.tenure()?.args(arguments).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim_end());
        Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().to_owned())
    }

    async fn wait_listening(&mut self, address: SocketAddr) -> Result<()> {
        let deadline = tokio::time::Instant::now() + LISTENS_WITHIN;
        while TcpStream::connect(address).await.is_err() {
            self.exits()?;
            ensure!(
                tokio::time::Instant::now() < deadline,
                "nothing listens on {address} after {LISTENS_WITHIN:?}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// Runs `tenure desk apply`, whose errors name their lines.
    async fn apply_desk(&self, file: &Path) -> Result<()> {
        let output = self
            .tenure()?
            .args(["desk", "apply", "--reason", "experiment", "-o", "json", "--"])
            .arg(file)
            .output()
            .await?;
        if output.status.success() {
            return Ok(());
        }

        // With `-o json`, the failure is the last line of standard error. `INVALID` is a mistake in the
        // user's file.
        let error = String::from_utf8_lossy(&output.stderr);
        let json: serde_json::Value =
            serde_json::from_str(error.lines().last().unwrap_or("")).unwrap_or_default();
        let message = json["message"].as_str().unwrap_or(&error);
        ensure!(json["reason"] == "INVALID", "the desk cannot be applied: {message}");
        Err(Failure::new(Exit::Usage, "INVALID", message, "tenure desk schema").into())
    }

    pub(crate) fn is_running(&self, party: Party) -> bool {
        self.pid(party).is_some()
    }

    fn pid(&self, party: Party) -> Option<rustix::process::Pid> {
        match party {
            Party::Node(id) => self.nodes[index(id)].pid(),
            Party::Bot(copy) => self.bots[index(copy)].pid(),
            Party::Exchange => self.venue.pid(),
        }
    }

    /// Starts a node or a bot unless it runs.
    pub(crate) fn start(&mut self, party: Party) -> Result<()> {
        match party {
            _ if self.is_running(party) => return Ok(()),
            Party::Node(id) => self.nodes[index(id)].start()?,
            Party::Bot(copy) => self.bots[index(copy)].start()?,
            Party::Exchange => {}
        }
        self.network.register(party, self.pid(party));
        Ok(())
    }

    pub(crate) fn kill(&mut self, party: Party) {
        self.network.register(party, None);
        match party {
            Party::Node(id) => self.nodes[index(id)].kill(),
            Party::Bot(copy) => self.bots[index(copy)].kill(),
            Party::Exchange => {}
        }
    }

    pub(crate) fn signal(&self, party: Party, signal: Signal) {
        match party {
            Party::Node(id) => self.nodes[index(id)].signal(signal),
            Party::Bot(copy) => self.bots[index(copy)].signal(signal),
            Party::Exchange => {}
        }
    }

    /// Freezes the programs that a bot runs under `lease exec`. Returns whether it has any.
    pub(crate) fn hang(&self, party: Party) -> bool {
        matches!(party, Party::Bot(copy) if self.bots[index(copy)].hang())
    }

    /// Returns the bots that have exited by themselves since the last call, each with a message. Fails if
    /// another process has.
    pub(crate) fn exits(&mut self) -> Result<Vec<(Party, String)>> {
        for process in self.nodes.iter_mut().chain([&mut self.venue]) {
            if let Some(exit) = process.exited()? {
                bail!(exit);
            }
        }
        self.twin.iter_mut().try_for_each(Twin::check_running)?;

        let mut exits = Vec::new();
        for (copy, party) in self.bots.iter_mut().zip((1..).map(Party::Bot)) {
            if let Some(exit) = copy.exited()? {
                self.network.register(party, None);
                exits.push((party, format!("{party} {exit}")));
            }
        }
        Ok(exits)
    }
}

impl Drop for Testbed {
    /// Removes the data of the nodes, which is large. Logs stay.
    fn drop(&mut self) {
        self.bots.clear();
        self.twin = None;
        self.nodes.clear();
        self.venue.kill();
        for id in self.layout.ports.ids() {
            // A directory that remains harms nothing.
            let _ = std::fs::remove_dir_all(self.layout.directory_of(id));
        }
    }
}

/// Returns the index of a node or a copy, whose numbers begin at 1.
fn index(number: u16) -> usize {
    usize::from(number - 1)
}

/// Returns every listener of a cluster, with the party that it belongs to.
fn servers(ports: &Ports) -> Vec<(Party, SocketAddr)> {
    let of_nodes =
        ports.ids().flat_map(|id| Listener::ALL.map(|listener| (Party::Node(id), ports.node(id, listener))));
    of_nodes.chain(ports.exchange().into_iter().flatten().map(|address| (Party::Exchange, address))).collect()
}

/// Returns a base port, and a listener for each of its [`servers`].
async fn bind_relays() -> Result<(u16, Vec<TcpListener>)> {
    for _ in 0..BASE_PORT_ATTEMPTS {
        let base_port = rand::random_range(BASE_PORTS);
        let addresses = servers(&Ports::from_base(base_port, NODES)).into_iter().map(|(_, address)| address);
        if let Ok(listeners) = futures_util::future::try_join_all(addresses.map(TcpListener::bind)).await {
            return Ok((base_port, listeners));
        }
    }
    bail!("no free base port in {BASE_PORTS:?} after {BASE_PORT_ATTEMPTS} attempts")
}

/// Returns the settings that lead all connections of a node through the relays.
fn settings(plan: &Plan, layout: &Layout, relayed: &Ports, id: u16) -> Result<toml::Table> {
    let advertised = Listener::ALL
        .map(|listener| format!("{} = \"{}\"\n", listener.name(), relayed.node(id, listener)))
        .concat();
    let [exchange, _] = relayed.exchange().context("no port for the exchange")?;
    let url = format!("url = \"http://{exchange}\"\n");

    // Every node file has the venue `sim`, whether the desk has it or not.
    let mut text = format!("[advertise]\n{advertised}");
    let venues = &plan.desk.configuration.venues;
    if venues.iter().all(|venue| venue.id != "sim") {
        text += &format!("[venues.sim]\n{url}");
    }
    for venue in venues {
        text += &format!("[venues.{:?}]\nkind = {:?}\n{url}", venue.id, venue.kind);
    }

    // The user's desk may watch an account, or trade on it through the gateway.
    for (account, identity) in plan.desk.accounts() {
        text += &layout.account(identity, &account.venue, identity.account)?;
    }
    Ok(toml::from_str(&text)?)
}
