//! [`Acceptances`]: the accepted findings that real rows have not replaced yet.
//!
//! Such a finding stands for every row up to some time that the journal lacked then. When one of those rows
//! arrives it replaces suspense, and leaves the sum as it is.
//!
//! That time is not exact, so a row at its edge can cause a second finding of the opposite amount. Findings
//! that cancel each other have explained nothing, and each is taken back at its own time and price.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::Decimal;
use crate::limits::SUSPENSE_RECORDS_MAX;
use crate::trading::total::Total;

/// The findings, by their balance or position and the time up to which they cover it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acceptances<Subject>(pub BTreeMap<(Subject, i64), Accepted>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// Time of its suspense rows.
    pub at_ms: i64,
    /// Price at which a position was booked; zero for a balance.
    pub price: Decimal,
    /// The part of it that is still suspense.
    pub open: Total,
}

impl<Subject> Default for Acceptances<Subject> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<Subject: Clone + Ord> Acceptances<Subject> {
    /// Returns whether a finding stands for a missing row of this time.
    pub fn covers(&self, subject: &Subject, at_ms: i64) -> bool {
        self.0.range(from(subject, at_ms)).next().is_some()
    }

    /// Returns the suspense that the findings of a subject have left.
    pub fn open(&self, subject: &Subject) -> Total {
        self.0.range(from(subject, i64::MIN)).map(|(_, accepted)| accepted.open).sum()
    }

    /// Adds a finding. Returns the suspense to take back, if it cancels the earlier ones.
    pub(crate) fn add(&mut self, subject: &Subject, covers_ms: i64, accepted: Accepted) -> Vec<Accepted> {
        let last_ms = self.0.range(from(subject, covers_ms)).next_back().map(|((_, last_ms), _)| *last_ms);
        self.0.insert((subject.clone(), last_ms.map_or(covers_ms, |ms| ms.saturating_add(1))), accepted);

        // Beyond the limit the oldest one stays suspense for good.
        if self.0.len() > SUSPENSE_RECORDS_MAX
            && let Some(oldest) = self.0.keys().min_by_key(|(_, covers_ms)| *covers_ms).cloned()
        {
            self.0.remove(&oldest);
        }
        self.close_if_settled(subject)
    }

    /// Takes the `amount` of a row out of the first finding that covers its time. Returns the suspense to
    /// take back.
    pub(crate) fn replace(&mut self, subject: &Subject, at_ms: i64, amount: Total) -> Vec<Accepted> {
        let Some((_, accepted)) = self.0.range_mut(from(subject, at_ms)).next() else { return Vec::new() };
        accepted.open = accepted.open.minus(amount);

        let replaced = Accepted { open: amount, ..*accepted };
        [vec![replaced], self.close_if_settled(subject)].concat()
    }

    /// Removes and returns all that covers a time.
    pub(crate) fn take_covering(&mut self, subject: &Subject, at_ms: i64) -> Vec<Accepted> {
        self.0.extract_if(from(subject, at_ms), |_, _| true).map(|(_, accepted)| accepted).collect()
    }

    fn close_if_settled(&mut self, subject: &Subject) -> Vec<Accepted> {
        if !self.open(subject).is_zero() {
            return Vec::new();
        }

        let mut closed = self.take_covering(subject, i64::MIN);
        closed.retain(|accepted| !accepted.open.is_zero());
        closed
    }
}

/// Returns the keys of the findings that cover a subject up to this time or a later one.
fn from<Subject: Clone>(subject: &Subject, at_ms: i64) -> RangeInclusive<(Subject, i64)> {
    (subject.clone(), at_ms)..=(subject.clone(), i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepted(at_ms: i64, open: &str) -> Accepted {
        Accepted { at_ms, price: Decimal::ZERO, open: open.parse().unwrap() }
    }

    #[test]
    fn row_replaces_the_first_covering_finding() {
        let mut findings = Acceptances::default();
        findings.add(&"USDT", 100, accepted(10, "5"));
        findings.add(&"USDT", 200, accepted(150, "7"));

        assert_eq!(findings.replace(&"USDT", 201, "1".parse().unwrap()), []);
        assert_eq!(findings.replace(&"USDT", 100, "5".parse().unwrap()), [accepted(10, "5")]);
        assert_eq!(findings.replace(&"USDT", 101, "7".parse().unwrap()), [accepted(150, "7")]);
        assert!(!findings.covers(&"USDT", 0));
    }

    #[test]
    fn opposite_findings_are_both_taken_back() {
        let mut findings = Acceptances::default();
        assert_eq!(findings.add(&"USDT", 100, accepted(10, "5")), []);
        assert_eq!(findings.add(&"USDT", 100, accepted(90, "-5")), [accepted(10, "5"), accepted(90, "-5")]);
    }

    #[test]
    fn oldest_finding_makes_room() {
        let mut findings = Acceptances::default();
        for subject in 0..SUSPENSE_RECORDS_MAX {
            findings.add(&subject, subject as i64, accepted(0, "1"));
        }
        assert!(findings.covers(&0, 0));

        findings.add(&SUSPENSE_RECORDS_MAX, i64::MAX, accepted(0, "1"));
        assert!(!findings.covers(&0, 0) && findings.covers(&1, 0));
    }
}
