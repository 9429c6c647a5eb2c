//! Nodes with first admins: none is ever open, and after the first state only the log decides.

use std::sync::Arc;
use std::time::Duration;

use consensus::{AdminError, Change, FirstUser, FirstUsers, Member, ProposeError};
use domain::{Access, AccessAction, Action, FeatureLevel, Rights, Role, Token, TokenHash, UserName};
use futures_util::StreamExt;
use parking_lot::Mutex;
use testing::cluster::{Cluster, audit, member};
use tokio::time::{sleep, timeout};

use crate::membership::NEW_ADDRESS;
use crate::restoring::{back_up, lose_all, restore};

/// Each admin with a byte. The hash of its token repeats that byte, and the tests name the token by it.
const ADMINS: [(&str, u8); 2] = [("admin", 1), ("backup", 2)];

fn first_admins(admins: &[(&str, u8)]) -> FirstUsers {
    FirstUsers(admins.iter().map(|(name, byte)| first_user(name, Role::Admin, *byte)).collect())
}

/// Returns the users of a set-up: `admin` with the token 1, and `backup` with its own role and this token.
fn with_backup_role(byte: u8) -> FirstUsers {
    FirstUsers([first_user("admin", Role::Admin, 1), first_user("backup", Role::Backup, byte)].into())
}

fn first_user(name: &str, role: Role, byte: u8) -> (UserName, FirstUser) {
    (name.parse().expect("a name"), FirstUser { role, token: Some(TokenHash([byte; 32])) })
}

/// Returns three running nodes with [`ADMINS`], before `init`.
async fn started() -> Cluster {
    started_with(first_admins(&ADMINS)).await
}

async fn started_with(users: FirstUsers) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.first_users = users;
    for id in 1..=3 {
        cluster.start(id).await;
    }
    cluster
}

async fn founded() -> Cluster {
    let cluster = started().await;
    init(&cluster).await.expect("founded");
    cluster.agree().await;
    cluster
}

fn founders() -> Vec<Member> {
    (1..=3).map(member).collect()
}

async fn init(cluster: &Cluster) -> Result<(), AdminError> {
    cluster.replica(1).init(&founders()).await
}

/// Returns the tokens that log in at a node, or `None` if it is open: it needs no login.
fn logins(cluster: &Cluster, id: u64) -> Option<Vec<u8>> {
    logins_of(&cluster.replica(id).access().borrow())
}

fn logins_of(access: &Access) -> Option<Vec<u8>> {
    access.enforced.then(|| access.tokens.keys().map(|hash| hash.0[0]).collect())
}

/// Returns the roles of the users at node 1, in the order of their names.
fn roles(cluster: &Cluster) -> Vec<Role> {
    cluster.replica(1).access().borrow().users.values().map(|user| user.rights.role).collect()
}

fn assert_logins(cluster: &Cluster, expected: Option<&[u8]>) {
    for id in cluster.nodes.keys() {
        assert_eq!(logins(cluster, *id).as_deref(), expected, "node {id}");
    }
}

async fn change(cluster: &Cluster, action: AccessAction) {
    cluster.propose(cluster.leader().await, Action::Access(Box::new(action))).await;
    cluster.agree().await;
}

async fn remove(cluster: &Cluster, user: &str) {
    change(
        cluster,
        AccessAction::RemoveUser { user: user.parse().expect("a name"), audit: Box::new(audit()) },
    )
    .await;
}

async fn add(cluster: &Cluster, user: &str, role: Role) {
    let user = user.parse().expect("a name");
    let rights = Rights::new(role);
    change(cluster, AccessAction::AddUser { user, rights, audit: Box::new(audit()) }).await;
}

async fn restart_all(cluster: &mut Cluster) {
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
}

/// Replaces all nodes by empty ones with these first admins, and restores the last state. Returns the admins
/// that were added.
async fn restore_onto(
    cluster: &mut Cluster,
    admins: &[(&str, u8)],
    epoch: u16,
) -> Result<Vec<String>, AdminError> {
    cluster.agree().await;
    let backup = back_up(cluster, 1).await;
    cluster.first_users = first_admins(admins);
    lose_all(cluster).await;

    let restored = restore(cluster, &backup, epoch).await?;
    cluster.agree().await;
    Ok(restored.first_users_added.iter().map(ToString::to_string).collect())
}

