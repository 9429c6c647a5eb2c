//! The records of outages and jobs for the digest tests: an example, and a change of each field.
//!
//! `digest.rs` applies each of [`CHANGES`] to an image of the state, and asserts that all digests differ. The
//! numbers are arbitrary.

use std::sync::Arc;

use domain::reliability::audits::ReportedAudit;
use domain::reliability::bot_gaps::{Gap, GapCause, Phase, PresentBot, StrategyGaps};
use domain::reliability::decisions::{Decisions, Silence};
use domain::reliability::halts::{AccountHalts, Halt, HaltKey};
use domain::reliability::jobs::LastJob;
use domain::reliability::totals::{DayTotal, Series, Totals};
use domain::reliability::uptime::Interruption;
use domain::trading::HaltCause;
use domain::{
    Audit, Image, Job, JobKind, NodeId, Outage, OutageCause, Reliability, Safeguard, Serial, SilenceScope,
    TermClock, Token, Uptime, WallClockOffset,
};

use crate::digest::Change;

/// Returns records with one outage, a pending change of leader, and one failed backup.
pub(crate) fn example() -> Reliability {
    let job = Job {
        kind: JobKind::Backup,
        passed: false,
        duration_ms: 1,
        summary: "s".into(),
        warning: String::new(),
        wall_ms: 2,
    };
    let uptime = Uptime {
        since_ms: 3,
        clock: TermClock { term: 4, wall_zero: WallClockOffset::from_ns(5) },
        ahead_ms: [(NodeId(6), 7)].into(),
        interruption: Some(Interruption { last_ms: 8, pause_ms_max: 9, cause: None }),
        outages: [Outage { start_ms: 10, end_ms: 11, cause: OutageCause::Crash, term: 12, closed_ms: 0 }]
            .into(),
    };
    Reliability {
        uptime: Some(uptime),
        jobs: [LastJob { job, passed_ms: None, interval_ms: None }].into_iter().collect(),
        ..Reliability::default()
    }
}

