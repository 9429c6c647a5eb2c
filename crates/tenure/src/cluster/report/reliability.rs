//! `tenure report reliability`: the report of one period. Its fields are the JSON that scripts read.

use cli_common::output::rfc3339;
use domain::limits::FAILOVER_GOAL_MS;
use domain::reliability::audits::ACCEPTED;
use serde::Serialize;
use tenure_json::account::Finding;
use tenure_json::availability::{AccountAvailability, DayTotal, StrategyAvailability};
use tenure_json::election::ElectionAvailability;
use wire::v1;

use super::document::{Document, Markup, duration};
use super::objectives::{self, Objective};
use super::records::Records;
use super::trading::{self, BreakerOpening, Recovery};
use super::{plot, sections};

/// The lists that come from the audit history are `None` if it cannot be read.
#[derive(Serialize)]
pub(super) struct Reliability {
    pub(super) cluster_id: String,
    pub(super) from: String,
    pub(super) to: String,
    /// The share of the time with records in which leases were available; `None` without records.
    pub(super) availability: Option<f64>,
    pub(super) up_ms: u64,
    pub(super) downtime_ms: u64,
    pub(super) unknown_ms: u64,
    pub(super) error_budget_ms: u64,
    pub(super) error_budget_left_ms: i64,
    pub(super) outages: Vec<Outage>,
    pub(super) unknown: Vec<Unknown>,
    /// The outages and the unknown time that are no longer listed. The sums include them.
    pub(super) totals: Vec<DayTotal>,
    /// Further downtime that can lie in the period, because the period cuts a total.
    pub(super) uncertain_ms: u64,
    pub(super) trading: Vec<AccountAvailability>,
    pub(super) strategies: Vec<StrategyAvailability>,
    pub(super) elections: Vec<ElectionAvailability>,
    /// Counts only the outages that were not planned.
    pub(super) time_to_recover: TimeToRecover,
    pub(super) breaker_openings: Option<Vec<BreakerOpening>>,
    /// The findings that are open now.
    pub(super) findings: Vec<Finding>,
    pub(super) findings_accepted: Option<Vec<AcceptedFinding>>,
    pub(super) drills: Option<Vec<Drill>>,
    pub(super) objectives: Vec<Objective>,
    /// Sentences on what the report lacks.
    pub(super) gaps: Vec<String>,
    /// The document then leaves trading out. The JSON keeps its fields.
    #[serde(skip)]
    pub(super) has_no_desk: bool,
}

#[derive(Serialize)]
pub(super) struct Outage {
    pub(super) at: String,
    #[serde(skip)]
    pub(super) at_ms: i64,
    pub(super) duration_ms: u64,
    pub(super) cause: String,
    pub(super) planned: bool,
    /// The term in which it ended.
    pub(super) term: u64,
    /// Time until leases, all accounts and their symbols in use were back; `None` while one is closed.
    pub(super) recovered_ms: Option<u64>,
    /// The same time, or while an account is still closed the time until the end of the period.
    #[serde(skip)]
    pub(super) least_recovery_ms: u64,
    pub(super) trading: Vec<Recovery>,
}

#[derive(Serialize)]
pub(super) struct Unknown {
    pub(super) at: String,
    pub(super) duration_ms: u64,
    pub(super) cause: String,
}

#[derive(Serialize)]
pub(super) struct TimeToRecover {
    /// `None` without a failure.
    pub(super) leases: Option<Durations>,
    /// Counts only the listed outages: totals have no times for each account.
    pub(super) accounts: Vec<AccountDurations>,
}

#[derive(Serialize)]
pub(super) struct Durations {
    pub(super) count: u64,
    pub(super) mean_ms: u64,
    pub(super) max_ms: u64,
}

#[derive(Serialize)]
pub(super) struct AccountDurations {
    pub(super) account: String,
    #[serde(flatten)]
    pub(super) durations: Durations,
}

#[derive(Serialize)]
pub(super) struct AcceptedFinding {
    pub(super) at: String,
    pub(super) finding: String,
    pub(super) reason: String,
}

#[derive(Serialize)]
pub(super) struct Drill {
    pub(super) at: String,
    /// `failover` or `restore`.
    pub(super) drill: String,
    pub(super) passed: bool,
    pub(super) summary: String,
}

