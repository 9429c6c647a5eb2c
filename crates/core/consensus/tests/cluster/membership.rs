//! Changes of members while the group works.

use std::time::Duration;

use consensus::limits::OUTCOME_WAIT;
use consensus::{AdminError, Change, ReadError};
use domain::NodeId;
use testing::cluster::{Cluster, audit, member};
use tokio::time::{sleep, timeout};

use crate::{follower_of, third_node};

/// An address at which no initial member listens.
pub(crate) const NEW_ADDRESS: u64 = 9;

/// Adds a member that has caught up and does not vote.
pub(crate) async fn add_learner(cluster: &mut Cluster, leader: u64) -> u64 {
    let added =
        cluster.replica(leader).change(Change::AddLearner(member(NEW_ADDRESS).contact()), audit()).await;
    let newcomer = added.expect("added").0;
    cluster.start_at(newcomer, NEW_ADDRESS).await;
    cluster.agree().await;
    newcomer
}

#[tokio::test(start_paused = true)]
async fn moved_member_is_reached_again() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let node = follower_of(leader);
    cluster.kill(node).await;
    let moved = Change::Update(Box::new(member(NEW_ADDRESS).contact().member(NodeId(node), true)));
    let refused = cluster.replica(leader).change(moved.clone(), audit()).await;
    assert!(matches!(refused, Err(AdminError::Refused(_))), "it is not there yet: {refused:?}");

    cluster.start_at(node, NEW_ADDRESS).await;
    cluster.replica(leader).change(moved, audit()).await.expect("it answers there");
    cluster.increment(leader, "n").await;
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn removed_node_causes_no_election() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let removed = follower_of(leader);
    cluster.increment(leader, "n").await;
    let term = cluster.replica(leader).status().term;

    // The removed node keeps running, and gets no heartbeat for many election timeouts.
    cluster.replica(leader).change(Change::Remove(NodeId(removed)), audit()).await.expect("removed");
    sleep(Duration::from_secs(10)).await;

    assert_eq!(cluster.replica(leader).status().term, term);
    assert_eq!(cluster.increment(leader, "n").await, 2);
}

#[tokio::test(start_paused = true)]
async fn removal_ends_waiting_read() {
    let cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let removed = follower_of(leader);
    cluster.replica(leader).change(Change::Remove(NodeId(removed)), audit()).await.expect("removed");
    cluster.increment(leader, "n").await;

    // The node can find itself cut off before it learns of its removal.
    let read = timeout(OUTCOME_WAIT / 2, cluster.replica(removed).read()).await;
    assert!(read.expect("it does not wait for an entry").is_err());

    sleep(OUTCOME_WAIT).await;
    assert_eq!(cluster.replica(removed).read().await.err(), Some(ReadError::OutOfService));
}

/// Waits until a node stores no address overrides. Only the line of an override has a tab.
async fn until_overrides_removed(cluster: &Cluster, id: u64) {
    let has_overrides = || cluster.disks[&id].bytes("MOVED").is_some_and(|text| text.contains(&b'\t'));
    let removed = async {
        while has_overrides() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(30), removed).await.expect("the addresses are in the log");
}

#[tokio::test(start_paused = true)]
async fn later_address_overrides_stored_one() {
    let mut cluster = Cluster::founded(5).await;
    let leader = cluster.leader().await;
    let away = 1 + leader % 5;
    let moving = 1 + (leader + 1) % 5;

    // A stopped node stores one address for a member, and then the log gets another.
    cluster.kill(away).await;
    let outdated_address = 8;
    cluster.tell_moved(away, moving, outdated_address);
    cluster.kill(moving).await;
    cluster.start_at(moving, NEW_ADDRESS).await;
    let moved = Change::Update(Box::new(member(NEW_ADDRESS).contact().member(NodeId(moving), true)));
    cluster.replica(leader).change(moved, audit()).await.expect("it answers there");

    cluster.start(away).await;
    until_overrides_removed(&cluster, away).await;
    cluster.agree().await;
    let members = cluster.replica(away).members();
    assert_eq!(
        members.iter().find(|member| member.id.0 == moving).map(|member| &*member.peer),
        Some("peer9")
    );
}

#[tokio::test(start_paused = true)]
async fn group_survives_change_of_all_addresses() {
    let new_address = |id: u64| id + 6;
    let mut cluster = Cluster::founded(3).await;
    cluster.increment(1, "n").await;
    cluster.agree().await;
    for id in 1..=3 {
        cluster.kill(id).await;
    }
    for id in 1..=3 {
        // A node reads its own address from its config file.
        for other in (1..=3).filter(|other| *other != id) {
            cluster.tell_moved(id, other, new_address(other));
        }
        cluster.start_at(id, new_address(id)).await;
    }
    cluster.leader().await;
    assert_eq!(cluster.increment(1, "n").await, 2);

    // Then the log has the addresses, and the stored ones are removed.
    for id in 1..=3 {
        until_overrides_removed(&cluster, id).await;
    }
    cluster.agree().await;
    let members = cluster.replica(2).members();
    assert!(members.iter().all(|member| member.peer == format!("peer{}", new_address(member.id.0))));
}

