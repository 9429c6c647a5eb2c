//! The records of outages in a running group. The wall clocks of its nodes differ by more than a second.

use std::time::Duration;

use domain::{Action, Outage, OutageCause};
use testing::cluster::{Cluster, key};
use tokio::time::{Instant, sleep};

/// Time in which the leader compares the clocks, and records them.
const SETTLE: Duration = Duration::from_secs(6);

/// Returns delays that put a fault at each moment between two ticks of an idle leader.
fn phases() -> impl Iterator<Item = Duration> {
    (0..1_000).step_by(125).map(Duration::from_millis)
}

/// Returns an idle cluster and its leader. A lease is held, so that outages are timed closely.
async fn with_lease(phase: Duration) -> (Cluster, u64) {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let holder = (*b"a").into();
    cluster
        .propose(leader, Action::Acquire { key: key("desk"), holder, ttl_ms: 600_000, take_over: false })
        .await;
    sleep(SETTLE + phase).await;
    (cluster, leader)
}

/// Asserts that the group has one outage, which lasted from `since` until the next write.
async fn assert_one_outage(cluster: &Cluster, at: u64, since: Instant, cause: OutageCause) {
    while cluster.replica(at).propose(vec![Action::Tick]).await[0].is_err() {
        assert!(since.elapsed() < Duration::from_secs(60), "the group is still down");
        sleep(Duration::from_millis(20)).await;
    }
    let waited_ms = since.elapsed().as_millis() as i64;
    sleep(Duration::from_secs(1)).await;

    let state = cluster.replica(at).local();
    let down: Vec<&Outage> = state
        .monitor()
        .uptime()
        .expect("records")
        .outages
        .iter()
        .filter(|outage| !outage.cause.is_unknown())
        .collect();
    let [outage] = down[..] else { panic!("{down:?}") };
    let error_ms = (outage.end_ms - outage.start_ms).abs_diff(waited_ms);
    // The start is known to 200 ms while a lease is held.
    assert!(outage.cause == cause && error_ms <= 300, "{outage:?} after {waited_ms} ms");
}

#[tokio::test(start_paused = true)]
async fn failover_is_timed_despite_clock_skew() {
    for phase in phases() {
        let (mut cluster, leader) = with_lease(phase).await;
        let since = Instant::now();
        let others = Vec::from_iter((1..=3).filter(|id| *id != leader));
        cluster.kill(leader).await;
        let next = cluster.leader_among(&others).await;
        assert_one_outage(&cluster, next, since, OutageCause::Crash).await;
    }
}

#[tokio::test(start_paused = true)]
async fn lost_quorum_is_one_outage() {
    for phase in phases() {
        let (cluster, leader) = with_lease(phase).await;
        let since = Instant::now();
        (1..=3).for_each(|id| cluster.isolate(id));
        sleep(Duration::from_secs(4)).await;
        cluster.heal();
        assert_one_outage(&cluster, leader, since, OutageCause::Quorum).await;
    }
}

/// The followers still answer heartbeats, which must not count as a sign of health while a write waits.
#[tokio::test(start_paused = true)]
async fn disk_stall_counts_from_waiting_write() {
    for phase in phases() {
        let (cluster, leader) = with_lease(phase).await;
        let since = Instant::now();
        cluster.stall_disks(Duration::from_millis(1_500));
        assert_one_outage(&cluster, leader, since, OutageCause::Quorum).await;
    }
}

/// The followers read the last heartbeats of a dead leader long after it has sent them, as they do after a
/// pause of their machines.
#[tokio::test(start_paused = true)]
async fn late_heartbeats_shorten_no_outage() {
    for phase in phases() {
        let (mut cluster, leader) = with_lease(phase).await;
        let others = Vec::from_iter((1..=3).filter(|id| *id != leader));
        let pause = Duration::from_secs(2);
        let since = Instant::now() - pause;

        others.iter().for_each(|id| cluster.hold(leader, *id));
        sleep(Duration::from_millis(60)).await;
        cluster.skip_time(pause);
        cluster.heal();
        sleep(Duration::from_millis(1)).await;

        cluster.kill(leader).await;
        let next = cluster.leader_among(&others).await;
        assert_one_outage(&cluster, next, since, OutageCause::Quorum).await;
    }
}

/// The stopping leader finds no successor, so no hand-over notes the time in the log.
#[tokio::test(start_paused = true)]
async fn planned_stop_of_all_is_timed() {
    for phase in phases() {
        let (mut cluster, leader) = with_lease(phase).await;
        let since = Instant::now();
        for id in (1..=3).filter(|id| *id != leader).chain([leader]) {
            cluster.replica(id).drain().await;
        }
        for id in 1..=3 {
            cluster.kill(id).await;
        }

        sleep(Duration::from_secs(2)).await;
        for id in 1..=3 {
            cluster.start(id).await;
        }
        assert_one_outage(&cluster, leader, since, OutageCause::Restart).await;
    }
}

/// The log time jumps, as it does for a leader whose machine was paused.
#[tokio::test(start_paused = true)]
async fn pause_counts_from_its_start() {
    for phase in phases() {
        for (pause_ms, is_outage) in [(700, false), (1_100, true)] {
            let (cluster, leader) = with_lease(phase).await;
            cluster.skip_log_time(Duration::from_millis(pause_ms));
            cluster.increment(leader, "n").await;

            let state = cluster.replica(leader).local();
            let outages = &state.monitor().uptime().expect("records").outages;
            let lengths_ms = Vec::from_iter(outages.iter().map(|it| it.end_ms.abs_diff(it.start_ms)));
            assert_eq!(lengths_ms.len(), usize::from(is_outage), "{outages:?} at {phase:?}");
            assert!(lengths_ms.iter().all(|ms| ms.abs_diff(pause_ms) <= 200), "{outages:?} at {phase:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_group_records_nothing_more() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    sleep(SETTLE).await;
    let before = cluster.replica(leader).local().monitor().uptime().cloned();
    sleep(Duration::from_secs(10)).await;
    assert_eq!(cluster.replica(leader).local().monitor().uptime(), before.as_ref());
    assert!(before.is_some_and(|uptime| uptime.outages.is_empty()));
}
