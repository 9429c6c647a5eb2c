//! A process that waits for a lease is visible, and its absence is a problem where the desk demands one.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use tests::cluster::Cluster;
use tests::{gateway, http, process, suite, wait};
use tokio::process::Command;

const WITHIN: Duration = Duration::from_secs(20);

#[test]
fn dead_standby_becomes_a_problem() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let (cli, file) = (cluster.cli(), cluster.data().join("demanding.toml"));
        gateway::acquire(&cluster).await?;

        let desk = cli.run(&["desk", "show"]).await?.stdout;
        std::fs::write(
            &file,
            desk.replace("[strategies.manual]\n", "[strategies.manual]\nstandbys_min = 1\n"),
        )?;
        cli.json(&["desk", "apply", &file.to_string_lossy(), "--reason", "a test", "--yes"]).await?;
        wait_for_problem(&cluster).await?;

        let mut exec = Command::new(suite::binary());
        exec.args(["lease", "exec", "manual", "--holder", "passive", "--", "true"]).stderr(Stdio::null());
        let mut standby =
            exec.env("TENURE_ENDPOINTS", cluster.endpoints().join(",")).kill_on_drop(true).spawn()?;
        cluster.wait_no_problems().await?;
        for node in 1..=3 {
            wait::until(WITHIN, "the standby at every node", || async {
                let lease = cluster.cli_at(node).json(&["lease", "get", "manual"]).await?;
                ensure!(lease["standbys"] == json!([{"holder": "passive"}]), "{lease}");
                Ok(Some(()))
            })
            .await?;
        }
        let metrics = http::get(cluster.http(1), "/metrics").await?.body;
        ensure!(http::metric(&metrics, "tenure_strategy_standbys{strategy=\"manual\"}")? == 1);

        standby.kill().await?;
        wait_for_problem(&cluster).await
    });
}

async fn wait_for_problem(cluster: &Cluster) -> Result<()> {
    wait::until(WITHIN, "the problem standbys_missing", || async {
        Ok(cluster
            .status()
            .await?
            .problems
            .iter()
            .any(|problem| problem["code"] == "standbys_missing")
            .then_some(()))
    })
    .await
}

/// A standby waits for a held lease while both followers are frozen. It must keep waiting through the
/// refusals, and get the lease after its release.
#[test]
fn standby_outlasts_a_lost_quorum() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let (cli, pids) = (cluster.cli(), cluster.pids().await?);
        let token = gateway::acquire(&cluster).await?.to_string();

        let acquire = ["lease", "acquire", "manual", "--holder", "passive", "--ttl", "10s", "--wait", "35s"];
        let (leader, followers) = (cluster.leader().await?, cluster.followers().await?);
        let at_leader = cluster.cli_at(leader);
        let outage = async {
            wait::until(WITHIN, "the standby", || async {
                Ok(cli.json(&["lease", "get", "manual"]).await?["standbys"].get(0).map(drop))
            })
            .await?;

            let frozen = [process::freeze(pids[&followers[0]])?, process::freeze(pids[&followers[1]])?];
            wait::until(WITHIN, "a node that knows that it takes no orders", || async {
                let metrics = http::get(cluster.http(leader), "/metrics").await?.body;
                Ok((http::metric(&metrics, "tenure_account_trading{account=\"main\"}")? == 0).then_some(()))
            })
            .await?;
            // The standby asks every 2 s, so it meets the outage while this waits for its own refusal.
            at_leader
                .run_json(&["lease", "acquire", "other", "--holder", "h", "--ttl", "1s", "--wait", "3s"])
                .await?
                .expect(5, "NO_QUORUM")?;
            drop(frozen);

            cluster.wait_ready().await?;
            cli.json(&["lease", "release", "manual", "--holder", "test", "--token", &token]).await
        };

        let (lease, _) = tokio::try_join!(at_leader.json(&acquire), outage)?;
        ensure!(lease["holder"] == "passive", "{lease}");
        Ok(())
    });
}

/// An acquisition with `--wait` reaches a leader whose followers are frozen. It must keep trying after the
/// unknown outcome, while one without `--wait` gives up.
#[test]
fn waiting_acquire_outlasts_an_unknown_outcome() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let (leader, followers) = (cluster.leader().await?, cluster.followers().await?);
        let (at_leader, pids) = (cluster.cli_at(leader), cluster.pids().await?);

        // The leader proposes both requests before it misses its followers.
        let frozen = [process::freeze(pids[&followers[0]])?, process::freeze(pids[&followers[1]])?];
        let waiting = ["lease", "acquire", "manual", "--holder", "passive", "--ttl", "1s", "--wait", "90s"];
        let outage = async {
            for _ in 0..2 {
                let impatient = ["lease", "acquire", "other", "--holder", "h", "--ttl", "1s"];
                let result = at_leader.run_json(&impatient).await?;
                ensure!(matches!(result.code, 5 | 7), "{result:?}");
            }
            drop(frozen);
            Ok(())
        };

        let (lease, ()) = tokio::try_join!(at_leader.json(&waiting), outage)?;
        ensure!(lease["holder"] == "passive", "{lease}");
        Ok(())
    });
}
