//! Streaks of valid orders that have failed for a reason that is not their bot's.
//!
//! A *streak* is a series of failures without a success between them. An account has one for all its orders, and one for each *kind*,
//! a symbol with an order type: limit orders that pass must not hide that every stop fails. No decision about an order depends on them.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::{FAILING_KINDS_MAX, FAILURES_KEPT_MS, ORDERS_FAILING_MIN, ORDERS_FAILING_MS};
use crate::orders::intent::OrderType;
use crate::orders::report::Text;
use crate::{AccountId, LogTime, Symbol};

pub type OrderKind = (Symbol, OrderType);

/// Streaks of each account that has any. That of all its orders is under `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failures(pub BTreeMap<AccountId, BTreeMap<Option<OrderKind>, Streak>>);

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

    /// Returns the streaks that stop an account or a kind of its orders, without those that are a part of the account's.
    pub fn stops(&self, account: &AccountId) -> Vec<(Option<&OrderKind>, &Streak)> {
        let Some(streaks) = self.0.get(account) else { return Vec::new() };
        let is_part = |streak: &Streak| {
            streaks.get(&None).is_some_and(|all| all.is_stop() && all.first <= streak.first)
        };

        let stops =
            streaks.iter().filter(|(kind, streak)| streak.is_stop() && (kind.is_none() || !is_part(streak)));
        stops.map(|(kind, streak)| (kind.as_ref(), streak)).collect()
    }

    pub(crate) fn count_failure(&mut self, account: AccountId, kind: OrderKind, reason: &str, now: LogTime) {
        let streaks = self.0.entry(account).or_default();
        for kind in [None, Some(kind)] {
            if kind.is_none()
                || streaks.contains_key(&kind)
                || streaks.keys().flatten().count() < FAILING_KINDS_MAX
            {
                let streak =
                    streaks.entry(kind).or_insert_with(|| Streak { first: now, ..Streak::default() });
                *streak = Streak {
                    first: streak.first,
                    last: now,
                    count: streak.count.saturating_add(1),
                    reason: Text::new(reason),
                };
            }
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
    pub(crate) fn is_outdated(&self, now: LogTime) -> bool {
        self.last.plus_ms(FAILURES_KEPT_MS) <= now
    }

    fn is_stop(&self) -> bool {
        self.count >= ORDERS_FAILING_MIN && self.first.plus_ms(ORDERS_FAILING_MS) <= self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fail(failures: &mut Failures, symbol: usize, at_ms: u64) {
        let kind = (format!("S{symbol}").parse().unwrap(), OrderType::Limit);
        failures.count_failure("main".parse().unwrap(), kind, "closed", LogTime::from_ms(at_ms));
    }

    #[test]
    fn stop_needs_time_and_count() {
        for (count, last_ms, stops) in [
            (ORDERS_FAILING_MIN, ORDERS_FAILING_MS, 1),
            (ORDERS_FAILING_MIN - 1, ORDERS_FAILING_MS, 0),
            (ORDERS_FAILING_MIN, ORDERS_FAILING_MS - 1, 0),
        ] {
            let mut failures = Failures::default();
            (1..count).for_each(|_| fail(&mut failures, 0, 0));
            fail(&mut failures, 0, last_ms);
            assert_eq!(failures.stops(&"main".parse().unwrap()).len(), stops, "{count} in {last_ms} ms");
        }
    }

    #[test]
    fn kinds_beyond_limit_count_for_account() {
        let mut failures = Failures::default();
        (0..=FAILING_KINDS_MAX).for_each(|symbol| fail(&mut failures, symbol, 0));

        let streaks = failures.0.values().next().unwrap();
        assert_eq!(streaks.keys().flatten().count(), FAILING_KINDS_MAX);
        assert_eq!(streaks[&None].count, FAILING_KINDS_MAX as u64 + 1);
    }
}
