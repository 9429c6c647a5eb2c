//! `/api/v1/node`, `events`, `certificates` and `notifications`: the whole view of the node that answers, its
//! changes, its TLS certificates, and the test of its receivers.
//!
//! Nothing is forwarded to the leader, and all of them work without a quorum.

use axum::extract::State;
use futures_util::TryStreamExt;
use tenure_json::node::{Certificate, NodeView};
use tenure_json::notification::{NotificationTest, TestNotifications};
use tenure_json::request::Empty;
use tonic::Request;
use wire::v1;

use crate::events::{EventData, Events};
use crate::input::OptionalBody;
use crate::limits::PROOF_TIMEOUT;
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::Cluster;

pub(crate) async fn show(State(cluster): State<Cluster>) -> Result<Reply<NodeView>, Refusal> {
    // The status waits this long for a quorum round to confirm the leader, and then answers without one.
    let request = v1::StatusRequest { quorum_wait_ms: PROOF_TIMEOUT.as_millis() as u32 };
    let mut status = cluster.status(Request::new(request)).await?.into_inner();
    Ok(Reply::new(status.header.take(), status.into()))
}

/// Sends the present view, then one after each change. The events have no id: a client that reconnects gets
/// the present view again.
pub(crate) async fn watch(State(cluster): State<Cluster>) -> Result<Events<NodeView>, Refusal> {
    let changes = cluster.watch(Request::new(v1::ClusterServiceWatchRequest {})).await?.into_inner();
    Ok(Events::new(changes.map_ok(|change| (change.status.unwrap_or_default().into(), None))))
}

impl EventData for NodeView {
    const EVENT: &'static str = "node";
}

pub(crate) async fn reload_certificates(
    State(cluster): State<Cluster>,
    _: OptionalBody<Empty>,
) -> Result<List<Certificate>, Refusal> {
    let reloaded = cluster.reload_certificates(Request::new(v1::ReloadCertificatesRequest {})).await;
    let next = "check [tls] in the node's file, and the files that it names";
    let reloaded = reloaded.map_err(|refused| Refusal::from(refused).with_next(next))?.into_inner();
    Ok(List::new(reloaded.header, reloaded.certificates))
}

pub(crate) async fn test_notifications(
    State(cluster): State<Cluster>,
    OptionalBody(body): OptionalBody<TestNotifications>,
) -> Result<List<NotificationTest>, Refusal> {
    let request = v1::TestNotificationsRequest { receiver: body.receiver.unwrap_or_default() };
    let tested = cluster.test_notifications(Request::new(request)).await?.into_inner();
    Ok(List::new(tested.header, tested.tests))
}
