//! `tenure drill failover`: moves leadership through every voter and back to the first leader.
//!
//! Invariants:
//! - Leadership moves only after every voter has passed `venue check`, and only while the cluster is healthy.
//! - A signal never interrupts a transfer: it could take effect after leadership has returned.
//! - After the first failure leadership returns to the first leader, and goes to no other node.

use std::time::{Duration, Instant};

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use serde::Serialize;
use tenure_client::Client;
use tenure_json::diagnosis::{Diagnosis, Node};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use wire::v1;

use super::health::{self, Effect};
use super::limits::{RETURN_ATTEMPTS_MAX, RETURN_PAUSE, RETURNED_WITHIN, SETTLED_WITHIN, WATCH_INTERVAL};
use super::live::{Drill, Kind};
use super::lock::{Lock, Renewals};
use super::steps::{failed, millis, spoken};
use super::venues;
use crate::args::Why;
use crate::cluster::status::diagnose;
use crate::command::check_result::Level;
use crate::command::confirmed;

#[derive(clap::Args, Debug)]
pub struct Failover {
    /// Objective: the longest time from a transfer until the new leader trades on every gateway account.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "30s")]
    max_failover_time: Duration,
    /// Let each node lead for this long before the next transfer.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "2s")]
    lead_for: Duration,
    #[command(flatten)]
    why: Why,
}

#[derive(Serialize)]
struct Figures {
    max_failover_time_ms: u64,
    /// The changes of leader that have met the objective.
    failovers: Vec<Turn>,
}

#[derive(Serialize)]
struct Turn {
    /// The new leader.
    node: u64,
    /// Time from the request for the transfer until the node traded.
    failover_ms: u64,
    /// The longest time that a renewal of the drill's lease took.
    lease_pause_ms: u64,
}

pub async fn run(client: &Client, failover: Failover, format: Format) -> Result<()> {
    let question = "Move leadership through every node? Clients pause at each change of leader.";
    let mut reason = confirmed(client, failover.why.clone(), question).await?;
    if reason.text.trim().is_empty() {
        reason.text = "failover drill".into();
    }

    let mut drill = Drill::begin(client, Kind::Failover, reason, format).await?;
    let Drill { client, cluster, reason, lock, steps, .. } = &mut drill;
    let route = route(cluster);
    // The route ends with the present leader, and needs at least two voters.
    let [_, .., first_leader] = route[..] else {
        let message = "only one voter can lead, so leadership cannot move";
        return drill.refuse(Failure::new(Exit::Refused, "UNHEALTHY", message, "tenure member list")).await;
    };

    // A voter that could not trade must be found before it leads.
    match lock.guard(venues::ask(client, cluster, &route)).await {
        Ok(answers) => venues::judge(steps, cluster, &route, answers),
        Err(failure) => return drill.refuse(failure).await,
    }
    for learner in cluster.nodes.iter().filter(|node| node.member && !node.voter) {
        let next = format!("tenure member promote {}", learner.id);
        steps.add(
            &format!("leader {}", learner.name),
            Level::Warning,
            "left out: a learner cannot lead",
            next,
        );
    }

    let verb = if cluster.verdicts.is_empty() { "serves" } else { "trades" };
    let mut turns = Vec::new();
    let may_move = steps.first_failed().is_none();
    for node in route.iter().filter(|_| may_move) {
        let name = format!("leader {}", node.name);
        let Some(turn) = steps.require(&name, lead(client, lock, node.id, reason, &failover).await) else {
            // This does not need the drill's lease, whose loss may be the failure.
            let returned =
                lock.unless_stopped(give_back(client, first_leader.id, &first_leader.name, reason)).await;
            steps.judge("return", returned);
            break;
        };
        let Turn { failover_ms, lease_pause_ms, .. } = turn;
        let message = format!("{verb} after {failover_ms} ms; the slowest renewal took {lease_pause_ms} ms");
        steps.judge(&name, Ok(message));
        turns.push(turn);
    }

    let slowest = turns.iter().map(|turn| turn.failover_ms).max().unwrap_or(0);
    let objective = failover.max_failover_time;
    let success =
        format!("{} failovers, the slowest in {slowest} ms (objective {})", turns.len(), spoken(objective));
    drill.finish(Figures { max_failover_time_ms: millis(objective), failovers: turns }, success).await
}

