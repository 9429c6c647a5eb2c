//! `/api/v1/availability` and `jobs`: the availability of leases and of trading, and the records of backups and drills.
//!
//! `router.rs` calls it for these paths. The availability needs no quorum.

use axum::extract::State;
use serde::{Deserialize, Serialize};
use tonic::Request;
use utoipa::{IntoParams, ToSchema};
use wire::v1;

use crate::input::{Body, Parameters, parse_request_id};
use crate::order::rfc3339;
use crate::refusal::Refusal;
use crate::reply::{Reply, lower_case};
use crate::services::Cluster;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(crate) struct Period {
    /// The start of the period, in milliseconds since 1970. Default: 30 days before its end.
    from_ms: Option<i64>,
    /// The end of the period. Default: now.
    to_ms: Option<i64>,
}

/// The availability of leases in a period. `up_ms`, `downtime_ms` and `unknown_ms` add up to its length.
#[derive(Serialize, ToSchema)]
pub(crate) struct Availability {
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
}

/// A period in which an account, or a symbol that it uses, took no orders.
#[derive(Serialize, ToSchema)]
pub struct TradingStop {
    pub at: Option<String>,
    pub duration_ms: u64,
    /// docs/service-levels.md lists the causes.
    pub cause: String,
    /// Null for the whole account.
    pub symbol: Option<String>,
    /// An operator has ordered it.
    pub planned: bool,
    /// It has not ended yet.
    pub ongoing: bool,
}

/// A period in which leases were down, or in which nothing is known of them.
#[derive(Serialize, ToSchema)]
struct Outage {
    at: Option<String>,
    duration_ms: u64,
    /// docs/service-levels.md lists the causes.
    cause: String,
}

/// The last job of a kind.
#[derive(Serialize, ToSchema)]
struct LastJob {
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
pub(crate) struct RecordJob {
    kind: JobKind,
    passed: bool,
    #[serde(default)]
    duration_ms: u64,
    /// The result, for people. At most 1024 bytes.
    #[serde(default)]
    summary: String,
    #[serde(default)]
    actor: String,
    #[serde(default)]
    reason: String,
    request_id: Option<String>,
}

#[derive(Clone, Copy, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum JobKind {
    Backup,
    FailoverDrill,
    RestoreDrill,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct JobRecorded {
    recorded: JobKind,
}

pub(crate) async fn show(
    State(cluster): State<Cluster>,
    Parameters(Period { from_ms, to_ms }): Parameters<Period>,
) -> Result<Reply<Availability>, Refusal> {
    let request = v1::AvailabilityRequest { from_unix_ms: from_ms, to_unix_ms: to_ms };
    let it = cluster.availability(Request::new(request)).await?.into_inner();
    let availability = Availability {
        from: rfc3339(it.from_unix_ms),
        to: rfc3339(it.to_unix_ms),
        availability: it.availability,
        objective: it.objective,
        up_ms: it.up_ms,
        downtime_ms: it.downtime_ms,
        unknown_ms: it.unknown_ms,
        error_budget_ms: it.error_budget_ms,
        error_budget_left_ms: it.error_budget_left_ms,
        outages: it.outages.into_iter().map(Into::into).collect(),
        unknown: it.unknown.into_iter().map(Into::into).collect(),
        quorum: it.quorum,
        jobs: it.jobs.into_iter().map(Into::into).collect(),
        trading: it.trading.into_iter().map(Into::into).collect(),
    };
    Ok(Reply::new(it.header, availability))
}

pub(crate) async fn record_job(
    State(cluster): State<Cluster>,
    Body(body): Body<RecordJob>,
) -> Result<Reply<JobRecorded>, Refusal> {
    let RecordJob { kind: recorded, passed, duration_ms, summary, actor, reason, request_id } = body;
    let kind = match recorded {
        JobKind::Backup => v1::JobKind::Backup,
        JobKind::FailoverDrill => v1::JobKind::FailoverDrill,
        JobKind::RestoreDrill => v1::JobKind::RestoreDrill,
    };
    let request = v1::RecordJobRequest {
        job: Some(v1::Job { kind: kind.into(), passed, duration_ms, summary }),
        reason: Some(v1::Reason { actor, text: reason }),
        request_id: parse_request_id(request_id.as_deref())?,
    };
    let header = cluster.record_job(Request::new(request)).await?.into_inner().header;
    Ok(Reply::new(header, JobRecorded { recorded }))
}

impl From<v1::Outage> for Outage {
    fn from(it: v1::Outage) -> Self {
        Self { at: rfc3339(it.at_unix_ms), duration_ms: it.duration_ms, cause: it.cause }
    }
}

impl From<v1::AccountAvailability> for AccountAvailability {
    fn from(it: v1::AccountAvailability) -> Self {
        let stop = |v1::TradingStop { at_unix_ms, duration_ms, cause, symbol, planned, ongoing }| {
            TradingStop { at: rfc3339(at_unix_ms), duration_ms, cause, symbol, planned, ongoing }
        };
        let v1::AccountAvailability {
            account, availability, downtime_ms, exchange_downtime_ms, stops, ..
        } = it;
        let stops = stops.into_iter().map(stop).collect();
        Self { account, availability, downtime_ms, exchange_downtime_ms, stops }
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
