//! Command line of `cargo xtask`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, value_parser};
use planted::Bug;

use crate::test::Part;

/// Longest soak test: a day. For more, run it again.
const MINUTES_MAX: u64 = 24 * 60;

/// Shortest run that gives every panel data: the burn rates are recorded once a minute.
const ALERTS_MINUTES_MIN: u64 = 3;

/// Longest run of a fuzz target: a day. The next run continues it.
const FUZZ_SECONDS_MAX: i64 = 24 * 60 * 60;

/// Maximum number of orders that fit into memory at once.
const ORDERS_MAX: u64 = 200_000;

/// Maximum number of kills: each takes up to half a minute, and the test's lease lasts two hours.
const GATEWAY_KILLS_MAX: u64 = 200;

/// Maximum number of power cuts: several hours.
const POWER_CUTS_MAX: u64 = 5000;

/// Days for which the test of a year has planned its decays.
const YEAR_DAYS: u64 = 400;

/// Checks, tests, benchmarks and other maintenance commands of this repository.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
pub(crate) enum Task {
    /// Check format, lints, documentation, dependency rules and tidiness; changes no file of the repository
    Check,
    /// Write what a machine can fix: format, lints, generated pages
    Fix,
    /// Run all kinds of tests, with the real program and foreign clients
    Test {
        /// Run only the tests whose name contains this text; `scripts`, `power`, `simulation`, `risk` and
        /// `fuzz` name whole parts
        filter: Option<String>,
        /// Run the tests of the crates and a few end-to-end tests: no simulation, risk checker or power cuts
        #[arg(long, conflicts_with = "whole")]
        quick: bool,
        /// Test the release build, with more simulated clusters and new inputs for the property tests
        #[arg(long)]
        whole: bool,
        /// Run only one of the parts that `cargo test --workspace` leaves out
        #[arg(long, value_name = "PART")]
        only: Option<Part>,
        /// Also run `check`, while the tests wait
        #[arg(long)]
        check: bool,
    },
    /// Test the locks of every Redis library while leaders are killed; writes docs/redis-compatibility.md (5
    /// minutes)
    Clients,
    /// Write docs/redis-compatibility.md from the command table and the last run of `clients`
    Compatibility,
    /// Write the reference pages in docs/ that need no build, and the Python stubs
    Reference,
    /// Build the manual as a site with search, in target/manual
    Site,
    /// Run the lock tests of redis-py and the test suite of Redis against three nodes
    Suites {
        #[command(subcommand)]
        suite: Option<Suite>,
    },
    /// Keep up full load while nodes lag, freeze, are killed and stopped, and lack CPU time
    Soak {
        /// Duration of the test
        #[arg(long, global = true, default_value_t = 30, value_parser = value_parser!(u64).range(1..=MINUTES_MAX))]
        minutes: u64,
        /// Repeat the run with this seed
        #[arg(long)]
        seed: Option<u64>,
        #[command(subcommand)]
        kind: Option<Soak>,
    },
    /// Simulate clusters under faults
    Sim(Sim),
    /// Check the risk rules with random traders, beside a model of the books
    Risk(Risk),
    /// Run fresh seeds of all simulations and checkers (45 minutes); each that fails joins the fixed ones
    Seeds,
    /// Fuzz the parsers: Redis protocol, log recovery, snapshots, backup files, answers of the exchange
    Fuzz {
        /// Run only this target
        #[arg(value_parser = crate::fuzz::TARGETS)]
        target: Option<String>,
        /// Duration of each target
        #[arg(long, default_value_t = 600, value_parser = value_parser!(u32).range(1..=FUZZ_SECONDS_MAX))]
        seconds: u32,
    },
    /// Send the same requests to a cluster and to redis-server, and compare each reply
    Differential {
        /// Number of requests
        #[arg(long)]
        steps: u64,
        /// Repeat the run with this seed
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Cut the power of nodes and log, and flip bits; needs root
    Power {
        /// Number of power cuts under a cluster; the log alone gets five times as many
        #[arg(long, value_parser = value_parser!(u64).range(1..=POWER_CUTS_MAX))]
        cuts: u64,
        /// Repeat the run with this seed
        #[arg(long)]
        seed: Option<u64>,
    },
    /// Follow orders from authorisation to history, and measure their memory and how soon they are found (15
    /// minutes)
    Orders {
        /// Number of orders
        #[arg(default_value_t = 100_000, value_parser = value_parser!(u64).range(1..=ORDERS_MAX))]
        count: u64,
    },
    /// Send orders while the sending node crashes, and compare them with the exchange's ledger (15 minutes)
    Gateway {
        /// Number of crashes, with 40 orders each; the default is ten at each step of an order's way to the
        /// exchange
        #[arg(default_value_t = 50, value_parser = value_parser!(u64).range(1..=GATEWAY_KILLS_MAX))]
        kills: u64,
    },
    /// Run Freqtrade, NautilusTrader, Hummingbot's connector and Binance libraries through the exchange port
    /// under faults; needs Python 3.12 and namespaces (an hour with --jobs 4 on two cores)
    Bots {
        /// Run only the tests whose name has this text, such as trailing_stop or methods; can be repeated
        #[arg(long, value_name = "TEXT")]
        only: Vec<String>,
        /// Run this many tests at a time [default: one for each processor]
        #[arg(long, value_name = "N")]
        jobs: Option<NonZeroUsize>,
        /// Test this program instead of a new build
        program: Option<PathBuf>,
    },
    /// Let clients fill nodes that have 1 and 2 GiB of memory: none may end, and a bot must close its
    /// position (up to an hour)
    Memory,
    /// Follow the manual of a Redis election word for word, with redis-py and grpcurl. Needs micromamba
    /// (2 minutes)
    Election,
    /// Make operators' mistakes on a running cluster: a check must notice each, or the cluster must survive
    /// it (5 minutes)
    Mistakes {
        /// Number of mistakes
        #[arg(default_value_t = 200)]
        count: u64,
        /// Seed of the mistakes
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Inject faults while a bot trades: a problem must name each stop, and the report must have its length
    /// (an hour)
    Faults {
        /// Number of faults
        #[arg(default_value_t = 100)]
        count: u64,
        /// Seed of the faults
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Duration of the trading without faults that follows. It must have no problem and no change of
        /// leader
        #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(0..=MINUTES_MAX))]
        quiet_minutes: u64,
    },
    /// Run Prometheus and Alertmanager beside real nodes: each fault must deliver its alert, and normal
    /// trading none (25 minutes)
    Alerts {
        /// Duration of the normal trading
        #[arg(long, default_value_t = 20, value_parser = value_parser!(u64).range(ALERTS_MINUTES_MIN..=MINUTES_MAX))]
        minutes: u64,
    },
    /// Run real nodes beside webhooks: each fault must give one message at its start and one at its end, and
    /// planned work none (70 minutes)
    Notifications {
        /// Duration of the planned work
        #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(0..=MINUTES_MAX))]
        minutes: u64,
    },
    /// Let a desk from set-up trade for 400 days of a moved clock, while its operator acts only on
    /// notifications (6 minutes)
    Year {
        /// End after this day; the first 70 have every decay but those of certificates and permissions
        #[arg(long, default_value_t = YEAR_DAYS, value_parser = value_parser!(u64).range(1..=YEAR_DAYS))]
        days: u64,
        /// Test this program instead of a new build
        program: Option<PathBuf>,
    },
    /// Measure a build in the profile `dist`, or the program in TENURE_BIN, on this machine
    #[command(subcommand)]
    Bench(Bench),
    /// Write docs/console.png, the picture of the console in the README
    Screenshot,
    /// Upgrade nodes of the last release one by one under load, and back, and finish the upgrade (10 minutes)
    Upgrade {
        /// Program of the last release; without it the release is built first
        released: Option<PathBuf>,
    },
    /// Build the Debian package, the archive, the debug information and the SBOM, into target/dist (35
    /// minutes)
    Dist {
        /// Package this program instead of a new build
        #[arg(long, conflicts_with = "test")]
        binary: Option<PathBuf>,
        /// Install, upgrade and remove the package on simulated machines, by the commands of the documents;
        /// needs root
        #[arg(long)]
        test: bool,
        /// Run only these parts of the test
        #[arg(long, requires = "test", value_delimiter = ',')]
        only: Vec<crate::dist::Part>,
        /// Boot the empty machines of the test, for commands by hand, and keep them until Ctrl-C; needs root
        #[arg(long, conflicts_with_all = ["test", "binary"])]
        machines: bool,
        /// Count what the program does under load, and write the counts for later builds into deploy/training
        #[arg(long, conflicts_with_all = ["test", "binary", "machines"])]
        train: bool,
        /// Run the end-to-end tests on the program of the packages
        #[arg(long, conflicts_with_all = ["test", "binary", "machines", "train"])]
        end_to_end: bool,
    },
    /// Send requests that schemathesis derives from the OpenAPI document, and compare each answer with the
    /// document
    Openapi {
        /// Test this program instead of a new build
        program: Option<PathBuf>,
    },
    /// Install the program with `cargo install --git`, and flood its nodes with scripts that loop and
    /// allocate (15 minutes)
    Installed,
    /// Write a data directory, the backup of a trading desk and a set-up folder, with which later builds must
    /// work
    Fixture {
        /// Number of the format that the release writes
        format: u32,
        /// Program of the release, if it is not this build
        released: Option<PathBuf>,
    },
    /// Record logs of commands with the results of this build, which later builds must give, too
    Pin {
        /// Version of the release
        version: String,
    },
    /// Record the HTTP and Redis replies of a release, which later builds must give, too
    Replies {
        /// Version of the release
        version: String,
        /// Program of the release, if it is not this build
        released: Option<PathBuf>,
    },
}

#[derive(Subcommand)]
pub(crate) enum Suite {
    /// Only the lock tests of redis-py
    RedisPy,
    /// Only the test suite of Redis
    Tcl,
    /// The cases of resp-compatibility; fails if a case fails that uses only served commands
    RespCompatibility {
        /// Directory of a clone
        clone: String,
    },
}

#[derive(Subcommand)]
pub(crate) enum Soak {
    /// Stall the leader's disk instead; needs strace
    Stalls,
}

#[derive(Args)]
#[group(skip)]
#[command(group = clap::ArgGroup::new("runs").required(true).args(["seeds", "seed", "planted"]))]
#[command(group = clap::ArgGroup::new("judge").args(["protection", "books"]))]
pub(crate) struct Sim {
    /// Run this many seeds, after those that once failed
    #[arg(long)]
    pub(crate) seeds: Option<u64>,
    /// First seed; by default the committed source code determines it
    #[arg(long, conflicts_with_all = ["seed", "planted"])]
    pub(crate) from: Option<u64>,
    /// Run only seeds that have a futures account, and none of those that once failed
    #[arg(long, requires = "seeds")]
    pub(crate) futures: bool,
    /// Judge what becomes of positions and their stops, under an operator, long faults and restores
    #[arg(long, conflicts_with_all = ["futures", "planted"])]
    pub(crate) protection: bool,
    /// Let the bots keep their stops in their memory, so that they depend on safety stops
    #[arg(long, requires = "protection", conflicts_with = "level")]
    pub(crate) in_memory: bool,
    /// Hold the journal, the balances and the profit to the exchange's ledger
    #[arg(long, conflicts_with_all = ["futures", "planted"])]
    pub(crate) books: bool,
    /// Feature level; by default the newest. An older one lists the harm that the rules of its release do
    #[arg(long, requires = "judge")]
    pub(crate) level: Option<u32>,
    /// Run one seed and show its output
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Run seeds until each planted bug, or the named one, is found
    #[arg(long, value_name = "NAME")]
    pub(crate) planted: Option<Option<Bug>>,
}

#[derive(Args, Default)]
pub(crate) struct Risk {
    /// Run this many seeds; by default those of one minute
    #[arg(long)]
    pub(crate) seeds: Option<u64>,
    /// Number of steps of each seed; by default 500
    #[arg(long)]
    pub(crate) steps: Option<u64>,
    /// First seed; by default the committed source code determines it
    #[arg(long)]
    pub(crate) from: Option<u64>,
    /// Run one seed, and print each kind of violation as a golden script
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    pub(crate) seed: Option<u64>,
    /// Feature level; by default the newest. The one before lists the harm of its defaults
    #[arg(long)]
    pub(crate) level: Option<u64>,
    /// Run only the desk of this market; by default each seed runs both
    #[arg(long, value_parser = ["spot", "futures"])]
    pub(crate) market: Option<String>,
    /// Run seeds until each planted bug of the risk rules is found
    #[arg(long, exclusive = true)]
    pub(crate) planted: bool,
}

#[derive(Subcommand)]
pub(crate) enum Bench {
    /// Measure Tenure beside etcd, Redis and another build: failover, writes, reads, the idle cluster (50
    /// minutes)
    #[command(disable_help_flag = true)]
    Compare {
        /// Scenarios and options; `--help` lists them
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Keep up full load beside a compiler, and fail if there is an election (30 minutes)
    Elections {
        /// `--minutes M`
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Fail over a desk with hundreds of symbols, and print each figure with its goal (25 minutes)
    TakeOver {
        /// Scenarios, `--kills N`, `--trial` and `--page`
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Time orders from the bot to the exchange, and fills back, beside a bot that sends directly or uses
    /// etcd (9 minutes)
    Order {
        /// `--steady`, `--seconds N`, `--routes`, `--other` and `--page`
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Compare the CPU time of lease writes, reads and orders with that of another build (2 minutes)
    Cost {
        /// The other program, `--rounds N` and `--counts`
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Send two million orders with their cancels, and measure whether memory and costs grow with the history
    Volume {
        /// `--orders N` and `--other PROGRAM`
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Let two desks trade for 40 and 400 days of a moved clock with hourly backups, and compare the times of
    /// a backup and a yearly report (5 minutes)
    Year {
        /// Age of the older desk; the younger has a tenth of it
        #[arg(long, default_value_t = 400)]
        days: u32,
        /// Measure this program instead of a new build
        #[arg(long, value_name = "PATH")]
        program: Option<PathBuf>,
    },
    /// Verify a day of 100,000 fills in 200 symbols, and time its statement beside that of the eleventh day
    /// (20 minutes)
    Books {
        /// Fills of each day
        #[arg(long, default_value_t = 100_000)]
        fills: u64,
    },
    /// Compare orders through the exchange port with those over gRPC, and measure its streams and its memory
    /// (10 minutes)
    Port {
        /// `--orders N`
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Compare orders through the Python client with bare stubs, and time each client's calls past a frozen
    /// node (3 minutes)
    Clients {
        /// `--freezes N`
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Time the take-overs of the tutorial's grid, and measure the cost of a state file of 5 and 50 MiB (6
    /// minutes)
    Standby,
    /// Open the console on a small and a large desk, and measure the cost of ten tabs (8 minutes)
    Console,
    /// Run the end-to-end tests that measure times, and fail if a time misses its goal; writes target/figures
    Goals,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parses(line: &str) -> bool {
        Task::try_parse_from(["xtask"].into_iter().chain(line.split(' '))).is_ok()
    }

    #[test]
    fn documented_commands_parse() {
        for line in [
            "test --quick lease",
            "soak stalls --minutes 1440",
            "sim --seeds 5 --from 7",
            "sim --books --seeds 5 --level 8",
            "sim --planted",
            "sim --planted ack-before-sync",
            "risk",
            "risk --seeds 20000 --steps 500 --from 0 --level 8",
            "risk --planted",
            "bench compare write --rounds 1 --help",
            "bench elections --minutes 1",
            "bench take-over --kills 3 --trial",
            "bench year --days 100 --program target/release/tenure",
            "power --cuts 5000",
            "alerts --minutes 3",
            "year --days 400 target/release/tenure",
        ] {
            assert!(parses(line), "{line}");
        }
    }

    #[test]
    fn wrong_commands_are_refused() {
        for line in [
            "sim",
            "sim --seed 1 --from 2",
            "sim --books --protection --seed 1",
            "sim --planted none",
            "risk --seed 1 --seeds 2",
            "risk --planted --level 8",
            "soak --minutes 1441",
            "power --cuts 0",
            "alerts --minutes 2",
            "year --days 401",
        ] {
            assert!(!parses(line), "{line}");
        }
    }
}
