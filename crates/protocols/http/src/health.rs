//! Health checks `/livez` and `/readyz`, with the interface of Kubernetes and etcd: `/readyz/CHECK`,
//! `?verbose`, `?exclude=CHECK`.
//!
//! Liveness means that this process works. It never depends on other nodes: otherwise a supervisor would
//! restart a node that is merely isolated. Readiness means that clients of this node are served.
//!
//! If a check fails, the answer is 503 with the result of each check.

use std::sync::atomic::Ordering;

use axum::extract::{RawPathParams, State};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use consensus::{Replica, Status};
use serde::Deserialize;
use serde_json::json;
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterIn};

use crate::input::{Parameters, invalid_request};
use crate::leadership::confirm_leader;
use crate::openapi::{Describe, Operation};
use crate::refusal::Refusal;

/// The checks, in the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    /// The state of this node can be read.
    LocalRead,
    /// The node is a voting member of a cluster.
    Member,
    /// A quorum round succeeds now, so that reads are linearizable.
    LinearizableRead,
    NotDraining,
    /// The state of this node agrees with the majority.
    InService,
    Disk,
    /// The cluster commits entries, and this node applies them.
    Commit,
}

const LIVE: &[Check] = &[Check::LocalRead];
const READY: &[Check] = &[
    Check::Member,
    Check::LinearizableRead,
    Check::NotDraining,
    Check::InService,
    Check::Disk,
    Check::Commit,
];

impl Check {
    fn name(self) -> &'static str {
        match self {
            Self::LocalRead => "local_read",
            Self::Member => "member",
            Self::LinearizableRead => "linearizable_read",
            Self::NotDraining => "not_draining",
            Self::InService => "in_service",
            Self::Disk => "disk",
            Self::Commit => "commit",
        }
    }

    async fn run(self, replica: &Replica, status: &Status) -> Result<(), String> {
        match self {
            Self::LocalRead => {
                // If the state is locked forever, this hangs. The probe then times out, and the supervisor
                // restarts the node.
                let _ = replica.local().serial();
                Ok(())
            }
            Self::Member => check_membership(status),
            Self::LinearizableRead => {
                confirm_leader(replica).await.map(drop).map_err(|error| error.to_string())
            }
            Self::NotDraining if status.draining => Err("this node is draining".into()),
            Self::InService if status.out_of_service => {
                Err("this node is out of service; `tenure status` shows the reason".into())
            }
            // Below its disk reserve a node still serves clients: it accepts renewals, releases and reads,
            // and forwards the rest.
            Self::Disk if replica.log_metrics().waits_for_space.load(Ordering::Relaxed) > 0 => {
                Err("the disk is full: nothing can be written".into())
            }
            Self::Disk => status.disk_stall.map_or(Ok(()), |stall| {
                Err(format!("the disk hangs: the log has finished no write for {} s", stall.as_secs()))
            }),
            Self::Commit => status.commit_pause.map_or(Ok(()), |pause| {
                Err(format!("this node has applied no log entry for {} s", pause.as_secs()))
            }),
            Self::NotDraining | Self::InService => Ok(()),
        }
    }
}

/// Fails unless this node is a voter of a cluster.
fn check_membership(status: &Status) -> Result<(), String> {
    if status.cluster_id.is_none() {
        return Err(
            "this node does not belong to a cluster: run tenure init to create one, or tenure member add to join one".into(),
        );
    }
    match status.members.iter().find(|member| member.id == status.node) {
        None => Err("this node is not a member of its cluster".into()),
        Some(member) if !member.voter => {
            Err(format!("this node is a non-voting learner: run tenure member promote {}", status.node))
        }
        Some(_) => Ok(()),
    }
}

/// The query parameters. `exclude` can be repeated, and `verbose` needs no value.
#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct Pairs(Vec<(String, String)>);

impl IntoParams for Pairs {
    fn into_params(place: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        ReportOptions::into_params(place)
    }
}

