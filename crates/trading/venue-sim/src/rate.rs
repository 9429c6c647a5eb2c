//! Rate limits: request weight and request count per address, order count per account.
//!
//! Every request is charged before it is executed, and each new order is counted. Intervals are fixed
//! windows, as at Binance: a minute starts at its first second, a day at midnight UTC. Example: with 6,000
//! weight a minute, an address that has used it up at 12:00:10 gets 429 until 12:01:00, and a ban (418) for
//! two minutes at its eleventh request too many.

use std::collections::BTreeMap;

use crate::engine::Product;
use crate::limits::{
    BAN_MS_MAX, BAN_MS_MIN, FUTURES_ORDERS_PER_10_SECONDS, FUTURES_ORDERS_PER_MINUTE,
    FUTURES_WEIGHT_PER_MINUTE, ORDERS_PER_10_SECONDS, ORDERS_PER_DAY, RAW_REQUESTS_PER_5_MINUTES,
    VIOLATIONS_BEFORE_BAN, WEIGHT_PER_MINUTE,
};
use crate::refusal::Refusal;

pub(crate) const MINUTE_MS: i64 = 60_000;
const FIVE_MINUTES_MS: i64 = 5 * MINUTE_MS;

/// An interval in which orders are counted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OrderInterval {
    pub(crate) length_ms: i64,
    /// The values of `interval` and `intervalNum` in answers.
    pub(crate) unit: &'static str,
    pub(crate) number: u32,
    /// The header with the current count.
    pub(crate) header: &'static str,
}

const TEN_SECONDS: OrderInterval =
    OrderInterval { length_ms: 10_000, unit: "SECOND", number: 10, header: "x-mbx-order-count-10s" };
const ONE_MINUTE: OrderInterval =
    OrderInterval { length_ms: MINUTE_MS, unit: "MINUTE", number: 1, header: "x-mbx-order-count-1m" };
const ONE_DAY: OrderInterval =
    OrderInterval { length_ms: 24 * 3600 * 1000, unit: "DAY", number: 1, header: "x-mbx-order-count-1d" };

/// The rate limits of a market.
#[derive(Clone, Copy, Debug)]
pub struct RateLimits {
    pub weight_per_minute: u32,
    /// Requests per address in five minutes, whatever their weight; `None` for no limit.
    pub raw_requests_per_5_minutes: Option<u32>,
    pub orders_per_10_seconds: u32,
    /// Orders per day on spot, per minute on futures.
    pub orders_per_longer: u32,
    longer: OrderInterval,
}

impl Default for RateLimits {
    fn default() -> RateLimits {
        RateLimits {
            weight_per_minute: WEIGHT_PER_MINUTE,
            raw_requests_per_5_minutes: Some(RAW_REQUESTS_PER_5_MINUTES),
            orders_per_10_seconds: ORDERS_PER_10_SECONDS,
            orders_per_longer: ORDERS_PER_DAY,
            longer: ONE_DAY,
        }
    }
}

impl RateLimits {
    /// Returns the futures limits of Binance.
    pub fn futures() -> RateLimits {
        RateLimits {
            weight_per_minute: FUTURES_WEIGHT_PER_MINUTE,
            raw_requests_per_5_minutes: None,
            orders_per_10_seconds: FUTURES_ORDERS_PER_10_SECONDS,
            orders_per_longer: FUTURES_ORDERS_PER_MINUTE,
            longer: ONE_MINUTE,
        }
    }

    /// Returns the order limit for each interval.
    pub(crate) fn orders(&self) -> [(OrderInterval, u32); 2] {
        [(TEN_SECONDS, self.orders_per_10_seconds), (self.longer, self.orders_per_longer)]
    }
}

/// The current usage of each address and each account.
#[derive(Clone, Debug, Default)]
pub(crate) struct Usage {
    pub(crate) allowance: RateLimits,
    /// The request weight of all addresses since the start.
    pub(crate) weight_total: u64,
    addresses: BTreeMap<String, Address>,
    accounts: BTreeMap<String, [Count; 2]>,
}

/// A count within one interval, which is identified by its number.
#[derive(Clone, Copy, Debug, Default)]
struct Count {
    interval: i64,
    count: u32,
}

