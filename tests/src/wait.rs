//! Waits for a condition, with a deadline.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// Shortest and longest pause between two checks.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Between those limits a pause is one of so many parts of the time waited. Many checks start a process, so a
/// long wait with short pauses would take the CPU from the nodes.
const PAUSE_PARTS: u32 = 10;

/// Calls `poll` until it returns `Some`, for at most `limit`. An error is retried like `None`, and that of
/// the last call is part of the failure. `what` names the awaited thing in that message.
pub async fn until<T, F, Fut>(limit: Duration, what: &str, mut poll: F) -> Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<Option<T>>>,
{
    let started = Instant::now();
    loop {
        let last_error = match poll().await {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => None,
            Err(error) => Some(error),
        };
        if started.elapsed() >= limit {
            let last_error = last_error.unwrap_or_else(|| anyhow::anyhow!("the condition is still false"));
            return Err(last_error).with_context(|| format!("waited {limit:?} for {what}"));
        }
        tokio::time::sleep((started.elapsed() / PAUSE_PARTS).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}
