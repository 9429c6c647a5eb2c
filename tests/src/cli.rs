//! Runs the operator's commands as a script does: no terminal, and the endpoints in the environment.
//!
//! JSON output and JSON errors are parsed and checked here. A command that takes longer than 40 s fails the
//! test.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use tokio::process::Command;

use crate::node::{Node, NodeFile};
use crate::suite;

/// Time limit for a command.
const LIMIT: Duration = Duration::from_secs(40);

/// Runs commands against a set of endpoints.
#[derive(Clone, Debug)]
pub struct Cli {
    endpoints: String,
    binary: PathBuf,
    /// Certificate of the CA, if the nodes use TLS.
    authority: Option<PathBuf>,
    /// Access token of the user, if it logs in.
    token: Option<String>,
}

/// Result of a command.
#[derive(Debug)]
pub struct CommandResult {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
}

/// Output of `tenure status -o json`.
#[derive(Clone, Debug, Deserialize)]
pub struct Status {
    pub cluster_id: Option<String>,
    pub term: u64,
    pub leader: Option<u64>,
    pub active: Option<u64>,
    pub quorum: bool,
    pub failure_tolerance: u64,
    pub problems: Vec<Value>,
    pub nodes: Vec<NodeStatus>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct NodeStatus {
    pub id: u64,
    pub role: Option<String>,
    pub reachable: bool,
    pub applied: Option<u64>,
    pub lag: Option<u64>,
    pub digest: Option<String>,
    pub digest_index: Option<u64>,
    pub out_of_service: Option<bool>,
    pub pid: Option<u32>,
}

impl Status {
    /// Returns the problems without those of [`is_of_repetition`].
    pub fn present_problems(&self) -> Vec<&Value> {
        self.problems.iter().filter(|problem| !is_of_repetition(problem)).collect()
    }
}

/// Whether a problem only reports that faults have repeated. It outlasts a test that injects many.
pub fn is_of_repetition(problem: &Value) -> bool {
    problem["code"] == "node_crash_loop" || problem["code"] == "exchange_flapping"
}

impl Cli {
    pub fn new(endpoints: &[String]) -> Self {
        Self { endpoints: endpoints.join(","), binary: suite::binary(), authority: None, token: None }
    }

    pub fn of_nodes<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Self {
        Self::of_files(nodes.into_iter().map(|node| &node.file))
    }

    pub fn of_files<'a>(files: impl IntoIterator<Item = &'a NodeFile>) -> Self {
        Self::new(&Vec::from_iter(files.into_iter().map(NodeFile::api)))
    }

    /// Runs the commands of another build.
    pub fn with_binary(self, binary: &Path) -> Self {
        Self { binary: binary.to_owned(), ..self }
    }

    /// Connects with TLS.
    pub fn with_authority(self, authority: &Path) -> Self {
        Self { authority: Some(authority.to_owned()), ..self }
    }

    /// Logs in with an access token.
    pub fn with_token(self, token: &str) -> Self {
        Self { token: Some(token.to_owned()), ..self }
    }

    /// Runs a command and waits for its end. Any exit code is a result; a timeout or a signal is an error.
    pub async fn run(&self, arguments: &[&str]) -> Result<CommandResult> {
        let mut command = Command::new(&self.binary);
        command.args(arguments).env("TENURE_ENDPOINTS", &self.endpoints).env("TENURE_CONTEXT", "none");

        // The settings of the caller's shell must not change the result.
        for name in ["TENURE_OUTPUT", "TENURE_TRADER", "USER", "TENURE_TLS_AUTHORITY", "TENURE_TOKEN"] {
            command.env_remove(name);
        }
        command.envs(self.authority.iter().map(|authority| ("TENURE_TLS_AUTHORITY", authority)));
        command.envs(self.token.iter().map(|token| ("TENURE_TOKEN", token)));
        command.stdin(Stdio::null()).kill_on_drop(true);

        let started = Instant::now();
        let output = tokio::time::timeout(LIMIT, command.output()).await;
        let output = output.with_context(|| format!("{arguments:?} did not end within {LIMIT:?}"))??;
        Ok(CommandResult {
            code: output.status.code().with_context(|| format!("{arguments:?} ended by a signal"))?,
            stdout: String::from_utf8(output.stdout)?,
            stderr: String::from_utf8(output.stderr)?,
            took: started.elapsed(),
        })
    }

    /// Initialises nodes with TLS, and lets every client use their cluster without a login.
    pub async fn init_open(&self) -> Result<()> {
        let founded = self.json(&["init"]).await?;
        let admin = self.clone().with_token(founded["admin_token"].as_str().context("the admin's token")?);
        admin.json(&["user", "enforce", "off", "--reason", "test"]).await?;
        admin.json(&["safeguard", "accept-absence", "permissions", "--reason", "test"]).await.map(drop)
    }

    /// Runs a command with `-o json` and returns its output. Fails if the command does.
    pub async fn json(&self, arguments: &[&str]) -> Result<Value> {
        let result = self.run_json(arguments).await?;
        ensure!(result.code == 0, "{arguments:?}: {result:?}");
        result.json()
    }

    /// Runs a command with `-o json`.
    pub async fn run_json(&self, arguments: &[&str]) -> Result<CommandResult> {
        self.run(&[&["-o", "json"], arguments].concat()).await
    }

    /// Returns the status of the cluster, whatever the exit code.
    pub async fn status(&self) -> Result<Status> {
        let result = self.run_json(&["status"]).await?;
        serde_json::from_str(&result.stdout).with_context(|| format!("{result:?}"))
    }
}

impl CommandResult {
    /// Parses standard output.
    pub fn json(&self) -> Result<Value> {
        serde_json::from_str(&self.stdout).with_context(|| format!("no JSON on standard output: {self:?}"))
    }

    /// Parses the error on standard error and checks its fields: `code`, `reason`, `message` and `next`, also
    /// `reasons` if there are several, and `retry_after_ms` if known.
    pub fn error(&self) -> Result<Value> {
        let last_line = self.stderr.lines().last().unwrap_or_default();
        let error: Value =
            serde_json::from_str(last_line).with_context(|| format!("no JSON error: {self:?}"))?;

        // The count shows a field that no error may have.
        let keys = error.as_object().into_iter().flat_map(|error| error.keys());
        let is_optional = |key: &str| ["reasons", "retry_after_ms"].contains(&key);
        let other_keys = keys.filter(|key| !is_optional(key.as_str())).count();
        ensure!(other_keys == 4, "an error has code, reason, message and next: {error}");

        ensure!(error["code"] == self.code, "the error has another exit code: {self:?}");
        for key in ["reason", "message", "next"] {
            ensure!(error[key].as_str().is_some_and(|text| !text.is_empty()), "{key} is empty in {error}");
        }
        Ok(error)
    }

    /// Fails unless the command ended with `code` and, if that is not 0, with an error of this reason.
    pub fn expect(self, code: i32, reason: &str) -> Result<Self> {
        ensure!(self.code == code, "exit code {} instead of {code}: {self:?}", self.code);
        if code != 0 {
            let error = self.error()?;
            ensure!(error["reason"] == reason, "reason {} instead of {reason}", error["reason"]);
        }
        Ok(self)
    }
}
