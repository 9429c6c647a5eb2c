//! Failover: what a group keeps when nodes die, freeze or are cut off.

use std::time::Duration;

use consensus::{Change, ReadError};
use domain::{Action, Answer, Cause, NodeId};
use testing::cluster::{Cluster, audit, client_request, key};
use tokio::time::{Instant, timeout};

use crate::{follower_of, other_follower_of};

pub(crate) fn acquire(name: &str, holder: &str, ttl_ms: u64) -> Action {
    Action::Acquire { key: key(name), holder: holder.as_bytes().into(), ttl_ms, take_over: false }
}

#[tokio::test(start_paused = true)]
async fn every_node_serves_reads_and_writes() {
    let cluster = Cluster::founded(3).await;
    for at in 1..=3 {
        assert_eq!(cluster.increment(at, "n").await, at as i64);
        // Nodes 1 and 3 read what the other has written, and node 2 its own write.
        let reader = 4 - at;
        let reading = cluster.replica(reader).read().await.expect("a quorum");
        assert_eq!(
            **reading.state().get(&key("n")).expect("written").value.string().unwrap(),
            *at.to_string().as_bytes()
        );
    }
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn dead_leader_is_replaced_without_loss() {
    let mut cluster = Cluster::founded(3).await;
    for round in 1..=5 {
        let leader = cluster.leader().await;
        let other = follower_of(leader);
        assert_eq!(cluster.increment(other, "n").await, 2 * round - 1);

        cluster.kill(leader).await;
        let started = Instant::now();
        let term = cluster.replica(other).status().term;
        assert_eq!(cluster.increment(other, "n").await, 2 * round);
        let took = started.elapsed();
        let elections = cluster.replica(other).status().term - term;
        assert!(took < Duration::from_millis(50) && elections == 1, "{elections} elections took {took:?}");

        cluster.start(leader).await;
        cluster.agree().await;
    }

    let causes: Vec<Cause> = cluster.replica(1).tenures().iter().map(|tenure| tenure.cause).collect();
    assert_eq!(causes[0], Cause::Start);
    assert!(causes.len() >= 6, "{causes:?}");
}

#[tokio::test(start_paused = true)]
async fn isolated_leader_serves_nothing() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let other = follower_of(leader);
    cluster.increment(leader, "n").await;

    cluster.isolate(leader);
    let started = Instant::now();
    // The client is at another node and sets no deadline: the command is sent again to the next leader.
    assert_eq!(cluster.increment(other, "n").await, 2);
    assert!(started.elapsed() < Duration::from_secs(2), "took {:?}", started.elapsed());

    assert_eq!(cluster.replica(leader).read().await.err(), Some(ReadError::NoQuorum));
    let stuck = cluster.replica(leader).propose(vec![Action::Increment { key: key("n"), by: 1 }]).await;
    assert!(stuck[0].is_err(), "{stuck:?}");

    cluster.heal();
    cluster.agree().await;
    let reading = cluster.replica(leader).read().await.expect("healed");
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
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    assert_eq!(cluster.increment(leader, "n").await, 1);
    cluster.agree().await;

    // Both followers hold the second increment; their answers are on the way.
    followers.iter().for_each(|follower| cluster.hold(*follower, leader));
    let before = cluster.replica(leader).status().last_log;
    let replica = cluster.replica(leader).clone();
    let increment = vec![Action::Increment { key: key("n"), by: 1 }];
    let second = tokio::spawn(async move { replica.propose(increment).await });
    let arrived = async {
        for follower in &followers {
            while cluster.replica(*follower).status().last_log <= before {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    };
    timeout(Duration::from_secs(1), arrived).await.expect("the increment is at both");

    // The followers lose their leader and elect another one, of which the old leader hears nothing.
    cluster.refuse_connections(leader);
    followers.iter().for_each(|follower| cluster.hold(leader, *follower));
    let successor = cluster.leader_among(&followers).await;
    assert_eq!(cluster.increment(successor, "n").await, 3);

    // The answers arrive while the old leader asks whether it leads. They date from before the question. But
    // after the first one, the old leader has a commit to report to the other follower, in a request that
    // ends at the same entry.
    let late = async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        for follower in &followers {
            cluster.release(*follower, leader);
            tokio::time::sleep(apart).await;
        }
    };
    let (reading, ()) = tokio::join!(cluster.replica(leader).read(), late);
    assert_eq!(reading.err(), Some(ReadError::NoQuorum));
    assert!(second.await.expect("ended")[0].is_ok(), "both followers had it");
}

#[tokio::test(start_paused = true)]
async fn lost_quorum_question_is_repeated() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let dead = follower_of(leader);
    let needed = other_follower_of(leader);
    cluster.increment(leader, "n").await;
    cluster.kill(dead).await;

    // The only live follower answers the quorum round, and its answer is lost with the connection.
    let lose_answer = async {
        cluster.hold(needed, leader);
        tokio::time::sleep(Duration::from_millis(10)).await;
        cluster.break_connections(leader, needed);
        cluster.release(needed, leader);
    };
    let started = Instant::now();
    let (read, ()) = tokio::join!(cluster.replica(leader).read(), lose_answer);
    assert!(read.is_ok(), "{:?}", read.err());
    assert!(started.elapsed() < Duration::from_millis(150), "took {:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn commands_run_once_through_hand_overs() {
    let cluster = Cluster::founded(3).await;
    let mut counts = Vec::new();
    for round in 0..20_u64 {
        let leader = cluster.leader().await;
        let other = follower_of(leader);

        // Batches at a follower and at the leader race with the hand-over.
        let actions = || (0..50).map(|_| Action::Increment { key: key("n"), by: 1 }).collect();
        let transfer = cluster.replica(other).change(Change::Transfer(None), audit());
        let (at_follower, at_leader, moved) = tokio::join!(
            cluster.replica(other).propose(actions()),
            cluster.replica(leader).propose(actions()),
            transfer
        );
        moved.expect("handed over");
        for result in at_follower.into_iter().chain(at_leader) {
            match result.expect("no error in a planned hand-over").answer {
                Answer::Integer(value) => counts.push(value),
                answer => panic!("{answer:?}"),
            }
        }
        assert_ne!(cluster.leader().await, leader, "round {round}");
    }

    // 20 rounds of two batches of 50.
    counts.sort_unstable();
    assert_eq!(counts, (1..=2000).collect::<Vec<_>>(), "each increment ran exactly once");
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn repeated_id_returns_outcome_after_failover() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let other = follower_of(leader);
    let id = client_request(7, "of a");
    let first =
        cluster.replica(leader).propose_as(id, acquire("desk", "a", 30_000)).await.expect("an outcome");
    cluster.kill(leader).await;
    let again =
        cluster.replica(other).propose_as(id, acquire("desk", "a", 30_000)).await.expect("an outcome");
    assert!(again.repeated);
    assert_eq!(again.made, first.made);

    let Answer::Lease { granted, lease: Some(lease) } = again.answer else { panic!("{again:?}") };
    assert!(granted);
    assert_eq!(&*lease.holder, b"a");
}

#[tokio::test(start_paused = true)]
async fn failover_never_shortens_a_lease() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let other = follower_of(leader);
    let sent = Instant::now();
    cluster.propose(leader, acquire("desk", "a", 10_000)).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.kill(leader).await;

    // Another holder tries until it gets the lease.
    let freed = async {
        loop {
            let outcome = cluster.propose(other, acquire("desk", "b", 10_000)).await;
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
    let cluster = Cluster::founded(3).await;
    let sent = Instant::now();
    cluster.propose(1, acquire("desk", "a", 300)).await;
    let serial = cluster.replica(1).local().serial();
    let mut watch = cluster.replica(2).watch();

    // The follower learns of the commit after the answer, so the lease first appears there, and then expires.
    let is_held = || cluster.replica(2).local().get(&key("desk")).is_some();
    while !is_held() {
        watch.changed().await;
    }
    while is_held() {
        watch.changed().await;
    }

    assert!(sent.elapsed() >= Duration::from_millis(300), "{:?}", sent.elapsed());
    assert!(sent.elapsed() < Duration::from_millis(350), "{:?}", sent.elapsed());
    assert!(cluster.replica(2).local().serial() > serial);
}

#[tokio::test(start_paused = true)]
async fn acknowledged_writes_survive_kill_of_all() {
    let mut cluster = Cluster::founded(3).await;
    for round in 1..=10 {
        assert_eq!(cluster.increment(1 + round as u64 % 3, "n").await, round);
        for id in 1..=3 {
            cluster.kill(id).await;
        }
        for id in 1..=3 {
            cluster.start(id).await;
        }
        cluster.leader().await;
        let reading = cluster.replica(2).read().await.expect("a quorum");
        assert_eq!(
            **reading.state().get(&key("n")).unwrap().value.string().unwrap(),
            *round.to_string().as_bytes()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn planned_stop_answers_everything() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let replica = cluster.replica(leader).clone();

    // The commands race with the drain.
    let work: Vec<_> = (0..200).map(|_| Action::Increment { key: key("n"), by: 1 }).collect();
    let (results, ()) = tokio::join!(replica.propose(work), replica.drain());
    assert!(results.iter().all(Result::is_ok), "{results:?}");

    let successor = cluster.leader().await;
    assert_ne!(successor, leader);

    // It answers until it stops.
    assert_eq!(cluster.increment(leader, "n").await, 201);
    let stopping = Instant::now();
    cluster.stop(leader).await;
    assert!(stopping.elapsed() < Duration::from_millis(100), "took {:?}", stopping.elapsed());
    assert_eq!(cluster.increment(successor, "n").await, 202);

    let last = cluster.replica(successor).tenures().pop().expect("recorded");
    assert_eq!((last.cause, last.node, last.from), (Cause::Drain, NodeId(successor), Some(NodeId(leader))));
}

#[tokio::test(start_paused = true)]
async fn leader_stops_without_followers() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    for follower in (1..=3).filter(|id| *id != leader) {
        cluster.replica(follower).drain().await;
    }
    let stopping = Instant::now();
    cluster.replica(leader).drain().await;
    assert!(stopping.elapsed() < Duration::from_millis(100), "took {:?}", stopping.elapsed());
}

#[tokio::test(start_paused = true)]
async fn leadership_goes_to_a_live_follower() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let first = follower_of(leader);
    let second = other_follower_of(leader);
    for (silent, live) in [(first, second), (second, first)] {
        // Both rounds begin with the same leader.
        cluster.leader().await;
        cluster
            .replica(1)
            .change(Change::Transfer(Some(NodeId(leader))), audit())
            .await
            .expect("transferred");

        cluster.isolate(silent);
        tokio::time::sleep(Duration::from_secs(1)).await;
        let started = Instant::now();
        let moved = cluster.replica(leader).change(Change::Transfer(None), audit()).await;
        assert_eq!(moved, Ok(NodeId(live)));
        assert!(started.elapsed() < Duration::from_millis(100), "took {:?}", started.elapsed());
        cluster.heal();
    }
}

#[tokio::test(start_paused = true)]
async fn follower_behind_purge_gets_snapshot() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 100;
    cluster.retain_bytes = 1;
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let members: Vec<_> = (1..=3).map(testing::cluster::member).collect();
    cluster.replica(1).init(&members).await.expect("founded");
    let leader = cluster.leader().await;
    let behind = follower_of(leader);

    cluster.kill(behind).await;
    for _ in 0..400 {
        cluster.increment(leader, "n").await;
    }
    // The log is purged within seconds.
    let purged = async {
        while cluster.replica(leader).status().purged == 0 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(30), purged).await.expect("the log is purged");

    cluster.start(behind).await;
    cluster.agree().await;
    assert!(cluster.replica(behind).metrics().snapshots_installed.get() > 0);
}

#[tokio::test(start_paused = true)]
async fn large_requests_become_several_entries() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let other = follower_of(leader);
    let value: std::sync::Arc<[u8]> = vec![b'x'; domain::limits::VALUE_BYTES_MAX].into();

    // Each request almost fills a log entry, so the concurrent ones cannot share one.
    let request = |name: String| {
        let pairs = (0..14).map(|i| (key(&format!("{name}-{i}")), value.clone())).collect();
        cluster.replica(other).propose(vec![Action::SetMany { pairs, if_none_exist: false }])
    };

    let all = futures_util::future::join_all((0..16).map(|n| request(format!("large{n}")))).await;
    for results in all {
        assert_eq!(results[0].as_ref().map(|outcome| &outcome.answer), Ok(&Answer::Changed(true)));
    }
    cluster.agree().await;
    assert_eq!(cluster.replica(leader).local().keys().len(), 16 * 14);
}

