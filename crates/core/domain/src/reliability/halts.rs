//! The records of each halt of trading.
//!
//! The time in which the log did not work is in [`uptime`](super::uptime), and a report joins both. `apply`
//! compares the ongoing halts with the obstacles in the state. All times are wall times in milliseconds
//! since 1970.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::spans::Span;
use crate::digest::Hasher;
use crate::limits::{ACCOUNTS_MAX, HALTS_MAX, HALTS_PER_ACCOUNT_MAX, REMOVED_ACCOUNT_HALTS_MS};
use crate::trading::HaltCause;
use crate::trading::failures::OrderKind;
use crate::{AccountId, Symbol};

/// The records of the accounts that have been open at least once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Halts(pub BTreeMap<AccountId, AccountHalts>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountHalts {
    /// The single records are complete from this time on.
    pub since_ms: i64,
    /// The start of each halt that has not ended.
    pub ongoing: BTreeMap<HaltKey, i64>,
    /// In the order of their ends.
    pub ended: VecDeque<Halt>,
}

/// Scope and cause of a halt.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HaltKey {
    /// `None` for the whole account.
    pub symbol: Option<Symbol>,
    pub cause: HaltCause,
}

/// A *halt* of trading is a period in which an account, or a symbol that it uses, takes no orders although
/// the log works. A *stop* is always an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Halt {
    pub key: HaltKey,
    pub start_ms: i64,
    pub end_ms: i64,
}

impl Halts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether [`Self::record`] would change the records of an account.
    pub(crate) fn differ(&self, account: &AccountId, present: &BTreeSet<HaltKey>) -> bool {
        match self.0.get(account) {
            Some(records) => !records.ongoing.keys().eq(present),
            // A new account is not down while it waits for its first reconciliation, or for its key. So its
            // records begin only once nothing halts the whole account.
            None => present.iter().all(|key| key.symbol.is_some()),
        }
    }

    /// Begins and ends halts at `at_ms`, so that the ongoing ones of an account are the `present` ones. Each
    /// of these comes with its start, which counts only if the halt is new.
    pub(crate) fn record(&mut self, account: AccountId, present: BTreeMap<HaltKey, i64>, at_ms: i64) {
        let new = || AccountHalts { since_ms: at_ms, ..AccountHalts::default() };
        let records = self.0.entry(account).or_insert_with(new);

        // End the halts that are no longer present. One without a duration leaves no record.
        for (key, start_ms) in std::mem::take(&mut records.ongoing) {
            if present.contains_key(&key) {
                records.ongoing.insert(key, start_ms);
            } else if start_ms < at_ms {
                records.ended.push_back(Halt { key, start_ms, end_ms: at_ms });
            }
        }
        for (key, start_ms) in present {
            records.ongoing.entry(key).or_insert(start_ms);
        }
    }

    /// Ends an ongoing halt at a time in the past.
    pub(crate) fn end(&mut self, account: &AccountId, key: &HaltKey, end_ms: i64) {
        let Some(records) = self.0.get_mut(account) else { return };
        let Some((key, start_ms)) = records.ongoing.remove_entry(key) else { return };

        // `ended` is sorted by the ends, and later halts may be in it already.
        if start_ms < end_ms {
            let place =
                records.ended.iter().rposition(|halt| halt.end_ms <= end_ms).map_or(0, |earlier| earlier + 1);
            records.ended.insert(place, Halt { key, start_ms, end_ms });
        }
    }

    /// Follows a wall clock that was set back by `by_ms` to `to_ms`: moves the records that would lie in its
    /// future.
    pub(crate) fn step_back(&mut self, to_ms: i64, by_ms: u64) {
        let shift = |time_ms: &mut i64| *time_ms = time_ms.saturating_sub_unsigned(by_ms);
        for AccountHalts { since_ms, ongoing, ended } in self.0.values_mut() {
            ongoing.values_mut().for_each(shift);
            if *since_ms > to_ms {
                shift(since_ms);
            }
            for halt in ended.iter_mut().filter(|halt| halt.end_ms > to_ms) {
                shift(&mut halt.start_ms);
                shift(&mut halt.end_ms);
            }
        }
    }

    /// Returns the accounts that were removed long ago, or all removed ones if the desk needs their room.
    pub(super) fn long_removed(&self, at_ms: i64) -> Vec<AccountId> {
        let has_room = self.0.len() <= ACCOUNTS_MAX;
        // A removed account has this ongoing halt, which began at its removal.
        let removal = HaltKey { symbol: None, cause: HaltCause::Removed };
        let is_due = |records: &AccountHalts| {
            let removed_ms = records.ongoing.get(&removal);
            removed_ms
                .is_some_and(|removed_ms| !has_room || at_ms.abs_diff(*removed_ms) > REMOVED_ACCOUNT_HALTS_MS)
        };
        self.0.iter().filter(|(_, records)| is_due(records)).map(|(account, _)| account.clone()).collect()
    }

    /// Returns the number of past halts that each account keeps. The shares are equal, so that an account
    /// with many halts does not shorten the records of the others.
    pub(crate) fn share(&self) -> usize {
        HALTS_PER_ACCOUNT_MAX.min(HALTS_MAX / self.0.len().max(1))
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        for (account, AccountHalts { since_ms, ongoing, ended }) in &self.0 {
            hasher.bytes(b"stops").bytes(account.as_str().as_bytes()).i64(*since_ms);
            hasher.u64(ongoing.len() as u64).u64(ended.len() as u64);
            for (key, start_ms) in ongoing {
                key.feed(hasher.i64(*start_ms));
            }
            for Halt { key, start_ms, end_ms } in ended {
                key.feed(hasher.i64(*start_ms).i64(*end_ms));
            }
        }
    }
}

