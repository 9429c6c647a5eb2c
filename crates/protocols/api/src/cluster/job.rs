//! Records of backups and drills: the action for a `RecordJob` request, and the last jobs for replies.

use domain::limits::JOB_SUMMARY_BYTES_MAX;
use domain::reliability::jobs::LastJob;
use domain::{Action, Audit, Job, JobKind};
use tonic::Status;
use wire::v1;

use crate::refusal::Reason;

/// Returns the action that records a job. A drill also gets a record in the audit history; backups are too
/// frequent for it.
pub(super) fn action(
    job: Option<v1::Job>,
    reason: Option<v1::Reason>,
    wall_ms: i64,
) -> Result<Action, Status> {
    let job = job.ok_or_else(|| Reason::Invalid.status("job: missing"))?;
    // `drill` is the name of the action in the audit history.
    let (kind, drill) = match job.kind() {
        v1::JobKind::Backup => (JobKind::Backup, None),
        v1::JobKind::FailoverDrill => (JobKind::FailoverDrill, Some("drill failover")),
        v1::JobKind::RestoreDrill => (JobKind::RestoreDrill, Some("drill restore")),
        v1::JobKind::Unspecified => {
            return Err(Reason::Invalid.status("job.kind: must be backup, failover drill or restore drill"));
        }
    };

    let v1::Job { kind: _, passed, duration_ms, summary, warning } = job;
    for (field, bytes) in [("summary", summary.len()), ("warning", warning.len())] {
        if bytes > JOB_SUMMARY_BYTES_MAX {
            return Err(Reason::Invalid.status(format!(
                "job.{field}: has {bytes} bytes, and must have at most {JOB_SUMMARY_BYTES_MAX}"
            )));
        }
    }

    let v1::Reason { actor, text } = reason.unwrap_or_default();
    let audit = drill.map(|action| {
        let parts = [summary.clone(), format!("took {duration_ms} ms"), text];
        let reason = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ");
        let subject = if passed { "passed" } else { "failed" }.into();
        Box::new(Audit { wall_ms, actor, action: action.into(), subject, reason })
    });
    Ok(Action::RecordJob {
        job: Box::new(Job { kind, passed, duration_ms, summary, warning, wall_ms }),
        audit,
    })
}

pub(super) fn last_to_wire(last: &LastJob) -> v1::LastJob {
    let Job { kind, passed, duration_ms, summary, warning, wall_ms } = last.job.clone();
    let kind = match kind {
        JobKind::Backup => v1::JobKind::Backup,
        JobKind::FailoverDrill => v1::JobKind::FailoverDrill,
        JobKind::RestoreDrill => v1::JobKind::RestoreDrill,
    };
    let job = v1::Job { kind: kind.into(), passed, duration_ms, summary, warning };
    v1::LastJob {
        job: Some(job),
        at_unix_ms: wall_ms,
        passed_unix_ms: last.passed_ms,
        interval_ms: last.interval_ms,
    }
}
