//! One attempt to send an OTLP message, over gRPC or HTTP, on a connection of its own.
//!
//! The OTLP specification lists the failures after which a message may be sent again. [`Failure`] has its
//! classes.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Result, anyhow};
use bytes::Bytes;
use http_body_util::{BodyExt, Collected, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::header::{CONTENT_TYPE, HOST, RETRY_AFTER, TE};
use hyper::http::response::Parts;
use hyper::{HeaderMap, Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tonic::{Code, Status};
use tonic_types::StatusExt;
use venue::Socket;

use super::settings::{Settings, Signal};
use crate::outbound::{dial, machine_roots, tls_client};

/// Maximum size of a collector's answer, which has a few bytes.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// Length of the prefix of a gRPC message: whether it is compressed, and its length.
const GRPC_PREFIX_BYTES: usize = 5;

/// The address of a collector, with all that a request to it needs.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) settings: Settings,
    tls: Option<ClientConfig>,
}

/// An attempt that the collector has not accepted in full.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) cause: String,
    /// `None`: the message must not be sent again. Otherwise the pause that the collector demands, which can
    /// be zero.
    pub(super) retry_after: Option<Duration>,
    pub(super) source: Source,
}

/// The party that has failed an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The collector has answered in the protocol of the attempt.
    Collector,
    /// A server is overloaded. It can be a proxy, so the collector's protocol stays unknown.
    Overload,
    /// There is no answer, or none in this protocol.
    Unknown,
}

impl Target {
    /// Prepares TLS if the address needs it: with the configured CA, or else with those of this machine.
    pub(super) fn new(settings: Settings) -> Result<Self, String> {
        let roots = || {
            let Some(file) = &settings.authority else { return Ok(machine_roots()) };
            let pem = text::file::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
            let mut roots = RootCertStore::empty();
            match roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten()) {
                // The first number counts the certificates that were added.
                (0, _) => Err(format!("{} contains no certificate", file.display())),
                _ => Ok(roots),
            }
        };

        let tls = settings.address.endpoint.is_encrypted.then(roots).transpose()?.map(tls_client);
        Ok(Self { settings, tls })
    }

    /// Sends one protobuf message over HTTP/1.1.
    pub(super) async fn send_http(&self, message: Bytes) -> Result<(), Failure> {
        let (head, body) = self.post(message).await.map_err(Failure::unanswered)?;
        if !head.status.is_success() {
            return Err(Failure::of_http(&head));
        }
        check_rejections(body.to_bytes())
    }

    /// Sends one protobuf message as a unary gRPC call.
    pub(super) async fn send_grpc(&self, message: &[u8]) -> Result<(), Failure> {
        let (head, body) = self.post_grpc(message).await.map_err(Failure::unanswered)?;

        // gRPC has its status in the trailers, or in the headers of an answer without a body. An answer with
        // neither is no gRPC, so its HTTP status decides.
        match Status::from_header_map(body.trailers().unwrap_or(&head.headers)) {
            None => Err(Failure::of_http(&head)),
            Some(status) if status.code() != Code::Ok => Err(Failure::of_grpc(&status)),
            Some(_) => check_rejections(body.to_bytes().into_iter().skip(GRPC_PREFIX_BYTES).collect()),
        }
    }

    async fn post(&self, message: Bytes) -> Result<(Parts, Collected<Bytes>)> {
        let address = &self.settings.address;
        let request = Request::post(&address.path).header(HOST, address.endpoint.to_string());
        let request = self.request(request.header(CONTENT_TYPE, "application/x-protobuf"), message)?;

        let (mut sender, connection) = http1::handshake(self.connect(b"http/1.1").await?).await?;
        tokio::spawn(connection);
        read_answer(sender.send_request(request).await?).await
    }

    async fn post_grpc(&self, message: &[u8]) -> Result<(Parts, Collected<Bytes>)> {
        let service = match self.settings.signal {
            Signal::Traces => "trace.v1.TraceService",
            Signal::Metrics => "metrics.v1.MetricsService",
        };
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let endpoint = &self.settings.address.endpoint;
        let request =
            Request::post(format!("{scheme}://{endpoint}/opentelemetry.proto.collector.{service}/Export"));

        // The prefix of a gRPC message: 0 for uncompressed, then its length in four bytes.
        let frame = [&[0][..], &u32::try_from(message.len())?.to_be_bytes(), message].concat();
        let request = self
            .request(request.header(CONTENT_TYPE, "application/grpc").header(TE, "trailers"), frame.into())?;

        let (mut sender, connection) =
            http2::handshake(TokioExecutor::new(), self.connect(b"h2").await?).await?;
        tokio::spawn(connection);
        read_answer(sender.send_request(request).await?).await
    }

    /// Completes a request with its body and the configured headers.
    fn request(&self, request: hyper::http::request::Builder, body: Bytes) -> Result<Request<Full<Bytes>>> {
        let mut request = request.body(Full::new(body))?;
        request.headers_mut().extend(self.settings.headers.clone());
        Ok(request)
    }

    /// Opens a connection. With TLS it offers only `alpn_protocol`.
    async fn connect(&self, alpn_protocol: &[u8]) -> Result<TokioIo<Box<dyn Socket>>> {
        let endpoint = &self.settings.address.endpoint;
        let socket = dial(endpoint).await?;
        let Some(mut tls) = self.tls.clone() else { return Ok(TokioIo::new(Box::new(socket))) };
        tls.alpn_protocols = vec![alpn_protocol.to_vec()];
        let socket = TlsConnector::from(Arc::new(tls))
            .connect(ServerName::try_from(endpoint.host.clone())?, socket)
            .await?;
        Ok(TokioIo::new(Box::new(socket)))
    }
}

