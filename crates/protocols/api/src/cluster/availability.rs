//! The availability of leases in a period, computed from the records of outages and their totals.
//!
//! Each millisecond of the period is up, down or unknown. It is up only between two log entries without a
//! recorded gap.

use std::collections::BTreeSet;

use domain::limits::IDLE_PAUSE_MS_MAX;
use domain::reliability::failover::failover_ms;
use domain::reliability::halts::Halts;
use domain::reliability::totals::{Series, Totals};
use domain::{OutageCause, Uptime};
use tokio::time::timeout;
use tonic::Status;
use wire::v1;

use super::totals::{Planned, Sums, lost_to_wire};
use super::{Cluster, job, take_overs, trading_availability, verification};
use crate::call::{leader_wall_ms, local_header};
use crate::election;
use crate::limits::{AVAILABILITY_PERIOD_MS, AVAILABILITY_QUORUM_WAIT};
use crate::refusal::Reason;

/// The objective for leases, 99.99 %, allows one part of downtime in this many.
const DOWNTIME_ONE_IN: u64 = 10_000;

/// A part of the time that is down or unknown. It can reach beyond the period, and overlap another one.
struct Interval {
    start_ms: i64,
    end_ms: i64,
    cause: &'static str,
    term: u64,
    is_unknown: bool,
}

impl Cluster {
    pub(super) async fn availability_in(
        &self,
        request: v1::AvailabilityRequest,
    ) -> Result<v1::AvailabilityResponse, Status> {
        // Without a quorum this node still answers, from the records that it has.
        let quorum = matches!(timeout(AVAILABILITY_QUORUM_WAIT, self.replica.read()).await, Ok(Ok(_)));
        let header = Some(local_header(&self.replica));

        // Outages are recorded by the leader's wall clock. The period ends now at the latest.
        let state = self.replica.local();
        let now_ms = leader_wall_ms(&state, self.replica.node(), (self.wall_ms)());
        let to_ms = request.to_unix_ms.unwrap_or(now_ms).min(now_ms);
        let from_ms = request.from_unix_ms.unwrap_or(to_ms.saturating_sub(AVAILABILITY_PERIOD_MS)).max(0);
        if from_ms >= to_ms {
            return Err(Reason::Invalid.status(format!(
                "the period from {from_ms} to {to_ms} ms since 1970 is empty; it must start before its end, and before now"
            )));
        }

        // The records are complete up to the last log entry. The time since counts too if there is a quorum,
        // and the pause is too short to become an outage.
        let records = state.monitor().uptime().map(|uptime| {
            let last_ms = uptime.last_entry_ms(state.now());
            let is_current = quorum && now_ms <= last_ms.saturating_add_unsigned(IDLE_PAUSE_MS_MAX);
            (uptime.clone(), if is_current { now_ms } else { last_ms })
        });

        let jobs = state.monitor().jobs().iter().map(job::last_to_wire).collect();
        let lost = Some(lost_to_wire(state.monitor().lost_records(), from_ms));
        let halts = state.monitor().halts();
        let gaps = state.monitor().bot_gaps().clone();
        let totals = state.monitor().totals().clone();
        let verification = verification::delays(state.trading(), &(from_ms..to_ms), now_ms);
        let elections = state.elections().clone();
        drop(state);

        // The availability of leases is also the base for those of bots and accounts: it has the period and
        // the cluster's outages.
        let records = records.as_ref().map(|(uptime, until_ms)| (uptime, *until_ms));
        let mut leases = of_period(records, totals.leases.as_ref(), from_ms, to_ms);
        if let Some((uptime, until_ms)) = records {
            add_failovers(&mut leases.outages, uptime, &halts, &totals, until_ms);
        }

        // A removed account or strategy can have totals, and no single records.
        let accounts = BTreeSet::from_iter(halts.0.keys().chain(totals.accounts.keys()));
        let trading = accounts
            .into_iter()
            .filter_map(|id| trading_availability::of(id, halts.0.get(id), totals.accounts.get(id), &leases))
            .collect();
        let strategies = BTreeSet::from_iter(gaps.0.keys().chain(totals.strategies.keys()))
            .into_iter()
            .filter_map(|id| take_overs::of(id, gaps.0.get(id), totals.strategies.get(id), &leases))
            .collect();
        Ok(v1::AvailabilityResponse {
            elections: election::availability(&elections, &leases),
            header,
            quorum,
            jobs,
            lost,
            trading,
            strategies,
            verification,
            ..leases
        })
    }
}

