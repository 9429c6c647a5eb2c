//! Drops the oldest records beyond their limits. From feature level 7 on, their time is *folded* first: it is
//! added to the [`totals`] of its days.
//!
//! A fold sums all records that touch a span of time, and moves the start of the single records to the end of
//! that span. So overlapping records count once, also if they are dropped at different times. An outage halts
//! every account, so the accounts are folded with it.

use super::Reliability;
use super::bot_gaps::{Gap, GapCause, StrategyGaps};
use super::failover::{self, failover_ms};
use super::halts::{AccountHalts, Halts};
use super::spans::{Span, covered_ms, length_ms, overlap};
use super::totals::{self, DayTotal, Series, Totals};
use super::uptime::{OutageCause, Uptime};
use crate::limits::{
    ACCOUNT_SERIES_MAX, DAY_TOTALS_PER_SERIES_MAX, FAILOVER_GOAL_MS, OUTAGES_MAX, STRATEGY_SERIES_MAX,
    TAKE_OVER_GOAL_MS,
};
use crate::trading::HaltCause;
use crate::{AccountId, FeatureLevel, StrategyId, level};

/// Meaning of a record's time for the totals.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Planned,
    Unplanned,
    Exchange,
    MajorityLost,
    Restore,
    Skipped,
}

impl Reliability {
    /// Drops the oldest outages beyond the limit.
    pub(crate) fn evict_outages(&mut self, level: FeatureLevel) {
        let Self { uptime: Some(uptime), halts, totals, .. } = self else { return };
        while uptime.outages.len() > OUTAGES_MAX {
            if level >= level::DAY_TOTALS {
                fold_oldest_outage(totals, uptime, halts);
            }
            if let Some(oldest) = uptime.outages.pop_front() {
                uptime.since_ms = uptime.since_ms.max(oldest.end_ms);
            }
        }
        self.limit_totals();
    }

    /// Drops the records of the accounts that were removed long before `at_ms`, and the oldest halts beyond
    /// each account's share.
    pub(crate) fn evict_halts(&mut self, level: FeatureLevel, at_ms: i64) {
        let Self { uptime: Some(uptime), halts, totals, .. } = self else { return };
        let has_totals = level >= level::DAY_TOTALS;

        for account in halts.long_removed(at_ms) {
            if let Some(mut records) = halts.0.remove(&account)
                && has_totals
            {
                fold_halts(totals, uptime, &account, &mut records, at_ms);
            }
        }

        let share = halts.share();
        for (account, records) in &mut halts.0 {
            while records.ended.len() > share {
                let end_ms = records.ended[0].end_ms;
                if has_totals {
                    fold_halts(totals, uptime, account, records, end_ms);
                } else {
                    records.ended.pop_front();
                    records.since_ms = records.since_ms.max(end_ms);
                }
            }
        }
        self.limit_totals();
    }

    /// Drops the oldest gaps beyond each strategy's share.
    pub(crate) fn evict_gaps(&mut self, at_ms: i64) {
        let share = self.bot_gaps.share();
        for (strategy, records) in &mut self.bot_gaps.0 {
            let surplus = records.gaps.len().saturating_sub(share);
            fold_gaps(&mut self.totals, strategy, records, surplus, at_ms);
        }
        self.limit_totals();
    }

    /// Drops all records of a strategy that needs no standby any more. Its ongoing gap ends at `at_ms`.
    pub(crate) fn evict_strategy(&mut self, strategy: &StrategyId, at_ms: i64) {
        let Some(mut records) = self.bot_gaps.0.remove(strategy) else { return };
        let count = records.gaps.len();
        fold_gaps(&mut self.totals, strategy, &mut records, count, at_ms);

        // A bot has worked since the last gap.
        let series =
            self.totals.strategies.entry(strategy.clone()).or_insert(Series::begin(records.since_ms));
        series.time.end = series.time.end.max(at_ms);
        self.limit_totals();
    }

    fn limit_totals(&mut self) {
        let Self { halts, bot_gaps, totals: Totals { leases, accounts, strategies, lost }, .. } = self;
        if let Some(series) = leases {
            series.merge_beyond(DAY_TOTALS_PER_SERIES_MAX);
        }

        let until_ms = totals::limit(accounts, ACCOUNT_SERIES_MAX, |account| !halts.0.contains_key(account));
        lost.halts_until_ms = lost.halts_until_ms.max(until_ms);

        let is_removed = |strategy: &StrategyId| !bot_gaps.0.contains_key(strategy);
        let until_ms = totals::limit(strategies, STRATEGY_SERIES_MAX, is_removed);
        lost.gaps_until_ms = lost.gaps_until_ms.max(until_ms);
    }
}

/// Folds the time of leases and of all accounts up to the end of the oldest outage, and counts that outage.
fn fold_oldest_outage(totals: &mut Totals, uptime: &mut Uptime, halts: &mut Halts) {
    let oldest = uptime.outages[0];
    let record = if oldest.cause.is_failure() {
        let now_ms = uptime.outages.back().map_or(oldest.end_ms, |newest| newest.end_ms);
        DayTotal::of_failure(&oldest.span(), failover_ms(&oldest, uptime, halts, now_ms), FAILOVER_GOAL_MS)
    } else {
        DayTotal { count: (!oldest.cause.is_unknown()).into(), ..DayTotal::of_record(oldest.end_ms) }
    };

    for (account, records) in halts.0.iter_mut().filter(|(_, records)| records.since_ms < oldest.end_ms) {
        fold_halts(totals, uptime, account, records, oldest.end_ms);
    }

    let series = totals.leases.get_or_insert(Series::begin(uptime.since_ms));
    fold(series, &(uptime.since_ms..oldest.end_ms), outage_times(uptime));
    series.add(record);
}

