//! The errors of USD-M futures: what each means for the order, and for the health of the exchange.
//!
//! The negative numbers are Binance's error codes. They must never be looked up in Spot's table: -2021 and
//! -2022 are ordinary refusals here, and -1008 is certain.
//!
//! | answer | the order | the exchange |
//! |---|---|---|
//! | -1008 | refused | overloaded |
//! | 503 with Binance's text "Service Unavailable." | refused | failing |
//! | 408, any other 5xx, -1000, -1001, -1006, -1007 | unknown | failing |
//! | 3xx, or nothing that can be read | unknown | failing |
//! | -4116 | unknown: an order of this name is there | healthy |
//! | -1015 | refused | healthy; the account places no orders until `Retry-After` |
//! | any other 429, -1003 | refused | throttled until `Retry-After` |
//! | 403 | refused | blocked by a firewall |
//! | 418 | refused | banned until `Retry-After`, or else the time in its message |
//! | -1002, -1022, -2008, -2014, -2015, -2017 | refused | the key does not work |
//! | -1021, and -5028: too late at the engine | refused | the clock must be measured |
//! | any other 4xx with a code | refused | healthy |

use std::time::Duration;

use domain::orders::report::{Rejection, UnknownCause};

use crate::binance::refusal::{BANNED_PAUSE, BLOCKED_PAUSE, ORDER_COUNT_PAUSE, Refusal, THROTTLED_PAUSE};
use crate::exchange::{Answer, Outcome, Signal};

/// "Invalid symbol."
pub(super) const NO_SUCH_SYMBOL: i64 = -1121;

/// "Unknown order sent." and "Order does not exist."
pub(super) const NO_SUCH_ORDER: [i64; 2] = [-2011, -2013];

/// "No need to change" the margin type, the position mode, or the multi-asset mode.
pub(super) const SET_ALREADY: [i64; 3] = [-4046, -4059, -4171];

/// "Request throttled by system-level protection. Reduce-only/close-position orders are exempt."
const OVERLOADED: i64 = -1008;

/// "ClientOrderId is duplicated."
const DUPLICATE: i64 = -4116;

/// The only text of a 503 that Binance documents as a certain failure. It has no code of its own.
const UNAVAILABLE: &str = "Service Unavailable.";

/// Returns why the outcome is unknown; `None` if the exchange certainly did not execute the request.
pub(super) fn unknown_cause(refusal: &Refusal) -> Option<UnknownCause> {
    match (refusal.status, refusal.code()) {
        (_, OVERLOADED) => None,
        (503, _) if refusal.text() == UNAVAILABLE => None,
        (408 | 500..=599, _) => Some(UnknownCause::ServerError),
        // Binance calls -1001 a failure, but the same code means a lost connection to its engine.
        (_, -1000 | -1001 | -1006 | -1007) => Some(UnknownCause::ServerError),
        // An order with this client order id exists, and it may be this very order.
        (_, DUPLICATE) => Some(UnknownCause::NotUnderstood),
        // A firewall, a ban or a rate limit stops a request before it is executed.
        (403 | 418 | 429, _) => None,
        // Any other 4xx is a proof only if it comes from Binance itself.
        (400..=499, _) if refusal.error.is_some() => None,
        _ => Some(UnknownCause::NotUnderstood),
    }
}

/// Returns the health of the exchange as this answer shows it, with the pause that it demands.
pub(super) fn signal(refusal: &Refusal, now_ms: Option<i64>) -> Signal {
    match (refusal.status, refusal.code()) {
        (418, _) => Signal::Banned(refusal.pause(stated_ban(refusal, now_ms).unwrap_or(BANNED_PAUSE))),
        (403, _) => Signal::Blocked(refusal.pause(BLOCKED_PAUSE)),
        (_, OVERLOADED) => Signal::Overloaded,
        (_, -1015) => Signal::OrderCount(refusal.pause(ORDER_COUNT_PAUSE)),
        (429, _) | (_, -1003) => Signal::Throttled(refusal.pause(THROTTLED_PAUSE)),
        (_, -1002 | -1022 | -2008 | -2014 | -2015 | -2017) => Signal::Unauthorized,
        (_, -1021 | -5028) => Signal::ClockWrong,
        // An exchange that refuses a request with a reason is working.
        (400..=499, code) if code != 0 && unknown_cause(refusal) != Some(UnknownCause::ServerError) => {
            Signal::Healthy
        }
        _ => Signal::Failing,
    }
}

