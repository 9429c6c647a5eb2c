//! The service level objectives of `docs/service-levels.md`, judged by the records of a period.
//!
//! An objective that the records cannot prove or disprove has no verdict.

use std::collections::BTreeMap;

use serde::Serialize;
use tenure_json::availability::TakeOver;
use wire::v1;

use super::document::{duration, percent};
use super::records::Records;
use super::reliability::Outage;

/// Share of the time in which a gateway account must be open.
pub(super) const ACCOUNTS_OPEN_MIN: f64 = 0.999;

/// Longest time from a failure until trading goes on.
pub(super) const RECOVERY_MS_MAX: u64 = 30_000;

/// Longest time from the failure of a bot until its standby works.
const TAKE_OVER_MS_MAX: u64 = 30_000;

/// Longest time for a restore.
const RESTORE_MS_MAX: u64 = 15 * 60_000;

/// Greatest age of the last backup: a restore loses everything after it.
const BACKUP_AGE_MS_MAX: u64 = 2 * 3_600_000;

#[derive(Serialize)]
pub(super) struct Objective {
    pub(super) name: &'static str,
    pub(super) objective: &'static str,
    /// The result, for people.
    pub(super) measured: String,
    /// `None` if the records cannot decide it.
    pub(super) met: Option<bool>,
}

/// A verdict, and the measurement behind it.
type Verdict = (Option<bool>, String);

pub(super) fn judge(records: &Records, outages: &[Outage]) -> Vec<Objective> {
    let latency = (None, "not in the history; the metrics have it".to_owned());
    let leases = restore(records).unwrap_or_else(|| leases(&records.leases));

    // Without records of stops, the outages give at least a bound.
    let accounts = restore(records)
        .or_else(|| worst_account(&records.leases))
        .unwrap_or_else(|| closures_by_outages(records, outages));

    let rows = [
        ("lease_availability", "leases available 99.99 % of the time", leases),
        ("accounts_open", "gateway accounts open 99.9 % of the time", accounts),
        ("order_latency", "99 % of orders answered by the exchange within 1 s", latency),
        ("failover_time", "trading again within 30 s of a failure", failover_time(records, outages)),
        ("restore_time", "a restore within 15 minutes", restore_time(records)),
        ("data_loss", "a restore loses at most 2 hours", data_loss(records)),
        ("take_over_time", "a standby bot works within 30 s of a failure", take_over_time(&records.leases)),
    ];
    rows.map(|(name, objective, (met, measured))| Objective { name, objective, measured, met }).into()
}

/// Nobody restores a cluster that works, so a period with a restore meets no objective of availability.
fn restore(records: &Records) -> Option<Verdict> {
    let restore = records.leases.unknown.iter().find(|gap| gap.cause == "restore")?;
    Some((
        Some(false),
        format!("the cluster was restored, and nothing is known of {}", duration(restore.duration_ms)),
    ))
}

/// Returns `None` if no account has records of its stops.
fn worst_account(period: &v1::AvailabilityResponse) -> Option<Verdict> {
    let recorded = period.trading.iter().filter_map(|account| Some((account.availability?, account)));
    let (availability, worst) = recorded.min_by(|(one, _), (other, _)| one.total_cmp(other))?;

    let share = percent(availability);
    let down = duration(worst.downtime_ms);
    let measured = format!("{share} for account {}, which was stopped for {down}", worst.account);
    Some((Some(availability >= ACCOUNTS_OPEN_MIN), measured))
}

fn leases(leases: &v1::AvailabilityResponse) -> Verdict {
    let Some(availability) = leases.availability else { return (None, "no records".into()) };
    let recorded = duration(leases.up_ms + leases.downtime_ms);
    (Some(availability >= leases.objective), format!("{} of {recorded} with records", percent(availability)))
}

/// Below feature level 6 the history shows closures by outages and failovers, but not those by faults of an
/// account. So it can only disprove the objective.
fn closures_by_outages(records: &Records, outages: &[Outage]) -> Verdict {
    let v1::AvailabilityResponse { to_unix_ms, up_ms, downtime_ms, .. } = records.leases;
    // For each account: the time that it was closed, and the end of its last closure. Closures can overlap.
    let mut closed: BTreeMap<&str, (u64, i64)> = BTreeMap::new();
    for outage in outages {
        for recovery in &outage.trading {
            let (closed_ms, counted_until_ms) = closed.entry(&recovery.account).or_default();

            // Count only the part after the last closure, and within the period. An account that has not
            // recovered is closed until the period ends.
            let end_ms = outage.at_ms.saturating_add_unsigned(recovery.recovered_ms.unwrap_or(u64::MAX));
            let start_ms = outage.at_ms.max(*counted_until_ms);
            *counted_until_ms = end_ms.min(to_unix_ms).max(start_ms);
            *closed_ms += counted_until_ms.abs_diff(start_ms);
        }
    }

    // The account that was closed longest decides.
    let Some((account, (closed_ms, _))) = closed.into_iter().max_by_key(|(_, (closed_ms, _))| *closed_ms)
    else {
        return (None, "no closure by an outage is known; the metrics have the others".into());
    };
    let open = (1.0 - closed_ms as f64 / (up_ms + downtime_ms).max(1) as f64).max(0.0);
    let measured =
        format!("at most {}: outages closed account {account} for {}", percent(open), duration(closed_ms));
    ((open < ACCOUNTS_OPEN_MIN).then_some(false), measured)
}

