//! The availability of leases and of trading, and the records of backups and drills.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::{list, lower_case, rfc3339};
use crate::election::ElectionAvailability;
use crate::record::record;

/// The availability of leases in a period. `up_ms`, `downtime_ms` and `unknown_ms` add up to its length.
#[derive(Serialize, ToSchema)]
pub struct Availability {
    from: Option<String>,
    to: Option<String>,
    /// `up_ms` as a share of the time with records, 0 to 1. Null if the whole period is unknown.
    availability: Option<f64>,
    objective: f64,
    up_ms: u64,
    downtime_ms: u64,
    unknown_ms: u64,
    /// The downtime that the objective allows in the whole period.
    error_budget_ms: u64,
    error_budget_left_ms: i64,
    outages: Vec<Outage>,
    /// The periods without records.
    unknown: Vec<Outage>,
    /// A quorum has confirmed that the node has all records.
    quorum: bool,
    /// The last backup and the last drills, whatever the period.
    jobs: Vec<LastJob>,
    trading: Vec<AccountAvailability>,
    strategies: Vec<StrategyAvailability>,
    /// The outages and the unknown time that are no longer listed. The sums include them.
    totals: Vec<DayTotal>,
    /// Further downtime that can lie in the period, because the period cuts a total.
    uncertain_ms: u64,
    lost: LostRecords,
    verification: Vec<VerificationDelays>,
    elections: Vec<ElectionAvailability>,
}

record! {
    /// The waits of an account's rows for their verification.
    #[derive(Serialize, ToSchema)]
    pub struct VerificationDelays from v1::VerificationDelays {
        pub account: String,
        /// The longest that has ended in the period, or that still lasts.
        pub longest_ms: u64,
        /// The longest of a day that the period cuts, if it has ended outside the period.
        pub uncertain_ms: u64,
        /// The records begin after the start of the period, although the account is older.
        pub incomplete: bool,
    }
}

record! {
    /// The sums of the dropped records of one day in UTC, or of several days if room is short.
    #[derive(Serialize, ToSchema)]
    pub struct DayTotal from v1::DayTotal {
        /// The start of the first record.
        pub at: Option<String> = rfc3339(at_unix_ms),
        /// The time until the end of the last.
        pub duration_ms: u64,
        /// A part of that span lies outside the period. The sums are still those of the whole span.
        pub cut: bool,
        /// The number of outages, stops or take-overs.
        pub count: u64,
        pub unplanned_ms: u64,
        /// The part of `unplanned_ms` that the exchange caused.
        pub exchange_ms: u64,
        /// The time with planned records only.
        pub planned_ms: u64,
        pub unknown_ms: u64,
        /// The part of `unknown_ms` before a restore.
        pub restore_ms: u64,
        /// The part of `unplanned_ms` that ended with `tenure recover`.
        pub majority_lost_ms: u64,
        /// The number of unplanned outages or take-overs. 0 for an account.
        pub failures: u64,
        /// Those that have missed their objective.
        pub late_failures: u64,
        /// The length of the longest failure.
        pub longest_ms: u64,
        /// The longest time until trading went on or a standby worked.
        pub slowest_ms: u64,
    }
}

/// For each kind of record, the time until which some are missing without a total. Null if the period lacks
/// none.
#[derive(Serialize, ToSchema)]
pub struct LostRecords {
    outages_until: Option<String>,
    stops_until: Option<String>,
    take_overs_until: Option<String>,
}

record! {
    /// The times in which a strategy with `standbys_min` had no working bot.
    #[derive(Serialize, ToSchema)]
    pub struct StrategyAvailability from v1::StrategyAvailability {
        pub strategy: String,
        /// The time of the period with records.
        pub recorded_ms: u64,
        pub without_bot_ms: u64,
        /// Those that touch the period, the oldest first.
        pub take_overs: Vec<TakeOver> = list(take_overs),
        /// Those that are no longer listed. `without_bot_ms` includes them.
        pub totals: Vec<DayTotal> = list(totals),
    }
}

record! {
    /// The time from a bot's last sign of life to its successor's first.
    #[derive(Serialize, ToSchema)]
    pub struct TakeOver from v1::TakeOver {
        pub at: Option<String> = rfc3339(at_unix_ms),
        pub duration_ms: u64,
        /// The first part of it, until the watchdog expired. The objective leaves that out.
        pub watchdog_ms: u64,
        /// docs/monitoring.md#service-levels lists the causes.
        pub cause: String,
        /// The bot was stopped in order.
        pub planned: bool,
        /// No successor works yet.
        pub ongoing: bool,
    }
}

