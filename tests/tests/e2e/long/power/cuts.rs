//! One, two or all three nodes lose their power under load: everything acknowledged is still there, and they
//! recover by themselves.
//!
//! A ledger is one client's record of its writes and their replies.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};
use tests::figures;
use tests::ledger::{self, ClientHistory};
use tests::load::{Gap, Load, Options};
use tests::resp::Connection;
use tests::rng::Rng;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::{NODES, PoweredCluster};
use super::flips;
use crate::parallel::cluster::status::digests_agree;

/// Number of requests that are acknowledged before the cut and after it.
const BEFORE: u64 = 3000;
const AFTER: u64 = 1000;

/// Longest random delay of a cut that waits for no event on the disk.
const PLAIN_MAX_MS: u64 = 300;

/// Time and interval of the search for a moment: a snapshot is being written, or a segment of the log has
/// just been removed.
const MOMENT_WITHIN: Duration = Duration::from_secs(8);
const POLL_PAUSE: Duration = Duration::from_millis(1);
const MOMENT_TO_CUT_MAX_MS: u64 = 12;

/// At most one in so many cuts may miss its moment: half of those that must be searched for.
const MISSED_ONE_IN: u64 = 5;

/// Time from an election to the cut, so that it hits the first entries of the new leader.
const ELECTED_TO_CUT_MS: [u64; 2] = [10, 300];

/// Time from the start of a process to the next cut.
const STARTED_TO_CUT_MS: [u64; 2] = [50, 500];

/// Number of cuts after which the data of a load is read for the last time: more cuts than a log is long, and
/// fewer keys than a cluster holds.
const LOADS_KEPT: usize = 50;

/// Log messages about the state of a disk. They are counted, not judged.
const DISK_MESSAGES: [&str; 5] = [
    "cut an unacknowledged write off",
    "restored the state from the state store",
    "the state store cannot be used",
    "materialised state was not confirmed",
    "this node must stop",
];

/// Moment of a cut. They take turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Moment {
    Writes,
    Snapshot,
    Purge,
    Election,
    Recovery,
}

const MOMENTS: [Moment; 5] =
    [Moment::Writes, Moment::Snapshot, Moment::Purge, Moment::Election, Moment::Recovery];

#[derive(Default)]
struct Totals {
    by_moment: BTreeMap<String, u64>,
    by_nodes: BTreeMap<usize, u64>,
    outages: Vec<Duration>,
    /// Outages with one node cut. After a cut of more, a node must be started before any write succeeds.
    outages_of_one: Vec<Duration>,
    ready_again: Vec<Duration>,
    /// Number of cuts whose moment was not seen.
    missed_moments: u64,
}

