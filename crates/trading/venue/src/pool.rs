//! HTTP connections that carry one request at a time and never send a request twice.
//!
//! A [`ConnectionPool`] has a fixed number of connections. If all of them stay busy for 2 s, the request is
//! not sent. Each connection belongs to one route.
//!
//! hyper's single connection has no pool, no redirect and no retry, and it returns a request of which it has
//! not sent a byte. That separates [`Failure::NotSent`] from [`Failure::Unknown`]: after the first byte, a
//! timeout or a reset is always unknown. A connection has no task of its own. It makes progress only while a
//! request polls it.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use domain::orders::report::UnknownCause;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{AsHeaderName, HOST, HeaderMap};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::connect::Socket;
use crate::exchange::{NotSentReason, Outcome, Signal};
use crate::limits::{CONNECT_TIMEOUT, IDLE_MAX, KEEP_ALIVE_AFTER};
use crate::routes::{Route, Routes};

pub(crate) type Body = Empty<Bytes>;

type Connection = http1::Connection<TokioIo<Box<dyn Socket>>, Body>;

/// A complete HTTP answer.
#[derive(Clone, Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// Time from the first byte of the request to the last of the answer.
    pub(crate) took: Duration,
}

/// The reason why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// No byte of the request left this process.
    NotSent(NotSentReason),
    /// No connection could be opened, so no byte left either.
    Unreachable(NotSentReason),
    /// The exchange may have executed the request.
    Unknown(UnknownCause),
    /// The answer exceeds [`ReplyLimits::bytes`].
    TooLarge,
}

impl Failure {
    /// Returns the health of the exchange, as this failure shows it. An answer that is too large is still an
    /// answer.
    pub(crate) fn signal(&self) -> Signal {
        match self {
            Self::NotSent(_) => Signal::None,
            Self::Unreachable(_) | Self::Unknown(_) => Signal::Failing,
            Self::TooLarge => Signal::Healthy,
        }
    }

    /// Returns the outcome of a request that changes something.
    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            Self::NotSent(why) | Self::Unreachable(why) => Outcome::NotSent(why.clone()),
            Self::Unknown(cause) => Outcome::Unknown(*cause),
            Self::TooLarge => Outcome::Unknown(UnknownCause::NotUnderstood),
        }
    }
}

/// The limits of one answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplyLimits {
    /// Longest time without a byte.
    pub(crate) silence: Duration,
    pub(crate) total: Duration,
    pub(crate) bytes: usize,
}

/// A fixed number of connections to one exchange. They open on demand and stay open.
pub(crate) struct ConnectionPool {
    routes: Arc<Routes>,
    count: usize,
    /// One permit for each request in flight.
    permits: Semaphore,
    /// Limits the connections that [`Self::open_ahead`] opens at once.
    opening: Semaphore,
    /// A stack: the connection that was used last is reused first.
    idle: Mutex<Vec<PooledConnection>>,
}

struct PooledConnection {
    route: Route,
    sender: SendRequest<Body>,
    connection: Pin<Box<Connection>>,
    idle_since: Instant,
}

impl ConnectionPool {
    pub(crate) fn new(routes: Arc<Routes>, count: usize) -> Self {
        Self {
            routes,
            count,
            permits: Semaphore::new(count),
            opening: Semaphore::new(count),
            idle: Mutex::default(),
        }
    }

    /// Sends the request that `build` returns, once. `build` runs when a connection is open, right before the
    /// first byte. Also returns the route of that connection, if there was one.
    pub(crate) async fn send(
        &self,
        build: impl FnOnce() -> Result<Request<Body>, NotSentReason>,
        limits: ReplyLimits,
    ) -> (Option<Route>, Result<Reply, Failure>) {
        let Ok(Ok(_permit)) = timeout(CONNECT_TIMEOUT, self.permits.acquire()).await else {
            let why = format!(
                "connection limit reached: all {} connections wait for answers of the exchange",
                self.count
            );
            return (None, Err(Failure::NotSent(NotSentReason(why))));
        };

        let opened = match self.reuse_connection().await {
            Some(pooled) => Ok(pooled),
            None => self.open_connection().await,
        };
        match opened {
            Ok(pooled) => (Some(pooled.route), self.send_on(pooled, build, limits).await),
            Err(error) => (None, Err(Failure::Unreachable(NotSentReason(error.to_string())))),
        }
    }

    /// Opens a connection ahead of the next request, even if there is an idle one: that may have been dropped
    /// without notice. A failure is ignored, because the next request reports it.
    pub(crate) async fn open_ahead(&self) {
        let Ok(_permit) = self.opening.try_acquire() else { return };
        let Ok(connection) = self.open_connection().await else { return };

        // Idle and busy connections together must not exceed the size of the pool. The oldest are closed.
        let mut idle = self.idle.lock();
        idle.push(connection);
        let surplus = idle.len().saturating_sub(self.permits.available_permits());
        idle.drain(..surplus);
    }

    /// Returns whether the pool needs a request to keep a connection open: none is in flight, and there is no
    /// idle connection that was used lately.
    pub(crate) fn needs_keep_alive(&self) -> bool {
        let is_unused = self.permits.available_permits() == self.count;
        if !is_unused {
            return false;
        }
        self.idle.lock().last().is_none_or(|pooled| pooled.idle_since.elapsed() >= KEEP_ALIVE_AFTER)
    }

