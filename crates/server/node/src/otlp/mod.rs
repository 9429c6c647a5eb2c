//! Sends traces and metrics to an OpenTelemetry collector (OTLP), if the environment or the node's file names
//! one.
//!
//! Each signal has a thread of its own, and spans wait in a bounded queue. So a collector that is slow or
//! silent costs only telemetry. Wrong variables never stop a node: it logs an error, and runs without that
//! signal.
//!
//! The SDK samples and batches spans. The crate `opentelemetry-otlp` is not used: it exports only metrics
//! that the SDK has recorded, whose histograms do not exist before their first value.

mod attempt;
mod collector;
mod metrics;
pub(crate) mod settings;
mod take_over;

use std::sync::Arc;
use std::time::Duration;

use consensus::Replica;
use opentelemetry::KeyValue;
use opentelemetry::global::BoxedTracer;
use opentelemetry::trace::TracerProvider;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::resource::EnvResourceDetector;
use opentelemetry_sdk::trace::{BatchSpanProcessor, Sampler, SdkTracerProvider, SpanData, SpanExporter};

use self::collector::Collector;
pub(crate) use self::collector::failures;
use self::settings::{Settings, Signal, variable};
use crate::config::Config;
use crate::metrics::Metrics;

/// Time for the last spans after a node has stopped serving. A collector in the same network takes them
/// within milliseconds.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(200);

/// The running export of spans.
pub(crate) struct Exporters(Option<SdkTracerProvider>);

impl Exporters {
    /// Starts the export of each signal that has a collector. Call it on the runtime that Raft runs on.
    pub(crate) fn start(config: &Config, replica: &Replica, metrics: Arc<Metrics>) -> std::io::Result<Self> {
        if let Some(collector) = open(Signal::Metrics, config) {
            let resource = resource(config);
            let interval = settings::metrics_interval(&config.telemetry);
            let export = move || metrics::export(&metrics, &collector, &resource, interval);
            std::thread::Builder::new().name("metrics export".into()).spawn(export)?;
        }

        let Some(collector) = open(Signal::Traces, config) else { return Ok(Self(None)) };

        // `telemetry.sample` applies only if the standard variable is not set.
        let sampler = match config.telemetry.sample.filter(|_| variable("OTEL_TRACES_SAMPLER").is_none()) {
            Some(share) => Box::new(Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(share)))),
            // The SDK reads the variable.
            None => opentelemetry_sdk::trace::Config::default().sampler,
        };

        let spans = Spans { collector, resource: resource(config) };
        let provider = SdkTracerProvider::builder()
            .with_resource(resource(config))
            .with_sampler(take_over::AlwaysSampled(sampler))
            .with_span_processor(
                BatchSpanProcessor::builder(spans).with_batch_config(settings::batches()).build(),
            )
            .build();

        observe::install_tracer(BoxedTracer::new(Box::new(provider.tracer("tenure"))));
        tokio::spawn(take_over::trace_each(replica.clone(), provider.tracer("tenure")));
        Ok(Self(Some(provider)))
    }

    /// Sends the queued spans, for at most [`FLUSH_TIMEOUT`].
    pub(crate) fn finish(self) {
        // A failed export is logged where it fails.
        let _ = self.0.map(|provider| provider.shutdown_with_timeout(FLUSH_TIMEOUT));
    }
}

/// Returns the reason why the settings of the config file would send nothing. Environment variables are
/// ignored, because the service can have others than the caller.
pub(crate) fn check(config: &Config) -> Result<(), String> {
    let no_variables = |_: &str| -> Option<String> { None };
    match Settings::read(Signal::Traces, &config.telemetry, &no_variables)? {
        Some(settings) => Collector::new(settings).map(drop),
        None => Ok(()),
    }
}

/// Returns the collector of a signal; `None` if it has none, or if its settings are wrong, which is logged.
fn open(signal: Signal, config: &Config) -> Option<Collector> {
    let settings = Settings::read(signal, &config.telemetry, &variable).transpose()?;
    let log =
        |error: &String| tracing::error!(signal = signal.name(), error, "nothing is sent to the collector");
    settings.and_then(Collector::new).inspect_err(log).ok()
}

/// Returns the attributes that identify this node. Later sources override earlier ones, so the variables win.
fn resource(config: &Config) -> Resource {
    let own = [
        ("service.instance.id", config.node.id.to_string()),
        ("service.version", env!("CARGO_PKG_VERSION").into()),
    ];
    Resource::builder_empty()
        .with_service_name("tenure")
        .with_attributes(own.map(|(key, value)| KeyValue::new(key, value)))
        .with_detector(Box::new(EnvResourceDetector::new()))
        .with_attributes(variable("OTEL_SERVICE_NAME").map(|name| KeyValue::new("service.name", name)))
        .build()
}

/// Passes the SDK's batches of spans to the collector.
#[derive(Debug)]
struct Spans {
    collector: Collector,
    resource: Resource,
}

impl SpanExporter for Spans {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let resource_spans = group_spans_by_resource_and_scope(batch, &(&self.resource).into());
        // Blocks the thread of the SDK, which does nothing else.
        self.collector.send(&ExportTraceServiceRequest { resource_spans });
        Ok(())
    }
}
