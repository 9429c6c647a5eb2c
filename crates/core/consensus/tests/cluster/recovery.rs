//! Faults from a node's past: a survivor that was recovered alone, members that were replaced, a data
//! directory that was restored from a copy.

use std::time::Duration;

use consensus::limits::DESCRIBE_WAIT;
use consensus::{AdminError, Change, Fault, ReadError, Role};
use domain::trading::Subject;
use domain::{Action, Answer, Key, NodeId, Token};
use store::FaultyDisk;
use testing::cluster::{Cluster, audit, key, member};
use tokio::time::{sleep, timeout};

use crate::{follower_of, third_node};

/// Long enough for a node to have asked the others what they know of its past.
const ASKED_WITHIN: Duration = Duration::from_secs(20);

const TTL_MS: u64 = 10_000;

fn acquire_action(holder: &str) -> Action {
    Action::Acquire { key: key("desk"), holder: holder.as_bytes().into(), ttl_ms: TTL_MS, take_over: false }
}

/// Returns the token of the present holder, and whether this attempt took the lease.
async fn acquire(cluster: &Cluster, at: u64, holder: &str) -> (bool, Token) {
    match cluster.propose(at, acquire_action(holder)).await.answer {
        Answer::Lease { granted, lease: Some(lease) } => (granted, lease.token),
        answer => panic!("{answer:?}"),
    }
}

async fn kill_all(cluster: &mut Cluster) {
    for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
        cluster.kill(id).await;
    }
}

async fn until_fault(cluster: &Cluster, id: u64, fault: Fault) {
    let seen = async {
        while cluster.replica(id).status().fault != Some(fault) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(ASKED_WITHIN, seen).await.unwrap_or_else(|_| panic!("{:?}", cluster.replica(id).status()));
}

#[tokio::test(start_paused = true)]
async fn recovered_survivor_grants_greater_tokens() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    for _ in 0..5 {
        cluster.increment(leader, "n").await;
    }
    let (_, token) = acquire(&cluster, leader, "a").await;
    cluster.agree().await;

    let before = cluster.replica(leader).cluster_id();
    kill_all(&mut cluster).await;
    let cluster_id = cluster.recover(2).await.expect("recovered");
    cluster.start(2).await;
    assert_eq!(cluster.leader().await, 2);
    assert_eq!(cluster.replica(2).cluster_id(), Some(cluster_id));
    assert_ne!(Some(cluster_id), before);
    assert_eq!(cluster.increment(2, "n").await, 6, "nothing is lost");

    // The old lease is blocked for its whole TTL, also for its holder.
    assert_eq!(acquire(&cluster, 2, "b").await, (false, token), "it is blocked");
    let renew = Action::Renew { key: key("desk"), holder: (*b"a").into(), token: Some(token), ttl_ms: None };
    let renewed = cluster.propose(2, renew).await.answer;
    assert!(matches!(renewed, Answer::Lease { granted: false, .. }), "{renewed:?}");
    sleep(Duration::from_millis(TTL_MS)).await;
    let (granted, next) = acquire(&cluster, 2, "b").await;
    assert!(granted && next.epoch() > token.epoch(), "{next} after {token}");
    assert!(cluster.replica(2).local().trading().controls().switches().kills.contains_key(&Subject::All));
    assert!(cluster.recover(2).await.is_err(), "it is alone already");
}

/// Order ids are serials.
#[tokio::test(start_paused = true)]
async fn lagging_survivor_repeats_no_serial() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let survivor = follower_of(leader);
    cluster.agree().await;

    cluster.kill(survivor).await;
    for _ in 0..50 {
        cluster.increment(leader, "n").await;
    }
    let lost = cluster.replica(leader).local().serial();

    kill_all(&mut cluster).await;
    cluster.recover(survivor).await.expect("recovered");
    cluster.start(survivor).await;
    cluster.leader().await;

    let (_, token) = acquire(&cluster, survivor, "a").await;
    assert!(token.serial() > lost, "{} after {lost}", token.serial());
}

