//! Binance as seen from one address: connections, clock and rate limits, shared by all accounts of a node.
//!
//! Every REST request passes [`Transport::send`], which asks the circuit breaker before it and reports to the
//! breaker after it. Queries are retried up to [`READ_RETRIES`] times. Requests that change something must
//! never be retried.
//!
//! Orders, cancels and queries have separate connections, so that one kind cannot block another.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use backon::{ExponentialBuilder, Retryable};
use futures_util::future::{join, join_all};
use hyper::header::{CONTENT_LENGTH, USER_AGENT};
use hyper::{Method, Request, StatusCode};
use observe::{Outcome, Requests, Span, SpanKind, Trace};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::api::Api;
use super::message::{InvalidMessage, TimeMessage};
use super::refusal::Refusal;
use super::signature::{query, sign};
use super::weight::{self, WeightCounter};
use crate::breaker::{Breaker, Purpose};
use crate::clock::{ExchangeClock, SteadyClock};
use crate::connect::{Connect, Endpoint};
use crate::credentials::KeySlot;
use crate::exchange::{NotSentReason, ReadError, Signal, WeightBudget};
use crate::limits::{
    CANCEL_CONNECTIONS, CANCEL_TIMEOUT, CHANGE_TIMEOUT, CLOCK_TIMEOUT, DOWNLOAD_BYTES_MAX, DOWNLOAD_TIMEOUT,
    ORDER_CONNECTIONS, READ_CONNECTIONS, READ_RETRIES, READ_RETRY_PAUSE, READ_TIMEOUT, REPLY_BYTES_MAX,
};
use crate::pool::{Body, ConnectionPool, Failure, Reply, ReplyLimits};
use crate::routes::{Endpoints, Route, Routes, events_endpoint};

/// The `User-Agent` of all requests. Some firewalls refuse requests without one.
pub(super) const AGENT: &str = concat!("tenure/", env!("CARGO_PKG_VERSION"));

/// The header with the request weight that this address has used in the current minute.
pub(super) const USED_WEIGHT: &str = "x-mbx-used-weight-1m";

/// Returns the parameters of a query. Runs again for each attempt, so that the timestamp is current.
pub(super) type Query<'a> = dyn Fn() -> Result<String, NotSentReason> + Send + Sync + 'a;

/// One exchange as seen from one address.
pub(crate) struct Transport {
    pub(super) api: &'static dyn Api,
    pub(super) routes: Arc<Routes>,
    /// The routes to the event stream.
    pub(super) events: Routes,
    orders: ConnectionPool,
    cancels: ConnectionPool,
    reads: ConnectionPool,
    pub(super) clock: ExchangeClock,
    breaker: OnceLock<Weak<dyn Breaker>>,
    pub(super) weight: WeightCounter,
    /// Whether the last query has ended with a failure of the exchange.
    is_failing: AtomicBool,
    /// All REST requests that were sent, or for which no connection could be opened.
    pub(super) requests: Requests,
}

impl Transport {
    pub(super) fn new(
        api: &'static dyn Api,
        endpoints: Endpoints,
        connect: Arc<dyn Connect>,
        steady_ms: SteadyClock,
    ) -> Self {
        let Endpoints { primary, fallbacks, events } = endpoints;
        let rest = [vec![primary], fallbacks].concat();

        // Several REST hosts can share one host for events.
        let mut events = match events {
            Some(configured) => vec![configured],
            None => rest.iter().map(|rest| events_endpoint(api.adapter().networks(), rest)).collect(),
        };
        events.dedup();

        let routes = Arc::new(Routes::new(rest, connect.clone()));
        Self {
            api,
            events: Routes::new(events, connect),
            orders: ConnectionPool::new(routes.clone(), ORDER_CONNECTIONS),
            cancels: ConnectionPool::new(routes.clone(), CANCEL_CONNECTIONS),
            reads: ConnectionPool::new(routes.clone(), READ_CONNECTIONS),
            routes,
            clock: ExchangeClock::new(steady_ms),
            breaker: OnceLock::new(),
            weight: WeightCounter::new(api.weight_per_minute()),
            is_failing: AtomicBool::new(false),
            requests: Requests::default(),
        }
    }