impl AccountHalts {
    /// Returns the halts in the order of their ends. The ongoing ones last until `now_ms`.
    pub(super) fn all(&self, now_ms: i64) -> impl Iterator<Item = (&HaltKey, Span)> {
        let ended = self.ended.iter().map(|halt| (&halt.key, halt.span()));
        ended.chain(self.ongoing.iter().map(move |(key, start_ms)| (key, *start_ms..now_ms)))
    }
}

impl Halt {
    pub fn span(&self) -> Span {
        self.start_ms..self.end_ms
    }
}

impl HaltKey {
    /// Returns the halt of an account whose orders fail: all of them, or those of one kind.
    pub(crate) fn of_failures(kind: Option<&OrderKind>) -> Self {
        Self { symbol: kind.map(|(symbol, _)| symbol.clone()), cause: HaltCause::OrdersFailing }
    }

    fn feed(&self, hasher: &mut Hasher) {
        hasher.bytes(self.symbol.as_ref().map_or("", Symbol::as_str).as_bytes());
        hasher.bytes(self.cause.as_str().as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(number: usize) -> AccountId {
        format!("account{number}").parse().unwrap()
    }

    fn key(cause: HaltCause) -> HaltKey {
        HaltKey { symbol: None, cause }
    }

    /// Records halts of 1 ms that begin at 0, 10, 20 and so on.
    fn halt_often(halts: &mut Halts, account: &AccountId, count: usize) {
        for start_ms in (0..).step_by(10).take(count) {
            halts.record(account.clone(), [(key(HaltCause::Key), start_ms)].into(), start_ms);
            halts.record(account.clone(), BTreeMap::new(), start_ms + 1);
        }
    }

    /// An account without records gets none while it waits for its first reconciliation.
    #[test]
    fn records_begin_when_account_first_opens() {
        let halts = Halts::default();
        assert!(!halts.differ(&account(0), &[key(HaltCause::TakeOver)].into()));
        assert!(!halts.differ(&account(0), &[key(HaltCause::HandOver)].into()));
        assert!(halts.differ(&account(0), &BTreeSet::new()));
    }

    #[test]
    fn step_back_keeps_durations() {
        let mut halts = Halts::default();
        halt_often(&mut halts, &account(0), 2);
        halts.record(account(0), [(key(HaltCause::Banned), 20)].into(), 20);

        // The clock goes back by 20 ms to 5. The halt from 0 to 1 stays, and the two later ones move.
        halts.step_back(5, 20);
        let AccountHalts { ongoing, ended, .. } = &halts.0[&account(0)];
        assert_eq!(
            Vec::from_iter(ended.iter().map(|halt| (halt.start_ms, halt.end_ms))),
            [(0, 1), (-10, -9)]
        );
        assert_eq!(Vec::from_iter(ongoing.values()), [&0]);
    }
}
