//! Delivers OTLP messages to the collector: finds its protocol, retries transient failures, and obeys its
//! pauses.
//!
//! A message that is refused, or not accepted within the timeout, is counted and dropped: spans must not pile
//! up.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep_until, timeout};

use super::attempt::{Failure, Source, Target};
use super::settings::{Protocol, Settings};

/// Pause before the first retry. It doubles up to the maximum, which lets the default timeout cover a restart
/// of 7 s.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Longest pause that a collector can demand. One wrong header must not end the telemetry until the node
/// restarts.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

static FAILURES: AtomicU64 = AtomicU64::new(0);

/// Returns the number of messages that were dropped since the start of the process.
pub(crate) fn failures() -> u64 {
    FAILURES.load(Relaxed)
}

#[derive(Debug)]
pub(super) struct Collector {
    target: Target,
    /// The configured protocol, or else the first in which the collector has answered.
    protocol: OnceLock<Protocol>,
    /// The earliest time of the next attempt. A pause holds for later messages too.
    paused_until: Mutex<Instant>,
    is_failing: AtomicBool,
}

impl Collector {
    pub(super) fn new(settings: Settings) -> Result<Self, String> {
        Ok(Self {
            protocol: settings.protocol.map(OnceLock::from).unwrap_or_default(),
            target: Target::new(settings)?,
            paused_until: Mutex::new(Instant::now()),
            is_failing: AtomicBool::default(),
        })
    }

    /// Blocks until the collector has accepted or refused the message, or until the timeout. Logs when
    /// exports begin or cease to fail.
    pub(super) fn send(&self, message: &impl Message) {
        let runtime = Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string());
        let sent = runtime.and_then(|runtime| {
            let sent = runtime.block_on(self.deliver(message.encode_to_vec().into()));
            // Does not wait for a name lookup that hangs.
            runtime.shutdown_background();
            sent
        });
        FAILURES.fetch_add(sent.is_err().into(), Relaxed);

        let signal = self.target.settings.signal.name();
        let address = &self.target.settings.address.endpoint;
        let was_failing = self.is_failing.swap(sent.is_err(), Relaxed);
        match (was_failing, sent) {
            (false, Err(error)) => tracing::warn!(signal, %address, error, "exports to the collector fail"),
            (true, Ok(())) => tracing::info!(signal, %address, "the collector accepts exports again"),
            _ => {}
        }
    }

    /// Sends a message, and retries with backoff until it is accepted or refused, or the timeout passes.
    async fn deliver(&self, message: Bytes) -> Result<(), String> {
        let mut last_cause = "no answer".to_owned();
        let attempts = async {
            let mut backoff = BACKOFF_MIN;
            loop {
                let paused_until = *self.paused_until.lock();
                sleep_until(paused_until).await;

                let Err(failure) = self.attempt(&message).await else { return Ok(()) };
                // A failure without `retry_after` is final.
                let Some(demanded) = failure.retry_after else { return Err(failure.cause) };
                last_cause = failure.cause;

                *self.paused_until.lock() = Instant::now() + pause(demanded, backoff);
                backoff = (backoff * 2).min(BACKOFF_MAX);
            }
        };

        let limit = self.target.settings.timeout;
        let delivered = timeout(limit, attempts).await;
        delivered.unwrap_or_else(|_| Err(format!("not accepted within {limit:?}: {last_cause}")))
    }

    /// Sends the message once. While the protocol is unknown, it tries gRPC first, because only gRPC has
    /// answers that no other server gives: an HTTP status can come from a proxy in front of either kind of
    /// collector.
    async fn attempt(&self, message: &Bytes) -> Result<(), Failure> {
        if let Some(protocol) = self.protocol.get() {
            return self.attempt_over(*protocol, message).await;
        }

        let grpc = match self.attempt_over(Protocol::Grpc, message).await {
            Err(failure) if failure.source == Source::Unknown => failure,
            answered => return answered,
        };
        let sent = self.attempt_over(Protocol::Http, message).await;
        sent.map_err(|http| Failure { cause: format!("{}; {}", grpc.cause, http.cause), ..http })
    }

    /// Sends the message once in one protocol. If the collector itself answers, that protocol stays in use.
    async fn attempt_over(&self, protocol: Protocol, message: &Bytes) -> Result<(), Failure> {
        let (name, sent) = match protocol {
            Protocol::Grpc => ("gRPC", self.target.send_grpc(message).await),
            Protocol::Http => ("HTTP", self.target.send_http(message.clone()).await),
        };
        if matches!(sent, Ok(()) | Err(Failure { source: Source::Collector, .. })) {
            self.protocol.get_or_init(|| protocol);
        }
        sent.map_err(|failure| Failure { cause: format!("{name}: {}", failure.cause), ..failure })
    }
}

