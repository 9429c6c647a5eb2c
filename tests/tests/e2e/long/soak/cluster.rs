//! Three nodes without a supervisor: a node that ends by itself stays down and is detected.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tests::cli::{Cli, Status};
use tests::node::{Node, NodeFile, tail};
use tests::ports::Ports;
use tests::process::Frozen;
use tests::processors::{Processors, Share};
use tests::{cluster, grpc, http, process, suite, wait};
use wire::v1::{NodeStatus, StatusRequest};

use super::Setting;

pub(super) const NODES: [u64; 3] = [1, 2, 3];

/// Smallest segments, and a disk reserve that any test machine has.
const LOG: &str = "[log]\nsegment = \"4MiB\"\nreserve = \"64MiB\"\n";

const LEADER_WITHIN: Duration = Duration::from_secs(30);

/// Log messages of a node that ends by itself.
const LAST_WORDS: [&str; 2] = ["panicked at", "this node must stop"];

/// Numbers of snapshots that one process has built, installed and sent.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) built: u64,
    pub(super) installed: u64,
    pub(super) sent: u64,
}

pub(super) struct UnsupervisedCluster {
    /// Dropped first, because the cgroup of a running process cannot be removed. `None` while a node is down.
    nodes: [Option<Node>; 3],
    processors: Processors,
    files: [NodeFile; 3],
    /// Last known counters of every process.
    counts: BTreeMap<u32, Counts>,
    _ports: Ports,
    data: Option<TempDir>,
}

impl UnsupervisedCluster {
    /// Initialises a new cluster.
    pub(super) async fn init(setting: Setting) -> Result<Self> {
        let Setting { snapshot_entries, retain_mib, .. } = setting;
        let ports = Ports::claim()?;
        let data = tempfile::Builder::new().prefix("tenure-soak-").tempdir()?;
        let settings =
            format!("{LOG}retain = \"{retain_mib}MiB\"\n[raft]\nsnapshot_entries = {snapshot_entries}\n");
        let files = NodeFile::three(data.path(), ports.base)
            .map(|file| NodeFile { settings: settings.clone(), ..file });
        let processors = Processors::claim()?;
        let mut cluster = Self {
            nodes: [None, None, None],
            processors,
            files,
            counts: BTreeMap::new(),
            _ports: ports,
            data: Some(data),
        };
        for node in NODES {
            cluster.launch(node)?;
        }
        for node in NODES {
            cluster.answers(node).await?;
        }
        cluster.cli().json(&["init"]).await?;
        cluster.ready().await?;
        Ok(cluster)
    }

    /// Ends the nodes and removes their data after a successful round.
    pub(super) async fn end(mut self) -> Result<()> {
        for node in NODES {
            self.kill(node).await?;
        }
        self.data.take().context("the data was removed already")?.close()?;
        Ok(())
    }

    pub(super) fn cli(&self) -> Cli {
        Cli::of_files(&self.files)
    }

    pub(super) fn redis_ports(&self) -> [u16; 3] {
        NODES.map(|node| self.files[index(node)].redis_port())
    }

    /// Names the mechanism that limits the processors.
    pub(super) fn quota(&self) -> String {
        self.processors.quota()
    }
}

// Status.
impl UnsupervisedCluster {
    /// Waits for three ready nodes. If one has ended, the failure says why.
    pub(super) async fn ready(&mut self) -> Result<Status> {
        let http_ports = NODES.map(|node| self.files[index(node)].http_port());
        let ready = cluster::all_ready(&self.cli(), http_ports).await;
        self.check_all_run()?;
        ready
    }

    /// Fails if a node has ended by itself or has logged that it must.
    pub(super) fn check_all_run(&mut self) -> Result<()> {
        for file in &self.files {
            let log = std::fs::read_to_string(file.log())?;
            let last = log.lines().find(|line| LAST_WORDS.iter().any(|words| line.contains(words)));
            ensure!(last.is_none(), "node {} logged {last:?}", file.id);
        }
        for node in self.nodes.iter_mut().flatten() {
            ensure!(!node.has_ended()?, "node {} ended by itself: {}", node.file.id, tail(&node.file.log()));
        }
        Ok(())
    }