impl Count {
    /// Returns the counter of the interval that contains `at_ms`. It starts at zero in each new interval.
    fn at(&mut self, at_ms: i64, length_ms: i64) -> &mut u32 {
        let interval = at_ms.div_euclid(length_ms);
        if self.interval != interval {
            *self = Count { interval, count: 0 };
        }
        &mut self.count
    }
}

/// The usage of one client address, and its bans.
#[derive(Clone, Copy, Debug, Default)]
struct Address {
    weight: Count,
    requests: Count,
    /// Requests beyond a limit in the current minute.
    violations: Count,
    banned_until_ms: i64,
    bans: u32,
}

impl Address {
    fn ban(&mut self, until_ms: i64) {
        self.bans += 1;
        self.banned_until_ms = until_ms;
    }
}

impl Usage {
    pub(crate) fn new(allowance: RateLimits) -> Usage {
        Usage { allowance, ..Usage::default() }
    }

    /// Charges a request to its address. Rejects it beyond a limit or during a ban, with the time to retry.
    pub(crate) fn charge(&mut self, address: &str, at_ms: i64, weight: u32) -> Result<(), Refusal> {
        let limit = self.allowance.weight_per_minute;
        let requests_max = self.allowance.raw_requests_per_5_minutes.unwrap_or(u32::MAX);
        let address = self.addresses.entry(address.into()).or_default();
        if at_ms < address.banned_until_ms {
            return Err(Refusal::banned(address.banned_until_ms));
        }

        // A request counts even if it is then refused for exceeding a limit.
        self.weight_total += u64::from(weight);
        let used = address.weight.at(at_ms, MINUTE_MS);
        *used = used.saturating_add(weight);
        let is_too_heavy = *used > limit;

        let requests = address.requests.at(at_ms, FIVE_MINUTES_MS);
        *requests = requests.saturating_add(1);
        let are_too_many = *requests > requests_max;
        if !is_too_heavy && !are_too_many {
            return Ok(());
        }

        // The first requests beyond a limit get 429. A client that keeps sending is banned.
        let violations = address.violations.at(at_ms, MINUTE_MS);
        *violations += 1;
        if *violations <= VIOLATIONS_BEFORE_BAN {
            return Err(if is_too_heavy {
                Refusal::too_much_weight(limit, next(at_ms, MINUTE_MS))
            } else {
                Refusal::too_many_requests(next(at_ms, FIVE_MINUTES_MS))
            });
        }

        // Each ban is twice as long as the one before. The cap on the exponent keeps the shift from
        // overflowing.
        let ban_ms = BAN_MS_MIN.saturating_mul(1 << address.bans.min(16)).min(BAN_MS_MAX);
        address.ban(at_ms + ban_ms);
        Err(Refusal::banned(address.banned_until_ms))
    }

    /// Adds the weight of a request that was already counted and has then failed.
    pub(crate) fn add_weight(&mut self, address: &str, at_ms: i64, weight: u32) {
        self.weight_total += u64::from(weight);
        let used = self.addresses.entry(address.into()).or_default().weight.at(at_ms, MINUTE_MS);
        *used = used.saturating_add(weight);
    }

    /// Bans an address until `until_ms`.
    pub(crate) fn ban(&mut self, address: &str, until_ms: i64) {
        self.addresses.entry(address.into()).or_default().ban(until_ms);
    }

    pub(crate) fn is_banned(&self, address: &str, at_ms: i64) -> bool {
        self.addresses.get(address).is_some_and(|address| at_ms < address.banned_until_ms)
    }

    /// Returns the weight that an address has used in the current minute.
    pub(crate) fn weight(&mut self, address: &str, at_ms: i64) -> u32 {
        *self.addresses.entry(address.into()).or_default().weight.at(at_ms, MINUTE_MS)
    }

    /// Counts the new orders of a request, or rejects all of them if they exceed the limit of an interval.
    pub(crate) fn count_orders(
        &mut self,
        product: Product,
        account: &str,
        at_ms: i64,
        orders: u32,
    ) -> Result<(), Refusal> {
        let limits = self.allowance.orders();
        let counts = self.accounts.entry(account.into()).or_default();

        // Both intervals are checked before either count changes.
        for (count, (interval, limit)) in counts.iter_mut().zip(limits) {
            if count.at(at_ms, interval.length_ms).saturating_add(orders) > limit {
                let name = format!("{} {}", interval.number, interval.unit);
                return Err(Refusal::too_many_orders(product, limit, &name, next(at_ms, interval.length_ms)));
            }
        }

        for (count, (interval, _)) in counts.iter_mut().zip(limits) {
            *count.at(at_ms, interval.length_ms) += orders;
        }
        Ok(())
    }