#[tokio::test(start_paused = true)]
async fn transfer_under_load_is_recorded() {
    let cluster = Cluster::founded(3).await;
    let busy = async {
        loop {
            let work = vec![Action::Increment { key: key("n"), by: 1 }; 20];
            let _ = cluster.replica(1).propose(work).await;
        }
    };

    let transfers = async {
        for round in 0..10 {
            let to = NodeId(1 + round % 3);
            let from = NodeId(cluster.leader().await);
            let moved = cluster.replica(1).change(Change::Transfer(Some(to)), audit()).await;
            assert_eq!(moved, Ok(to));
            assert_eq!(NodeId(cluster.leader().await), to);
            let last = cluster.replica(to.0).tenures().pop().expect("recorded");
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
        let cluster = Cluster::founded(nodes).await;
        for to in 1..=nodes {
            let started = Instant::now();
            let moved = cluster.replica(1).change(Change::Transfer(Some(NodeId(to))), audit()).await;
            assert_eq!(moved, Ok(NodeId(to)));
            assert_eq!(cluster.leader().await, to);
            assert!(started.elapsed() < Duration::from_millis(250), "took {:?}", started.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn distant_nodes_elect_and_write() {
    let mut cluster = Cluster::new();
    cluster.spread(Duration::from_millis(80));
    cluster.found(3).await;
    let leader = cluster.leader().await;
    for count in 1..=20 {
        assert_eq!(cluster.increment(leader, "n").await, count);
    }

    let term = cluster.replica(leader).status().term;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(cluster.replica(leader).status().term, term, "the leader is not deposed");

    cluster.kill(leader).await;
    let next = cluster.leader().await;
    assert_eq!(cluster.increment(next, "n").await, 21);
}
