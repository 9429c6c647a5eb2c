//! Failover by evidence: who replaces a leader how soon, and what is no reason for an election. Times are simulated.

use std::time::Duration;

use consensus::{Change, Timeouts};
use domain::{Cause, NodeId};
use tokio::time::{Instant, sleep, timeout};

use crate::world::{World, audit};

const HEARTBEAT: Duration = Timeouts::LAN.heartbeat;

/// Longer than any of Raft's timeouts.
const WHILE: Duration = Duration::from_secs(5);

/// Returns a group whose logs are equal, its leader, and the followers by id.
async fn group(nodes: u64) -> (World, u64, Vec<u64>) {
    let world = World::founded(nodes).await;
    let leader = world.leader().await;
    world.increment(leader, "n").await;
    world.agree().await;
    (world, leader, (1..=nodes).filter(|id| *id != leader).collect())
}

/// Writes at a node. Returns how long that took, and the number of elections in the meantime.
async fn next_write(world: &World, at: u64, term: u64) -> (Duration, u64) {
    let begun = Instant::now();
    world.increment(at, "n").await;
    (begun.elapsed(), world.replica(at).status().term - term)
}

fn cause(world: &World, at: u64) -> Option<Cause> {
    world.replica(at).local().tenure().map(|tenure| tenure.cause)
}

/// Also pins what the detector needs from openraft: a follower that hands over to itself is elected without a timeout.
#[tokio::test(start_paused = true)]
async fn killed_leader_is_replaced_within_heartbeat() {
    for nodes in [3, 5] {
        let (mut world, leader, followers) = group(nodes).await;
        let term = world.replica(leader).status().term;
        world.kill(leader).await;
        let (took, elections) = next_write(&world, followers[1], term).await;
        assert!(took < HEARTBEAT && elections == 1, "{nodes} nodes: {elections} elections in {took:?}");
        assert_eq!(world.leader().await, followers[0]);
        assert_eq!(cause(&world, followers[0]), Some(Cause::Crash));
    }
}

#[tokio::test(start_paused = true)]
async fn restarted_leader_is_replaced_within_heartbeat() {
    let (mut world, leader, followers) = group(3).await;
    let term = world.replica(leader).status().term;
    // The followers learn of the crash only when its port is open again.
    world.restart_unseen(leader).await;
    let (took, elections) = next_write(&world, followers[0], term).await;
    assert!(took < HEARTBEAT && elections == 1, "{elections} elections in {took:?}");
}

#[tokio::test(start_paused = true)]
async fn silent_leader_is_replaced_after_six_heartbeats() {
    for phase_ms in [0, 20, 40, 70, 90] {
        let (world, leader, followers) = group(3).await;
        sleep(Duration::from_millis(1000 + phase_ms)).await;
        let term = world.replica(leader).status().term;
        world.isolate(leader);
        let (took, elections) = next_write(&world, followers[0], term).await;
        // The last heartbeat came up to one interval before the cut.
        let expected = HEARTBEAT * 9 / 2..HEARTBEAT * 13 / 2;
        assert!(expected.contains(&took) && elections == 1, "{elections} elections in {took:?}");
        let successor = world.leader_among(&followers).await;
        assert_eq!(cause(&world, successor), Some(Cause::Timeout));
    }
}

#[tokio::test(start_paused = true)]
async fn longer_log_beats_lower_id() {
    let (mut world, leader, followers) = group(3).await;
    let term = world.replica(leader).status().term;
    world.hold(leader, followers[0]);
    world.increment(leader, "n").await;
    world.kill(leader).await;
    let (took, elections) = next_write(&world, followers[0], term).await;
    assert!(took < HEARTBEAT && elections == 1, "{elections} elections in {took:?}");
    assert_eq!(world.leader().await, followers[1]);
}

#[tokio::test(start_paused = true)]
async fn drained_node_votes_for_the_other() {
    let (mut world, leader, followers) = group(3).await;
    let drain = Change::Drain { node: NodeId(followers[0]), undo: false };
    world.replica(leader).change(drain, audit()).await.expect("drained");
    world.agree().await;
    let term = world.replica(leader).status().term;
    world.kill(leader).await;
    let (took, elections) = next_write(&world, followers[1], term).await;
    assert!(took < HEARTBEAT && elections == 1, "{elections} elections in {took:?}");
    assert_eq!(world.leader().await, followers[1]);
}

#[tokio::test(start_paused = true)]
async fn drained_node_passes_on_the_longest_log() {
    let (mut world, leader, followers) = group(3).await;
    let [drained, behind] = followers[..] else { unreachable!("there are two") };
    let drain = Change::Drain { node: NodeId(drained), undo: false };
    world.replica(leader).change(drain, audit()).await.expect("drained");
    world.hold(leader, behind);
    world.increment(leader, "n").await;
    world.kill(leader).await;
    sleep(4 * Timeouts::LAN.election_max).await;
    assert_eq!(world.replica(drained).status().leader, Some(NodeId(behind)));
    assert_eq!(world.increment(behind, "n").await, 3);
    let state = world.replica(behind).local();
    let causes: Vec<_> = state.tenures().map(|tenure| tenure.cause).collect();
    assert!(causes.contains(&Cause::Crash), "the outage counts as unplanned: {causes:?}");
}