/// Returns the time until the next attempt. The jitter keeps the nodes from returning to a collector at the
/// same moment.
fn pause(demanded: Duration, backoff: Duration) -> Duration {
    demanded.min(PAUSE_MAX) + backoff.mul_f64(rand::random_range(0.5..=1.0))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::Arc;

    use http_body_util::{BodyExt, Empty};
    use hyper::body::Incoming;
    use hyper::server::conn::{http1, http2};
    use hyper::service::service_fn;
    use hyper::{Request, Response};
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use tokio::net::{TcpListener, TcpStream};
    use tonic::{Code, Status};
    use tonic_types::{ErrorDetails, StatusExt};

    use super::super::settings::Signal;
    use super::Protocol::{Grpc, Http};
    use super::*;
    use crate::config::Telemetry;

    /// An answer of the mock. After its script it accepts every message.
    enum Reply {
        Status(Status),
        /// An HTTP status with its `Retry-After`.
        Plain(u16, &'static str),
        Lost,
    }

    /// A collector on loopback.
    struct Mock {
        protocols: &'static [Protocol],
        script: Mutex<VecDeque<Reply>>,
        received: Mutex<Vec<Protocol>>,
    }

    impl Mock {
        /// Returns the mock, and a client with the endpoint `PREFIX127.0.0.1:PORT` and this timeout.
        async fn start(
            protocols: &'static [Protocol],
            script: impl Into<VecDeque<Reply>>,
            prefix: &str,
            timeout_ms: u64,
        ) -> (Arc<Self>, Collector) {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            let mock =
                Arc::new(Self { protocols, script: Mutex::new(script.into()), received: Mutex::default() });
            let serving = mock.clone();
            tokio::spawn(async move {
                loop {
                    tokio::spawn(serving.clone().serve(listener.accept().await.unwrap().0));
                }
            });

            let variable = |name: &str| match name {
                "OTEL_EXPORTER_OTLP_ENDPOINT" => Some(format!("{prefix}{address}")),
                "OTEL_EXPORTER_OTLP_TIMEOUT" => Some(timeout_ms.to_string()),
                "OTEL_EXPORTER_OTLP_INSECURE" => Some("true".into()),
                _ => None,
            };
            let settings = Settings::read(Signal::Traces, &Telemetry::default(), &variable).unwrap().unwrap();
            (mock, Collector::new(settings).unwrap())
        }

        async fn serve(self: Arc<Self>, socket: TcpStream) {
            // HTTP/2 begins with `PRI`, and the other with `POST`.
            let mut start = [0; 2];
            socket.peek(&mut start).await.unwrap();
            let protocol = if &start == b"PR" { Grpc } else { Http };
            if !self.protocols.contains(&protocol) {
                return;
            }

            let service = service_fn(move |request| self.clone().answer(protocol, request));
            let socket = TokioIo::new(socket);
            let _ = match protocol {
                Grpc => http2::Builder::new(TokioExecutor::new()).serve_connection(socket, service).await,
                Http => http1::Builder::new().serve_connection(socket, service).await,
            };
        }

        async fn answer(
            self: Arc<Self>,
            protocol: Protocol,
            request: Request<Incoming>,
        ) -> Result<Response<Empty<Bytes>>, &'static str> {
            assert!(request.collect().await.unwrap().to_bytes().ends_with(b"spans"));
            self.received.lock().push(protocol);

            let reply = self.script.lock().pop_front();
            match reply.unwrap_or(Reply::Status(Status::ok(""))) {
                Reply::Status(status) => Ok(status.into_http()),
                Reply::Plain(status, pause) => Ok(Response::builder()
                    .status(status)
                    .header("retry-after", pause)
                    .body(Empty::new())
                    .unwrap()),
                Reply::Lost => Err("lost"),
            }
        }

        fn received(&self) -> Vec<Protocol> {
            self.received.lock().clone()
        }
    }

    /// A timeout that no test reaches.
    const LONG_MS: u64 = 30_000;

    async fn export(collector: &Collector) -> Result<(), String> {
        collector.deliver(Bytes::from_static(b"spans")).await
    }

    #[tokio::test]
    async fn transient_failures_are_retried_with_backoff() {
        let script = [Reply::Plain(503, "0"), Reply::Lost, Reply::Plain(502, "0")];
        let (mock, collector) = Mock::start(&[Http], script, "http://", LONG_MS).await;
        let started = Instant::now();
        assert_eq!(export(&collector).await, Ok(()));
        assert_eq!(mock.received(), [Http; 4]);
        // Three pauses that double. The jitter shortens each by at most half.
        assert!(started.elapsed() >= BACKOFF_MIN * (1 + 2 + 4) / 2);
    }

    #[tokio::test]
    async fn refused_data_is_sent_once() {
        let script = [Reply::Status(Status::invalid_argument("bad span"))];
        let (mock, collector) = Mock::start(&[Grpc, Http], script, "http://", LONG_MS).await;
        assert_eq!(export(&collector).await, Err("gRPC: InvalidArgument: bad span".into()));
        assert_eq!(mock.received(), [Grpc]);

        let (mock, collector) = Mock::start(&[Http], [Reply::Plain(400, "0")], "http://", LONG_MS).await;
        assert!(
            export(&collector).await.unwrap_err().ends_with("HTTP: the collector answered 400 Bad Request")
        );
        assert_eq!(mock.received(), [Http]);
    }

    #[tokio::test]
    async fn protocol_stays_after_first_answer() {
        let script = [Reply::Status(Status::unavailable("")), Reply::Lost];
        let (mock, collector) = Mock::start(&[Grpc, Http], script, "http://", LONG_MS).await;
        assert_eq!(export(&collector).await, Ok(()));
        assert_eq!(mock.received(), [Grpc; 3]);

        let (mock, collector) =
            Mock::start(&[Grpc, Http], [Reply::Plain(404, "0")], "http://", LONG_MS).await;
        assert_eq!([export(&collector).await, export(&collector).await], [Ok(()), Ok(())]);
        assert_eq!(mock.received(), [Grpc, Http, Http]);
    }

    #[tokio::test]
    async fn retry_waits_for_demanded_pause() {
        let demanded = Duration::from_millis(400);
        let busy = Status::with_error_details(
            Code::ResourceExhausted,
            "",
            ErrorDetails::with_retry_info(Some(demanded)),
        );
        let (mock, collector) = Mock::start(&[Grpc, Http], [Reply::Status(busy)], "http://", LONG_MS).await;
        let started = Instant::now();
        assert_eq!(export(&collector).await, Ok(()));
        assert!(started.elapsed() >= demanded);
        assert_eq!(mock.received(), [Grpc; 2]);
    }

    #[tokio::test]
    async fn long_pause_holds_for_later_messages() {
        let (mock, collector) = Mock::start(&[Grpc, Http], [Reply::Plain(429, "600")], "http://", 500).await;
        while mock.received().is_empty() {
            assert!(export(&collector).await.is_err());
        }
        assert!(export(&collector).await.unwrap_err().starts_with("not accepted within 500ms"));
        assert_eq!(mock.received(), [Grpc]);
        assert_eq!(pause(Duration::MAX, Duration::ZERO), PAUSE_MAX);
    }

    #[tokio::test]
    async fn endpoint_without_scheme_uses_grpc() {
        let (mock, collector) = Mock::start(&[Grpc, Http], [Reply::Lost], "", LONG_MS).await;
        assert_eq!(export(&collector).await, Ok(()));
        assert_eq!(mock.received(), [Grpc; 2]);
    }
}