/// Returns the voters in the order in which they lead: the present leader last. A node that leads last takes
/// no turn.
fn route(cluster: &Diagnosis) -> Vec<&Node> {
    let mut voters = Vec::from_iter(
        cluster.nodes.iter().filter(|node| node.member && node.voter && node.leads_last != Some(true)),
    );
    voters.sort_by_key(|node| Some(node.id) == cluster.leader);
    voters
}

/// Makes a node the leader, and measures the failover while the lease is renewed.
async fn lead(
    client: &Client,
    lock: &mut Lock,
    node: u64,
    reason: &v1::Reason,
    failover: &Failover,
) -> Result<Turn, Failure> {
    let renewals = watch::Sender::new(Renewals::default());
    // Renews the drill's lease in a loop and times each renewal. It ends only if the lease is lost.
    let probe = lock.probe(client, &renewals);
    let turn = async {
        let started = Instant::now();
        transfer(client, node, reason).await?;

        // The transfer is outside the guard: if a signal interrupted it, it could take effect after
        // leadership has returned.
        let observe = async {
            let took = take_over(client, node, started, failover.max_failover_time).await?;

            // Wait for two renewals: the next one may have begun under the old leader.
            let count = renewals.borrow().count;
            drop(renewals.subscribe().wait_for(|renewed| renewed.count >= count + 2).await);
            keep_leading(client, node, failover.lead_for).await?;
            Ok(Turn { node, failover_ms: millis(took), lease_pause_ms: millis(renewals.borrow().longest) })
        };
        lock.guard(observe).await
    };
    tokio::select! {
        lost = probe => Err(lost),
        turn = turn => turn,
    }
}

pub async fn transfer(client: &Client, node: u64, reason: &v1::Reason) -> Result<(), Failure> {
    let request = v1::TransferLeaderRequest { to: Some(node), reason: Some(reason.clone()) };
    client.call(async |node| Client::cluster(node).transfer_leader(request.clone()).await).await?;
    Ok(())
}

/// Waits until the node trades, and returns the time since `started`. Does not wait beyond the objective: the
/// desk is live.
async fn take_over(
    client: &Client,
    node: u64,
    started: Instant,
    objective: Duration,
) -> Result<Duration, Failure> {
    let missed = |why: String, next: &str| {
        failed(format!("not trading within the objective of {}: {why}", spoken(objective)), next)
    };
    let waited = health::wait(client, started, objective, |cluster| health::trades(cluster, node)).await;
    waited.map_err(|failure| missed(failure.message, &failure.next))?;

    // The last poll can succeed after the objective has passed.
    let took = started.elapsed();
    if took > objective {
        return Err(missed(format!("it took {}", spoken(took)), "tenure history"));
    }
    Ok(took)
}

/// Lets the node lead for a time, then waits until the cluster is healthy enough for the next transfer.
async fn keep_leading(client: &Client, node: u64, duration: Duration) -> Result<(), Failure> {
    let watch = async {
        loop {
            // Only another leader ends it: a query can fail by itself.
            let leader = diagnose(client).await.ok().and_then(|cluster| cluster.leader);
            if let Some(other) = leader.filter(|leader| *leader != node) {
                return failed(format!("node {other} has taken leadership from it"), "tenure history");
            }
            sleep(WATCH_INTERVAL).await;
        }
    };
    // The timeout is the good case: the watch ends only with a failure.
    if let Ok(deposed) = timeout(duration, watch).await {
        return Err(deposed);
    }

    let is_healthy = |cluster: &Diagnosis| {
        health::trades(cluster, node)?;
        health::none_of(cluster, &[Effect::Cluster, Effect::Trading, Effect::UnfitNode])
    };
    health::wait(client, Instant::now(), SETTLED_WITHIN, is_healthy).await.map(drop)
}

/// Returns leadership to the first leader, and waits until it trades. A transfer to the present leader
/// changes nothing.
pub async fn give_back(client: &Client, id: u64, name: &str, reason: &v1::Reason) -> Result<String, Failure> {
    let mut attempts = 1;
    while let Err(Failure { message, .. }) = transfer(client, id, reason).await {
        if attempts == RETURN_ATTEMPTS_MAX {
            let next = format!("tenure status; tenure leader transfer --to {id}");
            return Err(failed(format!("{name} has not confirmed that it leads again: {message}"), &next));
        }
        attempts += 1;
        sleep(RETURN_PAUSE).await;
    }
    health::wait(client, Instant::now(), RETURNED_WITHIN, |cluster| health::trades(cluster, id)).await?;
    Ok(format!("{name} leads and trades again"))
}
