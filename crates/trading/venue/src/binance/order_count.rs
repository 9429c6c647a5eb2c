//! The count of an account's orders. Binance limits it for 10 s, and also for a day on Spot and for a minute
//! on futures.
//!
//! Each accepted order has the count in a header. The limits differ between accounts, so the caller has them
//! queried once the account is busy, or after a refusal (error -1015). From then on it knows the room that is
//! left, and the account pauses *at* the limit: repeated refusals would earn the whole address a ban.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;

use super::refusal::PAUSE_MAX;
use super::row::Row;
use super::session::Session;
use crate::exchange::{OrderRoom, ReadError};
use crate::limits::{BUSY_ORDER_COUNT, ORDER_LIMIT_AGE_MAX, ORDER_RESERVE_PARTS};
use crate::pool::Reply;

/// Beginning of the names of the headers that have a count.
const COUNT_HEADER: &str = "x-mbx-order-count-";

/// The known limits and the last counts of one account, each by the name of its header.
#[derive(Default)]
pub(super) struct OrderLimits {
    limits: Mutex<BTreeMap<String, OrderLimit>>,
    counts: Mutex<BTreeMap<String, Count>>,
}

/// The count in the answer to a request that was sent at `sent_ms`.
struct Count {
    orders: u32,
    sent_ms: i64,
}

/// At most `orders` in each interval. Intervals begin at multiples of their length on the exchange's clock.
struct OrderLimit {
    orders: u32,
    interval_ms: i64,
    learned_ms: i64,
}

/// A row in the list of an account's limits.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LimitMessage {
    rate_limit_type: String,
    interval: String,
    /// The length of the interval becomes a divisor, so it must not be zero.
    interval_num: NonZeroU16,
    limit: u32,
}

impl Session {
    /// See [`Queries::learn_order_limits`](crate::Queries::learn_order_limits).
    pub(super) async fn read_order_limits(&self, path: &str) -> Result<(), ReadError> {
        let rows: Vec<Row> = self.read(path, Vec::new()).await?;
        self.order_limits.learn(&rows, self.transport.clock.estimate_ms().unwrap_or_default());
        Ok(())
    }

    /// See [`Exchange::order_room`](crate::Exchange::order_room).
    pub(super) fn order_room(&self) -> OrderRoom {
        self.order_limits.room(self.transport.clock.estimate_ms().unwrap_or_default())
    }
}

impl OrderLimits {
    /// Replaces the known limits with those among `rows`.
    fn learn(&self, rows: &[Row], now_ms: i64) {
        let limits = rows.iter().filter_map(|row| row.parse::<LimitMessage>().ok()?.limit(now_ms));
        *self.limits.lock() = limits.collect();
    }

    /// Keeps the counts of an answer, unless that to a later request has overtaken it.
    pub(super) fn note_counts(&self, reply: &Reply, now_ms: i64) {
        let sent_ms = reply.sent_ms(now_ms);
        let mut counts = self.counts.lock();
        for header in reply.headers.keys().map(|name| name.as_str()) {
            if header.starts_with(COUNT_HEADER)
                && counts.get(header).is_none_or(|last| last.sent_ms <= sent_ms)
                && let Some(orders) = reply.number(header)
            {
                counts.insert(header.to_owned(), Count { orders, sent_ms });
            }
        }
    }

    /// Returns the room under the limit that is nearest to its reserve.
    fn room(&self, now_ms: i64) -> OrderRoom {
        let limits = self.limits.lock();
        let counts = self.counts.lock();
        if limits.is_empty() {
            let is_busy = counts.values().any(|count| count.orders >= BUSY_ORDER_COUNT);
            return if is_busy { OrderRoom::NeedsLimits } else { OrderRoom::Ample };
        }

        let rooms = limits.iter().map(|(header, limit)| {
            let count = counts.get(header).filter(|count| now_ms < limit.interval_end_ms(count.sent_ms));
            let left = limit.orders.saturating_sub(count.map_or(0, |count| count.orders));
            (left, limit.orders / ORDER_RESERVE_PARTS)
        });
        let tightest = rooms.min_by_key(|(left, reserve)| i64::from(*left) - i64::from(*reserve));
        tightest.map_or(OrderRoom::Ample, |(left, reserve)| OrderRoom::Limited { left, reserve })
    }

