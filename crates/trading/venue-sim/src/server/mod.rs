//! Serves the exchange on connections that the caller passes in: HTTP/1.1 and WebSocket on one listener, the
//! control API on another.
//!
//! The binary passes in sockets, [`memory`](crate::memory) in-process streams. A failed connection ends
//! alone; a failed listener or journal ends the exchange.

mod control;
mod heartbeat;
mod hub;
mod rest;
mod socket;
mod transit;

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use axum::routing::get;
use futures_util::{Stream, StreamExt};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tower::{ServiceExt, service_fn};

use crate::journal::Journal;
use crate::limits::{CONNECTIONS_MAX, HEAD_TIMEOUT, HEADER_BYTES_MAX, TICK};
use crate::network::Block;
use crate::venue::{Options, Venue};
use hub::Hub;

/// A connection from a client.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for T {}

/// A connection with the address of the client, without a port. Rate limits apply per address.
pub struct Connection {
    pub address: String,
    pub socket: Box<dyn Socket>,
}

/// The wall clock, in milliseconds since 1970.
pub type Clock = Arc<dyn Fn() -> i64 + Send + Sync>;

/// The address of the client, attached to each request.
#[derive(Clone)]
struct Address(String);

/// Marks an answer that must not be sent. The connection is closed instead.
#[derive(Clone)]
struct DropConnection;

/// Runs a new exchange without a journal, see [`serve_venue`].
pub async fn serve(
    options: Options,
    clock: Clock,
    exchange: impl Stream<Item = io::Result<Connection>> + Send + Unpin,
    control: impl Stream<Item = io::Result<Connection>> + Send + Unpin,
    stop: impl Future<Output = ()> + Send,
) -> io::Result<()> {
    let venue = Venue::new(options, clock());
    serve_venue(venue, None, clock, exchange, control, stop).await
}

/// Runs an exchange until `stop` completes or a listener ends. Clients connect on `exchange`, the operator on
/// `control`. At the end, requests in progress are cut off, as when an exchange crashes, and WebSocket
/// clients receive a shutdown event.
///
/// With a journal, every change is written before anybody hears of it. A failed write stops the exchange at
/// once, and no answer reports a change that the journal does not have.
pub async fn serve_venue(
    venue: Venue,
    journal: Option<Journal>,
    clock: Clock,
    exchange: impl Stream<Item = io::Result<Connection>> + Send + Unpin,
    control: impl Stream<Item = io::Result<Connection>> + Send + Unpin,
    stop: impl Future<Output = ()> + Send,
) -> io::Result<()> {
    let hub = Arc::new(Hub::new(venue, journal, clock));

    let mut exchange_router =
        Router::new().route("/ws-api/v3", get(socket::api)).route(socket::FUTURES_API, get(socket::api));
    for prefix in socket::PREFIXES {
        exchange_router = exchange_router
            .route(&format!("{prefix}/ws"), get(socket::raw))
            .route(&format!("{prefix}/ws/{{*streams}}"), get(socket::raw))
            .route(&format!("{prefix}/stream"), get(socket::combined));
    }
    let exchange_router =
        exchange_router.fallback(rest::answer).layer(from_fn_with_state(hub.clone(), transit::carry));
    let exchange_router = exchange_router.with_state(hub.clone());
    let control_router = control::router(hub.clone());

    let result = tokio::select! {
        biased;
        () = stop => Ok(()),
        error = hub.failure() => Err(error),
        result = accept(exchange, |client| serve_client(client, exchange_router.clone(), hub.clone())) => result,
        result = accept(control, |client| serve_connection(client, control_router.clone(), hub.clone())) => result,
        () = keep_time(hub.clone()) => Ok(()),
    };
    hub.with(|venue, _| venue.shut_down());
    result
}

/// Advances the clock of the exchange while there are no requests.
async fn keep_time(hub: Arc<Hub>) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        hub.with(|venue, now_ms| venue.advance(now_ms));
    }
}

/// Serves each incoming connection in a task of its own, and closes those beyond the limit. Ends when the
/// listener ends or fails, which also aborts the tasks.
async fn accept<F: Future<Output = ()> + Send + 'static>(
    mut incoming: impl Stream<Item = io::Result<Connection>> + Send + Unpin,
    serve: impl Fn(Connection) -> F,
) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let connection = tokio::select! {
            biased;
            // Finished tasks are removed first, so that the limit below counts only open connections.
            Some(_) = connections.join_next() => continue,
            next = incoming.next() => match next {
                Some(connection) => connection?,
                None => return Ok(()),
            },
        };
        if connections.len() >= CONNECTIONS_MAX {
            tracing::warn!(
                connections = CONNECTIONS_MAX,
                "closed a new connection: the connection limit is reached"
            );
            continue;
        }
        connections.spawn(serve(connection));
    }
}

/// Serves a client of the exchange until the network cuts its connection.
async fn serve_client(connection: Connection, router: Router, hub: Arc<Hub>) {
    let address = connection.address.clone();
    tokio::select! {
        biased;
        () = hub.blocked(&address, |block| block == Block::Connections) => {}
        () = serve_connection(connection, router, hub.clone()) => {}
    }
}

/// Answers the requests of one connection until it closes or becomes a WebSocket.
async fn serve_connection(connection: Connection, router: Router, hub: Arc<Hub>) {
    let Connection { address, socket } = connection;
    let service = service_fn(move |mut request: Request<_>| {
        request.extensions_mut().insert(Address(address.clone()));
        let (router, hub) = (router.clone(), hub.clone());
        async move { deliver(router.oneshot(request.map(Body::new)).await, &hub) }
    });

    let mut builder = Builder::new(TokioExecutor::new()).http1_only();
    // The date would come from this machine's clock instead of the one that the caller passes in.
    builder
        .http1()
        .auto_date_header(false)
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEADER_BYTES_MAX);

    let service = TowerToHyperService::new(service);
    let ended = builder.serve_connection_with_upgrades(TokioIo::new(socket), service).await;
    if let Err(error) = ended {
        tracing::debug!(error, "a connection failed");
    }
}

/// Returns the answer, or an error if it must not be sent. An error makes hyper close the connection without
/// an answer.
fn deliver(answered: Result<Response, Infallible>, hub: &Hub) -> io::Result<Response> {
    let Ok(response) = answered;
    if hub.is_broken() {
        return Err(io::Error::other("the journal cannot be written"));
    }
    match response.extensions().get::<DropConnection>() {
        Some(DropConnection) => Err(io::Error::other("a fault closes the connection")),
        None => Ok(response),
    }
}
