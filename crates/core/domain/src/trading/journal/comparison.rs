//! Compares the journal with a list of the exchange. Nothing here reads a state or a clock.
//!
//! An event and a list can give one trade times that are up to ten seconds apart, so its entry can lie on the
//! other side of a period's edge. Both sides must therefore reach beyond the [`Period`] that is judged.

use std::collections::BTreeMap;
use std::ops::Range;

use super::entry::{Payment, Trade};
use crate::limits::{SAME_TRADE_MS, TRADE_TIME_SKEW_MS_MAX};
use crate::orders::FillKey;
use crate::trading::futures::income::Income;

const SKEW_MS: i64 = TRADE_TIME_SKEW_MS_MAX;

/// The time that one comparison verifies, without its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// Beginning of the list's verification. Nothing earlier is judged.
    pub begun_ms: i64,
    pub from_ms: i64,
    pub to_ms: i64,
}

/// A trade that the exchange lists, and that the journal does not have exactly once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The exchange's row, unless one of its entries is right. Its holder is not known yet.
    pub missing: Option<Trade>,
    /// Entries to reverse.
    pub wrong: Vec<Trade>,
}

impl Difference {
    /// Returns the number of entries that it takes to correct.
    pub fn entries(&self) -> usize {
        self.wrong.len() + usize::from(self.missing.is_some())
    }
}

/// All that differs in a period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Differences<Correction> {
    pub corrections: Vec<Correction>,
    /// Times of the entries that the exchange does not list. They are never corrected.
    pub unlisted_ms: Vec<i64>,
}

impl Period {
    /// Returns the time of which the exchange's rows are needed, and judged.
    pub fn listed(self) -> Range<i64> {
        self.from_ms.saturating_sub(2 * SKEW_MS)..self.to_ms
    }

    /// Returns the time of which the entries are needed.
    pub fn journaled(self) -> Range<i64> {
        self.from_ms.saturating_sub(3 * SKEW_MS)..self.to_ms.saturating_add(SKEW_MS)
    }

    /// Returns the time in which an entry must have its row among the [listed](Self::listed) ones. That of a
    /// later entry can lie after the period, so the next comparison judges it.
    pub fn proven(self) -> Range<i64> {
        self.from_ms.saturating_sub(SKEW_MS).max(self.begun_ms)..self.to_ms.saturating_sub(SKEW_MS)
    }

    /// Returns the part of the period whose comparison needs entries of this time.
    #[must_use]
    pub fn part_that_needs(self, entries: Range<i64>) -> Self {
        let from_ms = entries.start.saturating_sub(SKEW_MS).clamp(self.from_ms, self.to_ms);
        let to_ms = entries.end.saturating_add(3 * SKEW_MS).clamp(from_ms, self.to_ms);
        Self { from_ms, to_ms, ..self }
    }

    fn judges_row(self, at_ms: i64) -> bool {
        self.listed().contains(&at_ms) && at_ms >= self.begun_ms
    }
}

/// Compares the entries of one symbol with its `listed` trades.
pub fn compare_trades(journaled: &[Trade], listed: &[Trade], period: Period) -> Differences<Difference> {
    let mut standing = standing_trades(journaled);
    let mut differing = Vec::new();
    for row in listed {
        let of_id = standing.entry(&row.change.fill).or_default();
        let mut wrong = Vec::from_iter(of_id.extract_if(.., |entry| entry.is_same_trade(row)));

        // Side and amounts come from the exchange's row. The first entry that has them is the right one.
        let is_right = |entry: &&Trade| !entry.change.is_undone && entry.change.has_same_amounts(&row.change);
        let right = wrong.iter().position(is_right).map(|index| wrong.remove(index));
        if period.judges_row(row.venue_ms) && (right.is_none() || !wrong.is_empty()) {
            differing.push((row, right.is_none(), wrong));
        }
    }

    let mut unlisted_ms = Vec::from_iter(standing.values().flatten().map(|entry| entry.venue_ms));
    let has_forgotten = unlisted_ms.iter().any(|at_ms| period.listed().contains(at_ms));

    let mut corrections = Vec::new();
    for (row, is_missing, mut wrong) in differing {
        // An exchange that has forgotten trades may have been reset, and use their ids again at once.
        let is_other_trade = |entry: &mut &Trade| entry.venue_ms.abs_diff(row.venue_ms) > SAME_TRADE_MS;
        if has_forgotten && is_missing {
            unlisted_ms.extend(wrong.extract_if(.., is_other_trade).map(|entry| entry.venue_ms));
        }

        let wrong = wrong.into_iter().cloned().collect();
        corrections.push(Difference { missing: is_missing.then(|| row.clone()), wrong });
    }

    unlisted_ms.retain(|at_ms| period.proven().contains(at_ms));
    Differences { corrections, unlisted_ms }
}

/// Returns the entries of fills that no reversal has taken back, by their ids. A reversal that has found
/// nothing to take back stands too: it is a wrong entry like any other.
pub fn standing_trades(journaled: &[Trade]) -> BTreeMap<&Option<FillKey>, Vec<&Trade>> {
    let mut standing: BTreeMap<_, Vec<&Trade>> = BTreeMap::new();
    for entry in journaled.iter().filter(|entry| entry.change.fill.is_some()) {
        let of_id = standing.entry(&entry.change.fill).or_default();
        match of_id.iter().rposition(|earlier| earlier.cancels(entry)) {
            Some(index) => _ = of_id.remove(index),
            None => of_id.push(entry),
        }
    }
    standing
}

/// Compares the payments of a futures wallet with its `listed` income. Both legs of a hedge can have one id,
/// so rows are compared by their content, and equal ones are counted.
pub fn compare_payments(journaled: &[Payment], listed: &[Income], period: Period) -> Differences<Payment> {
    struct Count<'a> {
        income: &'a Income,
        booked: i64,
        listed: i64,
    }

    let booked =
        journaled.iter().map(|payment| (&payment.income, if payment.is_reversal { -1 } else { 1 }, 0));
    let rows = booked.chain(listed.iter().map(|income| (income, 0, 1)));

    let mut counts = BTreeMap::new();
    for (income, booked, listed) in rows.filter(|(income, ..)| period.judges_row(income.venue_ms)) {
        let content = (income.venue_ms, income.kind as u8, &income.symbol, &income.asset, income.amount);
        let count = counts.entry(content).or_insert(Count { income, booked: 0, listed: 0 });
        count.booked += booked;
        count.listed += listed;

        // The product never has this bug. Without it the verification would repair what it has doubled.
        if planted::is_active(planted::Bug::FundingCountedTwice) {
            count.booked = count.booked.min(1);
        }
    }

    let mut differences = Differences { corrections: Vec::new(), unlisted_ms: Vec::new() };
    for Count { income, booked, listed } in counts.into_values() {
        if listed == 0 && booked > 0 {
            differences.unlisted_ms.push(income.venue_ms);
        } else {
            let correction = Payment { income: income.clone(), is_reversal: booked > listed };
            differences.corrections.extend(std::iter::repeat_n(correction, booked.abs_diff(listed) as usize));
        }
    }
    differences.unlisted_ms.retain(|at_ms| period.proven().contains(at_ms));
    differences
}
