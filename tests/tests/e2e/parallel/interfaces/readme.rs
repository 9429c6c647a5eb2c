//! Runs the examples of the README in a shell, against `tenure dev`, and compares their output with the text.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use tests::cluster::Cluster;
use tests::manual::{SHOWN_WITHIN, is_like, sections};
use tests::{suite, wait};
use tokio::process::Command;

const README: &str = include_str!("../../../../../README.md");

/// The commands that change nothing. A reader repeats them until the cluster has reacted, and so does the
/// test.
const READING: [&str; 2] = ["tenure breaker list", "tenure reconcile run"];

#[test]
#[ignore = "needs redis-cli"]
fn examples_show_real_output() {
    let Some(redis_cli) = suite::tool("TENURE_REDIS_CLI") else { return };
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let examples = Vec::from_iter(sections(README).into_iter().filter(|(_, steps)| !steps.is_empty()));
        ensure!(examples.len() == 4, "the README has {} examples", examples.len());

        for (title, steps) in examples {
            // A reader takes some seconds between two examples, in which a killed node returns.
            cluster.wait_no_problems().await?;
            let (leader, follower) = (cluster.leader().await?, cluster.followers().await?[0]);

            for step in steps {
                let command = step
                    .command
                    .replace("7179", &cluster.redis(leader).to_string())
                    .replace("7279", &cluster.redis(follower).to_string())
                    .replace("7901", &(cluster.base_port() + 901).to_string());
                let shown = step.output.join("\n");
                let run =
                    || async { expect(&cluster, Path::new(&redis_cli), &command, &shown).await.map(Some) };

                let ran = if READING.iter().any(|start| command.starts_with(start)) {
                    wait::until(SHOWN_WITHIN, "the output of the README", run).await
                } else {
                    run().await.map(drop)
                };
                ran.with_context(|| format!("{title}: {command}"))?;
            }
        }
        Ok(())
    });
}

/// Runs one command, and fails unless it succeeds and prints what the README shows.
async fn expect(cluster: &Cluster, redis_cli: &Path, command: &str, shown: &str) -> Result<()> {
    // Without a terminal, redis-cli would print its replies in another form.
    let redis_cli = format!("{} --no-raw", redis_cli.display());
    let programs = suite::binary().parent().context("the program has no directory")?.to_owned();

    let mut shell = Command::new("sh");
    shell.args(["-c", &command.replace("redis-cli", &redis_cli)]);
    shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH")?));
    shell.env("TENURE_ENDPOINTS", cluster.endpoints().join(",")).env("TENURE_CONTEXT", "none");
    let output = shell.output().await?;

    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{printed}{}", String::from_utf8_lossy(&output.stderr));
    ensure!(is_like(&printed, shown), "{printed}\ndiffers from the README:\n{shown}");
    Ok(())
}
