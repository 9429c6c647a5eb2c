//! `[telemetry]` of the config file: the collector to which the node sends traces and metrics by OTLP. The standard variables `OTEL_*`
//! override it (`otlp/settings.rs`).

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use super::Span;
use super::exchange::Secret;
use crate::otlp::settings::{Address, METRICS_INTERVAL_MIN, Protocol};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Telemetry {
    /// `http://HOST:PORT` or `https://…` of the collector. Without it nothing is sent.
    pub endpoint: Option<String>,
    /// `grpc` or `http/protobuf`. Default: whichever the collector accepts.
    pub protocol: Option<String>,
    /// Headers that are sent with each export, as `NAME=VALUE,…`.
    pub headers: Option<Secret>,
    /// The collector's CA, in PEM. Default: the CAs of this machine.
    pub authority: Option<PathBuf>,
    /// Share of the requests without a `traceparent` that begin a trace, from 0 to 1. Default: `1`.
    pub sample: Option<f64>,
    /// Time between two exports of the metrics. At least 1 s. Default: `60s`.
    pub metrics_interval: Option<Span>,
}

impl Telemetry {
    pub(super) fn check(&self) -> Result<(), String> {
        self.endpoint
            .as_deref()
            .map(Address::parse)
            .transpose()
            .map_err(|why| format!("telemetry.endpoint {why}"))?;
        self.protocol
            .as_deref()
            .map(Protocol::parse)
            .transpose()
            .map_err(|why| format!("telemetry.protocol {why}"))?;
        if let Some(sample) = self.sample.filter(|it| !(0.0..=1.0).contains(it)) {
            return Err(format!(
                "telemetry.sample is {sample}; it must be from 0 to 1, such as 0.01 for 1 %"
            ));
        }
        match self.metrics_interval.map_or(Duration::MAX, |it| it.0) {
            interval if interval < METRICS_INTERVAL_MIN => Err(format!(
                "telemetry.metrics_interval is {interval:?}; it must be at least {METRICS_INTERVAL_MIN:?}"
            )),
            _ => Ok(()),
        }
    }
}
