//! Audit records of changes have the values before and after.

use std::sync::Arc;

use api::cluster::LocalFacts;
use api::{Cluster, Config};
use testing::node::WALL_MS;
use tonic::Request;
use wire::v1;
use wire::v1::cluster_service_server::ClusterService;
use wire::v1::config_service_server::ConfigService;

use crate::fixture::Fixture;

fn subject_of_last_audit(fixture: &Fixture) -> String {
    fixture.replica.local().history().last_audit().expect("a record").subject.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn mode_record_has_previous_mode() {
    let fixture = Fixture::new().await;
    let config = Config::new(fixture.replica.clone(), Arc::new(|| WALL_MS));
    let subject = v1::Subject { scope: v1::Scope::Account.into(), name: "bots".into() };
    for (mode, recorded) in [
        (v1::TradingMode::ReduceOnly, "account bots normal → reduce-only"),
        (v1::TradingMode::Halted, "account bots reduce-only → halted"),
    ] {
        let subject = Some(subject.clone());
        let set = v1::SetModeRequest { subject, mode: mode.into(), ..Default::default() };
        config.set_mode(Request::new(set)).await.unwrap();
        assert_eq!(subject_of_last_audit(&fixture), recorded);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_record_has_changed_addresses() {
    let fixture = Fixture::new().await;
    let cluster = Cluster::new(fixture.replica.clone(), Arc::new(|| WALL_MS), Arc::new(LocalFacts::default));
    let before = fixture.replica.members().remove(0).api;
    let member = v1::Member { id: 1, api: "10.0.0.5:7101".into(), ..Default::default() };
    let update = v1::UpdateMemberRequest { member: Some(member), reason: None };
    cluster.update_member(Request::new(update)).await.unwrap();
    assert_eq!(subject_of_last_audit(&fixture), format!("1: api {before} → 10.0.0.5:7101"));
}