#[tokio::test(start_paused = true)]
async fn old_members_learn_of_replacement() {
    let mut cluster = Cluster::founded(3).await;
    cluster.agree().await;
    kill_all(&mut cluster).await;
    cluster.recover(3).await.expect("recovered");
    for id in 1..=3 {
        cluster.start(id).await;
    }
    until_fault(&cluster, 1, Fault::Replaced).await;
    until_fault(&cluster, 2, Fault::Replaced).await;
    assert!(cluster.replica(1).propose(vec![acquire_action("a")]).await[0].is_err());
    assert_eq!(cluster.replica(3).status().fault, None);

    // The fault is on their disks: they find it again while the recovered node is down.
    kill_all(&mut cluster).await;
    for id in 1..=2 {
        cluster.start(id).await;
    }
    sleep(ASKED_WITHIN).await;
    for id in 1..=2 {
        assert_eq!(cluster.replica(id).status().fault, Some(Fault::Replaced));
        assert_ne!(cluster.replica(id).status().role, Role::Leader);
    }
}

#[tokio::test(start_paused = true)]
async fn two_survivors_never_grant_the_same_token() {
    let mut cluster = Cluster::founded(3).await;
    cluster.agree().await;
    kill_all(&mut cluster).await;
    let mut epochs = Vec::new();
    for id in 1..=3 {
        cluster.recover(id).await.expect("recovered");
        cluster.start(id).await;
        cluster.leader().await;
        epochs.push(acquire(&cluster, id, "a").await.1.epoch());
        cluster.kill(id).await;
    }
    epochs.sort_unstable();
    epochs.dedup();
    assert_eq!(epochs.len(), 3, "{epochs:?}");
}

#[tokio::test(start_paused = true)]
async fn interrupted_recovery_can_be_repeated() {
    for point in 0..12 {
        let mut cluster = Cluster::founded(2).await;
        cluster.increment(1, "n").await;
        cluster.agree().await;
        kill_all(&mut cluster).await;

        cluster.disks[&1].lose_power_in(point);
        let has_recovered = cluster.recover(1).await.is_ok();
        cluster.disks[&1].crash();
        if !has_recovered {
            // The recovery may be complete all the same.
            let _ = cluster.recover(1).await;
        }
        cluster.start(1).await;
        cluster.leader().await;
        assert_eq!(cluster.increment(1, "n").await, 2, "point {point}");
        assert!(acquire(&cluster, 1, "a").await.1.epoch().get() > 0, "point {point}");
    }
}

/// Returns three nodes, their leader, and a follower with a copy of its disk from 50 entries ago.
async fn cluster_with_old_disk() -> (Cluster, u64, u64, FaultyDisk) {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    cluster.agree().await;
    cluster.kill(node).await;
    let copy = cluster.disks[&node].fork(node);
    cluster.start(node).await;
    for _ in 0..50 {
        cluster.increment(leader, "n").await;
    }
    (cluster, leader, node, copy)
}

/// Waits until every node knows how long the log of `node` is now. It reports that at each checkpoint.
async fn until_log_end_is_replicated(cluster: &Cluster, leader: u64, node: u64) {
    let index = cluster.replica(leader).status().applied;
    let is_reported = || {
        let state = cluster.replica(leader).local();
        state.members().durable.get(&member(node).id).is_some_and(|durable| *durable > index)
    };
    let reported = async {
        while !is_reported() {
            cluster.increment(leader, "n").await;
            sleep(Duration::from_millis(500)).await;
        }
    };

    timeout(Duration::from_secs(60), reported).await.expect("a report");
    cluster.agree().await;
}

async fn start_from_copy(cluster: &mut Cluster, node: u64, copy: FaultyDisk) {
    cluster.disks.insert(node, copy);
    // Empties the state store, which would be ahead of the copied log.
    cluster.forget(node);
    cluster.start(node).await;
}

#[tokio::test(start_paused = true)]
async fn restored_data_directory_is_detected() {
    let (mut cluster, leader, node, copy) = cluster_with_old_disk().await;
    cluster.agree().await;
    cluster.kill(node).await;
    start_from_copy(&mut cluster, node, copy).await;
    until_fault(&cluster, node, Fault::WentBack).await;

    cluster.kill(node).await;
    cluster.start(node).await;
    assert_eq!(cluster.replica(node).status().fault, Some(Fault::WentBack), "it is noted");

    // The others go on, and do not rely on this node.
    assert_eq!(cluster.increment(leader, "n").await, 51);
}

