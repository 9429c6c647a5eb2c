//! Starts three Tenure nodes from the files in `cluster`, with the leader on machine 1.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use super::network::{MACHINES, address};
use super::testbed::{Process, Testbed, asked, until};
use super::trial::System;
use crate::run::root;

const SETTINGS: &str = "the files in cluster/, without TLS and passwords";

const READY_WITHIN: Duration = Duration::from_secs(30);

/// Starts the nodes, initialises their cluster, and waits until node 1 leads with both followers in reach.
pub(super) fn start(testbed: &Testbed) -> Result<System> {
    let directory = testbed.directory("tenure")?;
    let mut processes = Vec::new();
    for machine in MACHINES {
        let file = directory.join(format!("node{machine}.toml"));
        let data = directory.join(machine.to_string());
        std::fs::write(&file, settings(machine, &data.display().to_string())?)?;

        let mut node = testbed.network.on(machine, &testbed.programs.tenure);
        node.arg("node").arg("--config").arg(file);
        processes.push(Process::start(&mut node, &directory.join(format!("node{machine}.log")))?);
    }

    // The output is empty for as long as the command fails.
    until(READY_WITHIN, "three nodes that found a group", || {
        Ok(!asked(&mut cli(testbed, &["init"])).is_empty())
    })?;

    // Machine 1 will be cut off, and must have the leader then, as it has the master of Redis.
    until(READY_WITHIN, "node 1 as the leader", || {
        let status: Value = serde_json::from_str(&asked(&mut cli(testbed, &["status"]))).unwrap_or_default();
        if status["active"].as_u64().is_some_and(|active| active != 1) {
            asked(&mut cli(testbed, &["leader", "transfer", "--to", "1", "--yes"]));
        }
        Ok(status["active"] == 1 && status["failure_tolerance"] == 1)
    })?;

    let output = asked(Command::new(&testbed.programs.tenure).arg("--version"));
    let version = output
        .trim()
        .strip_prefix("tenure ")
        .with_context(|| format!("`tenure --version` printed no version: {output}"))?;
    Ok(System { name: format!("Tenure {version}"), settings: SETTINGS, directory, processes })
}

/// Returns the configuration file of a machine with another data directory, and without TLS and passwords,
/// which Redis does not use in the demo either.
fn settings(machine: u8, data: &str) -> Result<String> {
    let file = root().join(format!("cluster/node{machine}.toml"));
    let text = std::fs::read_to_string(&file).with_context(|| file.display().to_string())?;
    let mut settings: toml::Table = text.parse().with_context(|| file.display().to_string())?;

    settings.remove("tls").with_context(|| format!("{} has no [tls]", file.display()))?;

    // `None` removes a setting.
    for (section, key, value) in [
        ("node", "data", Some(toml::Value::from(data))),
        ("node", "insecure", Some(toml::Value::from(true))),
        ("redis", "password_file", None),
        ("sentinel", "password_file", None),
    ] {
        let section = settings.get_mut(section).and_then(toml::Value::as_table_mut);
        let section = section.with_context(|| format!("{} lacks a section", file.display()))?;
        match value {
            Some(value) => drop(section.insert(key.into(), value)),
            None => drop(section.remove(key)),
        }
    }
    Ok(settings.to_string())
}

/// Returns a command of `tenure` for the three nodes, which runs on machine 1 and prints JSON.
fn cli(testbed: &Testbed, arguments: &[&str]) -> Command {
    let endpoints = MACHINES.map(|machine| format!("{}:7101", address(machine))).join(",");
    let mut cli = testbed.network.on(1, &testbed.programs.tenure);
    cli.args(["--output", "json", "--endpoints", &endpoints]).args(arguments);
    cli
}
