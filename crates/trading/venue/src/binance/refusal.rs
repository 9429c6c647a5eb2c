//! An answer that is not a result: any answer with another status than 200.
//!
//! An order must never count as refused unless the answer proves it. In every other case its outcome is
//! unknown, and the order is queried. Each market judges that by a table of its own, see
//! [`Api`](super::api::Api).

use std::time::Duration;

use domain::orders::report::{Rejection, Text};
use hyper::header::RETRY_AFTER;
use serde::Deserialize;

use crate::pool::Reply;

/// Pause after a 429 without `Retry-After`: the limits are counted per minute.
pub(super) const THROTTLED_PAUSE: Duration = Duration::from_secs(60);

/// Pause after -1015 without `Retry-After`: the shortest interval in which orders are counted.
pub(super) const ORDER_COUNT_PAUSE: Duration = Duration::from_secs(10);

/// Longest pause, whatever an answer demands: the length of the longest ban.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(3 * 24 * 3_600);

/// Pause after a 418 without `Retry-After`: the length of the shortest ban.
pub(super) const BANNED_PAUSE: Duration = Duration::from_secs(120);

/// Pause after a 403: the firewall does not say when the block ends.
pub(super) const BLOCKED_PAUSE: Duration = Duration::from_secs(300);

/// An error object of the Binance API.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ApiError {
    pub(super) code: i64,
    #[serde(default)]
    pub(super) msg: String,
}

/// An answer that is not a result.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    pub(super) status: u16,
    /// `None` if the body has no Binance error that can be read, as when a proxy or firewall in front of the
    /// exchange answers.
    pub(super) error: Option<ApiError>,
    pub(super) retry_after: Option<Duration>,
}

impl Refusal {
    /// Returns the refusal; `None` if the answer is a result.
    pub(super) fn from_reply(reply: &Reply) -> Option<Self> {
        if reply.status == 200 {
            return None;
        }
        let error = serde_json::from_slice(&reply.body).ok();
        let retry_after = reply.number(RETRY_AFTER).map(Duration::from_secs);
        Some(Self { status: reply.status, error, retry_after })
    }

    /// Returns Binance's error code; 0 if the answer has none.
    pub(super) fn code(&self) -> i64 {
        self.error.as_ref().map_or(0, |error| error.code)
    }

    /// Returns Binance's message; an empty one if the answer has none.
    pub(super) fn text(&self) -> &str {
        self.error.as_ref().map_or("", |error| &error.msg)
    }

    /// Returns the pause that the answer demands, or else the default.
    pub(super) fn pause(&self, default: Duration) -> Duration {
        self.retry_after.unwrap_or(default).min(PAUSE_MAX)
    }

    /// Returns the code and the message for the log. Without an error of Binance, the HTTP status is the
    /// code.
    pub(super) fn rejection(&self) -> Rejection {
        let (code, message) = match &self.error {
            Some(ApiError { code, msg }) => (code.to_string(), msg.clone()),
            None => (format!("HTTP {}", self.status), String::new()),
        };
        Rejection { code: Text::new(&code), message: Text::new(&message) }
    }

    /// Returns the error message for people.
    pub(super) fn message(&self) -> String {
        let Rejection { code, message } = self.rejection();
        let code = if self.code() == 0 { format!("HTTP {}", self.status) } else { code.to_string() };
        format!("the exchange answered {code} {message}").trim_end().to_owned()
    }
}

/// Returns whether the answer is an error with one of these codes.
pub(super) fn is_refused_with(reply: &Reply, codes: &[i64]) -> bool {
    Refusal::from_reply(reply).is_some_and(|refusal| codes.contains(&refusal.code()))
}
