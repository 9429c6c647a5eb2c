//! The problems of safeguards that a cluster lacks: backups, drills, enforced permissions and alerts.
//!
//! A safeguard is *expected* if set-up has installed it, or if the log shows it: a job has recurred, or
//! permissions were enforced. Permissions are also expected of an exposed node, and backups and alerts with a
//! live venue. Any other cluster, such as that of `tenure dev`, must stay green.

use text::rfc3339_clamped;
use wire::v1::{self, JobKind, Problem, Safeguard};

use crate::decisions::safeguard_name;
use crate::limits::{BACKUP_AGE_MS_MAX, DRILL_AGE_MS_MAX, SCHEDULED_BACKUP_AGE_MS_MAX};
use crate::problem::{Code, about, caused_by};
use crate::survey::Survey;
use crate::trading::because;

struct Safeguards<'a> {
    records: &'a v1::SafeguardRecords,
    /// The name of the cluster if it is from set-up.
    set_up_name: Option<&'a str>,
    has_quorum: bool,
    /// Whether a node has TLS, a listener beyond loopback or a live venue.
    is_exposed: bool,
    /// Whether a node has a live venue.
    is_live: bool,
    /// Whether no node has a receiver or a scraper.
    is_unheard: bool,
}

/// Returns at most one problem for each safeguard whose absence no operator has accepted.
pub(crate) fn problems(survey: &Survey, view: &v1::Diagnosis) -> Vec<Problem> {
    let Some(records) = survey.safeguards() else { return Vec::new() };
    let set_up_name = survey.all_safeguards().find_map(|of_node| of_node.set_up_name.as_deref());
    let safeguards = Safeguards {
        records,
        set_up_name,
        has_quorum: view.leader.is_some(),
        is_exposed: survey.all_safeguards().any(|of_node| of_node.exposed),
        is_live: survey.all_safeguards().any(|of_node| of_node.live),
        is_unheard: survey.all_safeguards().all(|of_node| of_node.unheard),
    };

    let found = [
        (Safeguard::Backups, safeguards.backups()),
        (Safeguard::RestoreDrill, safeguards.restore_drill()),
        (Safeguard::FailoverDrill, safeguards.failover_drill()),
        (Safeguard::Permissions, safeguards.permissions()),
        (Safeguard::Alerts, safeguards.alerts()),
    ];
    let reported = found.into_iter().filter(|(safeguard, _)| !safeguards.is_accepted(*safeguard));
    reported.filter_map(|(_, problem)| problem).collect()
}

