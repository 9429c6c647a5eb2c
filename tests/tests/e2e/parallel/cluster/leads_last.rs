//! A node with `raft.leads_last`.

use std::time::Duration;

use anyhow::{Result, ensure};
use tests::cli::Cli;
use tests::node::{self, NodeFile};
use tests::ports::Ports;
use tests::{suite, wait};

const SETTLED_WITHIN: Duration = Duration::from_secs(40);

async fn until_active(cli: &Cli, wanted: &[u64]) -> Result<u64> {
    wait::until(SETTLED_WITHIN, "the leader", async || {
        Ok(cli.status().await?.active.filter(|active| wanted.contains(active)))
    })
    .await
}

/// Node 1 leads first, because it initialises the cluster.
#[test]
fn node_leads_only_while_no_other_can() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let mut files = NodeFile::three(directory.path(), ports.base);
        files[0].settings += "[raft]\nleads_last = true\n";
        let mut nodes = node::start_all(files).await?;
        let cli = Cli::of_nodes(&nodes);
        cli.json(&["init"]).await?;

        let leader = until_active(&cli, &[2, 3]).await?;
        let refused =
            cli.run_json(&["leader", "transfer", "--to", "1", "--yes"]).await?.expect(6, "REFUSED")?;
        ensure!(refused.stderr.contains("is set to lead last"), "{refused:?}");
        wait::until(SETTLED_WITHIN, "no problem", async || {
            Ok(cli.status().await?.problems.is_empty().then_some(()))
        })
        .await?;

        // The follower is drained, and the leader dies.
        let follower = 5 - leader;
        let at_follower = Cli::of_nodes(nodes.iter().filter(|node| node.file.id == follower));
        cli.json(&["drain", &follower.to_string(), "--yes"]).await?;
        nodes.remove(usize::try_from(leader)? - 1).kill().await?;
        until_active(&at_follower, &[1]).await?;

        at_follower.json(&["drain", &follower.to_string(), "--undo", "--yes"]).await?;
        until_active(&at_follower, &[follower]).await.map(drop)
    });
}
