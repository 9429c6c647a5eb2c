//! Golden tests of the records of outages, backups and drills in format version 5.
//!
//! The examples are encoded, and compared with a text file that has one line for each. It is the format on
//! disks, and must never change.

use std::sync::Arc;

use domain::limits::{JOB_SUMMARY_BYTES_MAX, NAME_BYTES_MAX, NOTE_TEXT_BYTES_MAX, OUTAGES_MAX, SILENCES_MAX};
use domain::reliability::decisions::Silence;
use domain::reliability::jobs::LastJob;
use domain::reliability::uptime::Interruption;
use domain::{
    Action, Changes, ClockReading, Digest, FeatureLevel, Image, Job, JobKind, NodeId, Outage, OutageCause,
    Reliability, SilenceScope, TermClock, Uptime, WallClockOffset,
};

use crate::any::digest_of;
use crate::desk::audit;
use crate::format::{entry_line, state_lines};

fn job(kind: JobKind, summary: &str) -> Job {
    Job { kind, passed: true, duration_ms: 1, summary: summary.into(), warning: String::new(), wall_ms: 2 }
}

/// Returns a state with these outages, and with a last job of each kind that has this summary. The other
/// numbers are arbitrary.
fn image(outages: impl IntoIterator<Item = Outage>, summary: &str) -> Image {
    let uptime = Uptime {
        since_ms: 3,
        clock: TermClock { term: 4, wall_zero: WallClockOffset::from_ns(5) },
        ahead_ms: [(NodeId(6), -7)].into(),
        interruption: Some(Interruption { last_ms: 8, pause_ms_max: 9, cause: Some(OutageCause::Restore) }),
        outages: outages.into_iter().collect(),
    };
    let jobs =
        JobKind::ALL.map(|kind| LastJob { job: job(kind, summary), passed_ms: Some(2), interval_ms: None });
    let reliability = Arc::new(Reliability {
        uptime: Some(uptime),
        jobs: jobs.into_iter().collect(),
        ..Reliability::default()
    });
    Image { level: FeatureLevel(5), reliability, ..Image::default() }
}

#[test]
fn encoding_and_digest_are_unchanged() {
    let reading = ClockReading { wall_ms: 1, ahead_ms: [(NodeId(2), -3)].into(), paused_ms: 4 };
    let mut encoded = String::new();
    for (kind, action) in [
        ("clock", Action::RecordClock(Box::new(reading))),
        ("job", Action::RecordJob { job: Box::new(job(JobKind::RestoreDrill, "s")), audit: Some(audit()) }),
    ] {
        encoded.push_str(&entry_line(kind, action));
    }

    let image = image(
        OutageCause::ALL.map(|cause| Outage { start_ms: 10, end_ms: 11, cause, term: 12, closed_ms: 0 }),
        "s",
    );
    encoded.push_str(&state_lines(&image, digest_of(&image)));
    crate::format::assert_golden(&encoded, include_str!("format_5_reliability.txt"));
}

/// These records are not split into parts. So with the most outages and silences, and the longest texts, they
/// must still fit one value of the state store.
#[test]
fn full_records_fit_one_stored_row() {
    let outage = Outage {
        start_ms: i64::MIN,
        end_ms: i64::MAX,
        cause: OutageCause::Clock,
        term: u64::MAX,
        closed_ms: u64::MAX,
    };
    let text = "x".repeat(JOB_SUMMARY_BYTES_MAX);
    let mut image = image([outage; OUTAGES_MAX], &text);

    let records = Arc::make_mut(&mut image.reliability);
    let with_warning =
        |last: &LastJob| LastJob { job: Job { warning: text.clone(), ..last.job.clone() }, ..*last };
    records.jobs = records.jobs.iter().map(with_warning).collect();
    for number in 0..SILENCES_MAX {
        let name = Some(format!("{number:NAME_BYTES_MAX$}"));
        let silence =
            Silence { since_ms: i64::MIN, until_ms: i64::MAX, reason: "x".repeat(NOTE_TEXT_BYTES_MAX) };
        records.decisions.silences.insert(SilenceScope { code: name.clone(), node: name }, silence);
    }

    let changes = Changes::from(image);
    let longest = wire::encode_changes(&changes, Digest(0)).filter_map(|row| Some(row.value?.len())).max();
    assert!(longest < Some(64 * 1024), "{longest:?}");
}