#[tokio::test(start_paused = true)]
async fn first_state_enforces_rights() {
    let cluster = started().await;
    assert_logins(&cluster, Some(&[1, 2]));

    let refused = cluster.replica(2).init(&founders()).await.unwrap_err();
    assert!(refused.to_string().contains("only node 1"), "{refused}");

    let above = Token::from_u64(1000).unwrap();
    cluster
        .replica(1)
        .init_with(&founders(), consensus::Beginning { tokens_above: Some(above), users: None })
        .await
        .expect("founded");
    cluster.agree().await;
    for id in 1..=3 {
        let state = cluster.replica(id).local();
        assert_eq!(logins_of(state.access()), Some(vec![1, 2]));
        assert!(state.level() == FeatureLevel::NEWEST && state.epoch() > above.epoch());
    }

    let refused = init(&cluster).await.unwrap_err();
    assert!(refused.to_string().contains("the cluster exists"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn founders_with_other_admins_are_refused() {
    for (node, admins) in [(3, &[("admin", 1), ("backup", 3)][..]), (3, &[]), (1, &[])] {
        let mut cluster = started().await;
        cluster.kill(node).await;
        cluster.first_users = first_admins(admins);
        cluster.start(node).await;
        let refused = init(&cluster).await.unwrap_err();
        assert!(refused.to_string().contains("in its config file differs"), "{refused}");

        cluster.kill(node).await;
        cluster.first_users = first_admins(&ADMINS);
        cluster.start(node).await;
        init(&cluster).await.expect("the files agree now");
    }
}

#[tokio::test(start_paused = true)]
async fn older_founder_is_refused() {
    let mut cluster = started().await;
    cluster.kill(3).await;
    cluster.levels.insert(3, FeatureLevel::OLDEST_SERVED);
    cluster.start(3).await;
    assert!(init(&cluster).await.unwrap_err().to_string().contains("node 3 (node3) runs test, which reads"));
}

#[tokio::test(start_paused = true)]
async fn first_user_gets_its_role() {
    let mut cluster = started_with(with_backup_role(2)).await;
    assert_eq!(roles(&cluster), [Role::Admin, Role::Backup], "before init");

    // Node 3 first has the same tokens for two admins, and then an older version.
    for (users, level, cause) in [
        (first_admins(&ADMINS), FeatureLevel::NEWEST, "in its config file differs"),
        (with_backup_role(2), FeatureLevel::OLDEST_SERVED, "needs every member"),
    ] {
        cluster.kill(3).await;
        cluster.first_users = users;
        cluster.levels.insert(3, level);
        cluster.start(3).await;
        let refused = init(&cluster).await.unwrap_err();
        assert!(refused.to_string().contains(cause), "{refused}");
    }

    cluster.kill(3).await;
    cluster.levels.insert(3, FeatureLevel::NEWEST);
    cluster.start(3).await;
    init(&cluster).await.expect("founded");
    cluster.agree().await;
    assert_eq!(roles(&cluster), [Role::Admin, Role::Backup]);
    assert_logins(&cluster, Some(&[1, 2]));
}

/// The backup has `backup` as an admin. The new nodes have a new token for that name with the role `backup`,
/// which must not become an admin's.
#[tokio::test(start_paused = true)]
async fn restore_never_raises_role_of_token() {
    let mut cluster = founded().await;
    let backup = back_up(&cluster, 1).await;
    cluster.first_users = with_backup_role(3);
    lose_all(&mut cluster).await;

    let restored = restore(&cluster, &backup, 1).await.expect("restored");
    cluster.agree().await;
    assert!(restored.first_users_added.is_empty());
    assert_eq!(roles(&cluster), [Role::Admin, Role::Admin]);
    assert_logins(&cluster, Some(&[1, 2]));
}

/// Wherever the power fails at the founding node, no node is open, and the cluster exists or `init` can be
/// repeated.
#[tokio::test(start_paused = true)]
async fn interrupted_init_opens_nothing() {
    let mut repeated = 0;
    for point in (0..24).step_by(4) {
        let mut cluster = started().await;
        cluster.disks[&1].lose_power_in(point);
        let _ = init(&cluster).await;
        assert_logins(&cluster, Some(&[1, 2]));

        cluster.kill(1).await;
        cluster.disks[&1].crash();
        cluster.start(1).await;
        assert_logins(&cluster, Some(&[1, 2]));

        repeated += u32::from(init(&cluster).await.is_ok());
        assert_eq!(cluster.increment(cluster.leader().await, "n").await, 1, "point {point}");
        cluster.agree().await;
        assert_logins(&cluster, Some(&[1, 2]));
    }
    assert!(repeated > 0);
}

#[tokio::test(start_paused = true)]
async fn abandoned_init_founds_once() {
    let cluster = started().await;
    timeout(Duration::ZERO, init(&cluster)).await.expect_err("the operator does not wait");
    assert!(init(&cluster).await.unwrap_err().to_string().contains("the cluster exists"));
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn removed_admin_stays_out() {
    let mut cluster = founded().await;
    remove(&cluster, "admin").await;
    restart_all(&mut cluster).await;
    assert_logins(&cluster, Some(&[2]));

    for id in 1..=3 {
        cluster.stop(id).await;
    }
    cluster.recover(1).await.expect("recovered");
    cluster.start(1).await;
    cluster.leader().await;
    assert_logins(&cluster, Some(&[2]));
}

#[tokio::test(start_paused = true)]
async fn restore_searches_sealed_history() {
    let mut cluster = founded().await;
    remove(&cluster, "admin").await;

    // The record of the token moves into a sealed file.
    let leader = cluster.leader().await;
    while cluster.replica(leader).local().history().sealed_count() == 0 {
        cluster.replica(leader).propose(vec![Action::Audit(Box::new(audit())); 512]).await;
    }
    cluster.agree().await;
    let pieces: Vec<_> = cluster.replica(1).history_bytes(1, 1).collect().await;
    let file = Vec::from_iter(pieces.into_iter().flat_map(|piece| piece.unwrap().1));
    let backup = back_up(&cluster, 1).await;
    cluster.first_users = first_admins(&[("admin", 1), ("new", 3)]);

    // Without that file nothing proves that any token is new.
    for (has_file, expected) in [(false, &[2][..]), (true, &[2, 3])] {
        lose_all(&mut cluster).await;
        if has_file {
            // 0 is the hash chain before the first file.
            cluster.replica(1).import_history(0, file.clone().into()).await.expect("imported");
        }
        restore(&cluster, &backup, 1).await.expect("restored");
        assert_eq!(logins(&cluster, 1).as_deref(), Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn restore_adds_only_unknown_tokens() {
    let mut cluster = founded().await;
    remove(&cluster, "admin").await;
    assert_eq!(restore_onto(&mut cluster, &ADMINS, 1).await.unwrap(), [""; 0]);
    assert_logins(&cluster, Some(&[2]));

    // The nodes of another set-up. A user with a lower role does not become an admin by its name.
    add(&cluster, "ann", Role::Viewer).await;
    let others = [("admin", 1), ("ann", 3), ("backup", 4), ("root", 5)];
    assert_eq!(restore_onto(&mut cluster, &others, 2).await.unwrap(), ["backup", "root"]);
    assert_logins(&cluster, Some(&[2, 4, 5]));
}

#[tokio::test(start_paused = true)]
async fn restored_open_cluster_is_closed() {
    let mut cluster = Cluster::founded(3).await;
    assert_eq!(restore_onto(&mut cluster, &ADMINS, 1).await.unwrap(), ["admin", "backup"]);
    assert_logins(&cluster, Some(&[1, 2]));
}

#[tokio::test(start_paused = true)]
async fn restore_without_possible_admin_is_refused() {
    let mut cluster = Cluster::founded(3).await;
    add(&cluster, "admin", Role::Viewer).await;
    let refused = restore_onto(&mut cluster, &[("admin", 1)], 1).await.unwrap_err();
    assert!(refused.to_string().contains("choose other names"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn log_decides_whether_rights_are_enforced() {
    let mut switched_off = founded().await;
    change(&switched_off, AccessAction::Enforce { enforced: false, audit: Box::new(audit()) }).await;

    let mut older = Cluster::founded(3).await;
    older.agree().await;
    older.first_users = first_admins(&ADMINS);

    for cluster in [&mut switched_off, &mut older] {
        restart_all(cluster).await;
        assert_logins(cluster, None);
    }
    // The first admins in the config file were not added to the existing cluster.
    assert!(older.replica(1).access().borrow().users.is_empty());
}

/// A learner goes through the first state, which has a revoked token, or through the open beginning of an
/// older cluster.
#[tokio::test(start_paused = true)]
async fn learner_skips_old_logins() {
    let revoked = founded().await;
    remove(&revoked, "admin").await;

    let older = Cluster::founded(3).await;
    add(&older, "root", Role::Admin).await;
    change(&older, AccessAction::Enforce { enforced: true, audit: Box::new(audit()) }).await;

    for (mut cluster, expected) in [(revoked, vec![2]), (older, vec![])] {
        let leader = cluster.leader().await;
        cluster.first_users = first_admins(&ADMINS);
        let added =
            cluster.replica(leader).change(Change::AddLearner(member(NEW_ADDRESS).contact()), audit()).await;
        let learner = added.expect("added").0;
        cluster.start_at(learner, NEW_ADDRESS).await;

        // A task records each set of logins that the learner publishes while it catches up.
        let seen = Arc::new(Mutex::new(Vec::new()));
        let noted = seen.clone();
        let mut access = cluster.replica(learner).access();
        tokio::spawn(async move {
            while access.changed().await.is_ok() {
                noted.lock().push(logins_of(&access.borrow_and_update()));
            }
        });

        // The token of the file still logs in, so no request of this node may reach the leader.
        while logins(&cluster, learner) == Some(vec![1, 2]) {
            let proposed = cluster.replica(learner).propose(vec![Action::Tick]).await;
            assert!(matches!(proposed[..], [Err(ProposeError::NoQuorum)]), "{proposed:?}");
            sleep(Duration::from_millis(1)).await;
        }
        cluster.agree().await;

        assert_eq!(logins(&cluster, learner).as_ref(), Some(&expected));
        let is_safe = |logins: &Option<Vec<u8>>| logins.as_ref().is_some_and(|tokens| !tokens.contains(&1));
        assert!(seen.lock().iter().all(is_safe), "{seen:?}");
    }
}
