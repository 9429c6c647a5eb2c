//! `/api/v1/access`: shows the caller's login and whether rights are enforced, enforces them, and lists the requests that this node
//! would refuse.
//!
//! `router.rs` calls it for these paths, and `tenure` prints refused requests with its type. The service refuses to enforce rights
//! for a caller who is not an admin, who would lock itself out.

use axum::extract::State;
use serde::{Deserialize, Serialize};
use tonic::Request;
use utoipa::ToSchema;
use wire::v1;

use crate::input::{Body, ChangeReason};
use crate::order::rfc3339;
use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::services::Access;
use crate::user::User;

#[derive(Serialize, ToSchema)]
#[schema(as = Login)]
pub(crate) struct View {
    /// Whether this node enforces rights.
    enforced: bool,
    /// The user as whom the caller is logged in, and how. Null without a login.
    user: Option<User>,
    proof: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Enforced {
    enforced: bool,
    /// False if it was so already.
    changed: bool,
}

/// Requests of one client that would have been refused.
#[derive(Debug, Serialize, ToSchema)]
pub struct WouldBeRefused {
    /// Null if the client did not log in.
    pub user: Option<String>,
    pub address: String,
    pub request: String,
    pub reason: String,
    pub count: u64,
    /// Time of the last one.
    pub last_at: Option<String>,
}

impl From<v1::WouldBeRefused> for WouldBeRefused {
    fn from(row: v1::WouldBeRefused) -> Self {
        let v1::WouldBeRefused { user, address, call, reason, count, last_ms } = row;
        let user = Some(user).filter(|user| !user.is_empty());
        Self { user, address, request: call, reason, count, last_at: rfc3339(last_ms) }
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct DryRun {
    refusals: Vec<WouldBeRefused>,
    /// More kinds of requests were refused than are listed.
    truncated: bool,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Enforce {
    enforced: bool,
    #[serde(default)]
    actor: String,
    #[serde(default)]
    reason: String,
    request_id: Option<String>,
}

pub(crate) async fn show(State(access): State<Access>) -> Result<Reply<View>, Refusal> {
    let v1::WhoAmIResponse { header, user, proof, enforced } =
        access.who_am_i(Request::new(v1::WhoAmIRequest {})).await?.into_inner();
    let proof = Some(proof).filter(|proof| !proof.is_empty());
    Ok(Reply::new(header, View { enforced, user: user.map(User::from), proof }))
}

pub(crate) async fn enforce(
    State(access): State<Access>,
    Body(body): Body<Enforce>,
) -> Result<Reply<Enforced>, Refusal> {
    let Enforce { enforced, actor, reason, request_id } = body;
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
    let request = v1::EnforceRequest { enforced, reason, request_id };
    let v1::EnforceResponse { header, changed } = access.enforce(Request::new(request)).await?.into_inner();
    Ok(Reply::new(header, Enforced { enforced, changed }))
}

pub(crate) async fn dry_run(State(access): State<Access>) -> Result<Reply<DryRun>, Refusal> {
    let v1::DryRunResponse { header, refusals, truncated } =
        access.dry_run(Request::new(v1::DryRunRequest {})).await?.into_inner();
    let refusals = refusals.into_iter().map(WouldBeRefused::from).collect();
    Ok(Reply::new(header, DryRun { refusals, truncated }))
}
