//! Lost safeguards, tokens near their end, and the notes of the operators' decisions. The records of each
//! cluster begin at time 0.

use diagnosis::limits::{
    BACKUP_AGE_MS_MAX, DRILL_AGE_MS_MAX, SCHEDULED_BACKUP_AGE_MS_MAX, SHORT_TOKEN_LIFE_MS_MAX,
    SUCCEEDED_TOKEN_IDLE_MS_MAX, TOKEN_IDLE_MS_MAX, TOKEN_WARNING_MS,
};
use wire::v1::{self, JobKind, Safeguard, SafeguardRecords, Severity, TokenUse};

use super::{DAY_MS, codes, diagnose_with};

const HOUR_MS: i64 = DAY_MS / 24;
const YEAR_MS: i64 = 365 * DAY_MS;

/// The expiry of [`token`].
const END_MS: i64 = 90 * DAY_MS;

/// Returns the records of a cluster that never had a safeguard, at this time.
fn dev(at_unix_ms: i64) -> SafeguardRecords {
    SafeguardRecords { at_unix_ms, since_unix_ms: Some(0), ..Default::default() }
}

/// Returns the records of a cluster from set-up with these jobs.
fn set_up(at_unix_ms: i64, jobs: Vec<v1::LastJob>) -> SafeguardRecords {
    SafeguardRecords { set_up_name: Some("desk".into()), enforced: true, jobs, ..dev(at_unix_ms) }
}

fn passed(kind: JobKind, at_unix_ms: i64) -> v1::LastJob {
    let job = Some(v1::Job { kind: kind.into(), passed: true, ..Default::default() });
    v1::LastJob { job, at_unix_ms, passed_unix_ms: Some(at_unix_ms), interval_ms: None }
}

/// Returns a job that has passed twice, last at time 0.
fn recurred(kind: JobKind, interval_ms: i64) -> v1::LastJob {
    v1::LastJob { interval_ms: Some(interval_ms.cast_unsigned()), ..passed(kind, 0) }
}

/// Returns a job that has passed at time 0, and failed later.
fn failed(kind: JobKind, at_unix_ms: i64) -> v1::LastJob {
    let job = Some(v1::Job { kind: kind.into(), summary: "no space".into(), ..Default::default() });
    v1::LastJob { job, at_unix_ms, ..passed(kind, 0) }
}

/// Returns the diagnosis of three nodes with these records.
fn diagnosis(records: SafeguardRecords) -> v1::Diagnosis {
    diagnose_with(|answers| answers.iter_mut().for_each(|answer| answer.safeguards = Some(records.clone())))
}

/// Returns the codes of the problems, separated by spaces.
fn found(records: SafeguardRecords) -> String {
    codes(&diagnosis(records)).join(" ")
}

#[test]
fn cluster_without_safeguards_stays_green() {
    let once = [JobKind::Backup, JobKind::RestoreDrill, JobKind::FailoverDrill].map(|kind| passed(kind, 0));
    assert_eq!(found(dev(YEAR_MS)), "");
    assert_eq!(found(SafeguardRecords { jobs: once.into(), ..dev(YEAR_MS) }), "");
}

#[test]
fn timers_that_never_ran_become_overdue() {
    let at = |now_ms| found(set_up(now_ms, Vec::new()));
    assert_eq!(at(BACKUP_AGE_MS_MAX), "");
    assert_eq!(at(BACKUP_AGE_MS_MAX + 1), "backup_stale");
    assert_eq!(at(DRILL_AGE_MS_MAX), "backup_stale");
    assert_eq!(at(DRILL_AGE_MS_MAX + 1), "backup_stale drill_overdue", "only the restore drill has a timer");
}

#[test]
fn own_schedule_allows_twice_its_interval() {
    for (interval_ms, age_ms_max) in
        [(1, BACKUP_AGE_MS_MAX), (6 * HOUR_MS, 12 * HOUR_MS), (YEAR_MS, SCHEDULED_BACKUP_AGE_MS_MAX)]
    {
        let at = |now_ms| {
            found(SafeguardRecords { jobs: vec![recurred(JobKind::Backup, interval_ms)], ..dev(now_ms) })
        };
        assert_eq!([age_ms_max, age_ms_max + 1].map(at), ["", "backup_stale"], "{interval_ms}");
    }
    assert_eq!(found(set_up(3 * HOUR_MS, vec![recurred(JobKind::Backup, DAY_MS)])), "backup_stale");
}