#[tokio::test(start_paused = true)]
async fn learner_is_promoted_and_voter_removed() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let via = follower_of(leader);

    // The address is known beforehand, the id is not.
    let added = cluster.replica(via).change(Change::AddLearner(member(NEW_ADDRESS).contact()), audit()).await;
    let id = added.expect("added").0;
    assert!(id > 3, "a later id is a serial: {id}");
    let early = cluster.replica(via).change(Change::Promote(NodeId(id)), audit()).await;
    assert!(matches!(early, Err(AdminError::Refused(_))), "nothing was replicated to it yet: {early:?}");

    cluster.start_at(id, NEW_ADDRESS).await;
    let promoted = async {
        while cluster.replica(via).change(Change::Promote(NodeId(id)), audit()).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(30), promoted).await.expect("it catches up");

    let removed = third_node(leader, via);
    cluster.replica(via).change(Change::Remove(NodeId(removed)), audit()).await.expect("removed");
    cluster.kill(removed).await;
    let leader = cluster.leader().await;
    cluster.increment(id, "n").await;

    let ids: Vec<u64> = cluster.replica(leader).members().iter().map(|member| member.id.0).collect();
    assert!(ids.contains(&id) && !ids.contains(&removed), "{ids:?}");
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn wiped_member_cannot_rejoin() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let wiped = follower_of(leader);
    cluster.kill(wiped).await;
    cluster.wipe(wiped);
    cluster.start(wiped).await;
    sleep(Duration::from_secs(5)).await;
    cluster.increment(leader, "n").await;
    assert_eq!(cluster.replica(wiped).status().cluster_id, None);
    assert_eq!(cluster.replica(wiped).status().applied, 0, "nothing was replicated to it");
    assert!(cluster.replica(wiped).metrics().peer_requests_refused.get() > 0);
}

#[tokio::test(start_paused = true)]
async fn founding_runs_once_and_names_missing_node() {
    let mut cluster = Cluster::new();
    cluster.start(1).await;
    let members: Vec<_> = (1..=2).map(member).collect();
    let alone = cluster.replica(1).init(&members).await;
    let Err(AdminError::Refused(why)) = alone else { panic!("{alone:?}") };
    assert!(why.contains("node 2"), "{why}");

    cluster.start(2).await;
    cluster.replica(1).init(&members).await.expect("the same founding goes on");

    let again = cluster.replica(1).init(&members).await;
    assert!(matches!(again, Err(AdminError::Refused(_))), "{again:?}");
    cluster.leader().await;
}

#[tokio::test(start_paused = true)]
async fn founding_resumes_after_disk_failure() {
    for failing in 1..=2 {
        let mut cluster = Cluster::new();
        for id in 1..=3 {
            cluster.start(id).await;
        }
        let members: Vec<_> = (1..=3).map(member).collect();

        // Under paused time, a sleep ends only when nothing else can run. So everything that nodes do at
        // their start is done.
        sleep(Duration::from_secs(1)).await;

        // The first two syncs are those of a spare segment and of the identity itself. The next one is that
        // of the directory, when the file has its name already.
        cluster.disks[&failing].fail_sync_in(2);
        let failed = cluster.replica(1).init(&members).await;
        let Err(AdminError::Refused(why)) = failed else { panic!("{failed:?}") };
        assert!(why.contains("syncing the directory of memory:/IDENTITY"), "node {failing}: {why}");
        cluster.replica(1).init(&members).await.expect("the same founding goes on");
        cluster.leader().await;
        cluster.agree().await;
    }
}

#[tokio::test(start_paused = true)]
async fn next_leader_finishes_promotion() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    let newcomer = add_learner(&mut cluster, leader).await;
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|id| *id != leader).collect();

    // The change follows its audit record.
    let change_index = cluster.replica(leader).status().last_log + 2;
    let replica = cluster.replica(leader).clone();
    let promotion =
        tokio::spawn(async move { replica.change(Change::Promote(NodeId(newcomer)), audit()).await });

    // The change reaches every node, and the leader dies before it gets an acknowledgement. The loop yields
    // instead of sleeping, because during a sleep the change would commit.
    let has_change = |at: u64| cluster.replica(at).status().last_log >= change_index;
    for turn in 0.. {
        if has_change(leader) {
            break;
        }
        assert!(turn < 100_000, "the change does not begin");
        tokio::task::yield_now().await;
    }
    others.iter().for_each(|other| cluster.hold(*other, leader));
    let arrived = async {
        while !others.iter().all(|other| has_change(*other)) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_secs(1), arrived).await.expect("the change is everywhere");
    assert!(cluster.replica(leader).status().committed < change_index);
    cluster.kill(leader).await;
    promotion.abort();

    let is_voter = |at: u64| {
        let members = cluster.replica(at).members();
        members.iter().any(|member| member.id.0 == newcomer && member.voter)
    };
    let finished = async {
        while !others.iter().all(|other| is_voter(*other)) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(5), finished).await.expect("the next leader commits the change");
}

#[tokio::test(start_paused = true)]
async fn leader_survives_purge_before_new_member() {
    let mut cluster = Cluster::new();
    cluster.snapshot_entries = 50;
    cluster.retain_bytes = 1;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    let added =
        cluster.replica(leader).change(Change::AddLearner(member(NEW_ADDRESS).contact()), audit()).await;
    let newcomer = added.expect("added").0;

    // The leader keeps trying to send entries to the new member, and the log is purged meanwhile.
    let mut purges = Vec::new();
    let purged = async {
        while purges.len() < 3 {
            cluster.increment(leader, "n").await;
            sleep(Duration::from_millis(5)).await;
            purges.push(cluster.replica(leader).status().purged);
            purges.dedup();
        }
    };
    timeout(Duration::from_secs(30), purged).await.expect("the log is purged");

    cluster.start_at(newcomer, NEW_ADDRESS).await;
    cluster.agree().await;
    assert!(cluster.replica(newcomer).metrics().snapshots_installed.get() > 0);
    assert_eq!(cluster.leader().await, leader);
}
