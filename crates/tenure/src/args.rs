//! The command line: every command of `tenure`, and the flags that they share. The arguments of a command
//! stand in its file. The doc comments are the texts of `--help`. A new command also needs a group in
//! `help.rs`.
//!
//! An invalid command line ends the process with exit code 2 before a command runs.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, Subcommand};
use cli_common::connection::GLOBAL;
use cli_common::output::Format;
use cli_common::target::TargetFlags;
use experiment::ExperimentCommand;
use lease_exec::Guard;
use lease_exec::run::Run;
use redis_doctor::Doctor;
use setup::SetupCommand;

use crate::access::audits::AuditCommand;
use crate::access::cert::CertCommand;
use crate::access::context::ContextCommand;
use crate::access::role::RoleCommand;
use crate::access::token::TokenCommand;
use crate::access::user::UserCommand;
use crate::cluster::backup::BackupCommand;
use crate::cluster::bench::Bench;
use crate::cluster::check::Check;
use crate::cluster::drill::DrillCommand;
use crate::cluster::election::ElectionCommand;
use crate::cluster::lease::Lease;
use crate::cluster::members::{Leader, Member};
use crate::cluster::notify::NotifyCommand;
use crate::cluster::report::ReportCommand;
use crate::cluster::safeguard::SafeguardCommand;
use crate::cluster::upgrade::UpgradeCommand;
use crate::dev::Dev;
use crate::trading::balance::BalanceCommand;
use crate::trading::desk::DeskCommand;
use crate::trading::journal::JournalCommand;
use crate::trading::order::args::Order;
use crate::trading::position::PositionCommand;
use crate::trading::reconcile::ReconcileCommand;
use crate::trading::statement::StatementArgs;
use crate::trading::suspension::{Resume, Stop};
use crate::trading::switch::{BreakerCommand, KillSwitchCommand, ModeCommand};
use crate::trading::venue::VenueCommand;
use crate::venue_sim::VenueSim;

/// The help is wrapped at the width of the terminal, and at most at this one.
pub const HELP_WIDTH_MAX: usize = 100;

