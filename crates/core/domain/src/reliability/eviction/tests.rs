//! Records beyond their limits, and the totals that are left of them.

use std::collections::{BTreeMap, BTreeSet};

use super::{fold_halts, fold_oldest_outage};
use crate::limits::{
    ACCOUNTS_MAX, BOT_GAPS_MAX, BOT_GAPS_PER_STRATEGY_MAX, FAILOVER_GOAL_MS, HALTS_MAX,
    HALTS_PER_ACCOUNT_MAX, OUTAGES_MAX, REMOVED_ACCOUNT_HALTS_MS, TAKE_OVER_GOAL_MS,
};
use crate::reliability::bot_gaps::{GapCause, StrategyGaps};
use crate::reliability::halts::HaltKey;
use crate::reliability::spans::{DAY_MS, Span};
use crate::reliability::totals::{DayTotal, Series, Totals};
use crate::trading::HaltCause;
use crate::{
    AccountId, ClockReading, FeatureLevel, LogTime, Outage, OutageCause, Reliability, StrategyId, Token,
    Uptime, level,
};

const MINUTE_MS: i64 = 60_000;

/// Records that begin at time 0, and are changed as `apply` changes them.
struct Fixture {
    records: Reliability,
    level: FeatureLevel,
}

impl Fixture {
    fn at_level(level: FeatureLevel) -> Self {
        let uptime = Uptime::begin(1, LogTime::ZERO, ClockReading::default());
        Self { records: Reliability { uptime: Some(uptime), ..Reliability::default() }, level }
    }

    fn outage(&mut self, cause: OutageCause, time: Span) {
        let outage = Outage { start_ms: time.start, end_ms: time.end, cause, term: 1, closed_ms: 0 };
        self.records.uptime.as_mut().unwrap().outages.push_back(outage);
        self.records.evict_outages(self.level);
    }

    /// Makes these the ongoing halts of an account.
    fn set_halts(&mut self, number: usize, causes: impl IntoIterator<Item = HaltCause>, at_ms: i64) {
        let present = causes.into_iter().map(|cause| (HaltKey { symbol: None, cause }, at_ms));
        self.records.halts.record(account(number), present.collect(), at_ms);
        self.records.evict_halts(self.level, at_ms);
    }

    fn halt(&mut self, number: usize, cause: HaltCause, time: Span) {
        self.set_halts(number, [cause], time.start);
        self.set_halts(number, [], time.end);
    }

    /// Records planned halts of 1 ms, one each 10 ms.
    fn halt_often(&mut self, number: usize, from_ms: i64, count: usize) {
        for start_ms in (from_ms..).step_by(10).take(count) {
            self.halt(number, HaltCause::KillSwitch, start_ms..start_ms + 1);
        }
    }

    /// Records hand-overs of 1 ms, one each 10 ms.
    fn hand_over_often(&mut self, from_ms: i64, count: usize) {
        for start_ms in (from_ms..).step_by(10).take(count) {
            self.outage(OutageCause::Transfer, start_ms..start_ms + 1);
        }
    }

    fn gap(&mut self, number: usize, cause: GapCause, time: Span) {
        let records = self.records.bot_gaps.0.entry(strategy(number)).or_insert(StrategyGaps::begin(0));
        records.note_end(cause, time.start);
        records.note_grant(Token::from_u64(1).unwrap(), 10, time.end);
        self.records.evict_gaps(time.end);
    }

    fn first_lease_total(&self) -> DayTotal {
        self.records.totals.leases.as_ref().unwrap().totals[0]
    }
}

fn account(number: usize) -> AccountId {
    format!("account{number}").parse().unwrap()
}

fn strategy(number: usize) -> StrategyId {
    format!("strategy{number}").parse().unwrap()
}

