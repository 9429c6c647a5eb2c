//! Runs one of the operator's commands: connects to the nodes if it needs them, and asks for confirmation of
//! a change.

pub mod check_result;
mod confirmation;
mod tls_only;

use anyhow::Result;
use clap::CommandFactory;
use cli_common::failure::Failure;
use cli_common::output::{Format, warn};
use cli_common::requests::explain_skipped_init;
use cli_common::target::{Target, TargetFlags};
use tenure_client::Client;

pub use self::confirmation::{confirmed, confirmed_at, reason, require_reason};
use crate::access::cert::{self, CertCommand};
use crate::access::{audits, context, role, token, user};
use crate::args::{Args, Command, Node, NodeCommand, Redis};
use crate::cluster::backup::BackupCommand;
use crate::cluster::members::Member;
use crate::cluster::{
    backup, bench, check, drill, election, history, lease, members, node_check, notify, recover, report,
    safeguard, status, upgrade,
};
use crate::slips::Names;
use crate::trading::desk::{self, DeskCommand};
use crate::trading::order::args::Order;
use crate::trading::venue::VenueCommand;
use crate::trading::{balance, journal, order, position, reconcile, statement, suspension, switch, venue};

pub fn run(args: Args, names: &Names) -> Result<()> {
    // These commands do not use the client that is built below.
    match &args.command {
        Command::Completion { shell } => {
            clap_complete::generate(*shell, &mut Args::command(), "tenure", &mut std::io::stdout());
            return Ok(());
        }
        Command::Node(Node { command: Some(NodeCommand::Check { file, file_only: true, .. }), .. }) => {
            return node_check::run_file_only(file);
        }
        Command::Node(Node { command: Some(NodeCommand::Check { file, peers: false, .. }), .. }) => {
            return node_check::run(file);
        }
        // Works with endpoints that are wrong or down.
        Command::Desk(DeskCommand::Schema) => {
            return desk::schema(args.output);
        }
        Command::Cert(command) if !matches!(command, CertCommand::Reload) => {
            return cert::run(command, args.output);
        }
        Command::Setup(command) => return setup::run(command, args.output),
        Command::Context(command) => return context::run(command, &args.target, args.output),
        Command::Role(command) => return role::run(command, args.output),
        Command::Recover { config, why } => return recover::run(config, why.clone(), args.output),
        _ => {}
    }

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let Args { target: flags, output: format, command } = args;
    if !needs_cluster(&command) {
        return runtime.block_on(run_remote(&flags.without_context(), command, format, names));
    }

    with_target(&flags, format, |target| {
        let result = runtime.block_on(run_remote(target, command, format, names)).map_err(Failure::wrap);

        // A client without a CA may have failed only because the nodes require TLS.
        match target.tls.tls_authority {
            None => result.map_err(|error| tls_only::explain(error, &target.endpoints)),
            Some(_) => result,
        }
    })
}

/// Runs a command against the cluster that flags, variables and contexts name.
pub fn with_target<T>(
    flags: &TargetFlags,
    format: Format,
    run: impl FnOnce(&Target) -> Result<T>,
) -> Result<T> {
    let target = flags.resolve()?;
    if let Some(name) = &target.context {
        confirmation::CONTEXT.get_or_init(|| name.clone());

        // Programs read standard error as one JSON document.
        if !format.is_json() {
            for variable in &target.ignored {
                warn(format_args!("--context {name} overrules {variable}"));
            }
        }
    }

    run(&target).map_err(|error| match Failure::wrap(error).downcast::<Failure>() {
        Ok(failure) => target.explain(failure).into(),
        Err(other) => other,
    })
}

/// Whether a command asks the nodes at the endpoints. Any other one must work with a context that is missing
/// or damaged.
fn needs_cluster(command: &Command) -> bool {
    match command {
        Command::Redis(_) | Command::Member(Member::Update { config: Some(_), .. }) => false,
        Command::Backup(
            BackupCommand::List { .. } | BackupCommand::Verify { .. } | BackupCommand::Prune { .. },
        ) => false,
        Command::Venue(
            VenueCommand::Check { config: Some(_), .. } | VenueCommand::CancelAll(_) | VenueCommand::Show(_),
        ) => false,
        Command::Desk(DeskCommand::Symbols(symbols)) => symbols.config.is_none(),
        _ => true,
    }
}

