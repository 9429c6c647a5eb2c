//! `tenure dev`: a cluster on this machine with a simulated exchange, for first steps and for tests.
//!
//! Through `local_cluster` it starts one process for each node and one for the exchange, creates the cluster,
//! and restarts processes that die. All of them stop when it stops.
//!
//! It ends with an error if a port is in use, or if there is no active leader after 60 s.

mod certificates;
mod demo;
mod login;

use std::convert::Infallible;
use std::net::TcpListener;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use cli_common::connection::TlsFlags;
use cli_common::output::{say, warn};
use cli_common::target::implicit_context;
use local_cluster::{Environment, FUTURES_FLAGS, Layout, Ports, Process};
use node::config::Listener;
use tenure_client::{Client, ConnectOptions};
use tokio::signal::unix::{SignalKind, signal};

use crate::cluster::stopped;
use crate::venue_sim::announcement;

#[derive(Args, Clone, Debug)]
pub struct Dev {
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=7))]
    nodes: u16,
    /// First port: node 1 listens from BASE_PORT+101, node 2 from BASE_PORT+201 and so on, the exchange on
    /// BASE_PORT+900 and +901.
    #[arg(long, default_value_t = 7000, value_parser = clap::value_parser!(u16).range(1024..=64000))]
    base_port: u16,
    /// Keep the data in this directory. Default: a temporary directory that is removed at the end.
    #[arg(long)]
    data: Option<PathBuf>,
    /// Do not remove the temporary directory.
    #[arg(long)]
    keep: bool,
    /// Encrypt all connections, with a CA created for this cluster.
    #[arg(long)]
    tls: bool,
    /// Do not restart processes that die.
    #[arg(long)]
    no_restart: bool,
    /// Start without a desk: no orders until `tenure desk apply`.
    #[arg(long)]
    no_desk: bool,
    /// Add two bots that compete for a lease and trade, so that the console has something to show.
    #[arg(long, conflicts_with = "no_desk")]
    demo: bool,
    /// Add the futures venue `usdm`, its gateway account `hedge` in hedge mode, and the strategy and lease
    /// `hedge`. Data that had them keeps them.
    #[arg(long, conflicts_with = "test_network")]
    futures: bool,
    /// Add the account `far`, which is watched through a bridge, and its strategy and lease `far`. PYTHON
    /// must have the package tenure-client with its extra ccxt.
    #[arg(long, value_name = "PYTHON", num_args = 0..=1, default_missing_value = "python3")]
    bridge: Option<PathBuf>,
    /// Let the exchange serve only the REST paths below /api, as Binance's test network does.
    #[arg(long)]
    test_network: bool,
    /// Settings for the config file of every node, as TOML (`raft.snapshot_entries = 100`).
    #[arg(long, hide = true)]
    set: Vec<String>,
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

    let ports = Ports::from_base(args.base_port, args.nodes);
    check_ports(args, &ports)?;
    let layout = Layout { data, ports, environment: Environment::Inherited };

    // The desk in this data has the futures account, which could not trade without its key.
    let args = &Dev { futures: args.futures || layout.had_futures(), ..args.clone() };

    // One thread: a child dies with the thread that started it, and this one lives as long as the process.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(supervise(args, &layout));

    // After a failure the temporary directory stays, because its logs show the cause.
    if let Some(temporary) = temporary {
        if args.keep {
            eprintln!("data is in {}", temporary.keep().display());
        } else if result.is_err() {
            eprintln!("data and logs are in {}", temporary.keep().display());
        }
    }
    result
}

/// Checks all ports first, so that a port in use is reported with its number at once, and not by a process
/// that fails to start.
fn check_ports(args: &Dev, ports: &Ports) -> Result<()> {
    let of_nodes = ports.ids().flat_map(|id| {
        Listener::ALL.map(|listener| (ports.node(id, listener), format!("node {id}, {}", listener.name())))
    });
    let of_exchange = ports.exchange().into_iter().flatten().map(|address| (address, "the exchange".into()));
    for (address, whose) in of_nodes.chain(of_exchange) {
        if TcpListener::bind(address).is_err() {
            bail!(
                "{address} ({whose}) is in use; is another `tenure dev` running? Try --base-port {}",
                if args.base_port < 50_000 { args.base_port + 1000 } else { 7000 }
            );
        }
    }
    Ok(())
}

/// Starts all processes, and watches them until a signal arrives or the set-up of the cluster fails.
async fn supervise(args: &Dev, layout: &Layout) -> Result<()> {
    let data = &layout.data;
    if args.tls {
        certificates::issue(args.nodes, data)?;
    }

    // Catch the signals before the first child starts, so that each signal leads to an orderly stop.
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;

    // This reads the config files of the last run, so it must come before `prepare` replaces them.
    let has_moved = (1..=args.nodes).any(|id| has_moved(layout, id));
    let (bridge_settings, bridge) =
        args.bridge.as_deref().map(|python| layout.bridge(python)).transpose()?.unzip();
    let nodes = (1..=args.nodes).map(|id| prepare(args, layout, id, bridge_settings.clone()));
    let mut exchange_flags = Vec::from_iter(args.test_network.then_some("--test-network"));
    if args.futures {
        exchange_flags.extend(FUTURES_FLAGS);
    }
    let mut processes = nodes.chain(layout.exchange(&exchange_flags).map(Ok)).collect::<Result<Vec<_>>>()?;
    processes.extend(bridge);

    // Nodes that know only each other's old addresses could not elect a leader.
    if has_moved {
        let files: Vec<PathBuf> = (1..=args.nodes).map(|id| layout.file_of(id)).collect();
        stopped::move_group(&files).await?;
    }
    for process in &mut processes {
        process.start()?;
    }
    announce(args, layout);

    let tls_authority = args.tls.then(|| certificates::trusted(data));
    let options =
        TlsFlags { tls_authority, ..TlsFlags::default() }.secure(ConnectOptions::login_from_env()?)?;
    let ports = Client::new(layout.ports.endpoints(), options)?;

    // `operate` ends only with an error.
    let mut cluster = std::pin::pin!(operate(&ports, args, layout));
    loop {
        tokio::select! {
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            Err(error) = &mut cluster => return Err(error),
            () = tokio::time::sleep(Duration::from_millis(50)) => {
                for process in &mut processes {
                    process.watch(!args.no_restart)?;
                }
            }
        }
    }
    local_cluster::stop(&mut processes).await
}

