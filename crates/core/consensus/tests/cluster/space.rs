//! Disks that fill up: new data needs a majority of voters with free space. Renewals, releases, stops and
//! exits do not.

use std::time::Duration;

use consensus::limits::SURVEY_INTERVAL;
use consensus::{Change, ProposeError};
use domain::{Action, Answer, NodeId};
use testing::cluster::{Cluster, audit, key};
use tokio::time::{sleep, timeout};

use crate::follower_of;

const RESERVE: u64 = 1 << 20;

/// Nodes check their disks every 2 s and ask each other every 5 s.
const NOTICED_WITHIN: Duration = Duration::from_secs(20);

async fn founded() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.reserve_bytes = RESERVE;
    cluster.found(3).await;
    cluster
}

fn new_data() -> Action {
    Action::Increment { key: key("new"), by: 1 }
}

/// Leaves half of the reserve on the disk of a node.
pub async fn fill_disk(cluster: &Cluster, id: u64) {
    let space = cluster.disks[&id].mount().space().expect("memory does not fail");
    cluster.disks[&id].set_capacity(space.total - space.available + RESERVE / 2);
    until(async || cluster.replica(id).status().disk_low).await;
}

async fn until(holds: impl AsyncFn() -> bool) {
    let held = async {
        while !holds().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(NOTICED_WITHIN, held).await.expect("in time");
}

async fn rejects_new_data(cluster: &Cluster, at: u64) -> bool {
    match cluster.replica(at).propose(vec![new_data()]).await.remove(0) {
        Ok(_) => false,
        Err(ProposeError::DiskLow) => true,
        Err(error) => panic!("node {at}: {error}"),
    }
}

#[tokio::test(start_paused = true)]
async fn leader_without_space_hands_over() {
    let cluster = founded().await;
    let leader = cluster.leader().await;

    // The first follower with space is drained and would not lead.
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let drain = Change::Drain { node: NodeId(others[0]), undo: false };
    cluster.replica(leader).change(drain, audit()).await.expect("drained");
    fill_disk(&cluster, leader).await;
    until(async || cluster.leader().await == others[1]).await;

    // Each node has surveyed the disks of the others by then.
    sleep(SURVEY_INTERVAL).await;
    for id in 1..=3 {
        assert!(!rejects_new_data(&cluster, id).await, "two of three disks have space");
    }
}

#[tokio::test(start_paused = true)]
async fn new_data_needs_a_majority_with_space() {
    let cluster = founded().await;
    let leader = cluster.leader().await;
    let spacious = follower_of(leader);
    cluster.propose(leader, new_data()).await;

    for id in (1..=3).filter(|id| *id != spacious) {
        fill_disk(&cluster, id).await;
    }
    for id in 1..=3 {
        until(async || rejects_new_data(&cluster, id).await).await;
    }
    until(async || cluster.replica(spacious).local().monitor().is_disk_low()).await;

    // Existing data can be deleted through every node.
    let remove = Action::Remove { keys: vec![key("new")], holder: None };
    assert_eq!(cluster.propose(spacious, remove).await.answer, Answer::Count(1));

    // A second disk with space makes a majority again.
    cluster.disks[&leader].set_capacity(u64::MAX);
    for id in 1..=3 {
        until(async || !rejects_new_data(&cluster, id).await).await;
    }
    until(async || !cluster.replica(spacious).local().monitor().is_disk_low()).await;
}

#[tokio::test(start_paused = true)]
async fn low_disk_gives_back_log_and_older_snapshot() {
    let mut cluster = Cluster::new();
    cluster.reserve_bytes = RESERVE;
    cluster.snapshot_entries = 50;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    for _ in 0..200 {
        cluster.propose(leader, new_data()).await;
    }

    let snapshots =
        |id: u64| cluster.disks[&id].names().iter().filter(|name| name.ends_with(".snap")).count();
    let low = follower_of(leader);
    until(async || snapshots(low) == 2).await;
    assert_eq!(cluster.replica(low).status().purged, 0, "the log is kept for nodes that were away");

    fill_disk(&cluster, low).await;
    until(async || snapshots(low) == 1 && cluster.replica(low).status().purged > 0).await;
}
