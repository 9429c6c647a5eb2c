//! Sends one OTLP message to the collector, over gRPC or HTTP, on a connection of its own.
//!
//! A message that fails is counted and dropped, never repeated: the next metrics replace it, and spans must not pile up.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Collected, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::header::{CONTENT_TYPE, HOST, TE};
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;
use tokio::runtime::Builder;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use venue::Socket;

use super::settings::{Protocol, Settings, Signal};
use crate::outbound::{dial, machine_roots, tls_client};

/// Maximum size of a collector's answer, which has a few bytes.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// Length of the prefix of a gRPC message: whether it is compressed, and its length.
const GRPC_PREFIX_BYTES: usize = 5;

static FAILURES: AtomicU64 = AtomicU64::new(0);

pub(crate) fn failures() -> u64 {
    FAILURES.load(Relaxed)
}

#[derive(Debug)]
pub(super) struct Collector {
    settings: Settings,
    tls: Option<ClientConfig>,
    /// Whether the last message that the collector accepted went over HTTP.
    prefers_http: AtomicBool,
    is_failing: AtomicBool,
}

impl Collector {
    pub(super) fn new(settings: Settings) -> Result<Self, String> {
        let roots = || {
            let Some(file) = &settings.authority else { return Ok(machine_roots()) };
            let pem = text::file::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
            let mut roots = RootCertStore::empty();
            match roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten()) {
                (0, _) => Err(format!("{} contains no certificate", file.display())),
                _ => Ok(roots),
            }
        };
        let tls = settings.address.endpoint.is_encrypted.then(roots).transpose()?.map(tls_client);
        Ok(Self { settings, tls, prefers_http: AtomicBool::default(), is_failing: AtomicBool::default() })
    }

    /// Blocks until the collector has answered, or until the timeout. Logs when exports begin or cease to fail.
    pub(super) fn send(&self, message: &impl Message) {
        let message = Bytes::from(message.encode_to_vec());
        let sent =
            Builder::new_current_thread().enable_all().build().map_err(Into::into).and_then(|runtime| {
                let sent =
                    runtime.block_on(async { timeout(self.settings.timeout, self.deliver(message)).await });
                // Does not wait for a name lookup that hangs.
                runtime.shutdown_background();
                sent.with_context(|| format!("no answer within {:?}", self.settings.timeout))?
            });
        FAILURES.fetch_add(sent.is_err().into(), Relaxed);
        let (signal, address) = (self.settings.signal.name(), &self.settings.address.endpoint);
        match (self.is_failing.swap(sent.is_err(), Relaxed), sent) {
            (false, Err(error)) => {
                tracing::warn!(signal, %address, error = format!("{error:#}"), "exports to the collector fail")
            }
            (true, Ok(())) => tracing::info!(signal, %address, "the collector accepts exports again"),
            _ => {}
        }
    }

    async fn deliver(&self, message: Bytes) -> Result<()> {
        let protocols = match self.settings.protocol {
            Some(protocol) => &[protocol][..],
            None if self.prefers_http.load(Relaxed) => &[Protocol::Http, Protocol::Grpc],
            None => &[Protocol::Grpc, Protocol::Http],
        };
        let mut errors = Vec::new();
        for &protocol in protocols {
            let sent = match protocol {
                Protocol::Grpc => self.call(&message).await.context("gRPC"),
                Protocol::Http => self.post(message.clone()).await.context("HTTP"),
            };
            match sent {
                Ok(answer) => {
                    self.prefers_http.store(protocol == Protocol::Http, Relaxed);
                    return check_rejections(answer);
                }
                Err(error) => errors.push(format!("{error:#}")),
            }
        }
        bail!("{}", errors.join("; "))
    }

    async fn post(&self, message: Bytes) -> Result<Bytes> {
        let address = &self.settings.address;
        let request = Request::post(&address.path).header(HOST, address.endpoint.to_string());
        let request = self.request(request.header(CONTENT_TYPE, "application/x-protobuf"), message)?;
        let (mut sender, connection) = http1::handshake(self.connect(b"http/1.1").await?).await?;
        tokio::spawn(connection);
        Ok(read(sender.send_request(request).await?).await?.1.to_bytes())
    }

    async fn call(&self, message: &[u8]) -> Result<Bytes> {
        let service = match self.settings.signal {
            Signal::Traces => "trace.v1.TraceService",
            Signal::Metrics => "metrics.v1.MetricsService",
        };
        let (scheme, endpoint) =
            (if self.tls.is_some() { "https" } else { "http" }, &self.settings.address.endpoint);
        let request =
            Request::post(format!("{scheme}://{endpoint}/opentelemetry.proto.collector.{service}/Export"));
        let frame = [&[0][..], &u32::try_from(message.len())?.to_be_bytes(), message].concat();
        let request = self
            .request(request.header(CONTENT_TYPE, "application/grpc").header(TE, "trailers"), frame.into())?;
        let (mut sender, connection) =
            http2::handshake(TokioExecutor::new(), self.connect(b"h2").await?).await?;
        tokio::spawn(connection);
        let (headers, body) = read(sender.send_request(request).await?).await?;
        let status = tonic::Status::from_header_map(body.trailers().unwrap_or(&headers))
            .context("the answer has no status")?;
        ensure!(status.code() == tonic::Code::Ok, "{:?}: {}", status.code(), status.message());
        Ok(body.to_bytes().into_iter().skip(GRPC_PREFIX_BYTES).collect())
    }

    fn request(&self, request: hyper::http::request::Builder, body: Bytes) -> Result<Request<Full<Bytes>>> {
        let mut request = request.body(Full::new(body))?;
        request.headers_mut().extend(self.settings.headers.clone());
        Ok(request)
    }

    async fn connect(&self, application: &[u8]) -> Result<TokioIo<Box<dyn Socket>>> {
        let endpoint = &self.settings.address.endpoint;
        let socket = dial(endpoint).await?;
        let Some(mut tls) = self.tls.clone() else { return Ok(TokioIo::new(Box::new(socket))) };
        tls.alpn_protocols = vec![application.to_vec()];
        let socket = TlsConnector::from(Arc::new(tls))
            .connect(ServerName::try_from(endpoint.host.clone())?, socket)
            .await?;
        Ok(TokioIo::new(Box::new(socket)))
    }
}

