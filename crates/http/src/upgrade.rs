//! `/api/v1/upgrade`: shows the version of each member, and finishes an upgrade. Bodies have the format of `tenure upgrade … -o
//! json`.
//!
//! `router.rs` calls it for these paths. A request to finish gets 409 while a member does not answer or cannot read the new
//! level, 503 without a quorum, and 504 if the outcome is unknown.

use access::Caller;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use consensus::{AdminError, Build, Member, Replica};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::input::{Body, invalid_request};
use crate::refusal::Refusal;

const NEXT: &str = "GET /api/v1/upgrade";

#[derive(Debug, Serialize, ToSchema)]
pub struct Upgrade {
    /// The feature level of the cluster.
    pub level: u32,
    /// The newest level that any member can read.
    pub newest_level: u32,
    /// The members that cannot read that level or do not answer. Null if there are none.
    pub blocked: Option<String>,
    /// The next step. Null if the upgrade is finished.
    pub next: Option<String>,
    pub members: Vec<MemberBuild>,
}

/// Version of a member. Null if it does not answer.
#[derive(Debug, Serialize, ToSchema)]
pub struct MemberBuild {
    pub id: u64,
    pub name: String,
    pub version: Option<String>,
    pub newest_level: Option<u32>,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = UpgradeFinished)]
pub struct Finished {
    /// The feature level of the cluster now.
    pub level: u32,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = FinishUpgrade)]
pub(crate) struct Finish {
    reason: String,
    #[serde(default)]
    actor: String,
}

impl From<v1::UpgradeStatusResponse> for Upgrade {
    fn from(upgrade: v1::UpgradeStatusResponse) -> Self {
        let v1::UpgradeStatusResponse { header: _, level, newest_level, members, blocked, next } = upgrade;
        let said = |text: String| (!text.is_empty()).then_some(text);
        let member = |member: v1::MemberBuild| {
            let v1::MemberBuild { id, name, version, newest_level } = member;
            MemberBuild { id, name, version, newest_level }
        };
        let members = members.into_iter().map(member).collect();
        Self { level, newest_level, blocked: said(blocked), next: said(next), members }
    }
}

impl From<consensus::Upgrade> for Upgrade {
    fn from(upgrade: consensus::Upgrade) -> Self {
        let (newest_level, blocked) = (upgrade.newest_level().0, upgrade.blocked());
        let next = upgrade.next().map(str::to_owned);
        let member = |(member, build): (Member, Option<Build>)| {
            let (version, newest_level) = build.map(|build| (build.version, build.newest_level.0)).unzip();
            MemberBuild { id: member.id.0, name: member.name, version, newest_level }
        };
        let members = upgrade.members.into_iter().map(member).collect();
        Self { level: upgrade.level.0, newest_level, blocked, next, members }
    }
}

pub(crate) async fn show(State(replica): State<Replica>) -> Json<Upgrade> {
    Json(replica.upgrade().await.into())
}

pub(crate) async fn finish(
    State(replica): State<Replica>,
    Body(Finish { reason, actor }): Body<Finish>,
) -> Result<Json<Finished>, Refusal> {
    if reason.trim().is_empty() {
        return Err(invalid_request("reason: missing; say why, for the audit history"));
    }
    let actor = Caller::current().author(actor);
    match replica.finish_upgrade(actor, reason).await {
        Ok(level) => Ok(Json(Finished { level: level.0 })),
        Err(AdminError::Unknown) => Err(Refusal::outcome_unknown(AdminError::Unknown.to_string())),
        Err(error @ AdminError::NoQuorum) => {
            Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "NO_QUORUM", error.to_string(), NEXT))
        }
        Err(error @ (AdminError::Refused(_) | AdminError::NotFound(_))) => {
            Err(Refusal::new(StatusCode::CONFLICT, "REFUSED", error.to_string(), NEXT))
        }
    }
}
