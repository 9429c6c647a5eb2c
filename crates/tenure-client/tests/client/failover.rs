//! Failover of single calls, and the meaning of their errors.
//!
//! `cluster` returns a client and scripted nodes, in the order in which it asks them. `expect` takes a node's
//! next call. A node whose call the test keeps without an answer is *silent*. A *resume* is a call that can
//! resume trading, such as the release of a kill switch: it goes to one node only, after a probe (`WhoAmI`).

use std::time::Duration;

use tenure_client::tonic::Status;
use tenure_client::{Client, Error, Reason, v1};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio::{join, spawn};

use crate::node::{DOWN, Node, UNPLUGGED, cluster, in_time};

/// Time after which a silent node is passed.
const HEDGE_AFTER: Duration = Duration::from_millis(500);

/// Submits an order in the background.
fn submit(client: &Client) -> JoinHandle<Result<v1::SubmitResponse, Error>> {
    let client = client.clone();
    spawn(async move { in_time(client.submit(v1::NewOrder::default())).await })
}

/// Releases a kill switch in the background.
fn release_kill_switch(client: &Client) -> JoinHandle<Result<v1::SetKillSwitchResponse, Error>> {
    let client = client.clone();
    spawn(async move { in_time(client.set_kill_switch(v1::SetKillSwitchRequest::default())).await })
}