/// With one halt too many the long one is dropped, and the single records begin at its end.
#[test]
fn dropped_halt_stays_in_totals() {
    for (count, since_ms, downtime_ms) in
        [(HALTS_PER_ACCOUNT_MAX - 1, 0, None), (HALTS_PER_ACCOUNT_MAX, 5_000, Some(5_000))]
    {
        let mut fixture = Fixture::at_level(level::DAY_TOTALS);
        fixture.halt(0, HaltCause::Banned, 0..5_000);
        fixture.halt_often(0, 6_000, count);

        let records = &fixture.records.halts.0[&account(0)];
        assert_eq!((records.ended.len(), records.since_ms), (HALTS_PER_ACCOUNT_MAX, since_ms));
        let series = fixture.records.totals.accounts.get(&account(0));
        assert_eq!(series.map(|series| series.totals[0].exchange_ms), downtime_ms);
    }
}

#[test]
fn earlier_level_keeps_no_totals() {
    let mut fixture = Fixture::at_level(level::TRADING_HALTS);
    fixture.halt_often(0, 0, HALTS_PER_ACCOUNT_MAX + 1);
    fixture.hand_over_often(20_000, OUTAGES_MAX + 1);

    assert_eq!(fixture.records.halts.0[&account(0)].since_ms, 1);
    assert!(fixture.records.totals.is_empty());
}

#[test]
fn accounts_share_the_room() {
    let mut fixture = Fixture::at_level(level::DAY_TOTALS);
    (0..32).for_each(|number| fixture.halt_often(number, 0, HALTS_MAX / 32 + 1));
    assert_eq!(fixture.records.halts.0.values().map(|records| records.ended.len()).sum::<usize>(), HALTS_MAX);
}

/// The records of a removed account stay for their full time, unless the other accounts need the room. Its
/// totals stay after that.
#[test]
fn removed_account_is_dropped_late() {
    let kept_ms = REMOVED_ACCOUNT_HALTS_MS.cast_signed();
    for (others, at_ms, is_kept) in
        [(ACCOUNTS_MAX - 1, kept_ms, true), (ACCOUNTS_MAX, 0, false), (1, kept_ms + 1, false)]
    {
        let mut fixture = Fixture::at_level(level::DAY_TOTALS);
        fixture.halt(0, HaltCause::Key, 0..10);
        fixture.set_halts(0, [HaltCause::Removed], 10);
        (1..=others).for_each(|number| fixture.set_halts(number, [], 10 + at_ms));

        let Reliability { halts, totals, .. } = &fixture.records;
        assert_eq!(halts.0.contains_key(&account(0)), is_kept, "{others} others at {at_ms}");
        let downtime_ms = totals.accounts.get(&account(0)).map(|series| series.totals[0].unplanned_ms);
        assert_eq!(downtime_ms, (!is_kept).then_some(10));
    }
}

/// A crash is followed by a take-over and an unresolved order. The result does not depend on whether those
/// halts are dropped before the outage.
#[test]
fn dropped_failover_is_judged_whole() {
    let goal_ms = FAILOVER_GOAL_MS.cast_signed();
    for (end_ms, late_failures) in [(goal_ms, 0), (goal_ms + 1, 1)] {
        for later_halts in [0, HALTS_PER_ACCOUNT_MAX - 1, HALTS_PER_ACCOUNT_MAX] {
            let mut fixture = Fixture::at_level(level::DAY_TOTALS);
            fixture.outage(OutageCause::Crash, 0..700);
            fixture.halt(0, HaltCause::TakeOver, 700..900);
            fixture.halt(0, HaltCause::UnresolvedOrder, 900..end_ms);
            fixture.halt_often(0, 40_000, later_halts);
            fixture.hand_over_often(60_000, OUTAGES_MAX);

            let total = fixture.first_lease_total();
            assert_eq!((total.failures, total.late_failures), (1, late_failures));
            assert_eq!((total.longest_ms, total.slowest_ms), (700, end_ms.cast_unsigned()));
        }
    }
}

#[test]
fn dropped_restore_and_recovery_are_remembered() {
    let mut fixture = Fixture::at_level(level::DAY_TOTALS);
    fixture.outage(OutageCause::Restore, 0..300);
    fixture.outage(OutageCause::Recovery, 400..450);
    fixture.hand_over_often(1_000, OUTAGES_MAX);

    let total = fixture.first_lease_total();
    assert_eq!((total.restore_ms, total.unknown_ms, total.majority_lost_ms), (300, 300, 50));
}