#[tokio::test(start_paused = true)]
async fn drained_node_does_not_stand_against_a_leader() {
    keeps_leader(async |world, leader, followers| {
        let drain = Change::Drain { node: NodeId(followers[0]), undo: false };
        world.replica(leader).change(drain, audit()).await.expect("drained");
        world.hold(leader, followers[1]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn timeouts_elect_when_evidence_comes_late() {
    let (mut world, leader, followers) = group(3).await;
    sleep(WHILE).await;
    world.hold(followers[0], followers[1]);
    world.kill(leader).await;
    sleep(WHILE).await;
    world.heal();
    let began = Instant::now();
    let successor = world.leader().await;
    assert!(began.elapsed() < consensus::limits::LEADER_WAIT);
    assert_eq!(world.increment(successor, "n").await, 2);
}

/// Asserts that the leader keeps its term through a fault.
async fn keeps_leader(fault: impl AsyncFnOnce(&World, u64, &[u64])) {
    let (world, leader, followers) = group(3).await;
    let term = world.replica(leader).status().term;
    fault(&world, leader, &followers).await;
    sleep(WHILE).await;
    world.heal();
    sleep(WHILE).await;
    world.agree().await;
    assert_eq!([1, 2, 3].map(|id| world.replica(id).status().term), [term; 3]);
}

#[tokio::test(start_paused = true)]
async fn short_pauses_cause_no_election() {
    keeps_leader(async |world, leader, _| {
        for phase_ms in (0..100).step_by(7) {
            sleep(10 * HEARTBEAT).await;
            // An entry postpones the next heartbeat.
            world.increment(leader, "n").await;
            sleep(Duration::from_millis(phase_ms)).await;
            world.isolate(leader);
            sleep(4 * HEARTBEAT).await;
            world.heal();
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn broken_streams_cause_no_election() {
    keeps_leader(async |world, leader, followers| {
        followers.iter().for_each(|follower| world.break_connections(leader, *follower));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn one_deaf_follower_causes_no_election() {
    keeps_leader(async |world, leader, followers| world.hold(leader, followers[0])).await;
}

#[tokio::test(start_paused = true)]
async fn one_rejected_follower_causes_no_election() {
    keeps_leader(async |world, leader, followers| {
        world.hold(leader, followers[0]);
        world.refuse_connections(leader);
        world.break_connections(leader, followers[0]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn false_suspicion_loses_no_write() {
    let (world, leader, followers) = group(3).await;
    world.refuse_connections(leader);
    followers.iter().for_each(|follower| world.break_connections(leader, *follower));
    assert_eq!(world.increment(leader, "n").await, 2);
    assert_ne!(world.leader_among(&followers).await, leader);
    assert_eq!(world.increment(followers[0], "n").await, 3);
}

#[tokio::test(start_paused = true)]
async fn re_elected_leader_times_failover_from_its_own_term() {
    let mut world = World::new();
    world.spread(Duration::from_millis(20));
    world.found(3).await;
    let first = world.leader().await;
    world.kill(first).await;
    let leader = world.leader().await;
    world.start(first).await;
    world.agree().await;
    sleep(4 * WHILE).await;

    let term = world.replica(leader).status().term;
    world.isolate(leader);
    // With this entry its log is the longest.
    assert!(timeout(HEARTBEAT, world.increment(leader, "n")).await.is_err());
    let stands = |id: &u64| world.replica(*id).status().term > term;
    let candidate = async {
        loop {
            match (1..=3).find(stands) {
                Some(candidate) => return candidate,
                None => sleep(Duration::from_millis(1)).await,
            }
        }
    };
    let candidate = timeout(WHILE, candidate).await.expect("a follower stands");
    // The candidate deposes the leader, and never learns that it has won.
    let voter = (1..=3).find(|id| ![leader, candidate].contains(id)).expect("a third node");
    world.hold(voter, candidate);
    sleep(HEARTBEAT).await;
    world.release(leader, voter);
    world.release(voter, leader);
    sleep(2 * WHILE).await;

    let tenure = world.replica(leader).local().tenure().cloned().expect("a tenure");
    assert!(tenure.term > term && tenure.node == NodeId(leader), "{tenure:?}");
    assert_eq!((tenure.from, tenure.cause), (Some(NodeId(leader)), Cause::Timeout));
    assert!(Duration::from_millis(tenure.active_ms) < 2 * WHILE, "{tenure:?}");
}
