//! Runs one of the operator's commands: connects to the nodes if it needs them, and asks for confirmation of a change.

pub mod check_result;
mod tls_only;

use std::io::{IsTerminal, Write};

use anyhow::Result;
use clap::CommandFactory;
use cli_common::audit::audit_reason;
use cli_common::failure::Failure;
use cli_common::output::Format;
use tenure_client::Client;
use wire::v1;

use crate::access::cert::{self, CertCommand};
use crate::access::{audits, role, token, user};
use crate::args::{Args, Command, Node, NodeCommand, Redis, Why};
use crate::cluster::{
    backup, bench, check, drill, history, lease, members, node_check, notify, recover, report, status,
    upgrade,
};
use crate::slips::Names;
use crate::trading::desk::{self, Config, DeskCommand};
use crate::trading::order::args::Order;
use crate::trading::{balance, order, position, reconcile, switch, venue};

pub fn run(args: Args, names: &Names) -> Result<()> {
    match &args.command {
        Command::Completion { shell } => {
            clap_complete::generate(*shell, &mut Args::command(), "tenure", &mut std::io::stdout());
            return Ok(());
        }
        Command::Config(Config::Check { file })
        | Command::Node(Node { command: Some(NodeCommand::Check { file, file_only: true, .. }), .. }) => {
            return node_check::run_file_only(file);
        }
        Command::Node(Node { command: Some(NodeCommand::Check { file, peers: false, .. }), .. }) => {
            return node_check::run(file);
        }
        // Works with endpoints that are wrong or down.
        Command::Desk(DeskCommand::Schema) | Command::Config(Config::Desk(DeskCommand::Schema)) => {
            return desk::schema(args.output);
        }
        Command::Cert(command) if !matches!(command, CertCommand::Reload) => {
            return cert::run(command, args.output);
        }
        Command::Setup(command) => return setup::run(command, args.output),
        Command::Role(command) => return role::run(command, args.output),
        Command::Recover { config, why } => return recover::run(config, why.clone(), args.output),
        _ => {}
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    // `redis doctor` connects to other servers than the endpoints.
    let asks_nodes = !matches!(args.command, Command::Redis(_));
    let without_tls = (asks_nodes && args.tls.tls_authority.is_none()).then(|| args.endpoints.clone());
    let result = runtime.block_on(run_remote(args, names)).map_err(Failure::wrap);
    match without_tls {
        Some(endpoints) => result.map_err(|error| tls_only::explain(error, &endpoints)),
        None => result,
    }
}

async fn run_remote(args: Args, names: &Names) -> Result<()> {
    let Args { endpoints, tls, output: format, command } = args;
    if let Command::Redis(Redis::Doctor(doctor)) = command {
        // It connects to a Redis server, and needs no access token.
        return redis_doctor::run(doctor, tls.client()?, format).await;
    }
    if let Command::Node(Node { command: Some(NodeCommand::Check { file, .. }), .. }) = command {
        return node_check::run_with_peers(&file, &endpoints, &tls, format).await;
    }
    let client = Client::new(endpoints, tls.load()?)?;
    if let Command::Order(Order::Tail { .. }) = command {
        // It never ends.
        names.explain(&client, Ok(())).await?;
    }
    let result = ask_cluster(&client, command, format).await;
    names.explain(&client, result).await
}

async fn ask_cluster(client: &Client, command: Command, format: Format) -> Result<()> {
    match command {
        Command::Cert(_) => cert::reload(client, format).await,
        Command::Init { tokens_above } => members::init(client, tokens_above, format).await,
        Command::Member(member) => members::member(client, member, format).await,
        Command::Leader(leader) => members::leader(client, leader, format).await,
        Command::Drain { node, undo, why } => members::drain(client, node, undo, why, format).await,
        Command::Drill(command) => drill::run(client, command, format).await,
        Command::Status => status::run(client, format).await,
        Command::Notify(command) => notify::run(client, command, format).await,
        Command::Backup(command) => backup::run(client, command, format).await,
        Command::Upgrade(command) => upgrade::run(client, command, format).await,
        Command::History { since } => history::run(client, since, format).await,
        Command::Report(command) => report::run(client, command, format).await,
        Command::Lease(lease) => lease::run(client, lease, format).await,
        Command::Order(order) => order::run(client, order, format).await,
        Command::Check(check) => match check::run(client, check, format).await? {
            0 => Ok(()),
            level => std::process::exit(level),
        },
        Command::Desk(command) | Command::Config(Config::Desk(command)) => {
            desk::run(client, command, format).await
        }
        Command::KillSwitch(command) => switch::kill_switch(client, command, format).await,
        Command::Mode(command) => switch::mode(client, command, format).await,
        Command::Breaker(command) => switch::breaker(client, command, format).await,
        Command::Audit(command) => audits::run(client, command, format).await,
        Command::User(command) => user::run(client, command, format).await,
        Command::Token(command) => token::run(client, command, format).await,
        Command::Position(command) => position::run(client, command, format).await,
        Command::Balance(command) => balance::run(client, command, format).await,
        Command::Reconcile(command) => reconcile::run(client, command, format).await,
        Command::Venue(command) => venue::run(client, command, format).await,
        Command::Bench(bench) => bench::run(client, bench, format).await,
        Command::Dev(_)
        | Command::Node(_)
        | Command::Config(Config::Check { .. })
        | Command::VenueSim(_)
        | Command::Experiment(_)
        | Command::Redis(_)
        | Command::Completion { .. }
        | Command::Recover { .. }
        | Command::Role(_)
        | Command::Setup(_)
        | Command::LeaseGuard(_) => unreachable!("handled before"),
    }
}

/// Asks for confirmation unless `--yes` is set, and returns the reason for the audit history. Without a terminal `--yes` is
/// required.
pub fn confirmed(why: Why, question: &str) -> Result<v1::Reason, Failure> {
    if !why.yes {
        if !std::io::stdin().is_terminal() {
            return Err(Failure::usage(format!("{question} Pass --yes to confirm")));
        }
        eprint!("{question} [y/N] ");
        let mut answer = String::new();
        // Input that cannot be read counts as a no.
        let _ = std::io::stderr().flush().and_then(|()| std::io::stdin().read_line(&mut answer).map(drop));
        if !matches!(answer.trim(), "y" | "Y" | "yes") {
            return Err(Failure::usage("canceled: nothing was changed".into()));
        }
    }
    Ok(reason(why))
}

/// Returns the reason for the audit history.
pub fn reason(why: Why) -> v1::Reason {
    audit_reason(why.reason)
}