impl Safeguards<'_> {
    fn is_accepted(&self, safeguard: Safeguard) -> bool {
        // Without backups there is nothing to restore.
        let covers = |accepted: Safeguard| {
            accepted == safeguard || (accepted == Safeguard::Backups && safeguard == Safeguard::RestoreDrill)
        };
        self.records.accepted_absences().any(covers)
    }

    /// A failed run is no problem by itself, because the next one usually succeeds.
    fn backups(&self) -> Option<Problem> {
        let age_ms_max = self.backup_age_ms_max()?;
        let last = self.last_job(JobKind::Backup).map(|(job, _)| job);

        // The restart of the timer makes a backup at once.
        let back_up = match self.timer_instance() {
            Some(name) => format!(
                "on the machine that pulls backups: systemctl restart tenure-backup@{name}.timer; \
                 its log: journalctl -u tenure-backup@{name}"
            ),
            None => "tenure backup run DIR, and check its timer".to_owned(),
        };

        if let Some(mut what) = self.lapse(JobKind::Backup, "backup", age_ms_max) {
            if let Some(failed) = last.filter(|job| !job.passed) {
                what += &format!("; the last run has failed{}", because(&failed.summary));
            }
            return Some(self.overdue(Code::BackupStale, what, or_accept(&back_up, Safeguard::Backups)));
        }

        let warning = &last.filter(|job| !job.warning.is_empty())?.warning;
        let next = format!("remove the cause, then {back_up}");
        Some(Code::BackupAtRisk.warning(format!("backups are at risk: {warning}"), next))
    }

    /// Returns the age above which the last backup is stale, or `None` if backups are not expected.
    fn backup_age_ms_max(&self) -> Option<i64> {
        if self.set_up_name.is_some() {
            return Some(BACKUP_AGE_MS_MAX);
        }

        // After one backup the schedule is not known yet.
        let Some(interval_ms) = self.interval_ms(JobKind::Backup) else {
            let has_passed =
                self.record_of(JobKind::Backup).is_some_and(|last| last.passed_unix_ms.is_some());
            return self.is_live.then_some(if has_passed {
                SCHEDULED_BACKUP_AGE_MS_MAX
            } else {
                BACKUP_AGE_MS_MAX
            });
        };

        let two_intervals_ms = 0_i64.saturating_add_unsigned(interval_ms.saturating_mul(2));
        Some(two_intervals_ms.clamp(BACKUP_AGE_MS_MAX, SCHEDULED_BACKUP_AGE_MS_MAX))
    }

    fn restore_drill(&self) -> Option<Problem> {
        let run = match self.timer_instance() {
            Some(name) => format!(
                "on the operator's machine: systemctl start tenure-drill@{name}.service tenure-drill@{name}.timer"
            ),
            None => "tenure drill restore DIR".to_owned(),
        };
        let is_expected = self.set_up_name.is_some() || self.interval_ms(JobKind::RestoreDrill).is_some();
        self.drill(JobKind::RestoreDrill, "restore", is_expected, or_accept(&run, Safeguard::RestoreDrill))
    }

    /// Set-up installs no timer for it, because it moves the leadership.
    fn failover_drill(&self) -> Option<Problem> {
        let next = or_accept("tenure drill failover --yes", Safeguard::FailoverDrill);
        let is_expected = self.interval_ms(JobKind::FailoverDrill).is_some();
        self.drill(JobKind::FailoverDrill, "failover", is_expected, next)
    }

    /// Returns the problem of a drill that has failed, or that is expected and overdue.
    fn drill(&self, kind: JobKind, name: &str, is_expected: bool, next: String) -> Option<Problem> {
        if let Some((job, at_ms)) = self.last_job(kind)
            && !job.passed
        {
            let what = format!("the last {name} drill has failed{}", because(&job.summary));
            let problem = Code::DrillFailed.warning(what, format!("remove the cause, then {next}"));
            return Some(about(name, Problem { since_unix_ms: Some(at_ms), ..problem }));
        }

        let what = self.lapse(kind, &format!("{name} drill"), DRILL_AGE_MS_MAX).filter(|_| is_expected)?;
        Some(about(name, self.overdue(Code::DrillOverdue, what, next)))
    }

    fn permissions(&self) -> Option<Problem> {
        // A new member has no records, and enforces nothing, until it has received the state.
        let needs_them =
            (self.is_exposed || self.set_up_name.is_some()) && self.records.since_unix_ms.is_some();
        let since_unix_ms = self.records.permissions_off_unix_ms;
        let is_expected = needs_them || since_unix_ms.is_some();
        if self.records.enforced || !is_expected {
            return None;
        }

        // A cluster that has always been open lacks the users too.
        let (state, enforce) = match since_unix_ms.is_some() || self.set_up_name.is_some() {
            true => ("switched off", "tenure user enforce on --reason WHY"),
            false => ("not enforced", "give each client a login, by docs/security.md#enforce-permissions"),
        };
        let what = format!("permissions are {state}: every client can trade, and change the cluster");
        let next = or_accept(enforce, Safeguard::Permissions);
        let problem = if self.is_exposed {
            Code::PermissionsOff.critical(what, next)
        } else {
            Code::PermissionsOff.warning(what, next)
        };
        Some(Problem { since_unix_ms, ..problem })
    }

    fn alerts(&self) -> Option<Problem> {
        let what = "no problem reaches a person: there is no receiver, and nobody reads the metrics";
        let next = or_accept("tenure setup notify DIR KIND=FILE", Safeguard::Alerts);
        (self.is_live && self.is_unheard).then(|| Code::AlertsOff.warning(what, next))
    }

    /// Describes the time without a passed job, if it exceeds `age_ms_max`.
    fn lapse(&self, kind: JobKind, noun: &str, age_ms_max: i64) -> Option<String> {
        let v1::SafeguardRecords { at_unix_ms: now_ms, since_unix_ms, restored_unix_ms, .. } = *self.records;

        // A restored state has the jobs of the lost cluster, and its timers need time for their first run.
        let passed_ms = self.record_of(kind).and_then(|last| last.passed_unix_ms);
        let since_ms = passed_ms.max(restored_unix_ms).or(since_unix_ms)?;
        let since = rfc3339_clamped(since_ms);

        // A job that a wrong clock has dated far ahead must not hide a lapse until then.
        if since_ms.saturating_sub(now_ms) > age_ms_max {
            return Some(format!("the last {noun} is dated in the future, at {since}"));
        }
        (now_ms.saturating_sub(since_ms) > age_ms_max)
            .then(|| format!("no {noun} has succeeded since {since}"))
    }

    /// Returns the problem of a lapse. Without a quorum no job is recorded.
    fn overdue(&self, code: Code, what: String, next: String) -> Problem {
        caused_by((!self.has_quorum).then_some(Code::NoQuorum), code.warning(what, next))
    }

    /// Returns the last job of a kind with its time, unless it is of the cluster before a restore.
    fn last_job(&self, kind: JobKind) -> Option<(&v1::Job, i64)> {
        let last =
            self.record_of(kind).filter(|last| Some(last.at_unix_ms) >= self.records.restored_unix_ms)?;
        Some((last.job.as_ref()?, last.at_unix_ms))
    }

    /// Returns the time between the last two passed jobs of a kind, or `None` if it has not recurred.
    fn interval_ms(&self, kind: JobKind) -> Option<u64> {
        self.record_of(kind)?.interval_ms
    }

    fn record_of(&self, kind: JobKind) -> Option<&v1::LastJob> {
        self.records.jobs.iter().find(|last| last.job.as_ref().is_some_and(|job| job.kind() == kind))
    }

    /// Returns the name after the `@` in the units of set-up.
    fn timer_instance(&self) -> Option<&str> {
        self.set_up_name.filter(|name| !name.is_empty())
    }
}

/// Returns a next step with its alternative, which is to do without the safeguard.
fn or_accept(next: &str, safeguard: Safeguard) -> String {
    let name = safeguard_name(safeguard);
    format!("{next}; or, to do without: tenure safeguard accept-absence {name} --reason WHY")
}