/// Adds the length of its failover to each failure whose halts can have been dropped. The client cannot
/// compute it from the lists then.
fn add_failovers(listed: &mut [v1::Outage], uptime: &Uptime, halts: &Halts, totals: &Totals, now_ms: i64) {
    let Some(dropped_until_ms) = totals.accounts.values().map(|series| series.time.end).max() else { return };
    let failures = uptime.outages.iter().filter(|outage| outage.cause.is_failure());

    for failure in failures.filter(|failure| failure.start_ms < dropped_until_ms) {
        // The listed outage is cut to the period, so it can begin later.
        let is_same = |outage: &&mut v1::Outage| {
            outage.term == failure.term && failure.span().contains(&outage.at_unix_ms)
        };
        if let Some(outage) = listed.iter_mut().find(is_same) {
            let cut_ms = outage.at_unix_ms.abs_diff(failure.start_ms);
            outage.failover_ms = failover_ms(failure, uptime, halts, now_ms).saturating_sub(cut_ms);
        }
    }
}

/// Computes the availability from the records, the time up to which they are complete, and the totals.
fn of_period(
    records: Option<(&Uptime, i64)>,
    series: Option<&Series>,
    from_ms: i64,
    to_ms: i64,
) -> v1::AvailabilityResponse {
    // Each interval is cut to the period, and to the time that no earlier one has counted.
    let mut outages = Vec::new();
    let mut unknown = Vec::new();
    let mut counted_until_ms = from_ms;
    for Interval { start_ms, end_ms, cause, term, is_unknown } in sorted_intervals(records, series, to_ms) {
        let start_ms = start_ms.max(counted_until_ms);
        let end_ms = end_ms.min(to_ms);
        if start_ms >= end_ms {
            continue;
        }

        let duration_ms = end_ms.abs_diff(start_ms);
        let period =
            v1::Outage { at_unix_ms: start_ms, duration_ms, cause: cause.into(), term, failover_ms: 0 };
        if is_unknown {
            unknown.push(period);
        } else {
            outages.push(period);
        }
        counted_until_ms = end_ms;
    }

    let sum = |periods: &[v1::Outage]| periods.iter().map(|period| period.duration_ms).sum::<u64>();
    let length_ms = to_ms.abs_diff(from_ms);
    let dropped = Sums::of(series, &(from_ms..to_ms), Planned::Down);
    let unknown_ms = (sum(&unknown) + dropped.unknown_ms).min(length_ms);
    let downtime_ms = (sum(&outages) + dropped.downtime_ms).min(length_ms - unknown_ms);

    // Unknown time is left out of the availability, but the error budget is that of the whole period.
    let known_ms = length_ms - unknown_ms;
    let up_ms = known_ms - downtime_ms;
    let error_budget_ms = length_ms / DOWNTIME_ONE_IN;
    v1::AvailabilityResponse {
        from_unix_ms: from_ms,
        to_unix_ms: to_ms,
        availability: (known_ms > 0).then(|| up_ms as f64 / known_ms as f64),
        up_ms,
        downtime_ms,
        unknown_ms,
        objective: (DOWNTIME_ONE_IN - 1) as f64 / DOWNTIME_ONE_IN as f64,
        error_budget_ms,
        error_budget_left_ms: error_budget_ms.cast_signed() - downtime_ms.cast_signed(),
        outages,
        unknown,
        totals: dropped.totals,
        uncertain_ms: dropped.uncertain_ms,
        ..Default::default()
    }
}

/// Returns the recorded outages, and the unknown time before and after the records, sorted by their starts.
fn sorted_intervals(records: Option<(&Uptime, i64)>, series: Option<&Series>, to_ms: i64) -> Vec<Interval> {
    // Without any records the whole period is before them.
    let (since_ms, until_ms) =
        records.map_or((to_ms, to_ms), |(uptime, until_ms)| (uptime.since_ms, until_ms));

    let mut intervals = Vec::new();
    for outage in records.into_iter().flat_map(|(uptime, _)| &uptime.outages) {
        intervals.push(Interval {
            // The totals have the time before the single records.
            start_ms: outage.start_ms.max(since_ms),
            end_ms: outage.end_ms,
            cause: name(outage.cause),
            term: outage.term,
            is_unknown: outage.cause.is_unknown(),
        });
    }

    let unknown = |start_ms, end_ms, cause| Interval { start_ms, end_ms, cause, term: 0, is_unknown: true };
    let recorded_from_ms = series.map_or(since_ms, |series| series.time.start);
    intervals.push(unknown(i64::MIN, recorded_from_ms, "unrecorded"));
    intervals.push(unknown(until_ms, i64::MAX, "unconfirmed"));
    intervals.sort_by_key(|interval| interval.start_ms);
    intervals
}

