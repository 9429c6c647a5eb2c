//! A node that crashes while it installs a snapshot starts again without an operator.

use std::sync::Arc;
use std::time::Duration;

use store::{Entry, FaultyDisk, LogId, Wal, WalOptions};
use testing::cluster::Cluster;
use tokio::time::{sleep, timeout};
use wire::Payload;

use crate::{follower_of, third_node};

/// A follower that is down, while the others have purged the log that it needs, in a later term than its own.
struct Behind {
    cluster: Cluster,
    leader: u64,
    node: u64,
    /// Last entry of the follower's log.
    last: LogId,
}

async fn follower_behind_purge() -> Behind {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 20;
    cluster.retain_bytes = 1;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    cluster.agree().await;
    cluster.kill(node).await;
    let last = log_of(&cluster.disks[&node]).await.log_state().last.expect("an entry");

    let leader = elect_after(&mut cluster, last.term).await;
    for _ in 0..100 {
        cluster.increment(leader, "n").await;
    }
    let purged = async {
        while cluster.replica(leader).status().purged <= last.index {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(60), purged).await.expect("the log is purged");

    Behind { cluster, leader, node, last }
}

/// Restarts the leader until one leads in a later term.
async fn elect_after(cluster: &mut Cluster, term: u64) -> u64 {
    loop {
        let leader = cluster.leader().await;
        if cluster.replica(leader).status().term > term {
            return leader;
        }
        cluster.kill(leader).await;
        cluster.start(leader).await;
    }
}

/// Opens the log on the disk of a stopped node.
async fn log_of(disk: &FaultyDisk) -> Wal {
    let options = WalOptions { segment_bytes: 4 << 20, ..WalOptions::default() };
    let (wal, writer) = Wal::open(disk.mount(), options, Arc::new(|why| panic!("{why}"))).expect("a log");
    tokio::spawn(writer.run_async(async || ()));
    wal
}

/// Appends entries that no other node has, as an isolated leader does.
async fn append_uncommitted(disk: &FaultyDisk, term: u64, upto: u64) {
    let wal = log_of(disk).await;
    let from = wal.log_state().last.expect("an entry").index + 1;
    let payload = wire::encode_payload(&Payload::Blank);
    let entry = |index| Entry { id: LogId { term, index }, payload: payload.clone() };
    wal.append((from..=upto).map(entry).collect(), Box::new(drop)).await.expect("they follow");
    wal.close().await.expect("closed");
}

/// Copies the newest snapshot of a disk to another. The other node then looks as if it had crashed while it
/// installed the snapshot.
fn copy_snapshot(from: &FaultyDisk, to: &FaultyDisk) -> LogId {
    let parse = |name: &String| {
        let (term, index) = name.strip_prefix("snap/")?.strip_suffix(".snap")?.split_once('-')?;
        Some(LogId { term: term.parse().ok()?, index: index.parse().ok()? })
    };
    let id = from.names().iter().filter_map(parse).max().expect("a snapshot");
    let path = format!("snap/{id}.snap");
    to.overwrite(&path, &from.bytes(&path).expect("it is there"));
    id
}

#[tokio::test(start_paused = true)]
async fn node_starts_when_snapshot_contradicts_log() {
    let Behind { mut cluster, leader, node, last } = follower_behind_purge().await;
    let disk = cluster.disks[&node].clone();
    let snapshot = copy_snapshot(&cluster.disks[&leader], &disk);
    // The log is longer than the snapshot, and from an older term.
    append_uncommitted(&disk, last.term, snapshot.index + 5).await;
    cluster.start(node).await;
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn node_starts_when_snapshot_is_older_than_shorter_log() {
    let Behind { mut cluster, leader, node, last } = follower_behind_purge().await;
    let disk = cluster.disks[&node].clone();
    let snapshot = copy_snapshot(&cluster.disks[&leader], &disk);
    // The log is shorter than the snapshot, and from a newer term, in which this node led alone.
    append_uncommitted(&disk, snapshot.term + 1, last.index + 2).await;
    elect_after(&mut cluster, snapshot.term + 1).await;
    cluster.start(node).await;
    cluster.agree().await;
    let leader = cluster.leader().await;
    cluster.increment(leader, "n").await;
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn survivor_recovers_from_interrupted_snapshot() {
    let Behind { mut cluster, leader, node, .. } = follower_behind_purge().await;
    copy_snapshot(&cluster.disks[&leader], &cluster.disks[&node]);
    for id in [leader, third_node(leader, node)] {
        cluster.kill(id).await;
    }
    cluster.recover(node).await.expect("recovered");
    cluster.start(node).await;
    assert_eq!(cluster.leader().await, node);
    // A snapshot is taken every 20 entries, so the last one has most of the 100 increments.
    assert!(cluster.increment(node, "n").await > 80, "the state of the snapshot is kept");
}

/// Cuts the power at each disk operation in turn, until the installation completes before the cut.
#[tokio::test(start_paused = true)]
async fn crash_at_any_point_of_snapshot_installation_is_recovered() {
    let Behind { mut cluster, leader, node, last } = follower_behind_purge().await;
    append_uncommitted(&cluster.disks[&node], last.term, last.index + 500).await;
    let others = [leader, third_node(leader, node)];
    for id in others {
        cluster.kill(id).await;
    }

    let before = cluster.disks.clone();
    let mut interrupted = 0;
    for point in 0.. {
        // Restored disks: no leader may remember what the follower confirmed at the point before.
        for (id, disk) in &before {
            cluster.disks.insert(*id, disk.fork(point));
            cluster.forget(*id);
        }
        for id in others {
            cluster.start(id).await;
        }
        cluster.leader().await;

        // The node is isolated while it starts, so that the count of operations begins with the installation.
        cluster.isolate(node);
        cluster.start(node).await;
        let disk = cluster.disks[&node].clone();
        disk.lose_power_in(point);
        cluster.heal();

        // Entries after the snapshot are applied only once the old log has been dropped.
        let leading = cluster.replica(others[0]).clone();
        let following = cluster.replica(node).clone();
        let ended = async {
            while !disk.has_lost_power() && following.status().applied < leading.status().applied {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(Duration::from_secs(60), ended).await.expect("the snapshot and what follows");

        let has_crashed = disk.has_lost_power();
        disk.crash();
        cluster.kill(node).await;
        cluster.start(node).await;
        cluster.agree().await;
        for id in 1..=3 {
            cluster.kill(id).await;
        }
        if !has_crashed {
            break;
        }
        interrupted += 1;
    }
    assert!(interrupted > 5, "{interrupted}");
}