/// Returns the rest of a ban whose message names its end. Futures may send no `Retry-After`, and a request
/// during a ban lengthens it.
fn stated_ban(refusal: &Refusal, now_ms: Option<i64>) -> Option<Duration> {
    let (_, rest) = refusal.text().split_once("banned until ")?;
    let until_ms: i64 = rest.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()?;
    let left_ms = until_ms.checked_sub(now_ms?).filter(|left_ms| *left_ms > 0)?;
    Some(Duration::from_millis(left_ms.cast_unsigned()))
}

/// Returns whether the exchange has refused a request with one of these codes.
pub(super) fn is_refused_as(answer: &Answer, codes: &[i64]) -> bool {
    let Outcome::Refused(rejection) = &answer.outcome else { return false };
    rejection.code.as_str().parse().is_ok_and(|code: i64| codes.contains(&code))
}

/// Returns whether an order was rejected for its terms, or for a lack of funds.
pub(super) fn is_fault_of_bot(rejection: &Rejection) -> bool {
    /// Balance, margin or position is too small, or the position too great for its leverage.
    const FUNDS: &[i64] = &[-2018, -2019, -2022, -2024, -2027, -4118];
    /// Price, quantity or notional breaks a rule of the symbol.
    const FILTERS: &[i64] = &[-1111, -4002, -4004, -4005, -4013, -4014, -4016, -4023, -4024, -4164];
    /// A stop would trigger, a fill-or-kill order would not fill, or a post-only order would.
    const MARKET: &[i64] = &[-2021, -5021, -5022];
    /// Too many open orders or stops.
    const OPEN_ORDERS: &[i64] = &[-2025, -4045];
    /// A stop that ends with its position has none, or is the second of its type that closes it.
    const CLOSING_STOPS: &[i64] = &[-4130, -4509];
    /// The delta of a trailing stop, or the date of an expiry, is out of range.
    const RANGES: &[i64] = &[-2007, -5040];

    let is_listed = |code: i64| {
        [FUNDS, FILTERS, MARKET, OPEN_ORDERS, CLOSING_STOPS, RANGES].iter().any(|codes| codes.contains(&code))
    };
    rejection.code.as_str().parse().is_ok_and(is_listed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binance::refusal::ApiError;

    #[test]
    fn only_certain_refusals_count_as_refused() {
        // The exchange's time is 1,000 ms. So a ban until 9,000 has 8 s left, and one until 900 gets the
        // default pause.
        for (status, error, is_refused, health) in [
            (503, Some((-1008, "")), true, Signal::Overloaded),
            (429, Some((-1008, "")), true, Signal::Overloaded),
            (503, Some((-1000, UNAVAILABLE)), true, Signal::Failing),
            (503, Some((-1000, "Service Unavailable")), false, Signal::Failing),
            (503, None, false, Signal::Failing),
            (503, Some((-1001, "Internal error")), false, Signal::Failing),
            (400, Some((-1001, "Internal error")), false, Signal::Failing),
            (408, Some((-1007, "")), false, Signal::Failing),
            (400, None, false, Signal::Failing),
            (400, Some((-4116, "")), false, Signal::Healthy),
            (400, Some((-5028, "")), true, Signal::ClockWrong),
            (400, Some((-2021, "")), true, Signal::Healthy),
            (400, Some((-2022, "")), true, Signal::Healthy),
            (429, Some((-2022, "")), true, Signal::Throttled(THROTTLED_PAUSE)),
            (429, Some((-1015, "")), true, Signal::OrderCount(ORDER_COUNT_PAUSE)),
            (418, Some((-1003, "")), true, Signal::Banned(BANNED_PAUSE)),
            (418, Some((-1003, "IP banned until 9000. Use…")), true, Signal::Banned(Duration::from_secs(8))),
            (418, Some((-1003, "IP banned until 900. Use…")), true, Signal::Banned(BANNED_PAUSE)),
            (401, Some((-2015, "")), true, Signal::Unauthorized),
        ] {
            let error = error.map(|(code, text)| ApiError { code, msg: text.into() });
            let refusal = Refusal { status, error, retry_after: None };
            assert_eq!(
                (unknown_cause(&refusal).is_none(), signal(&refusal, Some(1_000))),
                (is_refused, health),
                "{refusal:?}"
            );
        }
    }
}