#[test]
fn recurring_drills_become_overdue() {
    let jobs = vec![recurred(JobKind::FailoverDrill, 1), recurred(JobKind::RestoreDrill, 1)];
    let overdue = diagnosis(SafeguardRecords { jobs, ..dev(DRILL_AGE_MS_MAX + 1) });
    assert_eq!(codes(&overdue), ["drill_overdue"; 2]);
    assert_eq!(
        Vec::from_iter(overdue.problems.iter().map(|problem| &*problem.subject)),
        ["restore", "failover"]
    );
}

#[test]
fn stale_backup_names_its_failed_run() {
    let jobs = vec![failed(JobKind::Backup, HOUR_MS)];
    assert_eq!(found(set_up(HOUR_MS, jobs.clone())), "", "the next run can succeed");

    let v1::Problem { what, next, .. } = diagnosis(set_up(3 * HOUR_MS, jobs)).problems.remove(0);
    assert!(what.ends_with("; the last run has failed (no space)"), "{what}");
    assert!(next.contains("systemctl restart tenure-backup@desk.timer;"), "{next}");
    assert!(next.ends_with("tenure safeguard accept-absence backups --reason WHY"), "{next}");
}

#[test]
fn warning_of_backup_is_one_problem() {
    let mut backup = passed(JobKind::Backup, 0);
    backup.job.get_or_insert_default().warning = "the disk fills".into();
    let at = |now_ms| found(set_up(now_ms, vec![backup.clone()]));
    assert_eq!([0, 3 * HOUR_MS].map(at), ["backup_at_risk", "backup_stale"]);
}

#[test]
fn failed_drill_is_a_problem_everywhere() {
    let with = |job| found(SafeguardRecords { jobs: vec![job], ..dev(1) });
    assert_eq!(with(failed(JobKind::FailoverDrill, 1)), "drill_failed");
    assert_eq!(with(passed(JobKind::FailoverDrill, 1)), "");

    let jobs = vec![passed(JobKind::Backup, YEAR_MS), failed(JobKind::RestoreDrill, 1)];
    assert_eq!(found(set_up(YEAR_MS, jobs)), "drill_failed", "it is not overdue as well");
}

#[test]
fn restore_starts_backups_and_drills_anew() {
    let after = |ms: i64| {
        let jobs = vec![passed(JobKind::Backup, 0), failed(JobKind::RestoreDrill, 1)];
        found(SafeguardRecords { restored_unix_ms: Some(YEAR_MS), ..set_up(YEAR_MS + ms, jobs) })
    };
    assert_eq!([BACKUP_AGE_MS_MAX, BACKUP_AGE_MS_MAX + 1].map(after), ["", "backup_stale"]);
    assert_eq!(after(DRILL_AGE_MS_MAX + 1), "backup_stale drill_overdue");
}

#[test]
fn backup_from_future_hides_no_lapse() {
    let dated = |at_ms| found(set_up(0, vec![passed(JobKind::Backup, at_ms)]));
    assert_eq!([BACKUP_AGE_MS_MAX, BACKUP_AGE_MS_MAX + 1].map(dated), ["", "backup_stale"]);
}

#[test]
fn clock_of_leader_judges_ages() {
    let ahead_at = |index: usize| {
        let diagnosis = diagnose_with(|answers| {
            answers.iter_mut().for_each(|answer| answer.safeguards = Some(set_up(0, Vec::new())));
            answers[index].safeguards = Some(set_up(DAY_MS, Vec::new()));
        });
        codes(&diagnosis).join(" ")
    };
    assert_eq!([0, 1, 2].map(ahead_at), ["backup_stale", "", ""]);
}

/// Only node 3 is upgraded.
#[test]
fn mixed_cluster_reports_stale_backup() {
    let mixed = diagnose_with(|answers| answers[2].safeguards = Some(set_up(DAY_MS, Vec::new())));
    assert_eq!(codes(&mixed), ["backup_stale"]);
}

