//! All three nodes are killed at once and started again: everything acknowledged is still there, and no read
//! goes back.
//!
//! A ledger is one client's record of its writes and their replies. The clients of a round also increment one
//! shared counter.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::ledger::{self, ClientHistory};
use tests::load::{Load, Options};
use tests::resp::{Connection, Value};
use tests::{figures, suite, wait};

/// Number of kills in a whole run. A standard run applies [`suite::rounds`] twice, and makes three.
const KILLS: usize = 20;

#[test]
fn data_survives_kill_of_all_nodes() {
    suite::exclusive(async {
        let mut cluster = Cluster::start().await?;
        let mut all_ledgers: Vec<ClientHistory> = Vec::new();
        let mut outages = Vec::new();
        for round in 0..suite::few_rounds(KILLS) {
            cluster.wait_ready().await?;
            let pids = cluster.pids().await?;
            let name = format!("all{round}");
            let ports = cluster.redis_ports();
            let mut load =
                Load::start(&Options { name, clients: 12, window: 32, value_bytes: 1, goes_on: true, ports });
            load.run_until(3000, 0).await?;
            let count_before = read_counter(cluster.redis(1), round).await?;

            let killed = Instant::now();
            for (node, pid) in &pids {
                cluster.signal_pid(*node, *pid, Signal::KILL)?;
            }

            // Each node is queried from its first moment on, and must never return less than was read before
            // the kill.
            let (one, two, three) = tokio::join!(
                first_read(cluster.redis(1), round),
                first_read(cluster.redis(2), round),
                first_read(cluster.redis(3), round)
            );
            let first_counts = [one?, two?, three?];
            outages.push(killed.elapsed());
            ensure!(
                first_counts.iter().all(|read| *read >= count_before),
                "{first_counts:?} read after {count_before}"
            );

            // Reads are linearizable, so the counter must not fall from one node to the next.
            let mut latest_count = *first_counts.iter().max().context("three were read")?;
            for node in [1, 2, 3, 1, 2, 3] {
                let count = read_counter(cluster.redis(node), round).await?;
                ensure!(count >= latest_count, "node {node} read {count} after {latest_count}");
                latest_count = count;
            }

            // The load goes on after the restart. Then each client must find its acknowledged writes.
            cluster.wait_ready().await?;
            load.run_until(500, 0).await?;
            let ledgers: Vec<ClientHistory> =
                load.finish().await?.into_iter().map(|client| client.ledger).collect();
            let mut connection = Connection::open(cluster.redis(2)).await?;
            ledger::verify_together(&ledgers, &mut connection).await?;
            verify_ledgers(&cluster, &ledgers).await.with_context(|| format!("round {round}"))?;
            all_ledgers.extend(ledgers);
        }

        // A later kill must not have lost the data of an earlier round.
        verify_ledgers(&cluster, &all_ledgers).await?;
        let tokens = ledger::verify_tokens(&all_ledgers)?;

        let (median, worst) = figures::median_and_worst(&outages);
        let sum = |field: fn(&ClientHistory) -> u64| all_ledgers.iter().map(field).sum::<u64>();
        let figure = serde_json::json!({
            "kills": outages.len(), "acknowledged": sum(|ledger| ledger.acknowledged), "unknown": sum(|ledger| ledger.unknown),
            "tokens": tokens, "median_outage_ms": figures::millis(median), "worst_outage_ms": figures::millis(worst),
        });
        figures::record("all_killed", &figure)
    });
}

/// Checks that the cluster has the acknowledged writes of each client. The nodes take turns.
async fn verify_ledgers(cluster: &Cluster, ledgers: &[ClientHistory]) -> Result<()> {
    for (index, ledger) in ledgers.iter().enumerate() {
        let mut connection = Connection::open(cluster.redis(index as u64 % 3 + 1)).await?;
        ledger.verify(&mut connection).await?;
    }
    Ok(())
}

/// Returns the first value that a node reads after its restart.
async fn first_read(port: u16, round: usize) -> Result<i64> {
    wait::until(Duration::from_secs(30), "the first read after a restart", || async {
        Ok(Some(read_counter(port, round).await?))
    })
    .await
}

/// Returns the counter that the clients of a round share; 0 before the first increment.
async fn read_counter(port: u16, round: usize) -> Result<i64> {
    let mut connection = Connection::open(port).await?;
    match connection.ask(&["GET", &format!("together:all{round}")]).await? {
        Value::Null => Ok(0),
        count => count.integer(),
    }
}