/// Creates the cluster and its desk, so that all the printed commands work. Then runs the bots, if any.
async fn operate(ports: &Client, args: &Dev, layout: &Layout) -> Result<Infallible> {
    let sockets = local_cluster::login::sockets(args.nodes, &layout.data)
        .map(|sockets| ports.at(sockets))
        .transpose()?;
    let exchange = layout.ports.exchange().map(|[listen, _]| listen);
    // Initialises a new cluster. `client` is that of the admin sockets if the ports demand a login.
    let (leader, client) = local_cluster::found(ports, sockets.as_ref(), exchange).await?;
    let client = login::remind(client, sockets.as_ref()).await;
    if args.tls {
        certificates::accept_open_cluster(client).await?;
    }
    if !args.no_desk {
        local_cluster::set_up_example(client).await?;
        if args.futures {
            local_cluster::add_example(client, local_cluster::FUTURES_EXAMPLE).await.context(
                "the futures account cannot be added; use another --data, or start with --no-desk and correct the cause",
            )?;
        }
        if args.bridge.is_some() {
            let added = local_cluster::add_example(client, local_cluster::BRIDGE_EXAMPLE).await;
            added.context("the account of the bridge cannot be added; use another --data")?;
        }
        local_cluster::wait_reconciled(client).await;
    }
    if args.demo {
        demo::add_strategy(client).await.context("--demo needs the example desk; use another --data")?;
    }

    say(&format!("ready: node {leader} leads and is active"));
    if args.demo { Ok(demo::trade(client).await) } else { std::future::pending().await }
}

/// Whether the node had other ports in its last run. Then the log has outdated addresses of the other nodes.
fn has_moved(layout: &Layout, id: u16) -> bool {
    let before = layout.last_settings(id);
    let peer = before.get("listen").and_then(|listen| listen.get("peer")?.as_str());
    peer.is_some_and(|peer| !peer.ends_with(&format!(":{}", layout.ports.node(id, Listener::Peer).port())))
}

/// Writes the config file of a node, and returns its process, which is not started yet.
fn prepare(args: &Dev, layout: &Layout, id: u16, bridge: Option<toml::Table>) -> Result<Process> {
    let tls = if args.tls { certificates::settings(&layout.data, id) } else { String::new() };
    let mut overrides = vec![toml::from_str(&format!("[redis]\nallow_flush = true\n{tls}"))?];
    if args.futures {
        overrides.push(layout.futures()?);
    }
    overrides.extend(bridge);
    for set in &args.set {
        overrides.push(toml::from_str(set).with_context(|| format!("--set {set:?} is not TOML"))?);
    }
    layout.node(id, overrides)
}

/// Returns the prefix that keeps a printed command from using a context, or from reading a damaged file of
/// contexts.
fn without_context() -> &'static str {
    if matches!(implicit_context(), Ok(None)) { "" } else { "TENURE_CONTEXT=none " }
}

/// Prints the addresses of all listeners, and commands to try.
fn announce(args: &Dev, layout: &Layout) {
    let data = &layout.data;
    say(&format!("data and logs in {}", data.display()));
    let scheme = if args.tls { "https" } else { "http" };
    for id in 1..=args.nodes {
        let at = |listener| layout.ports.node(id, listener).port();
        say(&format!(
            "node {id}: redis 127.0.0.1:{}  sentinel 127.0.0.1:{}  grpc 127.0.0.1:{}  http {scheme}://127.0.0.1:{}",
            at(Listener::Redis),
            at(Listener::Sentinel),
            at(Listener::Api),
            at(Listener::Http)
        ));
    }
    if let Some([listen, control]) = layout.ports.exchange() {
        announcement(&listen.to_string(), &control.to_string()).iter().for_each(|line| say(line));
    }
    say(&format!("console: {scheme}://{}/", layout.ports.node(1, Listener::Http)));

    if let Ok(Some(name)) = implicit_context() {
        warn(format_args!(
            "context {name} is selected: other commands go to that cluster, not to this one; pass --context none, or run \
             `tenure context use none`"
        ));
    }

    print_examples(args, layout);
}

/// Prints commands that work on this cluster as they are, with its ports and its CA.
fn print_examples(args: &Dev, layout: &Layout) {
    let mut environment = without_context().to_owned();
    if args.base_port != 7000 {
        environment += &format!("TENURE_ENDPOINTS={} ", layout.ports.endpoints().join(","));
    }
    let mut redis_cli = format!("redis-cli -p {}", layout.ports.node(1, Listener::Redis).port());
    if args.tls {
        let file = certificates::trusted(&layout.data);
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
    if args.futures && !args.no_desk {
        say(&format!(
            "  {environment}{tenure} lease exec hedge -- {tenure} order submit --account hedge --strategy hedge \
             --symbol BTCUSDT --side sell --position-side short --type market --quantity 0.01 --trader $(id -un) \
             --key $(date +%s%3N)-2 --wait closed"
        ));
        say(&format!("  {environment}{tenure} position list --account hedge"));
    }
    say(&format!("  {environment}{tenure} status"));
}
