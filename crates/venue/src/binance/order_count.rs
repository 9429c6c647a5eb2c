//! The count of an account's unfilled orders, which Binance limits for 10 s and for a day.
//!
//! A refusal (error -1015) names the limit, and each accepted order has the count in a header. So after one refusal the account
//! pauses *at* the limit: repeated refusals would earn the whole address a ban.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

use super::refusal::PAUSE_MAX;
use crate::limits::ORDER_LIMIT_AGE_MAX;
use crate::pool::Reply;

/// The known limits of one account, by the name of the header that has their count.
#[derive(Default)]
pub(super) struct OrderLimits(Mutex<BTreeMap<String, OrderLimit>>);

/// At most `orders` in each interval. Intervals begin at multiples of their length on the exchange's clock.
struct OrderLimit {
    orders: u32,
    interval_ms: i64,
    learned_ms: i64,
}

impl OrderLimits {
    /// Learns a limit from a refusal that ends like "50 orders per 10 SECOND.". Ignores any other.
    pub(super) fn learn(&self, refusal: &str, now_ms: i64) {
        self.0.lock().extend(parse(refusal, now_ms));
    }

    /// Returns the time until the account may place orders again; `None` if the answer shows no count at its limit.
    pub(super) fn pause(&self, reply: &Reply, now_ms: i64) -> Option<Duration> {
        let mut limits = self.0.lock();
        limits.retain(|_, limit| now_ms - limit.learned_ms <= ORDER_LIMIT_AGE_MAX.as_millis() as i64);

        // The count may be that of an interval that ended before the answer arrived, so it is dated at the start of the request.
        let sent_ms = now_ms - reply.took.as_millis() as i64;
        let reached = limits.iter().filter(|(header, limit)| reply.number(*header) == Some(limit.orders));
        let end_ms = reached.map(|(_, limit)| limit.interval_end_ms(sent_ms)).max()?;
        if end_ms <= now_ms {
            return None;
        }

        Some(Duration::from_millis(end_ms.abs_diff(now_ms)).min(PAUSE_MAX))
    }
}

impl OrderLimit {
    /// Returns the end of the interval that contains `time_ms`.
    fn interval_end_ms(&self, time_ms: i64) -> i64 {
        (time_ms / self.interval_ms + 1) * self.interval_ms
    }
}

/// Parses the limit at the end of a refusal. Returns it with the name of the header that has its count, such as
/// `x-mbx-order-count-10s` for "50 orders per 10 SECOND.".
fn parse(refusal: &str, learned_ms: i64) -> Option<(String, OrderLimit)> {
    let words: Vec<&str> = refusal.trim_end_matches('.').split(' ').collect();
    let [.., orders, "orders", "per", number, unit] = words[..] else { return None };
    let (letter, unit_ms) = match unit {
        "SECOND" => ('s', 1_000),
        "MINUTE" => ('m', 60_000),
        "HOUR" => ('h', 3_600_000),
        "DAY" => ('d', 86_400_000),
        _ => return None,
    };

    // The length of the interval becomes a divisor, so it must not be zero.
    let number: u16 = number.parse().ok().filter(|number| *number > 0)?;
    let limit =
        OrderLimit { orders: orders.parse().ok()?, interval_ms: i64::from(number) * unit_ms, learned_ms };
    Some((format!("x-mbx-order-count-{number}{letter}"), limit))
}

#[cfg(test)]
mod tests {
    use hyper::HeaderMap;

    use super::*;

    fn pause_ms(count: u32, now_ms: i64) -> Option<u128> {
        let limits = OrderLimits::default();
        limits.learn("Too many new orders; current limit is 50 orders per 10 SECOND.", 5_000);
        let mut headers = HeaderMap::new();
        headers.insert("x-mbx-order-count-10s", count.into());
        let reply = Reply { status: 200, headers, body: "".into(), took: Duration::from_millis(80) };
        limits.pause(&reply, now_ms).map(|pause| pause.as_millis())
    }

    #[test]
    fn pause_ends_with_the_interval() {
        assert_eq!(pause_ms(49, 13_000), None);
        assert_eq!(pause_ms(50, 13_000), Some(7_000));
        assert_eq!(pause_ms(50, 20_040), None, "the count is of the interval before");
    }

    #[test]
    fn endless_interval_gives_limited_pause() {
        let limits = OrderLimits::default();
        limits.learn("Too many new orders; current limit is 9 orders per 65535 DAY.", 5_000);
        let mut headers = HeaderMap::new();
        headers.insert("x-mbx-order-count-65535d", 9.into());
        let reply = Reply { status: 200, headers, body: "".into(), took: Duration::ZERO };
        assert_eq!(limits.pause(&reply, 6_000), Some(PAUSE_MAX));
    }

    #[test]
    fn limit_expires() {
        let last_ms = 5_000 + ORDER_LIMIT_AGE_MAX.as_millis() as i64;
        assert_eq!((pause_ms(50, last_ms), pause_ms(50, last_ms + 1)), (Some(5_000), None));
    }
}
