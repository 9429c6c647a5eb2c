//! The last backup and the last drills, as the commands that ran them have reported them.
//!
//! Earlier drills are in the audit history; earlier backups are not kept.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::JOB_SUMMARY_BYTES_MAX;
use crate::{FeatureLevel, Refusal, level};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobKind {
    Backup = 0,
    FailoverDrill = 1,
    RestoreDrill = 2,
}

impl JobKind {
    pub const ALL: [Self; 3] = [Self::Backup, Self::FailoverDrill, Self::RestoreDrill];
}

/// One finished backup or drill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    pub kind: JobKind,
    pub passed: bool,
    pub duration_ms: u64,
    /// The result, for people. At most [`JOB_SUMMARY_BYTES_MAX`].
    pub summary: String,
    /// The reason why later jobs of this kind can fail, within the same limit. Normally empty, and always
    /// below feature level 7.
    pub warning: String,
    /// Wall time of the record in milliseconds since 1970.
    pub wall_ms: i64,
}

impl Job {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        let longest = self.summary.len().max(self.warning.len());
        if longest <= JOB_SUMMARY_BYTES_MAX { Ok(()) } else { Err(Refusal::TooLarge) }
    }
}

/// The last job of one kind, and the wall time of the last one that passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastJob {
    pub job: Job,
    pub passed_ms: Option<i64>,
    /// The time between the last two that passed. `None` until the job has recurred at feature level 7.
    pub interval_ms: Option<u64>,
}

/// The last job of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jobs(BTreeMap<JobKind, LastJob>);

impl Jobs {
    /// Returns the last job of a kind, passed or not.
    pub fn last(&self, kind: JobKind) -> Option<&Job> {
        self.0.get(&kind).map(|last| &last.job)
    }

    /// Returns the wall time of the last job of a kind that passed, in milliseconds since 1970.
    pub fn last_passed_ms(&self, kind: JobKind) -> Option<i64> {
        self.0.get(&kind)?.passed_ms
    }

    pub fn iter(&self) -> impl Iterator<Item = &LastJob> {
        self.0.values()
    }

    pub(crate) fn record(&mut self, job: Job, level: FeatureLevel) {
        let mut passed_ms = self.last_passed_ms(job.kind);
        let mut interval_ms = self.0.get(&job.kind).and_then(|last| last.interval_ms);
        if job.passed {
            if level >= level::SAFEGUARDS {
                interval_ms = passed_ms.map(|earlier_ms| earlier_ms.abs_diff(job.wall_ms));
            }
            passed_ms = Some(job.wall_ms);
        }

        self.0.insert(job.kind, LastJob { job, passed_ms, interval_ms });
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        for LastJob { job, passed_ms, interval_ms } in self.iter() {
            let Job { kind, passed, duration_ms, summary, warning, wall_ms } = job;
            hasher.bytes(b"job").u64(*kind as u64).u64((*passed).into()).u64(*duration_ms);
            hasher.bytes(summary.as_bytes()).i64(*wall_ms).option(passed_ms.map(i64::cast_unsigned));

            // Digests below feature level 7 lack these two.
            if !warning.is_empty() {
                hasher.bytes(b"warning").bytes(warning.as_bytes());
            }
            if let Some(interval_ms) = interval_ms {
                hasher.bytes(b"interval").u64(*interval_ms);
            }
        }
    }
}

impl FromIterator<LastJob> for Jobs {
    fn from_iter<I: IntoIterator<Item = LastJob>>(jobs: I) -> Self {
        Self(jobs.into_iter().map(|last| (last.job.kind, last)).collect())
    }
}
