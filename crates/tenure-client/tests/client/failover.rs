//! Failover of single calls, and the meaning of their errors.

use std::time::Duration;

use tenure_client::{Client, ConnectOptions, Error, Reason, v1};
use tokio::spawn;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::node::{Node, closed_port, cluster, in_time};

fn submit(client: &Client) -> JoinHandle<Result<v1::SubmitResponse, Error>> {
    let client = client.clone();
    spawn(async move { in_time(client.submit(v1::NewOrder::default())).await })
}

#[tokio::test]
async fn call_skips_unreachable_and_draining_nodes() {
    let ((down, _port), mut draining, mut up) = (closed_port(), Node::start(None), Node::start(None));
    let client = Client::new([&down, &draining.address, &up.address], ConnectOptions::default()).unwrap();
    let canceled = spawn(async move { client.cancel(v1::CancelRequest::default()).await });
    draining.expect("Cancel").await.refuse(Reason::Draining);
    up.expect("Cancel").await.send(v1::CancelResponse::default());
    canceled.await.unwrap().unwrap();
}

#[tokio::test]
async fn call_moves_on_to_the_leader() {
    let (client, [mut follower, mut leader]) = cluster();
    let relay = async |node| Client::venues(node).relay(v1::RelayRequest::default()).await;
    let relayed = spawn(async move { in_time(client.call(relay)).await });
    follower.expect("Relay").await.refuse(Reason::NotLeader);
    leader.expect("Relay").await.send(v1::RelayResponse::default());
    relayed.await.unwrap().unwrap();
}

#[tokio::test]
async fn unreachable_cluster_has_executed_nothing() {
    let (down, _port) = closed_port();
    let client = Client::new([&down], ConnectOptions::default()).unwrap();
    let error = submit(&client).await.unwrap().unwrap_err();
    assert!(matches!(&error, Error::NotExecuted { unreachable: Some(at), .. } if *at == down), "{error:?}");
}

#[tokio::test]
async fn order_is_repeated_under_same_id() {
    let (client, [mut first, mut second]) = cluster();
    let submitted = submit(&client);
    let broken = first.expect("Submit").await;
    first.crash().await;
    let repeated = second.expect("Submit").await;
    let request: v1::SubmitRequest = repeated.request();
    assert_eq!((request.request_id.len(), &request), (16, &broken.request()));
    repeated.send(v1::SubmitResponse::default());
    drop(repeated);
    submitted.await.unwrap().unwrap();
}

#[tokio::test]
async fn refusal_after_broken_connection_is_unknown() {
    let (client, [mut first, mut second]) = cluster();
    let submitted = submit(&client);
    let _broken = first.expect("Submit").await;
    first.crash().await;
    second.expect("Submit").await.refuse(Reason::Killed);
    let error = submitted.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Unknown { .. }), "{error:?}");
}

#[tokio::test]
async fn refusal_is_not_repeated() {
    let (client, [mut first, second]) = cluster();
    let submitted = submit(&client);
    first.expect("Submit").await.refuse(Reason::Killed);
    let error = submitted.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Refused { .. }), "{error:?}");
    assert_eq!((error.reason(), second.is_unasked()), (Some(Reason::Killed), true));
}

#[tokio::test]
async fn retry_leaves_node_without_quorum() {
    let (client, [mut first, mut second]) = cluster();
    let submitted = submit(&client);
    first.expect("Submit").await.refuse(Reason::NoQuorum);
    second.expect("Status").await.send(v1::StatusResponse::default());
    assert!(matches!(submitted.await.unwrap(), Err(Error::NotExecuted { .. })));
    let submitted = submit(&client);
    second.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
    assert!(first.is_unasked());
}

#[tokio::test]
async fn call_moves_to_node_with_quorum() {
    let (client, [mut first, _silent, mut third]) = cluster();
    let submitted = submit(&client);
    first.expect("Submit").await.refuse(Reason::NoQuorum);
    third.expect("Status").await.send(v1::StatusResponse { proven_term: Some(2), ..Default::default() });
    third.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
}

#[tokio::test]
async fn kill_switch_passes_silent_node() {
    let (client, [mut first, mut second]) = cluster();
    let request = v1::SetKillSwitchRequest { engaged: true, ..Default::default() };
    let engaged = spawn(async move { client.set_kill_switch(request).await });
    let (silent, hedged) = (first.expect("SetKillSwitch").await, second.expect("SetKillSwitch").await);
    assert_eq!(silent.request::<v1::SetKillSwitchRequest>(), hedged.request());
    hedged.send(v1::SetKillSwitchResponse::default());
    drop(hedged);
    engaged.await.unwrap().unwrap();
}

#[tokio::test]
async fn kill_switch_release_is_sent_once() {
    let (client, [mut first, second]) = cluster();
    let released = spawn(async move { client.set_kill_switch(v1::SetKillSwitchRequest::default()).await });
    let _broken = first.expect("SetKillSwitch").await;
    first.crash().await;
    assert!(matches!(released.await.unwrap(), Err(Error::Unknown { .. })));
    assert!(second.is_unasked());
}

/// Repeats a call with this much retry_time.
fn repeat(client: Client, retry_time: Duration) -> JoinHandle<Result<v1::SubmitResponse, Error>> {
    let (retry_time, limit) = (Instant::now() + retry_time, Instant::now() + Duration::from_secs(3_600));
    let submit = async |node| Client::orders(node).submit(v1::SubmitRequest::default()).await;
    spawn(async move { in_time(client.call_until(retry_time, limit, submit)).await })
}

#[tokio::test]
async fn repeated_call_outlasts_an_election() {
    let (client, [mut silent, mut second]) = cluster();
    let submitted = repeat(client, Duration::from_secs(3_600));
    let _pending = silent.expect("Submit").await;
    second.expect("Submit").await.refuse(Reason::NotLeader);
    // An overload is not the outcome of the copy that the silent node has.
    second.expect("Submit").await.refuse(Reason::Limit);
    second.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
}

#[tokio::test]
async fn retry_deadline_ends_only_certain_failures() {
    let (client, [mut first, mut second]) = cluster();
    let submitted = repeat(client.clone(), Duration::ZERO);
    first.expect("Submit").await.refuse(Reason::NoQuorum);
    second.expect("Submit").await.refuse(Reason::NoQuorum);
    assert!(matches!(submitted.await.unwrap(), Err(Error::NotExecuted { .. })));
    let submitted = repeat(client, Duration::ZERO);
    first.expect("Submit").await.refuse(Reason::OutcomeUnknown);
    second.expect("Submit").await.refuse(Reason::NoQuorum);
    first.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
}

#[tokio::test]
async fn silent_node_is_passed_without_patience() {
    let (client, [mut silent, mut second]) = cluster();
    let submitted = repeat(client, Duration::ZERO);
    let _pending = silent.expect("Submit").await;
    second.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
}
