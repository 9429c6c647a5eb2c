//! The lease guard: its validity, its renewals, and the loss of its lease.
//!
//! `cluster` returns a client and scripted nodes. `expect` takes a node's next call, and the node stays
//! silent while the test keeps that call without an answer. These tests run in real time, because a guard
//! reads the boot clock.

use std::time::Duration;

use tenure_client::{BootTime, Client, Error, LeaseGuard, LeaseLost, LeaseOptions, Reason, v1};
use tokio::spawn;
use tokio::task::JoinHandle;

use crate::node::{Node, cluster, in_time};

const TOKEN: u64 = 7;

/// Returns a lease that is renewed after 2 s, and whose attempts time out after as long.
fn options() -> LeaseOptions {
    LeaseOptions::new("desk", "bot", Duration::from_secs(6))
}

/// Acquires a lease in the background.
fn acquire(client: &Client, options: LeaseOptions) -> JoinHandle<Result<LeaseGuard, Error>> {
    let client = client.clone();
    spawn(async move { in_time(client.acquire(&options)).await })
}

/// Returns a node's answer to an acquisition: the grant of `TOKEN`, or that the lease is held already.
fn answer(acquired: bool) -> v1::AcquireResponse {
    let lease = v1::Lease { name: "desk".into(), token: Some(TOKEN), ..Default::default() };
    v1::AcquireResponse { header: None, acquired, lease: Some(lease) }
}

/// Returns the guard of a lease that `node` grants at once.
async fn granted(client: &Client, node: &mut Node, options: LeaseOptions) -> LeaseGuard {
    let guard = acquire(client, options);
    node.expect("Acquire").await.send(answer(true));
    guard.await.unwrap().unwrap()
}

/// The first node is silent, and the second grants the lease later. The first could have granted it at once,
/// so the validity must count from before the first request arrived.
#[tokio::test]
async fn validity_counts_from_first_sending() {
    let (client, [mut first, mut second]) = cluster();
    let (before, guard) = (BootTime::now(), acquire(&client, options()));
    let silent = first.expect("Acquire").await;
    let arrived = BootTime::now();
    let hedged = second.expect("Acquire").await;
    assert_eq!(silent.request::<v1::AcquireRequest>(), hedged.request());
    hedged.send(answer(true));
    drop(hedged);
    let guard = guard.await.unwrap().unwrap();

    // The validity is the TTL of 6 s, less 0.2 % for clock drift.
    let sent = guard.valid_until() - Duration::from_millis(5988);
    assert!(before <= sent && sent <= arrived, "{before:?} {sent:?} {arrived:?}");
    assert_eq!(guard.token(), TOKEN);
}

#[tokio::test]
async fn renewal_passes_silent_node() {
    let (client, [mut node, mut other]) = cluster();
    let guard = acquire(&client, options());
    // Only the second node answers, so the renewal begins there.
    let _silent = node.expect("Acquire").await;
    other.expect("Acquire").await.send(answer(true));
    let guard = guard.await.unwrap().unwrap();
    let granted_until = guard.valid_until();

    let _silent = other.expect("Renew").await;
    let renewal = node.expect("Renew").await;
    let arrived = BootTime::now();
    assert_eq!(renewal.request::<v1::RenewRequest>().token, TOKEN);
    renewal.send(v1::RenewResponse::default());
    drop(renewal);
    let until = in_time(guard.extended(granted_until)).await.unwrap();
    assert!(granted_until < until && until <= arrived + options().validity());
}

/// Every renewal has an unknown outcome. The lease must be lost at the end of its first validity, and no
/// earlier.
#[tokio::test]
async fn unknown_renewal_neither_extends_nor_loses() {
    let (client, [mut node]) = cluster();
    let guard = granted(&client, &mut node, options().with_margin(Duration::from_secs(3))).await;
    let granted_until = guard.valid_until();
    let refusing = async {
        loop {
            node.expect("Renew").await.refuse(Reason::OutcomeUnknown);
        }
    };
    let loss = tokio::select! {
        loss = in_time(guard.lost()) => loss,
        () = refusing => unreachable!(),
    };
    assert!(matches!(loss, LeaseLost::Overdue), "{loss:?}");
    assert!(BootTime::now() >= granted_until);
    assert_eq!((guard.valid_until(), guard.check().is_ok()), (granted_until, false));
}

#[tokio::test]
async fn loss_names_refused_login() {
    let (client, [mut node]) = cluster();
    let guard = granted(&client, &mut node, options().with_margin(Duration::from_secs(3))).await;
    let granted_until = guard.valid_until();
    let refusing = async {
        loop {
            node.expect("Renew").await.refuse(Reason::LoginRequired);
        }
    };
    let loss = tokio::select! {
        loss = in_time(guard.lost()) => loss,
        () = refusing => unreachable!(),
    };

    let LeaseLost::Refused(refusal) = loss else { panic!("{loss:?}") };
    assert_eq!(Error::from(refusal).reason(), Some(Reason::LoginRequired));
    assert_eq!(guard.valid_until(), granted_until);
}

#[tokio::test]
async fn fenced_renewal_ends_validity() {
    let (client, [mut node]) = cluster();
    let guard = granted(&client, &mut node, options()).await;
    node.expect("Renew").await.refuse(Reason::Fenced);
    assert!(matches!(in_time(guard.lost()).await, LeaseLost::Refused(_)));
    assert!(guard.valid_until() <= BootTime::now() && guard.check().is_err());
}

/// The lease is held, so the client announces itself as a standby and watches it. When the watch shows it
/// free, the client acquires it, and its release has the new token.
#[tokio::test]
async fn held_lease_is_acquired_when_free() {
    let (client, [mut node]) = cluster();
    let guard = acquire(&client, options());
    node.expect("Acquire").await.send(answer(false));
    let lease = Some(v1::Lease { name: "desk".into(), holder: Some("other".into()), ..Default::default() });
    node.expect("StandBy").await.send(v1::StandByResponse { header: None, lease });
    let watch = node.expect("Watch").await;
    watch.send(v1::WatchResponse::default());
    node.expect("Acquire").await.send(answer(true));

    let released = spawn(guard.await.unwrap().unwrap().release());
    let release = node.expect("Release").await;
    assert_eq!(release.request::<v1::ReleaseRequest>().token, TOKEN);
    release.send(v1::ReleaseResponse::default());
    drop(release);
    released.await.unwrap().unwrap();
}

/// A missing quorum is retried, and a missing permission is not.
#[tokio::test]
async fn acquire_ends_on_permanent_error() {
    let (client, [mut node]) = cluster();
    let guard = acquire(&client, options());
    node.expect("Acquire").await.refuse(Reason::NoQuorum);
    node.expect("Acquire").await.refuse(Reason::AccessDenied);
    assert_eq!(guard.await.unwrap().unwrap_err().reason(), Some(Reason::AccessDenied));
}

/// The TTL is below the minimum, or the margin exceeds half of the TTL of 6 s.
#[tokio::test]
async fn acquire_fails_for_invalid_options() {
    let (client, [_node]) = cluster();
    for wrong in
        [LeaseOptions::new("desk", "bot", Duration::ZERO), options().with_margin(Duration::from_secs(4))]
    {
        assert!(matches!(acquire(&client, wrong).await.unwrap(), Err(Error::Config(_))));
    }
}
