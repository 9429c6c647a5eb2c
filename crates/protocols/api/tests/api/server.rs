//! Tests of the middleware for all calls, over real client connections.

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use api::limits::{REQUEST_BYTES_MAX, STREAMING_CALLS_PER_CONNECTION_MAX};
use consensus::Replica;
use consensus::environment::Accepted;
use flate2::Compression;
use flate2::read::GzEncoder;
use http_body_util::{BodyExt, Full};
use hyper::{HeaderMap, Request};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::DuplexStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use wire::v1;
use wire::v1::cluster_service_client::ClusterServiceClient;
use wire::v1::lease_service_client::LeaseServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use testing::node::WALL_MS;

use crate::fixture::{Fixture, stuck};

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Serves a replica until the end of the test.
pub(crate) struct Served(mpsc::UnboundedSender<std::io::Result<Accepted>>);

impl Served {
    pub(crate) fn new(replica: Replica) -> Self {
        Self::until(replica, std::future::pending()).0
    }

    /// Serves until `stop` resolves. The task ends when all calls have ended.
    fn until(replica: Replica, stop: impl Future<Output = ()> + Send + 'static) -> (Self, JoinHandle<()>) {
        let (tx, rx) = mpsc::unbounded_channel();
        let incoming = UnboundedReceiverStream::new(rx);
        let local = Arc::new(api::cluster::LocalFacts::default);
        let serving = api::serve(replica, Arc::new(|| WALL_MS), local, incoming, stop);
        (Self(tx), tokio::spawn(async { serving.await.unwrap() }))
    }

    fn connect(&self) -> TokioIo<DuplexStream> {
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        self.0.send(Ok(theirs.into())).unwrap();
        TokioIo::new(ours)
    }