/// Cuts the power `cuts` times, then flips bits. Returns the figures of both.
pub(super) async fn cut(cuts: u64, rng: &mut Rng) -> Result<(Value, Value)> {
    let mut cluster = PoweredCluster::init().await?;
    // The ledgers of each cut's load.
    let mut kept: VecDeque<Vec<Arc<ClientHistory>>> = VecDeque::new();
    let mut cleared: Vec<Arc<ClientHistory>> = Vec::new();
    let mut totals = Totals::default();

    for (number, moment) in (0..cuts).zip(MOMENTS.into_iter().cycle()) {
        let mut nodes = NODES.to_vec();
        rng.shuffle(&mut nodes);
        nodes.truncate(1 + usize::try_from(rng.below(3))?);
        let what = format!("cut {number}: {moment:?} of nodes {nodes:?}");
        let ledgers = round(&mut cluster, number, moment, &nodes, rng, &mut totals).await.context(what)?;
        kept.push_back(ledgers);

        // The oldest load is checked once more, and its keys are deleted to make room.
        if kept.len() > LOADS_KEPT {
            let oldest = kept.pop_front().expect("more than one");
            read_back(&cluster, &oldest)
                .await
                .with_context(|| format!("{LOADS_KEPT} cuts before {number}"))?;
            let mut connection = Connection::open(cluster.redis_port(1)).await?;
            ledger::clear(oldest.iter().map(Arc::as_ref), &mut connection).await?;
            cleared.extend(oldest);
        }
    }

    let kept = kept.into_iter().flatten().collect::<Vec<_>>();
    let missed_moments = totals.missed_moments;
    ensure!(missed_moments * MISSED_ONE_IN <= cuts, "{missed_moments} of {cuts} cuts missed their moment");
    read_back(&cluster, &kept).await.context("everything, at the end")?;
    let all_ledgers = || cleared.iter().chain(&kept).map(Arc::as_ref);
    let tokens = ledger::verify_tokens(all_ledgers())?;
    let digests_at = digests_agree(&cluster.cli()).await?;

    let mut purged = Vec::new();
    for node in NODES {
        purged.push(cluster.status(node).await?.purged_index);
    }
    let mut message_counts = Map::new();
    for what in DISK_MESSAGES {
        let mut times = 0;
        for node in NODES {
            times += cluster.log(node)?.matches(what).count();
        }
        message_counts.insert(what.to_owned(), times.into());
    }

    let flips = flips::flip(&mut cluster, rng).await.context("a flipped bit")?;
    read_back(&cluster, &kept).await.context("everything, after the flips")?;

    let sum = |what: fn(&ClientHistory) -> u64| all_ledgers().map(what).sum::<u64>();
    let (outage, outage_max) = figures::median_and_worst(&totals.outages);
    let (one, one_max) = figures::median_and_worst(&totals.outages_of_one);
    let (ready, ready_max) = figures::median_and_worst(&totals.ready_again);
    let figure = json!({
        "cuts": cuts, "cuts_by_moment": totals.by_moment, "cuts_by_nodes": totals.by_nodes,
        "power_losses": cluster.lives.power_losses, "ended_by_themselves": cluster.lives.ended_alone,
        "starts": cluster.lives.restarts, "second_starts": cluster.lives.second_starts, "unsighted": totals.missed_moments,
        "acknowledged": sum(|ledger| ledger.acknowledged), "lost": 0, "unknown": sum(|ledger| ledger.unknown),
        "refused": sum(|ledger| ledger.refused), "overtaken": sum(|ledger| ledger.overtaken), "tokens": tokens,
        "outage_ms": figures::millis(outage), "outage_max_ms": figures::millis(outage_max),
        "outage_of_one_ms": figures::millis(one), "outage_of_one_max_ms": figures::millis(one_max),
        "ready_again_ms": figures::millis(ready), "ready_again_max_ms": figures::millis(ready_max),
        "digests_equal_at": digests_at, "purged_to": purged, "logs_say": message_counts,
    });
    Ok((figure, flips))
}

/// Cuts the power once under a load of its own, and checks the data.
async fn round(
    cluster: &mut PoweredCluster,
    number: u64,
    moment: Moment,
    nodes: &[u64],
    rng: &mut Rng,
    totals: &mut Totals,
) -> Result<Vec<Arc<ClientHistory>>> {
    cluster.ready().await?;
    let mut load = Load::start(&Options::full(format!("power{number}"), cluster.redis_ports()));
    load.run_until(BEFORE, 0).await?;
    totals.missed_moments += u64::from(!wait_for_moment(cluster, moment, nodes[0]).await?);
    sleep(match moment {
        Moment::Snapshot | Moment::Purge => rng.millis(0, MOMENT_TO_CUT_MAX_MS),
        _ => rng.millis(0, PLAIN_MAX_MS),
    })
    .await;

    let began = Instant::now();
    let mut gap = Gap::new(&load);
    let down = {
        let mut fault = std::pin::pin!(cut_and_recover(cluster, moment, nodes, rng));
        loop {
            tokio::select! {
                down = &mut fault => break down?,
                () = sleep(POLL_PAUSE) => gap.update(&load),
            }
        }
    };

    totals.ready_again.push(began.elapsed());
    load.run_until(AFTER, 0).await?;
    gap.update(&load);
    totals.outages.push(gap.longest);
    if down.len() == 1 {
        totals.outages_of_one.push(gap.longest);
    }
    *totals.by_moment.entry(format!("{moment:?}").to_lowercase()).or_default() += 1;
    *totals.by_nodes.entry(down.len()).or_default() += 1;

    let (ready, outage) = (began.elapsed(), gap.longest);
    eprintln!(
        "cut {number}: {moment:?}, nodes {down:?}: no acknowledged write for {outage:?}, ready after {ready:?}"
    );

    let ledgers: Vec<Arc<ClientHistory>> =
        load.finish().await?.into_iter().map(|client| Arc::new(client.ledger)).collect();
    read_back(cluster, &ledgers).await?;
    Ok(ledgers)
}

