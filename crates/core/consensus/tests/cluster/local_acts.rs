//! Commands that stop trading at one node: no order gets past them, whenever it entered, and a client that
//! goes away does not undo them.

use std::time::Duration;

use consensus::{Change, ProposeError};
use domain::{Action, NodeId, Token};
use testing::cluster::{Cluster, audit, key};
use tokio::time::{sleep, timeout};

use crate::follower_of;
use crate::orders::{acquire, configure, draft, submission};

/// Long enough for the other nodes to elect a leader.
const ELECTED_WITHIN: Duration = Duration::from_secs(2);

fn order(number: u32, token: Token) -> Action {
    Action::Order(Box::new(submission("direct", number, token)))
}

fn batch(number: u32, token: Token) -> Action {
    Action::Transaction { guards: Vec::new(), actions: vec![order(number, token)] }
}

/// Returns a cluster with a desk, its leader, and the token of the lease for orders.
async fn trading() -> (Cluster, u64, Token) {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    configure(&cluster, leader, draft(0)).await;
    let token = acquire(&cluster, leader).await;
    cluster.agree().await;
    (cluster, leader, token)
}

fn orders_at(cluster: &Cluster, node: u64) -> usize {
    cluster.replica(node).local().orders().len()
}

#[tokio::test(start_paused = true)]
async fn stopped_node_refuses_orders_and_batches() {
    let (cluster, leader, token) = trading().await;
    let follower = follower_of(leader);
    for node in [leader, follower] {
        let stop = cluster.replica(node).halt_trading();
        for action in [order(1, token), batch(2, token)] {
            let refused = cluster.replica(node).propose(vec![action]).await;
            assert_eq!(refused, [Err(ProposeError::NoQuorum)]);
        }
        cluster.increment(node, "n").await;
        drop(stop);
    }
    assert_eq!(orders_at(&cluster, leader), 0);
}

#[tokio::test(start_paused = true)]
async fn pending_order_is_refused_after_stop() {
    let (cluster, leader, token) = trading().await;
    let follower = follower_of(leader);

    // The follower sends both commands to a leader that hears nothing.
    cluster.isolate(leader);
    let replica = cluster.replica(follower).clone();
    let increment = Action::Increment { key: key("n"), by: 1 };
    let pending = tokio::spawn(async move {
        tokio::join!(replica.propose(vec![batch(1, token)]), replica.propose(vec![increment]))
    });
    sleep(Duration::from_millis(10)).await;

    // The stop comes before the election, after which the follower would send both again.
    let _stop = cluster.replica(follower).halt_trading();
    let (order, other) = timeout(ELECTED_WITHIN, pending).await.expect("a new leader").expect("it ends");
    assert_eq!(order, [Err(ProposeError::Unknown)], "the first leader may have executed it");
    assert!(other[0].is_ok(), "{other:?}");
    assert_eq!(orders_at(&cluster, follower), 0);
}

#[tokio::test(start_paused = true)]
async fn stopped_leader_takes_no_forwarded_order() {
    let (cluster, leader, token) = trading().await;
    let _stop = cluster.replica(leader).halt_trading();
    let refused = cluster.replica(follower_of(leader)).propose(vec![batch(1, token)]).await;
    assert_eq!(refused, [Err(ProposeError::NoQuorum)]);
    assert_eq!(orders_at(&cluster, leader), 0);
}

#[tokio::test(start_paused = true)]
async fn drain_stops_trading_without_its_client() {
    for is_leader in [true, false] {
        let (cluster, leader, _) = trading().await;
        let node = if is_leader { leader } else { follower_of(leader) };
        cluster.isolate(node);
        let drain = Change::Drain { node: NodeId(node), undo: false };
        let replica = cluster.replica(node);

        // The client gives up after trading has stopped (`ACT_WAIT`), and before the drain fails
        // (`LEADER_WAIT`).
        let left = timeout(Duration::from_millis(1500), replica.change(drain, audit())).await;
        assert!(left.is_err(), "the client gives up first: {left:?}");
        assert!(replica.is_trading_halted());

        sleep(Duration::from_secs(15)).await;
        assert!(replica.is_draining() && replica.is_trading_halted());

        cluster.heal();
        let traded = async {
            while replica.is_trading_halted() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(Duration::from_secs(30), traded).await.expect("the log gets the record");
        assert!(replica.is_draining());
    }
}

#[tokio::test(start_paused = true)]
async fn drain_with_quorum_does_not_stop_trading() {
    let (cluster, leader, token) = trading().await;
    let replica = cluster.replica(leader).clone();
    let drain = Change::Drain { node: NodeId(leader), undo: false };
    let drained = tokio::spawn(async move { replica.change(drain, audit()).await });
    for number in 1..4 {
        let answers = cluster.replica(leader).propose(vec![order(number, token)]).await;
        assert!(answers[0].is_ok(), "{answers:?}");
    }
    drained.await.expect("it ends").expect("another node leads");
    assert!(!cluster.replica(leader).is_trading_halted());
}