    /// Opens a single connection for all calls. Like most gRPC clients, it accepts 8 KiB of trailers.
    pub(crate) async fn channel(&self) -> Channel {
        let mut socket = Some(self.connect());
        let connector = tower::service_fn(move |_| {
            let socket = socket.take().ok_or(std::io::ErrorKind::ConnectionReset);
            async move { Ok::<_, std::io::Error>(socket?) }
        });
        Endpoint::from_static("http://node")
            .http2_max_header_list_size(8 * 1024)
            .connect_with_connector(connector)
            .await
            .unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn renewal_passes_while_all_watches_are_open() {
    let fixture = Fixture::new().await;
    let served = Served::new(fixture.replica.clone());
    let channel = served.channel().await;
    let mut leases = LeaseServiceClient::new(channel.clone());
    let watch = || v1::WatchRequest { name: "desk".into(), ..Default::default() };
    let mut watches = Vec::new();
    for _ in 0..STREAMING_CALLS_PER_CONNECTION_MAX {
        watches.push(timeout(WAIT_TIMEOUT, leases.watch(watch())).await.unwrap().unwrap());
    }

    let refused = [
        timeout(WAIT_TIMEOUT, leases.watch(watch())).await.unwrap().err(),
        timeout(
            WAIT_TIMEOUT,
            OrderServiceClient::new(channel.clone()).watch(v1::WatchOrdersRequest::default()),
        )
        .await
        .unwrap()
        .err(),
        timeout(
            WAIT_TIMEOUT,
            ClusterServiceClient::new(channel.clone()).watch(v1::ClusterServiceWatchRequest::default()),
        )
        .await
        .unwrap()
        .err(),
        timeout(WAIT_TIMEOUT, HealthClient::new(channel.clone()).watch(HealthCheckRequest::default()))
            .await
            .unwrap()
            .err(),
    ];
    for refused in refused {
        let refused = refused.expect("it is one too many");
        assert_eq!(refused.code(), Code::ResourceExhausted, "{refused:?}");
        assert_eq!(api::reason_of(&refused), Some(api::Reason::Limit), "{refused:?}");
    }

    let renew = v1::RenewRequest {
        name: "desk".into(),
        holder: "bot".into(),
        token: fixture.token,
        ..Default::default()
    };
    timeout(WAIT_TIMEOUT, leases.renew(renew)).await.unwrap().unwrap();

    // The server learns of the closed watch a little later, so the next one is retried.
    watches.pop();
    let reopened = async {
        while leases.watch(watch()).await.is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(WAIT_TIMEOUT, reopened).await.expect("a watch that was closed leaves its place");
    let mut other = LeaseServiceClient::new(served.channel().await);
    timeout(WAIT_TIMEOUT, other.watch(watch()))
        .await
        .unwrap()
        .expect("another connection has places of its own");
}

/// Makes a call over plain HTTP/2, with one more header. Returns the headers of a refusal, or else the
/// trailers.
async fn call(
    served: &Served,
    path: &str,
    header: (&str, &str),
    is_compressed: bool,
    message: &[u8],
) -> HeaderMap {
    let (mut client, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), served.connect()).await.unwrap();
    tokio::spawn(connection);

    // A gRPC message begins with a flag for compression and its length in four bytes.
    let mut body = vec![u8::from(is_compressed)];
    body.extend(u32::try_from(message.len()).unwrap().to_be_bytes());
    body.extend(message);
    let request = Request::post(format!("http://node{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header(header.0, header.1)
        .body(Full::new(bytes::Bytes::from(body)))
        .unwrap();
    let (head, body) =
        timeout(WAIT_TIMEOUT, client.send_request(request)).await.unwrap().unwrap().into_parts();
    body.collect().await.unwrap().trailers().cloned().unwrap_or(head.headers)
}

fn code(fields: &HeaderMap) -> Code {
    Code::from_bytes(fields["grpc-status"].as_bytes())
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_call_returns_deadline_exceeded() {
    let (replica, stuck_runtime) = stuck();
    let served = Served::new(replica);
    // The encoded request: the name `desk`, the holder `bot` and 1,000 ms.
    let acquire = b"\x0a\x04desk\x12\x03bot\x18\xe8\x07";
    let name = b"\x0a\x04desk";
    for (path, message) in [
        ("/tenure.v1.LeaseService/Acquire", &acquire[..]),
        ("/tenure.v1.LeaseService/Get", name),
        ("/tenure.v1.LeaseService/List", b""),
        ("/tenure.v1.LeaseService/Watch", name),
        ("/tenure.v1.OrderService/List", b""),
        ("/tenure.v1.ClusterService/Members", b""),
    ] {
        // A gRPC client has its own timer, which would fire first.
        let answer = call(&served, path, ("grpc-timeout", "50m"), false, message).await;
        assert_eq!(code(&answer), Code::DeadlineExceeded, "{path}");
    }
    stuck_runtime.shutdown_background();
}

#[tokio::test(flavor = "multi_thread")]
async fn health_watch_ends_at_stop() {
    let fixture = Fixture::new().await;
    let (stop, stopped) = oneshot::channel();
    let (served, serving) = Served::until(fixture.replica.clone(), async { stopped.await.unwrap() });
    let mut health = HealthClient::new(served.channel().await);
    let mut statuses = health.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    let mut last = statuses.message().await.unwrap().unwrap();

    stop.send(()).unwrap();
    let ended = loop {
        match timeout(WAIT_TIMEOUT, statuses.message()).await.expect("the stream ends") {
            Ok(status) => last = status.unwrap(),
            Err(ended) => break ended,
        }
    };
    assert_eq!(
        (last.status(), api::reason_of(&ended)),
        (ServingStatus::NotServing, Some(api::Reason::Draining))
    );
    timeout(WAIT_TIMEOUT, serving).await.expect("no call delays the stop").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_has_refusals_and_own_services() {
    let fixture = Fixture::new().await;
    let served = Served::new(fixture.replica.clone());
    let client = ServerReflectionClient::new(served.channel().await);
    let ask = async |request| {
        let request = ServerReflectionRequest { host: String::new(), message_request: Some(request) };
        let mut answers =
            client.clone().server_reflection_info(tokio_stream::once(request)).await.unwrap().into_inner();
        answers.message().await.unwrap().unwrap().message_response.unwrap()
    };

    for name in ["ErrorInfo", "PreconditionFailure", "RetryInfo"] {
        let file = ask(MessageRequest::FileContainingSymbol(format!("google.rpc.{name}"))).await;
        assert!(matches!(file, MessageResponse::FileDescriptorResponse(_)), "{name}: {file:?}");
    }

    let MessageResponse::ListServicesResponse(list) = ask(MessageRequest::ListServices(String::new())).await
    else {
        panic!("the answer is no list");
    };
    let (own, others): (Vec<_>, Vec<_>) = list
        .service
        .iter()
        .map(|service| service.name.as_str())
        .partition(|name| name.starts_with("tenure.v1."));
    assert!(own.contains(&"tenure.v1.LeaseService"), "{own:?}");
    assert_eq!(others, ["grpc.health.v1.Health", "grpc.reflection.v1.ServerReflection"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_with_long_name_keeps_reason() {
    let fixture = Fixture::new().await;
    let served = Served::new(fixture.replica.clone());
    let mut leases = LeaseServiceClient::new(served.channel().await);

    let holder = "é".repeat(domain::limits::VALUE_BYTES_MAX / 2);
    let acquire = v1::AcquireRequest { name: "spare".into(), holder, ttl_ms: 600_000, ..Default::default() };
    leases.acquire(acquire).await.unwrap();

    let renew =
        v1::RenewRequest { name: "spare".into(), holder: "bot".into(), token: 1, ..Default::default() };
    let refused = leases.renew(renew).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::NotHolder), "{refused:?}");
    assert!(refused.message().starts_with("the lease is held by éé"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gzip_is_accepted_and_offered() {
    let fixture = Fixture::new().await;
    let served = Served::new(fixture.replica.clone());
    let path = "/tenure.v1.LeaseService/Get";

    // The encoded request: the name `desk`. Without a name the call would be refused.
    let message = gzip(b"\x0a\x04desk");
    assert_eq!(code(&call(&served, path, ("grpc-encoding", "gzip"), true, &message).await), Code::Ok);

    // Zeros are no valid message, so the first is refused only after its decompression.
    for (bytes, expected) in
        [(REQUEST_BYTES_MAX, Code::Internal), (REQUEST_BYTES_MAX + 1, Code::ResourceExhausted)]
    {
        let refused = call(&served, path, ("grpc-encoding", "gzip"), true, &gzip(&vec![0; bytes])).await;
        assert_eq!(code(&refused), expected, "{refused:?}");
    }

    let refused = call(&served, path, ("grpc-encoding", "deflate"), true, &message).await;
    assert_eq!(code(&refused), Code::Unimplemented);
    assert_eq!(refused["grpc-accept-encoding"], "gzip,identity");
}

fn gzip(content: &[u8]) -> Vec<u8> {
    let mut compressed = Vec::new();
    GzEncoder::new(content, Compression::fast()).read_to_end(&mut compressed).unwrap();
    compressed
}
