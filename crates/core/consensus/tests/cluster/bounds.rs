//! Limits of a group: what it refuses, so that nothing grows without end.

use std::time::Duration;

use consensus::ProposeError;
use domain::Audit;
use domain::limits::{OUTCOME_BYTES, OUTCOMES_BYTES_MAX, VALID_MS, VALUE_BYTES_MAX};
use domain::trading::command::TradingAction;
use domain::trading::scope::Subject;
use domain::{Action, Answer, Expiry, Outcome, SetCondition};
use testing::cluster::{Cluster, client_request, key};
use tokio::time::{Instant, sleep, sleep_until};

use crate::follower_of;

const FULL: ProposeError = ProposeError::Overloaded("too many outcomes kept for deduplication");

/// Sets the key `k`. With `previous`, the answer contains the value that was there before.
fn set(value: &[u8], condition: SetCondition, previous: bool) -> Action {
    Action::Set { key: key("k"), value: value.into(), condition, expiry: Expiry::Never, previous }
}

fn increment() -> Action {
    Action::Increment { key: key("n"), by: 1 }
}

fn engage_kill_switch() -> Action {
    let audit = Box::new(Audit {
        wall_ms: 0,
        actor: "ann".into(),
        action: "kill-switch engage".into(),
        subject: "all".into(),
        reason: "odd fills".into(),
    });
    Action::Trading(Box::new(TradingAction::SetKillSwitch { subject: Subject::All, engaged: true, audit }))
}

/// Returns three nodes with a long value at `k`.
async fn cluster_with_long_value() -> Cluster {
    let mut cluster = Cluster::new();
    // The store would hold every answer in full.
    cluster.keeps_state = false;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    cluster.propose(leader, set(&[7; VALUE_BYTES_MAX], SetCondition::Always, false)).await;
    cluster
}

/// Proposes more commands than the deduplication table holds. The outcome of each contains the long value
/// that it found.
async fn fill_table(cluster: &Cluster, leader: u64) -> Vec<Result<Outcome, ProposeError>> {
    let batch = || (0..1024).map(|_| set(b"", SetCondition::IfAbsent, true)).collect::<Vec<_>>();
    let mut results = Vec::new();
    while results.len() < OUTCOMES_BYTES_MAX / VALUE_BYTES_MAX {
        results.extend(cluster.replica(leader).propose(batch()).await);
    }
    results
}

#[tokio::test(start_paused = true)]
async fn commands_wait_for_room_in_order() {
    let cluster = cluster_with_long_value().await;
    let leader = cluster.leader().await;
    let other = follower_of(leader);
    let filled_at = Instant::now();
    let results = fill_table(&cluster, leader).await;
    assert!(results.contains(&Err(FULL)), "nothing more can be remembered");

    // The commands come less than `ROOM_WAIT` before the oldest deduplication entries expire.
    let first_expiry = filled_at + Duration::from_millis(VALID_MS);
    sleep_until(first_expiry - Duration::from_millis(900)).await;

    let at_leader = cluster.replica(leader).propose((0..500).map(|_| increment()).collect());
    let at_follower = cluster.replica(other).propose((0..500).map(|_| increment()).collect());
    let (at_leader, at_follower) = tokio::join!(at_leader, at_follower);
    assert!(Instant::now() >= first_expiry, "nothing is forgotten early");
    for results in [&at_leader, &at_follower] {
        let counted: Vec<i64> = results
            .iter()
            .map(|result| match result.as_ref().expect("it waited for room").answer {
                Answer::Integer(count) => count,
                ref other => panic!("{other:?}"),
            })
            .collect();
        assert!(counted.is_sorted(), "{counted:?}");
    }
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn full_deduplication_table_refuses_commands() {
    let cluster = cluster_with_long_value().await;
    let leader = cluster.leader().await;
    let other = follower_of(leader);
    let first = cluster
        .replica(other)
        .propose_as(client_request(1, "increment"), increment())
        .await
        .expect("there is room");

    let results = fill_table(&cluster, leader).await;
    // The last entry was proposed with room for answers without a value: `apply` itself refused the rest.
    let taken = results.iter().filter(|result| result.is_ok()).count();
    assert!(taken.abs_diff(OUTCOMES_BYTES_MAX / (VALUE_BYTES_MAX + OUTCOME_BYTES)) <= 1, "{taken}");
    assert!(results[taken..].iter().all(|result| *result == Err(FULL)));

    let metrics = cluster.replica(leader).metrics();
    let proposed = metrics.commands_proposed.get();
    for at in [leader, other] {
        for result in cluster.replica(at).propose((0..500).map(|_| increment()).collect()).await {
            assert_eq!(result, Err(FULL));
        }
    }
    // While it waits for room, the leader commits ticks.
    assert!(metrics.commands_proposed.get() - proposed < 500, "nothing but ticks");

    // While a command waits for room, repeated commands and those that stop trading pass it.
    let started = Instant::now();
    let late = cluster.replica(leader).propose(vec![increment()]);
    let others = async {
        let again = cluster
            .replica(other)
            .propose_as(client_request(1, "increment"), increment())
            .await
            .expect("it takes no room");
        assert!(again.repeated && again.made == first.made, "{again:?}");
        let stopped = cluster
            .replica(other)
            .propose_as(client_request(2, "kill"), engage_kill_switch())
            .await
            .expect("room is kept for it");
        assert!(matches!(stopped.answer, Answer::Trading(_)), "{stopped:?}");
        started.elapsed()
    };
    let (late, others) = tokio::join!(late, others);
    assert_eq!(late, [Err(FULL)]);
    assert!(others < started.elapsed() / 2, "they waited {others:?}");

    // Ticks go on, and the deduplication entries expire after 10 s. Only the first increment has run so far.
    sleep(Duration::from_secs(11)).await;
    let outcome = cluster.propose(other, increment()).await;
    assert_eq!(outcome.answer, Answer::Integer(2), "what was refused did not run");
    cluster.agree().await;
}
