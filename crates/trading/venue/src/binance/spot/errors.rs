//! The errors of Binance Spot: what each means for the order, and for the health of the exchange.
//!
//! The negative numbers are Binance's error codes. Binance changes the wording of its messages, so no message
//! proves anything. One can only turn a refusal into an unknown outcome.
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

use domain::orders::report::{Rejection, UnknownCause};

use crate::binance::refusal::{BANNED_PAUSE, BLOCKED_PAUSE, ORDER_COUNT_PAUSE, Refusal, THROTTLED_PAUSE};
use crate::exchange::Signal;

/// "Invalid symbol." and "Illegal characters found in parameter": Binance does not know the symbol.
pub(super) const NO_SUCH_SYMBOL: [i64; 2] = [-1121, -1100];

/// "Order does not exist."
pub(super) const NO_SUCH_ORDER: i64 = -2013;

/// "Order was canceled or expired with no executed qty over 90 days ago and has been archived."
pub(super) const ARCHIVED: i64 = -2026;

/// Returns why the outcome is unknown; `None` if the exchange certainly did not execute the request.
pub(super) fn unknown_cause(refusal: &Refusal) -> Option<UnknownCause> {
    // Binance's codes for an unknown error, a disconnection, an unexpected response and a timeout within the
    // exchange.
    let is_internal_error = matches!(refusal.code(), -1000 | -1001 | -1006 | -1007);
    // An order with this client order id exists, and it may be this very order.
    let is_duplicate = refusal.text().starts_with("Duplicate order");

    match refusal.status {
        408 | 500..=599 => Some(UnknownCause::ServerError),
        _ if is_internal_error => Some(UnknownCause::ServerError),
        // A firewall, a ban or a rate limit stops a request before it is executed. A cancel-replace is judged
        // by its halves.
        403 | 418 | 429 => None,
        // Any other 4xx is a proof only if it comes from Binance itself.
        400..=499 if refusal.error.is_some() && !is_duplicate => None,
        _ => Some(UnknownCause::NotUnderstood),
    }
}

/// Returns the health of the exchange as this answer shows it, with the pause that it demands.
pub(super) fn signal(refusal: &Refusal) -> Signal {
    match (refusal.status, refusal.code()) {
        (418, _) => Signal::Banned(refusal.pause(BANNED_PAUSE)),
        (403, _) => Signal::Blocked(refusal.pause(BLOCKED_PAUSE)),
        // -1015 is "too many new orders". A cancel-replace has it in its second half, and -2021 or -2022 as
        // its own code.
        (_, -1015) | (429, -2021 | -2022) => Signal::OrderCount(refusal.pause(ORDER_COUNT_PAUSE)),
        (429, _) | (_, -1003) => Signal::Throttled(refusal.pause(THROTTLED_PAUSE)),
        (_, -1002 | -1022 | -2014 | -2015) => Signal::Unauthorized,
        (_, -1021) => Signal::ClockWrong,
        // An exchange that refuses a request with a reason is working.
        (400..=499, code) if code != 0 && unknown_cause(refusal) != Some(UnknownCause::ServerError) => {
            Signal::Healthy
        }
        _ => Signal::Failing,
    }
}

/// Returns whether an order was rejected for its terms, or for a lack of funds.
pub(super) fn is_fault_of_bot(rejection: &Rejection) -> bool {
    // -1013 and -2010 also stand for a closed market or a disabled account, so only the message shows the
    // cause. A new wording gives a false warning, never a false silence.
    const PHRASES: [&str; 6] = [
        "Filter failure",
        "insufficient balance",
        "trigger immediately",
        "immediately match",
        "relationship of the prices",
        "not supported for this symbol",
    ];

    match rejection.code.as_str().parse::<i64>() {
        Ok(-1013 | -2010) => PHRASES.iter().any(|phrase| rejection.message.as_str().contains(phrase)),
        // Too many decimal places, an invalid label, or legs that make no OCO list.
        Ok(-1111 | -1134 | -1158 | -1165 | -1166 | -1168 | -1199..=-1196) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hyper::header::HeaderMap;

    use super::*;
    use crate::binance::refusal::PAUSE_MAX;
    use crate::pool::Reply;

    fn refusal(status: u16, body: &str) -> Refusal {
        let body = body.as_bytes().to_vec().into();
        Refusal::from_reply(&Reply { status, headers: HeaderMap::new(), body, took: Duration::ZERO }).unwrap()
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
            assert_eq!(unknown_cause(&refusal(status, &body)).is_none(), is_refused, "{status} {body}");
        }
    }

    #[test]
    fn pause_follows_retry_after_or_default() {
        assert_eq!(signal(&refusal(429, "")), Signal::Throttled(THROTTLED_PAUSE));
        assert_eq!(signal(&refusal(418, "")), Signal::Banned(BANNED_PAUSE));
        assert_eq!(signal(&refusal(403, "")), Signal::Blocked(BLOCKED_PAUSE));
        assert_eq!(signal(&refusal(429, "{\"code\":-1015}")), Signal::OrderCount(ORDER_COUNT_PAUSE));
        let endless = Refusal { retry_after: Some(Duration::MAX), ..refusal(418, "") };
        assert_eq!(signal(&endless), Signal::Banned(PAUSE_MAX));
        let retry_after = Some(Duration::from_secs(7));
        assert_eq!(
            signal(&Refusal { retry_after, ..refusal(418, "") }),
            Signal::Banned(Duration::from_secs(7))
        );
        assert_eq!(signal(&refusal(400, "{\"code\":-1021}")), Signal::ClockWrong);
        assert_eq!(signal(&refusal(400, "{\"code\":-2010}")), Signal::Healthy);
        assert_eq!(signal(&refusal(503, "")), Signal::Failing);
        assert_eq!(signal(&refusal(400, "{\"code\":-1007}")), Signal::Failing);
    }
}
