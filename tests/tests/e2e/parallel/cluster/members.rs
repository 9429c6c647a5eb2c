//! `tenure member`: a fourth node joins, votes and leaves.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tests::cluster::{Cluster, Options};
use tests::node::NodeFile;
use tests::{grpc, suite, wait};
use tokio::time::timeout;
use wire::v1;

#[test]
fn fourth_node_joins_votes_and_leaves() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        let before = cli.json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;

        let mut file = NodeFile::new(0, cluster.data().join("node4"), cluster.base_port() + 401);
        let (peer, api) = (file.peer(), file.api());
        let added =
            cli.json(&["member", "add", "--peer", &peer, "--api", &api, "--reason", "a test"]).await?;
        file.id = added["node"].as_u64().context("the new id")?;
        ensure!(file.id > 3, "the id was used before: {added}");
        let id = file.id.to_string();
        let learner = member(&cluster, file.id).await?.context("the new member is not listed")?;
        ensure!(learner["voter"] == false && learner["peer"] == *peer, "{learner}");

        let node = file.start().await?;
        wait::until(Duration::from_secs(20), "the promotion of a learner that has caught up", || async {
            let ran = cli.run_json(&["member", "promote", &id]).await?;
            ensure!(ran.code == 0, "{ran:?}");
            Ok(Some(()))
        })
        .await?;
        let voter = member(&cluster, node.file.id).await?.context("the node is no member")?;
        ensure!(voter["voter"] == true, "{voter}");

        // It was added without its other addresses. The problem names the command that adds them.
        let next = wait::until(Duration::from_secs(20), "the problem of the addresses", || async {
            let problems = cli.status().await?.problems;
            let problem = problems.iter().find(|problem| problem["code"] == "member_address_differs");
            Ok(problem.and_then(|problem| problem["next"].as_str()).map(str::to_owned))
        })
        .await?;
        cli.json(&Vec::from_iter(next.split(' ').skip(1))).await?;
        cluster.wait_no_problems().await?;
        let corrected = member(&cluster, node.file.id).await?.context("the node is no member")?;
        ensure!(corrected["redis"] == format!("127.0.0.1:{}", node.file.redis_port()), "{corrected}");

        cli.json(&["member", "update", &id, "--name", "fourth"]).await?;
        let renamed = member(&cluster, node.file.id).await?.context("the node is no member")?;
        ensure!(renamed["name"] == "fourth" && renamed["peer"] == *peer, "{renamed}");
        cli.run_json(&["member", "update", &id, "--peer", "127.0.0.1:1"]).await?.expect(6, "REFUSED")?;

        // The new node has the data that was written before it joined.
        let new_node = tests::cli::Cli::new(std::slice::from_ref(&api));
        let lease = new_node.json(&["lease", "get", "desk"]).await?;
        ensure!(lease["token"] == before["token"], "{lease} at the new node");

        cli.run_json(&["member", "remove", &id]).await?.expect(2, "USAGE")?;
        cli.json(&["member", "remove", &id, "--yes"]).await?;
        ensure!(member(&cluster, node.file.id).await?.is_none(), "the removed node is still a member");
        cli.run_json(&["member", "remove", "99", "--yes"]).await?.expect(3, "NOT_FOUND")?;

        // A new member at the same addresses gets a new id.
        drop(node);
        cluster.wait_ready().await?;
        let again = cli.json(&["member", "add", "--peer", &peer, "--api", &api]).await?;
        ensure!(again["node"].as_u64().is_some_and(|again| again.to_string() != id), "{again} after {id}");
        Ok(())
    });
}

#[test]
fn two_voters_warn_until_accepted() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with(Options { no_restart: true, ..Options::default() }).await?;
        let (cli, follower) = (cluster.cli(), cluster.followers().await?[0]);
        cluster.signal(follower, Signal::KILL).await?;
        cli.json(&["member", "remove", &follower.to_string(), "--yes"]).await?;

        wait::until(Duration::from_secs(20), "the warning", || async {
            let problems = cli.status().await?.problems;
            Ok(problems.iter().any(|problem| problem["code"] == "too_few_voters").then_some(()))
        })
        .await?;

        cli.run_json(&["member", "accept-fewer", "--reason", " "]).await?.expect(2, "INVALID")?;
        let accepted = cli.json(&["member", "accept-fewer", "--reason", "one machine is away"]).await?;
        ensure!(accepted["voters"] == 2 && accepted["changed"] == true, "{accepted}");
        cluster.wait_no_problems().await
    });
}

/// Returns the row of `member list` with this id.
async fn member(cluster: &Cluster, id: u64) -> Result<Option<Value>> {
    let list = cluster.cli().json(&["member", "list"]).await?;
    let members = list.as_array().context("an array")?;
    Ok(members.iter().find(|member| member["id"] == id).cloned())
}

/// The leader is removed while it is the first endpoint of the command line and has two open watches.
/// Commands must go on to the other nodes, and the watches must end with an error.
#[test]
fn removed_leader_as_first_endpoint_works() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let leader = cluster.wait_ready().await?.leader.context("a leader")?;
        let mut endpoints = cluster.endpoints();
        endpoints.swap(0, usize::try_from(leader)? - 1);
        let cli = tests::cli::Cli::new(&endpoints);
        cli.json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;

        let request = v1::WatchRequest { name: "desk".into(), ..Default::default() };
        let mut lease = grpc::leases(cluster.api(leader))?.watch(request).await?.into_inner();
        let mut orders =
            grpc::orders(cluster.api(leader))?.watch(v1::WatchOrdersRequest::default()).await?.into_inner();
        lease.message().await?;

        cli.json(&["member", "remove", &leader.to_string(), "--yes"]).await?;
        ensure!(cli.json(&["lease", "get", "desk"]).await?["holder"] == "alice");
        cli.json(&["lease", "acquire", "other", "--holder", "bob", "--ttl", "10m"]).await?;
        let ends =
            timeout(Duration::from_secs(30), async { (lease.message().await, orders.message().await) });
        let ends = ends.await.context("a watch at the removed node stays silent")?;
        ensure!(ends.0.is_err() && ends.1.is_err(), "{ends:?}");
        Ok(())
    });
}
