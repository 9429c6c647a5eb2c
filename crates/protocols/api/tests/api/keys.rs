//! Keys that can keep a bot from trading: a lease of the desk in another database or of another type, and a
//! full key store.

use std::sync::Arc;

use api::Cluster;
use api::cluster::LocalFacts;
use domain::limits::{KEYS_MAX, KEYS_PER_COMMAND_MAX};
use domain::{Action, Alteration, Answer, Key, SetChange};
use testing::node::WALL_MS;
use tonic::Request;
use wire::v1;
use wire::v1::cluster_service_server::ClusterService;
use wire::v1::order_service_server::OrderService;

use crate::fixture::Fixture;

/// Returns the texts of the problems with this code.
async fn problems(fixture: &Fixture, code: &str) -> Vec<String> {
    let cluster = Cluster::new(fixture.replica.clone(), Arc::new(|| WALL_MS), Arc::new(LocalFacts::default));
    let status = cluster.status(Request::new(v1::StatusRequest::default())).await.unwrap().into_inner();

    let problems = diagnosis::diagnose(vec![status].into(), WALL_MS).problems;
    problems.into_iter().filter(|problem| problem.code == code).map(|problem| problem.what).collect()
}

async fn set(fixture: &Fixture, keys: impl IntoIterator<Item = Key>) -> Answer {
    let pairs = keys.into_iter().map(|key| (key, (*b"bot").into())).collect();
    fixture.run(Action::SetMany { pairs, if_none_exist: false }).await
}

async fn delete(fixture: &Fixture, key: Key) {
    fixture.run(Action::Remove { keys: vec![key], holder: None }).await;
}

fn desk_lease(database: u8) -> Key {
    Key::new(database, *b"desk")
}

#[tokio::test(flavor = "multi_thread")]
async fn misplaced_lease_is_a_problem() {
    const CODE: &str = "lease_in_other_database";
    let fixture = Fixture::new().await;

    // The desk's lease is the string key `desk` in database 0. A key of another name or type is not a
    // misplaced one.
    set(&fixture, [Key::new(1, *b"other")]).await;
    let alteration = Alteration::Set(SetChange::Add { members: vec![(*b"bot").into()] });
    fixture.run(Action::Alter { key: desk_lease(2), alteration }).await;
    assert_eq!(problems(&fixture, CODE).await, [""; 0]);

    set(&fixture, [desk_lease(15)]).await;
    let found = problems(&fixture, CODE).await;
    assert!(matches!(&found[..], [what] if what.contains("holds desk in database 15")), "{found:?}");

    delete(&fixture, desk_lease(15)).await;
    assert_eq!(problems(&fixture, CODE).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_lease_is_a_problem() {
    const CODE: &str = "lease_of_wrong_type";
    let fixture = Fixture::new().await;
    let add = |key| Action::Alter {
        key,
        alteration: Alteration::Set(SetChange::Add { members: vec![(*b"bot").into()] }),
    };

    fixture.run(add(desk_lease(1))).await;
    assert_eq!(problems(&fixture, CODE).await, [""; 0]);

    delete(&fixture, desk_lease(0)).await;
    fixture.run(add(desk_lease(0))).await;
    let found = problems(&fixture, CODE).await;
    assert!(matches!(&found[..], [what] if what.contains("desk in database 0 is a set")), "{found:?}");

    delete(&fixture, desk_lease(0)).await;
    assert_eq!(problems(&fixture, CODE).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_names_database_of_token() {
    let mut fixture = Fixture::new().await;
    let open = fixture.opened("open").await.order_id;
    let old_token = fixture.token;
    set(&fixture, [desk_lease(3)]).await;
    fixture.token = fixture.replica.local().get(&desk_lease(3)).unwrap().token.as_u64();

    let check = v1::CheckOrderRequest { order: Some(fixture.order("checked")) };
    let mut refusals = vec![
        fixture.authorize(fixture.order("fenced")).await.unwrap_err(),
        fixture.orders.check(Request::new(check)).await.unwrap_err(),
        fixture.cancel(open).await.unwrap_err(),
    ];
    delete(&fixture, desk_lease(0)).await;
    refusals.push(fixture.submit(fixture.gateway_order("free")).await.unwrap_err());
    for refusal in refusals {
        assert!(refusal.message().contains("in Redis database 3"), "{refusal:?}");
    }

    fixture.token = old_token;
    let expired = fixture.authorize(fixture.order("expired")).await.unwrap_err();
    assert!(!expired.message().contains("database"), "{expired:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn full_store_admits_only_desk_leases() {
    const CODE: &str = "key_store_full";
    let mut fixture = Fixture::new().await;

    // The desk's lease is held, and does not count.
    let cached: Vec<Key> = (1..KEYS_MAX).map(|number| Key::new(1, number.to_string().into_bytes())).collect();
    for keys in cached.chunks(KEYS_PER_COMMAND_MAX) {
        set(&fixture, keys.to_vec()).await;
    }
    assert_eq!(problems(&fixture, CODE).await, [""; 0]);

    // This key fills the store. The desk's lease can be acquired again all the same.
    set(&fixture, [Key::new(2, *b"last")]).await;
    delete(&fixture, desk_lease(0)).await;
    let found = problems(&fixture, CODE).await;
    assert!(matches!(&found[..], [what] if what.contains("99999 of them in database 1")), "{found:?}");
    fixture.take_the_lease().await;
}
