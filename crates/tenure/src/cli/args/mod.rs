//! The command line: every command, flag and default of `tenure`. The doc comments are the texts of `--help`.
//!
//! `main.rs` parses it at the start of every process. An invalid command line ends the process with exit code 2 before a command
//! runs.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, Subcommand};

use crate::cli::command::audits::AuditCommand;
use crate::cli::command::backup::{BackupCommand, Directory};
use crate::cli::command::balance::BalanceCommand;
use crate::cli::command::cert::CertCommand;
use crate::cli::command::desk::{Config, DeskCommand};
use crate::cli::command::position::PositionCommand;
use crate::cli::command::reconcile::ReconcileCommand;
use crate::cli::command::role::RoleCommand;
use crate::cli::command::switch::{BreakerCommand, KillSwitchCommand, ModeCommand};
use crate::cli::command::token::TokenCommand;
use crate::cli::command::upgrade::UpgradeCommand;
use crate::cli::command::user::UserCommand;
use crate::cli::command::venue::VenueCommand;
use crate::cli::dev::Dev;
use crate::cli::doctor::Doctor;
use crate::cli::exec::{Exec, Guard};
use crate::cli::output::Format;
use crate::cli::transport::TlsFlags;
use crate::cli::venue_sim::VenueSim;

pub mod order;

/// Heading of the options that every command has. Without one they would stand between those of the command.
pub const GLOBAL: &str = "Global options";

/// Leader election with leases and fencing tokens, and an order gateway for trading desks.
#[derive(Parser, Debug)]
#[command(name = "tenure", version, max_term_width = 100)]
pub struct Args {
    /// gRPC addresses of nodes, separated by commas: HOST:PORT, or unix:PATH on the machine of a node. One that answers is enough. The
    /// default is the cluster of `tenure dev`.
    #[arg(
        long,
        global = true,
        help_heading = GLOBAL,
        env = "TENURE_ENDPOINTS",
        value_delimiter = ',',
        default_values = ["127.0.0.1:7101", "127.0.0.1:7201", "127.0.0.1:7301"]
    )]
    pub endpoints: Vec<String>,
    #[command(flatten)]
    pub tls: TlsFlags,
    /// Output format.
    #[arg(short, long, global = true, help_heading = GLOBAL, env = "TENURE_OUTPUT", default_value = "table")]
    pub output: Format,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Start a three-node cluster on this machine, for trying things out.
    Dev(Dev),
    /// Run one node in the foreground, or check its configuration file.
    Node(Node),
    /// Create the cluster from the nodes at the endpoints. Run it once, with all nodes up.
    Init {
        /// The greatest fencing token of a lost cluster. Every new token will be greater.
        #[arg(long, value_name = "TOKEN")]
        tokens_above: Option<u64>,
    },
    /// Start a new cluster from one stopped node, after a majority was lost for good.
    Recover {
        /// The node's configuration file.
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
    /// Show every change of leader and how long each phase of the failover took.
    History {
        /// Show changes of the last DURATION, such as 24h.
        #[arg(long, value_parser = humantime::parse_duration, default_value = "365d")]
        since: Duration,
    },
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
    /// Show the next step of an upgrade, and finish it.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Acquire, renew, release and watch leases. A lease has at most one holder, and its fencing token only grows.
    #[command(subcommand)]
    Lease(Lease),
    /// Submit, cancel, list and export orders. Each order is recorded before it reaches an exchange.
    #[command(subcommand)]
    Order(order::Order),
    /// The guard process of `lease exec`. Started by it, never by hand.
    #[command(hide = true)]
    LeaseGuard(Guard),
    /// Checks for monitoring systems. Exit code: 0 ok, 1 warning, 2 critical, 3 unknown.
    #[command(subcommand)]
    Check(Check),
    /// Show and change the desk: venues, accounts, strategies and limits.
    #[command(subcommand)]
    Desk(DeskCommand),
    /// The older name of `desk` and `node check`.
    #[command(subcommand, hide = true)]
    Config(Config),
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
    /// Show and change users and their rights, and enforce them.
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
    /// Create an authority, issue certificates for nodes and users, and show when they end.
    #[command(subcommand)]
    Cert(CertCommand),
    /// Help with the migration from a Redis server.
    #[command(subcommand)]
    Redis(Redis),
    /// Check whether the nodes can trade at their exchanges, or cancel all orders without a cluster.
    #[command(subcommand)]
    Venue(VenueCommand),
    /// Run a simulated exchange with the wire format of Binance Spot.
    VenueSim(VenueSim),
    /// Measure throughput and latency under load.
    #[command(subcommand)]
    Bench(Bench),
    /// Print the completion script of a shell.
    Completion {
        /// Shell that reads the script.
        shell: clap_complete::Shell,
    },
}

