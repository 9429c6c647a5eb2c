//! `tenure status` answers within two seconds, whichever nodes live.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cli::Cli;
use tests::cluster::{Cluster, Options};
use tests::{figures, goal, grpc, suite, wait};
use wire::v1;

const LIMIT: Duration = Duration::from_secs(2);

#[test]
fn status_answers_within_two_seconds() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with(Options { no_restart: true, ..Options::default() }).await?;
        let all = cluster.cli().run_json(&["status"]).await?.expect(0, "")?;
        let value = all.json()?;
        for key in [
            "cluster_id",
            "term",
            "leader",
            "active",
            "quorum",
            "level",
            "failure_tolerance",
            "problems",
            "nodes",
        ] {
            ensure!(!value[key].is_null(), "{key} is missing in {value}");
        }
        for key in [
            "id",
            "name",
            "role",
            "reachable",
            "api",
            "peer",
            "redis",
            "sentinel",
            "http",
            "last_log",
            "committed",
        ] {
            ensure!(!value["nodes"][0][key].is_null(), "nodes[].{key} is missing in {value}");
        }
        for key in ["applied", "lag", "version", "pid"] {
            ensure!(!value["nodes"][0][key].is_null(), "nodes[].{key} is missing in {value}");
        }
        ensure!(value["problems"] == serde_json::json!([]) && value["failure_tolerance"] == 1, "{value}");

        // A frozen node is the hardest to distinguish from a dead one: it accepts connections and answers
        // nothing.
        let follower = cluster.followers().await?[0];
        cluster.signal(follower, Signal::STOP).await?;
        let frozen = cluster.cli().run_json(&["status"]).await?.expect(0, "")?;
        goal!(frozen.took < LIMIT, "{:?} with a frozen node", frozen.took);
        let status = cluster.status().await?;
        ensure!(status.quorum && status.failure_tolerance == 0 && !status.problems.is_empty(), "{status:?}");
        for problem in &status.problems {
            for key in ["severity", "what", "since", "next"] {
                ensure!(problem.get(key).is_some(), "a problem lacks {key}: {problem}");
            }
        }
        cluster.thaw(follower)?;

        // After a kill of the majority the output is still complete, with exit code 5.
        for node in cluster.followers().await? {
            cluster.signal(node, Signal::KILL).await?;
        }
        let alone = cluster.cli().run_json(&["status"]).await?;
        goal!(alone.took < LIMIT, "{:?} without a quorum", alone.took);
        let alone = alone.expect(5, "NO_QUORUM")?;
        let value = alone.json()?;
        ensure!(
            value["leader"].is_null() && value["active"].is_null() && value["quorum"] == false,
            "{value}"
        );
        ensure!(value["nodes"].as_array().is_some_and(|nodes| nodes.len() == 3), "{value}");
        let table = cluster.cli().run(&["status"]).await?;
        ensure!(
            table.code == 5 && table.stdout.contains("node1") && table.stdout.contains("critical"),
            "{table:?}"
        );

        // After a kill of all nodes.
        let last =
            cluster.status().await?.nodes.into_iter().find(|node| node.reachable).context("no node lives")?;
        cluster.signal_pid(last.id, last.pid.context("the status has no pid")?, Signal::KILL)?;
        let none = cluster.cli().run_json(&["status"]).await?;
        ensure!(none.code == 5, "{none:?}");
        goal!(none.took < LIMIT, "{:?} without nodes", none.took);

        figures::record(
            "status",
            &serde_json::json!({
                "frozen_ms": figures::millis(frozen.took), "no_quorum_ms": figures::millis(alone.took),
                "none_ms": figures::millis(none.took),
            }),
        )
    });
}

/// Exit code 5 means that the request was not executed, and 7 that its outcome is unknown.
#[test]
fn lease_commands_fail_without_quorum() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with(Options { no_restart: true, ..Options::default() }).await?;
        let followers = cluster.followers().await?;
        let leader = cluster.leader().await?;
        for node in followers {
            cluster.signal(node, Signal::KILL).await?;
        }
        let cli = cluster.cli_at(leader);
        // The old leader may still accept a write, whose outcome is then unknown and no failure. Once it
        // knows that it has no quorum, the write was certainly not executed.
        let acquire = ["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10s"];
        let first = cli.run_json(&acquire).await?;
        ensure!(first.code == 5 || first.code == 7, "{first:?}");
        let second = cli.run_json(&acquire).await?;
        second.expect(5, "NO_QUORUM")?;
        cli.run_json(&["lease", "get", "desk"]).await?.expect(5, "NO_QUORUM")?;
        Ok(())
    });
}

/// Each node answers a write and a read. The headers must name the cluster and that node, and their serials
/// must never fall.
#[test]
fn every_node_answers_with_its_header() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let status = cluster.status().await?;
        let mut last = 0;
        for node in [1, 2, 3] {
            let mut leases = grpc::leases(cluster.api(node))?;
            let reply =
                leases.acquire(grpc::acquire(&format!("desk-{node}"), "alice", 60_000)).await?.into_inner();
            let header = reply.header.clone().context("a header")?;
            ensure!(
                Some(&header.cluster_id) == status.cluster_id.as_ref() && header.node == node,
                "{header:?}"
            );
            ensure!(header.term >= 1 && header.log_index >= 1 && header.serial > last, "{header:?}");
            last = header.serial;
            let read = leases.get(v1::GetRequest { name: format!("desk-{node}") }).await?.into_inner();
            let read = read.header.context("a header")?;
            ensure!(read.serial >= last && read.log_index >= header.log_index, "{read:?} after {header:?}");
        }
        Ok(())
    });
}

#[test]
fn digests_of_three_nodes_agree() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        cluster.cli().json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "60s"]).await?;
        digests_agree(&cluster.cli()).await.map(drop)
    });
}

/// Waits for a checkpoint that all three nodes have reported. Fails if their digests differ; otherwise
/// returns its index.
pub(crate) async fn digests_agree(cli: &Cli) -> Result<u64> {
    wait::until(Duration::from_secs(40), "a checkpoint at the same index on three nodes", || async {
        let nodes = cli.status().await?.nodes;
        let indices: Vec<_> = nodes.iter().map(|node| node.digest_index).collect();
        let Some(Some(index)) = indices.first().copied() else { return Ok(None) };
        if indices.iter().any(|other| *other != Some(index)) {
            return Ok(None);
        }
        let digest = nodes[0].digest.clone().context("a digest")?;
        // An error would be retried, but a difference is final.
        assert!(nodes.iter().all(|node| node.digest.as_ref() == Some(&digest)), "digests differ: {nodes:?}");
        Ok(Some(index))
    })
    .await
}
