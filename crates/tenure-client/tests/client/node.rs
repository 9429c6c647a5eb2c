//! A gRPC server on loopback that passes each call to the test. A call that the test keeps and does not answer is a silent node.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use tenure_client::{Client, ConnectOptions, Reason};
use tokio::io::{copy_bidirectional, duplex};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http;
use tonic::server::Grpc;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

/// Ends a test that would hang. No test waits for it to pass.
const DEADLINE: Duration = Duration::from_secs(60);

pub(crate) async fn in_time<T>(future: impl Future<Output = T>) -> T {
    timeout(DEADLINE, future).await.expect("the deadline of the test has passed")
}

/// Returns a client and its nodes, in the order of its endpoints.
pub(crate) fn cluster<const N: usize>() -> (Client, [Node; N]) {
    let nodes = std::array::from_fn(|_| Node::start(None));
    (Client::new(nodes.iter().map(|node| &node.address), ConnectOptions::default()).unwrap(), nodes)
}

/// Returns an address that refuses connections, and the socket that reserves its port.
pub(crate) fn closed_port() -> (String, TcpSocket) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    (socket.local_addr().unwrap().to_string(), socket)
}

pub(crate) struct Node {
    pub(crate) address: String,
    calls: UnboundedReceiver<Call>,
    connections: Arc<Mutex<JoinSet<()>>>,
}

impl Node {
    pub(crate) fn start(tls: Option<TlsAcceptor>) -> Self {
        let (address, socket) = closed_port();
        let (calls_tx, calls) = unbounded_channel();
        let connections = Arc::new(Mutex::new(JoinSet::new()));
        tokio::spawn(serve(socket.listen(16).unwrap(), tls, connections.clone(), calls_tx));
        Self { address, calls, connections }
    }

    /// Waits for the next call, which must be of this method.
    pub(crate) async fn expect(&mut self, method: &str) -> Call {
        let call = in_time(self.calls.recv()).await.unwrap();
        assert!(call.path.ends_with(method), "{} instead of {method}", call.path);
        call
    }

    pub(crate) fn is_unasked(&self) -> bool {
        self.calls.is_empty()
    }

    /// Breaks every open connection, as the crash of a node does.
    pub(crate) async fn crash(&self) {
        let mut connections = std::mem::take(&mut *self.connections.lock().unwrap());
        connections.shutdown().await;
    }
}

pub(crate) struct Call {
    path: String,
    pub(crate) authorization: Option<String>,
    request: Bytes,
    answers: UnboundedSender<Result<Bytes, Status>>,
}

impl Call {
    pub(crate) fn request<M: Message + Default>(&self) -> M {
        M::decode(self.request.clone()).unwrap()
    }

    /// Sends a message. The call ends when it is dropped.
    pub(crate) fn send(&self, message: impl Message) {
        // The client may have given up.
        let _ = self.answers.send(Ok(message.encode_to_vec().into()));
    }

    pub(crate) fn refuse(self, reason: Reason) {
        let _ = self.answers.send(Err(reason.status("as scripted")));
    }
}

async fn serve(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    connections: Arc<Mutex<JoinSet<()>>>,
    calls: UnboundedSender<Call>,
) {
    let service = tower::service_fn(move |request| forward(request, calls.clone()));
    let (incoming_tx, incoming) = unbounded_channel::<Result<_, Infallible>>();
    tokio::spawn(Server::builder().serve_with_incoming(service, UnboundedReceiverStream::new(incoming)));
    while let Ok((mut socket, _)) = listener.accept().await {
        let (mut near, far) = duplex(1 << 16);
        incoming_tx.send(Ok(far)).unwrap();
        let tls = tls.clone();
        connections.lock().unwrap().spawn(async move {
            let _ = match tls {
                None => copy_bidirectional(&mut socket, &mut near).await,
                Some(tls) => {
                    let Ok(mut socket) = tls.accept(socket).await else { return };
                    copy_bidirectional(&mut socket, &mut near).await
                }
            };
        });
    }
}

/// Serves every method as a stream: a unary answer is a stream of one message.
async fn forward(
    request: http::Request<Body>,
    calls: UnboundedSender<Call>,
) -> Result<http::Response<Body>, Infallible> {
    let path = request.uri().path().to_owned();
    let method = tower::service_fn(move |request: Request<Bytes>| {
        let authorization =
            request.metadata().get("authorization").map(|value| value.to_str().unwrap().to_owned());
        let (answers, stream) = unbounded_channel();
        let _ =
            calls.send(Call { path: path.clone(), authorization, request: request.into_inner(), answers });
        std::future::ready(Ok::<_, Status>(Response::new(UnboundedReceiverStream::new(stream))))
    });
    Ok(Grpc::new(Raw).server_streaming(method, request).await)
}

/// Leaves messages encoded.
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
