//! The count of request weight. Binance limits the weight that an address may use in a minute, and starts a
//! new count at the first second of each minute.
//!
//! Each market estimates the weight of a query before it is sent, so that a query without room in the budget
//! can be postponed. The estimate may be off; the count in Binance's answers is exact.

use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};

/// The span in which Binance counts.
pub(super) const WINDOW: Duration = Duration::from_secs(60);

const MINUTE_MS: i64 = WINDOW.as_millis() as i64;

/// The request weight that this address has used, and its limit, from the exchange's answers.
pub(super) struct WeightCounter(Mutex<WeightCount>);

#[derive(Clone, Copy)]
struct WeightCount {
    /// The exchange's time at which the answer with `used` arrived.
    answered_ms: i64,
    used: u32,
    per_minute: u32,
}

impl WeightCounter {
    pub(super) fn new(per_minute: u32) -> Self {
        Self(Mutex::new(WeightCount { answered_ms: 0, used: 0, per_minute }))
    }

    /// Takes the limit from the list `rateLimits` of an answer, if it has one.
    pub(super) fn learn_limit(&self, limits: &Value) {
        if let Some(per_minute) = weight_per_minute(limits) {
            self.0.lock().per_minute = per_minute;
        }
    }

    pub(super) fn per_minute(&self) -> u32 {
        self.0.lock().per_minute
    }

    /// Records the used weight from the answer to a request. Both times are the exchange's.
    pub(super) fn learn(&self, sent_ms: i64, answered_ms: i64, used: u32) {
        let mut count = self.0.lock();

        // Answers to concurrent requests can overtake each other, so their highest value holds. A request
        // that left after the recorded answer corrects it, also downwards: an answer that arrives early in a
        // minute can have the count of the last one.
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

/// Returns the request weight that the exchange allows an address per minute.
fn weight_per_minute(limits: &Value) -> Option<u32> {
    for limit in limits.as_array()? {
        let is_per_minute = limit["interval"] == json!("MINUTE") && limit["intervalNum"] == json!(1);
        if limit["rateLimitType"] == json!("REQUEST_WEIGHT") && is_per_minute {
            return limit["limit"].as_u64()?.try_into().ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two requests are in flight together, and the answer with the lower count arrives last. The minute ends
    /// at 120,000 ms.
    #[test]
    fn highest_count_holds_until_minute_ends() {
        let count = WeightCounter::new(6_000);
        count.learn(60_900, 61_000, 500);
        count.learn(60_800, 62_000, 480);
        assert_eq!(count.used(119_999), 500);
        assert_eq!(count.used(120_000), 0);
    }

    /// An answer arrives just after the minute has ended at 120,000 ms, with the count of the old one. The
    /// next request corrects it.
    #[test]
    fn count_of_last_minute_is_corrected() {
        let count = WeightCounter::new(6_000);
        count.learn(119_950, 120_030, 5_800);
        count.learn(120_040, 120_120, 4);
        assert_eq!(count.used(120_120), 4);
    }
}
