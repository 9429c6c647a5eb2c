//! Where and how one signal is exported: the standard variables `OTEL_*` override the config file.
//!
//! An error names the setting, and never repeats an address or a header, which can contain a password.

use std::path::PathBuf;
use std::time::Duration;

use hyper::header::{HeaderName, HeaderValue};
use hyper::{HeaderMap, Uri};
use opentelemetry_sdk::trace::{BatchConfig, BatchConfigBuilder};
use percent_encoding::percent_decode_str;
use venue::Endpoint;

use crate::config::Telemetry;

/// Defaults of the OpenTelemetry specification.
const TIMEOUT: Duration = Duration::from_secs(10);
const METRICS_INTERVAL: Duration = Duration::from_secs(60);
const SPANS_INTERVAL: Duration = Duration::from_secs(5);
const QUEUED_SPANS: u64 = 2_048;
const BATCH_SPANS: usize = 512;

/// Maximum size of the queue of spans, some 50 MB.
const QUEUED_SPANS_MAX: u64 = 100_000;

/// Maximum of a timeout or an interval: one day.
const MILLISECONDS_MAX: u64 = 86_400_000;

/// Shortest time between two exports of the metrics. Each one reads all positions.
pub(crate) const METRICS_INTERVAL_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signal {
    Traces,
    Metrics,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Grpc,
    Http,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Address {
    pub(super) endpoint: Endpoint,
    pub(super) path: String,
}

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) signal: Signal,
    /// Its path is that for HTTP.
    pub(super) address: Address,
    /// `None`: whichever the collector accepts.
    pub(super) protocol: Option<Protocol>,
    pub(super) headers: HeaderMap,
    pub(super) authority: Option<PathBuf>,
    pub(super) timeout: Duration,
}

impl Settings {
    /// Returns the settings of a signal; `None` if it is not exported. `variable` reads the environment.
    pub(super) fn read(
        signal: Signal,
        file: &Telemetry,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, String> {
        // The variable for this signal overrides the common one, and both override the file.
        let upper = signal.name().to_uppercase();
        let own = |name: &str| variable(&format!("OTEL_EXPORTER_OTLP_{upper}_{name}"));
        let common = |name: &str| variable(&format!("OTEL_EXPORTER_OTLP_{name}"));
        let setting = |name: &str| own(name).or_else(|| common(name));
        let wrong = |name: &'static str| move |why: String| format!("OTEL_EXPORTER_OTLP_{name} {why}");

        let exporter = format!("OTEL_{upper}_EXPORTER");
        let exporters = variable(&exporter).map_or_else(|| "otlp".to_owned(), |list| list.to_lowercase());
        let is_disabled =
            variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        if is_disabled || exporters == "none" {
            return Ok(None);
        }

        let Some(mut url) = setting("ENDPOINT").or_else(|| file.endpoint.clone()) else { return Ok(None) };
        if !exporters.contains("otlp") {
            return Err(format!("{exporter} is {exporters:?}; it must be \"otlp\" or \"none\""));
        }

        let protocol = setting("PROTOCOL").or_else(|| file.protocol.clone());
        let mut protocol = protocol.as_deref().map(Protocol::parse).transpose().map_err(wrong("PROTOCOL"))?;

        // `HOST:PORT` is gRPC's own form of an address. Only there does the variable INSECURE count.
        if is_host_and_port(&url) && protocol != Some(Protocol::Http) {
            let is_insecure = setting("INSECURE").is_some_and(|value| value.eq_ignore_ascii_case("true"));
            url.insert_str(0, if is_insecure { "http://" } else { "https://" });
            protocol = Some(Protocol::Grpc);
        }

        // By the specification, the endpoint for one signal is used as it is. A common one is a base URL.
        let mut address = Address::parse(&url).map_err(wrong("ENDPOINT"))?;
        if own("ENDPOINT").is_none() {
            address.path = format!("{}/v1/{}", address.path.trim_end_matches('/'), signal.name());
        }

        let headers = match (setting("HEADERS"), &file.headers) {
            (None, Some(secret)) => secret
                .read()
                .and_then(|text| headers(&text))
                .map_err(|why| format!("telemetry.headers: {why}"))?,
            (text, _) => headers(&text.unwrap_or_default()).map_err(wrong("HEADERS"))?,
        };

        Ok(Some(Self {
            signal,
            address,
            protocol,
            headers,
            authority: setting("CERTIFICATE").map(PathBuf::from).or_else(|| file.authority.clone()),
            timeout: milliseconds("OTEL_EXPORTER_OTLP_TIMEOUT", setting("TIMEOUT")).unwrap_or(TIMEOUT),
        }))
    }
}

/// Returns the time between two exports of the metrics: from the environment, the file, or the default.
pub(super) fn metrics_interval(file: &Telemetry) -> Duration {
    const NAME: &str = "OTEL_METRIC_EXPORT_INTERVAL";
    let given = milliseconds(NAME, variable(NAME)).or(file.metrics_interval.map(|span| span.0));
    given.unwrap_or(METRICS_INTERVAL).max(METRICS_INTERVAL_MIN)
}

/// Returns the size of the queue of spans and the time between exports. The SDK would take any size, and
/// allocates it at once.
pub(super) fn batches() -> BatchConfig {
    const SIZE: &str = "OTEL_BSP_MAX_QUEUE_SIZE";
    const DELAY: &str = "OTEL_BSP_SCHEDULE_DELAY";
    let size = number(SIZE, variable(SIZE), QUEUED_SPANS_MAX).unwrap_or(QUEUED_SPANS);
    BatchConfigBuilder::default()
        .with_max_queue_size(size as usize)
        .with_max_export_batch_size(BATCH_SPANS)
        .with_scheduled_delay(milliseconds(DELAY, variable(DELAY)).unwrap_or(SPANS_INTERVAL))
        .build()
}

/// Returns a variable of the environment. An empty one counts as not set.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn is_host_and_port(url: &str) -> bool {
    !url.contains('/') && url.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
}

