//! Proptest strategies for the records of outages, backups and drills.

use std::collections::BTreeMap;

use domain::reliability::audits::{ReportedAudit, ReportedAudits};
use domain::reliability::decisions::{Decisions, Silence};
use domain::reliability::halts::{AccountHalts, Halt, HaltKey, Halts};
use domain::reliability::jobs::LastJob;
use domain::reliability::totals::{DayTotal, LostRecords, Series, Totals};
use domain::reliability::uptime::Interruption;
use domain::trading::HaltCause;
use domain::{
    Action, ClockReading, Decision, Job, JobKind, NodeId, Outage, OutageCause, Reliability, Safeguard,
    Serial, SilenceScope, TermClock, Uptime, WallClockOffset,
};
use proptest::collection::{btree_map, btree_set, vec, vec_deque};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::orders::name;

pub(super) fn action() -> BoxedStrategy<Action> {
    prop_oneof![
        any::<bool>().prop_map(Action::RecordDiskLow),
        super::audit().prop_map(|audit| Action::AcceptFewerVoters { audit: Box::new(audit) }),
        (job(), option::of(super::audit().prop_map(Box::new)))
            .prop_map(|(job, audit)| Action::RecordJob { job: Box::new(job), audit }),
        (decision(), super::audit()).prop_map(|(decision, audit)| {
            Action::RecordDecision { decision: Box::new(decision), audit: Box::new(audit) }
        }),
        (any::<i64>(), offsets(), any::<u64>()).prop_map(|(wall_ms, ahead_ms, paused_ms)| {
            Action::RecordClock(Box::new(ClockReading { wall_ms, ahead_ms, paused_ms }))
        }),
    ]
    .boxed()
}

pub(super) fn reliability() -> BoxedStrategy<Reliability> {
    let cause = || select(OutageCause::ALL.to_vec());
    let outage =
        (any::<(i64, i64, u64, u64)>(), cause()).prop_map(|((start_ms, end_ms, term, closed_ms), cause)| {
            Outage { start_ms, end_ms, cause, term, closed_ms }
        });
    let interruption = (any::<(i64, u64)>(), option::of(cause()))
        .prop_map(|((last_ms, pause_ms_max), cause)| Interruption { last_ms, pause_ms_max, cause });
    let uptime = (any::<(i64, u64, i64)>(), offsets(), option::of(interruption), vec_deque(outage, 0..5))
        .prop_map(|((since_ms, term, wall_ns), ahead_ms, interruption, outages)| {
            let clock = TermClock { term, wall_zero: WallClockOffset::from_ns(wall_ns) };
            Uptime { since_ms, clock, ahead_ms, interruption, outages }
        });
    let last = (job(), any::<Option<i64>>(), any::<Option<u64>>())
        .prop_map(|(job, passed_ms, interval_ms)| LastJob { job, passed_ms, interval_ms });
    (
        option::of(uptime),
        vec(last, 0..4),
        halts(),
        super::bots::gaps(),
        totals(),
        audits(),
        decisions(),
        any::<(bool, bool)>(),
    )
        .prop_map(
            |(uptime, jobs, halts, bot_gaps, totals, audits, decisions, (lacks_voters, is_disk_low))| {
                Reliability {
                    uptime,
                    jobs: jobs.into_iter().collect(),
                    halts,
                    bot_gaps,
                    totals,
                    audits,
                    decisions,
                    lacks_voters,
                    is_disk_low,
                }
            },
        )
        .boxed()
}

fn job() -> impl Strategy<Value = Job> {
    (select(JobKind::ALL.to_vec()), any::<(bool, u64, String, String, i64)>()).prop_map(
        |(kind, (passed, duration_ms, summary, warning, wall_ms))| Job {
            kind,
            passed,
            duration_ms,
            summary,
            warning,
            wall_ms,
        },
    )
}

fn decision() -> BoxedStrategy<Decision> {
    prop_oneof![
        select(Safeguard::ALL.to_vec()).prop_map(Decision::AcceptAbsence),
        (scope(), any::<u64>()).prop_map(|(scope, duration_ms)| Decision::Silence { scope, duration_ms }),
        scope().prop_map(Decision::EndSilence),
    ]
    .boxed()
}

fn decisions() -> BoxedStrategy<Decisions> {
    let silence = any::<(i64, i64, String)>().prop_map(|(since_ms, until_ms, reason)| Silence {
        since_ms,
        until_ms,
        reason,
    });
    let absences = btree_set(select(Safeguard::ALL.to_vec()), 0..3);
    (any::<Option<i64>>(), absences, btree_map(scope(), silence, 0..3))
        .prop_map(|(permissions_off_ms, accepted_absences, silences)| Decisions {
            permissions_off_ms,
            accepted_absences,
            silences,
        })
        .boxed()
}

fn scope() -> impl Strategy<Value = SilenceScope> {
    any::<(Option<String>, Option<String>)>().prop_map(|(code, node)| SilenceScope { code, node })
}

fn offsets() -> impl Strategy<Value = BTreeMap<NodeId, i64>> {
    btree_map(any::<u64>().prop_map(NodeId), any::<i64>(), 0..3)
}

fn totals() -> BoxedStrategy<Totals> {
    let total = any::<(i64, i64, [u64; 11])>().prop_map(|(start_ms, end_ms, numbers)| {
        let [
            count,
            unplanned_ms,
            exchange_ms,
            planned_ms,
            unknown_ms,
            restore_ms,
            majority_lost_ms,
            failures,
            late_failures,
            longest_ms,
            slowest_ms,
        ] = numbers;
        DayTotal {
            start_ms,
            end_ms,
            count,
            unplanned_ms,
            exchange_ms,
            planned_ms,
            unknown_ms,
            restore_ms,
            majority_lost_ms,
            failures,
            late_failures,
            longest_ms,
            slowest_ms,
        }
    });
    let series = (any::<(i64, i64)>(), vec(total, 0..3))
        .prop_map(|((since_ms, until_ms), totals)| Series { time: since_ms..until_ms, totals })
        .boxed();
    let lost = any::<[Option<i64>; 3]>().prop_map(|[outages_until_ms, halts_until_ms, gaps_until_ms]| {
        LostRecords { outages_until_ms, halts_until_ms, gaps_until_ms }
    });

    (
        option::of(series.clone()),
        btree_map(name(), series.clone(), 0..3),
        btree_map(name(), series, 0..3),
        lost,
    )
        .prop_map(|(leases, accounts, strategies, lost)| Totals { leases, accounts, strategies, lost })
        .boxed()
}

fn audits() -> BoxedStrategy<ReportedAudits> {
    let record = (any::<(u64, u64)>(), super::audit()).prop_map(|((serial, term), audit)| ReportedAudit {
        serial: Serial(serial),
        term,
        audit,
    });
    vec_deque(record, 0..3).prop_map(ReportedAudits).boxed()
}

fn halts() -> BoxedStrategy<Halts> {
    let key = || {
        (option::of(name()), select(HaltCause::ALL.to_vec()))
            .prop_map(|(symbol, cause)| HaltKey { symbol, cause })
    };
    let halt =
        (key(), any::<(i64, i64)>()).prop_map(|(key, (start_ms, end_ms))| Halt { key, start_ms, end_ms });
    let records = (any::<i64>(), btree_map(key(), any::<i64>(), 0..3), vec_deque(halt, 0..3))
        .prop_map(|(since_ms, ongoing, ended)| AccountHalts { since_ms, ongoing, ended });
    btree_map(name(), records, 0..3).prop_map(Halts).boxed()
}