    /// Returns the address to which requests go now.
    pub(super) fn endpoint(&self) -> &Endpoint {
        self.routes.endpoint(self.routes.in_use())
    }

    /// Returns the circuit breaker; `None` if none was set, or if it was dropped.
    pub(super) fn breaker(&self) -> Option<Arc<dyn Breaker>> {
        self.breaker.get().and_then(Weak::upgrade)
    }

    /// See [`Venue::set_breaker`](crate::Venue::set_breaker).
    pub(super) fn set_breaker(&self, breaker: Weak<dyn Breaker>) {
        self.breaker.get_or_init(|| breaker);
    }

    /// Rejects a request that the circuit breaker holds back.
    pub(super) fn admit(&self, purpose: Purpose) -> Result<(), NotSentReason> {
        self.breaker().map_or(Ok(()), |breaker| breaker.admit(purpose))
    }

    /// Passes the result of a request to the clock and the circuit breaker.
    pub(super) fn observe(&self, purpose: Purpose, signal: Signal, cause: &str) {
        if signal == Signal::ClockWrong {
            self.clock.mark_doubtful();
        }
        if let Some(breaker) = self.breaker() {
            breaker.observe(purpose, signal, cause);
        }
    }

    /// Returns the rate limit, and the weight used in the exchange's current minute; 0 if that minute is
    /// unknown.
    pub(super) fn weight_budget(&self) -> WeightBudget {
        let used = self.clock.now_ms().map_or(0, |now_ms| self.weight.used(now_ms));
        WeightBudget { weight_per_minute: self.weight.per_minute(), used, window: weight::WINDOW }
    }

    /// Sends a query, signed if there is a key, and returns a result or a refusal, such as "no such order" or
    /// a rate limit.
    ///
    /// No answer, or one that shows a failure of the exchange, such as a 5xx, is retried, which is safe
    /// because a query changes nothing. It becomes an error after [`READ_RETRIES`] retries. A query that this
    /// node holds back, or whose answer is too large, fails at once.
    ///
    /// After such an error the queries have no retries, until one is answered. Failed requests weigh too, so
    /// retries throughout an outage would use up the weight that its end needs.
    pub(super) async fn get(
        &self,
        path: &str,
        query: &Query<'_>,
        key: Option<&KeySlot>,
    ) -> Result<Reply, ReadError> {
        let retries = if self.is_failing.load(Ordering::Relaxed) { 0 } else { READ_RETRIES };
        let backoff = ExponentialBuilder::default().with_min_delay(READ_RETRY_PAUSE).with_max_times(retries);
        let is_failure = |error: &ReadError| error.signal == Signal::Failing;

        let attempt = || self.read_once(Purpose::Query, || request(Method::GET, path, &query()?, key));
        let answer = attempt.retry(backoff).when(is_failure).await;
        self.is_failing.store(answer.as_ref().is_err_and(is_failure), Ordering::Relaxed);
        answer
    }

    /// Sends a request that changes nothing, once, and returns a result or a refusal. Fails without an
    /// answer, or with one that shows a failure of the exchange. The 404 of a query is returned like any
    /// refusal, see [`lacks_path`].
    pub(super) async fn read_once(
        &self,
        purpose: Purpose,
        build: impl FnOnce() -> Result<Request<Body>, NotSentReason>,
    ) -> Result<Reply, ReadError> {
        let reply = self.send(purpose, build).await.map_err(|failure| describe(purpose, &failure))?;
        match Refusal::from_reply(&reply).map(|refusal| self.error(&refusal)) {
            Some(error) if error.signal == Signal::Failing && !lacks_path(purpose, &reply) => Err(error),
            _ => Ok(reply),
        }
    }

    /// Queries public data, which needs no API key.
    pub(super) async fn get_public(
        &self,
        path: &str,
        parameters: &[(&str, String)],
    ) -> Result<Reply, ReadError> {
        self.get(path, &|| Ok(query(parameters)), None).await
    }

