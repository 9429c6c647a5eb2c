//! Conversions of the records of outages, backups and drills.
//!
//! `Uptime` holds the outages. Its `interruption` is the end of a term whose next leader is not recorded yet,
//! and `ahead_ms` is how far the wall clocks of members are ahead of the leader's.

use domain::reliability::jobs::LastJob;
use domain::reliability::uptime::Interruption;
use domain::{
    ClockReading, Job, JobKind, NodeId, Outage, OutageCause, Reliability, Safeguard, TermClock, Uptime,
    WallClockOffset,
};

use crate::decisions::{self, decisions_of};
use crate::error::{enum_of, required_field};
use crate::sorted_rows::ascending;
use crate::stored::{Stored, stored, stored_map};
use crate::{DecodeError, log};

/// Implements the conversions between two enums whose variants have the same names.
macro_rules! same_variants {
    ($name:ident: $($variant:ident),+) => {
        impl From<$name> for log::$name {
            fn from(value: $name) -> Self {
                match value { $($name::$variant => Self::$variant),+ }
            }
        }

        impl From<log::$name> for $name {
            fn from(value: log::$name) -> Self {
                match value { $(log::$name::$variant => Self::$variant),+ }
            }
        }
    };
}

same_variants!(JobKind: Backup, FailoverDrill, RestoreDrill);
same_variants!(Safeguard: Backups, FailoverDrill, RestoreDrill, Permissions, Alerts);
same_variants!(OutageCause: Crash, Timeout, Transfer, Drain, Quorum, Stall, Restart, Recovery, Restore, Clock);

impl From<&Reliability> for log::ReliabilityRow {
    /// Leaves out the records that are a row of their own, `StopsRow`.
    fn from(records: &Reliability) -> Self {
        let Reliability {
            uptime,
            jobs,
            decisions,
            lacks_voters,
            is_disk_low,
            halts: _,
            bot_gaps: _,
            totals: _,
            audits: _,
        } = records;
        let last = |LastJob { job, passed_ms, interval_ms }: &LastJob| log::LastJob {
            job: Some(job.into()),
            passed_ms: *passed_ms,
            interval_ms: *interval_ms,
        };
        Self {
            uptime: uptime.as_ref().map(Into::into),
            jobs: jobs.iter().map(last).collect(),
            lacks_voters: *lacks_voters,
            disk_low: *is_disk_low,
            decisions: decisions::row(decisions),
        }
    }
}

impl TryFrom<log::ReliabilityRow> for Reliability {
    type Error = DecodeError;

    /// Leaves the records of `StopsRow` empty: the caller adds them from that row.
    fn try_from(row: log::ReliabilityRow) -> Result<Self, DecodeError> {
        // There is at most one last job of each kind, in the order of the kinds.
        let mut jobs: Vec<LastJob> = Vec::new();
        for log::LastJob { job, passed_ms, interval_ms } in row.jobs {
            let job: Job = required_field("LastJob.job", job)?.try_into()?;
            ascending("ReliabilityRow.jobs", jobs.last().map(|last| &last.job.kind), &job.kind)?;
            jobs.push(LastJob { job, passed_ms, interval_ms });
        }
        Ok(Self {
            uptime: row.uptime.map(TryInto::try_into).transpose()?,
            jobs: jobs.into_iter().collect(),
            lacks_voters: row.lacks_voters,
            is_disk_low: row.disk_low,
            decisions: decisions_of(row.decisions)?,
            ..Self::default()
        })
    }
}

impl From<&Job> for log::Job {
    fn from(job: &Job) -> Self {
        let Job { kind, passed, duration_ms, summary, warning, wall_ms } = job.clone();
        Self {
            kind: log::JobKind::from(kind).into(),
            passed,
            duration_ms,
            summary: summary.into(),
            warning: warning.into(),
            wall_ms,
        }
    }
}

impl TryFrom<log::Job> for Job {
    type Error = DecodeError;

    fn try_from(job: log::Job) -> Result<Self, DecodeError> {
        let log::Job { kind, passed, duration_ms, summary, warning, wall_ms } = job;
        Ok(Self {
            kind: enum_of::<log::JobKind>("Job.kind", kind)?.into(),
            passed,
            duration_ms,
            summary: summary.into(),
            warning: warning.into(),
            wall_ms,
        })
    }
}

stored! { ClockReading as log::ClockReading { wall_ms, ahead_ms: offsets, paused_ms } }

stored_map! { NodeId => i64 as log::ClockOffset { node => ahead_ms } }

impl From<&Uptime> for log::Uptime {
    fn from(Uptime { since_ms, clock, ahead_ms, interruption, outages }: &Uptime) -> Self {
        let cause_number = |cause| log::OutageCause::from(cause).into();
        let outage = |&Outage { start_ms, end_ms, cause, term, closed_ms }| log::Outage {
            start_ms,
            end_ms,
            cause: cause_number(cause),
            term,
            closed_ms,
        };
        Self {
            since_ms: *since_ms,
            term: clock.term,
            wall_zero_ns: clock.wall_zero.as_ns(),
            offsets: ahead_ms.store(),
            interruption: interruption.map(|Interruption { last_ms, pause_ms_max, cause }| {
                log::Interruption { last_ms, pause_ms_max, cause: cause.map(cause_number) }
            }),
            outages: outages.iter().map(outage).collect(),
        }
    }
}

impl TryFrom<log::Uptime> for Uptime {
    type Error = DecodeError;

    fn try_from(uptime: log::Uptime) -> Result<Self, DecodeError> {
        let log::Uptime { since_ms, term, wall_zero_ns, offsets, interruption, outages } = uptime;
        let cause_of = |cause| enum_of::<log::OutageCause>("Outage.cause", cause).map(OutageCause::from);
        let interruption = interruption.map(|log::Interruption { last_ms, pause_ms_max, cause }| {
            cause.map(cause_of).transpose().map(|cause| Interruption { last_ms, pause_ms_max, cause })
        });
        let outages = outages.into_iter().map(|log::Outage { start_ms, end_ms, cause, term, closed_ms }| {
            cause_of(cause).map(|cause| Outage { start_ms, end_ms, cause, term, closed_ms })
        });
        Ok(Self {
            since_ms,
            clock: TermClock { term, wall_zero: WallClockOffset::from_ns(wall_zero_ns) },
            ahead_ms: Stored::load("Uptime.offsets", offsets)?,
            interruption: interruption.transpose()?,
            outages: outages.collect::<Result<_, _>>()?,
        })
    }
}
