//! `kill -9` of the leader under load: nothing acknowledged is lost, nothing runs twice, and writes soon
//! succeed again.
//!
//! A ledger is one client's record of its writes and their replies.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::ledger::{self, ClientHistory};
use tests::load::{Load, Options, RETURN_UNDER_LOAD};
use tests::resp::Connection;
use tests::{figures, goal, suite};
use tokio::task::JoinSet;

/// Number of kills in a whole run. A standard run applies [`suite::rounds`] twice, and makes three.
const KILLS: usize = 20;

/// Least number of requests without a reply at the moment of a kill.
const IN_FLIGHT_MIN: usize = 1000;

/// Goals for the time from the kill to the next acknowledged write.
const MEDIAN_MAX: Duration = Duration::from_millis(100);
const WORST_MAX: Duration = Duration::from_millis(400);

#[test]
fn acknowledged_writes_survive_leader_kills() {
    suite::exclusive(async {
        let mut cluster = Cluster::start().await?;
        let mut recoveries = Vec::new();
        let mut ready_again = Vec::new();
        let mut in_flight_min = usize::MAX;
        let mut all_ledgers: Vec<ClientHistory> = Vec::new();
        for round in 0..suite::few_rounds(KILLS) {
            let leader = cluster.wait_ready().await?.leader.context("a ready cluster has a leader")?;
            let pid = cluster.pid(leader).await?;
            let mut load = Load::start(&Options::full(format!("kill{round}"), cluster.redis_ports()));

            // Connections of their own measure the failover, apart from the requests that the load has
            // queued.
            let mut probes = Vec::new();
            for node in cluster.followers().await? {
                probes.push(Connection::open(cluster.redis(node)).await?);
            }

            in_flight_min = in_flight_min.min(load.run_until(5000, IN_FLIGHT_MIN).await?);
            let killed = Instant::now();
            cluster.signal_pid(leader, pid, Signal::KILL)?;
            recoveries.push(next_acknowledged(probes, round, killed).await?);

            load.run_until(1000, 0).await?;
            if round.is_multiple_of(RETURN_UNDER_LOAD) {
                cluster.wait_ready().await?;
                ready_again.push(killed.elapsed());
            }

            let ledgers: Vec<ClientHistory> =
                load.finish().await?.into_iter().map(|client| client.ledger).collect();
            cluster.wait_ready().await?;
            verify_round(&cluster, &ledgers).await.with_context(|| format!("round {round}"))?;
            all_ledgers.extend(ledgers);
        }

        // A later kill must not have lost the data of an earlier round.
        verify_ledgers(&cluster, &all_ledgers).await?;
        let tokens = ledger::verify_tokens(&all_ledgers)?;

        let (median, worst) = figures::median_and_worst(&recoveries);
        let sum = |field: fn(&ClientHistory) -> u64| all_ledgers.iter().map(field).sum::<u64>();
        let figure = serde_json::json!({
            "kills": recoveries.len(), "median_ms": figures::millis(median), "worst_ms": figures::millis(worst),
            "ready_again_worst_ms": figures::millis(figures::median_and_worst(&ready_again).1),
            "in_flight_min": in_flight_min, "acknowledged": sum(|ledger| ledger.acknowledged), "unknown": sum(|ledger| ledger.unknown),
            "refused": sum(|ledger| ledger.refused), "overtaken": sum(|ledger| ledger.overtaken), "tokens": tokens,
            "all_ms": recoveries.iter().map(|recovery| figures::millis(*recovery)).collect::<Vec<_>>(),
        });
        figures::record("leader_killed", &figure)?;
        goal!(median < MEDIAN_MAX, "median {median:?}");
        goal!(worst < WORST_MAX, "worst {worst:?}");
        Ok(())
    });
}

/// Returns the time from the kill to the first acknowledged write that was sent after it, at any node that
/// lives.
async fn next_acknowledged(probes: Vec<Connection>, round: usize, killed: Instant) -> Result<Duration> {
    let mut writes = JoinSet::new();
    for (index, mut probe) in probes.into_iter().enumerate() {
        writes.spawn(async move {
            let key = format!("probe:{round}:{index}");
            // A node may answer that it certainly did nothing; then the request is sent again, as any client
            // would do.
            while probe.call(&["SET", &key, "1"]).await?.error().is_some() {}
            anyhow::Ok(killed.elapsed())
        });
    }
    writes.join_next().await.context("no node was probed")??
}

/// Checks the counter that the clients of one round share, and the writes of each client.
async fn verify_round(cluster: &Cluster, ledgers: &[ClientHistory]) -> Result<()> {
    let mut connection = Connection::open(cluster.redis(1)).await?;
    ledger::verify_together(ledgers, &mut connection).await?;
    verify_ledgers(cluster, ledgers).await
}

/// Checks that the cluster has the acknowledged writes of each client. The nodes take turns.
async fn verify_ledgers(cluster: &Cluster, ledgers: &[ClientHistory]) -> Result<()> {
    for (index, ledger) in ledgers.iter().enumerate() {
        let node = index as u64 % 3 + 1;
        let mut connection = Connection::open(cluster.redis(node)).await?;
        ledger.verify(&mut connection).await.with_context(|| format!("read at node {node}"))?;
    }
    Ok(())
}
