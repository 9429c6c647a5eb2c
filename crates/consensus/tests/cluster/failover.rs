//! Failover: what a group keeps when nodes die, freeze or are cut off.

use std::time::Duration;

use consensus::{Change, ReadError};
use domain::{Action, Answer, Cause, NodeId, RequestId};
use tokio::time::{Instant, timeout};

use crate::world::{World, audit, key};

pub(crate) fn acquire(name: &str, holder: &str, ttl_ms: u64) -> Action {
    Action::Acquire { key: key(name), holder: holder.as_bytes().into(), ttl_ms, take_over: false }
}

#[tokio::test(start_paused = true)]
async fn every_node_serves_reads_and_writes() {
    let world = World::founded(3).await;
    for at in 1..=3 {
        assert_eq!(world.increment(at, "n").await, at as i64);
        let reading = world.replica(4 - at).read().await.expect("a quorum");
        assert_eq!(
            **reading.state().get(&key("n")).expect("written").value.string().unwrap(),
            *at.to_string().as_bytes()
        );
    }
    world.agree().await;
}

#[tokio::test(start_paused = true)]
async fn dead_leader_is_replaced_without_loss() {
    let mut world = World::founded(3).await;
    for round in 1..=5 {
        let leader = world.leader().await;
        let other = 1 + leader % 3;
        assert_eq!(world.increment(other, "n").await, 2 * round - 1);
        world.kill(leader).await;
        let (started, term) = (Instant::now(), world.replica(other).status().term);
        assert_eq!(world.increment(other, "n").await, 2 * round);
        let (took, elections) = (started.elapsed(), world.replica(other).status().term - term);
        assert!(took < Duration::from_millis(50) && elections == 1, "{elections} elections took {took:?}");
        world.start(leader).await;
        world.agree().await;
    }
    let causes: Vec<Cause> = world.replica(1).tenures().iter().map(|tenure| tenure.cause).collect();
    assert_eq!(causes[0], Cause::Start);
    assert!(causes.len() >= 6, "{causes:?}");
}

#[tokio::test(start_paused = true)]
async fn isolated_leader_serves_nothing() {
    let world = World::founded(3).await;
    let leader = world.leader().await;
    let other = 1 + leader % 3;
    world.increment(leader, "n").await;
    world.isolate(leader);
    let started = Instant::now();
    // The client is at another node and sets no deadline: the command is sent again to the next leader.
    assert_eq!(world.increment(other, "n").await, 2);
    assert!(started.elapsed() < Duration::from_secs(2), "took {:?}", started.elapsed());
    assert_eq!(world.replica(leader).read().await.err(), Some(ReadError::NoQuorum));
    let stuck = world.replica(leader).propose(vec![Action::Increment { key: key("n"), by: 1 }]).await;
    assert!(stuck[0].is_err(), "{stuck:?}");
    world.heal();
    world.agree().await;
    let reading = world.replica(leader).read().await.expect("healed");
    let value: i64 = String::from_utf8_lossy(reading.state().get(&key("n")).unwrap().value.string().unwrap())
        .parse()
        .unwrap();
    // The isolated node reported its own command as unknown or not executed. Either way it ran at most once.
    assert!((2..=3).contains(&value), "{value}");
}

#[tokio::test(start_paused = true)]
async fn late_answer_proves_no_leadership() {
    for apart in [Duration::from_millis(10), Duration::ZERO] {
        late_answers(apart).await;
    }
}

