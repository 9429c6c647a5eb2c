//! Watches that resume at another node.

use tenure_client::{OrderWatch, Reason, v1};
use tokio::join;

use crate::node::{Call, Node, cluster, in_time};

fn change(serial: u64, order_id: u64, resume_after: u64) -> v1::WatchOrdersResponse {
    let order = Some(v1::Order { order_id, serial, ..v1::Order::default() });
    v1::WatchOrdersResponse { header: None, order, resume_after }
}

/// Answers the probe, and returns the watch that follows it.
async fn accept(node: &mut Node) -> Call {
    node.answer_probe().await;
    node.expect("Watch").await
}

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

#[tokio::test(start_paused = true)]
async fn watch_passes_silent_node() {
    let (client, [mut silent, mut second]) = cluster();
    let (watch, _probe, _call) =
        join!(client.watch_lease("desk"), silent.expect("WhoAmI"), accept(&mut second));
    assert!(watch.is_ok() && silent.is_unasked());
}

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

#[tokio::test(start_paused = true)]
async fn resumed_lease_watch_skips_known_state() {
    let held = |token| v1::WatchResponse {
        header: None,
        lease: Some(v1::Lease { holder: Some("bot".into()), token: Some(token), ..Default::default() }),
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