    /// Takes an order out of the count of unfilled orders after its first fill.
    pub(crate) fn filled(&mut self, account: &str, at_ms: i64) {
        let limits = self.allowance.orders();
        let counts = self.accounts.entry(account.into()).or_default();
        for (count, (interval, _)) in counts.iter_mut().zip(limits) {
            let count = count.at(at_ms, interval.length_ms);
            *count = count.saturating_sub(1);
        }
    }

    /// Sets an account's order count in each current interval for which `wanted` has one.
    pub(crate) fn set_orders(&mut self, account: &str, at_ms: i64, wanted: [Option<u32>; 2]) {
        let counts = self.accounts.entry(account.into()).or_default();
        for ((count, (interval, _)), wanted) in counts.iter_mut().zip(self.allowance.orders()).zip(wanted) {
            let count = count.at(at_ms, interval.length_ms);
            *count = wanted.unwrap_or(*count);
        }
    }

    /// Returns an account's order counts: in the current ten seconds, and in the current day (spot) or minute
    /// (futures).
    pub(crate) fn orders(&mut self, account: &str, at_ms: i64) -> [u32; 2] {
        let limits = self.allowance.orders();
        let counts = self.accounts.entry(account.into()).or_default();
        std::array::from_fn(|index| *counts[index].at(at_ms, limits[index].0.length_ms))
    }
}

/// Returns the time at which the current interval ends.
pub(crate) fn next(at_ms: i64, length_ms: i64) -> i64 {
    (at_ms.div_euclid(length_ms) + 1) * length_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address `a` uses up its weight in the second minute. It gets 429 with the end of that minute, then
    /// a ban (418) when it keeps sending. The address `b` is not affected.
    #[test]
    fn excess_weight_is_refused_then_banned() {
        let mut usage = Usage::default();
        usage.charge("a", 61_000, WEIGHT_PER_MINUTE).unwrap();
        let refusal = usage.charge("a", 62_000, 1).unwrap_err();
        assert_eq!((refusal.status, refusal.code, refusal.retry_at_ms), (429, -1003, Some(120_000)));
        usage.charge("b", 62_000, 1).unwrap();
        for _ in 1..VIOLATIONS_BEFORE_BAN {
            assert_eq!(usage.charge("a", 63_000, 1).unwrap_err().status, 429);
        }
        let refusal = usage.charge("a", 64_000, 1).unwrap_err();
        assert_eq!((refusal.status, refusal.retry_at_ms), (418, Some(64_000 + BAN_MS_MIN)));
        assert_eq!(usage.charge("a", 64_000 + BAN_MS_MIN - 1, 1).unwrap_err().status, 418);
        usage.charge("a", 64_000 + BAN_MS_MIN, 1).unwrap();
    }

    #[test]
    fn weightless_requests_are_limited_too() {
        let mut usage = Usage::default();
        usage.allowance.raw_requests_per_5_minutes = Some(2);
        for _ in 0..2 {
            usage.charge("a", 61_000, 0).unwrap();
        }
        let refusal = usage.charge("a", 62_000, 0).unwrap_err();
        assert_eq!((refusal.status, refusal.code, refusal.retry_at_ms), (429, -1003, Some(300_000)));
        usage.charge("a", 300_000, 0).unwrap();
    }

    #[test]
    fn unfilled_orders_count_in_each_interval() {
        let mut usage = Usage::default();
        for _ in 0..ORDERS_PER_10_SECONDS {
            usage.count_orders(Product::Spot, "sim", 5_000, 1).unwrap();
        }
        let refusal = usage.count_orders(Product::Spot, "sim", 5_000, 1).unwrap_err();
        assert!(refusal.msg.contains("100 non-trading orders per 10 SECOND. Unable"), "{}", refusal.msg);

        // A fill makes room for one order, and not for two.
        usage.filled("sim", 6_000);
        usage.count_orders(Product::Spot, "sim", 7_000, 2).unwrap_err();
        usage.count_orders(Product::Spot, "sim", 7_000, 1).unwrap();

        // The next ten seconds start at zero, and the count of the day stays.
        assert_eq!(usage.orders("sim", 10_000), [0, ORDERS_PER_10_SECONDS]);
    }
}
