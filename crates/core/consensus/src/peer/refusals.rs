//! Limits the log lines about refused peers: a refused leader tries again many times a second.

use std::time::Duration;

use parking_lot::Mutex;
use tonic::Status;

/// Interval at which the same refusal is logged again.
const REPEATED_AFTER: Duration = Duration::from_secs(60);

/// The last refusal that was logged, with its time on the monotonic clock.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<Option<(String, u64)>>);

impl Refusals {
    /// Logs a refusal, unless it repeats the last one within a minute.
    pub(super) fn log(&self, status: &Status, now_ns: u64) {
        if self.is_new(status.message(), now_ns) {
            tracing::warn!(%status, "a peer's entries were refused");
        }
    }

    /// Returns whether a refusal must be logged, and remembers it if so.
    fn is_new(&self, text: &str, now_ns: u64) -> bool {
        let mut last = self.0.lock();
        let is_new = match &*last {
            None => true,
            Some((last_text, logged_ns)) => {
                let age = Duration::from_nanos(now_ns.saturating_sub(*logged_ns));
                last_text != text || age >= REPEATED_AFTER
            }
        };

        if is_new {
            *last = Some((text.to_owned(), now_ns));
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_refusal_is_logged_once_a_minute() {
        let refusals = Refusals::default();
        let logged = |text, second: u64| refusals.is_new(text, second * 1_000_000_000);
        assert!(logged("a", 0) && !logged("a", 1) && !logged("a", 59));
        assert!(logged("b", 59), "another reason");
        assert!(logged("a", 60) && !logged("a", 61) && logged("a", 120));
    }
}
