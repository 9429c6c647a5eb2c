//! Memory that fills up: the smallest voter limits the state, and only commands that enlarge it are refused.

use consensus::limits::SURVEY_INTERVAL;
use consensus::{AdminError, Change, ProposeError};
use domain::{Action, Expiry, NodeId, SetCondition};
use testing::cluster::{Cluster, audit, client_request, key, member};
use tokio::time::sleep;

/// Memory for a state of 1 MiB.
const SMALL: usize = 16 << 20;

const VALUE_BYTES: usize = 8 << 10;
/// This many values of [`VALUE_BYTES`] are 1 MiB.
const KEYS_TO_FILL: usize = 128;

fn set(name: &str, bytes: usize, condition: SetCondition) -> Action {
    let value = vec![b'v'; bytes].into();
    Action::Set { key: key(name), value, condition, expiry: Expiry::Never, previous: false }
}

async fn is_refused(cluster: &Cluster, at: u64, action: Action) -> bool {
    match cluster.replica(at).propose(vec![action]).await.remove(0) {
        Ok(_) => false,
        Err(ProposeError::MemoryLow) => true,
        Err(error) => panic!("node {at}: {error}"),
    }
}

/// Writes keys up to the capacity of a small node. Returns whether the last one was refused.
async fn fill(cluster: &Cluster) -> bool {
    let mut is_full = false;
    for number in 0..KEYS_TO_FILL {
        is_full = is_refused(cluster, 1, set(&number.to_string(), VALUE_BYTES, SetCondition::Always)).await;
    }
    is_full
}

/// Returns a full cluster whose node 3 is small.
async fn full_cluster() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.memory_limits.insert(3, SMALL);
    cluster.found(3).await;
    sleep(3 * SURVEY_INTERVAL).await;

    assert!(fill(&cluster).await);
    cluster
}

#[tokio::test(start_paused = true)]
async fn full_memory_refuses_only_growth() {
    let cluster = full_cluster().await;
    // A move renames the key, and so adds nothing.
    let copy = |moves| Action::Copy { from: key("1"), to: key("a"), if_absent: false, moves };

    let expiring = |expiry| {
        let value = vec![b'v'].into();
        Action::Set { key: key("new"), value, condition: SetCondition::Always, expiry, previous: false }
    };
    let wall_ms = cluster.replica(1).local().wall_ms().expect("a leader has recorded its clock");

    for (action, grows) in [
        (expiring(Expiry::AtWallMs(wall_ms + 60_000)), true),
        (expiring(Expiry::AtWallMs(i64::MAX)), true),
        (set("0", VALUE_BYTES + 1, SetCondition::Always), true),
        (set("0", VALUE_BYTES + 1, SetCondition::IfAbsent), false),
        (set("0", VALUE_BYTES, SetCondition::Always), false),
        (set("new", 1, SetCondition::IfAbsent), true),
        (set("new", 1, SetCondition::IfPresent), false),
        (copy(false), true),
        (copy(true), false),
    ] {
        assert_eq!(is_refused(&cluster, 1, action.clone()).await, grows, "{action:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn retry_at_lagging_node_gets_its_outcome() {
    let cluster = full_cluster().await;
    let leader = cluster.leader().await;
    let lagging = 1 + leader % 3;
    let write = async |at| {
        let action = set("new", 1, SetCondition::IfAbsent);
        cluster.replica(at).propose_as(client_request(1, "set"), action).await.map(|outcome| outcome.answer)
    };
    cluster.agree().await;

    // The lagging node misses both the room and the first attempt.
    cluster.hold(leader, lagging);
    for name in ["0", "1"] {
        cluster.propose(leader, Action::Take { key: key(name) }).await;
    }
    let first = write(leader).await.expect("there is room");

    cluster.heal();
    assert_eq!(write(lagging).await, Ok(first));
}

#[tokio::test(start_paused = true)]
async fn restarted_node_remembers_silent_voter() {
    let mut cluster = full_cluster().await;
    cluster.kill(3).await;
    cluster.kill(1).await;

    cluster.start(1).await;
    sleep(2 * SURVEY_INTERVAL).await;
    assert!(is_refused(&cluster, 1, set("new", 1, SetCondition::Always)).await);
}

#[tokio::test(start_paused = true)]
async fn small_learner_is_not_promoted() {
    let mut cluster = Cluster::founded(3).await;
    assert!(!fill(&cluster).await);

    let added = cluster.replica(1).change(Change::AddLearner(member(9).contact()), audit()).await;
    let NodeId(id) = added.expect("added");
    cluster.memory_limits.insert(id, SMALL);
    cluster.start_at(id, 9).await;
    sleep(SURVEY_INTERVAL).await;

    let promotion = cluster.replica(1).change(Change::Promote(NodeId(id)), audit()).await;
    let Err(AdminError::Refused(why)) = promotion else { panic!("{promotion:?}") };
    assert!(why.contains("can hold 1 MiB in its 16 MiB of memory"), "{why}");
}