impl Failure {
    fn unanswered(error: anyhow::Error) -> Self {
        Self { cause: format!("{error:#}"), retry_after: Some(Duration::ZERO), source: Source::Unknown }
    }

    /// Classifies an HTTP status. OTLP allows a retry only after 429, 502, 503 and 504.
    fn of_http(head: &Parts) -> Self {
        let pause = Some(retry_after(&head.headers, SystemTime::now()).unwrap_or_default());
        let (retry_after, source) = match head.status {
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => (pause, Source::Overload),
            StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT => (pause, Source::Unknown),
            _ => (None, Source::Unknown),
        };
        Self { cause: format!("the collector answered {}", head.status), retry_after, source }
    }

    /// Classifies a gRPC status, by the OTLP specification's list of codes that allow a retry.
    fn of_grpc(status: &Status) -> Self {
        let pause = status.get_details_retry_info().map(|info| info.retry_delay.unwrap_or_default());
        let retry_after = match status.code() {
            Code::Cancelled
            | Code::DeadlineExceeded
            | Code::Aborted
            | Code::OutOfRange
            | Code::Unavailable
            | Code::DataLoss => Some(pause.unwrap_or_default()),
            // Without `RetryInfo` it is permanent, as for a message that is too large.
            Code::ResourceExhausted => pause,
            _ => None,
        };

        // A gRPC server that lacks the service may still take the signal over HTTP.
        let source = if status.code() == Code::Unimplemented { Source::Unknown } else { Source::Collector };
        Self { cause: format!("{:?}: {}", status.code(), status.message()), retry_after, source }
    }
}

/// Reads an answer. The body of an HTTP error is left unread: its status decides, however long a proxy's page
/// is.
async fn read_answer(response: Response<Incoming>) -> Result<(Parts, Collected<Bytes>)> {
    let (head, body) = response.into_parts();
    if !head.status.is_success() {
        return Ok((head, Collected::default()));
    }
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await.map_err(|error| anyhow!(error))?;
    Ok((head, body))
}

/// Parses `Retry-After`, which has seconds or a date.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    match text.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(now).ok(),
    }
}

/// Fails if the collector has accepted the message but rejects a part of it. The answer for metrics has the
/// same fields.
fn check_rejections(answer: Bytes) -> Result<(), Failure> {
    let answer = ExportTraceServiceResponse::decode(answer).unwrap_or_default();
    let partial = answer.partial_success.unwrap_or_default();
    if partial.rejected_spans == 0 {
        return Ok(());
    }
    let cause = format!("the collector rejected {} items: {}", partial.rejected_spans, partial.error_message);
    Err(Failure { cause, retry_after: None, source: Source::Collector })
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::metrics::v1::{
        ExportMetricsPartialSuccess, ExportMetricsServiceResponse,
    };

    use super::*;

    #[test]
    fn partial_success_is_a_final_failure() {
        let partial = ExportMetricsPartialSuccess { rejected_data_points: 99, error_message: "quota".into() };
        let answer = ExportMetricsServiceResponse { partial_success: Some(partial) }.encode_to_vec();
        let failure = check_rejections(answer.into()).unwrap_err();
        assert_eq!((&*failure.cause, failure.retry_after), ("the collector rejected 99 items: quota", None));
        assert!(check_rejections(Bytes::new()).is_ok());
    }

    #[test]
    fn only_listed_failures_are_retried() {
        let is_retried = |status: &u16| {
            let (head, ()) = Response::builder().status(*status).body(()).unwrap().into_parts();
            Failure::of_http(&head).retry_after.is_some()
        };
        assert_eq!(Vec::from_iter((300..600).filter(is_retried)), [429, 502, 503, 504]);

        let is_retried =
            |code: &i32| Failure::of_grpc(&Status::new((*code).into(), "")).retry_after.is_some();
        assert_eq!(Vec::from_iter((1..=16).filter(is_retried)), [1, 4, 10, 11, 14, 15]);
    }

    #[test]
    fn retry_after_takes_seconds_or_date() {
        let parsed = |text: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap())]);
            retry_after(&headers, SystemTime::UNIX_EPOCH).map(|pause| pause.as_secs())
        };
        assert_eq!(["7", "Thu, 01 Jan 1970 00:01:00 GMT", "soon"].map(parsed), [Some(7), Some(60), None]);
    }
}