impl Reliability {
    pub(super) fn new(records: &Records) -> Self {
        let leases = &records.leases;
        let outages: Vec<Outage> = leases.outages.iter().map(|outage| Outage::new(records, outage)).collect();
        let has_audits = records.audits.is_some();
        let unknown = |gap: &v1::Outage| Unknown {
            at: rfc3339(gap.at_unix_ms),
            duration_ms: gap.duration_ms,
            cause: gap.cause.clone(),
        };
        let accepted = |record: &v1::AuditRecord| AcceptedFinding {
            at: rfc3339(record.at_ms),
            finding: record.subject.clone(),
            reason: record.reason.clone(),
        };
        let drill = |record: &v1::AuditRecord| Drill {
            at: rfc3339(record.at_ms),
            drill: record.action.trim_start_matches("drill ").to_owned(),
            passed: record.subject == "passed",
            summary: record.reason.clone(),
        };

        // The findings are those of today. One that began after the period does not belong in its report.
        let findings = records.findings.iter().filter(|finding| finding.since_ms <= leases.to_unix_ms);
        Self {
            cluster_id: leases.header.clone().unwrap_or_default().cluster_id,
            from: rfc3339(leases.from_unix_ms),
            to: rfc3339(leases.to_unix_ms),
            availability: leases.availability,
            up_ms: leases.up_ms,
            downtime_ms: leases.downtime_ms,
            unknown_ms: leases.unknown_ms,
            error_budget_ms: leases.error_budget_ms,
            error_budget_left_ms: leases.error_budget_left_ms,
            unknown: leases.unknown.iter().map(unknown).collect(),
            totals: leases.totals.iter().copied().map(Into::into).collect(),
            uncertain_ms: leases.uncertain_ms,
            trading: leases.trading.iter().cloned().map(Into::into).collect(),
            strategies: leases.strategies.iter().cloned().map(Into::into).collect(),
            elections: leases.elections.iter().cloned().map(Into::into).collect(),
            time_to_recover: TimeToRecover::new(&outages, &leases.totals),
            breaker_openings: has_audits.then(|| trading::breaker_openings(records)),
            findings: findings.cloned().map(Finding::from).collect(),
            findings_accepted: has_audits.then(|| records.audits_of(ACCEPTED).map(accepted).collect()),
            drills: has_audits.then(|| records.audits_of("drill ").map(drill).collect()),
            objectives: objectives::judge(records, &outages),
            outages,
            gaps: records.gaps.clone(),
            has_no_desk: records.has_no_desk,
        }
    }

    pub(super) fn document(&self, records: &Records, markup: Markup) -> String {
        let mut document = Document::new("Reliability report", markup);
        sections::introduction(&mut document, self);
        sections::objectives(&mut document, self);

        document.heading("Availability of leases");
        sections::availability(&mut document, self);
        let left = duration(self.error_budget_left_ms.unsigned_abs());
        let budget = duration(self.error_budget_ms);
        document.text(&match self.error_budget_left_ms {
            0.. => format!("The error budget of the period is {budget}, and {left} of it is left."),
            _ => format!("The error budget of the period is {budget}. It is exceeded by {left}."),
        });
        document.plot(|| plot::states(&records.leases));
        document.plot(|| plot::error_budget(&records.leases));

        sections::elections(&mut document, self);
        sections::trading(&mut document, self);
        sections::bots(&mut document, self);

        document.heading("Outages");
        sections::outages(&mut document, self, &records.leases);
        sections::time_to_recover(&mut document, self);
        sections::unknown_time(&mut document, self);
        sections::totals(&mut document, self);
        sections::breakers(&mut document, self);
        sections::findings(&mut document, self);
        sections::drills(&mut document, self);
        document.finish()
    }
}

impl Outage {
    /// Returns whether it is a failure that has missed the objective for failovers.
    pub(super) fn is_late(&self) -> bool {
        !self.planned && self.least_recovery_ms > FAILOVER_GOAL_MS
    }

    fn new(records: &Records, outage: &v1::Outage) -> Self {
        let trading = trading::recoveries(records, outage);

        // The slowest account decides. One that is still closed makes the result `None`. The node has timed
        // the stops that it no longer lists.
        let known_ms = outage.duration_ms.max(outage.failover_ms);
        let recovered_ms =
            trading.iter().try_fold(known_ms, |ms, recovery| Some(recovery.recovered_ms?.max(ms)));
        let until_end_ms = || records.elapsed_ms(outage.at_unix_ms, records.leases.to_unix_ms);
        Self {
            at: rfc3339(outage.at_unix_ms),
            at_ms: outage.at_unix_ms,
            duration_ms: outage.duration_ms,
            cause: outage.cause.clone(),
            planned: is_planned(outage),
            term: outage.term,
            recovered_ms,
            least_recovery_ms: recovered_ms.unwrap_or_else(until_end_ms),
            trading,
        }
    }
}

pub(super) fn is_planned(outage: &v1::Outage) -> bool {
    matches!(outage.cause.as_str(), "transfer" | "drain")
}

impl TimeToRecover {
    fn new(outages: &[Outage], totals: &[v1::DayTotal]) -> Self {
        let failures = || outages.iter().filter(|outage| !outage.planned);
        let mut accounts = std::collections::BTreeMap::<&str, Vec<u64>>::new();
        for recovery in failures().flat_map(|outage| &outage.trading) {
            accounts.entry(&recovery.account).or_default().extend(recovery.recovered_ms);
        }

        let of_account = |(account, all_ms): (&str, Vec<u64>)| {
            Some(AccountDurations { account: account.to_owned(), durations: Durations::new(&all_ms, &[])? })
        };
        let outages_ms = Vec::from_iter(failures().map(|outage| outage.duration_ms));
        Self {
            leases: Durations::new(&outages_ms, totals),
            accounts: accounts.into_iter().filter_map(of_account).collect(),
        }
    }
}

impl Durations {
    /// Joins single durations and the failures of the totals that lie in the period. Returns `None` if there
    /// are none.
    fn new(all_ms: &[u64], totals: &[v1::DayTotal]) -> Option<Self> {
        let mut count = all_ms.len() as u64;
        let mut sum_ms: u64 = all_ms.iter().sum();
        let mut max_ms = all_ms.iter().copied().max().unwrap_or(0);
        for total in totals.iter().filter(|total| !total.cut) {
            count += total.failures;
            sum_ms += total.unplanned_ms;
            max_ms = max_ms.max(total.longest_ms);
        }
        Some(Self { count, mean_ms: sum_ms.checked_div(count)?, max_ms })
    }
}
