//! Cluster of `tenure dev` for one test: three nodes with their own ports and data directory.
//!
//! Invariants: it sends signals only to its own processes, and all of them end with it. The data directory is
//! kept if the test fails.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use crate::cli::{Cli, Status};
use crate::exchange::Control;
use crate::ports::Ports;
use crate::{http, process, suite, wait};

/// Time from the start of the binary to an active leader, on a busy machine.
const READY_WITHIN: Duration = Duration::from_secs(30);

/// Time from the end of a fault to three ready nodes.
const HEALED_WITHIN: Duration = Duration::from_secs(60);

/// Largest lag, in entries, of a follower that has caught up, also under load.
const LAG_MAX: u64 = 5000;

/// Options of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Do not restart nodes that end.
    pub no_restart: bool,
    /// Apply the configuration of the example desk, which can trade.
    pub with_desk: bool,
    /// Pass `--futures`.
    pub futures: bool,
    /// Encrypt all connections.
    pub tls: bool,
    /// TOML settings for the config file of every node.
    pub set: Vec<&'static str>,
    /// URL of the exchange for the nodes; `None`: that of `tenure dev`.
    pub exchange_url: Option<String>,
    pub environment: Vec<(OsString, OsString)>,
}

pub struct Cluster {
    dev: Child,
    lines: Lines<BufReader<ChildStdout>>,
    /// Time from the start of the binary to its line `ready`.
    pub ready_after: Duration,
    /// Lines printed before `ready`.
    pub announced: Vec<String>,
    data: Option<TempDir>,
    ports: Ports,
    options: Options,
    /// Process ids of nodes that were stopped by SIGSTOP and not continued.
    frozen: BTreeMap<u64, u32>,
}

impl Cluster {
    /// Starts three nodes and waits until they are ready.
    pub async fn start() -> Result<Self> {
        Self::start_with(Options::default()).await
    }

    /// Starts three nodes with the example desk, which can trade.
    pub async fn start_with_desk() -> Result<Self> {
        Self::start_with(Options { with_desk: true, ..Options::default() }).await
    }

    pub async fn start_with(options: Options) -> Result<Self> {
        let ports = Ports::claim()?;
        let data = tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?;
        let (dev, lines) = spawn(&options, ports.base, data.path())?;
        let mut cluster = Self {
            dev,
            lines,
            ready_after: Duration::ZERO,
            announced: Vec::new(),
            data: Some(data),
            ports,
            options,
            frozen: BTreeMap::new(),
        };
        cluster.read_until_ready().await?;
        Ok(cluster)
    }

    /// Starts `tenure dev` again on the same data and ports, after [`Self::stop`] or a kill.
    pub async fn start_again(&mut self) -> Result<()> {
        (self.dev, self.lines) = spawn(&self.options, self.ports.base, self.data())?;
        self.announced.clear();
        self.read_until_ready().await
    }

    /// Starts `tenure dev` again on the same data and ports, with other options.
    pub async fn start_again_with(&mut self, options: Options) -> Result<()> {
        self.options = options;
        self.start_again().await
    }

    /// Starts `tenure dev` again on the same data, at other ports.
    pub async fn start_elsewhere(&mut self) -> Result<()> {
        self.ports = Ports::claim()?;
        self.start_again().await
    }

    /// Collects the output of `tenure dev` up to its line `ready`, and records how long that took.
    async fn read_until_ready(&mut self) -> Result<()> {
        let started = Instant::now();
        loop {
            let line = timeout(READY_WITHIN, self.lines.next_line()).await;
            match line.context("no line `ready` in time")?? {
                Some(line) if line.starts_with("ready") => break,
                Some(line) => self.announced.push(line),
                None => bail!("`tenure dev` ended before it was ready: {}", self.stderr()),
            }
        }
        self.ready_after = started.elapsed();
        Ok(())
    }

    /// Stops the cluster with SIGTERM, as an operator does, and returns how long that took.
    pub async fn stop(&mut self) -> Result<Duration> {
        let started = Instant::now();
        process::signal(self.dev_pid()?, Signal::TERM)?;
        let status =
            timeout(Duration::from_secs(30), self.dev.wait()).await.context("no end after SIGTERM")??;
        ensure!(status.success(), "`tenure dev` ended with {status} after SIGTERM: {}", self.stderr());
        Ok(started.elapsed())
    }