#[test]
fn lost_quorum_explains_stale_backup() {
    let alone = diagnose_with(|answers| {
        answers.truncate(1);
        answers[0].proven_term = None;
        answers[0].safeguards = Some(set_up(DAY_MS, Vec::new()));
    });
    let stale = alone.problems.iter().find(|problem| problem.code == "backup_stale").unwrap();
    assert_eq!(stale.caused_by.as_deref(), Some("no_quorum"));
}

#[test]
fn permissions_are_missed_where_they_were() {
    let switched_off = SafeguardRecords { permissions_off_unix_ms: Some(0), ..dev(0) };
    assert_eq!(found(switched_off), "permissions_off");

    // An old state has no such time.
    let open = SafeguardRecords { enforced: false, ..set_up(0, Vec::new()) };
    assert_eq!(found(open.clone()), "permissions_off");
    assert_eq!(found(SafeguardRecords { since_unix_ms: None, ..open }), "", "a member without a state");
}

#[test]
fn open_cluster_is_critical_if_it_is_exposed() {
    let exposed = SafeguardRecords { exposed: true, ..dev(0) };
    let problems = diagnosis(exposed.clone()).problems;
    assert_eq!((&*problems[0].code, problems[0].severity()), ("permissions_off", Severity::Critical));

    let accepted_absences = vec![Safeguard::Permissions.into()];
    assert_eq!(found(SafeguardRecords { accepted_absences, ..exposed }), "");
}

#[test]
fn live_venue_needs_alerts() {
    let unheard = SafeguardRecords { unheard: true, enforced: true, ..dev(0) };
    assert_eq!(found(unheard.clone()), "");
    assert_eq!(found(SafeguardRecords { live: true, ..unheard }), "alerts_off");
}

#[test]
fn live_venue_needs_backups() {
    let live = |at_ms, jobs| found(SafeguardRecords { live: true, enforced: true, jobs, ..dev(at_ms) });
    assert_eq!(live(BACKUP_AGE_MS_MAX, Vec::new()), "");
    assert_eq!(live(BACKUP_AGE_MS_MAX + 1, Vec::new()), "backup_stale");

    // The first backup can be a daily one.
    assert_eq!(live(SCHEDULED_BACKUP_AGE_MS_MAX, vec![passed(JobKind::Backup, 0)]), "");
    assert_eq!(live(SCHEDULED_BACKUP_AGE_MS_MAX + 1, vec![passed(JobKind::Backup, 0)]), "backup_stale");
}

#[test]
fn accepted_absence_turns_problem_into_note() {
    let accepting = |safeguard: Safeguard| {
        let accepted_absences = vec![i32::from(safeguard)];
        diagnosis(SafeguardRecords { accepted_absences, enforced: false, ..set_up(YEAR_MS, Vec::new()) })
    };
    assert_eq!(codes(&accepting(Safeguard::Permissions)), ["backup_stale", "drill_overdue"]);
    assert_eq!(codes(&accepting(Safeguard::RestoreDrill)), ["backup_stale", "permissions_off"]);

    let without_backups = accepting(Safeguard::Backups);
    assert_eq!(codes(&without_backups), ["permissions_off"]);
    assert_eq!(without_backups.notes[0].what, "an operator has accepted the absence of backups");
}

#[test]
fn silence_is_note_and_hides_nothing() {
    let code = Some("backup_stale".to_owned());
    let silences = vec![v1::Silence { code, node: None, until_unix_ms: 2 * DAY_MS, reason: "moving".into() }];
    let silenced = diagnosis(SafeguardRecords { silences, ..set_up(DAY_MS, Vec::new()) });
    assert_eq!(codes(&silenced), ["backup_stale"]);

    let expected = "notifications about backup_stale are silenced until 1970-01-03T00:00:00.000Z (moving)";
    assert_eq!(silenced.notes[0].what, expected);
}

/// Returns a token for 90 days that was in use from its issue until this time.
fn token(last_unix_ms: i64) -> TokenUse {
    let user = "bot".to_owned();
    TokenUse { id: 7, user, issued_unix_ms: 0, expires_unix_ms: Some(END_MS), first_unix_ms: 0, last_unix_ms }
}