/// The availability of trading on an account in a period.
#[derive(Serialize, ToSchema)]
pub struct AccountAvailability {
    pub account: String,
    /// The share of the time with records that is no downtime, 0 to 1. Null without records.
    pub availability: Option<f64>,
    /// The time in which at least one stop lasted that was not planned.
    pub downtime_ms: u64,
    /// The part of it with a stop that the exchange caused.
    pub exchange_downtime_ms: u64,
    /// The oldest first. They can overlap.
    pub stops: Vec<TradingStop>,
    /// The stops that are no longer listed. The sums include them.
    pub totals: Vec<DayTotal>,
    /// Further downtime that can lie in the period, because the period cuts a total.
    pub uncertain_ms: u64,
}

record! {
    /// A period in which an account, or a symbol that it uses, took no orders.
    #[derive(Serialize, ToSchema)]
    pub struct TradingStop from v1::TradingStop {
        pub at: Option<String> = rfc3339(at_unix_ms),
        pub duration_ms: u64,
        /// docs/monitoring.md#service-levels lists the causes.
        pub cause: String,
        /// Null for the whole account.
        pub symbol: Option<String>,
        /// An operator has ordered it.
        pub planned: bool,
        /// It has not ended yet.
        pub ongoing: bool,
    }
}

/// A period in which leases were down, or in which nothing is known of them.
#[derive(Serialize, ToSchema)]
pub struct Outage {
    at: Option<String>,
    duration_ms: u64,
    /// docs/monitoring.md#service-levels lists the causes.
    cause: String,
}

/// The last job of a kind.
#[derive(Serialize, ToSchema)]
pub struct LastJob {
    /// `backup`, `failover_drill` or `restore_drill`.
    kind: String,
    passed: bool,
    duration_ms: u64,
    summary: String,
    at: Option<String>,
    /// The time of the last job of this kind that passed.
    last_passed_at: Option<String>,
}

/// A finished backup or drill.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordJob {
    pub kind: JobKind,
    pub passed: bool,
    #[serde(default)]
    pub duration_ms: u64,
    /// The result, for people. At most 1024 bytes.
    #[serde(default)]
    pub summary: String,
    /// The reason why later backups can fail. It is the problem `backup_at_risk` until the next backup. At
    /// most 1024 bytes.
    #[serde(default)]
    pub warning: String,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}

#[derive(Clone, Copy, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    Backup,
    FailoverDrill,
    RestoreDrill,
}

#[derive(Serialize, ToSchema)]
pub struct JobRecorded {
    pub recorded: JobKind,
}

impl From<v1::AvailabilityResponse> for Availability {
    fn from(reply: v1::AvailabilityResponse) -> Self {
        Self {
            from: rfc3339(reply.from_unix_ms),
            to: rfc3339(reply.to_unix_ms),
            availability: reply.availability,
            objective: reply.objective,
            up_ms: reply.up_ms,
            downtime_ms: reply.downtime_ms,
            unknown_ms: reply.unknown_ms,
            error_budget_ms: reply.error_budget_ms,
            error_budget_left_ms: reply.error_budget_left_ms,
            outages: list(reply.outages),
            unknown: list(reply.unknown),
            quorum: reply.quorum,
            elections: list(reply.elections),
            jobs: list(reply.jobs),
            trading: list(reply.trading),
            strategies: list(reply.strategies),
            totals: list(reply.totals),
            uncertain_ms: reply.uncertain_ms,
            lost: reply.lost.unwrap_or_default().into(),
            verification: list(reply.verification),
        }
    }
}

impl From<v1::LostRecords> for LostRecords {
    fn from(lost: v1::LostRecords) -> Self {
        Self {
            outages_until: lost.outages_until_unix_ms.and_then(rfc3339),
            stops_until: lost.stops_until_unix_ms.and_then(rfc3339),
            take_overs_until: lost.take_overs_until_unix_ms.and_then(rfc3339),
        }
    }
}

impl From<v1::Outage> for Outage {
    fn from(source: v1::Outage) -> Self {
        Self { at: rfc3339(source.at_unix_ms), duration_ms: source.duration_ms, cause: source.cause }
    }
}

impl From<v1::AccountAvailability> for AccountAvailability {
    fn from(reply: v1::AccountAvailability) -> Self {
        Self {
            account: reply.account,
            availability: reply.availability,
            downtime_ms: reply.downtime_ms,
            exchange_downtime_ms: reply.exchange_downtime_ms,
            stops: list(reply.stops),
            totals: list(reply.totals),
            uncertain_ms: reply.uncertain_ms,
        }
    }
}

impl From<v1::LastJob> for LastJob {
    fn from(last: v1::LastJob) -> Self {
        let job = last.job.unwrap_or_default();
        Self {
            kind: lower_case(job.kind().as_str_name(), "JOB_KIND_"),
            passed: job.passed,
            duration_ms: job.duration_ms,
            summary: job.summary,
            at: rfc3339(last.at_unix_ms),
            last_passed_at: last.passed_unix_ms.and_then(rfc3339),
        }
    }
}
