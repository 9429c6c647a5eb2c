//! Classifies every answer that is not a result: what it means for the order, and for the health of the exchange.
//!
//! A [`Refusal`] is any answer with another status than 200, and the negative numbers below are Binance's error codes. An order
//! must never count as refused unless the answer proves it. In every other case its outcome is unknown, and the order is queried.
//! Binance changes the wording of its messages, so no message proves anything. One can only turn a refusal into an unknown outcome.
//!
//! | answer | the order | the exchange |
//! |---|---|---|
//! | 408, any 5xx, -1000, -1001, -1006, -1007 | unknown | failing |
//! | 3xx, or nothing that can be read | unknown | failing |
//! | "Duplicate order sent.", which has no code of its own | unknown: an order of this name is there | healthy |
//! | -1015 | refused | healthy; the account places no orders until `Retry-After` |
//! | any other 429, -1003 | refused | throttled until `Retry-After` |
//! | 403 | refused | blocked by a firewall |
//! | 418 | refused | banned until `Retry-After` |
//! | -1002, -1022, -2014, -2015 | refused | the key does not work |
//! | -1021 | refused | the clock must be measured |
//! | any other 4xx with a code | refused | healthy |

use std::time::Duration;

use domain::orders::report::{Rejection, Text, UnknownCause};
use hyper::header::RETRY_AFTER;
use serde::Deserialize;

use crate::exchange::{ReadError, Signal};
use crate::pool::Reply;

/// Pause after a 429 without `Retry-After`: the limits are counted per minute.
const THROTTLED_PAUSE: Duration = Duration::from_secs(60);

/// Pause after -1015 without `Retry-After`: the shortest interval in which orders are counted.
const ORDER_COUNT_PAUSE: Duration = Duration::from_secs(10);

/// Longest pause, whatever an answer demands: the length of the longest ban.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(3 * 24 * 3_600);

/// Pause after a 418 without `Retry-After`: the length of the shortest ban.
const BANNED_PAUSE: Duration = Duration::from_secs(120);

/// Pause after a 403: the firewall does not say when the block ends.
const BLOCKED_PAUSE: Duration = Duration::from_secs(300);

/// An error object of the Binance API.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ApiError {
    pub(super) code: i64,
    #[serde(default)]
    pub(super) msg: String,
}

/// An answer that is not a result.
#[derive(Clone, Debug)]
pub(super) struct Refusal {
    pub(super) status: u16,
    /// `None` if the body has no Binance error that can be read, as when a proxy or firewall in front of the exchange answers.
    pub(super) error: Option<ApiError>,
    pub(super) retry_after: Option<Duration>,
}

impl Refusal {
    /// Returns the refusal; `None` if the answer is a result.
    pub(super) fn of(reply: &Reply) -> Option<Self> {
        if reply.status == 200 {
            return None;
        }
        let error = serde_json::from_slice(&reply.body).ok();
        let retry_after = reply.number(RETRY_AFTER).map(Duration::from_secs);
        Some(Self { status: reply.status, error, retry_after })
    }

    /// Returns Binance's error code; 0 if the answer has none.
    fn code(&self) -> i64 {
        self.error.as_ref().map_or(0, |error| error.code)
    }

    pub(super) fn has_code(&self, code: i64) -> bool {
        self.code() == code
    }

    /// Returns why the outcome is unknown; `None` if the exchange certainly did not execute the request.
    pub(super) fn unknown_cause(&self) -> Option<UnknownCause> {
        // Binance's codes for an unknown error, a disconnection, an unexpected response and a timeout within the exchange.
        let is_internal_error = matches!(self.code(), -1000 | -1001 | -1006 | -1007);
        // An order with this client order id exists, and it may be this very order.
        let is_duplicate = self.error.as_ref().is_some_and(|error| error.msg.starts_with("Duplicate order"));

        match self.status {
            408 | 500..=599 => Some(UnknownCause::ServerError),
            _ if is_internal_error => Some(UnknownCause::ServerError),
            // A firewall, a ban or a rate limit stops a request before it is executed. A cancel-replace is judged by its halves.
            403 | 418 | 429 => None,
            // Any other 4xx is a proof only if it comes from Binance itself.
            400..=499 if self.error.is_some() && !is_duplicate => None,
            _ => Some(UnknownCause::NotUnderstood),
        }
    }

