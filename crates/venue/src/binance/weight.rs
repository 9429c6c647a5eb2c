//! The request weight of queries. Binance limits the weight that an address may use in a minute, and starts a new count at the
//! first second of each minute.
//!
//! [`cost`] estimates the weight of a query before it is sent, so that a query without room in the budget can be postponed. The
//! estimate may be off; the count in Binance's answers is exact.

use parking_lot::Mutex;

use crate::queries::{OrderQuery, ReadKind};

/// The default limit of an address per minute, until Binance reports another.
const PER_MINUTE: u32 = 6_000;

/// The weight of each request, from Binance's documentation.
const ORDER: u32 = 4;
const OPEN_ORDERS: u32 = 80;
const OPEN_ORDERS_OF_SYMBOL: u32 = 6;
const ALL_ORDERS: u32 = 20;
const ACCOUNT: u32 = 20;
const TRADES: u32 = 20;
const TRADES_OF_ORDER: u32 = 5;
const PRICES: u32 = 4;
const EXCHANGE_INFO: u32 = 20;
const ORDER_LIMITS: u32 = 40;

/// Number of orders up to which single queries weigh no more than a page.
pub(super) const SINGLE_LOOKUPS_MAX: usize = (ALL_ORDERS / ORDER) as usize;

const MINUTE_MS: i64 = 60_000;

/// Estimates the weight of a query from the requests that it probably takes.
pub(super) fn cost(kind: ReadKind<'_>) -> u32 {
    match kind {
        ReadKind::OpenOrders => OPEN_ORDERS,
        ReadKind::Holdings => ACCOUNT,
        ReadKind::Orders(count) => ORDER * count.min(SINGLE_LOOKUPS_MAX) as u32,
        ReadKind::SymbolRules => EXCHANGE_INFO,
        ReadKind::Trades => TRADES,
        ReadKind::Prices => PRICES,
        ReadKind::OrderLimits => ORDER_LIMITS,
        // The order did reach the exchange, so the query is for missing trades.
        ReadKind::Order(OrderQuery { deadline_ms: None, .. }) => ORDER + TRADES_OF_ORDER,
        // A second "not found" also searches all lists for the order.
        ReadKind::Order(OrderQuery { not_found_ms: Some(_), .. }) => {
            ORDER + OPEN_ORDERS_OF_SYMBOL + ALL_ORDERS + TRADES
        }
        ReadKind::Order(_) => ORDER,
    }
}

/// The request weight that this address has used, and its limit, from the exchange's answers.
#[derive(Default)]
pub(super) struct WeightCounter(Mutex<WeightCount>);

#[derive(Clone, Copy)]
struct WeightCount {
    /// The exchange's time at which the answer with `used` arrived.
    answered_ms: i64,
    used: u32,
    per_minute: u32,
}

impl Default for WeightCount {
    fn default() -> Self {
        Self { answered_ms: 0, used: 0, per_minute: PER_MINUTE }
    }
}

impl WeightCounter {
    pub(super) fn learn_limit(&self, per_minute: u32) {
        self.0.lock().per_minute = per_minute;
    }

    pub(super) fn per_minute(&self) -> u32 {
        self.0.lock().per_minute
    }

    /// Records the used weight from the answer to a request. Both times are the exchange's.
    pub(super) fn learn(&self, sent_ms: i64, answered_ms: i64, used: u32) {
        let mut count = self.0.lock();

        // Answers to concurrent requests can overtake each other, so their highest value holds. A request that left after the
        // recorded answer corrects it, also downwards: an answer that arrives early in a minute can have the count of the last one.
        let is_later_request = sent_ms > count.answered_ms;
        if is_later_request || used >= count.used_at(answered_ms) {
            *count = WeightCount { answered_ms, used, ..*count };
        }
    }

    /// Returns the weight used in the current minute, as the latest answers reported it.
    pub(super) fn used(&self, now_ms: i64) -> u32 {
        self.0.lock().used_at(now_ms)
    }
}

impl WeightCount {
    /// Returns the recorded weight if it is of the same minute as `now_ms`, and otherwise 0.
    fn used_at(&self, now_ms: i64) -> u32 {
        if self.answered_ms.div_euclid(MINUTE_MS) == now_ms.div_euclid(MINUTE_MS) { self.used } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_count_holds_until_minute_ends() {
        let count = WeightCounter::default();
        count.learn(60_900, 61_000, 500);
        count.learn(60_800, 62_000, 480);
        assert_eq!(count.used(119_999), 500);
        assert_eq!(count.used(120_000), 0);
    }

    #[test]
    fn count_of_last_minute_is_corrected() {
        let count = WeightCounter::default();
        count.learn(119_950, 120_030, 5_800);
        count.learn(120_040, 120_120, 4);
        assert_eq!(count.used(120_120), 4);
    }
}
