use std::time::Duration;

use tokio::time::timeout;
use tokio_stream::StreamExt;
use tonic::{Request, Status};
use wire::v1::{self, order_service_server::OrderService};

use crate::fixture::Fixture;

type Stream = <api::Orders as OrderService>::WatchStream;

impl Fixture {
    async fn watch(&self, request: v1::WatchOrdersRequest) -> Result<Stream, Status> {
        self.orders.watch(Request::new(request)).await.map(tonic::Response::into_inner)
    }
}

async fn next(stream: &mut Stream) -> Result<v1::WatchOrdersResponse, Status> {
    timeout(Duration::from_secs(20), stream.next()).await.unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_after_serial() {
    let fixture = Fixture::new().await;
    let first = fixture.authorized("k1").await;
    let second = fixture.authorized("k2").await;
    let request = v1::WatchOrdersRequest { after_serial: first.serial, ..Default::default() };
    let mut stream = fixture.watch(request).await.unwrap();
    let told = next(&mut stream).await.unwrap();
    assert_eq!((told.order.unwrap().order_id, told.resume_after), (second.order_id, second.serial));

    fixture.cancel(first.order_id).await.unwrap();
    let told = next(&mut stream).await.unwrap();
    let header = told.header.unwrap();
    let order = told.order.unwrap();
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
    let which = Some(v1::replace_request::Which::OrderId(order.order_id));
    let replace = v1::ReplaceRequest { which, order: Some(fixture.order("k2")), ..Default::default() };
    let new = fixture.orders.replace(Request::new(replace)).await.unwrap().into_inner().order.unwrap();
    let request = v1::WatchOrdersRequest { after_serial: order.serial, ..Default::default() };
    let mut stream = fixture.watch(request).await.unwrap();
    let (one, other) = (next(&mut stream).await.unwrap(), next(&mut stream).await.unwrap());
    assert_eq!(one.order.unwrap().serial, other.order.unwrap().serial);
    assert_eq!((one.resume_after, other.resume_after), (new.serial - 1, new.serial));
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_ends_with_reason() {
    let fixture = Fixture::new().await;
    let ahead = v1::WatchOrdersRequest { after_serial: 1 << 40, ..Default::default() };
    let refused = fixture.watch(ahead).await.err().unwrap();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::Invalid), "{refused:?}");
    let wrong = v1::WatchOrdersRequest { strategy: "a b".into(), ..Default::default() };
    let refused = fixture.watch(wrong).await.err().unwrap();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::Invalid), "{refused:?}");

    let mut stream = fixture.watch(v1::WatchOrdersRequest::default()).await.unwrap();
    fixture.replica.drain().await;
    let ended = next(&mut stream).await.unwrap_err();
    assert_eq!(api::reason_of(&ended), Some(api::Reason::Draining), "{ended:?}");
}
