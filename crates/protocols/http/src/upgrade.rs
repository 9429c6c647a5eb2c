//! `/api/v1/upgrade`: shows the version of each member, and finishes an upgrade. Bodies have the format of
//! `tenure upgrade … -o json`.
//!
//! A request to finish gets 409 while a member does not answer or cannot read the new level, 503 without a
//! quorum, and 504 if the outcome is unknown.

use access::Caller;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use consensus::{AdminError, Replica};
use tenure_json::upgrade::{Finish, Finished, Upgrade};

use crate::input::{Body, invalid_request};
use crate::refusal::Refusal;

const NEXT: &str = "GET /api/v1/upgrade";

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
