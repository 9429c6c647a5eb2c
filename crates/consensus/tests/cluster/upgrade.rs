//! The feature level of the group: it rises when every node can read it, and not before.

use std::time::Duration;

use consensus::AdminError;
use domain::{Action, FeatureLevel};
use tokio::time::{sleep, timeout};

use crate::world::World;

const OLD: FeatureLevel = FeatureLevel::UNRECORDED;
const NEWEST: FeatureLevel = FeatureLevel::NEWEST;

fn level(world: &World, id: u64) -> FeatureLevel {
    world.replica(id).local().level()
}

async fn finish(world: &World, at: u64) -> Result<FeatureLevel, AdminError> {
    world.replica(at).finish_upgrade("ops".into(), "a test".into()).await
}

#[tokio::test(start_paused = true)]
async fn new_group_starts_at_newest_common_level() {
    for (levels, expected) in [(vec![], NEWEST), (vec![(3, OLD)], OLD)] {
        let mut world = World::new();
        world.levels = levels.into_iter().collect();
        world.found(3).await;
        world.agree().await;
        assert_eq!([1, 2, 3].map(|id| level(&world, id)), [expected; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn level_waits_for_last_upgraded_node() {
    for old in OLD.0..NEWEST.0 {
        upgrade_from(FeatureLevel(old)).await;
    }
}

async fn upgrade_from(old: FeatureLevel) {
    let mut world = World::new();
    world.snapshot_entries = 20;
    world.levels = (1..=3).map(|id| (id, old)).collect();
    world.found(3).await;
    for id in [1, 2] {
        world.stop(id).await;
        world.levels.remove(&id);
        world.start(id).await;
        world.leader().await;
    }
    let refused = finish(&world, 1).await.expect_err("a node is old");
    assert!(
        refused.to_string().contains(&format!("node 3 (node3) runs test, which reads feature level {old}")),
        "{refused}"
    );

    world.stop(3).await;
    world.leader().await;
    let refused = finish(&world, 1).await.expect_err("a node is down");
    assert!(refused.to_string().contains("node 3 (node3) does not answer"), "{refused}");
    assert_eq!(level(&world, 1), old);

    world.levels.remove(&3);
    world.start(3).await;
    world.leader().await;
    write_until_snapshot(&world, 2).await;
    assert_eq!(finish(&world, 2).await, Ok(NEWEST));
    assert_eq!(finish(&world, 1).await, Ok(NEWEST), "a repeated raise changes nothing");

    // First from the log after an older snapshot, then from a snapshot taken after the raise.
    for snapshot in [false, true] {
        if snapshot {
            write_until_snapshot(&world, 2).await;
        }
        world.agree().await;
        world.kill(2).await;
        world.forget(2);
        world.start(2).await;
        world.leader().await;
        world.agree().await;
        assert_eq!([1, 2, 3].map(|id| level(&world, id)), [NEWEST; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn lone_node_reads_its_level_from_state_store() {
    let mut world = World::founded(1).await;
    world.increment(1, "n").await;
    world.stop(1).await;
    world.start(1).await;
    assert_eq!(level(&world, 1), NEWEST, "before anything of the log is applied again");
}

#[tokio::test(start_paused = true)]
async fn isolated_node_does_not_raise_level() {
    let mut world = World::new();
    world.levels = (1..=3).map(|id| (id, OLD)).collect();
    world.found(3).await;
    for id in 1..=3 {
        world.stop(id).await;
        world.levels.remove(&id);
        world.start(id).await;
        world.leader().await;
    }
    world.isolate(1);
    let refused = finish(&world, 1).await;
    assert!(matches!(refused, Err(AdminError::Refused(_))), "{refused:?}");
    world.heal();
    world.leader().await;
    assert_eq!(finish(&world, 1).await, Ok(NEWEST));
    let checkpointed = world.propose(1, Action::Checkpoint).await;
    assert!(checkpointed.made.serial.0 > 0);
    world.agree().await;
}

/// Writes until the node has taken another snapshot.
async fn write_until_snapshot(world: &World, id: u64) {
    let before = world.replica(id).status().snapshot;
    let taken = async {
        while world.replica(id).status().snapshot <= before {
            world.increment(id, "n").await;
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(30), taken).await.expect("a snapshot is taken");
}