pub(crate) const CHANGES: &[Change] = &[
    ("uptime, none", |image| Arc::make_mut(&mut image.reliability).uptime = None),
    ("uptime.since_ms", |image| uptime(image).since_ms += 1),
    ("uptime.clock.term", |image| uptime(image).clock.term += 1),
    ("uptime.clock.wall_zero", |image| uptime(image).clock.wall_zero = WallClockOffset::default()),
    ("uptime.ahead_ms, node", |image| uptime(image).ahead_ms = [(NodeId(1), 7)].into()),
    ("uptime.ahead_ms", |image| uptime(image).ahead_ms = [(NodeId(6), 1)].into()),
    ("interruption, none", |image| uptime(image).interruption = None),
    ("interruption.last_ms", |image| interruption(image).last_ms += 1),
    ("interruption.pause_ms_max", |image| interruption(image).pause_ms_max += 1),
    ("interruption.cause", |image| interruption(image).cause = Some(OutageCause::Crash)),
    ("outage.start_ms", |image| uptime(image).outages[0].start_ms += 1),
    ("outage.end_ms", |image| uptime(image).outages[0].end_ms += 1),
    ("outage.cause", |image| uptime(image).outages[0].cause = OutageCause::Clock),
    ("outage.term", |image| uptime(image).outages[0].term += 1),
    ("outage.closed_ms", |image| uptime(image).outages[0].closed_ms += 1),
    ("lacks_voters", |image| Arc::make_mut(&mut image.reliability).lacks_voters = true),
    ("is_disk_low", |image| Arc::make_mut(&mut image.reliability).is_disk_low = true),
    ("stops.account", |image| _ = halts(image)),
    ("stops.since_ms", |image| halts(image).since_ms = 1),
    ("stops.ongoing", |image| halts(image).ongoing = [(halt_key(None, HaltCause::Key), 0)].into()),
    ("stops.ongoing, start", |image| halts(image).ongoing = [(halt_key(None, HaltCause::Key), 1)].into()),
    ("stops.ongoing, cause", |image| halts(image).ongoing = [(halt_key(None, HaltCause::Mode), 0)].into()),
    ("stops.ongoing, symbol", |image| {
        halts(image).ongoing = [(halt_key(Some("X"), HaltCause::Key), 0)].into()
    }),
    ("stops.ended", |image| end_halt(image, 0, 0)),
    ("stops.ended, start", |image| end_halt(image, 1, 0)),
    ("stops.ended, end", |image| end_halt(image, 0, 1)),
    ("bot_gaps.strategy", |image| _ = gaps(image)),
    ("bot_gaps.since_ms", |image| gaps(image).since_ms = 1),
    ("bot_gaps.bot", |image| set_bot(image, 1, 0, Phase::Granted)),
    ("bot_gaps.bot, token", |image| set_bot(image, 2, 0, Phase::Granted)),
    ("bot_gaps.bot, TTL", |image| set_bot(image, 1, 1, Phase::Granted)),
    ("bot_gaps.bot, phase", |image| set_bot(image, 1, 0, Phase::Working)),
    ("bot_gaps.gap", |image| gaps(image).gaps.push_back(GAP)),
    ("bot_gaps.gap, cause", |image| gaps(image).gaps.push_back(Gap { cause: GapCause::Hung, ..GAP })),
    ("bot_gaps.gap, start", |image| gaps(image).gaps.push_back(Gap { start_ms: 1, ..GAP })),
    ("bot_gaps.gap, watchdog", |image| gaps(image).gaps.push_back(Gap { watchdog_ms: 1, ..GAP })),
    ("bot_gaps.gap, end", |image| gaps(image).gaps.push_back(Gap { end_ms: Some(0), ..GAP })),
    ("totals.leases", |image| _ = series(image)),
    ("totals.accounts", |image| {
        _ = totals(image).accounts.entry("main".parse().expect("a name")).or_default()
    }),
    ("totals.strategies", |image| {
        _ = totals(image).strategies.entry("main".parse().expect("a name")).or_default()
    }),
    ("totals.lost, outages", |image| totals(image).lost.outages_until_ms = Some(0)),
    ("totals.lost, stops", |image| totals(image).lost.halts_until_ms = Some(0)),
    ("totals.lost, gaps", |image| totals(image).lost.gaps_until_ms = Some(0)),
    ("series, start", |image| series(image).time.start = 1),
    ("series, end", |image| series(image).time.end = 1),
    ("total", |image| _ = total(image)),
    ("total.start_ms", |image| total(image).start_ms = 1),
    ("total.end_ms", |image| total(image).end_ms = 1),
    ("total.count", |image| total(image).count = 1),
    ("total.unplanned_ms", |image| total(image).unplanned_ms = 1),
    ("total.exchange_ms", |image| total(image).exchange_ms = 1),
    ("total.planned_ms", |image| total(image).planned_ms = 1),
    ("total.unknown_ms", |image| total(image).unknown_ms = 1),
    ("total.restore_ms", |image| total(image).restore_ms = 1),
    ("total.majority_lost_ms", |image| total(image).majority_lost_ms = 1),
    ("total.failures", |image| total(image).failures = 1),
    ("total.late_failures", |image| total(image).late_failures = 1),
    ("total.longest_ms", |image| total(image).longest_ms = 1),
    ("total.slowest_ms", |image| total(image).slowest_ms = 1),
    ("reported audit", |image| _ = reported(image)),
    ("reported audit, serial", |image| reported(image).serial = Serial(1)),
    ("reported audit, term", |image| reported(image).term = 1),
    ("reported audit, time", |image| reported(image).audit.wall_ms = 1),
    ("reported audit, text", |image| reported(image).audit.reason.push('x')),
    ("job.kind", |image| change_job(image, |last| last.job.kind = JobKind::RestoreDrill)),
    ("job.passed", |image| change_job(image, |last| last.job.passed = true)),
    ("job.duration_ms", |image| change_job(image, |last| last.job.duration_ms += 1)),
    ("job.summary", |image| change_job(image, |last| last.job.summary.clear())),
    ("job.wall_ms", |image| change_job(image, |last| last.job.wall_ms += 1)),
    ("job.passed_ms", |image| change_job(image, |last| last.passed_ms = Some(0))),
    ("job.warning", |image| change_job(image, |last| last.job.warning.push('w'))),
    ("job.interval_ms", |image| change_job(image, |last| last.interval_ms = Some(0))),
    ("permissions_off_ms", |image| decisions(image).permissions_off_ms = Some(0)),
    ("permissions_off_ms, time", |image| decisions(image).permissions_off_ms = Some(1)),
    ("accepted_absences", |image| decisions(image).accepted_absences = [Safeguard::Backups].into()),
    ("accepted_absences, kind", |image| decisions(image).accepted_absences = [Safeguard::Permissions].into()),
    ("silence", |image| _ = silence(image, Some("a"), None)),
    ("silence.code", |image| _ = silence(image, Some("b"), None)),
    ("silence.node", |image| _ = silence(image, None, Some("a"))),
    ("silence.since_ms", |image| silence(image, Some("a"), None).since_ms = 1),
    ("silence.until_ms", |image| silence(image, Some("a"), None).until_ms = 1),
    ("silence.reason", |image| silence(image, Some("a"), None).reason.push('r')),
];