async fn read(response: Response<Incoming>) -> Result<(HeaderMap, Collected<Bytes>)> {
    let (head, body) = response.into_parts();
    ensure!(head.status.is_success(), "the collector answered {}", head.status);
    Ok((head.headers, Limited::new(body, ANSWER_BYTES_MAX).collect().await.map_err(anyhow::Error::msg)?))
}

/// Fails if the collector has accepted the message but rejects a part of it. The answer for metrics has the same fields.
fn check_rejections(answer: Bytes) -> Result<()> {
    let partial =
        ExportTraceServiceResponse::decode(answer).ok().and_then(|it| it.partial_success).unwrap_or_default();
    ensure!(
        partial.rejected_spans == 0,
        "the collector rejected {} items: {}",
        partial.rejected_spans,
        partial.error_message
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::metrics::v1::{
        ExportMetricsPartialSuccess, ExportMetricsServiceResponse,
    };

    use super::*;

    #[test]
    fn partial_success_is_a_failure() {
        let partial = ExportMetricsPartialSuccess { rejected_data_points: 99, error_message: "quota".into() };
        let answer = ExportMetricsServiceResponse { partial_success: Some(partial) }.encode_to_vec();
        assert_eq!(
            check_rejections(answer.into()).unwrap_err().to_string(),
            "the collector rejected 99 items: quota"
        );
        assert!(check_rejections(Bytes::new()).is_ok());
    }
}