    /// Sends one request on the connection, and returns the connection to the pool if it can carry another.
    async fn send_on(
        &self,
        mut pooled: PooledConnection,
        build: impl FnOnce() -> Result<Request<Body>, NotSentReason>,
        limits: ReplyLimits,
    ) -> Result<Reply, Failure> {
        let PooledConnection { route, sender, connection, .. } = &mut pooled;
        let host = self.routes.endpoint(*route).to_string().parse().expect("the host of a URL fits a header");
        let mut request = build().map_err(Failure::NotSent)?;
        request.headers_mut().insert(HOST, host);

        let answer = within(limits.total, round_trip(sender, request, limits));
        let (reply, is_open) = drive(connection, answer).await;
        // The outer error is the total timeout, and the inner one a failure of the round trip.
        let reply = reply.flatten();

        // Only a connection that has delivered a whole answer is kept. Any other is closed when this function
        // returns.
        match reply {
            Ok(_) if is_open => {
                self.idle.lock().push(PooledConnection { idle_since: Instant::now(), ..pooled })
            }
            // The connections that were idle during this timeout may be as dead, and each would cost another
            // request. So they are closed too.
            Err(Failure::Unknown(UnknownCause::Timeout)) => {
                self.idle.lock().retain(|idle| idle.idle_since.elapsed() < limits.silence);
            }
            _ => {}
        }
        reply
    }

    /// Returns an idle connection on the route in use that the exchange has not closed and that is not too
    /// old. Closes the others that it meets.
    async fn reuse_connection(&self) -> Option<PooledConnection> {
        loop {
            let mut pooled = self.idle.lock().pop()?;

            // Nothing polls an idle connection, so only this poll notices that the exchange has closed it.
            // Its future is complete once it is closed.
            let is_open = !poll_once(pooled.connection.as_mut()).await && pooled.sender.is_ready();
            if is_open && pooled.route == self.routes.in_use() && pooled.idle_since.elapsed() < IDLE_MAX {
                return Some(pooled);
            }
        }
    }

    /// Opens an HTTP/1 connection on the first route that accepts one.
    async fn open_connection(&self) -> std::io::Result<PooledConnection> {
        let (route, socket) = self.routes.open().await?;
        let (sender, connection) =
            http1::handshake(TokioIo::new(socket)).await.map_err(std::io::Error::other)?;
        Ok(PooledConnection { route, sender, connection: Box::pin(connection), idle_since: Instant::now() })
    }
}

/// Runs a step of a request with a timeout. The request may have left by then, so a timeout is an unknown
/// outcome.
async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, Failure> {
    timeout(limit, work).await.map_err(|_| Failure::Unknown(UnknownCause::Timeout))
}

/// Returns whether a future is complete, without waiting for it.
async fn poll_once(mut future: Pin<&mut impl Future>) -> bool {
    poll_fn(|context| Poll::Ready(future.as_mut().poll(context).is_ready())).await
}

/// Runs `work` and its connection together. Returns the result and whether the connection is still open.
async fn drive<T>(connection: &mut (impl Future + Unpin), work: impl Future<Output = T>) -> (T, bool) {
    let mut work = std::pin::pin!(work);
    let mut is_open = true;
    loop {
        tokio::select! {
            biased;
            done = &mut work => return (done, is_open),
            _ = &mut *connection, if is_open => is_open = false,
        }
    }
}

/// Sends the request and reads the whole answer.
async fn round_trip(
    sender: &mut SendRequest<Body>,
    request: Request<Body>,
    limits: ReplyLimits,
) -> Result<Reply, Failure> {
    let sent_at = Instant::now();
    let response = within(limits.silence, sender.try_send_request(request)).await?;

    // hyper hands the request back only if it has not written a byte of it.
    let response: Response<Incoming> = response.map_err(|mut error| match error.take_message() {
        Some(_) => Failure::NotSent(NotSentReason(format!(
            "the connection was closed before the request was sent: {}",
            error.error()
        ))),
        None => Failure::Unknown(UnknownCause::Reset),
    })?;

    let (head, mut incoming) = response.into_parts();
    let mut body = Vec::new();
    while let Some(frame) = within(limits.silence, incoming.frame()).await? {
        let frame = frame.map_err(|_| Failure::Unknown(UnknownCause::Reset))?;
        // A frame without data holds trailers, which are ignored.
        let data = frame.into_data().unwrap_or_default();
        if body.len() + data.len() > limits.bytes {
            return Err(Failure::TooLarge);
        }
        body.extend_from_slice(&data);
    }

    Ok(Reply {
        status: head.status.as_u16(),
        headers: head.headers,
        body: body.into(),
        took: sent_at.elapsed(),
    })
}

impl Reply {
    /// Returns the time at which the request was sent, on the clock that showed `answered_ms` when the answer
    /// arrived.
    pub(crate) fn sent_ms(&self, answered_ms: i64) -> i64 {
        answered_ms.saturating_sub_unsigned(self.took.as_millis() as u64)
    }

    /// Returns the value of a numeric header.
    pub(crate) fn number<T: FromStr>(&self, header: impl AsHeaderName) -> Option<T> {
        self.headers.get(header)?.to_str().ok()?.trim().parse().ok()
    }
}
