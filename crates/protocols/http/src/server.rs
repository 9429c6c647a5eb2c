//! HTTP/1.1 server: accepts connections from a stream, limits their age, and drains them when it stops.
//!
//! The caller limits the number of connections. An error on a connection ends only that connection.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use access::Gate;
use axum::{Extension, Router};
use client_memory::Budget;
use consensus::Replica;
use consensus::environment::{Accepted, Socket};
use futures_util::{Stream, StreamExt};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::limits::{CONNECTION_AGE_MAX, HEAD_TIMEOUT, HEADER_BYTES_MAX, HEADERS_MAX, REQUEST_DEADLINE};
use crate::metrics::Metrics;
use crate::router::router;
use crate::services::Services;

/// Metrics that the process provides and collects, and the gate of the node.
#[derive(Clone)]
pub struct Options {
    /// Returns the body of `/metrics` in the Prometheus text format. It runs in the scope of the request's
    /// caller.
    pub metrics_text: Arc<dyn Fn() -> String + Send + Sync>,
    /// Counters of this crate, which that text includes.
    pub metrics: Arc<Metrics>,
    pub gate: Gate,
    pub client_memory: Budget,
    /// Host names under which browsers can use this node without TLS and without enforced rights.
    pub browser_hosts: Vec<String>,
}

/// Serves requests until `stop` resolves or `incoming` ends. Answers pending requests before it returns. An
/// error from `incoming` stops the server, so errors of a single connection must not be passed on.
pub async fn serve(
    replica: Replica,
    services: Services,
    options: Options,
    mut incoming: impl Stream<Item = io::Result<Accepted>> + Send + Unpin,
    stop: impl Future<Output = ()> + Send,
) -> io::Result<()> {
    let metrics = options.metrics.clone();
    let client_memory = options.client_memory.clone();
    let router = router(replica, services, options);
    let (stopping, stopped) = watch::channel(());
    let mut connections = JoinSet::new();
    let mut stop = pin!(stop);

    let result = loop {
        let Accepted { socket, remote } = tokio::select! {
            () = &mut stop => break Ok(()),
            Some(_) = connections.join_next() => {
                metrics.connections_open.store(connections.len() as u64, Relaxed);
                continue;
            }
            next = incoming.next() => match next {
                Some(Ok(accepted)) => accepted,
                Some(Err(error)) => break Err(error),
                None => break Ok(()),
            },
        };

        // Each request gets the client's address, identity and memory as extensions. The shared router is
        // wrapped, because a layer on it would copy every route.
        let memory = client_memory.open(remote.address);
        let extensions = (Extension(remote), Extension(memory.clone()));
        let router = Router::new().fallback_service(router.clone()).layer(extensions);

        let served = serve_connection(socket, router, stopped.clone());
        connections.spawn(async move {
            tokio::select! {
                () = served => {}
                () = memory.evicted() => {}
            }
        });
        metrics.connections_open.store(connections.len() as u64, Relaxed);
    };

    // This signals each connection to finish its pending request and to close.
    drop(stopping);
    while connections.join_next().await.is_some() {}
    metrics.connections_open.store(0, Relaxed);
    result
}

/// Serves one connection until it is closed, too old, or the server stops.
async fn serve_connection(socket: Box<dyn Socket>, router: Router, mut stopped: watch::Receiver<()>) {
    let mut builder = Builder::new(TokioExecutor::new()).http1_only();
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEADER_BYTES_MAX)
        // Otherwise hyper copies a response, and the copy would not count in the memory for clients.
        .writev(true)
        .max_headers(HEADERS_MAX);
    let mut connection =
        pin!(builder.serve_connection(TokioIo::new(socket), TowerToHyperService::new(router)));

    let ended = tokio::select! {
        ended = connection.as_mut() => Some(ended),
        () = sleep(CONNECTION_AGE_MAX) => None,
        // Resolves when the sender is dropped.
        _ = stopped.changed() => None,
    };

    let ended = match ended {
        Some(ended) => ended,
        None => {
            // A client that does not read its answer must not keep the connection open for ever.
            connection.as_mut().graceful_shutdown();
            timeout(REQUEST_DEADLINE, connection).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = ended {
        tracing::debug!(error, "a connection was closed early");
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::Instant;

    use super::*;

    fn connect() -> (DuplexStream, watch::Sender<()>) {
        let (here, there) = duplex(1024);
        let (stopping, stopped) = watch::channel(());
        tokio::spawn(serve_connection(Box::new(there), Router::new(), stopped));
        (here, stopping)
    }

    /// Returns the time until the server closes the connection.
    async fn closed_after(mut socket: DuplexStream) -> Duration {
        let begun = Instant::now();
        socket.read_to_end(&mut Vec::new()).await.unwrap();
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_request_head_times_out() {
        let (mut socket, _stopping) = connect();
        socket.write_all(b"GET / HTTP/1.1\r\nhost: ").await.unwrap();
        assert_eq!(closed_after(socket).await.as_secs(), HEAD_TIMEOUT.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_is_closed() {
        let (mut socket, _stopping) = connect();
        socket.write_all(b"GET / HTTP/1.1\r\nhost: n\r\n\r\n").await.unwrap();
        assert_eq!(closed_after(socket).await.as_secs(), HEAD_TIMEOUT.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn unread_answer_closes_connection() {
        let (here, there) = duplex(64);
        let (_stopping, stopped) = watch::channel(());
        let long = || async { "x".repeat(1 << 20) };
        let router = Router::new().route("/", axum::routing::get(long));
        let begun = Instant::now();
        let serving = tokio::spawn(serve_connection(Box::new(there), router, stopped));
        let (_reader, mut writer) = tokio::io::split(here);
        writer.write_all(b"GET / HTTP/1.1\r\nhost: n\r\n\r\n").await.unwrap();
        serving.await.unwrap();
        assert_eq!(begun.elapsed().as_secs(), (CONNECTION_AGE_MAX + REQUEST_DEADLINE).as_secs());
    }
}
