//! The records of each stop of trading: a period in which an account, or a symbol that it uses, took no
//! orders although the log worked.
//!
//! The time in which the log did not work is in [`uptime`](super::uptime), and a report joins both. `apply`
//! compares the ongoing stops with the obstacles in the state. All times are wall times in milliseconds
//! since 1970.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::digest::Hasher;
use crate::limits::{ACCOUNTS_MAX, REMOVED_ACCOUNT_STOPS_MS, STOPS_MAX, STOPS_PER_ACCOUNT_MAX};
use crate::trading::StopCause;
use crate::trading::failures::OrderKind;
use crate::{AccountId, Symbol};

/// The records of the accounts that have been open at least once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stops(pub BTreeMap<AccountId, AccountStops>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountStops {
    /// The records are complete from this time on.
    pub since_ms: i64,
    /// The start of each stop that has not ended.
    pub ongoing: BTreeMap<StopKey, i64>,
    /// In the order of their ends.
    pub ended: VecDeque<Stop>,
}

/// Scope and cause of a stop.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StopKey {
    /// `None` for the whole account.
    pub symbol: Option<Symbol>,
    pub cause: StopCause,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stop {
    pub key: StopKey,
    pub start_ms: i64,
    pub end_ms: i64,
}

impl Stops {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether [`Self::record`] would change the records of an account.
    pub(crate) fn differ(&self, account: &AccountId, present: &BTreeSet<StopKey>) -> bool {
        match self.0.get(account) {
            Some(records) => !records.ongoing.keys().eq(present),
            // A new account is not down while it waits for its first reconciliation, or for its key. So its
            // records begin only once nothing stops the whole account.
            None => present.iter().all(|key| key.symbol.is_some()),
        }
    }

    /// Begins and ends stops at `at_ms`, so that the ongoing ones of an account are the `present` ones. Each
    /// of these comes with its start, which counts only if the stop is new.
    pub(crate) fn record(&mut self, account: AccountId, present: BTreeMap<StopKey, i64>, at_ms: i64) {
        let new = || AccountStops { since_ms: at_ms, ..AccountStops::default() };
        let records = self.0.entry(account).or_insert_with(new);

        // End the stops that are no longer present. One without a duration leaves no record.
        for (key, start_ms) in std::mem::take(&mut records.ongoing) {
            if present.contains_key(&key) {
                records.ongoing.insert(key, start_ms);
            } else if start_ms < at_ms {
                records.ended.push_back(Stop { key, start_ms, end_ms: at_ms });
            }
        }
        for (key, start_ms) in present {
            records.ongoing.entry(key).or_insert(start_ms);
        }

        self.drop_removed(at_ms);
        self.drop_oldest();
    }

    /// Ends an ongoing stop at a time in the past.
    pub(crate) fn end(&mut self, account: &AccountId, key: &StopKey, end_ms: i64) {
        let Some(records) = self.0.get_mut(account) else { return };
        let Some((key, start_ms)) = records.ongoing.remove_entry(key) else { return };

        // `ended` is sorted by the ends, and later stops may be in it already.
        if start_ms < end_ms {
            let place =
                records.ended.iter().rposition(|stop| stop.end_ms <= end_ms).map_or(0, |earlier| earlier + 1);
            records.ended.insert(place, Stop { key, start_ms, end_ms });
            self.drop_oldest();
        }
    }

    /// Follows a wall clock that was set back by `by_ms` to `to_ms`: moves the records that would lie in its
    /// future.
    pub(crate) fn step_back(&mut self, to_ms: i64, by_ms: u64) {
        let shift = |time_ms: &mut i64| *time_ms = time_ms.saturating_sub_unsigned(by_ms);
        for AccountStops { since_ms, ongoing, ended } in self.0.values_mut() {
            ongoing.values_mut().for_each(shift);
            if *since_ms > to_ms {
                shift(since_ms);
            }
            for stop in ended.iter_mut().filter(|stop| stop.end_ms > to_ms) {
                shift(&mut stop.start_ms);
                shift(&mut stop.end_ms);
            }
        }
    }

    /// Drops the records of accounts that were removed long ago, and of all removed ones if the desk needs
    /// their room.
    fn drop_removed(&mut self, at_ms: i64) {
        let has_room = self.0.len() <= ACCOUNTS_MAX;
        // A removed account has this ongoing stop, which began at its removal.
        let removal = StopKey { symbol: None, cause: StopCause::Removed };
        self.0.retain(|_, records| {
            let removed_ms = records.ongoing.get(&removal);
            removed_ms
                .is_none_or(|removed_ms| has_room && at_ms.abs_diff(*removed_ms) <= REMOVED_ACCOUNT_STOPS_MS)
        });
    }

