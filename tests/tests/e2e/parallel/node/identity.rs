//! Data directories: a node runs only on its own, alone, and never on an empty one under a used id.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cluster::{Cluster, Options};
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::{http, suite, wait};

#[test]
fn second_node_on_directory_is_refused() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let ports = Ports::claim()?;
        let copy = link_beside(&cluster, 1, "second")?;
        let log = NodeFile::new(1, copy, ports.base + 101).refused().await?;
        ensure!(
            log.contains("node1") && log.contains("use"),
            "the error must name the directory and the reason: {log}"
        );
        cluster.wait_ready().await?;
        cluster.wait_no_problems().await.context("the first node is disturbed")
    });
}

#[test]
fn directory_of_other_node_is_refused() {
    suite::parallel(async {
        let options = Options { no_restart: true, ..Options::default() };
        let mut cluster = Cluster::start_with(options).await?;
        let pid = cluster.pid(2).await?;
        cluster.signal_pid(2, pid, Signal::KILL)?;
        wait_ended(pid).await?;
        let ports = Ports::claim()?;
        let directory = link_beside(&cluster, 2, "foreign")?;
        let log = NodeFile::new(3, directory, ports.base + 101).refused().await?;
        ensure!(log.contains("node 2") && log.contains("3"), "the error must name both ids: {log}");
        Ok(())
    });
}

#[test]
fn node_of_other_cluster_stays_out() {
    suite::parallel(async {
        let options = Options { no_restart: true, ..Options::default() };
        let mut ours = Cluster::start_with(options.clone()).await?;
        let mut theirs = Cluster::start_with(options).await?;
        ours.cli().json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;
        let leader = ours.leader().await?;
        let follower = ours.followers().await?[0];
        for cluster in [&mut ours, &mut theirs] {
            let pid = cluster.pid(follower).await?;
            cluster.signal_pid(follower, pid, Signal::KILL)?;
            wait_ended(pid).await?;
        }

        // The directory of the other cluster runs under the address and id of our member.
        let directory = link_beside(&theirs, follower, "foreign")?;
        let file = NodeFile::new(follower, directory, ours.api(follower));
        let node = file.start().await?;

        // The node must not be taken for the member: the group continues with two nodes, and the foreign
        // state stays out.
        let status = ours.cli_at(leader).status().await?;
        ensure!(status.leader == Some(leader), "{status:?}");
        let status = ours.status().await?;
        ensure!(!status.problems.is_empty(), "the foreign node is not reported as a problem: {status:?}");
        wait::until(Duration::from_secs(20), "the foreign node in the leader's diagnosis", || async {
            let diagnosis = http::get(ours.http(leader), "/api/v1/cluster").await?.body;
            Ok(diagnosis.contains("node_of_other_cluster").then_some(()))
        })
        .await?;
        let lease = ours.cli_at(leader).json(&["lease", "get", "desk"]).await?;
        ensure!(lease["holder"] == "alice", "{lease}");
        drop(node);
        Ok(())
    });
}

/// A follower returns with an empty data directory. It has forgotten its votes and the entries that it has
/// confirmed, so it must not count towards a majority.
#[test]
fn wiped_member_cannot_vote() {
    suite::parallel(async {
        let options = Options { no_restart: true, ..Options::default() };
        let mut cluster = Cluster::start_with(options).await?;
        cluster.cli().json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;
        let follower = cluster.followers().await?[0];
        let pid = cluster.pid(follower).await?;
        cluster.signal_pid(follower, pid, Signal::KILL)?;
        wait_ended(pid).await?;
        let data = cluster.data().join(format!("node{follower}"));
        std::fs::remove_dir_all(&data)?;
        let file = NodeFile::new(follower, data, cluster.api(follower));
        let log = file.log();

        // The node may refuse to run, or run outside the group. It must not vote with empty data.
        let node = file.start().await;
        let problem = wait::until(Duration::from_secs(20), "the problem in the status", || async {
            let status = cluster.status().await?;
            let name = format!("node{follower}");
            let problem = status.problems.iter().find(|problem| problem["what"].to_string().contains(&name));
            Ok(problem.cloned())
        })
        .await?;
        ensure!(problem["next"].as_str().is_some_and(|next| !next.is_empty()), "{problem}");
        let status = cluster.status().await?;
        ensure!(status.failure_tolerance == 0, "an empty member must not count as a voter: {status:?}");

        // A client that asks only this node must learn of the loss, and must not be able to initialise a
        // second cluster.
        let alone = cluster.cli_at(follower);
        wait::until(Duration::from_secs(20), "the loss in its own status", || async {
            let status = alone.run_json(&["status"]).await?.json()?;
            Ok((status["problems"][0]["code"] == "node_data_lost").then_some(()))
        })
        .await?;
        let refused = alone.run_json(&["init"]).await?.expect(6, "REFUSED")?;
        ensure!(refused.stderr.contains("its cluster is still running"), "{refused:?}");

        // With one of the two others gone there is no majority, whatever the empty node answers.
        let other =
            cluster.followers().await?.into_iter().find(|node| *node != follower).context("another")?;
        cluster.signal(other, Signal::KILL).await?;
        let refused = cluster.cli().run_json(&["lease", "get", "desk"]).await?;
        ensure!(
            refused.code == 5,
            "an empty member voted: {refused:?}; its log: {}",
            tests::node::tail(&log)
        );
        drop(node);
        Ok(())
    });
}

/// Links a node's data directory under another path, where a second node finds room for its file and log.
fn link_beside(cluster: &Cluster, node: u64, name: &str) -> Result<std::path::PathBuf> {
    let place = cluster.data().join(name);
    std::fs::create_dir(&place)?;
    let link = place.join(format!("node{node}"));
    std::os::unix::fs::symlink(cluster.data().join(format!("node{node}")), &link)?;
    Ok(link)
}

async fn wait_ended(pid: u32) -> Result<()> {
    wait::until(Duration::from_secs(5), "the end of a killed process", || async {
        Ok((!tests::process::is_alive(pid)).then_some(()))
    })
    .await
}
