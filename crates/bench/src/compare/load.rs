//! Closed-loop load generator: each client has one request in flight and sends the next one when it is answered.
//!
//! All clients run on one thread, which leaves the other cores to the nodes. The clients wait for the nodes only.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tests::process;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use super::latency::Latencies;
use super::results::Samples;
use super::scenario::{Load, Metric, Operation, Setting};
use super::system::{Client, Cluster};
use crate::cpu;

/// Time of load before a measurement.
const WARM_UP: Duration = Duration::from_secs(1);

/// Time without an answer after which a request counts as hung; it is not a latency.
pub(super) const HANG: Duration = Duration::from_secs(20);

/// Time for which a slow follower stands still, and then runs. It is far below any election timeout.
const STALL: Duration = Duration::from_millis(20);

/// Stalls after which the other follower is the slow one: a leader may prefer either.
const STALLS_PER_TURN: usize = 25;

/// Runs the clients and measures them after the warm-up. Fails if a request fails or the leader changes.
pub(super) async fn measure(cluster: &Cluster, load: Load, time: Duration) -> Result<Samples> {
    let ((leader, term), pids) = (cluster.leader().await?, cluster.pids()?);
    let clients = clients(cluster, load, leader).await?;
    let (from, latencies) = (Instant::now() + WARM_UP, Rc::new(RefCell::new(Latencies::default())));
    let mut tasks = JoinSet::new();
    for client in clients {
        tasks.spawn_local(work(client, load.operation, from, from + time, Rc::clone(&latencies)));
    }
    if load.setting == Setting::SlowFollower {
        let followers = pids.iter().copied().filter(|pid| *pid != pids[leader]).collect();
        tasks.spawn_local(slow_down(followers, from + time));
    }
    let used = || {
        let all = pids.iter().copied().map(cpu::micros).sum::<Result<f64>>()?;
        anyhow::Ok([all, cpu::micros(pids[leader])?, cpu::micros(std::process::id())?])
    };
    sleep_until(from.into()).await;
    let before = used()?;
    sleep_until((from + time).into()).await;
    let after = used()?;
    while let Some(ended) = timeout(HANG, tasks.join_next()).await.context("a request got no answer")? {
        ended??;
    }
    ensure!(cluster.leader().await? == (leader, term), "there was an election");
    let latencies = latencies.borrow();
    let count = latencies.count() as f64;
    ensure!(count > 0.0, "no request was answered within {time:?}");
    let [all, of_leader, of_clients] = [0, 1, 2].map(|part| (after[part] - before[part]) / count);
    Ok(vec![
        (Metric::PerSecond, count / time.as_secs_f64()),
        (Metric::Median, latencies.micros_at(0.5)),
        (Metric::P99, latencies.micros_at(0.99)),
        (Metric::Cpu, all),
        (Metric::LeaderCpu, of_leader),
        (Metric::ClientCpu, of_clients),
    ])
}

async fn clients(cluster: &Cluster, load: Load, leader: usize) -> Result<Vec<Client>> {
    let mut clients = Vec::new();
    if load.setting == Setting::Redis {
        for client in 0..load.clients {
            clients.push(cluster.redis_client(leader, client).await?);
        }
        return Ok(clients);
    }
    let nodes = if load.setting == Setting::Spread { vec![0, 1, 2] } else { vec![leader] };
    let channels = nodes.into_iter().cycle().take(load.connections).map(|node| cluster.connect(node));
    let channels = channels.collect::<Result<Vec<_>>>()?.into_iter().cycle();
    Ok(channels.zip(0..load.clients).map(|(channel, client)| cluster.grpc_client(channel, client)).collect())
}

/// Runs one client and records the requests that are answered between `from` and `to`.
async fn work(
    mut client: Client,
    operation: Operation,
    from: Instant,
    to: Instant,
    latencies: Rc<RefCell<Latencies>>,
) -> Result<()> {
    loop {
        let sent = Instant::now();
        client.call(operation).await?;
        let answered = Instant::now();
        if answered >= to {
            return Ok(());
        }
        if answered >= from {
            latencies.borrow_mut().record(answered - sent);
        }
    }
}

/// Stops one follower for half of the time, until `to`.
async fn slow_down(followers: Vec<u32>, to: Instant) -> Result<()> {
    for stall in (0..).take_while(|_| Instant::now() < to) {
        let frozen = process::freeze(followers[stall / STALLS_PER_TURN % followers.len()])?;
        sleep(STALL).await;
        drop(frozen);
        sleep(STALL).await;
    }
    Ok(())
}
