//! Watches that resume at another node.
//!
//! `cluster` returns a client and scripted nodes, and `expect` takes a node's next call. A *serial* is the
//! sequence number of a change. Each message of a watch names the serial after which a new watch must resume.

use tenure_client::{OrderWatch, Reason, v1};
use tokio::join;

use crate::node::{Call, Node, cluster, in_time};

/// Returns the message for a change of an order.
fn change(serial: u64, order_id: u64, resume_after: u64) -> v1::WatchOrdersResponse {
    let order = Some(v1::Order { order_id, serial, ..v1::Order::default() });
    v1::WatchOrdersResponse { header: None, order, resume_after }
}

/// Answers the probe, and returns the watch that follows it.
async fn accept(node: &mut Node) -> Call {
    node.answer_probe().await;
    node.expect("Watch").await
}

/// Returns the serial and the order id of the next change.
async fn next(watch: &mut OrderWatch) -> (u64, u64) {
    let order = in_time(watch.message()).await.unwrap();
    (order.serial, order.order_id)
}

#[tokio::test(start_paused = true)]
async fn resumed_watch_skips_repeated_changes() {
    let (client, [mut first, mut second]) = cluster();
    let (watch, call) = join!(client.watch_orders("main", "", Some(4)), accept(&mut first));
    let mut watch = watch.unwrap();
    call.send(change(5, 1, 5));
    call.send(change(8, 1, 7));
    assert_eq!([next(&mut watch).await, next(&mut watch).await], [(5, 1), (8, 1)]);

    // Two orders changed under sequence number 8, and the watch breaks between them.
    first.crash().await;
    let resume = async {
        let call = accept(&mut second).await;
        call.send(change(8, 1, 7));
        call.send(change(8, 2, 8));
        call
    };
    let (order, call) = join!(next(&mut watch), resume);
    let request: v1::WatchOrdersRequest = call.request();
    assert_eq!((order, request.account.as_str(), request.after_serial), ((8, 2), "main", 7));

    call.refuse(Reason::Invalid);
    assert_eq!(in_time(watch.message()).await.unwrap_err().reason(), Some(Reason::Invalid));
}

/// The first node does not answer its probe, so only the second gets the watch.
#[tokio::test(start_paused = true)]
async fn watch_passes_silent_node() {
    let (client, [mut silent, mut second]) = cluster();
    let (watch, _probe, _call) =
        join!(client.watch_lease("desk"), silent.expect("WhoAmI"), accept(&mut second));
    assert!(watch.is_ok() && silent.is_unasked());
}

/// The watch begins after serial 4, gets only a progress message for 90, and breaks. It must resume after 90.
#[tokio::test(start_paused = true)]
async fn quiet_watch_resumes_after_progress() {
    let (client, [mut node]) = cluster();
    let (watch, call) = join!(client.watch_orders("", "", Some(4)), node.expect("Watch"));
    let mut watch = watch.unwrap();
    call.send(v1::WatchOrdersResponse { header: None, order: None, resume_after: 90 });
    call.refuse(Reason::Draining);

    let resume = async {
        let call = node.expect("Watch").await;
        call.send(change(91, 1, 91));
        call.request::<v1::WatchOrdersRequest>()
    };
    let (order, request) = join!(next(&mut watch), resume);
    assert_eq!((order, request.after_serial, request.progress), ((91, 1), 90, true));
}

/// A watch without a start reads the present serial, 40, and breaks before its first change. It must resume
/// after 40, and not at the serial of that later moment.
#[tokio::test(start_paused = true)]
async fn watch_from_now_has_fixed_start() {
    let (client, [mut node]) = cluster();
    let start = async {
        let header = Some(v1::ReplyHeader { serial: 40, ..Default::default() });
        node.expect("List").await.send(v1::ListOrdersResponse { header, ..Default::default() });
        node.expect("Watch").await
    };
    let (watch, call) = join!(client.watch_orders("", "", None), start);
    let mut watch = watch.unwrap();
    call.refuse(Reason::Draining);
    let resume = async {
        let call = node.expect("Watch").await;
        call.send(change(41, 1, 41));
        call.request::<v1::WatchOrdersRequest>().after_serial
    };
    assert_eq!(join!(next(&mut watch), resume), ((41, 1), 40));
}

/// The second node begins with the present state, token 1, which the caller has seen. The next message must
/// be that of token 2.
#[tokio::test(start_paused = true)]
async fn resumed_lease_watch_skips_known_state() {
    let held = |token| v1::WatchResponse {
        lease: Some(v1::Lease { holder: Some("bot".into()), token: Some(token), ..Default::default() }),
        ..Default::default()
    };
    let (client, [mut first, mut second]) = cluster();
    let (watch, call) = join!(client.watch_lease("desk"), accept(&mut first));
    let mut watch = watch.unwrap();
    call.send(held(1));
    assert_eq!(in_time(watch.message()).await.unwrap().token, Some(1));
    call.refuse(Reason::NoQuorum);
    let resume = async {
        let call = accept(&mut second).await;
        call.send(held(1));
        call.send(held(2));
    };
    assert_eq!(join!(in_time(watch.message()), resume).0.unwrap().token, Some(2));
}