/// Leader election with leases and fencing tokens, and an order gateway for trading desks.
#[derive(Parser, Debug)]
#[command(name = "tenure", version, max_term_width = HELP_WIDTH_MAX)]
pub struct Args {
    #[command(flatten)]
    pub target: TargetFlags,
    /// Output format.
    #[arg(short, long, global = true, help_heading = GLOBAL, env = "TENURE_OUTPUT", ignore_case = true, default_value = "table")]
    pub output: Format,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Start a three-node cluster on this machine, for trying things out.
    Dev(Dev),
    /// Set up a production cluster: write a folder for each machine, and install it there.
    #[command(subcommand)]
    Setup(SetupCommand),
    /// Run one node in the foreground, or check its config file.
    Node(Node),
    /// Initialise the cluster from the nodes at the endpoints. Run it once, with all nodes up.
    Init {
        /// The greatest fencing token of a lost cluster, or of an election on Redis. Every new token will be
        /// greater.
        #[arg(long, value_name = "TOKEN")]
        tokens_above: Option<u64>,
    },
    /// Save and select contexts: named clusters, each with its endpoints, CA and login.
    #[command(subcommand)]
    Context(ContextCommand),
    /// Start a new cluster from one stopped node, after the quorum was permanently lost.
    Recover {
        /// The node's config file.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        #[command(flatten)]
        why: Why,
    },
    /// List, add, update, promote and remove the members of the cluster.
    #[command(subcommand)]
    Member(Member),
    /// Show the cluster's nodes, leader and problems. Works while only some nodes answer.
    Status,
    /// Explain a problem of `tenure status` or the reason of a refusal, and what to do. Needs no cluster.
    Explain {
        /// The code of a problem, such as stop_lost, or a reason, such as FENCED.
        #[arg(allow_negative_numbers = true)]
        code: String,
    },
    /// Show every change of leader and how long each phase of the failover took.
    History {
        /// Show only changes newer than this age, such as 24h.
        #[arg(long, value_parser = humantime::parse_duration, default_value = "365d")]
        since: Duration,
    },
    /// Report availability and outages, or draft a post-mortem, from the history of the cluster.
    #[command(subcommand)]
    Report(ReportCommand),
    /// Show the leader, or transfer leadership.
    #[command(subcommand)]
    Leader(Leader),
    /// Prepare a node for maintenance: it transfers leadership and does not become leader.
    Drain {
        /// Id of the node.
        node: u64,
        /// Stop draining: the node may lead again.
        #[arg(long)]
        undo: bool,
        #[command(flatten)]
        why: Why,
    },
    /// Back up the cluster to a directory, and create a new cluster from a backup.
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Rehearse a failover or a restore, or try a test exchange. Safe on a live desk. Exit code 1 if the
    /// drill fails.
    #[command(subcommand)]
    Drill(DrillCommand),
    /// Show the next step of an upgrade, and finish it.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Acquire, renew, release and watch leases. A lease has at most one holder, and its fencing token only
    /// grows.
    #[command(subcommand)]
    Lease(Lease),
    /// Declare the key of a Redis election, so that it has room, a history and alerts.
    #[command(subcommand)]
    Election(ElectionCommand),
    /// Run a bot as a strategy of the desk, behind an exchange port. A second copy waits as its standby.
    Run(Run),
    /// Submit, cancel, list and export orders. Each order is recorded before it reaches an exchange.
    #[command(subcommand)]
    Order(Box<Order>),
    /// The guard process of `lease exec`. Started by it, never by hand.
    #[command(hide = true)]
    LeaseGuard(Guard),
    /// Checks for monitoring systems. Exit code: 0 ok, 1 warning, 2 critical, 3 unknown.
    #[command(subcommand)]
    Check(Check),
    /// Show and change the desk: venues, accounts, strategies and limits.
    #[command(subcommand)]
    Desk(DeskCommand),
    /// Refuse entries and cancel the resting ones, while bots go on managing their positions.
    Stop(Stop),
    /// Take back `stop`, and list the controls that others have set.
    Resume(Resume),
    /// Stop all orders, or those of one scope, and release them again.
    #[command(subcommand)]
    KillSwitch(KillSwitchCommand),
    /// Show or set the trading mode: normal, reduce-only, cancel-only or halted.
    #[command(subcommand)]
    Mode(ModeCommand),
    /// Show or set the circuit breakers of venues. An open one stops new orders.
    #[command(subcommand)]
    Breaker(BreakerCommand),
    /// Show what operators and the cluster did, and the reasons given.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Show and change users and their permissions, and enforce them.
    #[command(subcommand)]
    User(UserCommand),
    /// Issue, list and revoke access tokens, with which programs log in.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Show the roles of users.
    #[command(subcommand)]
    Role(RoleCommand),
    /// Show positions with their profit and limits, and assign quantities to strategies.
    #[command(subcommand)]
    Position(PositionCommand),
    /// Show the balances that the log expects, those of the exchange, and transfers.
    #[command(subcommand)]
    Balance(BalanceCommand),
    /// Show where accounts differ from their exchange, resolve orders, and accept findings.
    #[command(subcommand)]
    Reconcile(ReconcileCommand),
    /// Export every trade, fee, funding payment and transfer, and give trades to a strategy.
    #[command(subcommand)]
    Journal(JournalCommand),
    /// Show the balances, the movements and the profit of an account for a trading day or a period.
    Statement(StatementArgs),
    /// Test the receivers of notifications, and silence a code or a node.
    #[command(subcommand)]
    Notify(NotifyCommand),
    /// Accept that the cluster does without backups, a drill or permissions.
    #[command(subcommand)]
    Safeguard(SafeguardCommand),
    /// Create a CA, issue certificates for nodes and users, and show when they expire.
    #[command(subcommand)]
    Cert(CertCommand),
    /// Test a Redis server before a migration to Tenure.
    #[command(subcommand)]
    Redis(Redis),
    /// Check whether the nodes can trade at their exchanges, configure a futures account there, or cancel all
    /// orders without a cluster.
    #[command(subcommand)]
    Venue(VenueCommand),
    /// Run a simulated exchange with the wire format of Binance Spot and USD-M futures.
    VenueSim(VenueSim),
    /// Run your bot against a local cluster, inject faults, and test a hypothesis.
    #[command(subcommand)]
    Experiment(ExperimentCommand),
    /// Measure throughput and latency under load.
    #[command(subcommand)]
    Bench(Bench),
    /// Print the completion script of a shell.
    Completion {
        /// Shell that reads the script.
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
}

#[derive(clap::Args, Debug)]
#[command(subcommand_negates_reqs = true, args_conflicts_with_subcommands = true)]
pub struct Node {
    /// The node's config file (TOML).
    #[arg(long, env = "TENURE_CONFIG", required = true)]
    pub config: Option<PathBuf>,
    /// Exit when the process with this id exits.
    #[arg(long, hide = true)]
    pub end_with: Option<u32>,
    #[command(subcommand)]
    pub command: Option<NodeCommand>,
}

#[derive(Subcommand, Debug)]
pub enum NodeCommand {
    /// Check a node's config file, its data directory and its passwords.
    Check {
        /// The node's config file.
        file: PathBuf,
        /// Also check the disk, and try every listener of the nodes at the endpoints. Run it on each machine
        /// before `tenure init`.
        #[arg(long)]
        peers: bool,
        /// Check only the text of the file, which may be that of another machine.
        #[arg(long, conflicts_with = "peers")]
        file_only: bool,
    },
}

/// The reason, which is kept in the audit history, and the answer to the question.
#[derive(clap::Args, Debug, Clone)]
pub struct Why {
    /// Reason for the change, kept in the audit history.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Do not ask for confirmation.
    #[arg(long)]
    pub yes: bool,
}

#[derive(Subcommand, Debug)]
pub enum Redis {
    /// Test which clients and lock libraries work with a server, and whether its data fits Tenure's limits.
    /// Exit code: 1 if one does not work, 4 wrong password, 5 unreachable.
    Doctor(Doctor),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn closed_lists_ignore_case() {
        let mut commands = vec![Args::command()];
        while let Some(command) = commands.pop() {
            for argument in command.get_arguments().filter(|argument| argument.get_action().takes_values()) {
                let is_closed = !argument.get_possible_values().is_empty();
                assert!(!is_closed || argument.is_ignore_case_set(), "{command} {}", argument.get_id());
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
