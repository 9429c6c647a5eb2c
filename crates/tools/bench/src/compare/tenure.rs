//! Tenure as a system under test: three nodes with default settings, and a client of the lease service.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use tests::cli::Cli;
use tests::node::{Node, NodeFile};
use tests::ports::Ports;
use tests::{cluster, grpc};
use tokio::time::sleep;
use tonic::transport::Channel;
use wire::v1::lease_service_client::LeaseServiceClient;
use wire::v1::{GetRequest, StatusRequest};

use super::scenario::Operation;
use super::{key, value};

/// TTL of one day: no lease expires during a measurement.
const TTL_MS: u64 = 24 * 60 * 60 * 1000;

/// Pause between two checks whether the logs still grow.
const GROWTH_PAUSE: Duration = Duration::from_secs(2);

pub(super) struct Tenure {
    pub(super) nodes: Vec<Node>,
    /// Token of each client's lease.
    tokens: Vec<u64>,
    _ports: Ports,
}

impl Tenure {
    /// Starts a new cluster with a lease for each client. `settings` are lines for the nodes' config files.
    pub(super) async fn start(
        program: &Path,
        directory: &Path,
        clients: usize,
        settings: &str,
    ) -> Result<Self> {
        let ports = Ports::claim()?;
        let start = |file| NodeFile { binary: program.into(), settings: settings.into(), ..file }.start();
        let nodes = try_join_all(NodeFile::three(directory, ports.base).map(start)).await?;
        let mut tenure = Self { nodes, tokens: Vec::new(), _ports: ports };
        tenure.cli().json(&["init"]).await?;
        tenure.wait_ready().await?;

        let mut leases = grpc::leases(tenure.nodes[0].file.first_port)?;
        for client in 0..clients {
            let granted = leases.acquire(grpc::acquire(&key(client), &value(), TTL_MS)).await?;
            tenure.tokens.push(grpc::token(granted.get_ref())?);
        }
        Ok(tenure)
    }

    /// Waits until the logs stop growing. A new node fills its next segment and its ballast file once, while
    /// it is idle.
    pub(super) async fn wait_for_full_logs(&self) -> Result<()> {
        let mut before = None;
        loop {
            let blocks = self.log_blocks()?;
            if before == Some(blocks) {
                return Ok(());
            }
            before = Some(blocks);
            sleep(GROWTH_PAUSE).await;
        }
    }

    fn log_blocks(&self) -> Result<u64> {
        let mut blocks = 0;
        for node in &self.nodes {
            // A file may be renamed after it was listed.
            let files = std::fs::read_dir(node.file.data.join("wal"))?.flatten();
            blocks += files.flat_map(|file| file.metadata()).map(|metadata| metadata.blocks()).sum::<u64>();
        }
        Ok(blocks)
    }

    pub(super) fn pids(&self) -> Result<Vec<u32>> {
        self.nodes.iter().map(Node::pid).collect()
    }

    pub(super) async fn leader(&self) -> Result<(usize, u64)> {
        let mut client = grpc::cluster(self.nodes[0].file.first_port)?;
        let status = client.status(StatusRequest { quorum_wait_ms: 0 }).await?.into_inner();
        let node = status.node.context("the status names no node")?;
        let leader_id = node.leader.context("Tenure has no leader")?;

        // Node ids count from 1, indices from 0.
        Ok((usize::try_from(leader_id)? - 1, node.term))
    }

    pub(super) async fn restart(&mut self, node: usize) -> Result<()> {
        let (file, _) = self.nodes.remove(node).end().await?;
        self.nodes.insert(node, file.start().await?);
        self.wait_ready().await
    }

    pub(super) fn client(&self, channel: Channel, client: usize) -> LeaseClient {
        LeaseClient::new(channel, key(client), value(), self.tokens[client])
    }

    async fn wait_ready(&self) -> Result<()> {
        cluster::all_ready(&self.cli(), [0, 1, 2].map(|node| self.nodes[node].file.http_port())).await?;
        Ok(())
    }

    fn cli(&self) -> Cli {
        Cli::of_nodes(&self.nodes)
    }
}

/// Client of the lease service. A write renews its lease, whose holder name is the value.
pub(super) struct LeaseClient {
    leases: LeaseServiceClient<Channel>,
    name: String,
    holder: String,
    token: u64,
}

impl LeaseClient {
    pub(super) fn new(channel: Channel, name: String, holder: String, token: u64) -> Self {
        Self { leases: LeaseServiceClient::new(channel), name, holder, token }
    }

    pub(super) async fn call(&mut self, operation: Operation) -> Result<()> {
        let Self { leases, name, holder, token } = self;
        match operation {
            Operation::Write => _ = leases.renew(grpc::renew(name, holder, *token)).await?,
            Operation::Read => {
                let got = leases.get(GetRequest { name: name.clone() }).await?.into_inner();
                let found = got.lease.and_then(|lease| lease.holder);
                ensure!(found.as_ref() == Some(holder), "lease {name} has the wrong holder {found:?}");
            }
        }
        Ok(())
    }
}
