//! Figures measured by tests: printed, and written to `target/figures/NAME.json`.
//!
//! A test run only records how long something took, because a busy machine can miss any threshold.
//! `cargo xtask bench goals` runs the same tests and fails if a figure misses its [`goal`](crate::goal).

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

/// Like `ensure!`, for a condition on speed. Only `cargo xtask bench goals` checks it.
#[macro_export]
macro_rules! goal {
    ($is_met:expr, $($message:tt)+) => {
        anyhow::ensure!(!$crate::figures::checks_goals() || $is_met, $($message)+)
    };
}

/// Whether this run fails if a figure misses its goal.
pub fn checks_goals() -> bool {
    std::env::var_os("TENURE_GOALS").is_some()
}

/// Prints a figure past the capture of test output and writes its file.
pub fn record(name: &str, figure: &Value) -> Result<()> {
    // Standard error may be closed; the file has the figure too.
    let _ = writeln!(std::io::stderr(), "FIGURE {name}: {figure}");
    let directory = target()?.join("figures");
    std::fs::create_dir_all(&directory)?;
    std::fs::write(directory.join(format!("{name}.json")), format!("{figure:#}\n"))?;
    Ok(())
}

/// Returns the build directory of this program.
pub fn target() -> Result<PathBuf> {
    let program = std::env::current_exe()?;

    // Cargo writes the first file only if it has made the directory itself.
    let marks = ["CACHEDIR.TAG", ".rustc_info.json"];
    let target = program.ancestors().find(|directory| marks.iter().any(|mark| directory.join(mark).exists()));
    Ok(target.context("the test program is not in a build directory")?.to_owned())
}

/// Returns milliseconds, rounded to a tenth.
pub fn millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 10_000.0).round() / 10.0
}

/// Returns the median and the maximum.
pub fn median_and_worst(durations: &[Duration]) -> (Duration, Duration) {
    let mut sorted = durations.to_vec();
    sorted.sort();
    let median = sorted.get(sorted.len() / 2).copied().unwrap_or_default();
    (median, sorted.last().copied().unwrap_or_default())
}
