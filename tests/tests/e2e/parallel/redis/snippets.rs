//! The clients that the manual shows keep their lock while the leader's machine is silent. `test_election.py`
//! does the same for the one with TLS.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::{suite, wait};
use tokio::process::Command;

const ELECTION: &str = include_str!("../../../../../docs/election.md");
const REDIS: &str = include_str!("../../../../../docs/redis.md");

/// Takes the lock of the manual with `client`, and renews it as often as the example in Python does.
const HOLD_IN_JAVASCRIPT: &str = r#"
client.on("error", () => {});
client.set("leader", "bot-1", "PX", 10000, "NX");
setInterval(() => client.pexpire("leader", 10000), 3000);
"#;

const SOON: Duration = Duration::from_secs(30);

#[test]
#[ignore = "needs Python clients"]
fn redis_py_outlasts_silent_machine() {
    let Some(python) = suite::tool("TENURE_PYTHON") else { return };
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let mut program = block(ELECTION, "py")?.to_owned();
        for node in [1, 2, 3] {
            program = program.replace(&format!(" 7{node}69)"), &format!(" {})", cluster.sentinel(node)));
        }
        keeps_lock(cluster, Command::new(&python).args(["-c", &program, "bot-1"])).await
    });
}

#[test]
#[ignore = "needs Node.js clients"]
fn ioredis_outlasts_silent_machine() {
    let Some(modules) = suite::tool("TENURE_NODE_MODULES") else { return };
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let sentinels =
            [1, 2, 3].map(|node| format!(r#"{{ host: "127.0.0.1", port: {} }}"#, cluster.sentinel(node)));
        let client =
            block(REDIS, "js")?.replace(r#"{ host: "10.0.0.1", port: 26379 }, …"#, &sentinels.join(", "));
        ensure!(!client.contains("10.0.0."), "the example has other addresses: {client}");

        let program = format!("const Redis = require('ioredis'), client =\n{client};{HOLD_IN_JAVASCRIPT}");
        keeps_lock(cluster, Command::new("node").env("NODE_PATH", &modules).args(["-e", &program])).await
    });
}

/// Returns the first block of code in this language.
fn block<'a>(page: &'a str, language: &str) -> Result<&'a str> {
    let (_, rest) = page.split_once(&format!("```{language}\n")).context("the page has no such block")?;
    Ok(rest.split_once("```").context("the block has no end")?.0)
}

/// Freezes node 1, which leads and is the first Sentinel that the client asks.
async fn keeps_lock(mut cluster: Cluster, client: &mut Command) -> Result<()> {
    wait::until(SOON, "node 1 as the leader", async || {
        cluster.cli().json(&["leader", "transfer", "--to", "1", "--yes"]).await.map(Some)
    })
    .await?;
    let _client = client.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true).spawn()?;

    let cli = cluster.cli_at(2);
    let lock = async || cli.json(&["lease", "get", "leader"]).await;
    let before = wait::until(SOON, "the lock", async || lock().await.map(Some)).await?;
    cluster.signal(1, Signal::STOP).await?;

    // Without a renewal the remaining time only falls. The first rise can be from before the silence.
    for _ in 0..2 {
        let least = std::cell::Cell::new(0);
        wait::until(SOON, "a renewal", async || {
            let remaining_ms = lock().await?["remaining_ms"].as_u64().context("the lock has an expiry")?;
            let before_ms = least.replace(remaining_ms);
            Ok((before_ms > 0 && remaining_ms > before_ms + 1000).then_some(()))
        })
        .await?;
    }

    let after = lock().await?;
    ensure!(after["token"] == before["token"], "{before} has become {after}");
    cluster.thaw(1)
}