#[tokio::test(start_paused = true)]
async fn call_skips_unreachable_and_draining_nodes() {
    let (client, [mut draining, mut up]) = cluster();
    let client = client.at(vec![DOWN.into(), draining.address.clone(), up.address.clone()]).unwrap();
    let canceled = spawn(async move { client.cancel(v1::CancelRequest::default()).await });
    draining.expect("Cancel").await.refuse(Reason::Draining);
    up.expect("Cancel").await.send(v1::CancelResponse::default());
    canceled.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn call_moves_on_to_the_leader() {
    let (client, [mut follower, mut leader]) = cluster();
    let relay = async |node| Client::venues(node).relay(v1::RelayRequest::default()).await;
    let relayed = spawn(async move { in_time(client.call(relay)).await });
    follower.answer_probe().await;
    follower.expect("Relay").await.refuse(Reason::NotLeader);
    leader.answer_probe().await;
    leader.expect("Relay").await.send(v1::RelayResponse::default());
    relayed.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn margin_is_not_sent_again() {
    let (client, [mut first, second]) = cluster();
    let added = spawn(async move { in_time(client.add_margin(v1::AddMarginRequest::default())).await });
    first.answer_probe().await;
    let _call = first.expect("AddMargin").await;
    first.crash().await;

    assert!(matches!(added.await.unwrap(), Err(Error::Unknown { .. })));
    assert!(second.is_unasked());
}

#[tokio::test(start_paused = true)]
async fn old_node_gets_no_expiry() {
    let (client, [mut node]) = cluster();
    let order = v1::NewOrder { expires_with_position: true, ..Default::default() };
    let submitted = spawn(async move { in_time(client.submit(order)).await });
    let status = v1::NodeStatus { newest_level: 1, ..Default::default() };
    node.expect("Status").await.send(v1::StatusResponse { node: Some(status), ..Default::default() });

    assert_eq!(submitted.await.unwrap().unwrap_err().reason(), Some(Reason::Refused));
    assert!(node.is_unasked());
}

#[tokio::test(start_paused = true)]
async fn unreachable_cluster_has_executed_nothing() {
    let (client, [_node]) = cluster();
    let client = client.at(vec![DOWN.into(), DOWN.into()]).unwrap();
    let error = submit(&client).await.unwrap().unwrap_err();
    assert!(matches!(&error, Error::NotExecuted { unreachable: Some(at), .. } if at == DOWN), "{error:?}");

    let error = release_kill_switch(&client).await.unwrap().unwrap_err();
    assert!(matches!(&error, Error::NotExecuted { unreachable: Some(at), .. } if at == DOWN), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn connect_timeout_has_executed_nothing() {
    let (client, [_node]) = cluster();
    let client = client.at(vec![UNPLUGGED.into()]).unwrap();
    let error = submit(&client).await.unwrap().unwrap_err();
    assert!(matches!(error, Error::NotExecuted { unreachable: Some(_), .. }), "{error:?}");
}

/// The first node crashes with the order. The second must get the same request, with its id of 16 bytes, so
/// that it runs once.
#[tokio::test(start_paused = true)]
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

/// The first node may have executed the order before it crashed, so the second node's refusal proves nothing.
#[tokio::test(start_paused = true)]
async fn refusal_after_broken_connection_is_unknown() {
    let (client, [mut first, mut second]) = cluster();
    let submitted = submit(&client);
    let _broken = first.expect("Submit").await;
    first.crash().await;
    second.expect("Submit").await.refuse(Reason::Killed);
    let error = submitted.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Unknown { .. }), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn refusal_is_not_repeated() {
    let (client, [mut first, second]) = cluster();
    let submitted = submit(&client);
    first.expect("Submit").await.refuse(Reason::Killed);
    let error = submitted.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Refused { .. }), "{error:?}");
    assert_eq!((error.reason(), second.is_unasked()), (Some(Reason::Killed), true));
}

/// Neither node has a quorum for the first order. The next order must begin at the second node.
#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
async fn call_moves_to_node_with_quorum() {
    let (client, [mut first, _silent, mut third]) = cluster();
    let submitted = submit(&client);
    first.expect("Submit").await.refuse(Reason::NoQuorum);
    third.confirm_quorum().await;
    third.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
}

/// The engagement of a kill switch goes to the second node too, without a probe or a search for a quorum.
#[tokio::test(start_paused = true)]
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

/// The first node crashes with the release. It may have run, and no other node must get a copy.
#[tokio::test(start_paused = true)]
async fn kill_switch_release_is_sent_once() {
    let (client, [mut first, second]) = cluster();
    let released = release_kill_switch(&client);
    first.answer_probe().await;
    let _broken = first.expect("SetKillSwitch").await;
    first.crash().await;
    assert!(matches!(released.await.unwrap(), Err(Error::Unknown { .. })));
    assert!(second.is_unasked());
}

/// The first node does not answer its probe. After the hedging delay only the second one gets the release.
#[tokio::test(start_paused = true)]
async fn silent_node_gets_no_resume() {
    let (client, [mut silent, mut second]) = cluster();
    let (began, released) = (Instant::now(), release_kill_switch(&client));
    let _probe = silent.expect("WhoAmI").await;

    // A node that does not know the probe is alive all the same.
    second.expect("WhoAmI").await.fail(Status::unimplemented(""));
    second.expect("SetKillSwitch").await.send(v1::SetKillSwitchResponse::default());

    released.await.unwrap().unwrap();
    assert_eq!((began.elapsed(), silent.is_unasked()), (HEDGE_AFTER, true));
}

#[tokio::test(start_paused = true)]
async fn broken_resume_is_not_repeated() {
    let (client, [mut first, second]) = cluster();
    let released = release_kill_switch(&client);
    first.answer_probe().await;
    let _broken = first.expect("SetKillSwitch").await;
    first.crash().await;

    assert!(matches!(released.await.unwrap(), Err(Error::Unknown { .. })));
    assert!(second.is_unasked());
}

/// Any mode but `Halted` can resume trading. So if its node falls silent, the call times out, and no other
/// node gets it.
#[tokio::test(start_paused = true)]
async fn unanswered_mode_stays_at_one_node() {
    for mode in [v1::TradingMode::Normal, v1::TradingMode::ReduceOnly, v1::TradingMode::CancelOnly] {
        let (client, [mut first, second]) = cluster();
        let request = v1::SetModeRequest { mode: mode.into(), ..Default::default() };
        let set = spawn(async move { client.set_mode(request).await });
        first.answer_probe().await;
        let _silent = first.expect("SetMode").await;

        assert!(matches!(set.await.unwrap(), Err(Error::Unknown { .. })));
        assert!(second.is_unasked());
    }
}

/// No node answers its probe, so the release is never sent.
#[tokio::test(start_paused = true)]
async fn resume_among_silent_nodes_is_not_executed() {
    let (client, [_first, _second]) = cluster();
    let error = release_kill_switch(&client).await.unwrap().unwrap_err();
    assert!(matches!(error, Error::NotExecuted { .. }), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn order_passes_silent_node() {
    let (client, [mut silent, mut second]) = cluster();
    let (began, submitted) = (Instant::now(), submit(&client));
    let first_copy = silent.expect("Submit").await;
    second.confirm_quorum().await;

    let copy = second.expect("Submit").await;
    assert_eq!(first_copy.request::<v1::SubmitRequest>(), copy.request());
    copy.send(v1::SubmitResponse::default());
    drop(copy);

    submitted.await.unwrap().unwrap();
    assert_eq!(began.elapsed(), HEDGE_AFTER);
}

/// The second node has no quorum at the first search, and has one at the next. Only then does it get a copy
/// of the order.
#[tokio::test(start_paused = true)]
async fn hedged_order_waits_for_election() {
    let (client, [mut silent, mut second]) = cluster();
    let submitted = submit(&client);
    let _first_copy = silent.expect("Submit").await;
    second.expect("Status").await.send(v1::StatusResponse::default());
    second.confirm_quorum().await;
    second.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
}

/// The second node refuses an order of which the silent first node has a copy. A fenced token refuses that
/// copy too. A kill switch can be released before it runs, so the client waits once more, and then reports an
/// unknown outcome.
#[tokio::test(start_paused = true)]
async fn hedged_refusal_is_unknown_unless_fenced() {
    for (refusal, reported, took) in [
        (Reason::Fenced, Reason::Fenced, HEDGE_AFTER),
        (Reason::Killed, Reason::OutcomeUnknown, 2 * HEDGE_AFTER),
    ] {
        let (client, [mut silent, mut second]) = cluster();
        let (began, submitted) = (Instant::now(), submit(&client));
        let _first_copy = silent.expect("Submit").await;
        second.confirm_quorum().await;
        second.expect("Submit").await.refuse(refusal);

        let error = submitted.await.unwrap().unwrap_err();
        assert_eq!((error.reason(), began.elapsed()), (Some(reported), took));
    }
}

/// The slow node refuses its copy too, while the client still waits for it. No copy is left, so the refusal
/// is the result.
#[tokio::test(start_paused = true)]
async fn refusal_of_all_copies_is_certain() {
    let (client, [mut slow, mut second]) = cluster();
    let submitted = submit(&client);
    let first_copy = slow.expect("Submit").await;
    second.confirm_quorum().await;
    second.expect("Submit").await.refuse(Reason::Killed);

    sleep(HEDGE_AFTER / 2).await;
    first_copy.refuse(Reason::Killed);
    assert_eq!(submitted.await.unwrap().unwrap_err().reason(), Some(Reason::Killed));
}

/// A refusal shows that the second node works, so the next read begins there. Both reads together wait only
/// one hedging delay.
#[tokio::test(start_paused = true)]
async fn refused_read_passes_silent_node_once() {
    let (client, [mut silent, mut second]) = cluster();
    let get = || client.get_order(v1::get_order_request::Which::OrderId(7));
    let began = Instant::now();

    let (first_read, _silent_copy) = join!(get(), async {
        let copy = silent.expect("Get").await;
        second.confirm_quorum().await;
        second.expect("Get").await.refuse(Reason::UnknownOrder);
        copy
    });
    let (second_read, ()) = join!(get(), async { second.expect("Get").await.refuse(Reason::UnknownOrder) });

    assert_eq!(
        [first_read, second_read].map(|read| read.unwrap_err().reason()),
        [Some(Reason::UnknownOrder); 2]
    );
    assert_eq!(began.elapsed(), HEDGE_AFTER);
}

/// Refuses the search for a quorum and the call after it, as a node does for a revoked token.
async fn refuse_login(node: &mut Node, method: &str) {
    node.expect("Status").await.refuse(Reason::LoginRequired);
    node.expect(method).await.refuse(Reason::LoginRequired);
}

#[tokio::test(start_paused = true)]
async fn read_beside_silent_node_names_login() {
    let (client, [mut silent, mut second]) = cluster();
    let read = spawn(async move { in_time(client.get_lease("desk")).await });
    let _silent_copy = silent.expect("Get").await;
    refuse_login(&mut second, "Get").await;
    assert_eq!(read.await.unwrap().unwrap_err().reason(), Some(Reason::LoginRequired));
}

/// A node that has not joined its cluster knows no users, and answers that it has no quorum.
#[tokio::test(start_paused = true)]
async fn refused_login_outranks_no_quorum() {
    let (client, [mut joining, mut second]) = cluster();
    let released = release_kill_switch(&client);
    joining.answer_probe().await;
    joining.expect("SetKillSwitch").await.refuse(Reason::NoQuorum);
    refuse_login(&mut second, "SetKillSwitch").await;
    assert_eq!(released.await.unwrap().unwrap_err().reason(), Some(Reason::LoginRequired));
}

/// Such a node also refuses a valid token when it is asked for its status.
#[tokio::test(start_paused = true)]
async fn node_with_quorum_precedes_refusing_one() {
    let (client, [mut first, mut joining, mut third]) = cluster();
    let submitted = submit(&client);
    first.expect("Submit").await.refuse(Reason::NoQuorum);
    joining.expect("Status").await.refuse(Reason::LoginRequired);
    third.confirm_quorum().await;
    third.expect("Submit").await.send(v1::SubmitResponse::default());

    submitted.await.unwrap().unwrap();
    assert!(joining.is_unasked());
}

/// The first copy of the order never leaves this process, which its connect timeout proves.
#[tokio::test(start_paused = true)]
async fn order_beside_dead_machine_names_login() {
    let (client, [mut node]) = cluster();
    let client = client.at(vec![UNPLUGGED.into(), node.address.clone()]).unwrap();
    let submitted = submit(&client);
    refuse_login(&mut node, "Submit").await;
    assert_eq!(submitted.await.unwrap().unwrap_err().reason(), Some(Reason::LoginRequired));
}

/// The silent node may not know of the revocation yet, and execute its copy.
#[tokio::test(start_paused = true)]
async fn order_at_silent_node_stays_unknown() {
    let (client, [mut silent, mut second]) = cluster();
    let submitted = submit(&client);
    let _silent_copy = silent.expect("Submit").await;
    refuse_login(&mut second, "Submit").await;

    let error = submitted.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Unknown { .. }), "{error:?}");
    assert!(error.to_string().contains("LOGIN_REQUIRED"), "{error}");
}

/// Submits an order with `call_until` in the background. Certain failures are retried for `retry_time`.
fn repeat(client: Client, retry_time: Duration) -> JoinHandle<Result<v1::SubmitResponse, Error>> {
    let retry_deadline = Instant::now() + retry_time;
    let limit = Instant::now() + Duration::from_secs(3_600);
    let submit = async |node| Client::orders(node).submit(v1::SubmitRequest::default()).await;
    spawn(async move { in_time(client.call_until(retry_deadline, limit, submit)).await })
}

#[tokio::test(start_paused = true)]
async fn repeated_call_does_not_wait_for_disk_space() {
    let (client, [mut first, mut second]) = cluster();
    let submitted = repeat(client, Duration::from_secs(3_600));
    first.expect("Submit").await.refuse(Reason::DiskLow);
    second.expect("Submit").await.refuse(Reason::DiskLow);

    assert_eq!(submitted.await.unwrap().unwrap_err().reason(), Some(Reason::DiskLow));
    assert!(first.is_unasked());
}

#[tokio::test(start_paused = true)]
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

/// The retry deadline has passed from the start. A call that both nodes refuse ends. One with an unknown
/// outcome is repeated.
#[tokio::test(start_paused = true)]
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

/// Even after the retry deadline each node gets the call once.
#[tokio::test(start_paused = true)]
async fn silent_node_is_passed_after_deadline() {
    let (client, [mut silent, mut second]) = cluster();
    let submitted = repeat(client, Duration::ZERO);
    let _pending = silent.expect("Submit").await;
    second.expect("Submit").await.send(v1::SubmitResponse::default());
    submitted.await.unwrap().unwrap();
}