#[tokio::test(start_paused = true)]
async fn new_leader_detects_restored_directory() {
    let (mut cluster, leader, node, copy) = cluster_with_old_disk().await;
    until_log_end_is_replicated(&cluster, leader, node).await;

    // With the leader gone, only the replicated state shows how long the log of the node was.
    cluster.kill(node).await;
    cluster.kill(leader).await;
    start_from_copy(&mut cluster, node, copy).await;
    until_fault(&cluster, node, Fault::WentBack).await;
}

#[tokio::test(start_paused = true)]
async fn restored_node_gives_no_vote() {
    let (mut cluster, leader, node, copy) = cluster_with_old_disk().await;
    until_log_end_is_replicated(&cluster, leader, node).await;
    cluster.kill(node).await;

    // The node's first check waits for the silent leader. The request for its vote arrives shortly before
    // that check ends.
    cluster.hold(node, leader);
    start_from_copy(&mut cluster, node, copy).await;
    sleep(DESCRIBE_WAIT - Duration::from_millis(50)).await;
    let term = cluster.replica(node).status().term;
    let transfer = Change::Transfer(Some(NodeId(third_node(leader, node))));
    cluster.replica(leader).change(transfer, audit()).await.expect("two nodes are a majority");

    until_fault(&cluster, node, Fault::WentBack).await;
    sleep(DESCRIBE_WAIT).await;
    assert_eq!(cluster.replica(node).status().term, term);
}

#[tokio::test(start_paused = true)]
async fn restored_node_confirms_no_read() {
    let (mut cluster, leader, node, copy) = cluster_with_old_disk().await;
    cluster.agree().await;
    cluster.kill(node).await;

    // The node's first check waits for the silent third node, and the leader has no other voter to ask.
    cluster.isolate(third_node(leader, node));
    start_from_copy(&mut cluster, node, copy).await;
    assert_eq!(cluster.replica(leader).read().await.err(), Some(ReadError::NoQuorum));
}

#[tokio::test(start_paused = true)]
async fn restarted_nodes_have_no_fault() {
    let mut cluster = Cluster::founded(3).await;
    for round in 1..=6 {
        let node = 1 + round % 3;
        cluster.kill(node).await;
        let others: Vec<u64> = cluster.nodes.keys().copied().collect();
        let leader = cluster.leader_among(&others).await;
        for _ in 0..20 {
            cluster.increment(leader, "n").await;
        }
        cluster.start(node).await;
        cluster.agree().await;
    }
    sleep(ASKED_WITHIN).await;
    for id in 1..=3 {
        assert_eq!(cluster.replica(id).status().fault, None, "node {id}");
    }
}

#[tokio::test(start_paused = true)]
async fn new_cluster_grants_greater_tokens() {
    let mut cluster = Cluster::new();
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let members: Vec<_> = (1..=3).map(member).collect();

    // A token has its epoch above the 44 bits of its serial.
    let greatest = Token::from_u64((7 << 44) + 12_345).expect("a token");
    cluster
        .replica(1)
        .init_with(&members, consensus::Beginning { tokens_above: Some(greatest), users: None })
        .await
        .expect("founded");
    let leader = cluster.leader().await;
    let (granted, token) = acquire(&cluster, leader, "a").await;
    assert!(granted && token > greatest, "{token}");

    // A repeated command is refused, and the lease stays.
    assert!(
        cluster
            .replica(1)
            .init_with(&members, consensus::Beginning { tokens_above: Some(greatest), users: None })
            .await
            .is_err()
    );
    assert!(cluster.replica(leader).local().get(&Key::new(0, *b"desk")).is_some());
}

#[tokio::test(start_paused = true)]
async fn init_refuses_token_of_last_epoch() {
    let mut cluster = Cluster::new();
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let members: Vec<_> = (1..=3).map(member).collect();

    let last_possible = Token::from_u64((1 << 53) - 1).expect("a token");
    let refused = cluster
        .replica(1)
        .init_with(&members, consensus::Beginning { tokens_above: Some(last_possible), users: None })
        .await;
    assert!(matches!(&refused, Err(AdminError::Refused(why)) if why.contains("last epoch")), "{refused:?}");
}
