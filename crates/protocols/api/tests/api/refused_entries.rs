//! Entries that a limit keeps refusing are a problem, and single refusals are none.

use std::sync::Arc;
use std::time::Duration;

use api::Cluster;
use api::cluster::LocalFacts;
use consensus::limits::REFUSAL_PAUSE_MS_MAX;
use testing::desk::draft;
use testing::node::WALL_MS;
use tonic::Request;
use wire::v1;
use wire::v1::cluster_service_server::ClusterService;

use crate::fixture::Fixture;

/// Returns a cluster whose strategy may order at most 0.5 at a time.
async fn limited() -> Fixture {
    let fixture = Fixture::new().await;
    let mut desk = draft("desk");
    desk.strategies.iter_mut().for_each(|strategy| strategy.limits.quantity_max = "0.5".parse().ok());
    fixture.configure(desk).await;
    fixture
}

async fn refuse(fixture: &Fixture, count: u32, pause_s: u64) {
    for number in 0..count {
        fixture.pass(Duration::from_secs(pause_s));
        fixture.tick().await;
        fixture.submit(fixture.gateway_order(&format!("large{number}"))).await.unwrap_err();
    }
}

async fn problem(fixture: &Fixture) -> Option<v1::TradingNote> {
    let cluster = Cluster::new(fixture.replica.clone(), Arc::new(|| WALL_MS), Arc::new(LocalFacts::default));
    let status = cluster.status(Request::new(v1::StatusRequest::default())).await.unwrap().into_inner();
    status.notes.into_iter().find(|note| note.code == "entries_refused")
}

#[tokio::test]
async fn only_lasting_refusals_are_a_problem() {
    for (count, pause_s, expected) in [(1, 40, false), (2, 40, false), (10, 1, false), (3, 15, true)] {
        let fixture = limited().await;
        refuse(&fixture, count, pause_s).await;
        assert_eq!(problem(&fixture).await.is_some(), expected, "{count} refusals, {pause_s} s apart");
    }
}

#[tokio::test]
async fn problem_names_the_limit_until_an_entry_passes() {
    let fixture = limited().await;
    refuse(&fixture, 3, 15).await;

    let v1::TradingNote { what, next, .. } = problem(&fixture).await.unwrap();
    assert!(what.contains("strategy mm in BTCUSDT") && what.contains("quantity_max"), "{what}");
    assert!(next.contains("raise quantity_max in strategies.mm.limits"), "{next}");

    fixture.submit(v1::NewOrder { quantity: "0.5".into(), ..fixture.gateway_order("small") }).await.unwrap();
    assert_eq!(problem(&fixture).await, None);
}

#[tokio::test]
async fn problem_ends_when_the_bot_gives_up() {
    let fixture = limited().await;
    refuse(&fixture, 3, 15).await;

    for _ in 0..REFUSAL_PAUSE_MS_MAX / 15_000 {
        assert!(problem(&fixture).await.is_some());
        fixture.pass(Duration::from_secs(15));
        fixture.tick().await;
    }
    assert_eq!(problem(&fixture).await, None);
}