#[derive(clap::Args, Debug)]
#[command(subcommand_negates_reqs = true, args_conflicts_with_subcommands = true)]
pub struct Node {
    /// The node's configuration file (TOML).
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
    /// Check a node's configuration file, its data directory and its passwords.
    Check {
        /// The node's configuration file.
        file: PathBuf,
        /// Also check the disk, and try every listener of the nodes at the endpoints. Run it on each machine before `tenure init`.
        #[arg(long)]
        peers: bool,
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

/// Optional addresses and the name of a member.
#[derive(clap::Args, Debug)]
pub struct MemberDetails {
    /// HOST:PORT of its Redis listener.
    #[arg(long, default_value = "")]
    pub redis: String,
    /// HOST:PORT of its Sentinel listener.
    #[arg(long, default_value = "")]
    pub sentinel: String,
    /// HOST:PORT of its HTTP listener.
    #[arg(long, default_value = "")]
    pub http: String,
    /// Name shown to people.
    #[arg(long, default_value = "")]
    pub name: String,
}

#[derive(Subcommand, Debug)]
pub enum Member {
    /// List the members and their addresses.
    List,
    /// Add a new node as a non-voting member. Prints its id: set node.id to it before you start the node.
    Add {
        /// HOST:PORT for the other nodes.
        #[arg(long)]
        peer: String,
        /// HOST:PORT for gRPC clients.
        #[arg(long)]
        api: String,
        #[command(flatten)]
        more: MemberDetails,
        #[command(flatten)]
        why: Why,
    },
    /// Change the addresses or the name of a member. Omitted values stay as they are.
    Update {
        /// Id of the member.
        id: u64,
        /// HOST:PORT for the other nodes.
        #[arg(long, default_value = "")]
        peer: String,
        /// HOST:PORT for gRPC clients.
        #[arg(long, default_value = "")]
        api: String,
        #[command(flatten)]
        more: MemberDetails,
        /// Write the change to the data directory of a stopped node instead, given its configuration file. For a cluster whose
        /// nodes cannot reach each other at their old addresses.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        #[command(flatten)]
        why: Why,
    },
    /// Make a member a voter once it has caught up with the log.
    Promote {
        /// Id of the member.
        id: u64,
        #[command(flatten)]
        why: Why,
    },
    /// Remove a member. Its id can never be used again.
    Remove {
        /// Id of the member.
        id: u64,
        #[command(flatten)]
        why: Why,
    },
}

#[derive(Subcommand, Debug)]
pub enum Leader {
    /// Show the current leader.
    Show,
    /// Transfer leadership to another node.
    Transfer {
        /// Id of the new leader. Default: the cluster chooses.
        #[arg(long)]
        to: Option<u64>,
        #[command(flatten)]
        why: Why,
    },
}

#[derive(Subcommand, Debug)]
pub enum Lease {
    /// Acquire a free lease.
    Acquire {
        /// Name of the lease.
        name: String,
        /// Name of the holder.
        #[arg(long)]
        holder: String,
        /// Time to live, such as 10s. The lease expires when it is not renewed for this long.
        #[arg(long, value_parser = humantime::parse_duration)]
        ttl: Duration,
        /// Wait up to this long for the lease to become free.
        #[arg(long, value_parser = humantime::parse_duration)]
        wait: Option<Duration>,
        /// Acquire the lease although the same holder has it. The old token is fenced.
        #[arg(long)]
        take_over: bool,
    },
    /// Renew a lease.
    Renew {
        /// Name of the lease.
        name: String,
        /// Name of the holder.
        #[arg(long)]
        holder: String,
        /// Fencing token that `acquire` returned.
        #[arg(long)]
        token: u64,
        /// New time to live. Default: as before.
        #[arg(long, value_parser = humantime::parse_duration)]
        ttl: Option<Duration>,
    },
    /// Release a lease.
    Release {
        /// Name of the lease.
        name: String,
        /// Name of the holder.
        #[arg(long)]
        holder: String,
        /// Fencing token that `acquire` returned.
        #[arg(long)]
        token: u64,
    },
    /// Show one lease.
    Get {
        /// Name of the lease.
        name: String,
    },
    /// List all leases.
    List,
    /// Show a lease now and after each change.
    Watch {
        /// Name of the lease.
        name: String,
    },
    /// Run a program only while a lease is held. Exit code: the program's, 75 if never acquired, 76 if lost.
    Exec(Exec),
}

#[derive(Subcommand, Debug)]
pub enum Check {
    /// Check that every node answers, applies the log and agrees with the others.
    Health,
    /// Check that a majority answers, and show how many more nodes may fail.
    Quorum,
    /// Check that no TLS certificate ends soon: warning 30 days before, critical 7 days before.
    Cert,
    /// Check that a lease is held, and show its holder.
    Lease {
        /// Name of the lease.
        name: String,
        /// Critical unless this holder has it.
        #[arg(long)]
        holder: Option<String>,
    },
    /// Check that a recent backup exists, without a gap.
    Backup {
        #[command(flatten)]
        directory: Directory,
        /// Critical if the last backup is older than this.
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "2h")]
        max_age: Duration,
    },
}

