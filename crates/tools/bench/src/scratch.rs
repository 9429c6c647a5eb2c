//! The directory for the data and the logs of one measurement.

use std::path::Path;

use anyhow::{Context, Result};

/// Creates the directory of `--data`, unless it exists.
pub(crate) fn prepare(data: &Path) -> Result<()> {
    std::fs::create_dir_all(data).with_context(|| unusable(data))
}

/// Measures in a new directory below `data`. It is removed after a success, and named by the error after a
/// failure.
pub(crate) async fn within<T>(data: &Path, measure: impl AsyncFnOnce(&Path) -> Result<T>) -> Result<T> {
    let created =
        data.canonicalize().and_then(|data| tempfile::Builder::new().prefix("run-").tempdir_in(data));
    let directory = created.with_context(|| unusable(data))?;

    let measured = measure(directory.path()).await;
    measured.with_context(|| format!("data and logs are kept in {}", directory.keep().display()))
}

fn unusable(data: &Path) -> String {
    format!("cannot write to {}; name another directory with --data", data.display())
}
