//! Starts Redis with Sentinel: a server and a Sentinel on each machine, with the master on machine 1.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use super::network::{MACHINES, address};
use super::testbed::{Process, Testbed, asked, until};
use super::trial::System;

const SETTINGS: &str = "appendonly yes, down-after-milliseconds 5000, quorum 2; else as shipped";

/// Configuration of a Sentinel. A master counts as down after 5 s; the default is 30 s, which few trading
/// desks keep.
const SENTINEL: &str = "port 26379
sentinel monitor mymaster 10.0.0.1 6379 2
sentinel down-after-milliseconds mymaster 5000
";

const READY_WITHIN: Duration = Duration::from_secs(30);

/// Starts the servers and the Sentinels, and waits until a failover would work.
pub(super) fn start(testbed: &Testbed) -> Result<System> {
    let directory = testbed.directory("redis")?;
    let mut processes = Vec::new();
    for machine in MACHINES {
        let mut server = server(testbed, machine);
        server
            .args(["--port", "6379", "--protected-mode", "no", "--appendonly", "yes", "--dir"])
            .arg(testbed.directory(&format!("redis/{machine}"))?);
        if machine != 1 {
            server.args(["--replicaof", &address(1), "6379"]);
        }
        processes.push(Process::start(&mut server, &directory.join(format!("server{machine}.log")))?);
    }
    until(READY_WITHIN, "two replicas that follow", || {
        let replication = asked(testbed.redis_cli(1, "6379").args(["INFO", "replication"]));
        Ok(replication.matches("state=online").count() == 2)
    })?;

    for machine in MACHINES {
        let file = directory.join(format!("sentinel{machine}.conf"));
        std::fs::write(&file, SENTINEL)?;
        let mut sentinel = server(testbed, machine);
        sentinel.arg(&file).arg("--sentinel");
        processes.push(Process::start(&mut sentinel, &directory.join(format!("sentinel{machine}.log")))?);
    }

    // redis-cli prints the fields of the answer and their values on alternating lines.
    for machine in MACHINES {
        until(READY_WITHIN, "a Sentinel that knows all others", || {
            let master = asked(testbed.redis_cli(machine, "26379").args(["SENTINEL", "MASTER", "mymaster"]));
            let lines: Vec<&str> = master.lines().collect();
            let knows_two = |what: &str| lines.windows(2).any(|pair| pair == [what, "2"]);
            Ok(knows_two("num-slaves") && knows_two("num-other-sentinels"))
        })?;
    }

    let name = format!("Redis {} with Sentinel", version(&testbed.programs.redis_server)?);
    Ok(System { name, settings: SETTINGS, directory, processes })
}

fn server(testbed: &Testbed, machine: u8) -> Command {
    testbed.network.on(machine, &testbed.programs.redis_server)
}

/// Returns the version from a line like `Redis server v=7.0.15 sha=…`.
fn version(server: &Path) -> Result<String> {
    let output = asked(Command::new(server).arg("--version"));
    let version = output.split_ascii_whitespace().find_map(|word| word.strip_prefix("v="));
    Ok(version.with_context(|| format!("`redis-server --version` printed no version: {output}"))?.to_owned())
}
