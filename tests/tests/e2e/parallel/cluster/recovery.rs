//! `tenure recover`, refused and successful, and `tenure init --tokens-above`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::cli::Cli;
use tests::node::{self, NodeFile};
use tests::ports::Ports;
use tests::{suite, wait};

const SERVES_WITHIN: Duration = Duration::from_secs(20);

/// A fencing token has its serial in the lower bits, and the epoch above them.
const SERIAL_BITS: u32 = 44;

/// Runs `tenure recover` on the data of a node.
async fn recover(cli: &Cli, node: &NodeFile, is_confirmed: bool) -> Result<tests::cli::CommandResult> {
    let path = node.path();
    let path = path.to_str().context("a path of text")?;
    let mut arguments = vec!["recover", "--config", path, "--reason", "two machines are gone"];
    arguments.extend(is_confirmed.then_some("--yes"));
    cli.run_json(&arguments).await
}

/// Acquires a lease for the holder `bot` as soon as the cluster serves, and returns its token.
async fn acquire(cli: &Cli, name: &str, ttl: &str) -> Result<u64> {
    let take = ["lease", "acquire", name, "--holder", "bot", "--ttl", ttl];
    let taken = wait::until(SERVES_WITHIN, "a lease", || async {
        let ran = cli.run_json(&take).await?;
        Ok((ran.code == 0).then_some(ran))
    });
    taken.await?.json()?["token"].as_u64().context("a token")
}

#[test]
fn recovery_needs_all_others_dead() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let mut nodes = node::start_all(NodeFile::three(directory.path(), ports.base)).await?;
        let cli = Cli::of_nodes(&nodes);
        cli.json(&["init"]).await?;
        let token = acquire(&cli, "desk", "10m").await?;

        // Recovery is refused while the node itself runs, and while any other member answers.
        recover(&cli, &nodes[0].file, true).await?.expect(1, "ERROR")?;
        let first = nodes.remove(0).kill().await?;
        recover(&cli, &first, true).await?.expect(6, "NODE_ALIVE")?;
        let second = nodes.remove(0).kill().await?;
        recover(&cli, &first, true).await?.expect(6, "NODE_ALIVE")?;
        let third = nodes.remove(0).kill().await?;
        recover(&cli, &first, false).await?.expect(2, "USAGE")?;
        let recovered = recover(&cli, &first, true).await?.expect(0, "")?.json()?;
        ensure!(recovered["node"] == 1 && recovered["lost"] == serde_json::json!([2, 3]), "{recovered}");
        recover(&cli, &first, true).await?.expect(1, "ERROR")?;

        // The survivor is now a cluster of its own: in a new epoch, and with the kill switch engaged.
        let _first = first.start().await?;
        let next = acquire(&cli, "other", "10m").await?;
        ensure!(next >> SERIAL_BITS > token >> SERIAL_BITS, "token {next} after {token}");
        let renew = ["lease", "renew", "desk", "--holder", "bot", "--token", &token.to_string()];
        cli.run_json(&renew).await?.expect(6, "FENCED")?;
        let stopped = cli.json(&["kill-switch", "show"]).await?;
        ensure!(stopped.to_string().contains("two machines are gone"), "{stopped}");
        recover(&cli, &second, true).await?.expect(6, "NODE_ALIVE")?;

        // The other nodes were not lost after all.
        let _others = (second.start().await?, third.start().await?);
        wait::until(SERVES_WITHIN, "both lost nodes to report that they were replaced", || async {
            let problems = serde_json::to_string(&cli.status().await?.problems)?;
            Ok((problems.matches("its cluster was recovered without it").count() == 2).then_some(()))
        })
        .await?;
        Ok(())
    });
}

#[test]
fn new_cluster_exceeds_old_tokens() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let nodes = node::start_all(NodeFile::three(directory.path(), ports.base)).await?;
        let cli = Cli::of_nodes(&nodes);
        let greatest = 17_592_186_044_420_u64;
        cli.run_json(&["init", "--tokens-above", "9007199254740992"]).await?.expect(2, "INVALID")?;
        cli.json(&["init", "--tokens-above", &greatest.to_string()]).await?;
        let token = acquire(&cli, "desk", "10s").await?;
        ensure!(token > greatest, "{token}");
        Ok(())
    });
}