    /// Returns the health of the exchange as this answer shows it, with the pause that it demands.
    pub(super) fn signal(&self) -> Signal {
        let pause = |default| self.retry_after.unwrap_or(default).min(PAUSE_MAX);
        match (self.status, self.code()) {
            (418, _) => Signal::Banned(pause(BANNED_PAUSE)),
            (403, _) => Signal::Blocked(pause(BLOCKED_PAUSE)),
            // -1015 is "too many new orders". A cancel-replace has it in its second half, and -2021 or -2022 as its own code.
            (_, -1015) | (429, -2021 | -2022) => Signal::OrderCount(pause(ORDER_COUNT_PAUSE)),
            (429, _) | (_, -1003) => Signal::Throttled(pause(THROTTLED_PAUSE)),
            (_, -1002 | -1022 | -2014 | -2015) => Signal::Unauthorized,
            (_, -1021) => Signal::ClockWrong,
            // An exchange that refuses a request with a reason is working.
            (400..=499, code) if code != 0 && self.unknown_cause() != Some(UnknownCause::ServerError) => {
                Signal::Healthy
            }
            _ => Signal::Failing,
        }
    }

    /// Returns the code and the message for the log. Without an error of Binance, the HTTP status is the code.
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
        let code = if self.has_code(0) { format!("HTTP {}", self.status) } else { code.to_string() };
        format!("the exchange answered {code} {message}").trim_end().to_owned()
    }
}

impl From<Refusal> for ReadError {
    fn from(refusal: Refusal) -> Self {
        Self { message: refusal.message(), signal: refusal.signal() }
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderMap;

    use super::*;

    fn refusal(status: u16, body: &str) -> Refusal {
        let body = body.as_bytes().to_vec().into();
        Refusal::of(&Reply { status, headers: HeaderMap::new(), body, took: Duration::ZERO }).unwrap()
    }

    #[test]
    fn only_certain_refusals_count_as_refused() {
        let error = |code: i64| format!("{{\"code\":{code},\"msg\":\"text\"}}");
        for (status, body, is_refused) in [
            (400, error(-2010), true),
            (400, error(-1013), true),
            (400, error(-1021), true),
            (401, error(-2015), true),
            (429, error(-1015), true),
            (418, String::new(), true),
            (403, "<html>".into(), true),
            (400, "<html>".into(), false),
            (307, String::new(), false),
            (408, error(-1007), false),
            (400, error(-1006), false),
            (400, "{\"code\":-2010,\"msg\":\"Duplicate order sent.\"}".into(), false),
            (500, error(-1000), false),
            (503, error(-1008), false),
            (503, error(-1016), false),
            (504, "<html>".into(), false),
        ] {
            assert_eq!(refusal(status, &body).unknown_cause().is_none(), is_refused, "{status} {body}");
        }
    }

    #[test]
    fn pause_follows_retry_after_or_default() {
        assert_eq!(refusal(429, "").signal(), Signal::Throttled(THROTTLED_PAUSE));
        assert_eq!(refusal(418, "").signal(), Signal::Banned(BANNED_PAUSE));
        assert_eq!(refusal(403, "").signal(), Signal::Blocked(BLOCKED_PAUSE));
        assert_eq!(refusal(429, "{\"code\":-1015}").signal(), Signal::OrderCount(ORDER_COUNT_PAUSE));
        let endless = Refusal { retry_after: Some(Duration::MAX), ..refusal(418, "") };
        assert_eq!(endless.signal(), Signal::Banned(PAUSE_MAX));
        let retry_after = Some(Duration::from_secs(7));
        assert_eq!(
            Refusal { retry_after, ..refusal(418, "") }.signal(),
            Signal::Banned(Duration::from_secs(7))
        );
        assert_eq!(refusal(400, "{\"code\":-1021}").signal(), Signal::ClockWrong);
        assert_eq!(refusal(400, "{\"code\":-2010}").signal(), Signal::Healthy);
        assert_eq!(refusal(503, "").signal(), Signal::Failing);
        assert_eq!(refusal(400, "{\"code\":-1007}").signal(), Signal::Failing);
    }
}
