//! The beginning and the end of every drill on the live cluster: rights, lock and health; then the record and
//! the result.

use std::time::Instant;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, say, warn};
use domain::limits::JOB_SUMMARY_BYTES_MAX;
use serde::Serialize;
use tenure_client::{Client, request_id};
use tenure_json::diagnosis::Diagnosis;
use wire::v1::{self, JobKind, UserRole};

use super::health;
use super::limits::LEASE;
use super::lock::Lock;
use super::steps::{Step, Steps, millis};
use crate::cluster::status::diagnose;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Failover,
    Restore,
    Exchange,
}

/// A drill that holds the lock of a healthy cluster.
pub struct Drill {
    pub client: Client,
    /// The state of the live cluster at the beginning.
    pub cluster: Diagnosis,
    pub reason: v1::Reason,
    pub lock: Lock,
    pub steps: Steps,
    kind: Kind,
    format: Format,
    started: Instant,
}

#[derive(Serialize)]
struct Verdict<'a, F> {
    passed: bool,
    summary: &'a str,
    /// The drill is in the audit history.
    recorded: bool,
    duration_ms: u64,
    #[serde(flatten)]
    figures: F,
    #[serde(flatten)]
    steps: Listed<'a>,
}

/// The steps under their key in JSON.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Listed<'a> {
    Steps(&'a [Step]),
    Checks(&'a [Step]),
}

impl Kind {
    pub fn moves_leadership(self) -> bool {
        self != Self::Restore
    }

    /// Returns the kind of its record. An exchange drill has none: it shows nothing about the readiness of
    /// this cluster.
    fn job(self) -> Option<JobKind> {
        match self {
            Self::Failover => Some(JobKind::FailoverDrill),
            Self::Restore => Some(JobKind::RestoreDrill),
            Self::Exchange => None,
        }
    }
}

impl Drill {
    /// Takes the lock, or refuses the drill. The caller must end with [`Self::refuse`] or [`Self::finish`].
    pub async fn begin(client: &Client, kind: Kind, reason: v1::Reason, format: Format) -> Result<Self> {
        let started = Instant::now();
        if !diagnose(client).await?.quorum {
            let message = "no quorum: a drill needs a healthy cluster; nothing was changed";
            return Err(Failure::new(Exit::NoQuorum, "NO_QUORUM", message, "tenure status").into());
        }
        check_rights(client, kind).await?;

        // The lock first: the problems that another drill causes are not the reason to report.
        let mut lock = Lock::acquire(client).await?;
        match lock.guard(health::require(client, kind)).await {
            Ok(cluster) => {
                let client = client.clone();
                let steps = Steps::new(format);
                Ok(Self { client, cluster, reason, lock, steps, kind, format, started })
            }
            Err(failure) => {
                lock.release().await;
                Err(failure.into())
            }
        }
    }

    /// Ends a drill that has done nothing yet.
    pub async fn refuse(self, failure: Failure) -> Result<()> {
        self.lock.release().await;
        Err(failure.into())
    }

    /// Records and prints the result. `success` is the summary if no step has failed.
    pub async fn finish(self, figures: impl Serialize, success: String) -> Result<()> {
        let failed = self.steps.first_failed();
        let summary = failed.map_or(success, |step| format!("{}: {}", step.name, step.message));
        let passed = failed.is_none();
        let duration_ms = millis(self.started.elapsed());

        // A record that cannot be written is only a warning, and does not change the result.
        let recorded = match self.kind.job() {
            Some(kind) => {
                self.record(kind, passed, duration_ms, &summary).await.inspect_err(|why| warn(why)).is_ok()
            }
            None => false,
        };
        self.lock.release().await;

        if self.format.is_json() {
            let steps = self.steps.all();
            let steps =
                if self.kind == Kind::Exchange { Listed::Checks(steps) } else { Listed::Steps(steps) };
            let verdict = Verdict { passed, summary: &summary, recorded, duration_ms, figures, steps };
            self.format.one(&verdict, |_| "")?;
        } else if passed {
            say(&format!("passed: {summary}"));
        }

        let Some(Step { next, .. }) = failed else { return Ok(()) };
        Err(Failure::new(Exit::Error, "DRILL_FAILED", format!("the drill failed at {summary}"), next).into())
    }

    /// Writes the result into the audit history. The error is a warning for the operator.
    async fn record(
        &self,
        kind: JobKind,
        passed: bool,
        duration_ms: u64,
        summary: &str,
    ) -> Result<(), String> {
        let summary = summary[..summary.floor_char_boundary(JOB_SUMMARY_BYTES_MAX)].to_owned();
        let job = v1::Job { kind: kind.into(), passed, duration_ms, summary, warning: String::new() };
        let request = v1::RecordJobRequest {
            job: Some(job),
            reason: Some(self.reason.clone()),
            request_id: request_id(),
        };

        let call = async |node| Client::cluster(node).record_job(request.clone()).await;
        self.client.call_repeatable(call).await.map(drop).map_err(|error| match Failure::from(error) {
            Failure { exit: Exit::Unknown, message, .. } => {
                format!("it is unknown whether the drill is recorded: {message}")
            }
            Failure { message, .. } => format!("the drill is not recorded: {message}"),
        })
    }
}

/// Refuses a user who could begin the drill but not complete it, or who would not see every account.
async fn check_rights(client: &Client, kind: Kind) -> Result<(), Failure> {
    let login =
        client.call_any(async |node| Client::access(node).who_am_i(v1::WhoAmIRequest {}).await).await?;

    // Nothing is missing without enforcement, for an admin, or at the admin socket, which has no user.
    let Some(user) = login.user.filter(|user| login.enforced && user.role() != UserRole::Admin) else {
        return Ok(());
    };

    // A grant would take this role from the user, and with it the backups.
    if user.role() == UserRole::Backup {
        if kind == Kind::Restore {
            return Ok(());
        }
        let message = format!("user {} has the role backup, which can run only the restore drill", user.name);
        let next = "log in as an operator or an admin";
        return Err(Failure::new(Exit::NotPermitted, "ACCESS_DENIED", message, next));
    }

    // Each missing permission is named by the flag of `tenure user grant` that gives it.
    let is_operator = user.role() == UserRole::Operator;
    let scope = user.scope.unwrap_or_default();
    let has_lease = scope.lease_prefixes.iter().any(|prefix| LEASE.starts_with(prefix));
    let missing = [
        (!is_operator).then(|| "--role operator".to_owned()),
        (!has_lease).then(|| format!("--lease-prefix {LEASE}")),
        (kind.moves_leadership() && !scope.all_accounts).then(|| "--all-accounts".to_owned()),
    ];
    let missing = Vec::from_iter(missing.into_iter().flatten()).join(" ");
    if missing.is_empty() {
        return Ok(());
    }

    let message = format!("user {} lacks permissions that this drill needs: {missing}", user.name);
    let next = format!("tenure user grant {} {missing}", user.name);
    Err(Failure::new(Exit::NotPermitted, "ACCESS_DENIED", message, &next))
}
