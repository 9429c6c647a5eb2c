//! The service level objectives of `docs/monitoring.md#service-levels`, judged by the records of a period.
//!
//! An objective that the records cannot prove or disprove has no verdict.

use std::collections::BTreeMap;

use domain::limits::{TAKE_OVER_GOAL_MS, VERIFICATION_GOAL_MS};
use serde::Serialize;
use tenure_json::availability::TakeOver;
use wire::v1;

use super::document::{duration, percent};
use super::doubts;
use super::records::Records;
use super::reliability::Outage;

/// Share of the time in which a gateway account must be open.
pub(super) const ACCOUNTS_OPEN_MIN: f64 = 0.999;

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

/// The failures that an objective for their time judges.
#[derive(Default)]
struct Failures {
    count: u64,
    late: u64,
    longest_ms: u64,
    /// One of them still lasts, or its end is not known.
    is_incomplete: bool,
}

pub(super) fn judge(records: &Records, outages: &[Outage]) -> Vec<Objective> {
    let period = &records.leases;
    let latency = (None, "not in the history; the metrics have it".to_owned());
    let leases = restore(period).unwrap_or_else(|| doubted(leases(period), doubts::of_outages(period)));
    let accounts = restore(period).unwrap_or_else(|| {
        // Without records of stops, the outages give at least a bound.
        let verdict = worst_account(period).unwrap_or_else(|| closures_by_outages(records, outages));
        doubted(verdict, doubts::of_stops(period))
    });
    let restores = doubted(restore_time(records), doubts::of_restores(period, RESTORE_MS_MAX));
    let backups = doubted(data_loss(records), doubts::of_restores(period, BACKUP_AGE_MS_MAX));

    let rows = [
        ("lease_availability", "leases available 99.99 % of the time", leases),
        ("accounts_open", "gateway accounts open 99.9 % of the time", accounts),
        ("order_latency", "99 % of orders answered by the exchange within 1 s", latency),
        ("failover_time", "trading again within 30 s of a failure", failover_time(records, outages)),
        ("restore_time", "a restore within 15 minutes", restores),
        ("data_loss", "a restore loses at most 2 hours", backups),
        ("take_over_time", "a standby bot works within 30 s of a failure", take_over_time(period)),
        (
            "verification_time",
            "each row of the books is verified within 20 minutes",
            verification_time(period),
        ),
    ];
    rows.map(|(name, objective, (met, measured))| Objective { name, objective, measured, met }).into()
}

impl Objective {
    /// Returns its text for a cluster that serves only leases; `None` if it does not apply to one.
    pub(super) fn text_without_desk(&self) -> Option<&'static str> {
        match self.name {
            "lease_availability" | "restore_time" | "data_loss" => Some(self.objective),
            "failover_time" => Some("leases again within 30 s of a failure"),
            _ => None,
        }
    }
}

/// Takes a success back if there is a doubt, and names it. A miss stays a miss.
fn doubted(verdict: Verdict, doubt: Option<String>) -> Verdict {
    match (verdict, doubt) {
        ((None | Some(true), measured), Some(doubt)) => (None, format!("{measured}; {doubt}")),
        (verdict, _) => verdict,
    }
}

/// Nobody restores a cluster that works, so a period with a restore meets no objective of availability.
fn restore(period: &v1::AvailabilityResponse) -> Option<Verdict> {
    let listed = period.unknown.iter().filter(|gap| gap.cause == "restore").map(|gap| gap.duration_ms);
    let dropped = period.totals.iter().filter(|total| !total.cut).map(|total| total.restore_ms);
    let unknown_ms: u64 = listed.chain(dropped).sum();
    (unknown_ms > 0).then(|| {
        (Some(false), format!("the cluster was restored, and nothing is known of {}", duration(unknown_ms)))
    })
}

/// Returns `None` if no account has records of its stops.
fn worst_account(period: &v1::AvailabilityResponse) -> Option<Verdict> {
    let recorded = || period.trading.iter().filter_map(|account| Some((account.availability?, account)));
    let (availability, worst) = recorded().min_by(|(one, _), (other, _)| one.total_cmp(other))?;

    let share = percent(availability);
    let down = duration(worst.downtime_ms);
    let measured = format!("{share} for account {}, which was stopped for {down}", worst.account);
    let doubt = recorded().find_map(|(availability, account)| {
        uncertainty(availability - ACCOUNTS_OPEN_MIN, account.uncertain_ms, account.recorded_ms)
    });
    Some(doubted((Some(availability >= ACCOUNTS_OPEN_MIN), measured), doubt))
}

fn leases(leases: &v1::AvailabilityResponse) -> Verdict {
    let Some(availability) = leases.availability else { return (None, "no records".into()) };
    let recorded_ms = leases.up_ms + leases.downtime_ms;
    let measured = format!("{} of {} with records", percent(availability), duration(recorded_ms));
    let doubt = uncertainty(availability - leases.objective, leases.uncertain_ms, recorded_ms);
    doubted((Some(availability >= leases.objective), measured), doubt)
}