    /// Queries public data, and parses it.
    pub(super) async fn read<T: DeserializeOwned>(
        &self,
        path: &str,
        parameters: &[(&str, String)],
    ) -> Result<T, ReadError> {
        self.parse(&self.get_public(path, parameters).await?)
    }

    /// Parses the JSON result in an answer. Fails if the answer is a refusal.
    pub(super) fn parse<T: DeserializeOwned>(&self, reply: &Reply) -> Result<T, ReadError> {
        if let Some(refusal) = Refusal::from_reply(reply) {
            return Err(self.error(&refusal));
        }
        serde_json::from_slice(&reply.body).map_err(|error| invalid_answer(&error.to_string()))
    }

    /// Returns the error of a query that was refused.
    pub(super) fn error(&self, refusal: &Refusal) -> ReadError {
        ReadError { message: refusal.message(), signal: self.api.signal(refusal, self.clock.estimate_ms()) }
    }

    /// Queries the exchange's time and records it. Does not retry.
    pub(super) async fn measure_clock(&self, purpose: Purpose) -> Result<(), ReadError> {
        let reply = self.read_once(purpose, || request(Method::GET, self.api.time_path(), "", None)).await?;
        let time_ms = self.parse::<TimeMessage>(&reply)?.time_ms();
        let time_ms =
            time_ms.map_err(|InvalidMessage| invalid_answer("its time is not between 1970 and 9999"))?;
        self.clock.learn(time_ms, reply.took);

        // `send` could not record the weight of this answer if the clock was unknown: it belonged to no known
        // minute.
        self.record_weight(&reply);
        Ok(())
    }

    /// Opens a connection for each of the `queries` that a new leader begins with, and one for its first
    /// order.
    pub(super) async fn open_connections(&self, queries: usize) {
        if self.admit(Purpose::Query).is_ok() {
            let reads = join_all((0..queries).map(|_| self.reads.open_ahead()));
            join(reads, self.orders.open_ahead()).await;
        }
    }

    /// Sends the request that `build` returns, at most once, unless the circuit breaker holds it back.
    pub(super) async fn send(
        &self,
        purpose: Purpose,
        build: impl FnOnce() -> Result<Request<Body>, NotSentReason>,
    ) -> Result<Reply, Failure> {
        // The breaker is asked twice: during a pause no connection is opened, and a pause may begin while the
        // request waits for its connection.
        self.admit(purpose).map_err(Failure::NotSent)?;
        let build_if_admitted = || {
            self.admit(purpose)?;
            build()
        };

        let began = Instant::now();
        let mut span = Span::child(Trace::current(), "exchange request", SpanKind::Client);
        let (route, sent) = self.pool(purpose).send(build_if_admitted, reply_limits(purpose)).await;

        // A request that this node held back is no request to the exchange, and is not counted.
        if !matches!(sent, Err(Failure::NotSent(_))) {
            let outcome = sent.as_ref().map_or(Outcome::Failed, |reply| Outcome::of_http(reply.status));
            self.requests.record(outcome, began.elapsed());
            span.set_outcome(outcome);
        }
        drop(span);

        self.learn_from(purpose, route, &sent);
        sent
    }

    /// Updates the used weight, the route in use and the circuit breaker from the result of a request.
    fn learn_from(&self, purpose: Purpose, route: Option<Route>, sent: &Result<Reply, Failure>) {
        // A result shows a healthy exchange. A refusal or a missing answer has a signal of its own.
        let error = match sent {
            Ok(reply) => {
                self.record_weight(reply);
                Refusal::from_reply(reply).map(|refusal| self.error(&refusal))
            }
            Err(failure) => Some(describe(purpose, failure)),
        };
        let (signal, cause) = match error {
            Some(error) => (error.signal, error.message),
            None => (Signal::Healthy, String::new()),
        };

        // The wallet is a service of its own, and can fail while trading works.
        let is_excused =
            purpose == Purpose::Wallet || sent.as_ref().is_ok_and(|reply| lacks_path(purpose, reply));

        // Only later requests take the next route. This one is not repeated there.
        if let Some(route) = route
            && signal == Signal::Failing
            && !is_excused
        {
            self.routes.leave(route);
        }

        self.observe(purpose, signal, &cause);
    }

