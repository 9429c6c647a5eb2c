//! Failover by evidence: which node replaces a leader how soon, and what is no reason for an election. Times
//! are simulated.

use std::time::Duration;

use consensus::{Change, Timeouts};
use domain::{Cause, NodeId};
use testing::cluster::{Cluster, audit};
use tokio::time::{Instant, sleep, timeout};

const HEARTBEAT: Duration = Timeouts::LAN.heartbeat;

/// Longer than any of Raft's timeouts.
const PAST_TIMEOUTS: Duration = Duration::from_secs(5);

/// Returns a group whose logs are equal, its leader, and the followers by id.
async fn group(nodes: u64) -> (Cluster, u64, Vec<u64>) {
    let cluster = Cluster::founded(nodes).await;
    let leader = cluster.leader().await;
    cluster.increment(leader, "n").await;
    cluster.agree().await;
    (cluster, leader, (1..=nodes).filter(|id| *id != leader).collect())
}

/// Writes at a node. Returns how long that took, and the number of elections in the meantime.
async fn next_write(cluster: &Cluster, at: u64, term: u64) -> (Duration, u64) {
    let begun = Instant::now();
    cluster.increment(at, "n").await;
    (begun.elapsed(), cluster.replica(at).status().term - term)
}

fn cause(cluster: &Cluster, at: u64) -> Option<Cause> {
    cluster.replica(at).local().tenure().map(|tenure| tenure.cause)
}

/// Also pins what the detector needs from openraft: a follower that hands over to itself is elected without a
/// timeout.
#[tokio::test(start_paused = true)]
async fn killed_leader_is_replaced_within_heartbeat() {
    for nodes in [3, 5] {
        let (mut cluster, leader, followers) = group(nodes).await;
        let term = cluster.replica(leader).status().term;
        cluster.kill(leader).await;
        let (took, elections) = next_write(&cluster, followers[1], term).await;
        assert!(took < HEARTBEAT && elections == 1, "{nodes} nodes: {elections} elections in {took:?}");
        assert_eq!(cluster.leader().await, followers[0]);
        assert_eq!(cause(&cluster, followers[0]), Some(Cause::Crash));
    }
}

#[tokio::test(start_paused = true)]
async fn restarted_leader_is_replaced_within_heartbeat() {
    let (mut cluster, leader, followers) = group(3).await;
    let term = cluster.replica(leader).status().term;
    // The followers learn of the crash only when its port is open again.
    cluster.restart_unseen(leader).await;
    let (took, elections) = next_write(&cluster, followers[0], term).await;
    assert!(took < HEARTBEAT && elections == 1, "{elections} elections in {took:?}");
}

/// `phase_ms` moves the cut across the interval between two heartbeats.
#[tokio::test(start_paused = true)]
async fn silent_leader_is_replaced_after_six_heartbeats() {
    for phase_ms in [0, 20, 40, 70, 90] {
        let (cluster, leader, followers) = group(3).await;
        sleep(Duration::from_millis(1000 + phase_ms)).await;
        let term = cluster.replica(leader).status().term;
        cluster.isolate(leader);
        let (took, elections) = next_write(&cluster, followers[0], term).await;
        // The last heartbeat came up to one interval before the cut.
        let expected = HEARTBEAT * 9 / 2..HEARTBEAT * 13 / 2;
        assert!(expected.contains(&took) && elections == 1, "{elections} elections in {took:?}");
        let successor = cluster.leader_among(&followers).await;
        assert_eq!(cause(&cluster, successor), Some(Cause::Timeout));
    }
}

#[tokio::test(start_paused = true)]
async fn longer_log_beats_lower_id() {
    let (mut cluster, leader, followers) = group(3).await;
    let term = cluster.replica(leader).status().term;

    // The follower with the lower id misses the last entry.
    cluster.hold(leader, followers[0]);
    cluster.increment(leader, "n").await;
    cluster.kill(leader).await;
    let (took, elections) = next_write(&cluster, followers[0], term).await;
    assert!(took < HEARTBEAT && elections == 1, "{elections} elections in {took:?}");
    assert_eq!(cluster.leader().await, followers[1]);
}

#[tokio::test(start_paused = true)]
async fn drained_node_votes_for_the_other() {
    let (mut cluster, leader, followers) = group(3).await;
    let drain = Change::Drain { node: NodeId(followers[0]), undo: false };
    cluster.replica(leader).change(drain, audit()).await.expect("drained");
    cluster.agree().await;
    let term = cluster.replica(leader).status().term;
    cluster.kill(leader).await;
    let (took, elections) = next_write(&cluster, followers[1], term).await;
    assert!(took < HEARTBEAT && elections == 1, "{elections} elections in {took:?}");
    assert_eq!(cluster.leader().await, followers[1]);
}

#[tokio::test(start_paused = true)]
async fn drained_node_passes_on_the_longest_log() {
    let (mut cluster, leader, followers) = group(3).await;
    let [drained, behind] = followers[..] else { unreachable!("there are two") };
    let drain = Change::Drain { node: NodeId(drained), undo: false };
    cluster.replica(leader).change(drain, audit()).await.expect("drained");

    // The only node that may lead lacks an entry, so the drained one cannot vote for it at first.
    cluster.hold(leader, behind);
    cluster.increment(leader, "n").await;
    cluster.kill(leader).await;
    sleep(4 * Timeouts::LAN.election_max).await;

    assert_eq!(cluster.replica(drained).status().leader, Some(NodeId(behind)));
    assert_eq!(cluster.increment(behind, "n").await, 3);

    let state = cluster.replica(behind).local();
    let causes: Vec<_> = state.tenures().map(|tenure| tenure.cause).collect();
    assert!(causes.contains(&Cause::Crash), "the outage counts as unplanned: {causes:?}");
}