    /// Kills `tenure dev` itself.
    pub async fn kill_dev(&mut self) -> Result<()> {
        process::signal(self.dev_pid()?, Signal::KILL)?;
        self.dev.wait().await?;
        Ok(())
    }

    pub fn dev_pid(&self) -> Result<u32> {
        self.dev.id().context("`tenure dev` has ended")
    }

    /// Returns the log lines of all nodes.
    pub fn node_logs(&self) -> String {
        let log =
            |node| std::fs::read_to_string(self.data().join(format!("node{node}.log"))).unwrap_or_default();
        (1..=3).map(log).collect()
    }

    /// Returns the error output of `tenure dev`, for the message of a failure.
    fn stderr(&self) -> String {
        std::fs::read_to_string(self.data().join("dev.log")).unwrap_or_default()
    }
}

// Addresses.
impl Cluster {
    pub fn base_port(&self) -> u16 {
        self.ports.base
    }

    pub fn data(&self) -> &Path {
        self.data.as_ref().map(TempDir::path).expect("the directory is taken only on drop")
    }

    pub fn api(&self, node: u64) -> u16 {
        self.port(node, 1)
    }

    pub fn peer(&self, node: u64) -> u16 {
        self.port(node, 2)
    }

    pub fn redis(&self, node: u64) -> u16 {
        self.port(node, 79)
    }

    pub fn sentinel(&self, node: u64) -> u16 {
        self.port(node, 69)
    }

    pub fn http(&self, node: u64) -> u16 {
        self.port(node, 80)
    }

    /// Returns the port of a node's listener. `tenure dev` gives each node a hundred ports, and each listener
    /// an offset among them.
    fn port(&self, node: u64, offset: u16) -> u16 {
        self.ports.base + 100 * u16::try_from(node).expect("nodes of a test are few") + offset
    }

    pub fn redis_ports(&self) -> [u16; 3] {
        [1, 2, 3].map(|node| self.redis(node))
    }

    pub fn endpoints(&self) -> Vec<String> {
        [1, 2, 3].map(|node| format!("127.0.0.1:{}", self.api(node))).to_vec()
    }

    pub fn cli(&self) -> Cli {
        let cli = Cli::new(&self.endpoints());
        if self.options.tls { cli.with_authority(&self.authority().join("authority.crt")) } else { cli }
    }

    /// Returns the control API of the exchange that `tenure dev` runs.
    pub fn exchange(&self) -> Control {
        Control::at(self.ports.base)
    }

    /// Returns the directory with the CA of `tenure dev --tls`.
    pub fn authority(&self) -> PathBuf {
        self.data().join("authority")
    }

    /// Returns a client for the API of one node only.
    pub fn cli_at(&self, node: u64) -> Cli {
        Cli::new(&[format!("127.0.0.1:{}", self.api(node))])
    }
}

// Status.
impl Cluster {
    pub async fn status(&self) -> Result<Status> {
        self.cli().status().await
    }

    /// Waits for a leader and returns its id.
    pub async fn leader(&self) -> Result<u64> {
        wait::until(HEALED_WITHIN, "a leader", || async { Ok(self.status().await?.leader) }).await
    }

    /// Returns the two nodes that do not lead.
    pub async fn followers(&self) -> Result<Vec<u64>> {
        let leader = self.leader().await?;
        Ok([1, 2, 3].into_iter().filter(|node| *node != leader).collect())
    }

    /// Returns the process ids of the nodes that answer.
    pub async fn pids(&self) -> Result<BTreeMap<u64, u32>> {
        let status = self.status().await?;
        let pids: BTreeMap<u64, u32> =
            status.nodes.iter().filter_map(|node| Some((node.id, node.pid?))).collect();
        Ok(pids)
    }

    /// Waits until the node answers, and returns its process id.
    pub async fn pid(&self, node: u64) -> Result<u32> {
        let what = format!("an answer of node {node}");
        wait::until(HEALED_WITHIN, &what, || async { Ok(self.pids().await?.get(&node).copied()) }).await
    }

