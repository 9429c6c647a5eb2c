//! Three nodes, each on its own disk whose power can be cut.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::cli::{Cli, Status};
use tests::node::{Node, NodeFile};
use tests::ports::Ports;
use tests::power::{Disk, PowerSwitch, RunDirectory};
use tests::resp::Connection;
use tests::rng::Rng;
use tests::{cluster, grpc, wait};
use tokio::time::{sleep, timeout};
use wire::v1::{NodeStatus, StatusRequest};

pub(super) const NODES: [u64; 3] = [1, 2, 3];

/// Size of a disk: several times the log, snapshots and state of any run.
const DISK_BYTES: u64 = 512 << 20;

/// Smallest files, so that segments, snapshots and purges come all the time.
const SETTINGS: &str = "[raft]\nsnapshot_entries = 500\nsnapshot_bytes = \"1MiB\"\n[redis]\nallow_flush = true\n\
                        [log]\nsegment = \"4MiB\"\nretain = \"8MiB\"\nreserve = \"32MiB\"\n";

/// Longest time for which a process runs on without its disk before it is killed.
const LINGERS_MAX_MS: u64 = 200;

const LEADER_WITHIN: Duration = Duration::from_secs(20);
const POLL_PAUSE: Duration = Duration::from_millis(3);

/// Time limit for a status, longer than an idle node takes. A busy node is skipped.
const STATUS_WITHIN: Duration = Duration::from_millis(200);

/// Number of flushes, whose audit records seal a history file.
const FLUSHES: usize = 4100;

/// Counts of what happened to the processes.
#[derive(Default)]
pub(super) struct Lives {
    pub(super) power_losses: u64,
    /// Processes that ended by themselves before they were killed.
    pub(super) ended_alone: u64,
    pub(super) restarts: u64,
    /// Nodes that were started once more because the library of the state store had panicked on its data.
    pub(super) second_starts: u64,
}

pub(super) struct PoweredCluster {
    /// Dropped first, because a disk in use cannot be unmounted. `None` while a node is down.
    nodes: [Option<Node>; 3],
    /// Length of each node's log before its present life, in bytes.
    log_bytes_before: [usize; 3],
    files: Vec<NodeFile>,
    disks: Vec<Disk>,
    switch: PowerSwitch,
    pub(super) lives: Lives,
    _ports: Ports,
    _place: RunDirectory,
}

impl PoweredCluster {
    /// Initialises a cluster with a file of every kind on every disk.
    pub(super) async fn init() -> Result<Self> {
        let place = RunDirectory::claim()?;
        let ports = Ports::claim()?;
        let (mut disks, mut files) = (Vec::new(), Vec::new());
        for node in NODES {
            let disk = Disk::make(&place, &format!("node{node}"), DISK_BYTES).await?;
            let file = NodeFile::numbered(node, disk.path(), ports.base);
            let file = NodeFile { data: disk.path().to_owned(), settings: SETTINGS.into(), ..file };
            disks.push(disk);
            files.push(file);
        }
        let switch = PowerSwitch::new()?;
        let lives = Lives::default();
        let nodes = [None, None, None];
        let mut cluster = Self {
            nodes,
            log_bytes_before: [0; 3],
            files,
            disks,
            switch,
            lives,
            _ports: ports,
            _place: place,
        };
        for node in NODES {
            cluster.launch(node)?;
        }
        cluster.answer(&NODES).await?;
        cluster.cli().json(&["init"]).await?;
        cluster.ready().await?;
        cluster.seal_history().await?;
        Ok(cluster)
    }

    pub(super) fn cli(&self) -> Cli {
        Cli::of_files(&self.files)
    }

    pub(super) fn redis_ports(&self) -> [u16; 3] {
        NODES.map(|node| self.redis_port(node))
    }

    pub(super) fn redis_port(&self, node: u64) -> u16 {
        self.files[index(node)].redis_port()
    }

    pub(super) fn data(&self, node: u64) -> PathBuf {
        self.files[index(node)].data.clone()
    }

    /// Returns everything that the node's processes have logged.
    pub(super) fn log(&self, node: u64) -> Result<String> {
        Ok(std::fs::read_to_string(self.files[index(node)].log())?)
    }

    pub(super) async fn ready(&self) -> Result<Status> {
        let http_ports = NODES.map(|node| self.files[index(node)].http_port());
        cluster::all_ready(&self.cli(), http_ports).await
    }

    pub(super) async fn status(&self, node: u64) -> Result<NodeStatus> {
        let mut client = grpc::cluster(self.files[index(node)].first_port)?;
        let status = timeout(STATUS_WITHIN, client.status(StatusRequest { quorum_wait_ms: 0 })).await;
        status.context("no answer")??.into_inner().node.context("a status has a node")
    }