fn milliseconds(name: &str, text: Option<String>) -> Option<Duration> {
    number(name, text, MILLISECONDS_MAX).map(Duration::from_millis)
}

/// Parses the value of a variable. For one that is no number from 1 to `max` it warns and returns `None`: the
/// default applies then, as the specification demands.
fn number(name: &str, text: Option<String>, max: u64) -> Option<u64> {
    let text = text?;
    let number = text.parse().ok().filter(|number| (1..=max).contains(number));
    if number.is_none() {
        tracing::warn!(
            "{name} is {text:?}, so the default applies; it must be a number from 1 to {max}, without a unit"
        );
    }
    number
}

/// Parses `NAME=VALUE,…` with percent-encoded values. They are marked as sensitive, so `Debug` hides them.
fn headers(text: &str) -> Result<HeaderMap, String> {
    let header = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        let mut value = HeaderValue::from_bytes(&Vec::from_iter(percent_decode_str(value.trim()))).ok()?;
        value.set_sensitive(true);
        Some((name.trim().parse::<HeaderName>().ok()?, value))
    };
    let pairs = text.split(',').filter(|pair| !pair.trim().is_empty());
    pairs.map(header).collect::<Option<_>>().ok_or_else(|| "must be NAME=VALUE, separated by commas".into())
}

impl Signal {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
        }
    }
}

impl Protocol {
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        match &*name.to_lowercase() {
            "grpc" => Ok(Self::Grpc),
            "http/protobuf" => Ok(Self::Http),
            _ => Err(format!("is {name:?}; it must be \"grpc\" or \"http/protobuf\"")),
        }
    }
}

impl Address {
    pub(crate) fn parse(url: &str) -> Result<Self, String> {
        let parts = url.parse::<Uri>().ok().and_then(|uri| {
            let endpoint = format!("{}://{}", uri.scheme_str()?, uri.authority()?).parse().ok()?;
            uri.query().is_none().then(|| Self { endpoint, path: uri.path().to_owned() })
        });
        parts.ok_or_else(|| "must be http://HOST:PORT or https://HOST:PORT, perhaps with a path; a password belongs in the headers".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<Option<Settings>, String> {
        let file = Telemetry { endpoint: Some("http://file:4318/base/".into()), ..Telemetry::default() };
        let variable =
            |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        Settings::read(Signal::Traces, &file, &variable)
    }

    #[test]
    fn variables_override_the_file() {
        let common = ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://common");
        let own = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://own:1/spans");
        for (variables, expected) in [
            (&[][..], "file:4318/base/v1/traces"),
            (&[common], "common:443/v1/traces"),
            (&[common, own], "own:1/spans"),
        ] {
            let Address { endpoint, path } = read(variables).unwrap().unwrap().address;
            assert_eq!(format!("{endpoint}{path}"), expected);
        }
        assert!(read(&[("OTEL_TRACES_EXPORTER", "none")]).unwrap().is_none());
        assert!(read(&[("OTEL_SDK_DISABLED", "TRUE")]).unwrap().is_none());
        let headers =
            read(&[("OTEL_EXPORTER_OTLP_HEADERS", "a=Basic%20x==, b = 2,")]).unwrap().unwrap().headers;
        assert_eq!([&headers["a"], &headers["b"]], ["Basic x==", "2"]);
    }

    #[test]
    fn insecure_applies_only_without_scheme() {
        let insecure = ("OTEL_EXPORTER_OTLP_TRACES_INSECURE", "True");
        let bare = ("OTEL_EXPORTER_OTLP_ENDPOINT", "[::1]:4317");
        let is_encrypted = |variables: &[_]| read(variables).unwrap().unwrap().address.endpoint.is_encrypted;
        assert!(is_encrypted(&[bare]));
        assert!(!is_encrypted(&[bare, insecure]));
        assert!(is_encrypted(&[("OTEL_EXPORTER_OTLP_ENDPOINT", "https://collector:4317"), insecure]));

        let error = read(&[bare, ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf")]).unwrap_err();
        assert!(error.contains("must be http://HOST:PORT"), "{error}");
    }

    #[test]
    fn errors_repeat_no_password() {
        for variable in [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://ann:hunter2@host"),
            ("OTEL_EXPORTER_OTLP_HEADERS", "hunter2"),
        ] {
            let error = read(&[variable]).unwrap_err();
            assert!(error.starts_with(variable.0) && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn wrong_number_leaves_the_default() {
        let size = |text: &str| number("SIZE", Some(text.into()), QUEUED_SPANS_MAX);
        assert_eq!(["100000", "100001", "0", "5s"].map(size), [Some(QUEUED_SPANS_MAX), None, None, None]);
        assert!(read(&[("OTEL_TRACES_EXPORTER", "console")]).unwrap_err().contains("otlp"));
    }
}
