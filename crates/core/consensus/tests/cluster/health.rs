//! Health by outcome: nodes that reach no leader or that pause, and the standbys that they list.

use std::sync::mpsc::{self, TryRecvError};
use std::thread;
use std::time::Duration;

use consensus::limits::{COMMIT_PAUSE_MAX, LEADER_WAIT, OUTCOME_WAIT, PROGRESS_INTERVAL, STANDBY_TIMEOUT};
use consensus::{ProposeError, ReadError};
use domain::Action;
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use testing::cluster::{Cluster, audit, key};
use tokio::time::{Instant, advance, sleep};

#[tokio::test(start_paused = true)]
async fn cut_off_node_refuses_at_once() {
    let cluster = Cluster::founded(3).await;
    let follower = 1 + cluster.leader().await % 3;
    let replica = cluster.replica(follower);
    cluster.isolate(follower);
    sleep(LEADER_WAIT.max(COMMIT_PAUSE_MAX) + PROGRESS_INTERVAL).await;

    let began = Instant::now();
    let written = replica.propose(vec![Action::Increment { key: key("n"), by: 1 }]).await;
    assert_eq!(written, [Err(ProposeError::NoQuorum)]);
    assert_eq!(replica.read().await.err(), Some(ReadError::NoQuorum));
    assert_eq!(began.elapsed(), Duration::ZERO);
    assert!(replica.status().commit_pause.is_some());

    cluster.heal();
    sleep(LEADER_WAIT).await;
    assert_eq!(cluster.increment(follower, "n").await, 1);
    assert_eq!(replica.status().commit_pause, None);
}

#[tokio::test(start_paused = true)]
async fn empty_node_refuses_kill_switch_at_once() {
    let mut cluster = Cluster::new();
    cluster.start(1).await;
    let kill =
        TradingAction::SetKillSwitch { subject: Subject::All, engaged: true, audit: Box::new(audit()) };

    let began = Instant::now();
    let result = cluster.replica(1).propose(vec![Action::Trading(Box::new(kill))]).await;
    assert_eq!((result, began.elapsed()), (vec![Err(ProposeError::NoQuorum)], Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn node_that_peers_cannot_reach_is_cut_off() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let follower = 1 + leader % 3;

    // Its own connection to the leader stays, and so its quorum rounds succeed.
    cluster.replica(follower).read().await.expect("a quorum");
    cluster.refuse_connections(follower);
    cluster.break_connections(leader, follower);
    sleep(COMMIT_PAUSE_MAX + LEADER_WAIT).await;
    assert!(cluster.replica(follower).is_cut_off());
    assert!(!cluster.replica(leader).is_cut_off());
}

#[tokio::test(start_paused = true)]
async fn waiting_read_ends_when_cut_off() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let follower = 1 + leader % 3;
    cluster.refuse_connections(follower);
    cluster.break_connections(leader, follower);

    // The leader confirms the read, which then waits for this entry.
    cluster.increment(leader, "n").await;
    let began = Instant::now();
    assert_eq!(cluster.replica(follower).read().await.err(), Some(ReadError::NoQuorum));
    assert!(began.elapsed() < OUTCOME_WAIT, "it waited for {:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn pause_of_all_nodes_changes_nothing() {
    let cluster = Cluster::founded(3).await;
    let term = cluster.replica(cluster.leader().await).status().term;

    for pause_ms in [300, 500, 1000, 2500, 10_000] {
        // Every timer of every node is overdue at once, as after a pause of their machine.
        advance(Duration::from_millis(pause_ms)).await;
        sleep(Duration::from_secs(1)).await;

        for node in 1..=3 {
            cluster.increment(node, "n").await;
            assert_eq!(cluster.replica(node).status().term, term, "after {pause_ms} ms");
        }
    }
}

/// Sentinel, HTTP and the metrics read the status from threads of their own, while the main thread takes
/// every write lock.
#[test]
fn reading_the_status_never_deadlocks() {
    const DEADLOCKED_AFTER: Duration = Duration::from_secs(60);

    let (finished, has_finished) = mpsc::channel();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.expect("a runtime").block_on(lead_while_a_thread_reads());
        finished.send(()).expect("the test waits");
    });
    assert_eq!(has_finished.recv_timeout(DEADLOCKED_AFTER), Ok(()));
}

async fn lead_while_a_thread_reads() {
    let cluster = Cluster::founded(1).await;
    let replica = cluster.replica(cluster.leader().await).clone();

    let (leading, has_ended) = mpsc::channel::<()>();
    let reader = thread::spawn(move || {
        while has_ended.try_recv() == Err(TryRecvError::Empty) {
            replica.status();
        }
    });

    // The leader publishes its voters ten times a second.
    sleep(Duration::from_secs(100)).await;
    drop(leading);
    reader.join().expect("the reader does not panic");
}

#[tokio::test(start_paused = true)]
async fn standby_is_known_at_every_node() {
    let cluster = Cluster::founded(3).await;
    let listed = || [1, 2, 3].map(|node| cluster.replica(node).standbys().of("desk", None).len());

    cluster
        .replica(2)
        .standbys()
        .announce("desk", wire::v1::Standby { holder: "passive".into(), ..Default::default() });
    sleep(Duration::from_millis(100)).await;
    assert_eq!(listed(), [1, 1, 1]);

    sleep(STANDBY_TIMEOUT).await;
    assert_eq!(listed(), [0, 0, 0]);
}

/// Its round trip is three heartbeat intervals, after which openraft would give up a request.
#[tokio::test(start_paused = true)]
async fn follower_behind_slow_link_stays_up() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let follower = 1 + leader % 3;

    // Only new connections get the latency.
    cluster.spread(Duration::from_millis(150));
    cluster.break_connections(leader, follower);

    sleep(Duration::from_secs(10)).await;
    let up = cluster.replica(leader).status().up.expect("it still leads");
    assert_eq!(up.len(), 3, "{up:?}");
}