    /// Waits for a status without problems. A stall of the machine causes one for some seconds.
    pub async fn wait_no_problems(&self) -> Result<()> {
        wait::until(HEALED_WITHIN, "a status without problems", || async {
            let status = self.status().await?;
            ensure!(status.problems.is_empty(), "{status:?}");
            Ok(Some(()))
        })
        .await
    }

    /// Waits until all three nodes answer, agree on an active leader, have caught up and report that they are
    /// ready.
    pub async fn wait_ready(&self) -> Result<Status> {
        all_ready(&self.cli(), [1, 2, 3].map(|node| self.http(node))).await
    }
}

// Faults.
impl Cluster {
    /// Sends a signal to a node.
    pub async fn signal(&mut self, node: u64, signal: Signal) -> Result<()> {
        let pid = self.pid(node).await?;
        self.signal_pid(node, pid, signal)
    }

    /// Sends a signal to a node whose process id is known, so that no request delays it.
    pub fn signal_pid(&mut self, node: u64, pid: u32, signal: Signal) -> Result<()> {
        // A frozen node does not answer, so `thaw` could not ask for its process id.
        match signal {
            Signal::STOP => drop(self.frozen.insert(node, pid)),
            Signal::CONT => drop(self.frozen.remove(&node)),
            _ => {}
        }
        process::signal(pid, signal)
    }

    /// Continues a frozen node (SIGCONT).
    pub fn thaw(&mut self, node: u64) -> Result<()> {
        let pid = *self.frozen.get(&node).with_context(|| format!("node {node} is not frozen"))?;
        self.signal_pid(node, pid, Signal::CONT)
    }

    /// Freezes a node for a fixed time.
    pub async fn pause(&mut self, node: u64, length: Duration) -> Result<()> {
        self.signal(node, Signal::STOP).await?;
        tokio::time::sleep(length).await;
        self.thaw(node)
    }
}

/// Waits until three nodes are ready, as [`Cluster::wait_ready`] does, however they were started.
pub async fn all_ready(cli: &Cli, http_ports: [u16; 3]) -> Result<Status> {
    wait::until(HEALED_WITHIN, "three ready nodes", || async {
        let status = cli.status().await?;
        let caught_up = |lag: Option<u64>| lag.is_some_and(|lag| lag <= LAG_MAX);
        let have_all_caught_up =
            status.nodes.len() == 3 && status.nodes.iter().all(|node| node.reachable && caught_up(node.lag));
        if !have_all_caught_up || status.active.is_none() {
            bail!("not ready: {status:?}");
        }

        for port in http_ports {
            let answer = http::get(port, "/readyz").await?;
            ensure!(answer.code == 200, "/readyz at {port}: {} {}", answer.code, answer.body);
        }
        Ok(Some(status))
    })
    .await
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // The nodes end with `tenure dev`, frozen ones too.
        let _ = self.dev.start_kill();
        if let Some(data) = self.data.take() {
            suite::keep_on_failure(data);
        }
    }
}

/// Starts `tenure dev`. Returns the process and the lines of its standard output.
fn spawn(options: &Options, base_port: u16, data: &Path) -> Result<(Child, Lines<BufReader<ChildStdout>>)> {
    let log = std::fs::OpenOptions::new().create(true).append(true).open(log_file(data))?;
    let mut command = Command::new(suite::binary());
    command.env("TENURE_CONTEXT", "none");
    command.arg("dev").arg("--base-port").arg(base_port.to_string()).arg("--data").arg(data);

    if options.no_restart {
        command.arg("--no-restart");
    }
    if !options.with_desk {
        command.arg("--no-desk");
    }
    if options.futures {
        command.arg("--futures");
    }
    if options.tls {
        command.arg("--tls");
    }
    for set in &options.set {
        command.arg("--set").arg(set);
    }
    if let Some(url) = &options.exchange_url {
        command.arg("--set").arg(format!("venues.sim.url = {url:?}"));
    }

    command.envs(options.environment.iter().map(|(name, value)| (name, value)));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
    let mut dev = command.spawn().context("`tenure dev` cannot be started")?;
    let stdout = dev.stdout.take().context("standard output is not piped")?;
    Ok((dev, BufReader::new(stdout).lines()))
}

fn log_file(data: &Path) -> PathBuf {
    data.join("dev.log")
}
