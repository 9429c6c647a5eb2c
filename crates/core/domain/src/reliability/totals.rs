//! Totals for each day in UTC, which outlive the single records of outages, halts and gaps.
//!
//! A [`Series`] ends where the single records of its leases, account or strategy begin, so no millisecond
//! counts twice. A full series merges two neighbours: it loses precision, and never a sum. All times are wall
//! times in milliseconds since 1970.

use std::collections::BTreeMap;

use super::spans::{DAY_MS, Span, length_ms};
use crate::digest::Hasher;
use crate::limits::{DAY_TOTALS_MAX, DAY_TOTALS_PER_SERIES_MAX, TOTALS_DAYS};
use crate::{AccountId, StrategyId};

/// The totals of all dropped records. Empty until a record is dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub leases: Option<Series>,
    pub accounts: BTreeMap<AccountId, Series>,
    pub strategies: BTreeMap<StrategyId, Series>,
    pub lost: LostRecords,
}

/// For each kind of record, the time until which some are missing without a total. The time before the
/// cluster, an account or a strategy existed lacks no records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LostRecords {
    pub outages_until_ms: Option<i64>,
    pub halts_until_ms: Option<i64>,
    pub gaps_until_ms: Option<i64>,
}

/// The totals of leases, of one account or of one strategy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Series {
    /// The time that the totals cover.
    pub time: Span,
    /// The oldest first. A day without a record has none.
    pub totals: Vec<DayTotal>,
}

/// The sums of the dropped records of one day, or of several after a merge. Overlapping records count once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DayTotal {
    /// Start of the first record, and end of the last.
    pub start_ms: i64,
    pub end_ms: i64,
    /// Number of the records that have ended.
    pub count: u64,
    /// Time with an unplanned record, and the part of it that the exchange caused.
    pub unplanned_ms: u64,
    pub exchange_ms: u64,
    /// Time with planned records only.
    pub planned_ms: u64,
    /// Time that counts as neither up nor down, and the part of it before a restore.
    pub unknown_ms: u64,
    pub restore_ms: u64,
    /// The part of `unplanned_ms` that ended with `tenure recover`.
    pub majority_lost_ms: u64,
    /// Number of unplanned outages or gaps, and of those that have missed their objective.
    pub failures: u64,
    pub late_failures: u64,
    /// Length of the longest of them, and the longest time that the objective judges.
    pub longest_ms: u64,
    pub slowest_ms: u64,
}

impl Totals {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Follows a wall clock that was set back by `by_ms` to `to_ms`: moves the totals that would lie in its
    /// future.
    pub(crate) fn step_back(&mut self, to_ms: i64, by_ms: u64) {
        let shift = |time_ms: &mut i64| *time_ms = time_ms.saturating_sub_unsigned(by_ms);
        let LostRecords { outages_until_ms, halts_until_ms, gaps_until_ms } = &mut self.lost;
        let losses = [outages_until_ms, halts_until_ms, gaps_until_ms].into_iter().flatten();
        losses.filter(|until_ms| **until_ms > to_ms).for_each(shift);

        let all = self.leases.iter_mut().chain(self.accounts.values_mut());
        for series in all.chain(self.strategies.values_mut()).filter(|series| series.time.end > to_ms) {
            shift(&mut series.time.end);
            if series.time.start > to_ms {
                shift(&mut series.time.start);
            }

            for total in series.totals.iter_mut().filter(|total| total.end_ms > to_ms) {
                shift(&mut total.start_ms);
                shift(&mut total.end_ms);
                series.time.start = series.time.start.min(total.start_ms);

                // The step undoes time that the clock had skipped. Moved back, it would hide real days.
                total.unknown_ms = total.unknown_ms.saturating_sub(by_ms).max(total.restore_ms);
            }
        }
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { leases, accounts, strategies, lost } = self;
        if let Some(series) = leases {
            series.feed(hasher.bytes(b"lease totals"));
        }
        for (account, series) in accounts {
            series.feed(hasher.bytes(b"account totals").bytes(account.as_str().as_bytes()));
        }
        for (strategy, series) in strategies {
            series.feed(hasher.bytes(b"strategy totals").bytes(strategy.as_str().as_bytes()));
        }

        if *lost != LostRecords::default() {
            hasher.bytes(b"lost records");
            for until_ms in [lost.outages_until_ms, lost.halts_until_ms, lost.gaps_until_ms] {
                hasher.option(until_ms.map(i64::cast_unsigned));
            }
        }
    }
}