/// Returns a doubt if the downtime in a cut total could use up the `margin` of an availability.
fn uncertainty(margin: f64, uncertain_ms: u64, recorded_ms: u64) -> Option<String> {
    let could_miss = uncertain_ms > 0 && uncertain_ms as f64 > margin * recorded_ms as f64;
    could_miss.then(|| format!("up to {} more are in a total that the period cuts", duration(uncertain_ms)))
}

/// Without records of stops the history shows closures by outages and failovers, but not those by faults of
/// an account. So it can only disprove the objective.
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
    let period = &records.leases;
    let mut failures = Failures::of_totals(period.totals.iter());
    for outage in outages.iter().filter(|outage| !outage.planned) {
        let has_ended = records.audits.is_some() && outage.recovered_ms.is_some();
        failures.add(outage.least_recovery_ms, outage.is_late(), has_ended);
    }

    // An outage can lie partly outside the period.
    failures.is_incomplete |= period.availability.is_none() || records.cuts_outage();
    let doubt = doubts::of_stops(period).or_else(|| doubts::of_cut_totals(period.totals.iter()));
    doubted(failures.verdict("failures"), doubt)
}

/// Returns whether a take-over has missed its objective. A hang counts from the expiry of the watchdog.
pub(super) fn is_late(take_over: &TakeOver) -> bool {
    !take_over.planned && judged_ms(take_over) > TAKE_OVER_GOAL_MS
}

fn judged_ms(take_over: &TakeOver) -> u64 {
    take_over.duration_ms.saturating_sub(take_over.watchdog_ms)
}

fn take_over_time(period: &v1::AvailabilityResponse) -> Verdict {
    if period.strategies.iter().all(|strategy| strategy.recorded_ms == 0) {
        return (None, "no strategy with standbys_min has had a bot".into());
    }

    let totals = || period.strategies.iter().flat_map(|strategy| &strategy.totals);
    let mut failures = Failures::of_totals(totals());
    let listed = period.strategies.iter().flat_map(|strategy| strategy.take_overs.clone());
    for take_over in listed.map(TakeOver::from).filter(|take_over| !take_over.planned) {
        failures.add(judged_ms(&take_over), is_late(&take_over), !take_over.ongoing);
    }

    let doubt = doubts::of_take_overs(period).or_else(|| doubts::of_cut_totals(totals()));
    doubted(failures.verdict("take-overs"), doubt)
}

fn verification_time(period: &v1::AvailabilityResponse) -> Verdict {
    let accounts = || period.verification.iter();
    let Some(worst) = accounts().max_by_key(|account| account.longest_ms) else {
        return (None, "no account has a journal".into());
    };

    let goal_ms = VERIFICATION_GOAL_MS.cast_unsigned();
    let measured = match worst.longest_ms {
        0 => "no row has waited".into(),
        longest_ms => format!("the longest wait was {}, on account {}", duration(longest_ms), worst.account),
    };
    let doubt = if accounts().any(|account| account.incomplete) {
        Some("the records begin after the start of the period".into())
    } else {
        let is_uncertain = accounts().any(|account| account.uncertain_ms > goal_ms);
        is_uncertain.then(|| "the period cuts a day with a longer wait".into())
    };
    doubted((Some(worst.longest_ms <= goal_ms), measured), doubt)
}

impl Failures {
    /// Counts the failures of the totals that lie in the period.
    fn of_totals<'a>(totals: impl Iterator<Item = &'a v1::DayTotal>) -> Self {
        let mut failures = Self::default();
        for total in totals.filter(|total| !total.cut) {
            failures.count += total.failures;
            failures.late += total.late_failures;
            failures.longest_ms = failures.longest_ms.max(total.slowest_ms);
        }
        failures
    }

    fn add(&mut self, took_ms: u64, is_late: bool, has_ended: bool) {
        self.count += 1;
        self.late += u64::from(is_late);
        self.longest_ms = self.longest_ms.max(took_ms);
        self.is_incomplete |= !has_ended;
    }

    /// One late failure disproves the objective. Only complete records can prove it.
    fn verdict(self, noun: &str) -> Verdict {
        let Self { count, late, longest_ms, is_incomplete } = self;
        let met = if late > 0 { Some(false) } else { (!is_incomplete).then_some(true) };
        if count == 0 {
            return (met, "no failure is recorded".into());
        }

        let longest = duration(longest_ms);
        let at_least = if is_incomplete { "at least " } else { "" };
        (met, format!("{late} of {count} {noun} took longer; the longest took {at_least}{longest}"))
    }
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
    let recorded_ms = records.leases.jobs.iter().find(is_backup).and_then(|last| last.passed_unix_ms);

    // No backup has its own record. The unknown time before a restore begins with its backup, unless the
    // period cuts it.
    let restores = records.leases.unknown.iter().filter(|gap| gap.cause == "restore");
    let restored_ms =
        restores.map(|gap| gap.at_unix_ms).filter(|at_ms| *at_ms > records.leases.from_unix_ms).max();
    let Some(passed_ms) = recorded_ms.max(restored_ms) else { return (None, "no backup is recorded".into()) };

    let Ok(age_ms) = u64::try_from(records.leases.to_unix_ms.saturating_sub(passed_ms)) else {
        return (None, "only the last backup is recorded, and it is later than the period".into());
    };
    (Some(age_ms <= BACKUP_AGE_MS_MAX), format!("the last backup is {} old", duration(age_ms)))
}
