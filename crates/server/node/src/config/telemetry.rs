//! `[telemetry]` of the config file: the collector to which the node sends traces and metrics by OTLP. The
//! standard variables `OTEL_*` override it (`otlp/settings.rs`).

use std::path::PathBuf;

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
    /// Returns the first wrong setting as an error.
    pub(super) fn check(&self) -> Result<(), String> {
        if let Some(endpoint) = &self.endpoint {
            Address::parse(endpoint).map_err(|why| format!("telemetry.endpoint {why}"))?;
        }
        if let Some(protocol) = &self.protocol {
            Protocol::parse(protocol).map_err(|why| format!("telemetry.protocol {why}"))?;
        }

        if let Some(sample) = self.sample
            && !(0.0..=1.0).contains(&sample)
        {
            return Err(format!(
                "telemetry.sample is {sample}; it must be from 0 to 1, such as 0.01 for 1 %"
            ));
        }
        if let Some(Span(interval)) = self.metrics_interval
            && interval < METRICS_INTERVAL_MIN
        {
            return Err(format!(
                "telemetry.metrics_interval is {interval:?}; it must be at least {METRICS_INTERVAL_MIN:?}"
            ));
        }
        Ok(())
    }
}
