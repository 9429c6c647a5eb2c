//! A new group from the state of a lost one: what it keeps, what it blocks, and attempts that are
//! interrupted.

use std::time::Duration;

use consensus::{AdminError, BackupPoint, Member, Restoration, Restored};
use domain::trading::Subject;
use domain::{Action, Answer, Digest, Epoch, Image, Serial, Token};
use testing::cluster::{Cluster, audit, key, member};
use tokio::time::sleep;

const TTL_MS: u64 = 10_000;

/// Id of the restored cluster.
const CLUSTER_ID: [u8; 16] = [9; 16];

/// Serials that the lost group may have used after its backup.
const SKIPPED_SERIALS: u64 = 1_000_000_000;

/// State of a lost group.
pub(crate) struct Backup {
    point: BackupPoint,
    image: Image,
    digest: Digest,
}

pub(crate) async fn back_up(cluster: &Cluster, id: u64) -> Backup {
    let (point, _) = cluster.replica(id).backup_point().await.expect("something was applied");
    let state = cluster.replica(id).local();
    Backup { point, image: state.image(), digest: state.digest() }
}

/// Replaces all nodes with empty ones.
pub(crate) async fn lose_all(cluster: &mut Cluster) {
    for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
        cluster.kill(id).await;
        cluster.wipe(id);
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
}

/// Restores a backup through node 1. The new tokens get the given `epoch`.
pub(crate) async fn restore(cluster: &Cluster, backup: &Backup, epoch: u16) -> Result<Restored, AdminError> {
    let founders: Vec<Member> = (1..=3).map(member).collect();
    let restoration = Restoration {
        cluster_id: CLUSTER_ID,
        founders,
        term: backup.point.term,
        index: backup.point.index,
        epoch: Epoch::new(epoch).expect("an epoch"),
        serials_above: Serial(backup.point.serial.0 + SKIPPED_SERIALS),
        audit: audit(),
    };
    cluster.replica(1).restore(restoration, backup.image.clone(), backup.digest).await
}

/// Tries to take the lease. Returns whether it was granted, and the token of its present holder.
async fn acquire(cluster: &Cluster, at: u64, holder: &str) -> (bool, Token) {
    let take = Action::Acquire {
        key: key("desk"),
        holder: holder.as_bytes().into(),
        ttl_ms: TTL_MS,
        take_over: false,
    };
    match cluster.propose(at, take).await.answer {
        Answer::Lease { granted, lease: Some(lease) } => (granted, lease.token),
        answer => panic!("{answer:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn restored_group_fences_the_lost_one() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    for _ in 0..5 {
        cluster.increment(leader, "n").await;
    }
    let (_, token) = acquire(&cluster, leader, "a").await;
    cluster.agree().await;
    let backup = back_up(&cluster, leader).await;
    assert_eq!(backup.digest, backup.point.digest);
    lose_all(&mut cluster).await;

    let restored = restore(&cluster, &backup, 3).await.expect("restored");
    assert_eq!(restored.history_files_missing, 0);
    let leader = cluster.leader().await;
    cluster.agree().await;
    assert_eq!(cluster.replica(2).cluster_id(), Some(CLUSTER_ID));
    assert_eq!(cluster.increment(leader, "n").await, 6, "nothing up to the backup is lost");
    assert!(cluster.replica(leader).local().serial() > Serial(backup.point.serial.0 + SKIPPED_SERIALS));

    // The old lease is blocked for its whole TTL, also for its holder.
    assert_eq!(acquire(&cluster, leader, "b").await, (false, token), "it is blocked");
    let renew = Action::Renew { key: key("desk"), holder: (*b"a").into(), token: Some(token), ttl_ms: None };
    let renewed = cluster.propose(leader, renew).await.answer;
    assert!(matches!(renewed, Answer::Lease { granted: false, .. }), "{renewed:?}");
    sleep(Duration::from_millis(TTL_MS)).await;
    let (granted, next) = acquire(&cluster, leader, "b").await;
    assert!(granted && next.epoch().get() == 3, "{next} after {token}");
    assert!(
        cluster.replica(leader).local().trading().controls().switches().kills.contains_key(&Subject::All)
    );

    // No node takes itself for a member of the lost group that has lost its log.
    sleep(Duration::from_secs(20)).await;
    assert!((1..=3).all(|id| cluster.replica(id).status().fault.is_none()));
    restore(&cluster, &backup, 4).await.expect_err("it has data");
}

#[tokio::test(start_paused = true)]
async fn restored_group_survives_restarts() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    cluster.increment(leader, "n").await;
    cluster.agree().await;
    let backup = back_up(&cluster, leader).await;
    lose_all(&mut cluster).await;
    restore(&cluster, &backup, 1).await.expect("restored");
    cluster.agree().await;
    for id in 1..=3 {
        cluster.kill(id).await;
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let leader = cluster.leader().await;
    assert_eq!(cluster.increment(leader, "n").await, 2);
}

#[tokio::test(start_paused = true)]
async fn token_epoch_of_the_backup_is_refused() {
    let mut cluster = Cluster::founded(3).await;
    let leader = cluster.leader().await;
    cluster.agree().await;
    let backup = back_up(&cluster, leader).await;
    lose_all(&mut cluster).await;
    restore(&cluster, &backup, 2).await.expect("restored");

    // The second backup is of a cluster in epoch 2.
    let leader = cluster.leader().await;
    cluster.agree().await;
    let backup = back_up(&cluster, leader).await;
    lose_all(&mut cluster).await;

    for epoch in 1..=2 {
        let refused = restore(&cluster, &backup, epoch).await.expect_err("it was used");
        assert!(refused.to_string().contains("fencing tokens of epoch 2"), "{refused}");
    }
    restore(&cluster, &backup, 3).await.expect("restored");
}

/// Wherever the power fails at the founding node, the group is there after a restart, or the restore can be
/// repeated.
#[tokio::test(start_paused = true)]
async fn interrupted_restore_can_be_repeated() {
    let mut repeated = 0;
    for point in (0..24).step_by(4) {
        let mut cluster = Cluster::founded(3).await;
        let leader = cluster.leader().await;
        cluster.increment(leader, "n").await;
        cluster.agree().await;
        let backup = back_up(&cluster, leader).await;
        lose_all(&mut cluster).await;

        cluster.disks[&1].lose_power_in(point);
        let _ = restore(&cluster, &backup, 1).await;
        cluster.kill(1).await;
        cluster.disks[&1].crash();
        cluster.start(1).await;

        // The second attempt is refused if the first one had installed its state.
        if restore(&cluster, &backup, 2).await.is_ok() {
            repeated += 1;
        }
        let leader = cluster.leader().await;
        assert_eq!(cluster.increment(leader, "n").await, 2, "point {point}");
        assert!(acquire(&cluster, leader, "a").await.1.epoch().get() > 0, "point {point}");
    }
    assert!(repeated > 0, "{repeated}");
}
