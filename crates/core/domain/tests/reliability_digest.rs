//! The records of outages and jobs for the digest tests: an example, and a change of each field.
//!
//! `digest.rs` applies each of [`CHANGES`] to an image of the state, and asserts that all digests differ. The
//! numbers are arbitrary.

use std::sync::Arc;

use domain::reliability::bot_gaps::{Gap, GapCause, Phase, PresentBot, StrategyGaps};
use domain::reliability::jobs::LastJob;
use domain::reliability::stops::{AccountStops, Stop, StopKey};
use domain::reliability::uptime::Interruption;
use domain::trading::StopCause;
use domain::{
    Image, Job, JobKind, NodeId, Outage, OutageCause, Reliability, TermClock, Token, Uptime, WallClockOffset,
};

use crate::digest::Change;

/// Returns records with one outage, a pending change of leader, and one failed backup.
pub(crate) fn example() -> Reliability {
    let job = Job { kind: JobKind::Backup, passed: false, duration_ms: 1, summary: "s".into(), wall_ms: 2 };
    let uptime = Uptime {
        since_ms: 3,
        clock: TermClock { term: 4, wall_zero: WallClockOffset::from_ns(5) },
        ahead_ms: [(NodeId(6), 7)].into(),
        interruption: Some(Interruption { last_ms: 8, pause_ms_max: 9, cause: None }),
        outages: [Outage { start_ms: 10, end_ms: 11, cause: OutageCause::Crash, term: 12 }].into(),
    };
    Reliability {
        uptime: Some(uptime),
        jobs: [LastJob { job, passed_ms: None }].into_iter().collect(),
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
    ("lacks_voters", |image| Arc::make_mut(&mut image.reliability).lacks_voters = true),
    ("is_disk_low", |image| Arc::make_mut(&mut image.reliability).is_disk_low = true),
    ("stops.account", |image| _ = stops(image)),
    ("stops.since_ms", |image| stops(image).since_ms = 1),
    ("stops.ongoing", |image| stops(image).ongoing = [(stop_key(None, StopCause::Key), 0)].into()),
    ("stops.ongoing, start", |image| stops(image).ongoing = [(stop_key(None, StopCause::Key), 1)].into()),
    ("stops.ongoing, cause", |image| stops(image).ongoing = [(stop_key(None, StopCause::Mode), 0)].into()),
    ("stops.ongoing, symbol", |image| {
        stops(image).ongoing = [(stop_key(Some("X"), StopCause::Key), 0)].into()
    }),
    ("stops.ended", |image| end_stop(image, 0, 0)),
    ("stops.ended, start", |image| end_stop(image, 1, 0)),
    ("stops.ended, end", |image| end_stop(image, 0, 1)),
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
    ("job.kind", |image| change_job(image, |last| last.job.kind = JobKind::RestoreDrill)),
    ("job.passed", |image| change_job(image, |last| last.job.passed = true)),
    ("job.duration_ms", |image| change_job(image, |last| last.job.duration_ms += 1)),
    ("job.summary", |image| change_job(image, |last| last.job.summary.clear())),
    ("job.wall_ms", |image| change_job(image, |last| last.job.wall_ms += 1)),
    ("job.passed_ms", |image| change_job(image, |last| last.passed_ms = Some(0))),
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

/// Returns the stops of trading of the account `main`, and creates the record if there is none.
fn stops(image: &mut Image) -> &mut AccountStops {
    Arc::make_mut(&mut image.reliability).stops.0.entry("main".parse().expect("a name")).or_default()
}

fn stop_key(symbol: Option<&str>, cause: StopCause) -> StopKey {
    StopKey { symbol: symbol.map(|symbol| symbol.parse().expect("a name")), cause }
}

/// Adds a past stop of the whole account.
fn end_stop(image: &mut Image, start_ms: i64, end_ms: i64) {
    stops(image).ended.push_back(Stop { key: stop_key(None, StopCause::Key), start_ms, end_ms });
}

fn uptime(image: &mut Image) -> &mut Uptime {
    Arc::make_mut(&mut image.reliability).uptime.as_mut().expect("the example has it")
}

fn interruption(image: &mut Image) -> &mut Interruption {
    uptime(image).interruption.as_mut().expect("the example has it")
}

/// Changes the example's job. `Jobs` has no mutable access, so it is built anew.
fn change_job(image: &mut Image, change: fn(&mut LastJob)) {
    let mut jobs: Vec<LastJob> = image.reliability.jobs.iter().cloned().collect();
    jobs.iter_mut().for_each(change);
    Arc::make_mut(&mut image.reliability).jobs = jobs.into_iter().collect();
}