#[derive(Subcommand, Debug)]
pub enum Redis {
    /// Test which clients and lock libraries work with a server. Exit code: 0 all, 1 not all, 4 wrong password, 5 unreachable.
    Doctor(Doctor),
}

#[derive(Subcommand, Debug)]
pub enum Bench {
    /// Durable writes: acquires and releases leases.
    Writes(Load),
    /// Linearizable reads.
    Reads(Load),
    /// Renewals of held leases.
    Leases(Load),
    /// Authorisations of orders while leases are renewed. Sends nothing to a venue.
    Orders(BenchOrders),
}

#[derive(clap::Args, Debug, Clone)]
pub struct Load {
    /// Requests in flight at the same time.
    #[arg(long, default_value_t = 16)]
    pub clients: usize,
    /// Connections that the requests share.
    #[arg(long, default_value_t = 4)]
    pub connections: usize,
    /// Length of the measurement.
    #[arg(long, value_parser = humantime::parse_duration, default_value = "5s")]
    pub duration: Duration,
    /// Requests per second in total, sent on schedule even when earlier ones have no answer yet. Default: as fast as possible.
    #[arg(long)]
    pub rate: Option<u64>,
}

/// Without an account the benchmark uses a desk of its own, which it creates if the cluster has none.
#[derive(clap::Args, Debug, Clone)]
pub struct BenchOrders {
    #[command(flatten)]
    pub load: Load,
    /// A direct account that trusts the reports of bots. Each authorised order is then reported as not sent.
    #[arg(long, requires_all = ["strategy", "symbol", "quantity", "price"])]
    pub account: Option<String>,
    /// A strategy that may trade on that account.
    #[arg(long, requires = "account")]
    pub strategy: Option<String>,
    /// Symbol of the orders.
    #[arg(long, requires = "account")]
    pub symbol: Option<String>,
    /// Quantity of each order.
    #[arg(long, requires = "account")]
    pub quantity: Option<String>,
    /// Price of each order.
    #[arg(long, requires = "account")]
    pub price: Option<String>,
}