    /// Drops the oldest stops beyond each account's equal share of the room, so that one with many stops does
    /// not shorten the records of the others.
    fn drop_oldest(&mut self) {
        let share = STOPS_PER_ACCOUNT_MAX.min(STOPS_MAX / self.0.len().max(1));
        for records in self.0.values_mut() {
            let surplus = records.ended.len().saturating_sub(share);
            for dropped in records.ended.drain(..surplus) {
                records.since_ms = records.since_ms.max(dropped.end_ms);
            }
        }
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        for (account, AccountStops { since_ms, ongoing, ended }) in &self.0 {
            hasher.bytes(b"stops").bytes(account.as_str().as_bytes()).i64(*since_ms);
            hasher.u64(ongoing.len() as u64).u64(ended.len() as u64);
            for (key, start_ms) in ongoing {
                key.feed(hasher.i64(*start_ms));
            }
            for Stop { key, start_ms, end_ms } in ended {
                key.feed(hasher.i64(*start_ms).i64(*end_ms));
            }
        }
    }
}

impl StopKey {
    /// Returns the stop of an account whose orders fail: all of them, or those of one kind.
    pub(crate) fn of_failures(kind: Option<&OrderKind>) -> Self {
        Self { symbol: kind.map(|(symbol, _)| symbol.clone()), cause: StopCause::OrdersFailing }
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

    fn key(cause: StopCause) -> StopKey {
        StopKey { symbol: None, cause }
    }

    /// Records stops of 1 ms that begin at 0, 10, 20 and so on.
    fn stop_often(stops: &mut Stops, account: &AccountId, count: usize) {
        for start_ms in (0..).step_by(10).take(count) {
            stops.record(account.clone(), [(key(StopCause::Key), start_ms)].into(), start_ms);
            stops.record(account.clone(), BTreeMap::new(), start_ms + 1);
        }
    }

    /// An account without records gets none while it waits for its first reconciliation.
    #[test]
    fn records_begin_when_account_first_opens() {
        let stops = Stops::default();
        assert!(!stops.differ(&account(0), &[key(StopCause::TakeOver)].into()));
        assert!(!stops.differ(&account(0), &[key(StopCause::HandOver)].into()));
        assert!(stops.differ(&account(0), &BTreeSet::new()));
    }

    /// With one stop too many the first is dropped, and the records begin at its end, at 1 ms.
    #[test]
    fn dropped_stop_moves_start_of_records() {
        for (count, since_ms) in [(STOPS_PER_ACCOUNT_MAX, 0), (STOPS_PER_ACCOUNT_MAX + 1, 1)] {
            let mut stops = Stops::default();
            stop_often(&mut stops, &account(0), count);
            let records = &stops.0[&account(0)];
            assert_eq!((records.ended.len(), records.since_ms), (STOPS_PER_ACCOUNT_MAX, since_ms));
        }
    }

    #[test]
    fn accounts_share_the_room() {
        let mut stops = Stops::default();
        (0..32).for_each(|number| stop_often(&mut stops, &account(number), STOPS_MAX / 32 + 1));
        assert_eq!(stops.0.values().map(|records| records.ended.len()).sum::<usize>(), STOPS_MAX);
    }

    /// The records of a removed account stay for their full time, unless the other accounts need the room.
    #[test]
    fn removed_account_is_dropped_late() {
        let kept_ms = REMOVED_ACCOUNT_STOPS_MS.cast_signed();
        for (others, at_ms, is_kept) in
            [(ACCOUNTS_MAX - 1, kept_ms, true), (ACCOUNTS_MAX, 0, false), (1, kept_ms + 1, false)]
        {
            let mut stops = Stops::default();
            stops.record(account(0), [(key(StopCause::Removed), 0)].into(), 0);
            (1..=others).for_each(|number| stops.record(account(number), BTreeMap::new(), at_ms));
            assert_eq!(stops.0.contains_key(&account(0)), is_kept, "{others} others at {at_ms}");
        }
    }

    #[test]
    fn step_back_keeps_durations() {
        let mut stops = Stops::default();
        stop_often(&mut stops, &account(0), 2);
        stops.record(account(0), [(key(StopCause::Banned), 20)].into(), 20);

        // The clock goes back by 20 ms to 5. The stop from 0 to 1 stays, and the two later ones move.
        stops.step_back(5, 20);
        let AccountStops { ongoing, ended, .. } = &stops.0[&account(0)];
        assert_eq!(
            Vec::from_iter(ended.iter().map(|stop| (stop.start_ms, stop.end_ms))),
            [(0, 1), (-10, -9)]
        );
        assert_eq!(Vec::from_iter(ongoing.values()), [&0]);
    }
}
