//! Proves that an order was never placed, by two "not found" answers after a safe delay.
//!
//! Binance checks the window of an order before it hands the order to its engine. It then waits up to 10 s
//! for the engine, and it answers queries from replicas that lag behind. So "not found" proves nothing until
//! all these delays have passed:
//!
//! ```text
//! timestamp ──window 2 s──▶ deadline ──engine 10 s──▶ ──read lag 10 s──▶ settled: "not found" ──2 s──▶ "not found" ▶ absent
//! ```
//!
//! With a receive window of 2 s the proof takes 24 s. [`judge`] decides on each "not found". The caller must
//! then also check the open orders, recent orders and trades. Without a proof the order stays unknown: it is
//! never assumed to be absent.

use std::time::Duration;

use planted::Bug;

use crate::queries::{AbsenceProof, OrderQuery, Resolution};

/// Time that Binance waits for its engine. An order can appear this long after its window.
pub(super) const ENGINE_DELAY_MS: i64 = 10_000;

/// Maximum lag of queries behind the engine.
pub(super) const READ_LAG_MS: i64 = 10_000;

/// Minimum time between the two "not found" answers.
const SECOND_QUERY_DELAY_MS: i64 = 2_000;

/// Interval of queries before the order is settled. The order can appear at any time until then.
const QUERY_INTERVAL_MS: i64 = 2_000;

/// The conclusion from a "not found" answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    /// Query again after `ask_after_ms`. `not_found_ms` is the time of the first "not found" that counts, if
    /// there was one.
    Unproven { ask_after_ms: i64, not_found_ms: Option<i64> },
    /// Holds only if the open orders, recent orders and trades do not have the order either.
    Proven(AbsenceProof),
}

/// Judges a "not found" answer. `asked_ms` is the exchange's time when the query was sent.
pub(super) fn judge(query: &OrderQuery, asked_ms: i64) -> Absence {
    // An order without a deadline has certainly reached the exchange, so "not found" only shows a lagging
    // replica or a reset.
    let Some(deadline_ms) = query.deadline_ms else {
        return Absence::Unproven { ask_after_ms: QUERY_INTERVAL_MS, not_found_ms: None };
    };

    let settled_ms = deadline_ms.saturating_add(ENGINE_DELAY_MS + READ_LAG_MS);
    if planted::is_active(Bug::NotFoundIsAbsent) {
        return Absence::Proven(AbsenceProof { settled_ms, not_found_ms: [asked_ms; 2] });
    }

    // The order can still appear, so this answer does not count. The next query comes just after that time at
    // the latest.
    if asked_ms <= settled_ms {
        let left_ms = settled_ms.saturating_sub(asked_ms) + 1;
        return Absence::Unproven { ask_after_ms: left_ms.min(QUERY_INTERVAL_MS), not_found_ms: None };
    }

    // The proof takes two answers that count, far enough apart.
    match query.not_found_ms {
        Some(first_ms) if asked_ms - first_ms >= SECOND_QUERY_DELAY_MS => {
            Absence::Proven(AbsenceProof { settled_ms, not_found_ms: [first_ms, asked_ms] })
        }
        Some(first_ms) => {
            let ask_after_ms = first_ms + SECOND_QUERY_DELAY_MS - asked_ms;
            Absence::Unproven { ask_after_ms, not_found_ms: Some(first_ms) }
        }
        None => Absence::Unproven { ask_after_ms: SECOND_QUERY_DELAY_MS, not_found_ms: Some(asked_ms) },
    }
}

/// Returns the earliest time at which the second "not found" of a proof could have been asked for.
pub(super) fn second_query_ms(proof: AbsenceProof) -> i64 {
    proof.settled_ms.saturating_add(SECOND_QUERY_DELAY_MS)
}

/// Returns the resolution while nothing is proven.
pub(super) fn not_yet(ask_after_ms: i64, not_found_ms: Option<i64>) -> Resolution {
    let ask_after = Duration::from_millis(ask_after_ms.max(0).cast_unsigned());
    Resolution::NotYet { ask_after, not_found_ms }
}

#[cfg(test)]
mod tests {
    use domain::Decimal;

    use super::*;
    use crate::exchange::OrderRef;

    /// Answers "not found" from `now_ms` on, at the intervals that [`judge`] returns. Returns the time at
    /// which the proof is complete; `None` if 100 answers prove nothing.
    fn proven_at(deadline_ms: Option<i64>, mut now_ms: i64) -> Option<i64> {
        let order = OrderRef {
            symbol: "BTCUSDT".parse().unwrap(),
            client_order_id: None,
            venue_order_id: None,
            venue_stop_id: None,
            is_stop: false,
        };
        let mut query =
            OrderQuery { order, deadline_ms, seen_ms: None, known_fills: Decimal::ZERO, not_found_ms: None };
        for _ in 0..100 {
            match judge(&query, now_ms) {
                Absence::Proven(proof) => {
                    assert!(proof.not_found_ms[0] > proof.settled_ms);
                    return Some(now_ms);
                }
                Absence::Unproven { ask_after_ms, not_found_ms } => {
                    query.not_found_ms = not_found_ms;
                    now_ms += ask_after_ms;
                }
            }
        }
        None
    }

    /// The window of 2 s, 10 s for the engine, 10 s of read lag, and 2 s between the two answers that count.
    #[test]
    fn absence_is_proven_after_24_seconds() {
        assert_eq!(proven_at(Some(2_000), 0), Some(24_001));
    }

    #[test]
    fn old_order_still_needs_two_queries() {
        assert_eq!(proven_at(Some(2_000), 1_000_000), Some(1_002_000));
    }

    #[test]
    fn order_once_shown_is_never_absent() {
        assert_eq!(proven_at(None, 0), None);
    }
}
