//! Streaks of valid orders that have failed for a reason that is not their bot's.
//!
//! An account has one streak for all its orders, and one for each [`OrderKind`]: limit orders that pass must
//! not hide that every stop fails. No decision about an order depends on them.
//!
//! A streak that has enough failures over enough time is recorded as a halt of trading.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::{FAILING_KINDS_MAX, FAILURES_KEPT_MS, ORDERS_FAILING_MIN, ORDERS_FAILING_MS};
use crate::orders::intent::OrderType;
use crate::orders::report::Text;
use crate::{AccountId, LogTime, Symbol};

/// A *kind* of orders is a symbol with an order type. The failures of each kind are counted apart.
pub type OrderKind = (Symbol, OrderType);

/// Streaks of each account that has any. That of all its orders is under `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failures(pub BTreeMap<AccountId, BTreeMap<Option<OrderKind>, Streak>>);

/// A *streak* is a series of failures without a success between them. It has the times of the first and the
/// last, and their number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Streak {
    pub first: LogTime,
    pub last: LogTime,
    pub count: u64,
    /// Reason of the last failure, for people.
    pub reason: Text,
}

impl Failures {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the streaks of an account that are halts, each with its kind; `None` is the whole account.
    pub fn halts(&self, account: &AccountId) -> Vec<(Option<&OrderKind>, &Streak)> {
        let Some(streaks) = self.0.get(account) else { return Vec::new() };
        let account_halt = streaks.get(&None).filter(|streak| streak.is_halt());

        let mut halts = Vec::new();
        for (kind, streak) in streaks {
            // A streak that began within the halt of the whole account is a part of it, and is not listed
            // again.
            let is_in_account_halt =
                kind.is_some() && account_halt.is_some_and(|halt| halt.first <= streak.first);
            if streak.is_halt() && !is_in_account_halt {
                halts.push((kind.as_ref(), streak));
            }
        }
        halts
    }

    /// Counts a failed order in the streak of its account, and in that of its kind.
    pub(crate) fn count_failure(&mut self, account: AccountId, kind: OrderKind, reason: &str, now: LogTime) {
        let streaks = self.0.entry(account).or_default();
        for kind in [None, Some(kind)] {
            // A new kind beyond the limit counts only for the whole account.
            let has_room = kind.is_none()
                || streaks.contains_key(&kind)
                || streaks.keys().flatten().count() < FAILING_KINDS_MAX;
            if !has_room {
                continue;
            }

            let streak = streaks.entry(kind).or_insert_with(|| Streak { first: now, ..Streak::default() });
            streak.last = now;
            streak.count = streak.count.saturating_add(1);
            streak.reason = Text::new(reason);
        }
    }

    /// Ends the streaks of an account for which `has_ended` holds. Returns whether there was one.
    pub(crate) fn end(
        &mut self,
        account: &AccountId,
        has_ended: impl Fn(Option<&OrderKind>, &Streak) -> bool,
    ) -> bool {
        let Some(streaks) = self.0.get_mut(account) else { return false };
        let before = streaks.len();
        streaks.retain(|kind, streak| !has_ended(kind.as_ref(), streak));

        let after = streaks.len();
        if after == 0 {
            self.0.remove(account);
        }
        after < before
    }

    /// Adds every streak to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        for (account, streaks) in &self.0 {
            for (kind, Streak { first, last, count, reason }) in streaks {
                let (symbol, order_type) = kind
                    .as_ref()
                    .map_or(("", ""), |(symbol, order_type)| (symbol.as_str(), order_type.as_str()));
                for text in ["failures", account.as_str(), symbol, order_type, reason.as_str()] {
                    hasher.bytes(text.as_bytes());
                }
                hasher.u64(first.as_ns()).u64(last.as_ns()).u64(*count);
            }
        }
    }
}

impl Streak {
    /// Returns whether the last failure is so long ago that the streak is dropped.
    pub(crate) fn is_outdated(&self, now: LogTime) -> bool {
        self.last.plus_ms(FAILURES_KEPT_MS) <= now
    }

    /// Returns whether so many orders have failed for so long that it is no bad luck.
    fn is_halt(&self) -> bool {
        self.count >= ORDERS_FAILING_MIN && self.first.plus_ms(ORDERS_FAILING_MS) <= self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts a failed limit order of the account `main`, in the symbol with this number.
    fn fail_order(failures: &mut Failures, symbol: usize, at_ms: u64) {
        let kind = (format!("S{symbol}").parse().unwrap(), OrderType::Limit);
        failures.count_failure("main".parse().unwrap(), kind, "closed", LogTime::from_ms(at_ms));
    }

    #[test]
    fn halt_needs_time_and_count() {
        // All orders fail at time zero, but for the last. Columns: their number, the time of the last, and
        // the expected halts.
        for (count, last_ms, halts) in [
            (ORDERS_FAILING_MIN, ORDERS_FAILING_MS, 1),
            (ORDERS_FAILING_MIN - 1, ORDERS_FAILING_MS, 0),
            (ORDERS_FAILING_MIN, ORDERS_FAILING_MS - 1, 0),
        ] {
            let mut failures = Failures::default();
            (1..count).for_each(|_| fail_order(&mut failures, 0, 0));
            fail_order(&mut failures, 0, last_ms);
            assert_eq!(failures.halts(&"main".parse().unwrap()).len(), halts, "{count} in {last_ms} ms");
        }
    }

    #[test]
    fn kinds_beyond_limit_count_for_account() {
        let mut failures = Failures::default();
        (0..=FAILING_KINDS_MAX).for_each(|symbol| fail_order(&mut failures, symbol, 0));

        let streaks = failures.0.values().next().unwrap();
        assert_eq!(streaks.keys().flatten().count(), FAILING_KINDS_MAX);
        assert_eq!(streaks[&None].count, FAILING_KINDS_MAX as u64 + 1);
    }
}
