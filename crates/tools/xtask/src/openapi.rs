//! Tests the HTTP API against its OpenAPI document: schemathesis generates requests from the document, sends
//! them to `tenure dev`, and fails on a server error or on an answer that the document does not describe.
//!
//! The cluster has one node. It always leads and always has a quorum, so every status from 500 up is a fault.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::libraries::environment;
use crate::run::{root, succeeds, target};

/// Options of `schemathesis run`, with their values.
const OPTIONS: [(&str, &str); 7] = [
    ("--seed", "1"),
    ("--max-examples", "50"),
    ("--generation-database", "none"),
    ("--checks", "all"),
    // A schema cannot express all rules, such as the step of a quantity. The API refuses such requests with
    // the documented 400.
    ("--exclude-checks", "positive_data_acceptance"),
    // Event streams have no end. The hooks check their first events.
    ("--exclude-path-regex", "/(watch|events)$"),
    // These judge the speed of the machine and of the generator, not the API.
    ("--suppress-health-check", "all"),
];

/// Offsets from the base port: the listeners of node 1, and those of the simulated exchange.
const PORT_OFFSETS: [u16; 7] = [101, 102, 169, 179, 180, 900, 901];
const HTTP_OFFSET: u16 = 180;

/// Runs schemathesis against a new cluster of `program`. Returns whether it found nothing.
pub(crate) fn check(program: &Path) -> Result<bool> {
    let directory = target().join("tools/schemathesis");
    let client = root().join("tests/clients/openapi");
    let python = environment(&directory.join("venv"), &client.join("requirements.txt"))?;

    let base_port = free_base_port()?;
    let _cluster = Cluster::start(program, base_port)?;

    let origin = format!("http://127.0.0.1:{}", base_port + HTTP_OFFSET);
    let mut run = Command::new(python.with_file_name("schemathesis"));
    run.arg("run").arg(format!("{origin}/api/v1/openapi.json"));
    run.args(OPTIONS.map(|(option, value)| format!("{option}={value}")));
    run.env("SCHEMATHESIS_HOOKS", client.join("hooks.py"))
        .env("TENURE_ORIGIN", origin)
        .env("no_proxy", "127.0.0.1");
    succeeds(run.current_dir(directory))
}

/// Returns a base port whose listeners are all free. They lie below the ports that the kernel gives to
/// clients.
fn free_base_port() -> Result<u16> {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let mut bases = (9_000..30_000).step_by(1_000);
    bases
        .find(|base| PORT_OFFSETS.iter().all(|offset| is_free(base + offset)))
        .context("no base port from 9000 to 29000 is free; stop some clusters of `tenure dev`")
}

/// `tenure dev` in a temporary directory. It runs until this is dropped.
struct Cluster(Child);

impl Cluster {
    /// Starts a cluster of one node, and waits for its line `ready`.
    fn start(program: &Path, base_port: u16) -> Result<Self> {
        let mut dev = Command::new(program);
        // A node that crashes must stay down, so that the crash is noticed.
        dev.args(["dev", "--nodes", "1", "--no-restart", "--base-port", &base_port.to_string()]);
        let child = dev.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
        let mut cluster = Self(child.with_context(|| format!("cannot run {}", program.display()))?);

        let output = cluster.0.stdout.as_mut().context("standard output is not piped")?;
        if !BufReader::new(output).lines().map_while(Result::ok).any(|line| line.starts_with("ready")) {
            bail!("`{} dev` ended before it was ready; see its errors above", program.display());
        }
        Ok(cluster)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // On SIGTERM it stops its node and removes its directory.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}
