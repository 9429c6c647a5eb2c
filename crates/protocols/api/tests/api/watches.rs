use std::time::Duration;

use api::limits::{ORDER_WATCH_ROUND_INTERVAL, WATCH_PROGRESS_INTERVAL};
use tokio::time::{Instant, interval, timeout};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status};
use wire::v1::{self, lease_service_server::LeaseService, order_service_server::OrderService};

use crate::fixture::Fixture;

type Stream = <api::Orders as OrderService>::WatchStream;

impl Fixture {
    async fn watch(&self, request: v1::WatchOrdersRequest) -> Result<Stream, Status> {
        self.orders.watch(Request::new(request)).await.map(tonic::Response::into_inner)
    }
}

async fn next<T>(stream: &mut ReceiverStream<Result<T, Status>>) -> Result<T, Status> {
    timeout(Duration::from_secs(20), stream.next()).await.unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_after_serial() {
    let fixture = Fixture::new().await;
    let first = fixture.authorized("k1").await;
    let second = fixture.authorized("k2").await;
    let request = v1::WatchOrdersRequest { after_serial: first.serial, ..Default::default() };
    let mut stream = fixture.watch(request).await.unwrap();
    let message = next(&mut stream).await.unwrap();
    assert_eq!((message.order.unwrap().order_id, message.resume_after), (second.order_id, second.serial));

    fixture.cancel(first.order_id).await.unwrap();
    let message = next(&mut stream).await.unwrap();
    let header = message.header.unwrap();
    let order = message.order.unwrap();
    assert_eq!((order.order_id, order.status()), (first.order_id, v1::OrderStatus::PendingCancel));
    assert!(header.serial >= order.serial && order.serial > second.serial);

    let third = fixture.authorized("k3").await;
    assert_eq!(next(&mut stream).await.unwrap().order.unwrap().order_id, third.order_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_without_serial_starts_now() {
    let fixture = Fixture::new().await;
    fixture.authorized("k1").await;
    let mut all = fixture.watch(v1::WatchOrdersRequest::default()).await.unwrap();
    let desk = v1::WatchOrdersRequest { account: "desk".into(), ..Default::default() };
    let mut desk = fixture.watch(desk).await.unwrap();
    let second = fixture.authorized("k2").await;
    let third = fixture.submit(fixture.gateway_order("k3")).await.unwrap().order.unwrap();
    assert_eq!(next(&mut all).await.unwrap().order.unwrap().order_id, second.order_id);
    assert_eq!(next(&mut all).await.unwrap().order.unwrap().order_id, third.order_id);
    assert_eq!(next(&mut desk).await.unwrap().order.unwrap().order_id, third.order_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_before_simultaneous_changes() {
    let fixture = Fixture::new().await;
    let order = fixture.opened("k1").await;

    // A replacement changes two orders under one sequence number.
    let which = Some(v1::replace_request::Which::OrderId(order.order_id));
    let replace = v1::ReplaceRequest { which, order: Some(fixture.order("k2")), ..Default::default() };
    let new = fixture.orders.replace(Request::new(replace)).await.unwrap().into_inner().order.unwrap();
    let request = v1::WatchOrdersRequest { after_serial: order.serial, ..Default::default() };
    let mut stream = fixture.watch(request).await.unwrap();

    // After the first of them a client must still resume before that number, or it would miss the second.
    let one = next(&mut stream).await.unwrap();
    let other = next(&mut stream).await.unwrap();
    assert_eq!(one.order.unwrap().serial, other.order.unwrap().serial);
    assert_eq!((one.resume_after, other.resume_after), (new.serial - 1, new.serial));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_watch_is_refused() {
    let fixture = Fixture::new().await;
    let ahead = v1::WatchOrdersRequest { after_serial: 1 << 40, ..Default::default() };
    let refused = fixture.watch(ahead).await.err().unwrap();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::Invalid), "{refused:?}");
    let wrong = v1::WatchOrdersRequest { strategy: "a b".into(), ..Default::default() };
    let refused = fixture.watch(wrong).await.err().unwrap();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::Invalid), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_ends_watch_with_reason() {
    let fixture = Fixture::new().await;
    let mut stream = fixture.watch(v1::WatchOrdersRequest::default()).await.unwrap();
    fixture.replica.drain().await;
    let ended = next(&mut stream).await.unwrap_err();
    assert_eq!(api::reason_of(&ended), Some(api::Reason::Draining), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_closes_gap_before_first_change() {
    let fixture = Fixture::new().await;
    let before = fixture.authorized("k1").await;
    let request = v1::WatchOrdersRequest { progress: true, ..Default::default() };
    let mut stream = fixture.watch(request.clone()).await.unwrap();
    let start = next(&mut stream).await.unwrap();
    assert_eq!(start.order, None);
    assert!(start.resume_after >= before.serial, "{start:?}");

    // The stream breaks before its first change.
    drop(stream);
    let missed = fixture.authorized("k2").await;

    let resumed = v1::WatchOrdersRequest { after_serial: start.resume_after, ..request };
    let mut stream = fixture.watch(resumed).await.unwrap();
    let again = next(&mut stream).await.unwrap();
    assert_eq!((again.order, again.resume_after), (None, start.resume_after));
    assert_eq!(next(&mut stream).await.unwrap().order.unwrap().order_id, missed.order_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_orders_show_progress_on_request() {
    let fixture = Fixture::new().await;
    let request = v1::WatchOrdersRequest { account: "desk".into(), ..Default::default() };
    let mut plain = fixture.watch(request.clone()).await.unwrap();
    let opened_at = Instant::now();
    let mut stream = fixture.watch(v1::WatchOrdersRequest { progress: true, ..request }).await.unwrap();
    next(&mut stream).await.unwrap();

    // The starting point moves past a change that the filter hides.
    let hidden = fixture.authorized("k1").await;
    let moves_on = async { while next(&mut stream).await.unwrap().resume_after < hidden.serial {} };
    timeout(Duration::from_secs(30), moves_on).await.unwrap();
    assert!(opened_at.elapsed() >= WATCH_PROGRESS_INTERVAL);

    let shown = fixture.submit(fixture.gateway_order("k2")).await.unwrap().order.unwrap();
    assert_eq!(next(&mut plain).await.unwrap().order.map(|order| order.order_id), Some(shown.order_id));
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_lease_is_repeated_on_request() {
    let fixture = Fixture::new().await;
    let leases = api::Leases::new(fixture.replica.clone(), std::sync::Arc::new(|| 0));
    let watch = async |progress| {
        let request = Request::new(v1::WatchRequest { name: "desk".into(), progress, ..Default::default() });
        leases.watch(request).await.unwrap().into_inner()
    };
    let token = |message: Result<v1::WatchResponse, Status>| message.unwrap().lease.unwrap().token;

    let mut plain = watch(false).await;
    let opened_at = Instant::now();
    let mut stream = watch(true).await;
    assert_eq!(token(next(&mut plain).await), Some(fixture.token));
    assert_eq!(token(next(&mut stream).await), Some(fixture.token));

    assert_eq!(token(next(&mut stream).await), Some(fixture.token));
    assert!(opened_at.elapsed() >= WATCH_PROGRESS_INTERVAL);

    // The next message of the other stream is a change.
    let release = v1::ReleaseRequest {
        name: "desk".into(),
        holder: "bot".into(),
        token: fixture.token,
        ..Default::default()
    };
    leases.release(Request::new(release)).await.unwrap();
    assert_eq!(token(next(&mut plain).await), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_need_no_quorum_round() {
    const CHANGES: u64 = 20;
    let fixture = Fixture::new().await;
    let mut stream = fixture.watch(v1::WatchOrdersRequest::default()).await.unwrap();
    let rounds_before = fixture.replica.metrics().read_rounds.get();

    for number in 0..CHANGES {
        let authorized = fixture.authorize(fixture.order(&format!("k{number}"))).await.unwrap();
        let written = authorized.header.unwrap();
        let message = next(&mut stream).await.unwrap().header.unwrap();
        assert!(
            message.serial >= written.serial && message.term == written.term,
            "{message:?} after {written:?}"
        );
    }

    // The node makes some rounds for itself.
    let rounds = fixture.replica.metrics().read_rounds.get() - rounds_before;
    assert!(rounds < CHANGES / 2, "{rounds} rounds");
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_watch_renews_its_read() {
    // Far more than the reads that the node makes for itself.
    const WATCHES: u64 = 200;
    let fixture = Fixture::new().await;
    let mut streams = Vec::new();
    for _ in 0..WATCHES {
        streams.push(fixture.watch(v1::WatchOrdersRequest::default()).await.unwrap());
    }

    // Changes keep coming for three intervals. Each watch must still make its periodic read.
    let reads = || fixture.replica.metrics().reads.get();
    let before = reads();
    let mut changes = interval(ORDER_WATCH_ROUND_INTERVAL / 10);
    for number in 0..30 {
        changes.tick().await;
        fixture.authorize(fixture.order(&format!("k{number}"))).await.unwrap();
        for stream in &mut streams {
            next(stream).await.unwrap();
        }

        if reads() - before >= WATCHES {
            return;
        }
    }
    panic!("only {} reads in three intervals", reads() - before);
}