#[test]
fn dropped_take_over_is_judged() {
    let goal_ms = TAKE_OVER_GOAL_MS.cast_signed();
    for (end_ms, late_failures) in [(goal_ms, 0), (goal_ms + 1, 1)] {
        let mut fixture = Fixture::at_level(level::DAY_TOTALS);
        fixture.gap(0, GapCause::Expired, 0..end_ms);
        for start_ms in (40_000..).step_by(10).take(BOT_GAPS_PER_STRATEGY_MAX) {
            assert!(fixture.records.totals.is_empty());
            fixture.gap(0, GapCause::Released, start_ms..start_ms + 1);
        }

        let total = fixture.records.totals.strategies[&strategy(0)].totals[0];
        assert_eq!((total.unplanned_ms, total.late_failures), (end_ms.cast_unsigned(), late_failures));
        assert_eq!(fixture.records.bot_gaps.0[&strategy(0)].since_ms, end_ms);
    }
}

#[test]
fn strategies_share_the_room() {
    let mut fixture = Fixture::at_level(level::DAY_TOTALS);
    for number in 0..128 {
        for start_ms in (0..).step_by(10).take(BOT_GAPS_MAX / 128 + 1) {
            fixture.gap(number, GapCause::Released, start_ms..start_ms + 1);
        }
    }
    assert_eq!(
        fixture.records.bot_gaps.0.values().map(|records| records.gaps.len()).sum::<usize>(),
        BOT_GAPS_MAX
    );
}

/// `apply` must not overflow, whatever the wall times are.
#[test]
fn extreme_times_are_folded() {
    let times = [i64::MIN, -1, 0, i64::MAX];
    for start_ms in times {
        for end_ms in times {
            let mut fixture = Fixture::at_level(level::DAY_TOTALS);
            fixture.outage(OutageCause::Crash, start_ms..end_ms);
            fixture.halt(0, HaltCause::TakeOver, start_ms..end_ms);
            fixture.gap(0, GapCause::Expired, start_ms..end_ms);

            fixture.hand_over_often(0, OUTAGES_MAX);
            fixture.records.evict_strategy(&strategy(0), end_ms);
            fixture.records.totals.step_back(start_ms, u64::MAX);

            let leases = fixture.records.totals.leases.unwrap();
            assert_eq!(leases.totals.iter().map(|total| total.failures).sum::<u64>(), 1);
        }
    }
}

/// Sums of one day: unplanned, planned and unknown time, and that of the exchange.
type Days = BTreeMap<i64, [u64; 4]>;

/// Counts each minute as it passes, and knows nothing of records.
#[derive(Default)]
struct Model {
    now_ms: i64,
    halts: [BTreeSet<HaltCause>; 2],
    leases: Days,
    accounts: [Days; 2],
    strategy: Days,
    ended_halts: [u64; 2],
    failures: u64,
}

impl Model {
    /// Lets time pass, in which there can be an outage and a gap. Returns that time.
    fn pass(&mut self, minutes: u64, outage: Option<OutageCause>, gap: Option<GapCause>) -> Span {
        let start_ms = self.now_ms;
        let is_unknown = outage.is_some_and(OutageCause::is_unknown);
        let is_failure = outage.is_some_and(OutageCause::is_failure);

        for _ in 0..minutes {
            let day = self.now_ms / DAY_MS;
            let count = |days: &mut Days, [unplanned, planned, unknown, exchange]: [bool; 4]| {
                let shares =
                    [unplanned && !unknown, planned && !unplanned && !unknown, unknown, exchange && !unknown];
                for (index, _) in shares.into_iter().enumerate().filter(|(_, counts)| *counts) {
                    days.entry(day).or_default()[index] += MINUTE_MS.cast_unsigned();
                }
            };

            count(&mut self.leases, [is_failure, outage.is_some(), is_unknown, false]);
            let has_failed = gap.is_some_and(|cause| cause != GapCause::Released);
            count(&mut self.strategy, [has_failed, gap.is_some(), false, false]);
            for (days, halts) in self.accounts.iter_mut().zip(&self.halts) {
                let unplanned = is_failure || halts.iter().any(|cause| !cause.is_planned());
                let exchange = halts.iter().any(|cause| cause.is_of_exchange());
                count(days, [unplanned, outage.is_some() || !halts.is_empty(), is_unknown, exchange]);
            }
            self.now_ms += MINUTE_MS;
        }
        start_ms..self.now_ms
    }
}