    /// Returns the leader: of the running nodes that claim to lead, the one with the highest term.
    pub(super) async fn leader(&self) -> Result<u64> {
        wait::until(LEADER_WITHIN, "a leader", || async {
            let mut leaders = Vec::new();
            for node in NODES.into_iter().filter(|node| self.nodes[index(*node)].is_some()) {
                let Ok(status) = self.status(node).await else { continue };
                leaders.extend((status.leader == Some(node)).then_some((status.term, node)));
            }
            Ok(leaders.into_iter().max().map(|(_, node)| node))
        })
        .await
    }

    /// Returns the node of these that begins to lead, shortly after that moment.
    pub(super) async fn elected(&self, among: &[u64]) -> Result<u64> {
        let search = async {
            loop {
                for node in among {
                    if self.status(*node).await.is_ok_and(|status| status.leader == Some(*node)) {
                        return *node;
                    }
                }
                sleep(POLL_PAUSE).await;
            }
        };
        timeout(LEADER_WITHIN, search).await.context("no node was elected")
    }
}

// Power, and processes.
impl PoweredCluster {
    /// Cuts the power of these nodes at the same moment, and kills their processes a little later.
    pub(super) async fn cut(&mut self, nodes: &[u64], rng: &mut Rng) -> Result<()> {
        let disks: Vec<&Disk> = nodes.iter().map(|node| &self.disks[index(*node)]).collect();
        self.switch.cut(&disks).await?;
        self.lives.power_losses += nodes.len() as u64;
        // Answers that a node gives without its disk must be as true as those before.
        if rng.one_in(2) {
            sleep(rng.millis(0, LINGERS_MAX_MS)).await;
        }
        for node in nodes {
            self.lives.ended_alone += u64::from(self.stop(*node).await?);
        }
        Ok(())
    }

    /// Kills a process and returns whether it had ended by itself.
    pub(super) async fn stop(&mut self, node: u64) -> Result<bool> {
        let running = self.nodes[index(node)].take().with_context(|| format!("node {node} is down"))?;
        Ok(running.end().await?.1)
    }

    /// Restores the power of these nodes without starting their processes.
    pub(super) async fn restore(&self, nodes: &[u64]) -> Result<()> {
        for node in nodes {
            self.disks[index(*node)].restore().await.with_context(|| format!("the disk of node {node}"))?;
        }
        Ok(())
    }

    /// Starts the process of a node without waiting for its answer.
    pub(super) fn launch(&mut self, node: u64) -> Result<()> {
        self.log_bytes_before[index(node)] = self.log(node).map_or(0, |log| log.len());
        self.nodes[index(node)] = Some(self.files[index(node)].clone().launch()?);
        self.lives.restarts += 1;
        Ok(())
    }

    /// Waits until these nodes answer. A node that ends instead has refused its disk, unless the library of
    /// the state store panicked: the store is a cache, and the next start rebuilds it, as under any
    /// supervisor.
    pub(super) async fn answer(&mut self, nodes: &[u64]) -> Result<()> {
        for node in nodes {
            let first = self.answer_of(*node).await;
            if first.is_err() && self.has_ended(*node)? && self.has_panicked_in_state_store(*node)? {
                self.stop(*node).await?;
                self.launch(*node)?;
                self.lives.second_starts += 1;
                self.answer_of(*node).await?;
            } else {
                first?;
            }
        }
        Ok(())
    }

    async fn answer_of(&mut self, node: u64) -> Result<()> {
        let running = self.nodes[index(node)].as_mut().with_context(|| format!("node {node} is down"))?;
        running.answers().await.with_context(|| format!("node {node} did not come back"))
    }

    /// Returns whether the node's present process has logged a panic in sled.
    pub(super) fn has_panicked_in_state_store(&self, node: u64) -> Result<bool> {
        let log = self.log(node)?;
        let new_lines = &log[self.log_bytes_before[index(node)]..];
        Ok(new_lines.lines().any(|line| line.contains("panicked at") && line.contains("/sled-")))
    }

    pub(super) fn has_ended(&mut self, node: u64) -> Result<bool> {
        self.nodes[index(node)].as_mut().with_context(|| format!("node {node} is down"))?.has_ended()
    }

    /// Starts these nodes, which are down, and waits until they answer.
    pub(super) async fn start(&mut self, nodes: &[u64]) -> Result<()> {
        for node in nodes {
            self.launch(*node)?;
        }
        self.answer(nodes).await
    }
}

impl PoweredCluster {
    /// Fills a history file: each flush of the empty database 15 leaves an audit record.
    async fn seal_history(&self) -> Result<()> {
        let mut redis = Connection::open(self.redis_port(1)).await?;
        redis.ask(&["SELECT", "15"]).await?;
        for _ in 0..FLUSHES {
            redis.push(&[b"FLUSHDB"]);
        }
        redis.flush().await?;
        for _ in 0..FLUSHES {
            let reply = redis.next().await?;
            ensure!(reply.is_ok(), "{reply:?}");
        }
        Ok(())
    }
}

fn index(node: u64) -> usize {
    usize::try_from(node - 1).expect("nodes are few")
}