/// Returns a later token of the same user that does not expire.
fn successor(first_unix_ms: i64) -> TokenUse {
    TokenUse { id: 8, expires_unix_ms: None, first_unix_ms, ..token(first_unix_ms) }
}

/// Returns the severity of the only problem, if there is one. Each token was used at another node.
fn severity(now_ms: i64, tokens: &[TokenUse]) -> Option<Severity> {
    let diagnosis = diagnose_with(|answers| {
        for (index, answer) in answers.iter_mut().rev().enumerate() {
            let tokens = Vec::from_iter(tokens.get(index).cloned());
            answer.safeguards = Some(SafeguardRecords { tokens, enforced: true, ..dev(now_ms) });
        }
    });
    assert!(diagnosis.problems.len() <= 1, "{:?}", diagnosis.problems);
    diagnosis.problems.first().map(v1::Problem::severity)
}

#[test]
fn token_warns_and_then_becomes_critical() {
    let with_left = |left_ms: i64| severity(END_MS - left_ms, &[token(END_MS - left_ms)]);
    assert_eq!([TOKEN_WARNING_MS + 1, TOKEN_WARNING_MS].map(with_left), [None, Some(Severity::Warning)]);
    assert_eq!(
        [2 * DAY_MS + 1, 2 * DAY_MS].map(with_left),
        [Some(Severity::Warning), Some(Severity::Critical)]
    );
}

#[test]
fn shorter_life_warns_later_or_never() {
    let with = |life_ms: i64, left_ms: i64| {
        let now_ms = END_MS - left_ms;
        severity(now_ms, &[TokenUse { issued_unix_ms: END_MS - life_ms, ..token(now_ms) }])
    };
    assert_eq!([with(3 * DAY_MS, DAY_MS + 1), with(3 * DAY_MS, DAY_MS)], [None, Some(Severity::Warning)]);
    assert_eq!(with(SHORT_TOKEN_LIFE_MS_MAX + 1, 0), Some(Severity::Critical));
    assert_eq!(with(SHORT_TOKEN_LIFE_MS_MAX, 0), None);
}

/// The limit is the same before and after the expiry, which must not end the problem.
#[test]
fn idle_token_ceases_to_be_in_use() {
    for now_ms in [END_MS - 1, END_MS] {
        let idle_for = |idle_ms: i64| severity(now_ms, &[token(0), token(now_ms - idle_ms)]);
        assert_eq!(
            [TOKEN_IDLE_MS_MAX, TOKEN_IDLE_MS_MAX + 1].map(idle_for),
            [Some(Severity::Critical), None]
        );
    }
}

#[test]
fn successor_ends_problem_of_unused_token() {
    let last_ms = END_MS - DAY_MS;
    let beside =
        |later: TokenUse, idle_ms: i64| severity(last_ms + idle_ms, &[token(last_ms), later]).is_some();
    assert!(!beside(successor(last_ms + 1), 1));

    // The standby has had the successor earlier than the bot.
    assert!(beside(successor(last_ms), SUCCEEDED_TOKEN_IDLE_MS_MAX));
    assert!(!beside(successor(last_ms), SUCCEEDED_TOKEN_IDLE_MS_MAX + 1));

    assert!(beside(TokenUse { user: "other".into(), ..successor(last_ms + 1) }, 1));
    assert!(beside(TokenUse { id: 6, ..successor(last_ms + 1) }, 1));
}

#[test]
fn next_step_replaces_token_by_its_like() {
    let tokens = vec![token(END_MS)];
    let jobs = vec![passed(JobKind::Backup, END_MS), passed(JobKind::RestoreDrill, END_MS)];
    let of_folder =
        diagnosis(SafeguardRecords { tokens: tokens.clone(), ..set_up(END_MS, jobs) }).problems.remove(0);
    assert!(of_folder.next.contains("tenure setup rotate DIR, then"), "{of_folder:?}");

    let unenforced = diagnosis(SafeguardRecords { tokens, ..dev(END_MS) }).problems.remove(0);
    assert_eq!((unenforced.severity(), &*unenforced.subject), (Severity::Warning, "7"));
    let expected = "tenure token issue bot --expires 90d, give it to its client, then tenure token revoke 7";
    assert_eq!(unenforced.next, expected);
}