/// Waits for the event that the moment is named after. Returns whether it came.
async fn wait_for_moment(cluster: &PoweredCluster, moment: Moment, node: u64) -> Result<bool> {
    let data = cluster.data(node);
    let deadline = Instant::now() + MOMENT_WITHIN;
    let oldest = segments(&data)?.into_iter().min();
    while Instant::now() < deadline {
        let is_there = match moment {
            Moment::Snapshot => names(&data.join("snap"))?.iter().any(|name| name.ends_with(".tmp")),
            Moment::Purge => segments(&data)?.into_iter().min() != oldest,
            Moment::Writes | Moment::Election | Moment::Recovery => true,
        };
        if is_there {
            return Ok(true);
        }
        sleep(POLL_PAUSE).await;
    }
    Ok(false)
}

/// Cuts the power and waits until three nodes are ready again. Returns the nodes that were without power at
/// the same time.
async fn cut_and_recover(
    cluster: &mut PoweredCluster,
    moment: Moment,
    nodes: &[u64],
    rng: &mut Rng,
) -> Result<Vec<u64>> {
    let mut down = nodes.to_vec();
    match moment {
        Moment::Writes | Moment::Snapshot | Moment::Purge => cluster.cut(&down, rng).await?,
        Moment::Election => {
            // First the leader, then its successor in its first moments; if all three are to be cut, the last
            // node goes with the successor.
            let leader = cluster.leader().await?;
            cluster.cut(&[leader], rng).await?;
            let others: Vec<u64> = NODES.into_iter().filter(|node| *node != leader).collect();
            let elected = cluster.elected(&others).await?;
            let [from, to] = ELECTED_TO_CUT_MS;
            sleep(rng.millis(from, to)).await;
            let then = if nodes.len() == 3 { others } else { vec![elected] };
            cluster.cut(&then, rng).await?;
            down = [vec![leader], then].concat();
        }
        Moment::Recovery => {
            cluster.cut(&down, rng).await?;
            cluster.restore(&down).await?;
            for node in &down {
                cluster.launch(*node)?;
            }
            let [from, to] = STARTED_TO_CUT_MS;
            sleep(rng.millis(from, to)).await;
            for node in &down {
                // The cut must not hide that a node refused its disk.
                let refused = cluster.has_ended(*node)? && !cluster.has_panicked_in_state_store(*node)?;
                ensure!(!refused, "node {node} ended while it recovered");
            }
            cluster.cut(&down, rng).await?;
        }
    }
    cluster.restore(&down).await?;
    cluster.start(&down).await?;
    cluster.ready().await?;
    Ok(down)
}

/// Checks all ledgers. The data of clients of one node is read at another.
async fn read_back(cluster: &PoweredCluster, ledgers: &[Arc<ClientHistory>]) -> Result<()> {
    let mut by_load: BTreeMap<&str, Vec<&ClientHistory>> = BTreeMap::new();
    for ledger in ledgers {
        by_load.entry(&ledger.together).or_default().push(ledger);
    }
    let mut connection = Connection::open(cluster.redis_port(2)).await?;
    for together in by_load.into_values() {
        ledger::verify_together(together, &mut connection).await?;
    }

    let mut readers = JoinSet::new();
    for (reader, part) in ledgers.chunks(ledgers.len().div_ceil(12).max(1)).enumerate() {
        let (part, port) = (part.to_vec(), cluster.redis_port(reader as u64 % 3 + 1));
        readers.spawn(async move {
            let mut connection = Connection::open(port).await?;
            for ledger in part {
                ledger.verify(&mut connection).await.with_context(|| format!("read at {port}"))?;
            }
            Ok::<_, anyhow::Error>(())
        });
    }
    while let Some(read) = readers.join_next().await {
        read??;
    }
    Ok(())
}

/// Returns the names of the files of a node's log.
fn segments(data: &Path) -> Result<Vec<String>> {
    names(&data.join("wal"))
}

pub(super) fn names(directory: &Path) -> Result<Vec<String>> {
    let entries = std::fs::read_dir(directory)?;
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}