/// Holds the series of all accounts, or of all strategies, to their limits. Beyond `series_max` it drops
/// those that ended first among the removed ones, and returns the end of the last that it has dropped.
pub(super) fn limit<Name: Ord + Clone>(
    all: &mut BTreeMap<Name, Series>,
    series_max: usize,
    is_removed: impl Fn(&Name) -> bool,
) -> Option<i64> {
    let mut lost_until_ms = None;
    while all.len() > series_max {
        let removed = all.iter().filter(|(name, _)| is_removed(name));
        let Some((end_ms, name)) = removed.map(|(name, series)| (series.time.end, name.clone())).min() else {
            break;
        };
        all.remove(&name);
        lost_until_ms = Some(end_ms);
    }

    let share = DAY_TOTALS_PER_SERIES_MAX.min(DAY_TOTALS_MAX / all.len().max(1));
    for series in all.values_mut() {
        series.merge_beyond(share);
    }
    lost_until_ms
}

impl Series {
    pub(super) fn begin(at_ms: i64) -> Self {
        Self { time: at_ms..at_ms, totals: Vec::new() }
    }

    /// Extends the series over `time`. `sum` returns the total of a part of it that lies within one day.
    pub(super) fn extend(&mut self, time: &Span, sum: impl Fn(&Span) -> Option<DayTotal>) {
        // A wrong clock can skip any number of days, so those beyond the limit are one part.
        let daily_from_ms = time.end.saturating_sub(TOTALS_DAYS * DAY_MS);

        let mut start_ms = time.start;
        while start_ms < time.end {
            let midnight_ms = start_ms.saturating_add(DAY_MS - start_ms.rem_euclid(DAY_MS));
            let end_ms = midnight_ms.max(daily_from_ms).min(time.end);
            if let Some(total) = sum(&(start_ms..end_ms)) {
                self.add(total);
            }
            start_ms = end_ms;
        }
        self.time.end = self.time.end.max(time.end);
    }

    /// Adds a total to that of the day in which it ends.
    pub(super) fn add(&mut self, total: DayTotal) {
        let earlier = self.totals.iter().rposition(|other| other.day() < total.day());
        let place = earlier.map_or(0, |earlier| earlier + 1);
        match self.totals.get_mut(place) {
            // A merged total also covers days before its last one.
            Some(other) if other.day() == total.day() || other.start_ms < total.end_ms => other.absorb(total),
            _ => self.totals.insert(place, total),
        }
    }

    /// Merges neighbours until at most `count` totals are left: first those that are older than
    /// [`TOTALS_DAYS`], then those that cover the least time together.
    pub(super) fn merge_beyond(&mut self, count: usize) {
        let old_until_ms = self.time.end.saturating_sub(TOTALS_DAYS * DAY_MS);
        let cost = |pair: &[DayTotal]| {
            let both = pair[0].start_ms..pair[1].end_ms;
            if both.end <= old_until_ms { 0 } else { length_ms(&both) }
        };

        while self.totals.len() > count {
            let Some((_, first)) = self.totals.windows(2).map(cost).zip(0_usize..).min() else { return };
            let second = self.totals.remove(first + 1);
            self.totals[first].absorb(second);
        }
    }

    fn feed(&self, hasher: &mut Hasher) {
        hasher.i64(self.time.start).i64(self.time.end).u64(self.totals.len() as u64);
        for mut total in self.totals.iter().copied() {
            hasher.i64(total.start_ms).i64(total.end_ms).u64(total.longest_ms).u64(total.slowest_ms);
            for sum in total.sums_mut() {
                hasher.u64(*sum);
            }
        }
    }
}

impl DayTotal {
    pub fn span(&self) -> Span {
        self.start_ms..self.end_ms
    }

    /// Returns a total that counts a record in the last millisecond of its time, and has none of that time.
    pub(super) fn of_record(end_ms: i64) -> Self {
        Self { start_ms: end_ms.saturating_sub(1), end_ms, count: 1, ..Self::default() }
    }

    /// Returns a total that counts an unplanned outage or gap. It spans all of `time`, so that a report on a
    /// part of the failure meets it.
    pub(super) fn of_failure(time: &Span, judged_ms: u64, judged_ms_max: u64) -> Self {
        let record = Self::of_record(time.end);
        Self {
            start_ms: time.start.min(record.start_ms),
            failures: 1,
            late_failures: (judged_ms > judged_ms_max).into(),
            longest_ms: length_ms(time),
            slowest_ms: judged_ms,
            ..record
        }
    }

    /// Returns the number of the day in which it ends, from 1970.
    pub(super) fn day(&self) -> i64 {
        self.end_ms.saturating_sub(1).div_euclid(DAY_MS)
    }