/// Reads at a deposed leader while old answers of its followers arrive, `apart` from each other.
async fn late_answers(apart: Duration) {
    let world = World::founded(3).await;
    let leader = world.leader().await;
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    assert_eq!(world.increment(leader, "n").await, 1);
    world.agree().await;
    // Both followers hold the second increment; their answers are on the way.
    followers.iter().for_each(|follower| world.hold(*follower, leader));
    let before = world.replica(leader).status().last_log;
    let replica = world.replica(leader).clone();
    let increment = vec![Action::Increment { key: key("n"), by: 1 }];
    let second = tokio::spawn(async move { replica.propose(increment).await });
    let arrived = async {
        for follower in &followers {
            while world.replica(*follower).status().last_log <= before {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    };
    timeout(Duration::from_secs(1), arrived).await.expect("the increment is at both");
    // The followers lose their leader and elect another one, of which the old leader hears nothing.
    world.refuse_connections(leader);
    followers.iter().for_each(|follower| world.hold(leader, *follower));
    let successor = world.leader_among(&followers).await;
    assert_eq!(world.increment(successor, "n").await, 3);
    // The answers arrive while the old leader asks whether it leads. They date from before the question. But after the
    // first one, the old leader has a commit to report to the other follower, in a request that ends at the same entry.
    let late = async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        for follower in &followers {
            world.release(*follower, leader);
            tokio::time::sleep(apart).await;
        }
    };
    let (reading, ()) = tokio::join!(world.replica(leader).read(), late);
    assert_eq!(reading.err(), Some(ReadError::NoQuorum));
    assert!(second.await.expect("ended")[0].is_ok(), "both followers had it");
}

#[tokio::test(start_paused = true)]
async fn lost_quorum_question_is_repeated() {
    let mut world = World::founded(3).await;
    let leader = world.leader().await;
    let (dead, needed) = (1 + leader % 3, 1 + (leader + 1) % 3);
    world.increment(leader, "n").await;
    world.kill(dead).await;
    let lost = async {
        world.hold(needed, leader);
        tokio::time::sleep(Duration::from_millis(10)).await;
        world.break_connections(leader, needed);
        world.release(needed, leader);
    };
    let reading = Instant::now();
    let (read, ()) = tokio::join!(world.replica(leader).read(), lost);
    assert!(read.is_ok(), "{:?}", read.err());
    assert!(reading.elapsed() < Duration::from_millis(150), "took {:?}", reading.elapsed());
}

#[tokio::test(start_paused = true)]
async fn commands_run_once_through_hand_overs() {
    let world = World::founded(3).await;
    let mut counts = Vec::new();
    for round in 0..20_u64 {
        let leader = world.leader().await;
        let other = 1 + leader % 3;
        let actions = || (0..50).map(|_| Action::Increment { key: key("n"), by: 1 }).collect();
        let transfer = world.replica(other).change(Change::Transfer(None), audit());
        let (a, b, moved) = tokio::join!(
            world.replica(other).propose(actions()),
            world.replica(leader).propose(actions()),
            transfer
        );
        moved.expect("handed over");
        for result in a.into_iter().chain(b) {
            match result.expect("no error in a planned hand-over").answer {
                Answer::Integer(value) => counts.push(value),
                answer => panic!("{answer:?}"),
            }
        }
        assert_ne!(world.leader().await, leader, "round {round}");
    }
    counts.sort_unstable();
    assert_eq!(counts, (1..=2000).collect::<Vec<_>>(), "each increment ran exactly once");
    world.agree().await;
}

#[tokio::test(start_paused = true)]
async fn repeated_id_returns_outcome_after_failover() {
    let mut world = World::founded(3).await;
    let leader = world.leader().await;
    let other = 1 + leader % 3;
    let id = [7; 16];
    let first = world.replica(leader).propose_as(id, acquire("desk", "a", 30_000)).await.expect("an outcome");
    world.kill(leader).await;
    let again = world.replica(other).propose_as(id, acquire("desk", "a", 30_000)).await.expect("an outcome");
    assert!(again.repeated);
    assert_eq!((again.made, RequestId::Client(id)), (first.made, RequestId::Client(id)));
    let Answer::Lease { granted, lease: Some(lease) } = again.answer else { panic!("{again:?}") };
    assert!(granted);
    assert_eq!(&*lease.holder, b"a");
}

#[tokio::test(start_paused = true)]
async fn failover_never_shortens_a_lease() {
    let mut world = World::founded(3).await;
    let leader = world.leader().await;
    let other = 1 + leader % 3;
    let sent = Instant::now();
    world.propose(leader, acquire("desk", "a", 10_000)).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    world.kill(leader).await;
    let freed = async {
        loop {
            let outcome = world.propose(other, acquire("desk", "b", 10_000)).await;
            if matches!(outcome.answer, Answer::Lease { granted: true, .. }) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(20), freed).await.expect("it ends");
    let after = sent.elapsed();
    assert!(after >= Duration::from_millis(9_990), "freed early, after {after:?}");
    assert!(after <= Duration::from_secs(12), "freed late, after {after:?}");
}

#[tokio::test(start_paused = true)]
async fn lease_expires_on_idle_group() {
    let world = World::founded(3).await;
    let sent = Instant::now();
    world.propose(1, acquire("desk", "a", 300)).await;
    let serial = world.replica(1).local().serial();
    let mut watch = world.replica(2).watch();
    // The follower hears of the commit after the answer.
    for is_held in [false, true] {
        while world.replica(2).local().get(&key("desk")).is_some() == is_held {
            watch.changed().await;
        }
    }
    assert!(sent.elapsed() >= Duration::from_millis(300), "{:?}", sent.elapsed());
    assert!(sent.elapsed() < Duration::from_millis(350), "{:?}", sent.elapsed());
    assert!(world.replica(2).local().serial() > serial);
}

#[tokio::test(start_paused = true)]
async fn acknowledged_writes_survive_kill_of_all() {
    let mut world = World::founded(3).await;
    for round in 1..=10 {
        assert_eq!(world.increment(1 + round as u64 % 3, "n").await, round);
        for id in 1..=3 {
            world.kill(id).await;
        }
        for id in 1..=3 {
            world.start(id).await;
        }
        world.leader().await;
        let reading = world.replica(2).read().await.expect("a quorum");
        assert_eq!(
            **reading.state().get(&key("n")).unwrap().value.string().unwrap(),
            *round.to_string().as_bytes()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn planned_stop_answers_everything() {
    let mut world = World::founded(3).await;
    let leader = world.leader().await;
    let replica = world.replica(leader).clone();
    let work: Vec<_> = (0..200).map(|_| Action::Increment { key: key("n"), by: 1 }).collect();
    let (results, ()) = tokio::join!(replica.propose(work), replica.drain());
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    let successor = world.leader().await;
    assert_ne!(successor, leader);
    // It answers until it stops.
    assert_eq!(world.increment(leader, "n").await, 201);
    let stopping = Instant::now();
    world.stop(leader).await;
    assert!(stopping.elapsed() < Duration::from_millis(100), "took {:?}", stopping.elapsed());
    assert_eq!(world.increment(successor, "n").await, 202);
    let last = world.replica(successor).tenures().pop().expect("recorded");
    assert_eq!((last.cause, last.node, last.from), (Cause::Drain, NodeId(successor), Some(NodeId(leader))));
}

#[tokio::test(start_paused = true)]
async fn leader_stops_without_followers() {
    let world = World::founded(3).await;
    let leader = world.leader().await;
    for follower in (1..=3).filter(|id| *id != leader) {
        world.replica(follower).drain().await;
    }
    let stopping = Instant::now();
    world.replica(leader).drain().await;
    assert!(stopping.elapsed() < Duration::from_millis(100), "took {:?}", stopping.elapsed());
}

#[tokio::test(start_paused = true)]
async fn leadership_goes_to_a_live_follower() {
    let world = World::founded(3).await;
    let leader = world.leader().await;
    let (gone, there) = (1 + leader % 3, 1 + (leader + 1) % 3);
    for (gone, there) in [(gone, there), (there, gone)] {
        world.leader().await;
        world.replica(1).change(Change::Transfer(Some(NodeId(leader))), audit()).await.expect("transferred");
        world.isolate(gone);
        tokio::time::sleep(Duration::from_secs(1)).await;
        let handing = Instant::now();
        let moved = world.replica(leader).change(Change::Transfer(None), audit()).await;
        assert_eq!(moved, Ok(NodeId(there)));
        assert!(handing.elapsed() < Duration::from_millis(100), "took {:?}", handing.elapsed());
        world.heal();
    }
}

#[tokio::test(start_paused = true)]
async fn follower_behind_purge_gets_snapshot() {
    let mut world = World::new();
    world.snapshot_entries = 100;
    world.retain_bytes = 1;
    for id in 1..=3 {
        world.start(id).await;
    }
    let members: Vec<_> = (1..=3).map(crate::world::member).collect();
    world.replica(1).init(&members).await.expect("founded");
    let leader = world.leader().await;
    let behind = 1 + leader % 3;
    world.kill(behind).await;
    for _ in 0..400 {
        world.increment(leader, "n").await;
    }
    // The log is purged within seconds.
    let purged = async {
        while world.replica(leader).status().purged == 0 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(30), purged).await.expect("the log is purged");
    world.start(behind).await;
    world.agree().await;
    assert!(world.replica(behind).metrics().snapshots_installed.get() > 0);
}

#[tokio::test(start_paused = true)]
async fn large_requests_become_several_entries() {
    let world = World::founded(3).await;
    let leader = world.leader().await;
    let other = 1 + leader % 3;
    let value: std::sync::Arc<[u8]> = vec![b'x'; domain::limits::VALUE_BYTES_MAX].into();
    let request = |name: String| {
        let pairs = (0..14).map(|i| (key(&format!("{name}-{i}")), value.clone())).collect();
        world.replica(other).propose(vec![Action::SetMany { pairs, if_none_exist: false }])
    };
    let all = futures_util::future::join_all((0..16).map(|n| request(format!("large{n}")))).await;
    for results in all {
        assert_eq!(results[0].as_ref().map(|outcome| &outcome.answer), Ok(&Answer::Changed(true)));
    }
    world.agree().await;
    assert_eq!(world.replica(leader).local().key_count(), 16 * 14);
}

#[tokio::test(start_paused = true)]
async fn transfer_under_load_is_recorded() {
    let world = World::founded(3).await;
    let busy = async {
        loop {
            let work = vec![Action::Increment { key: key("n"), by: 1 }; 20];
            let _ = world.replica(1).propose(work).await;
        }
    };
    let transfers = async {
        for round in 0..10 {
            let to = NodeId(1 + round % 3);
            let from = NodeId(world.leader().await);
            let moved = world.replica(1).change(Change::Transfer(Some(to)), audit()).await;
            assert_eq!(moved, Ok(to));
            assert_eq!(NodeId(world.leader().await), to);
            let last = world.replica(to.0).tenures().pop().expect("recorded");
            if from != to {
                assert_eq!((last.cause, last.node), (Cause::Transfer, to), "round {round}");
            }
        }
    };
    tokio::select! {
        () = busy => {}
        () = transfers => {}
    }
}

#[tokio::test(start_paused = true)]
async fn leadership_goes_to_the_named_node() {
    for nodes in [3, 5] {
        let world = World::founded(nodes).await;
        for to in 1..=nodes {
            let started = Instant::now();
            let moved = world.replica(1).change(Change::Transfer(Some(NodeId(to))), audit()).await;
            assert_eq!(moved, Ok(NodeId(to)));
            assert_eq!(world.leader().await, to);
            assert!(started.elapsed() < Duration::from_millis(250), "took {:?}", started.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn distant_nodes_elect_and_write() {
    let mut world = World::new();
    world.spread(Duration::from_millis(80));
    world.found(3).await;
    let leader = world.leader().await;
    for count in 1..=20 {
        assert_eq!(world.increment(leader, "n").await, count);
    }
    let term = world.replica(leader).status().term;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(world.replica(leader).status().term, term, "the leader is not deposed");
    world.kill(leader).await;
    let next = world.leader().await;
    assert_eq!(world.increment(next, "n").await, 21);
}
