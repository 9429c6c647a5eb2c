//! etcd as a system under test: three nodes with default settings, and its gRPC client.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use tests::ports::Ports;
use tests::{grpc, wait};
use tokio::process::Child;
use tokio::time::timeout;
use tonic::transport::Channel;

use self::proto::kv_client::KvClient;
use self::proto::lease_client::LeaseClient;
use self::proto::maintenance_client::MaintenanceClient;
use self::proto::{LeaseGrantRequest, PutRequest, RangeRequest, StatusRequest};
use super::scenario::Operation;
use super::system::spawn_server;
use super::{key, value};

const NODES: usize = 3;

/// Timeout from a start until every node takes writes, and for each attempt.
const READY_WITHIN: Duration = Duration::from_secs(30);
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);

/// TTL of one day: the lease does not expire during a measurement.
const TTL_SECONDS: i64 = 24 * 60 * 60;

#[allow(clippy::all, unreachable_pub, unused_qualifications)]
mod proto {
    tonic::include_proto!("etcdserverpb");
}

pub(crate) struct Etcd {
    nodes: Vec<Child>,
    program: PathBuf,
    directory: PathBuf,
    ports: Ports,
}

impl Etcd {
    /// Starts a new cluster with one lease, and a key for each client.
    pub(crate) async fn start(program: &Path, directory: &Path, clients: usize) -> Result<Self> {
        let mut etcd = Self {
            nodes: Vec::new(),
            program: program.into(),
            directory: directory.into(),
            ports: Ports::claim()?,
        };
        etcd.nodes = (0..NODES).map(|node| etcd.spawn(node)).collect::<Result<_>>()?;
        etcd.wait_ready().await?;

        let channel = grpc::channel(etcd.client_port(0))?;
        LeaseClient::new(channel.clone()).lease_grant(LeaseGrantRequest { ttl: TTL_SECONDS }).await?;
        for client in 0..clients {
            EtcdClient::new(channel.clone(), client).call(Operation::Write).await?;
        }
        Ok(etcd)
    }

    pub(super) fn pids(&self) -> Result<Vec<u32>> {
        self.nodes.iter().map(|node| node.id().context("a node of etcd has ended")).collect()
    }

    /// Returns the node that names itself as leader, and its term.
    pub(crate) async fn leader(&self) -> Result<(usize, u64)> {
        for node in 0..NODES {
            let mut client = MaintenanceClient::new(grpc::channel(self.client_port(node))?);
            let status = client.status(StatusRequest {}).await?.into_inner();
            if let Some(header) = status.header.filter(|header| header.member_id == status.leader) {
                return Ok((node, header.raft_term));
            }
        }
        bail!("etcd has no leader")
    }

    pub(super) async fn restart(&mut self, node: usize) -> Result<()> {
        self.nodes[node].kill().await?;
        self.nodes[node] = self.spawn(node)?;
        self.wait_ready().await
    }

    pub(crate) fn client_port(&self, node: usize) -> u16 {
        self.ports.base + 100 * (node as u16 + 1) + 1
    }

    /// Waits for a write at each node. A node answers only after it has applied the write.
    async fn wait_ready(&self) -> Result<()> {
        wait::until(READY_WITHIN, "a write at each node of etcd", || async {
            for node in 0..NODES {
                let mut client = EtcdClient::new(grpc::channel(self.client_port(node))?, 0);
                timeout(ATTEMPT_TIMEOUT, client.call(Operation::Write)).await??;
            }
            Ok(Some(()))
        })
        .await
    }

    fn spawn(&self, node: usize) -> Result<Child> {
        let client = format!("http://127.0.0.1:{}", self.client_port(node));
        let peer = |node| format!("http://127.0.0.1:{}", self.client_port(node) + 1);
        let cluster: Vec<String> = (0..NODES).map(|node| format!("etcd{node}={}", peer(node))).collect();
        let name = format!("etcd{node}");
        let data = self.directory.join(&name);
        let log = std::fs::File::options().create(true).append(true).open(data.with_extension("log"))?;

        spawn_server(&self.program, |command| {
            command.args(["--name", &name, "--data-dir"]).arg(data);
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--listen-peer-urls", &peer(node), "--initial-advertise-peer-urls", &peer(node)]);
            command.args(["--initial-cluster", &cluster.join(","), "--initial-cluster-state", "new"]);
            command.args(["--logger", "zap", "--log-level", "error"]).stderr(log);

            // etcd also reads settings from the environment.
            command.env_clear();
        })
    }
}

pub(crate) struct EtcdClient {
    kv: KvClient<Channel>,
    key: Bytes,
    value: Bytes,
}

impl EtcdClient {
    pub(crate) fn new(channel: Channel, client: usize) -> Self {
        Self { kv: KvClient::new(channel), key: key(client).into(), value: value().into() }
    }

    pub(crate) async fn put(&mut self) -> Result<()> {
        self.kv.put(PutRequest { key: self.key.clone(), value: self.value.clone() }).await?;
        Ok(())
    }

    pub(super) async fn call(&mut self, operation: Operation) -> Result<()> {
        match operation {
            Operation::Write => self.put().await?,
            Operation::Read => {
                let Self { kv, key, value } = self;
                let got =
                    kv.range(RangeRequest { key: key.clone(), serializable: false }).await?.into_inner();
                let has_value = got.kvs.first().is_some_and(|pair| pair.value == *value);
                ensure!(has_value, "key {key:?} has the wrong value: {:?}", got.kvs);
            }
        }
        Ok(())
    }
}
