//! Health by outcome: nodes that reach no leader or that pause, and the standbys that they list.

use std::time::Duration;

use consensus::limits::{COMMIT_PAUSE_MAX, LEADER_WAIT, PROGRESS_INTERVAL, STANDBY_TIMEOUT};
use consensus::{ProposeError, ReadError};
use domain::Action;
use tokio::time::{Instant, advance, sleep};

use crate::world::{World, key};

#[tokio::test(start_paused = true)]
async fn cut_off_node_refuses_at_once() {
    let world = World::founded(3).await;
    let follower = 1 + world.leader().await % 3;
    let replica = world.replica(follower);
    world.isolate(follower);
    sleep(LEADER_WAIT.max(COMMIT_PAUSE_MAX) + PROGRESS_INTERVAL).await;

    let began = Instant::now();
    let written = replica.propose(vec![Action::Increment { key: key("n"), by: 1 }]).await;
    assert_eq!(written, [Err(ProposeError::NoQuorum)]);
    assert_eq!(replica.read().await.err(), Some(ReadError::NoQuorum));
    assert_eq!(began.elapsed(), Duration::ZERO);
    assert!(replica.status().commit_pause.is_some());

    world.heal();
    sleep(LEADER_WAIT).await;
    assert_eq!(world.increment(follower, "n").await, 1);
    assert_eq!(replica.status().commit_pause, None);
}

#[tokio::test(start_paused = true)]
async fn pause_of_all_nodes_changes_nothing() {
    let world = World::founded(3).await;
    let term = world.replica(world.leader().await).status().term;

    for pause_ms in [300, 500, 1000, 2500, 10_000] {
        // Every timer of every node is overdue at once, as after a pause of their machine.
        advance(Duration::from_millis(pause_ms)).await;
        sleep(Duration::from_secs(1)).await;

        for node in 1..=3 {
            world.increment(node, "n").await;
            assert_eq!(world.replica(node).status().term, term, "after {pause_ms} ms");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn standby_is_known_at_every_node() {
    let world = World::founded(3).await;
    let listed = || [1, 2, 3].map(|node| world.replica(node).standbys().of("desk", None).len());

    world.replica(2).standbys().announce("desk", "passive");
    sleep(Duration::from_millis(100)).await;
    assert_eq!(listed(), [1, 1, 1]);

    sleep(STANDBY_TIMEOUT).await;
    assert_eq!(listed(), [0, 0, 0]);
}
