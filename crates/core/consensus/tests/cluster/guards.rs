//! Changes of the group that would stop it are refused and change nothing.

use std::time::Duration;

use consensus::{AdminError, Change};
use domain::NodeId;
use testing::cluster::{Cluster, audit};
use tokio::time::{sleep, timeout};

use crate::membership::add_learner;
use crate::{follower_of, other_follower_of};

/// Longer than an election takes after a vote was given away.
const ELECTED_WITHIN: Duration = Duration::from_secs(5);

/// Returns the reason of a refusal.
async fn refused(cluster: &Cluster, at: u64, change: Change) -> String {
    match cluster.replica(at).change(change.clone(), audit()).await {
        Err(AdminError::Refused(why)) => why,
        other => panic!("{change:?}: {other:?}"),
    }
}

fn drain(node: u64) -> Change {
    Change::Drain { node: NodeId(node), undo: false }
}

fn end_drain(node: u64) -> Change {
    Change::Drain { node: NodeId(node), undo: true }
}

#[tokio::test(start_paused = true)]
async fn removal_without_majority_is_refused() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let alive = follower_of(leader);
    let dead = other_follower_of(leader);
    cluster.kill(dead).await;
    let why = refused(&cluster, leader, Change::Remove(NodeId(alive))).await;
    assert!(why.contains(&format!("node {dead} (node{dead}) would not answer")), "{why}");
    cluster.increment(leader, "n").await;

    cluster
        .replica(leader)
        .change(Change::Remove(NodeId(dead)), audit())
        .await
        .expect("the right one is removed");
    cluster.increment(leader, "n").await;
}

#[tokio::test(start_paused = true)]
async fn promotion_without_majority_is_refused() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let newcomer = add_learner(&mut cluster, leader).await;
    let dead = follower_of(leader);
    for node in [newcomer, dead] {
        cluster.kill(node).await;
    }
    let why = refused(&cluster, leader, Change::Promote(NodeId(newcomer))).await;
    assert!(why.contains(&format!("node {dead}")) && why.contains(&format!("node {newcomer}")), "{why}");
    cluster.increment(leader, "n").await;
}

#[tokio::test(start_paused = true)]
async fn last_possible_leader_is_not_drained() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let followers = [follower_of(leader), other_follower_of(leader)];
    for follower in followers {
        cluster.replica(leader).change(drain(follower), audit()).await.expect("another can lead");
    }

    for change in [drain(leader), Change::Transfer(None), Change::Transfer(Some(NodeId(followers[0])))] {
        let why = refused(&cluster, followers[0], change.clone()).await;
        assert!(why.contains(&format!("node {} (node{}) is draining", followers[0], followers[0])), "{why}");
        let written = timeout(Duration::from_millis(100), cluster.increment(followers[1], "n")).await;
        assert!(written.is_ok(), "no writes after {change:?}");
    }
    assert!(!cluster.replica(leader).is_draining());
}

#[tokio::test(start_paused = true)]
async fn drain_ends_without_a_leader() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let followers = [follower_of(leader), other_follower_of(leader)];
    for follower in followers {
        cluster.replica(leader).change(drain(follower), audit()).await.expect("another can lead");
    }

    cluster.kill(leader).await;
    sleep(ELECTED_WITHIN).await;
    cluster.replica(followers[1]).change(end_drain(followers[0]), audit()).await.expect("it needs no leader");
    assert_eq!(cluster.leader().await, followers[0]);
}

#[tokio::test(start_paused = true)]
async fn failed_hand_over_causes_new_election() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let successor = follower_of(leader);
    let replica = cluster.replica(leader).clone();
    let before = cluster.replica(leader).status().last_log;
    let transfer = Change::Transfer(Some(NodeId(successor)));
    let transferred = tokio::spawn(async move { replica.change(transfer, audit()).await });

    // The audit is recorded once the successor has agreed, so it is killed between its consent and the offer.
    // The loop yields instead of sleeping, because during a sleep the hand-over would complete.
    for turn in 0.. {
        if cluster.replica(leader).status().last_log > before {
            break;
        }
        assert!(turn < 100_000, "nothing is recorded");
        tokio::task::yield_now().await;
    }
    cluster.kill(successor).await;

    let transferred = transferred.await.expect("it ends");
    assert!(matches!(transferred, Err(AdminError::Refused(_))), "{transferred:?}");
    let written = timeout(ELECTED_WITHIN, cluster.increment(leader, "n")).await;
    assert!(written.is_ok(), "no writes after a hand-over that failed");
}

#[tokio::test(start_paused = true)]
async fn silent_voter_is_not_up() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let silent = follower_of(leader);
    let status = |node| cluster.replica(node).status();
    let until_tolerated = async |failures| {
        let tolerated = async {
            while status(leader).failure_tolerance() != Some(failures) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(ELECTED_WITHIN, tolerated).await.unwrap_or_else(|_| panic!("{:?}", status(leader)));
    };
    until_tolerated(1).await;

    cluster.isolate(silent);
    until_tolerated(0).await;
    sleep(Duration::from_secs(3)).await;
    assert!(!status(silent).connected && status(leader).connected);

    cluster.heal();
    until_tolerated(1).await;
    assert!(status(silent).connected);

    cluster.isolate(leader);
    sleep(ELECTED_WITHIN).await;
    assert!(!status(leader).connected, "it may still believe to lead, and serves nobody");
}

#[tokio::test(start_paused = true)]
async fn leader_measures_clock_differences() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let other = follower_of(leader);
    let compared = async {
        loop {
            if let Some(ahead_ms) = cluster.replica(leader).status().clocks.get(&NodeId(other)) {
                return *ahead_ms;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    let ahead_ms = timeout(Duration::from_secs(30), compared).await.expect("clocks are compared");

    // In this cluster the clock of node n is fast by n times 1,234.57 ms.
    let expected = 1_234.567_89 * (other as f64 - leader as f64);
    assert!((ahead_ms as f64 - expected).abs() < 3.0, "{ahead_ms} ms and not {expected}");
}
