//! `tenure leader`, `drain` and `history`: planned changes of leadership, and their record.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tests::cluster::{Cluster, Options};
use tests::{suite, wait};

#[test]
fn leader_transfer_appears_in_history() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        let old = cluster.leader().await?;
        let shown = cli.json(&["leader", "show"]).await?;
        ensure!(shown["node"] == old, "{shown}");
        cli.run_json(&["leader", "transfer"]).await?.expect(2, "USAGE")?;

        let next = cluster.followers().await?[0];
        let to = next.to_string();
        let done = cli.json(&["leader", "transfer", "--to", &to, "--yes", "--reason", "a test"]).await?;
        let leads = cluster.leader().await?;
        ensure!(
            done["node"] == next && leads == next,
            "transfer from {old} to {next}: the command printed {done}, and {leads} leads"
        );
        let change = last_change(&cluster, next).await?;
        ensure!(change["cause"] == "transfer" && change["from"] == old && change["to"] == next, "{change}");

        let missing = cli.run_json(&["leader", "transfer", "--to", "9", "--yes"]).await?;
        missing.expect(3, "NOT_FOUND")?;
        Ok(())
    });
}

/// Both followers must detect the crash from the refused connections to the leader's port, and not from its
/// silence.
#[test]
fn followers_find_killed_leader_gone() {
    suite::parallel(async {
        // Silence would be evidence only after 1.5 s. TLS must not hide that a connection was refused.
        let set = vec!["raft.profile = \"wan\"", "raft.round_trip = \"100ms\""];
        let mut cluster =
            Cluster::start_with(Options { set, tls: true, no_restart: true, ..Options::default() }).await?;
        let old = cluster.leader().await?;
        cluster.signal(old, Signal::KILL).await?;
        let next = wait::until(Duration::from_secs(30), "the lines of a failover by evidence", || async {
            let logs = cluster.node_logs();
            let is_logged =
                logs.matches("its process is gone").count() == 2 && logs.contains("a majority suspects");
            Ok(cluster.status().await?.active.filter(|active| is_logged && *active != old))
        });
        let change = last_change(&cluster, next.await?).await?;
        ensure!(change["cause"] == "crash" && change["from"] == old, "{change}");
        Ok(())
    });
}

#[test]
fn drained_node_takes_no_leadership() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        let old = cluster.leader().await?;
        let id = old.to_string();
        cli.run_json(&["drain", &id]).await?.expect(2, "USAGE")?;
        cli.json(&["drain", &id, "--yes", "--reason", "maintenance"]).await?;
        let next = wait::until(Duration::from_secs(10), "another leader", || async {
            Ok(cluster.status().await?.leader.filter(|leader| *leader != old))
        })
        .await?;
        let change = last_change(&cluster, next).await?;
        ensure!(change["cause"] == "drain" && change["from"] == old, "{change}");

        let problems = cluster.status().await?.problems;
        ensure!(
            problems
                .iter()
                .any(|problem| problem["what"].as_str().is_some_and(|what| what.contains("draining"))),
            "{problems:?}"
        );

        // A request for a transfer does not change that.
        let asked = cli.run_json(&["leader", "transfer", "--to", &id, "--yes"]).await?;
        ensure!(asked.code != 0, "a draining node took leadership: {asked:?}");

        cli.json(&["drain", &id, "--undo"]).await?;
        wait::until(Duration::from_secs(10), "leadership back at the node", || async {
            let done = cli.run_json(&["leader", "transfer", "--to", &id, "--yes"]).await?;
            Ok((done.code == 0).then_some(()))
        })
        .await?;
        ensure!(cluster.leader().await? == old, "the node does not lead again");
        cluster.wait_ready().await?;
        cluster.wait_no_problems().await?;
        Ok(())
    });
}

/// Waits until the history shows that `to` is active, and returns that change of leadership.
async fn last_change(cluster: &Cluster, to: u64) -> Result<Value> {
    let change = wait::until(Duration::from_secs(10), "the change in the history", || async {
        let history = cluster.cli().json(&["history"]).await?;
        let last = history.as_array().and_then(|changes| changes.last()).cloned();
        Ok(last.filter(|change| change["to"] == to))
    })
    .await?;

    // The times of the phases count from one start, so they must not decrease.
    let mut before = 0;
    for key in ["detected_ms", "elected_ms", "applied_ms", "reconciled_ms", "active_ms"] {
        let offset = change[key].as_u64().with_context(|| format!("{key} is missing in {change}"))?;
        ensure!(offset >= before, "{key} is less than the previous phase: {change}");
        before = offset;
    }
    ensure!(
        change["total_ms"].is_u64() && change["at"].as_str().is_some_and(|at| at.ends_with('Z')),
        "{change}"
    );
    Ok(change)
}

#[test]
fn planned_stop_counts_as_drain() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let old = cluster.leader().await?;
        cluster.signal(old, Signal::TERM).await?;
        let next = wait::until(Duration::from_secs(10), "another leader", || async {
            Ok(cluster.status().await?.leader.filter(|leader| *leader != old))
        })
        .await?;
        let change = last_change(&cluster, next).await?;
        ensure!(change["cause"] == "drain" && change["from"] == old, "{change}");
        Ok(())
    });
}