    /// Returns the time until the account may place orders again; `None` if the answer shows no count at its
    /// limit.
    pub(super) fn pause(&self, reply: &Reply, now_ms: i64) -> Option<Duration> {
        let mut limits = self.limits.lock();

        // The exchange may raise a limit without notice, so an old one is forgotten.
        limits.retain(|_, limit| now_ms - limit.learned_ms <= ORDER_LIMIT_AGE_MAX.as_millis() as i64);

        // The count may be that of an interval that ended before the answer arrived, so it is dated at the
        // start of the request.
        let sent_ms = now_ms - reply.took.as_millis() as i64;

        // If several limits are reached, the pause lasts until the last of their intervals ends.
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

impl LimitMessage {
    /// Returns a limit of orders with the name of the header that has its count, such as
    /// `x-mbx-order-count-10s`.
    fn limit(&self, learned_ms: i64) -> Option<(String, OrderLimit)> {
        let (letter, unit_ms) = match (self.rate_limit_type.as_str(), self.interval.as_str()) {
            ("ORDERS", "SECOND") => ('s', 1_000),
            ("ORDERS", "MINUTE") => ('m', 60_000),
            ("ORDERS", "HOUR") => ('h', 3_600_000),
            ("ORDERS", "DAY") => ('d', 86_400_000),
            _ => return None,
        };

        let number = self.interval_num.get();
        let limit = OrderLimit { orders: self.limit, interval_ms: i64::from(number) * unit_ms, learned_ms };
        Some((format!("{COUNT_HEADER}{number}{letter}"), limit))
    }
}

#[cfg(test)]
mod tests {
    use hyper::HeaderMap;

    use super::*;

    /// Returns a row of Binance's list of limits: at most `orders` in each interval of `number` units.
    fn limit(orders: u32, number: u16, unit: &str) -> Row {
        let text = format!(
            r#"{{"rateLimitType":"ORDERS","interval":"{unit}","intervalNum":{number},"limit":{orders}}}"#
        );
        serde_json::from_str(&text).unwrap()
    }

    /// Returns the pause after an answer that arrives at `now_ms`, took 80 ms, and shows `count` orders. The
    /// account's limit is 50 orders in 10 s, learned at 5,000 ms.
    fn pause_ms(count: u32, now_ms: i64) -> Option<u128> {
        let limits = OrderLimits::default();

        // The first two rows must be ignored: an interval of length zero, and an unknown unit.
        limits.learn(&[limit(9, 0, "DAY"), limit(9, 1, "WEEK"), limit(50, 10, "SECOND")], 5_000);
        let mut headers = HeaderMap::new();
        headers.insert("x-mbx-order-count-10s", count.into());
        let reply = Reply { status: 200, headers, body: "".into(), took: Duration::from_millis(80) };
        limits.pause(&reply, now_ms).map(|pause| pause.as_millis())
    }

    #[test]
    fn pause_ends_with_the_interval() {
        // The interval that contains 13,000 ms ends at 20,000 ms.
        assert_eq!(pause_ms(49, 13_000), None);
        assert_eq!(pause_ms(50, 13_000), Some(7_000));
        assert_eq!(pause_ms(50, 20_040), None, "the count is of the interval before");
    }

    #[test]
    fn room_is_that_of_tightest_limit() {
        let limits = OrderLimits::default();
        let mut headers = HeaderMap::new();
        headers.insert("x-mbx-order-count-10s", 48.into());
        headers.insert("x-mbx-order-count-1d", 890.into());
        assert_eq!(limits.room(6_000), OrderRoom::Ample);

        limits.note_counts(&Reply { status: 200, headers, body: "".into(), took: Duration::ZERO }, 6_000);
        assert_eq!(limits.room(6_000), OrderRoom::NeedsLimits);

        limits.learn(&[limit(50, 10, "SECOND"), limit(1_000, 1, "DAY")], 6_000);
        assert_eq!(limits.room(9_999), OrderRoom::Limited { left: 2, reserve: 5 });
        assert_eq!(limits.room(10_000), OrderRoom::Limited { left: 110, reserve: 100 });
    }

    #[test]
    fn endless_interval_gives_limited_pause() {
        let limits = OrderLimits::default();
        limits.learn(&[limit(9, u16::MAX, "DAY")], 5_000);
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