fn days_of(series: &Series) -> Days {
    let sums = |total: &DayTotal| [total.unplanned_ms, total.planned_ms, total.unknown_ms, total.exchange_ms];
    series.totals.iter().map(|total| (total.day(), sums(total))).collect()
}

/// Makes about 200 days of overlapping records, far more than are kept. The account 0 overflows by its own
/// halts, and the account 1 only by the outages.
fn random_records(seed: u64) -> (Fixture, Model) {
    const CAUSES: [HaltCause; 4] =
        [HaltCause::KillSwitch, HaltCause::Banned, HaltCause::Key, HaltCause::TakeOver];
    let mut state = seed;
    let mut below = |limit: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % limit
    };

    let mut fixture = Fixture::at_level(level::DAY_TOTALS);
    let mut model = Model::default();
    (0..2).for_each(|number| fixture.set_halts(number, [], 0));
    for _ in 0..8_000 {
        let minutes = 1 + below(50) as u64;
        match below(6) {
            0 => {
                let cause = OutageCause::ALL[below(OutageCause::ALL.len())];
                model.failures += u64::from(cause.is_failure());
                fixture.outage(cause, model.pass(minutes, Some(cause), None));
            }
            1 => {
                let cause = GapCause::ALL[below(GapCause::ALL.len())];
                fixture.gap(0, cause, model.pass(minutes, None, Some(cause)));
            }
            choice => {
                let number = usize::from(choice == 2);
                let cause = CAUSES[below(CAUSES.len())];
                if !model.halts[number].insert(cause) {
                    model.halts[number].remove(&cause);
                    model.ended_halts[number] += 1;
                }
                fixture.set_halts(number, model.halts[number].clone(), model.now_ms);
            }
        }
        model.pass(minutes, None, None);
    }
    (fixture, model)
}

/// The rule of the totals: with the single records that are left, they equal the sums over all records that
/// were ever made, for each day.
#[test]
fn totals_and_records_equal_all_records() {
    for seed in 1..=4 {
        let (Fixture { mut records, .. }, model) = random_records(seed);
        let Totals { leases, accounts, strategies, .. } = &records.totals;
        assert!(
            leases.is_some() && accounts.len() == 2 && strategies.len() == 1,
            "seed {seed}: none dropped"
        );

        // Add the single records.
        records.evict_strategy(&strategy(0), model.now_ms);
        let Reliability { uptime: Some(uptime), halts, totals, .. } = &mut records else { unreachable!() };
        for (account, halts) in &mut halts.0 {
            fold_halts(totals, uptime, account, halts, model.now_ms);
        }
        while !uptime.outages.is_empty() {
            fold_oldest_outage(totals, uptime, halts);
            uptime.since_ms = uptime.outages.pop_front().unwrap().end_ms;
        }

        let leases = totals.leases.as_ref().unwrap();
        assert_eq!(days_of(leases), model.leases, "seed {seed}");
        assert_eq!(
            leases.totals.iter().map(|total| total.failures).sum::<u64>(),
            model.failures,
            "seed {seed}"
        );
        assert_eq!(days_of(&totals.strategies[&strategy(0)]), model.strategy, "seed {seed}");
        for (number, series) in totals.accounts.values().enumerate() {
            assert_eq!(days_of(series), model.accounts[number], "seed {seed}, account {number}");
            let count: u64 = series.totals.iter().map(|total| total.count).sum();
            assert_eq!(count, model.ended_halts[number], "seed {seed}, account {number}");
        }
    }
}
