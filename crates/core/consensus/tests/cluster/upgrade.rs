//! The feature level of the group: it rises when every node can read it, and not before.

use std::time::Duration;

use consensus::{AdminError, ProposeError};
use domain::{Action, FeatureLevel};
use testing::cluster::Cluster;
use tokio::time::{sleep, timeout};

const OLD: FeatureLevel = FeatureLevel::OLDEST_SERVED;
const NEWEST: FeatureLevel = FeatureLevel::NEWEST;

fn level(cluster: &Cluster, id: u64) -> FeatureLevel {
    cluster.replica(id).local().level()
}

async fn finish(cluster: &Cluster, at: u64) -> Result<FeatureLevel, AdminError> {
    cluster.replica(at).finish_upgrade("ops".into(), "a test".into()).await
}

#[tokio::test(start_paused = true)]
async fn new_group_starts_at_newest_level() {
    let cluster = Cluster::founded(3).await;
    cluster.agree().await;
    assert_eq!([1, 2, 3].map(|id| level(&cluster, id)), [NEWEST; 3]);
}

#[tokio::test(start_paused = true)]
async fn unserved_level_takes_writes_only_after_finish() {
    for old in FeatureLevel::UNRECORDED.0 + 1..OLD.0 {
        let mut cluster = Cluster::new();
        cluster.levels = (1..=3).map(|id| (id, FeatureLevel(old))).collect();
        cluster.found(3).await;
        cluster.levels.clear();
        for id in 1..=3 {
            cluster.stop(id).await;
            cluster.start(id).await;
            cluster.leader().await;
        }

        let write = async || cluster.replica(1).propose(vec![Action::FlushScripts]).await.remove(0);
        assert_eq!(write().await, Err(ProposeError::LevelTooLow { needed: OLD }));
        assert_eq!(finish(&cluster, 2).await, Ok(NEWEST));
        assert!(write().await.is_ok(), "node 1 takes writes even before it has heard of the raise");
    }
}

#[tokio::test(start_paused = true)]
async fn level_waits_for_last_upgraded_node() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 20;
    cluster.levels = (1..=3).map(|id| (id, OLD)).collect();
    cluster.found(3).await;
    for id in [1, 2] {
        cluster.stop(id).await;
        // Without an entry in `levels`, a node restarts as the newest build.
        cluster.levels.remove(&id);
        cluster.start(id).await;
        cluster.leader().await;
    }
    let refused = finish(&cluster, 1).await.expect_err("a node is old");
    assert!(
        refused.to_string().contains(&format!("node 3 (node3) runs test, which reads feature level {OLD}")),
        "{refused}"
    );

    cluster.stop(3).await;
    cluster.leader().await;
    let refused = finish(&cluster, 1).await.expect_err("a node is down");
    assert!(refused.to_string().contains("node 3 (node3) does not answer"), "{refused}");
    assert_eq!(level(&cluster, 1), OLD);

    cluster.levels.remove(&3);
    cluster.start(3).await;
    cluster.leader().await;
    write_until_snapshot(&cluster, 2).await;
    assert_eq!(finish(&cluster, 2).await, Ok(NEWEST));
    assert_eq!(finish(&cluster, 1).await, Ok(NEWEST), "a repeated raise changes nothing");

    // First from the log after an older snapshot, then from a snapshot taken after the raise.
    for snapshot in [false, true] {
        if snapshot {
            write_until_snapshot(&cluster, 2).await;
        }
        cluster.agree().await;
        cluster.kill(2).await;
        cluster.forget(2);
        cluster.start(2).await;
        cluster.leader().await;
        cluster.agree().await;
        assert_eq!([1, 2, 3].map(|id| level(&cluster, id)), [NEWEST; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn lone_node_reads_its_level_from_state_store() {
    let mut cluster = Cluster::founded(1).await;
    cluster.increment(1, "n").await;
    cluster.stop(1).await;
    cluster.start(1).await;
    assert_eq!(level(&cluster, 1), NEWEST, "before anything of the log is applied again");
}

#[tokio::test(start_paused = true)]
async fn isolated_node_does_not_raise_level() {
    let mut cluster = Cluster::new();
    cluster.levels = (1..=3).map(|id| (id, OLD)).collect();
    cluster.found(3).await;
    for id in 1..=3 {
        cluster.stop(id).await;
        cluster.levels.remove(&id);
        cluster.start(id).await;
        cluster.leader().await;
    }
    cluster.isolate(1);
    let refused = finish(&cluster, 1).await;
    assert!(matches!(refused, Err(AdminError::Refused(_))), "{refused:?}");
    cluster.heal();
    cluster.leader().await;
    assert_eq!(finish(&cluster, 1).await, Ok(NEWEST));
    let checkpointed = cluster.propose(1, Action::Checkpoint).await;
    assert!(checkpointed.made.serial.0 > 0);
    cluster.agree().await;
}

/// Writes until the node has taken another snapshot.
async fn write_until_snapshot(cluster: &Cluster, id: u64) {
    let before = cluster.replica(id).status().snapshot;
    let taken = async {
        while cluster.replica(id).status().snapshot <= before {
            cluster.increment(id, "n").await;
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(30), taken).await.expect("a snapshot is taken");
}