const GAP: Gap = Gap { cause: GapCause::Failed, start_ms: 0, watchdog_ms: 0, end_ms: None };

/// Returns the records of the times in which the strategy `mm` had no bot, and creates them if there are
/// none.
fn gaps(image: &mut Image) -> &mut StrategyGaps {
    let records = Arc::make_mut(&mut image.reliability).bot_gaps.0.entry("mm".parse().expect("a name"));
    records.or_insert(StrategyGaps { since_ms: 0, bot: None, gaps: [].into() })
}

fn set_bot(image: &mut Image, token: u64, ttl_ms: u64, phase: Phase) {
    gaps(image).bot = Some(PresentBot { token: Token::from_u64(token).expect("a token"), ttl_ms, phase });
}

/// Returns the halts of trading of the account `main`, and creates the record if there is none.
fn halts(image: &mut Image) -> &mut AccountHalts {
    Arc::make_mut(&mut image.reliability).halts.0.entry("main".parse().expect("a name")).or_default()
}

fn halt_key(symbol: Option<&str>, cause: HaltCause) -> HaltKey {
    HaltKey { symbol: symbol.map(|symbol| symbol.parse().expect("a name")), cause }
}

/// Adds a past halt of the whole account.
fn end_halt(image: &mut Image, start_ms: i64, end_ms: i64) {
    halts(image).ended.push_back(Halt { key: halt_key(None, HaltCause::Key), start_ms, end_ms });
}

fn totals(image: &mut Image) -> &mut Totals {
    &mut Arc::make_mut(&mut image.reliability).totals
}

/// Returns the series of leases, and creates it if there is none.
fn series(image: &mut Image) -> &mut Series {
    totals(image).leases.get_or_insert_default()
}

/// Adds a total of zeros, and returns it.
fn total(image: &mut Image) -> &mut DayTotal {
    let series = series(image);
    series.totals.push(DayTotal::default());
    &mut series.totals[0]
}

/// Adds an empty copy of an audit record, and returns it.
fn reported(image: &mut Image) -> &mut ReportedAudit {
    let text = String::new;
    let audit = Audit { wall_ms: 0, actor: text(), action: text(), subject: text(), reason: text() };
    let audits = &mut Arc::make_mut(&mut image.reliability).audits.0;
    audits.push_back(ReportedAudit { serial: Serial(0), term: 0, audit });
    &mut audits[0]
}

fn uptime(image: &mut Image) -> &mut Uptime {
    Arc::make_mut(&mut image.reliability).uptime.as_mut().expect("the example has it")
}

fn interruption(image: &mut Image) -> &mut Interruption {
    uptime(image).interruption.as_mut().expect("the example has it")
}

fn decisions(image: &mut Image) -> &mut Decisions {
    &mut Arc::make_mut(&mut image.reliability).decisions
}

/// Adds a silence, and returns it.
fn silence<'a>(image: &'a mut Image, code: Option<&str>, node: Option<&str>) -> &'a mut Silence {
    let scope = SilenceScope { code: code.map(str::to_owned), node: node.map(str::to_owned) };
    let silence = Silence { since_ms: 0, until_ms: 0, reason: String::new() };
    decisions(image).silences.entry(scope).or_insert(silence)
}

/// Changes the example's job. `Jobs` has no mutable access, so it is built anew.
fn change_job(image: &mut Image, change: fn(&mut LastJob)) {
    let mut jobs: Vec<LastJob> = image.reliability.jobs.iter().cloned().collect();
    jobs.iter_mut().for_each(change);
    Arc::make_mut(&mut image.reliability).jobs = jobs.into_iter().collect();
}
