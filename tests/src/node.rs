//! Single `tenure node` with its own configuration file, for cases that `tenure dev` does not offer: a fourth
//! node, a foreign data directory, a separate clock.

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::process::Frozen;
use crate::{grpc, process, suite, wait};
use wire::v1::StatusRequest;

/// Time from the start of the process to its first answer.
const ANSWERS_WITHIN: Duration = Duration::from_secs(20);

/// Time for a node that must refuse to start to exit.
const REFUSES_WITHIN: Duration = Duration::from_secs(20);

/// Time from SIGTERM to the end of the process.
const STOPS_WITHIN: Duration = Duration::from_secs(30);

/// Settings with small log segments and a disk reserve that any test machine has.
pub const LOG: &str = "[log]\nsegment = \"16MiB\"\nreserve = \"64MiB\"\n";

/// Configuration of a node: its data directory, ports and binary.
#[derive(Clone, Debug)]
pub struct NodeFile {
    pub id: u64,
    pub data: PathBuf,
    /// Port of the API. The other ports have the same offsets as in `tenure dev`.
    pub first_port: u16,
    /// TOML settings after the addresses.
    pub settings: String,
    pub environment: Vec<(OsString, OsString)>,
    /// Binary of the node.
    pub binary: PathBuf,
    /// Start from the configuration file as it is, instead of writing it.
    pub keeps_file: bool,
}

pub struct Node {
    pub file: NodeFile,
    child: Child,
}

impl NodeFile {
    pub fn new(id: u64, data: PathBuf, first_port: u16) -> Self {
        Self {
            id,
            data,
            first_port,
            settings: LOG.into(),
            environment: Vec::new(),
            binary: suite::binary(),
            keeps_file: false,
        }
    }

    /// Returns the file of a node with its data in `directory`, and the ports that `tenure dev` would give
    /// it.
    pub fn numbered(id: u64, directory: &Path, base_port: u16) -> Self {
        let number = u16::try_from(id).expect("nodes of a test are few");
        Self::new(id, directory.join(format!("node{id}")), base_port + 100 * number + 1)
    }

    /// Returns the files of the nodes 1 to 3.
    pub fn three(directory: &Path, base_port: u16) -> [Self; 3] {
        [1, 2, 3].map(|id| Self::numbered(id, directory, base_port))
    }

    pub fn api(&self) -> String {
        format!("127.0.0.1:{}", self.first_port)
    }

    pub fn peer(&self) -> String {
        format!("127.0.0.1:{}", self.peer_port())
    }

    pub fn peer_port(&self) -> u16 {
        self.first_port + 1
    }

    pub fn redis_port(&self) -> u16 {
        self.first_port + 78
    }

    pub fn sentinel_port(&self) -> u16 {
        self.first_port + 68
    }

    pub fn http_port(&self) -> u16 {
        self.first_port + 79
    }

    /// Returns the path of the configuration file, beside the data directory and the log. The file exists
    /// once the node was started.
    pub fn path(&self) -> PathBuf {
        self.data.with_extension("toml")
    }

    /// Writes the configuration file, and returns its path.
    pub fn write(&self) -> Result<PathBuf> {
        if self.keeps_file {
            return Ok(self.path());
        }

        let Self { id, data, settings, .. } = self;
        let (redis, sentinel, http) = (self.redis_port(), self.sentinel_port(), self.http_port());
        let text = format!(
            "[node]\nid = {id}\ndata = {data:?}\n[listen]\napi = \"{}\"\npeer = \"{}\"\nredis = \"127.0.0.1:{redis}\"\n\
             sentinel = \"127.0.0.1:{sentinel}\"\nhttp = \"127.0.0.1:{http}\"\n{settings}",
            self.api(),
            self.peer(),
        );

        let path = self.path();
        std::fs::write(&path, text)?;
        Ok(path)
    }

    /// Returns the path of the file with the node's error output. Every start appends to it.
    pub fn log(&self) -> PathBuf {
        self.data.with_extension("log")
    }

