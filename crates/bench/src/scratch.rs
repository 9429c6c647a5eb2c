//! The directory for the data and the logs of one measurement.

use std::path::Path;

use anyhow::{Context, Result};

/// Measures in a new directory below `parent`. It is removed after a success, and named by the error after a failure.
pub(crate) async fn within<T>(parent: &Path, measure: impl AsyncFnOnce(&Path) -> Result<T>) -> Result<T> {
    let directory = tempfile::tempdir_in(parent.canonicalize()?)?;
    let measured = measure(directory.path()).await;
    measured.with_context(|| format!("data and logs are kept in {}", directory.keep().display()))
}
