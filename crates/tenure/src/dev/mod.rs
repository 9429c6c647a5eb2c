//! `tenure dev`: a cluster on this machine with a simulated exchange, for first steps and for tests.
//!
//! It starts one process for each node and one for the exchange, creates the cluster, and restarts processes that die. All of
//! them stop when it stops.
//!
//! `main.rs` runs it. It ends with an error if a port is in use, or if there is no active leader after 60 s.

mod certificates;
mod login;

use std::ffi::OsString;
use std::net::TcpListener;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::Args;
use node::config::Listener;
use tenure_client::Client;
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};
use venue_sim::identity::{self, Identity};
use wire::v1;

use crate::command;
use crate::command::cluster;
use crate::output::say;
use crate::transport::TlsFlags;
use crate::venue_sim::announcement;

/// Delay before a process that died is restarted, like `RestartSec=2` of systemd.
const RESTART_AFTER: Duration = Duration::from_secs(2);

/// Timeout until the cluster has an active leader.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// Timeout until the gateway accounts are reconciled with the exchange. It takes well under a second if the exchange runs.
const RECONCILED_WITHIN: Duration = Duration::from_secs(10);

/// Timeout until all nodes are drained and the exchange has stopped.
const STOP_WITHIN: Duration = Duration::from_secs(20);

#[derive(Args, Debug)]
pub struct Dev {
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=7))]
    nodes: u16,
    /// First port: node 1 listens from BASE_PORT+101, node 2 from BASE_PORT+201 and so on, the exchange on BASE_PORT+900 and
    /// +901.
    #[arg(long, default_value_t = 7000, value_parser = clap::value_parser!(u16).range(1024..=64000))]
    base_port: u16,
    /// Keep the data in this directory. Default: a temporary directory that is removed at the end.
    #[arg(long)]
    data: Option<PathBuf>,
    /// Do not remove the temporary directory.
    #[arg(long)]
    keep: bool,
    /// Encrypt all connections, with an authority made for this cluster.
    #[arg(long)]
    tls: bool,
    /// Do not restart processes that die.
    #[arg(long)]
    no_restart: bool,
    /// Start without a desk: no orders until `tenure desk apply`.
    #[arg(long)]
    no_desk: bool,
    /// Settings for the configuration file of every node, as TOML (`raft.snapshot_entries = 100`).
    #[arg(long, hide = true)]
    set: Vec<String>,
}

/// A child process: a node or the exchange.
struct Process {
    name: String,
    arguments: Vec<OsString>,
    log: PathBuf,
    child: Option<Child>,
    died: Option<Instant>,
}

pub fn run(args: &Dev) -> Result<()> {
    let temporary = match &args.data {
        Some(data) => {
            std::fs::create_dir_all(data).with_context(|| format!("--data {data:?} cannot be created"))?;
            None
        }
        None => Some(tempfile::Builder::new().prefix("tenure-dev-").tempdir()?),
    };
    let data = match (&args.data, &temporary) {
        (Some(data), _) => data.clone(),
        (None, Some(temporary)) => temporary.path().to_owned(),
        (None, None) => unreachable!("one of them was just made"),
    };
    check_ports(args)?;
    // One thread: a child dies with the thread that started it, and this one lives as long as the process.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(supervise(args, &data));
    if let Some(temporary) = temporary {
        if args.keep {
            eprintln!("data is in {}", temporary.keep().display());
        } else if result.is_err() {
            eprintln!("data and logs are in {}", temporary.keep().display());
        }
    }
    result
}

fn port(base: u16, id: u16, door: Listener) -> u16 {
    let offset = match door {
        Listener::Api => 1,
        Listener::Peer => 2,
        Listener::Sentinel => 69,
        Listener::Redis => 79,
        Listener::Http => 80,
    };
    base + 100 * id + offset
}

/// Returns the exchange's addresses for clients and for control.
fn exchange_addresses(base: u16) -> [String; 2] {
    [900, 901].map(|offset| format!("127.0.0.1:{}", base + offset))
}