/// The results of checks, as text.
pub(crate) struct Results(StatusCode, String);

impl IntoResponse for Results {
    fn into_response(self) -> Response {
        (self.0, self.1).into_response()
    }
}

impl Describe for Results {
    fn describe(operation: &mut Operation<'_>) {
        for (status, about) in
            [(200, "All checks passed."), (503, "A check failed. The text has the result of each.")]
        {
            operation.response(status, about, "text/plain", json!({"type": "string"}));
        }
    }
}

pub(crate) async fn live(
    State(replica): State<Replica>,
    path: Uri,
    check: RawPathParams,
    Parameters(Pairs(pairs)): Parameters<Pairs>,
) -> Result<Results, Refusal> {
    report(&replica, path.path(), LIVE, &check, pairs).await
}

pub(crate) async fn ready(
    State(replica): State<Replica>,
    path: Uri,
    check: RawPathParams,
    Parameters(Pairs(pairs)): Parameters<Pairs>,
) -> Result<Results, Refusal> {
    report(&replica, path.path(), READY, &check, pairs).await
}

/// Runs the checks. Reports each of them if one failed or `?verbose` is set, else `ok`.
async fn report(
    replica: &Replica,
    path: &str,
    checks: &'static [Check],
    only: &RawPathParams,
    pairs: Vec<(String, String)>,
) -> Result<Results, Refusal> {
    // A path such as `/readyz/member` selects one check.
    let only = only.iter().next().map(|(_, name)| name);
    let chosen: Vec<Check> =
        checks.iter().copied().filter(|check| only.is_none_or(|only| only == check.name())).collect();
    if chosen.is_empty() {
        let names: Vec<_> = checks.iter().map(|check| check.name()).collect();
        let message = format!("{path}: unknown check; known checks: {}", names.join(", "));
        return Err(Refusal::not_found(message, "GET /readyz?verbose"));
    }
    let options = ReportOptions::parse(pairs)?;

    // A failure does not end the loop: the report lists the result of each check.
    let status = replica.status();
    let mut failed = false;
    let mut text = String::new();
    for check in &chosen {
        let name = check.name();
        if options.excludes(*check) {
            text += &format!("[+]{name} excluded: ok\n");
            continue;
        }
        match check.run(replica, &status).await {
            Ok(()) => text += &format!("[+]{name} ok\n"),
            Err(why) => {
                failed = true;
                text += &format!("[-]{name} failed: {why}\n");
            }
        }
    }

    for name in &options.exclude {
        if !chosen.iter().any(|check| check.name() == name.as_str()) {
            text += &format!("warn: unknown check {name:?} cannot be excluded\n");
        }
    }

    let text = match (failed, options.verbose) {
        (true, _) => text + &format!("{path} check failed\n"),
        (false, true) => text + &format!("{path} check passed\n"),
        (false, false) => "ok\n".into(),
    };
    let status = if failed { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    Ok(Results(status, text))
}

/// Options from the query parameters.
#[derive(Default, IntoParams)]
struct ReportOptions {
    /// Lists each check, even if all pass. The value is ignored.
    #[param(value_type = Option<String>)]
    verbose: bool,
    /// Checks to leave out.
    #[param(required = false)]
    exclude: Vec<String>,
}

impl ReportOptions {
    fn parse(pairs: Vec<(String, String)>) -> Result<Self, Refusal> {
        let mut options = Self::default();
        for (name, value) in pairs {
            match name.as_str() {
                "verbose" => options.verbose = true,
                "exclude" => options.exclude.push(value),
                _ => {
                    return Err(invalid_request(format!(
                        "unknown parameter {name:?}; known parameters: verbose, exclude"
                    )));
                }
            }
        }
        Ok(options)
    }

    fn excludes(&self, check: Check) -> bool {
        self.exclude.iter().any(|name| name == check.name())
    }
}
