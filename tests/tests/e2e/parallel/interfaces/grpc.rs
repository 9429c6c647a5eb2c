//! gRPC behavior that clients in other languages rely on.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::join_all;
use futures_util::stream::once;
use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::{grpc, suite};
use tokio::time::{sleep, timeout};
use tonic_reflection::pb::v1alpha::ServerReflectionRequest;
use tonic_reflection::pb::v1alpha::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1alpha::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1alpha::server_reflection_response::MessageResponse;
use wire::v1;

/// Number of expired calls: three times as many as the HTTP/2 library takes for an attack by default.
const EXPIRED_CALLS: usize = 60;

const DEADLINE: Duration = Duration::from_millis(300);
const STALL: Duration = Duration::from_secs(1);

/// Many calls expire at a frozen node, so the client resets their streams. When the node continues, it must
/// not close the connection, on which a renewal still waits.
#[test]
fn call_survives_expired_calls() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let node = cluster.followers().await?[0];
        let leases = grpc::leases(cluster.api(node))?;
        let acquired = leases.clone().acquire(grpc::acquire("desk", "bot", 60_000)).await?.into_inner();
        let token = grpc::token(&acquired)?;

        cluster.signal(node, Signal::STOP).await?;
        let expired = (0..EXPIRED_CALLS).map(|_| async {
            let mut leases = leases.clone();
            timeout(DEADLINE, leases.get(v1::GetRequest { name: "desk".into() })).await.is_err()
        });
        let expired = join_all(expired);
        let renewal = grpc::renew("desk", "bot", token);
        let mut renewing = leases.clone();
        let renewed = tokio::spawn(async move { renewing.renew(renewal).await });
        ensure!(expired.await.into_iter().all(|expired| expired), "a call succeeded at a frozen node");

        sleep(STALL).await;
        cluster.thaw(node)?;
        renewed.await?.context("the renewal on the same connection failed")?;
        Ok(())
    });
}

#[test]
fn reflection_answers_older_clients() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let mut client = ServerReflectionClient::new(grpc::channel(cluster.api(1))?);
        let list = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(MessageRequest::ListServices(String::new())),
        };
        let mut answers = client.server_reflection_info(once(async { list })).await?.into_inner();
        let answer = answers.message().await?.and_then(|answer| answer.message_response);
        let Some(MessageResponse::ListServicesResponse(services)) = answer else {
            anyhow::bail!("no list: {answer:?}")
        };
        let names: Vec<String> = services.service.into_iter().map(|service| service.name).collect();
        ensure!(names.iter().any(|name| name == "tenure.v1.LeaseService"), "{names:?}");
        Ok(())
    });
}