    fn spawn(&self) -> Result<Child> {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(self.log())?;
        let mut command = Command::new(&self.binary);
        command.arg("node").arg("--config").arg(self.write()?).stdin(Stdio::null()).stdout(Stdio::null());

        // The node must also end if this process is killed, when no destructor runs.
        command.arg("--end-with").arg(std::process::id().to_string());
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command.stderr(log).kill_on_drop(true).spawn().context("the node cannot be started")
    }

    /// Starts the node and waits until it answers.
    pub async fn start(self) -> Result<Node> {
        let mut node = self.launch()?;
        node.answers().await?;
        Ok(node)
    }

    /// Starts the node without waiting for an answer.
    pub fn launch(self) -> Result<Node> {
        Ok(Node { child: self.spawn()?, file: self })
    }

    /// Starts a node that must refuse to run, and returns the log lines of this attempt.
    pub async fn refused(self) -> Result<String> {
        let earlier_bytes = std::fs::metadata(self.log()).map(|log| log.len()).unwrap_or(0);
        let mut child = self.spawn()?;
        let ended = timeout(REFUSES_WITHIN, child.wait()).await;

        let log_lines = std::fs::read_to_string(self.log())?;
        let log_lines = log_lines.get(usize::try_from(earlier_bytes)?..).unwrap_or_default().to_owned();

        let status = ended.with_context(|| format!("the node runs, but must refuse to: {log_lines}"))??;
        ensure!(!status.success(), "the node ended without an error: {log_lines}");
        Ok(log_lines)
    }
}

impl Node {
    pub fn pid(&self) -> Result<u32> {
        self.child.id().context("the node has ended")
    }

    /// Waits for the node's first answer. Fails if the node ends.
    pub async fn answers(&mut self) -> Result<()> {
        let client = grpc::cluster(self.file.first_port)?;
        let answered = wait::until(ANSWERS_WITHIN, "the node's first answer", || {
            let mut client = client.clone();
            let ended = self.child.try_wait();
            async move {
                // `wait::until` retries an error, so the end of the process is returned as a value.
                if ended?.is_some() {
                    return Ok(Some(false));
                }
                match client.status(StatusRequest { quorum_wait_ms: 0 }).await {
                    // A node that asks for a login has answered, too.
                    Err(status) if status.code() != tonic::Code::Unauthenticated => Err(status.into()),
                    _ => Ok(Some(true)),
                }
            }
        })
        .await?;
        ensure!(answered, "the node ended: {}", tail(&self.file.log()));
        Ok(())
    }

    pub fn has_ended(&mut self) -> Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }

    /// Kills the node unless it has ended by itself, and returns whether it had.
    pub async fn end(mut self) -> Result<(NodeFile, bool)> {
        let had_ended = self.has_ended()?;
        if !had_ended {
            self.child.kill().await?;
        }
        Ok((self.file, had_ended))
    }

    /// Stops the node with SIGTERM, as an operator does. Fails unless it exits with success.
    pub async fn stop(mut self) -> Result<NodeFile> {
        process::signal(self.pid()?, Signal::TERM)?;
        let status = timeout(STOPS_WITHIN, self.child.wait()).await;
        let status = status.with_context(|| format!("no end within {STOPS_WITHIN:?} after SIGTERM"))??;
        ensure!(status.success(), "the node ended with {status} after SIGTERM: {}", tail(&self.file.log()));
        Ok(self.file)
    }

    pub fn freeze(&self) -> Result<Frozen> {
        process::freeze(self.pid()?)
    }

    /// Kills the node.
    pub async fn kill(mut self) -> Result<NodeFile> {
        self.child.kill().await?;
        Ok(self.file)
    }
}

/// Starts the nodes one after the other, each when the one before answers.
pub async fn start_all(files: impl IntoIterator<Item = NodeFile>) -> Result<Vec<Node>> {
    let mut nodes = Vec::new();
    for file in files {
        nodes.push(file.start().await?);
    }
    Ok(nodes)
}

/// Returns the last five lines of a log.
pub fn tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().rev().take(5).collect();
    lines.into_iter().rev().collect::<Vec<_>>().join("\n")
}

/// Writes a password or a key to a new file that only this user can read.
pub fn write_secret(path: &Path, text: &str) -> Result<()> {
    let mut file =
        std::fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    Ok(file.write_all(text.as_bytes())?)
}