async fn run_remote(target: &Target, command: Command, format: Format, names: &Names) -> Result<()> {
    if let Command::Redis(Redis::Doctor(doctor)) = command {
        // It connects to a Redis server, and needs no access token.
        return redis_doctor::run(doctor, target.tls.client()?, format).await;
    }
    if let Command::Node(Node { command: Some(NodeCommand::Check { file, .. }), .. }) = command {
        return node_check::run_with_peers(&file, target, format).await;
    }

    let client = Client::new(&target.endpoints, target.options()?)?;
    if matches!(&command, Command::Order(order) if matches!(**order, Order::Tail { .. })) {
        // A tail never ends, so the names are checked before it and not afterwards.
        names.explain(&client, Ok(())).await?;
    }
    let result = ask_cluster(&client, command, format).await;
    // Warns of names in the arguments that match nothing, and suggests the nearest ones.
    names.explain(&client, result).await
}

async fn ask_cluster(client: &Client, command: Command, format: Format) -> Result<()> {
    match command {
        // `run` has handled the other subcommands of `cert`.
        Command::Cert(_) => cert::reload(client, format).await,
        Command::Init { tokens_above } => crate::cluster::init::run(client, tokens_above, format).await,
        Command::Member(member) => members::member(client, member, format).await,
        Command::Leader(leader) => members::leader(client, leader, format).await,
        Command::Drain { node, undo, why } => members::drain(client, node, undo, why, format).await,
        Command::Drill(command) => drill::run(client, command, format).await,
        Command::Status => status::run(client, format).await,
        Command::Notify(command) => notify::run(client, command, format).await,
        Command::Safeguard(command) => safeguard::run(client, command, format).await,
        Command::Backup(command) => backup::run(client, command, format).await,
        Command::Upgrade(command) => upgrade::run(client, command, format).await,
        Command::History { since } => history::run(client, since, format).await,
        Command::Report(command) => report::run(client, command, format).await,
        Command::Election(command) => election::run(client, command, format).await,
        Command::Lease(lease) => lease::run(client, lease, format).await,
        Command::Order(order) => order::run(client, *order, format).await,
        // Monitoring systems read the level from the exit code.
        Command::Check(check) => match check::run(client, check, format).await? {
            0 => Ok(()),
            level => std::process::exit(level),
        },
        Command::Desk(command) => {
            let Err(error) = desk::run(client, command, format).await else { return Ok(()) };
            let failure = Failure::wrap(error).downcast::<Failure>()?;
            Err(explain_skipped_init(client, failure, "tenure init").await.into())
        }
        Command::Stop(arguments) => suspension::stop(client, arguments, format).await,
        Command::Resume(arguments) => suspension::resume(client, arguments, format).await,
        Command::KillSwitch(command) => switch::kill_switch(client, command, format).await,
        Command::Mode(command) => switch::mode(client, command, format).await,
        Command::Breaker(command) => switch::breaker(client, command, format).await,
        Command::Audit(command) => audits::run(client, command, format).await,
        Command::User(command) => user::run(client, command, format).await,
        Command::Token(command) => token::run(client, command, format).await,
        Command::Position(command) => position::run(client, command, format).await,
        Command::Balance(command) => balance::run(client, command, format).await,
        Command::Reconcile(command) => reconcile::run(client, command, format).await,
        Command::Journal(command) => journal::run(client, command, format).await,
        Command::Statement(arguments) => statement::run(client, arguments, format).await,
        Command::Venue(command) => venue::run(client, command, format).await,
        Command::Bench(bench) => bench::run(client, bench, format).await,
        Command::Dev(_)
        | Command::Node(_)
        | Command::VenueSim(_)
        | Command::Experiment(_)
        | Command::Redis(_)
        | Command::Completion { .. }
        | Command::Explain { .. }
        | Command::Recover { .. }
        | Command::Context(_)
        | Command::Role(_)
        | Command::Setup(_)
        | Command::Run(_)
        | Command::LeaseGuard(_) => unreachable!("handled before"),
    }
}