#[tokio::test(start_paused = true)]
async fn drained_node_does_not_stand_against_a_leader() {
    keeps_leader(async |cluster, leader, followers| {
        let drain = Change::Drain { node: NodeId(followers[0]), undo: false };
        cluster.replica(leader).change(drain, audit()).await.expect("drained");
        cluster.hold(leader, followers[1]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn timeouts_elect_when_evidence_comes_late() {
    let (mut cluster, leader, followers) = group(3).await;
    sleep(PAST_TIMEOUTS).await;

    // The followers cannot agree that the leader is dead until their connection is back.
    cluster.hold(followers[0], followers[1]);
    cluster.kill(leader).await;
    sleep(PAST_TIMEOUTS).await;
    cluster.heal();
    let began = Instant::now();
    let successor = cluster.leader().await;
    assert!(began.elapsed() < consensus::limits::LEADER_WAIT);
    assert_eq!(cluster.increment(successor, "n").await, 2);
}

/// Asserts that the leader keeps its term through a fault.
async fn keeps_leader(fault: impl AsyncFnOnce(&Cluster, u64, &[u64])) {
    let (cluster, leader, followers) = group(3).await;
    let term = cluster.replica(leader).status().term;
    fault(&cluster, leader, &followers).await;
    sleep(PAST_TIMEOUTS).await;
    cluster.heal();
    sleep(PAST_TIMEOUTS).await;
    cluster.agree().await;
    assert_eq!([1, 2, 3].map(|id| cluster.replica(id).status().term), [term; 3]);
}

#[tokio::test(start_paused = true)]
async fn short_pauses_cause_no_election() {
    keeps_leader(async |cluster, leader, _| {
        for phase_ms in (0..100).step_by(7) {
            sleep(10 * HEARTBEAT).await;
            // An entry postpones the next heartbeat.
            cluster.increment(leader, "n").await;
            sleep(Duration::from_millis(phase_ms)).await;
            cluster.isolate(leader);
            sleep(4 * HEARTBEAT).await;
            cluster.heal();
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn broken_streams_cause_no_election() {
    keeps_leader(async |cluster, leader, followers| {
        followers.iter().for_each(|follower| cluster.break_connections(leader, *follower));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn one_deaf_follower_causes_no_election() {
    keeps_leader(async |cluster, leader, followers| cluster.hold(leader, followers[0])).await;
}

#[tokio::test(start_paused = true)]
async fn one_rejected_follower_causes_no_election() {
    keeps_leader(async |cluster, leader, followers| {
        cluster.hold(leader, followers[0]);
        cluster.refuse_connections(leader);
        cluster.break_connections(leader, followers[0]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn false_suspicion_loses_no_write() {
    let (cluster, leader, followers) = group(3).await;

    // To the followers this looks like a crash, but the leader is alive and takes a write.
    cluster.refuse_connections(leader);
    followers.iter().for_each(|follower| cluster.break_connections(leader, *follower));
    assert_eq!(cluster.increment(leader, "n").await, 2);
    assert_ne!(cluster.leader_among(&followers).await, leader);
    assert_eq!(cluster.increment(followers[0], "n").await, 3);
}

#[tokio::test(start_paused = true)]
async fn re_elected_leader_times_failover_from_its_own_term() {
    let mut cluster = Cluster::new();
    cluster.spread(Duration::from_millis(20));
    cluster.found(3).await;

    // A first failover, long before the one that is measured.
    let first = cluster.leader().await;
    cluster.kill(first).await;
    let leader = cluster.leader().await;
    cluster.start(first).await;
    cluster.agree().await;
    sleep(4 * PAST_TIMEOUTS).await;

    let term = cluster.replica(leader).status().term;
    cluster.isolate(leader);
    // With this entry its log is the longest.
    assert!(timeout(HEARTBEAT, cluster.increment(leader, "n")).await.is_err());
    let stands = |id: &u64| cluster.replica(*id).status().term > term;
    let candidate = async {
        loop {
            match (1..=3).find(stands) {
                Some(candidate) => return candidate,
                None => sleep(Duration::from_millis(1)).await,
            }
        }
    };
    let candidate = timeout(PAST_TIMEOUTS, candidate).await.expect("a follower stands");

    // The candidate deposes the leader, and never learns that it has won.
    let voter = (1..=3).find(|id| ![leader, candidate].contains(id)).expect("a third node");
    cluster.hold(voter, candidate);
    sleep(HEARTBEAT).await;
    cluster.release(leader, voter);
    cluster.release(voter, leader);
    sleep(2 * PAST_TIMEOUTS).await;

    let tenure = cluster.replica(leader).local().tenure().cloned().expect("a tenure");
    assert!(tenure.term > term && tenure.node == NodeId(leader), "{tenure:?}");
    assert_eq!((tenure.from, tenure.cause), (Some(NodeId(leader)), Cause::Timeout));
    assert!(Duration::from_millis(tenure.active_ms) < 2 * PAST_TIMEOUTS, "{tenure:?}");
}
