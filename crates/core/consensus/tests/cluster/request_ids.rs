//! A client's id is bound to its request, at every node.

use std::time::Duration;

use domain::{Action, Answer, Outcome, Refusal};
use testing::cluster::{Cluster, client_request, key};
use tokio::time::sleep;

use crate::failover::acquire;
use crate::follower_of;

const REUSED: Answer = Answer::Refused(Refusal::ReusedId);

/// The request id of all requests in these tests.
const ID: u8 = 7;

/// Asks for the lease under [`ID`]. The holder makes the request a different one.
async fn acquire_as(cluster: &Cluster, at: u64, holder: &str) -> Outcome {
    let proposed =
        cluster.replica(at).propose_as(client_request(ID, holder), acquire("desk", holder, 60_000));
    proposed.await.expect("an outcome")
}

#[tokio::test(start_paused = true)]
async fn binding_survives_snapshot_and_failover() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 20;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let late = follower_of(leader);

    // One node learns of the id only after the others have made snapshots.
    cluster.stop(late).await;
    let first = acquire_as(&cluster, leader, "a").await;
    for _ in 0..100 {
        cluster.increment(leader, "n").await;
    }
    cluster.start(late).await;
    cluster.agree().await;

    // The other nodes read it from their disks.
    for node in (1..=3).filter(|node| *node != late) {
        cluster.kill(node).await;
        cluster.start(node).await;
        cluster.leader().await;
    }
    cluster.agree().await;

    for node in 1..=3 {
        assert_eq!(acquire_as(&cluster, node, "b").await.answer, REUSED);
        let again = acquire_as(&cluster, node, "a").await;
        assert_eq!((again.repeated, again.made), (true, first.made));
    }
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn late_stop_is_logged_despite_used_id() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    acquire_as(&cluster, leader, "a").await;

    // The id is bound to the lease request now. An increment stands for the stop, because it can be counted.
    let replica = cluster.replica(leader);
    let act = Action::Increment { key: key("n"), by: 1 };
    replica.log_later(Some(client_request(ID, "stop")), act, replica.halt_trading());
    while replica.is_trading_halted() {
        sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(cluster.increment(leader, "n").await, 2, "the act has run once");
}
