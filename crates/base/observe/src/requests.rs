//! Outcomes and durations of the requests of one protocol, or to one exchange.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::time::Instant;

use crate::{Histogram, Span, Trace};

/// The result of a request, as metrics and spans show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    /// A mistake of the client, or a normal refusal such as that of a held lease.
    Refused,
    /// Refused by a limit, or as overload.
    Throttled,
    /// The server was unavailable, the outcome is unknown, or the client gave up before the answer.
    Failed,
}

impl Outcome {
    pub const ALL: [Self; 4] = [Self::Ok, Self::Refused, Self::Throttled, Self::Failed];

    /// Returns the value of the label `result`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Refused => "refused",
            Self::Throttled => "throttled",
            Self::Failed => "failed",
        }
    }

    /// Returns the outcome that an HTTP status stands for.
    pub fn of_http(status: u16) -> Self {
        match status {
            // Binance answers 418 during a ban.
            418 | 429 | 507 => Self::Throttled,
            500.. => Self::Failed,
            400.. => Self::Refused,
            _ => Self::Ok,
        }
    }
}

/// The number of requests with each outcome, and their durations.
#[derive(Debug, Default)]
pub struct Requests {
    counts: [AtomicU64; Outcome::ALL.len()],
    pub durations: Histogram,
}

impl Requests {
    pub fn record(&self, outcome: Outcome, took: Duration) {
        self.counts[outcome as usize].fetch_add(1, Relaxed);
        self.durations.record(took);
    }

    pub fn count(&self, outcome: Outcome) -> u64 {
        self.counts[outcome as usize].load(Relaxed)
    }

    /// Handles a client's request in `span`, and records it. `judge` returns the outcome of the answer.
    pub async fn serve<T>(
        &self,
        span: Span,
        handle: impl Future<Output = T>,
        judge: impl FnOnce(&T) -> Outcome,
    ) -> T {
        // If the client gives up, this future is dropped at the await, and the outcome stays `Failed`.
        let mut pending = Pending { requests: self, span, began: Instant::now(), outcome: Outcome::Failed };
        let answer = Trace::scope(pending.span.trace(), handle).await;
        pending.outcome = judge(&answer);
        answer
    }
}

/// Records a request when it is dropped, so that one without an answer counts too.
struct Pending<'a> {
    requests: &'a Requests,
    span: Span,
    began: Instant,
    outcome: Outcome,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.requests.record(self.outcome, self.began.elapsed());
        self.span.set_outcome(self.outcome);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    /// One request is refused with HTTP 409 at once. Another never gets an answer, and is dropped after 2 s.
    #[tokio::test(start_paused = true)]
    async fn abandoned_request_counts_as_failed() {
        let requests = Requests::default();
        requests
            .serve(Span::request(None, "answered"), async { 409 }, |status| Outcome::of_http(*status))
            .await;
        let silent = requests.serve(Span::request(None, "silent"), std::future::pending(), |()| Outcome::Ok);
        assert!(timeout(Duration::from_secs(2), silent).await.is_err());

        // Ok, refused, throttled, failed.
        assert_eq!(Outcome::ALL.map(|outcome| requests.count(outcome)), [0, 1, 0, 1]);
        assert_eq!(requests.durations.read().sum, 2.0);
    }
}
