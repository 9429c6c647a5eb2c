//! Silences, accepted absences and the warnings of backups: the requests that are refused, and the feature
//! level that each needs.

use std::sync::Arc;

use api::cluster::LocalFacts;
use api::{Cluster, Reason, reason_of};
use domain::limits::SILENCE_MS_MAX;
use testing::node::WALL_MS;
use tonic::{Request, Status};
use wire::v1::{self, cluster_service_server::ClusterService};

use crate::fixture::Fixture;

fn service(fixture: &Fixture) -> Cluster {
    Cluster::new(fixture.replica.clone(), Arc::new(|| WALL_MS), Arc::new(LocalFacts::default))
}

fn reason() -> Option<v1::Reason> {
    Some(v1::Reason { actor: "ann".into(), text: "new disk".into() })
}

/// Returns the request for the longest silence.
fn silence(code: Option<&str>, node: Option<&str>) -> v1::SetSilenceRequest {
    let [code, node] = [code, node].map(|name| name.map(str::to_owned));
    v1::SetSilenceRequest { code, node, duration_ms: SILENCE_MS_MAX, undo: false, reason: reason() }
}

async fn set(cluster: &Cluster, request: v1::SetSilenceRequest) -> Result<v1::SetSilenceResponse, Status> {
    Ok(cluster.set_silence(Request::new(request)).await?.into_inner())
}

async fn list(cluster: &Cluster) -> Vec<v1::Silence> {
    cluster.list_silences(Request::new(v1::ListSilencesRequest {})).await.unwrap().into_inner().silences
}

#[tokio::test(flavor = "multi_thread")]
async fn id_and_name_mean_one_silence() {
    let fixture = Fixture::new().await;
    let cluster = service(&fixture);
    let name = fixture.replica.members().remove(0).name;

    let until_unix_ms = set(&cluster, silence(None, Some("1"))).await.unwrap().until_unix_ms.unwrap();
    let expected =
        v1::Silence { code: None, node: Some(name.clone()), until_unix_ms, reason: "new disk".into() };
    assert_eq!(list(&cluster).await, [expected]);
    assert_eq!(fixture.replica.local().history().last_audit().unwrap().subject, format!("{name} for 30days"));

    let undo = v1::SetSilenceRequest { undo: true, reason: None, ..silence(None, Some(&name)) };
    assert!(set(&cluster, undo.clone()).await.unwrap().changed);
    assert!(!set(&cluster, undo).await.unwrap().changed);
    assert!(list(&cluster).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn silence_that_mutes_nothing_is_refused() {
    let fixture = Fixture::new().await;
    let cluster = service(&fixture);
    let valid = || silence(Some("disk_low"), None);

    for (request, expected, text) in [
        (silence(None, None), Reason::Invalid, "both are missing"),
        (silence(Some("disk_lo"), None), Reason::Invalid, "no problem has the code \"disk_lo\""),
        (silence(Some("no_quorum"), Some("1")), Reason::Invalid, "concerns no single node"),
        (silence(None, Some("tokyo")), Reason::NotFound, "\"tokyo\" is no member"),
        (v1::SetSilenceRequest { duration_ms: 0, ..valid() }, Reason::Invalid, "more than 0"),
        (
            v1::SetSilenceRequest { duration_ms: SILENCE_MS_MAX + 1, ..valid() },
            Reason::Invalid,
            "at most 30days",
        ),
        (v1::SetSilenceRequest { reason: None, ..valid() }, Reason::Invalid, "say why"),
    ] {
        let refused = set(&cluster, request).await.unwrap_err();
        assert!(reason_of(&refused) == Some(expected) && refused.message().contains(text), "{refused:?}");
    }
    assert!(list(&cluster).await.is_empty());
}
