//! The console in Chromium. The tests are in `tests/console`; each file starts a cluster of its own.
//!
//! They run alone, because the browser would take the processors from the nodes of other tests.

use std::path::Path;

use anyhow::{Context, ensure};
use tests::ports::Ports;
use tests::suite;
use tokio::process::Command;

#[test]
fn views_equal_the_command_line() {
    run("views");
}

#[test]
fn faults_appear_without_a_reload() {
    run("faults");
}

#[test]
fn rights_limit_views_and_actions() {
    run("access");
}

fn run(file: &str) {
    let name = format!("console_{file}");
    if ["TENURE_CHROMIUM", "TENURE_CONSOLE_MODULES"].iter().any(|tool| suite::tool(&name, tool).is_none()) {
        return;
    }
    suite::exclusive(&name, async {
        let ports = Ports::claim()?;
        let mut node = Command::new("node");
        node.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("console/{file}.test.js")));
        let status = node.env("TENURE_BASE_PORT", ports.base.to_string()).kill_on_drop(true).status();
        ensure!(status.await.context("node cannot be run")?.success(), "see the output above");
        Ok(())
    });
}
