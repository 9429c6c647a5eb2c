//! Time from the failure of a leader to the next acknowledged write, and to the next order at the exchange.
//!
//! The client must not be what is measured. It is connected to both followers before the failure, and keeps
//! starting new writes without waiting for earlier ones: a write that was forwarded to the dead leader may
//! hang for seconds.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tests::desk::orders::Kind;
use tests::desk::{Desk, Setup, Size};
use tests::{grpc, http, process, wait};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{sleep, sleep_until, timeout};
use tonic::transport::Channel;

use super::load::HANG;
use super::results::Results;
use super::scenario::{Metric, Operation, ROUND_TRIP_MS, Scenario};
use super::system::{Client, Cluster, Program, System};
use super::tenure::LeaseClient;
use crate::ratio::shuffle;

const ATTEMPT_INTERVAL: Duration = Duration::from_millis(2);

/// Divisor of the time since the failure that gives the interval, once that is longer. In a slow failover,
/// hundreds of pending writes would delay the election.
const ATTEMPT_INTERVAL_DIVISOR: u32 = 50;

/// Time for which the whole cluster runs before each failure.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// The same for a desk. Its last order is closed by then, and all take-overs of a minute fit into the
/// exchange's rate limit.
const DESK_SETTLE_TIME: Duration = Duration::from_secs(4);

const DESK: Size = Size { accounts: 1, symbols: 10, pairs: 10, round_trip_ms: ROUND_TRIP_MS };
const RESTING_ORDERS: usize = 100;

#[derive(Clone, Copy)]
pub(super) enum Fault {
    Kill,
    Freeze,
}

/// One desk, with the time of each kill and the milliseconds from it to the next write.
struct KilledDesk {
    system: System,
    desk: Desk,
    failovers: Vec<(SystemTime, f64)>,
}

/// Makes the leader of each system fail in each of `turns`, and measures the time to the next write.
pub(super) async fn writes(
    (scenario, fault): (&Scenario, Fault),
    programs: &[&Program],
    data: &Path,
    turns: u32,
) -> Result<Results> {
    let mut clusters = Cluster::start_all(programs, data, 1, "").await?;
    let mut results = Results::default();
    for turn in 0..turns {
        shuffle(&mut clusters);
        for (system, cluster) in &mut clusters {
            sleep(SETTLE_TIME).await;
            let (leader, _) = cluster.leader().await?;
            let followers = [cluster.connect((leader + 1) % 3)?, cluster.connect((leader + 2) % 3)?];
            let client = |channel| cluster.grpc_client(channel, 0);

            let (_, took_ms) = fail_over(cluster.pids()?[leader], fault, turn, followers, client).await?;
            results.add(
                scenario,
                *system,
                &vec![(Metric::Failover, took_ms), (Metric::FailoverWorst, took_ms)],
            );
            cluster.restart(leader).await?;
        }
    }
    Ok(results)
}

/// Kills the leader of each build's desk in each of `turns`, and measures the times to the next write and
/// order.
pub(super) async fn orders(
    scenario: &Scenario,
    programs: &[&Program],
    data: &Path,
    turns: u32,
) -> Result<Results> {
    let mut desks = Vec::new();
    for program in programs {
        desks.push(KilledDesk::start(program, data).await?);
    }

    for turn in 0..turns {
        shuffle(&mut desks);
        for desk in &mut desks {
            sleep(DESK_SETTLE_TIME).await;
            desk.kill_leader(turn).await?;
        }
    }

    let mut results = Results::default();
    for KilledDesk { system, desk, failovers } in desks {
        let audit = desk.finish().await?;
        for (killed, write_ms) in failovers {
            let order_ms = millis(audit.next_accepted(killed)?);
            let samples = vec![
                (Metric::Failover, write_ms),
                (Metric::Order, order_ms),
                (Metric::OrderDelay, order_ms - write_ms),
            ];
            results.add(scenario, system, &samples);
        }
    }
    Ok(results)
}

impl KilledDesk {
    async fn start(program: &Program, data: &Path) -> Result<Self> {
        let setup =
            Setup { program: program.path.clone(), data: Some(data.into()), ..Setup::generated(DESK) };
        let desk = Desk::start(setup).await?;
        desk.rest(RESTING_ORDERS).await?;
        Ok(Self { system: program.system, desk, failovers: Vec::new() })
    }

    /// Kills the leader, waits until the desk trades again, and starts the node anew.
    async fn kill_leader(&mut self, turn: u32) -> Result<()> {
        let Self { desk, failovers, .. } = self;
        let leader = desk.nodes.remove(desk.leader().await?);
        let [first, second] = [0, 1].map(|node| grpc::channel(desk.nodes[node].file.first_port));
        let client =
            |channel| Client::Lease(LeaseClient::new(channel, "bench".into(), "bench".into(), desk.token));

        failovers.push(fail_over(leader.pid()?, Fault::Kill, turn, [first?, second?], client).await?);
        timeout(HANG, next_order(desk)).await.context("the desk takes no order")??;
        // `end` returns the node's config file first, from which it starts again.
        desk.nodes.push(leader.end().await?.0.start().await?);
        Ok(())
    }
}

/// Makes a leader fail. Returns the time of the failure, and the milliseconds from it to the first
/// acknowledged write.
async fn fail_over(
    leader: u32,
    fault: Fault,
    turn: u32,
    followers: [Channel; 2],
    client: impl Fn(Channel) -> Client,
) -> Result<(SystemTime, f64)> {
    // A write through each follower opens its connection, so that connecting is not measured.
    for follower in &followers {
        let write = || async { client(follower.clone()).call(Operation::Write).await.map(Some) };
        wait::until(HANG, "a write before the failure", write).await?;
    }

    // Successive failures fall on all phases of a heartbeat of up to 100 ms.
    sleep(Duration::from_millis(u64::from(turn) * 37 % 100)).await;
    let failed_at = SystemTime::now();
    let failed = Instant::now();
    match fault {
        Fault::Kill => process::signal(leader, Signal::KILL)?,
        Fault::Freeze => {
            process::signal(leader, Signal::STOP)?;
            // Until then the old leader could still answer.
            while !process::is_stopped(leader)? {
                ensure!(failed.elapsed() < HANG, "the leader does not stop");
                yield_now().await;
            }
        }
    }

    // Start writes at the two followers in turn. None waits for an earlier one, which may hang at the failed
    // leader.
    let mut attempts = JoinSet::<Result<()>>::new();
    let mut due = failed;
    let mut follower = 0;
    loop {
        tokio::select! {
            biased;
            Some(ended) = attempts.join_next() => if ended?.is_ok() {
                return Ok((failed_at, millis(failed.elapsed())));
            },
            () = sleep_until(due.into()) => {
                ensure!(failed.elapsed() < HANG, "no write was acknowledged within {HANG:?}");
                due = Instant::now() + ATTEMPT_INTERVAL.max(failed.elapsed() / ATTEMPT_INTERVAL_DIVISOR);
                follower = 1 - follower;
                let mut client = client(followers[follower].clone());
                attempts.spawn_local(async move { client.call(Operation::Write).await });
            }
        }
    }
}

/// Submits orders, one at a time, until the desk takes one.
async fn next_order(desk: &Desk) -> Result<()> {
    let port = desk.nodes[0].file.http_port();
    while http::post(port, "/api/v1/orders", &desk.orders().next(Kind::Expiring)).await?.code >= 300 {
        sleep(ATTEMPT_INTERVAL).await;
    }
    Ok(())
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}