    /// Chooses the connections for a request. A probe, the query of the exchange's time, also keeps idle
    /// connections open.
    fn pool(&self, purpose: Purpose) -> &ConnectionPool {
        match purpose {
            Purpose::Order | Purpose::Exit => &self.orders,
            Purpose::Cancel => &self.cancels,
            // The first order or cancel after a quiet time must not pay for DNS, TCP and TLS.
            Purpose::Probe if self.orders.needs_keep_alive() => &self.orders,
            Purpose::Probe if self.cancels.needs_keep_alive() => &self.cancels,
            Purpose::Probe | Purpose::Query | Purpose::Wallet => &self.reads,
        }
    }

    /// Records the used request weight from the headers of an answer.
    fn record_weight(&self, reply: &Reply) {
        if let Some((used, now_ms)) = reply.number(USED_WEIGHT).zip(self.clock.now_ms()) {
            self.weight.learn(reply.sent_ms(now_ms), now_ms, used);
        }
    }
}

/// Returns whether the host does not have the path of a query. Not every host has every path, so neither a
/// retry nor another route helps. A host that has none fails its probes.
fn lacks_path(purpose: Purpose, reply: &Reply) -> bool {
    purpose == Purpose::Query && reply.status == StatusCode::NOT_FOUND
}

/// Builds a request without a body, signed if there is a key.
pub(super) fn request(
    method: Method,
    path: &str,
    query: &str,
    key: Option<&KeySlot>,
) -> Result<Request<Body>, NotSentReason> {
    let key = key.map(KeySlot::get).transpose()?;
    match key {
        Some(key) => unsigned_request(method, path, &sign(&key, query), Some(key.id())),
        None => unsigned_request(method, path, query, None),
    }
}

/// Builds a request with this very query string. `key_id` names the API key.
pub(super) fn unsigned_request(
    method: Method,
    path: &str,
    query: &str,
    key_id: Option<&str>,
) -> Result<Request<Body>, NotSentReason> {
    let target = if query.is_empty() { path.to_owned() } else { [path, "?", query].concat() };

    let mut request = Request::builder().method(&method).uri(target).header(USER_AGENT, AGENT);
    if method == Method::POST || method == Method::PUT {
        // Some load balancers answer 411 without it.
        request = request.header(CONTENT_LENGTH, 0);
    }
    if let Some(key_id) = key_id {
        request = request.header("x-mbx-apikey", key_id);
    }
    request
        .body(Body::new())
        .map_err(|error| NotSentReason(format!("cannot build the HTTP request: {error}")))
}

/// Returns the time and size limits of an answer. Only the answer to a query can be a long download.
fn reply_limits(purpose: Purpose) -> ReplyLimits {
    let short = |total| ReplyLimits { silence: total, total, bytes: REPLY_BYTES_MAX };
    match purpose {
        Purpose::Order | Purpose::Exit => short(CHANGE_TIMEOUT),
        Purpose::Cancel => short(CANCEL_TIMEOUT),
        Purpose::Probe => short(CLOCK_TIMEOUT),
        Purpose::Query | Purpose::Wallet => {
            ReplyLimits { silence: READ_TIMEOUT, total: DOWNLOAD_TIMEOUT, bytes: DOWNLOAD_BYTES_MAX }
        }
    }
}

/// Converts a failure into a message for people and a health signal.
pub(super) fn describe(purpose: Purpose, failure: &Failure) -> ReadError {
    let message = match failure {
        Failure::NotSent(why) | Failure::Unreachable(why) => why.0.clone(),
        Failure::Unknown(cause) => format!("the exchange did not answer: {cause}"),
        Failure::TooLarge => {
            format!("the exchange's answer exceeds the limit of {} MiB", reply_limits(purpose).bytes >> 20)
        }
    };
    ReadError { message, signal: failure.signal() }
}

/// Returns the error for an answer that differs from Binance's documentation. It counts as a failure of the
/// exchange.
pub(super) fn invalid_answer(why: &str) -> ReadError {
    ReadError { message: format!("cannot read the exchange's answer: {why}"), signal: Signal::Failing }
}