    fn absorb(&mut self, mut other: Self) {
        self.start_ms = self.start_ms.min(other.start_ms);
        self.end_ms = self.end_ms.max(other.end_ms);
        self.longest_ms = self.longest_ms.max(other.longest_ms);
        self.slowest_ms = self.slowest_ms.max(other.slowest_ms);
        for (sum, more) in self.sums_mut().into_iter().zip(other.sums_mut()) {
            *sum = sum.saturating_add(*more);
        }
    }

    /// Returns the fields that add up. Digests contain them in this order.
    fn sums_mut(&mut self) -> [&mut u64; 9] {
        let Self {
            count,
            unplanned_ms,
            exchange_ms,
            planned_ms,
            unknown_ms,
            restore_ms,
            majority_lost_ms,
            failures,
            late_failures,
            start_ms: _,
            end_ms: _,
            longest_ms: _,
            slowest_ms: _,
        } = self;
        [
            count,
            unplanned_ms,
            exchange_ms,
            planned_ms,
            unknown_ms,
            restore_ms,
            majority_lost_ms,
            failures,
            late_failures,
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a series of whole days, each with 1 ms of downtime at its start.
    fn daily(days: i64) -> Series {
        let mut series = Series::begin(0);
        for day in 0..days {
            series.extend(&(day * DAY_MS..(day + 1) * DAY_MS), |part| {
                Some(DayTotal { unplanned_ms: 1, ..DayTotal::of_record(part.start + 1) })
            });
        }
        series
    }

    fn downtime_ms(series: &Series) -> u64 {
        series.totals.iter().map(|total| total.unplanned_ms).sum()
    }

    #[test]
    fn only_old_days_are_merged() {
        let mut series = daily(2 * TOTALS_DAYS);
        series.merge_beyond(DAY_TOTALS_PER_SERIES_MAX);
        assert_eq!((series.totals.len(), downtime_ms(&series)), (DAY_TOTALS_PER_SERIES_MAX, 800));
        assert!(series.totals[1..].iter().all(|total| total.count == 1));
        assert_eq!(series.totals[1].day(), TOTALS_DAYS - 1);
    }

    #[test]
    fn many_series_share_the_room() {
        let mut all = BTreeMap::from_iter((0..32).map(|name| (name, daily(300))));
        assert_eq!(limit(&mut all, 32, |_| true), None);
        assert_eq!(all.values().map(|series| series.totals.len()).sum::<usize>(), DAY_TOTALS_MAX);
        assert!(all.values().all(|series| downtime_ms(series) == 300));
    }

    /// The series 1 ended first, but is still in the desk.
    #[test]
    fn dropped_series_is_reported_as_lost() {
        let mut all = BTreeMap::from_iter((1..=3).map(|days| (days, daily(days))));
        assert_eq!(limit(&mut all, 2, |name| *name != 1), Some(2 * DAY_MS));
        assert_eq!(Vec::from_iter(all.into_keys()), [1, 3]);
    }

    #[test]
    fn endless_span_has_few_parts() {
        let mut series = Series::begin(i64::MIN);
        series.extend(&(i64::MIN..i64::MAX), |part| Some(DayTotal::of_record(part.end)));
        assert!(series.totals.len() <= DAY_TOTALS_PER_SERIES_MAX);
    }

    /// The clock goes back by two days, to the middle of the first.
    #[test]
    fn step_back_keeps_sums() {
        let mut totals = Totals { leases: Some(daily(2)), ..Totals::default() };
        totals.step_back(DAY_MS / 2, 2 * DAY_MS.cast_unsigned());

        let series = totals.leases.unwrap();
        assert_eq!((downtime_ms(&series), series.time), (2, -DAY_MS..0));
    }

    /// A wrong clock skips 100 days, so a removed account is folded. Then the clock is corrected.
    #[test]
    fn step_back_undoes_skipped_time() {
        let mut series = daily(2);
        series.extend(&(2 * DAY_MS..102 * DAY_MS), |part| {
            let unknown_ms = length_ms(part);
            Some(DayTotal { start_ms: part.start, end_ms: part.end, unknown_ms, ..DayTotal::default() })
        });
        let mut totals = Totals { leases: Some(series), ..Totals::default() };
        totals.step_back(2 * DAY_MS, 100 * DAY_MS.cast_unsigned());

        let series = totals.leases.unwrap();
        assert_eq!(downtime_ms(&series), 2);
        assert!(series.totals.iter().all(|total| total.unknown_ms == 0));
    }
}