/// Folds the time of an account up to `until_ms`, and drops the halts that have ended by then.
fn fold_halts(
    totals: &mut Totals,
    uptime: &mut Uptime,
    account: &AccountId,
    records: &mut AccountHalts,
    until_ms: i64,
) {
    // The downtime of an account is unknown for as long as that of the cluster is.
    let from_ms = records.since_ms.max(uptime.since_ms);
    let series = totals.accounts.entry(account.clone()).or_insert(Series::begin(from_ms));
    let halt_times = records.all(until_ms).map(|(key, time)| (time, Kind::of_halt(key.cause)));
    fold(series, &(from_ms..until_ms), halt_times.chain(outage_times(uptime)));
    records.since_ms = records.since_ms.max(until_ms);

    let ended = records.ended.iter().take_while(|halt| halt.end_ms <= until_ms).count();
    for halt in records.ended.drain(..ended) {
        series.add(DayTotal::of_record(halt.end_ms));
        failover::note_dropped(uptime, &halt);
    }
}

/// Folds and drops the oldest `count` gaps of a strategy. One that has not ended lasts until `at_ms`.
fn fold_gaps(
    totals: &mut Totals,
    strategy: &StrategyId,
    records: &mut StrategyGaps,
    count: usize,
    at_ms: i64,
) {
    for Gap { cause, start_ms, watchdog_ms, end_ms } in records.gaps.drain(..count) {
        let time = start_ms..end_ms.unwrap_or(at_ms);
        let (kind, record) = if cause == GapCause::Released {
            (Kind::Planned, DayTotal::of_record(time.end))
        } else {
            let judged_ms = length_ms(&time).saturating_sub(watchdog_ms);
            (Kind::Unplanned, DayTotal::of_failure(&time, judged_ms, TAKE_OVER_GOAL_MS))
        };

        let series = totals.strategies.entry(strategy.clone()).or_insert(Series::begin(records.since_ms));
        let folded = records.since_ms..time.end;
        fold(series, &folded, std::iter::once((time, kind)));
        series.add(record);
        records.since_ms = records.since_ms.max(folded.end);
    }
}

fn outage_times(uptime: &Uptime) -> impl Iterator<Item = (Span, Kind)> {
    uptime.outages.iter().map(|outage| (outage.span(), Kind::of_outage(outage.cause)))
}

/// Extends a series over `time` with the sums of these records.
fn fold(series: &mut Series, time: &Span, records: impl Iterator<Item = (Span, Kind)>) {
    let touching = Vec::from_iter(records.filter(|(span, _)| !overlap(span, time).is_empty()));
    series.extend(time, |part| sum(&touching, part));
}

/// Returns the sums of the records within `part`, or `None` if no record touches it.
fn sum(records: &[(Span, Kind)], part: &Span) -> Option<DayTotal> {
    use Kind::{Exchange, MajorityLost, Planned, Restore, Skipped, Unplanned};

    let spans = |kinds: &[Kind]| -> Vec<Span> {
        let chosen = records.iter().filter(|(_, kind)| kinds.contains(kind));
        chosen.map(|(span, _)| overlap(span, part)).filter(|span| !span.is_empty()).collect()
    };
    let unknown = spans(&[Restore, Skipped]);
    let unplanned = spans(&[Unplanned, Exchange, MajorityLost]);
    let planned = spans(&[Planned]);

    let all = || unknown.iter().chain(&unplanned).chain(&planned);
    Some(DayTotal {
        start_ms: all().map(|span| span.start).min()?,
        end_ms: all().map(|span| span.end).max()?,
        unplanned_ms: covered_ms(&unplanned, &unknown),
        exchange_ms: covered_ms(&spans(&[Exchange]), &unknown),
        planned_ms: covered_ms(&planned, &[unknown.as_slice(), unplanned.as_slice()].concat()),
        unknown_ms: covered_ms(&unknown, &[]),
        restore_ms: covered_ms(&spans(&[Restore]), &[]),
        majority_lost_ms: covered_ms(&spans(&[MajorityLost]), &unknown),
        ..DayTotal::default()
    })
}

impl Kind {
    fn of_outage(cause: OutageCause) -> Self {
        match cause {
            OutageCause::Clock => Self::Skipped,
            OutageCause::Restore => Self::Restore,
            OutageCause::Recovery => Self::MajorityLost,
            cause if cause.is_failure() => Self::Unplanned,
            _ => Self::Planned,
        }
    }

    fn of_halt(cause: HaltCause) -> Self {
        match cause {
            cause if cause.is_planned() => Self::Planned,
            cause if cause.is_of_exchange() => Self::Exchange,
            _ => Self::Unplanned,
        }
    }
}

#[cfg(test)]
mod tests;