fn failover_time(records: &Records, outages: &[Outage]) -> Verdict {
    let failures = || outages.iter().filter(|outage| !outage.planned);
    let to_ms = records.leases.to_unix_ms;

    // An outage can lie partly outside the period, or still go on: `unconfirmed` is the time after the node's
    // last log entry.
    let is_whole =
        !records.cuts_outage() && records.leases.unknown.iter().all(|gap| gap.cause != "unconfirmed");
    let Some(longest_ms) = failures().map(|outage| outage.least_recovery_ms(to_ms)).max() else {
        let has_full_records = records.leases.availability.is_some() && is_whole;
        return (has_full_records.then_some(true), "no failure is recorded".into());
    };

    // One late failure disproves the objective. Only complete records can prove it.
    let late = failures().filter(|outage| outage.is_late(to_ms)).count();
    let is_complete =
        is_whole && records.audits.is_some() && failures().all(|outage| outage.recovered_ms.is_some());
    let count = failures().count();
    let longest = duration(longest_ms);
    let at_least = if is_complete { "" } else { "at least " };
    let measured = format!("{late} of {count} failures took longer; the longest took {at_least}{longest}");
    (if late > 0 { Some(false) } else { is_complete.then_some(true) }, measured)
}

/// Returns whether a take-over has missed its objective. A hang counts from the expiry of the watchdog.
pub(super) fn is_late(take_over: &TakeOver) -> bool {
    !take_over.planned && judged_ms(take_over) > TAKE_OVER_MS_MAX
}

fn judged_ms(take_over: &TakeOver) -> u64 {
    take_over.duration_ms.saturating_sub(take_over.watchdog_ms)
}

fn take_over_time(period: &v1::AvailabilityResponse) -> Verdict {
    if period.strategies.iter().all(|strategy| strategy.recorded_ms == 0) {
        return (None, "no strategy with standbys_min has had a bot".into());
    }

    let all = period.strategies.iter().flat_map(|strategy| strategy.take_overs.clone());
    let failures = Vec::from_iter(all.map(TakeOver::from).filter(|take_over| !take_over.planned));
    let Some(longest_ms) = failures.iter().map(judged_ms).max() else {
        return (Some(true), "no failure is recorded".into());
    };

    let late = failures.iter().filter(|take_over| is_late(take_over)).count();
    let is_complete = failures.iter().all(|take_over| !take_over.ongoing);
    let count = failures.len();
    let longest = duration(longest_ms);
    let at_least = if is_complete { "" } else { "at least " };
    let measured = format!("{late} of {count} take-overs took longer; the longest took {at_least}{longest}");
    (if late > 0 { Some(false) } else { is_complete.then_some(true) }, measured)
}

/// A drill can also fail for its data loss or for a damaged backup. Then no restore within the objective is
/// proven either.
fn restore_time(records: &Records) -> Verdict {
    let Some(drill) = records.audits_of("drill restore").last() else {
        return (None, "no restore drill is known in the period".into());
    };
    let has_passed = drill.subject == "passed";

    // It may have passed under a wider objective of its own. The cluster keeps the duration of the last
    // drill only.
    let mut jobs = records.leases.jobs.iter().filter(|last| last.at_unix_ms == drill.at_ms);
    if has_passed
        && let Some(job) = jobs.find_map(|last| last.job.as_ref())
        && job.duration_ms > RESTORE_MS_MAX
    {
        return (None, format!("the last restore drill passed, but took {}", duration(job.duration_ms)));
    }
    (Some(has_passed), format!("the last restore drill {}", drill.subject))
}

/// Judges the age of the last successful backup at the end of the period.
fn data_loss(records: &Records) -> Verdict {
    let is_backup =
        |last: &&v1::LastJob| last.job.as_ref().is_some_and(|job| job.kind() == v1::JobKind::Backup);
    let passed_ms = records.leases.jobs.iter().find(is_backup).and_then(|last| last.passed_unix_ms);
    let Some(passed_ms) = passed_ms else { return (None, "no backup is recorded".into()) };

    let Ok(age_ms) = u64::try_from(records.leases.to_unix_ms.saturating_sub(passed_ms)) else {
        return (None, "only the last backup is recorded, and it is later than the period".into());
    };
    (Some(age_ms <= BACKUP_AGE_MS_MAX), format!("the last backup is {} old", duration(age_ms)))
}