/// Checks all ports first, so that a port in use is reported with its number at once, and not by a process that fails to start.
fn check_ports(args: &Dev) -> Result<()> {
    let of_nodes = (1..=args.nodes).flat_map(|id| Listener::ALL.map(|door| (id, door))).map(|(id, door)| {
        let port = port(args.base_port, id, door);
        (format!("127.0.0.1:{port}"), format!("node {id}, {}", door.name()))
    });
    let of_exchange = exchange_addresses(args.base_port).map(|address| (address, "the exchange".into()));
    for (address, whose) in of_nodes.chain(of_exchange) {
        if TcpListener::bind(&address).is_err() {
            bail!(
                "{address} ({whose}) is in use; is another `tenure dev` running? Try --base-port {}",
                if args.base_port < 50_000 { args.base_port + 1000 } else { 7000 }
            );
        }
    }
    Ok(())
}

async fn supervise(args: &Dev, data: &Path) -> Result<()> {
    if args.tls {
        certificates::issue(args.nodes, data)?;
    }
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let has_moved = (1..=args.nodes).any(|id| has_moved(args, data, id));
    let nodes = (1..=args.nodes).map(|id| prepare(args, data, id));
    let mut processes = nodes.chain([Ok(exchange(args, data))]).collect::<Result<Vec<_>>>()?;
    if has_moved {
        let files: Vec<PathBuf> = (1..=args.nodes).map(|id| file_of(data, id)).collect();
        command::stopped::move_group(&files).await?;
    }
    for process in &mut processes {
        process.start()?;
    }
    announce(args, data);
    let tls_authority = args.tls.then(|| certificates::trusted(data));
    let options = TlsFlags { tls_authority, ..TlsFlags::default() }.load()?;
    let ports = Client::new(endpoints(args), options)?;
    let mut ready = std::pin::pin!(get_ready(&ports, args, data));
    let mut is_ready = false;
    loop {
        tokio::select! {
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            leader = &mut ready, if !is_ready => {
                is_ready = true;
                say(&format!("ready: node {} leads and is active", leader?));
            }
            () = tokio::time::sleep(Duration::from_millis(50)) => {
                for process in &mut processes {
                    process.watch(args.no_restart)?;
                }
            }
        }
    }
    stop(&mut processes).await
}

/// Returns the gRPC addresses of the nodes.
fn endpoints(args: &Dev) -> Vec<String> {
    (1..=args.nodes).map(|id| format!("127.0.0.1:{}", port(args.base_port, id, Listener::Api))).collect()
}

/// Creates the cluster and its desk, so that all the printed commands work. Returns the leader.
async fn get_ready(ports: &Client, args: &Dev, data: &Path) -> Result<u64> {
    let sockets = login::sockets(args.nodes, data).map(|sockets| ports.at(sockets)).transpose()?;
    let (leader, client) = found(ports, sockets.as_ref(), args.base_port).await?;
    let client = login::remind(client, sockets.as_ref()).await;
    if !args.no_desk {
        command::desk::set_up_example(client).await?;
        wait_reconciled(client).await;
    }
    Ok(leader)
}

