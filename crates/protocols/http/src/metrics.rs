//! Counters of the HTTP server. `/metrics` returns the text of the exporter of the process, which includes
//! them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use observe::Requests;
use serde_json::json;

use crate::openapi::{Describe, Operation};
use crate::services::MetricsText;

/// Content type of the Prometheus text format.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Class of an HTTP status, by its first digit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusClass {
    Success,
    ClientError,
    ServerError,
}

impl StatusClass {
    pub const ALL: [Self; 3] = [Self::Success, Self::ClientError, Self::ServerError];

    /// Returns the value of the metric's label.
    pub fn name(self) -> &'static str {
        match self {
            Self::Success => "2xx",
            Self::ClientError => "4xx",
            Self::ServerError => "5xx",
        }
    }
}

impl From<StatusCode> for StatusClass {
    fn from(status: StatusCode) -> Self {
        match status.as_u16() {
            500.. => Self::ServerError,
            400.. => Self::ClientError,
            _ => Self::Success,
        }
    }
}

#[derive(Debug, Default)]
pub struct Metrics {
    requests: [AtomicU64; StatusClass::ALL.len()],
    /// Requests of the API, without probes and scrapes.
    pub api: Requests,
    pub connections_open: AtomicU64,
}

impl Metrics {
    /// Returns the number of requests that were answered with this class.
    pub fn requests(&self, class: StatusClass) -> u64 {
        self.requests[class as usize].load(Relaxed)
    }

    pub(crate) fn count(&self, status: StatusCode) {
        self.requests[StatusClass::from(status) as usize].fetch_add(1, Relaxed);
    }
}

/// All metrics of the process in the Prometheus text format.
pub(crate) struct Exposition(String);

pub(crate) async fn show(State(text): State<MetricsText>) -> Exposition {
    Exposition(text())
}

impl IntoResponse for Exposition {
    fn into_response(self) -> Response {
        ([(header::CONTENT_TYPE, METRICS_TYPE)], self.0).into_response()
    }
}

impl Describe for Exposition {
    fn describe(operation: &mut Operation<'_>) {
        operation.response(200, "The Prometheus text format.", "text/plain", json!({"type": "string"}));
    }
}
