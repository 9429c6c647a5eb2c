//! Time until a gateway account takes orders again after `kill -9` of the leader, if every order had a known
//! outcome.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::{figures, gateway, goal, http, suite, wait};

/// Number of kills in a whole run. A standard run applies [`suite::rounds`] twice, and makes three.
const KILLS: usize = 20;

const MEDIAN_MAX: Duration = Duration::from_secs(3);

/// Time limit far above the allowed median, so that the figures are printed before the test fails.
const TRADES_WITHIN: Duration = Duration::from_secs(60);

#[test]
fn gateway_trades_soon_after_leader_kill() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with_desk().await?;
        let token = gateway::acquire(&cluster).await?;
        let mut outages = Vec::new();

        for round in 0..suite::few_rounds(KILLS) {
            let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
            gateway::wait_settled(&cluster).await?;
            let survivors = cluster.followers().await?;
            let pid = cluster.pid(leader).await?;
            let killed = Instant::now();
            cluster.signal_pid(leader, pid, Signal::KILL)?;
            take_order(&cluster, &survivors, round, token).await?;
            outages.push(killed.elapsed());
        }

        gateway::wait_settled(&cluster).await?;
        let filled = ["order", "list", "--account", gateway::ACCOUNT, "--status", "filled"];
        let filled = cluster.cli().json(&filled).await?.as_array().map_or(0, Vec::len);
        ensure!(filled >= outages.len(), "only {filled} orders are filled after {} kills", outages.len());

        let (median, worst) = figures::median_and_worst(&outages);
        let figure = serde_json::json!({
            "kills": outages.len(), "median_ms": figures::millis(median), "worst_ms": figures::millis(worst),
            "all_ms": outages.iter().map(|outage| figures::millis(*outage)).collect::<Vec<_>>(),
        });
        figures::record("gateway_leader_killed", &figure)?;
        goal!(median < MEDIAN_MAX, "median {median:?}");
        Ok(())
    });
}

/// Submits orders, one after the other, until the log authorises one.
async fn take_order(cluster: &Cluster, nodes: &[u64], round: usize, token: u64) -> Result<()> {
    let attempts = std::cell::Cell::new(0);
    wait::until(TRADES_WITHIN, "an authorised order", || async {
        let attempt = attempts.replace(attempts.get() + 1);
        let port = cluster.http(nodes[attempt % nodes.len()]);
        // A refused order stays in the history under its key, so each attempt needs a new one.
        let order = gateway::market_order(&format!("r{round}-{attempt}"), token);
        let answer = http::post(port, "/api/v1/orders", &order).await?;
        ensure!(answer.code == 200, "{}", answer.body);
        Ok(Some(()))
    })
    .await
}