/// Waits until the cluster takes orders for its accounts. Gives up after a while: without trading everything else still works.
async fn wait_reconciled(client: &Client) {
    let deadline = Instant::now() + RECONCILED_WITHIN;
    while Instant::now() < deadline {
        let statuses = client.statuses(Duration::from_millis(500)).await;
        let mut accounts =
            statuses.iter().filter_map(|(_, status)| status.as_ref().ok()).map(|it| &it.accounts);
        if accounts.any(|accounts| !accounts.is_empty() && accounts.iter().all(|account| account.reconciled))
        {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Creates the cluster if it is new. Waits for an active leader and for the exchange. Returns the leader, and the client that the
/// nodes accept.
async fn found<'a>(
    ports: &'a Client,
    sockets: Option<&'a Client>,
    base_port: u16,
) -> Result<(u64, &'a Client)> {
    let deadline = Instant::now() + READY_WITHIN;
    let [exchange, _] = exchange_addresses(base_port);
    loop {
        let (client, answers) = login::ask(ports, sockets).await;
        let statuses: Vec<&v1::StatusResponse> =
            answers.iter().filter_map(|(_, status)| status.as_ref().ok()).collect();
        let leader = statuses.iter().find_map(|status| status.proven_active);
        if let Some(leader) = leader
            && TcpStream::connect(&exchange).await.is_ok()
        {
            return Ok((leader, client));
        }
        let fresh = |status: &&v1::StatusResponse| {
            status.header.as_ref().is_some_and(|header| header.cluster_id.is_empty())
        };
        if statuses.len() == answers.len() && statuses.iter().all(fresh) {
            cluster::create(client, &statuses, None).await?;
        }
        if Instant::now() > deadline {
            if login::is_required(&answers) {
                bail!("rights are enforced in this data; set TENURE_TOKEN to the access token of an admin");
            }
            let missing = if leader.is_some() { "exchange" } else { "active leader" };
            bail!("no {missing} after {READY_WITHIN:?}; see the logs");
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn file_of(data: &Path, id: u16) -> PathBuf {
    data.join(format!("node{id}.toml"))
}

/// Whether the node had other ports in its last run. Then the log has outdated addresses of the other nodes.
fn has_moved(args: &Dev, data: &Path, id: u16) -> bool {
    let before = std::fs::read_to_string(file_of(data, id)).ok().and_then(|text| toml::from_str(&text).ok());
    let before: toml::Table = before.unwrap_or_default();
    let peer = before.get("listen").and_then(|listen| listen.get("peer")?.as_str());
    peer.is_some_and(|peer| !peer.ends_with(&format!(":{}", port(args.base_port, id, Listener::Peer))))
}

fn prepare(args: &Dev, data: &Path, id: u16) -> Result<Process> {
    let directory = data.join(format!("node{id}"));
    std::fs::create_dir_all(&directory)?;
    let address =
        |door: Listener| format!("{} = \"127.0.0.1:{}\"\n", door.name(), port(args.base_port, id, door));
    let mut settings: toml::Table = toml::from_str(&format!(
        "[node]\nid = {id}\ndata = {directory:?}\n[listen]\n{}[redis]\nallow_flush = true\n[log]\n\
         segment = \"16MiB\"\nreserve = \"64MiB\"\n{}{}",
        Listener::ALL.map(address).concat(),
        trading(args, data)?,
        if args.tls { certificates::settings(data, id) } else { String::new() },
    ))?;
    for set in &args.set {
        let more: toml::Table = toml::from_str(set).with_context(|| format!("--set {set:?} is not TOML"))?;
        merge(&mut settings, more);
    }
    let file = file_of(data, id);
    std::fs::write(&file, toml::to_string(&settings)?)?;
    let arguments = vec!["node".into(), "--config".into(), file.into_os_string()];
    Ok(Process::new(format!("node {id}"), arguments, data.join(format!("node{id}.log"))))
}

/// Returns the settings for the exchange and its gateway account, and writes the files with the account's key.
fn trading(args: &Dev, data: &Path) -> Result<String> {
    let [listen, _] = exchange_addresses(args.base_port);
    let [_, Identity { account, api_key, secret, .. }] = identity::ACCOUNTS;
    let (key_file, secret_file) = (data.join("exchange.key"), data.join("exchange.secret"));
    std::fs::write(&key_file, api_key)?;
    std::fs::write(&secret_file, secret)?;
    Ok(format!(
        "[venues.sim]\nurl = \"http://{listen}\"\n[accounts.{account}]\nvenue = \"sim\"\n\
         api_key = {{ file = {key_file:?} }}\nsecret = {{ file = {secret_file:?} }}\n"
    ))
}

fn exchange(args: &Dev, data: &Path) -> Process {
    let [listen, control] = exchange_addresses(args.base_port);
    let mut arguments =
        ["venue-sim", "--listen", &listen, "--control", &control, "--data"].map(OsString::from).to_vec();
    arguments.push(data.join("exchange").into());
    Process::new("the exchange".into(), arguments, data.join("exchange.log"))
}

fn merge(into: &mut toml::Table, more: toml::Table) {
    for (key, value) in more {
        match (into.get_mut(&key), value) {
            (Some(toml::Value::Table(into)), toml::Value::Table(more)) => merge(into, more),
            (_, value) => drop(into.insert(key, value)),
        }
    }
}

fn announce(args: &Dev, data: &Path) {
    say(&format!("data and logs in {}", data.display()));
    let scheme = if args.tls { "https" } else { "http" };
    for id in 1..=args.nodes {
        let at = |door| port(args.base_port, id, door);
        say(&format!(
            "node {id}: redis 127.0.0.1:{}  sentinel 127.0.0.1:{}  grpc 127.0.0.1:{}  http {scheme}://127.0.0.1:{}",
            at(Listener::Redis),
            at(Listener::Sentinel),
            at(Listener::Api),
            at(Listener::Http)
        ));
    }
    let [listen, control] = exchange_addresses(args.base_port);
    for line in announcement(&listen, &control) {
        say(&line);
    }
    let mut environment = match args.base_port {
        7000 => String::new(),
        _ => format!("TENURE_ENDPOINTS={} ", endpoints(args).join(",")),
    };
    let mut redis_cli = format!("redis-cli -p {}", port(args.base_port, 1, Listener::Redis));
    if args.tls {
        let file = certificates::trusted(data);
        environment += &format!("TENURE_TLS_AUTHORITY={} ", file.display());
        redis_cli += &format!(" --tls --cacert {}", file.display());
    }
    let tenure = std::env::args().next().unwrap_or_else(|| "tenure".into());
    say("try:");
    say(&format!("  {redis_cli} SET leader bot-1 NX PX 10000"));
    say(&format!("  {environment}{tenure} lease acquire desk --holder bot-1 --ttl 10s"));
    if !args.no_desk {
        // The strategy's lease, which `lease exec` holds while the command runs.
        say(&format!(
            "  {environment}{tenure} lease exec manual -- {tenure} order submit --account main --strategy manual \
             --symbol BTCUSDT --side buy --type market --quantity 0.001 --trader $(id -un) --key $(date +%s%3N)-1 \
             --wait acknowledged"
        ));
    }
    say(&format!("  {environment}{tenure} status"));
}

async fn stop(processes: &mut [Process]) -> Result<()> {
    // Each node drains by itself. To stop the leader last, so that leadership moves only once, would need a query for the leader.
    for process in processes.iter().rev() {
        process.signal(rustix::process::Signal::TERM);
    }
    let deadline = Instant::now() + STOP_WITHIN;
    while processes.iter_mut().any(|process| process.is_running()) {
        if Instant::now() > deadline {
            for process in processes.iter() {
                process.signal(rustix::process::Signal::KILL);
            }
            bail!("a process did not stop after {STOP_WITHIN:?} and was killed");
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

impl Process {
    fn new(name: String, arguments: Vec<OsString>, log: PathBuf) -> Process {
        Process { name, arguments, log, child: None, died: None }
    }

    fn start(&mut self) -> Result<()> {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(&self.log)?;
        let child = Command::new(std::env::current_exe()?)
            .args(&self.arguments)
            .arg("--end-with")
            .arg(std::process::id().to_string())
            // Each node has its socket for root in its own data directory.
            .env_remove("RUNTIME_DIRECTORY")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .with_context(|| format!("{} cannot be started", self.name))?;
        self.child = Some(child);
        self.died = None;
        Ok(())
    }

    fn watch(&mut self, no_restart: bool) -> Result<()> {
        if let Some(child) = &mut self.child
            && let Some(status) = child.try_wait()?
        {
            let how = match status.signal() {
                Some(signal) => format!("signal {signal}"),
                None => format!("exit code {}", status.code().unwrap_or_default()),
            };
            eprintln!("{} exited ({how}); its log: {}", self.name, self.log.display());
            self.child = None;
            self.died = Some(Instant::now());
        }
        let due = self.died.is_some_and(|died| died.elapsed() >= RESTART_AFTER);
        if due && !no_restart {
            eprintln!("restarting {}", self.name);
            self.start()?;
        }
        Ok(())
    }

    fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    fn signal(&self, signal: rustix::process::Signal) {
        let pid = self
            .child
            .as_ref()
            .and_then(|child| rustix::process::Pid::from_raw(i32::try_from(child.id()).ok()?));
        if let Some(pid) = pid {
            // The process may have just exited.
            let _ = rustix::process::kill_process(pid, signal);
        }
    }
}