fn name(cause: OutageCause) -> &'static str {
    match cause {
        OutageCause::Crash => "crash",
        OutageCause::Timeout => "timeout",
        OutageCause::Transfer => "transfer",
        OutageCause::Drain => "drain",
        OutageCause::Quorum => "quorum",
        OutageCause::Stall => "stall",
        OutageCause::Restart => "restart",
        OutageCause::Recovery => "recovery",
        OutageCause::Restore => "restore",
        OutageCause::Clock => "clock",
    }
}

#[cfg(test)]
mod tests {
    use domain::reliability::totals::DayTotal;
    use domain::{Outage, TermClock, WallClockOffset};

    use super::*;

    fn uptime(since_ms: i64, outages: &[(i64, i64, OutageCause)]) -> Uptime {
        let outage = |&(start_ms, end_ms, cause)| Outage { start_ms, end_ms, cause, term: 1, closed_ms: 0 };
        Uptime {
            since_ms,
            clock: TermClock { term: 1, wall_zero: WallClockOffset::default() },
            ahead_ms: [].into(),
            interruption: None,
            outages: outages.iter().map(outage).collect(),
        }
    }

    fn shown(periods: &[v1::Outage]) -> Vec<(i64, u64, &str)> {
        periods.iter().map(|period| (period.at_unix_ms, period.duration_ms, period.cause.as_str())).collect()
    }

    #[test]
    fn time_without_records_is_unknown() {
        let none = of_period(None, None, 0, 1_000);
        assert_eq!(
            (none.availability, none.up_ms, shown(&none.unknown)),
            (None, 0, vec![(0, 1_000, "unrecorded")])
        );

        let uptime = uptime(100, &[(200, 300, OutageCause::Restore), (400, 470, OutageCause::Crash)]);
        let some = of_period(Some((&uptime, 900)), None, 0, 1_000);
        assert_eq!(
            shown(&some.unknown),
            [(0, 100, "unrecorded"), (200, 100, "restore"), (900, 100, "unconfirmed")]
        );
        // 700 ms are known, and the crash took 70 of them.
        assert_eq!((some.up_ms, some.downtime_ms, some.availability), (630, 70, Some(0.9)));
    }

    #[test]
    fn outages_are_cut_and_counted_once() {
        use OutageCause::{Crash, Quorum, Timeout};
        let uptime =
            uptime(0, &[(0, 50, Crash), (90, 120, Quorum), (110, 130, Timeout), (100_095, 100_200, Crash)]);
        let leases = of_period(Some((&uptime, 200_000)), None, 100, 100_100);
        assert_eq!(
            shown(&leases.outages),
            [(100, 20, "quorum"), (120, 10, "timeout"), (100_095, 5, "crash")]
        );
        assert_eq!(leases.unknown_ms, 0);

        // 100 s allow 10 ms of downtime, and 35 ms were down.
        assert_eq!(leases.objective, 0.9999);
        assert_eq!(leases.error_budget_ms, 10);
        assert_eq!(leases.error_budget_left_ms, -25);
    }

    /// The totals cover 100 to 500 ms. The listed outage began before their end, and counts only from there.
    #[test]
    fn totals_count_with_single_records() {
        let total = DayTotal {
            start_ms: 200,
            end_ms: 500,
            unplanned_ms: 60,
            planned_ms: 5,
            unknown_ms: 100,
            ..DayTotal::default()
        };
        let series = Series { time: 100..500, totals: vec![total] };
        let uptime = uptime(500, &[(490, 520, OutageCause::Crash)]);

        let leases = of_period(Some((&uptime, 1_000)), Some(&series), 0, 1_000);
        assert_eq!(shown(&leases.unknown), [(0, 100, "unrecorded")]);
        assert_eq!(shown(&leases.outages), [(500, 20, "crash")]);
        assert_eq!((leases.up_ms, leases.downtime_ms, leases.unknown_ms), (715, 85, 200));
    }

    /// Dropped halts kept an account closed for 400 ms after the crash.
    #[test]
    fn failover_outlives_its_halts() {
        let mut uptime = uptime(0, &[(100, 130, OutageCause::Crash)]);
        uptime.outages[0].closed_ms = 400;
        let series = Series { time: 0..600, totals: Vec::new() };
        let totals = Totals { accounts: [("main".parse().unwrap(), series)].into(), ..Totals::default() };

        let mut leases = of_period(Some((&uptime, 1_000)), None, 0, 1_000);
        add_failovers(&mut leases.outages, &uptime, &Halts::default(), &totals, 1_000);
        assert_eq!(leases.outages[0].failover_ms, 430);
    }
}