    pub(super) async fn leader(&self) -> Result<u64> {
        wait::until(LEADER_WITHIN, "a leader", || async { Ok(self.cli().status().await?.leader) }).await
    }

    pub(super) async fn status(&self, node: u64) -> Result<NodeStatus> {
        let mut client = grpc::cluster(self.files[index(node)].first_port)?;
        let status = client.status(StatusRequest { quorum_wait_ms: 0 }).await?;
        status.into_inner().node.context("a status has a node")
    }

    /// Returns the memory of the node that uses most, in bytes.
    pub(super) fn resident_bytes_max(&self) -> Result<u64> {
        let mut most = 0;
        for pid in self.pids()? {
            most = most.max(process::resident_bytes(pid)?);
        }
        Ok(most)
    }

    /// Reads the counters of each process, which are lost when it ends.
    pub(super) async fn read_counts(&mut self) -> Result<()> {
        for node in NODES {
            let metrics = http::get(self.files[index(node)].http_port(), "/metrics").await?.body;
            let count = |what| http::metric(&metrics, &format!("tenure_raft_snapshots_{what}_total"));
            let counts =
                Counts { built: count("built")?, installed: count("installed")?, sent: count("sent")? };
            let pid = self.running(node)?.pid()?;
            self.counts.insert(pid, counts);
        }
        Ok(())
    }

    /// Returns the sum over all processes, each as last read.
    pub(super) fn counts(&self) -> Counts {
        let add = |sum: Counts, one: &Counts| Counts {
            built: sum.built + one.built,
            installed: sum.installed + one.installed,
            sent: sum.sent + one.sent,
        };
        self.counts.values().fold(Counts::default(), add)
    }

    fn pids(&self) -> Result<Vec<u32>> {
        self.nodes.iter().flatten().map(Node::pid).collect()
    }

    fn running(&mut self, node: u64) -> Result<&mut Node> {
        self.nodes[index(node)].as_mut().with_context(|| format!("node {node} is down"))
    }
}

// Faults.
impl UnsupervisedCluster {
    /// Limits the nodes to this share of the CPUs.
    pub(super) fn give(&mut self, share: Share) -> Result<()> {
        let pids = self.pids()?;
        self.processors.give(share, &pids)
    }

    pub(super) fn freeze(&mut self, node: u64) -> Result<Frozen> {
        self.running(node)?.freeze()
    }

    pub(super) async fn kill(&mut self, node: u64) -> Result<()> {
        let running = self.nodes[index(node)].take().with_context(|| format!("node {node} is down"))?;
        let (file, had_ended) = running.end().await?;
        ensure!(!had_ended, "node {node} ended by itself: {}", tail(&file.log()));
        Ok(())
    }

    /// Stops a node with SIGTERM.
    pub(super) async fn stop(&mut self, node: u64) -> Result<()> {
        let running = self.nodes[index(node)].take().with_context(|| format!("node {node} is down"))?;
        running.stop().await.with_context(|| format!("node {node}"))?;
        Ok(())
    }

    pub(super) fn launch(&mut self, node: u64) -> Result<()> {
        let running = self.files[index(node)].clone().launch()?;
        self.processors.join(running.pid()?)?;
        self.nodes[index(node)] = Some(running);
        Ok(())
    }

    pub(super) async fn answers(&mut self, node: u64) -> Result<()> {
        self.running(node)?.answers().await.with_context(|| format!("node {node} did not come back"))
    }
}

impl Drop for UnsupervisedCluster {
    fn drop(&mut self) {
        if let Some(data) = self.data.take() {
            suite::keep_on_failure(data);
        }
    }
}

fn index(node: u64) -> usize {
    usize::try_from(node - 1).expect("nodes are few")
}
