//! [`Amounts`]: sums by name, and their differences.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

/// Number of differences that a violation shows.
const SHOWN_MAX: usize = 4;

/// Sums by name, without those that are zero.
#[derive(Clone, Debug, Default)]
pub(super) struct Amounts(BTreeMap<String, Decimal>);

impl Amounts {
    pub(super) fn add(&mut self, name: &str, amount: Decimal) {
        let sum = self.0.remove(name).unwrap_or_default() + amount;
        self.0.extend((!sum.is_zero()).then(|| (name.to_owned(), sum)));
    }

    pub(super) fn of(&self, name: &str) -> Decimal {
        self.0.get(name).copied().unwrap_or_default()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Describes where these amounts of the books differ from the ledger's by more than `tolerance`; `None`
    /// if nowhere.
    pub(super) fn differences(&self, ledger: &Self, tolerance: Decimal) -> Option<String> {
        let names = BTreeSet::from_iter(self.names().chain(ledger.names()));
        let differing = names.into_iter().filter(|name| (self.of(name) - ledger.of(name)).abs() > tolerance);

        let describe =
            |name| format!("{name}: {} in the books, {} in the ledger", self.of(name), ledger.of(name));
        let shown = Vec::from_iter(differing.take(SHOWN_MAX).map(describe));
        (!shown.is_empty()).then(|| shown.join("; "))
    }
}

impl<Name: AsRef<str>> FromIterator<(Name, Decimal)> for Amounts {
    fn from_iter<I: IntoIterator<Item = (Name, Decimal)>>(parts: I) -> Self {
        let mut amounts = Self::default();
        parts.into_iter().for_each(|(name, amount)| amounts.add(name.as_ref(), amount));
        amounts
    }
}

pub(crate) fn number(text: &str) -> Decimal {
    text.parse().unwrap_or_else(|error| panic!("{text:?} is no number: {error}"))
}
