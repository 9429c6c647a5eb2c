//! `/api/v1/access`: shows the caller's login and whether rights are enforced, enforces them, and lists the
//! requests that this node would refuse.
//!
//! The service refuses to enforce rights for a caller who is not an admin, who would lock itself out.

use axum::extract::State;
use tenure_json::enforcement::{DryRun, Enforce, Enforced, View, WouldBeRefused};
use tenure_json::request::ChangeReason;
use tenure_json::user::User;
use tonic::Request;
use wire::v1;

use crate::input::Body;
use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::services::Access;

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
