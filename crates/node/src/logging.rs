//! Logging to standard error: lines on a terminal, JSON otherwise. The filter comes from `TENURE_LOG`, else from `node.log` of
//! the node's file.
//!
//! `tenure` starts it in every process. `lib.rs` applies `node.log` when the node starts and on SIGHUP. With an invalid
//! `TENURE_LOG` the default filter applies. An invalid `node.log` is an error of the node's file.

use std::io::IsTerminal;
use std::sync::OnceLock;

use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt};

/// Environment variable with the log filter, such as `info` or `consensus=debug`. It overrides `node.log`.
const VARIABLE: &str = "TENURE_LOG";

const DEFAULT: &str = "info,openraft=off,opentelemetry_sdk=warn";

static FILTER: OnceLock<Handle<EnvFilter, Registry>> = OnceLock::new();

pub fn start() {
    let filter = EnvFilter::try_from_env(VARIABLE).unwrap_or_else(|_| EnvFilter::new(DEFAULT));
    let (filter, handle) = reload::Layer::new(filter);
    let _ = FILTER.set(handle);
    let lines = fmt::layer().with_writer(std::io::stderr);
    let lines = match std::io::stderr().is_terminal() {
        true => lines.with_target(false).boxed(),
        false => lines.json().flatten_event(true).boxed(),
    };
    tracing_subscriber::registry().with(filter).with(lines).init();
}

/// Applies the filter `node.log`, or the default if the file has none.
pub fn set(filter: Option<&str>) {
    if std::env::var(VARIABLE).is_ok_and(|filter| !filter.is_empty()) {
        return;
    }
    if let Some(handle) = FILTER.get() {
        // Reloading fails only after the subscriber is gone.
        let _ = handle.reload(EnvFilter::new(filter.unwrap_or(DEFAULT)));
    }
}

/// Returns the parse error of a filter.
pub fn check(filter: &str) -> Result<(), String> {
    EnvFilter::try_new(filter).map(drop).map_err(|error| error.to_string())
}
