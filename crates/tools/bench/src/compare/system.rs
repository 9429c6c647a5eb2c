//! The measured systems behind one interface: their programs, clusters and clients.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use tests::{grpc, suite};
use tokio::process::{Child, Command};
use tonic::transport::Channel;

use super::Settings;
use super::etcd::{Etcd, EtcdClient};
use super::floor::Floor;
use super::redis::{Redis, RedisClient};
use super::scenario::Operation;
use super::tenure::{LeaseClient, Tenure};
use crate::program;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum System {
    Tenure,
    /// The build of `--other`.
    Other,
    /// The program in TENURE_ETCD. The ratios compare with it.
    Etcd,
    /// The program in TENURE_ETCD_CURRENT.
    EtcdCurrent,
    /// The server beside the program in TENURE_REDIS_CLI.
    Redis,
    /// A gRPC server that only answers.
    Floor,
}

pub(super) struct Program {
    pub(super) system: System,
    pub(super) path: PathBuf,
    /// Version, and for Tenure the profile.
    pub(super) build: String,
}

/// Running servers. They are killed when this is dropped.
pub(super) enum Cluster {
    Tenure(Tenure),
    Etcd(Etcd),
    Redis(Redis),
    Floor(Floor),
}

/// Client with a key or a lease of its own.
pub(super) enum Client {
    Lease(LeaseClient),
    Etcd(EtcdClient),
    Redis(RedisClient),
}

/// Returns the programs to measure. Fails if one that `--systems` names is unknown, or if one does not run.
pub(super) fn programs(settings: &Settings, build: String) -> Result<Vec<Program>> {
    let from = |variable| (std::env::var_os(variable).map(PathBuf::from), variable);
    let mut programs = Vec::new();
    for &system in System::value_variants() {
        let (path, source) = match system {
            System::Tenure => (Some(suite::binary()), suite::BINARY),
            System::Other => (settings.other.clone(), "--other"),
            System::Etcd => from("TENURE_ETCD"),
            System::EtcdCurrent => from("TENURE_ETCD_CURRENT"),
            System::Redis => from("TENURE_REDIS_CLI"),
            System::Floor => (Some(std::env::current_exe()?), "the benchmark"),
        };

        // A system that was asked for must have a program. The others run only without `--systems`, and if
        // they have one.
        let is_named =
            settings.systems.contains(&system) || (system == System::Other && settings.other.is_some());
        ensure!(path.is_some() || !is_named, "{} has no program; set {source} to its path", system.name());
        let Some(path) = path.filter(|_| is_named || settings.systems.is_empty()) else { continue };

        let version = |name| program::version(&path, name, source);
        let build = match system {
            System::Tenure => format!("{}, {build}", version("Tenure")?),
            System::Other => format!("{}, {}", version("Tenure")?, settings.other_build),
            System::Etcd | System::EtcdCurrent => version("etcd")?,
            System::Redis => version("Redis")?,
            System::Floor => "one gRPC server that only answers".into(),
        };
        programs.push(Program { system, path, build });
    }
    Ok(programs)
}

/// Starts a server that ends with this process, even if this process is killed. The kernel watches the thread
/// that started it, which is our first one.
pub(super) fn spawn_server(program: &Path, prepare: impl FnOnce(&mut Command)) -> Result<Child> {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);

    prepare(&mut command);
    command.spawn().context("setpriv (Debian: util-linux) cannot be run")
}

impl System {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Tenure => "Tenure",
            Self::Other => "other build",
            Self::Etcd => "etcd",
            Self::EtcdCurrent => "current etcd",
            Self::Redis => "Redis",
            Self::Floor => "floor",
        }
    }
}

impl Cluster {
    /// Starts a cluster of each program, with a key or a lease for each of `clients`. `settings` are for
    /// Tenure only.
    pub(super) async fn start_all(
        programs: &[&Program],
        data: &Path,
        clients: usize,
        settings: &str,
    ) -> Result<Vec<(System, Self)>> {
        let mut clusters = Vec::new();
        for program in programs {
            let directory = tempfile::tempdir_in(data)?.keep();
            clusters.push((program.system, Self::start(program, &directory, clients, settings).await?));
        }
        Ok(clusters)
    }

    async fn start(program: &Program, data: &Path, clients: usize, settings: &str) -> Result<Self> {
        let Program { system, path, .. } = program;
        Ok(match system {
            System::Tenure | System::Other => {
                Self::Tenure(Tenure::start(path, data, clients, settings).await?)
            }
            System::Etcd | System::EtcdCurrent => Self::Etcd(Etcd::start(path, data, clients).await?),
            System::Redis => Self::Redis(Redis::start(path, data).await?),
            System::Floor => Self::Floor(Floor::start(path).await?),
        })
    }

    pub(super) fn pids(&self) -> Result<Vec<u32>> {
        match self {
            Self::Tenure(tenure) => tenure.pids(),
            Self::Etcd(etcd) => etcd.pids(),
            Self::Redis(redis) => Ok(vec![redis.pid]),
            Self::Floor(floor) => Ok(vec![floor.pid()?]),
        }
    }

    /// Returns the index of the leader, and its term.
    pub(super) async fn leader(&self) -> Result<(usize, u64)> {
        match self {
            Self::Tenure(tenure) => tenure.leader().await,
            Self::Etcd(etcd) => etcd.leader().await,
            Self::Redis(_) | Self::Floor(_) => Ok((0, 0)),
        }
    }

    /// Kills a node unless it has ended, starts it again, and waits until it has caught up.
    pub(super) async fn restart(&mut self, node: usize) -> Result<()> {
        match self {
            Self::Tenure(tenure) => tenure.restart(node).await,
            Self::Etcd(etcd) => etcd.restart(node).await,
            Self::Redis(_) | Self::Floor(_) => bail!("a single server has no failover"),
        }
    }

    /// Returns a new gRPC connection to a node.
    pub(super) fn connect(&self, node: usize) -> Result<Channel> {
        match self {
            Self::Tenure(tenure) => grpc::channel(tenure.nodes[node].file.first_port),
            Self::Etcd(etcd) => grpc::channel(etcd.client_port(node)),
            Self::Floor(floor) => floor.connect(),
            Self::Redis(_) => bail!("Redis has no gRPC"),
        }
    }

    pub(super) fn grpc_client(&self, channel: Channel, client: usize) -> Client {
        match self {
            Self::Tenure(tenure) => Client::Lease(tenure.client(channel, client)),
            Self::Floor(_) => Client::Lease(Floor::client(channel, client)),
            _ => Client::Etcd(EtcdClient::new(channel, client)),
        }
    }

    pub(super) async fn redis_client(&self, node: usize, client: usize) -> Result<Client> {
        let port = match self {
            Self::Tenure(tenure) => tenure.nodes[node].file.redis_port(),
            Self::Redis(redis) => redis.port(),
            Self::Etcd(_) | Self::Floor(_) => bail!("this system has no Redis protocol"),
        };
        RedisClient::open(port, client).await.map(Client::Redis)
    }
}

impl Client {
    /// Sends a request and waits for its answer. Fails if the request is refused or the answer is wrong.
    pub(super) async fn call(&mut self, operation: Operation) -> Result<()> {
        match self {
            Self::Lease(client) => client.call(operation).await,
            Self::Etcd(client) => client.call(operation).await,
            Self::Redis(client) => client.call(operation).await,
        }
    }
}
