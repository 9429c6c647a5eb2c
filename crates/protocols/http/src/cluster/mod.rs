//! `/api/v1/members`, `leader`, `cluster/init` and `history`: the members of the cluster and its leaders.
//!
//! These changes take no `request_id`: after an unknown outcome the caller reads the members.

use axum::extract::State;
use serde::Deserialize;
use tenure_json::member::{
    ClusterChange, Founded, Founder, InitCluster, LeaderChange, MemberChange, MemberChanged, MemberView,
    TransferLeader, VotersAccepted,
};
use tonic::{Request, Status};
use utoipa::IntoParams;
use wire::{Reason, reason_of, v1};

use crate::input::{Body, Name, Parameters, invalid_request};
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::Cluster;

pub(crate) mod availability;
pub(crate) mod decisions;
pub(crate) mod diagnosis;
pub(crate) mod node;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(crate) struct Since {
    /// Only changes at or after this time, in milliseconds since 1970.
    from_ms: Option<i64>,
}

type Changed = Result<Reply<MemberChanged>, Refusal>;

pub(crate) async fn members(State(cluster): State<Cluster>) -> Result<List<MemberView>, Refusal> {
    let listed = cluster.members(Request::new(v1::MembersRequest {})).await?.into_inner();
    Ok(List::new(listed.header, listed.members))
}

pub(crate) async fn init(
    State(cluster): State<Cluster>,
    Body(InitCluster { members, tokens_above }): Body<InitCluster>,
) -> Result<Reply<Founded>, Refusal> {
    let member = |Founder { id, name, peer, api, redis, sentinel, http }| v1::Member {
        id,
        name,
        peer,
        api,
        redis,
        sentinel,
        http,
        voter: true,
    };
    let request =
        v1::InitRequest { members: members.into_iter().map(member).collect(), tokens_above, open: false };
    let v1::InitResponse { header, admin_token } =
        cluster.init(Request::new(request)).await.map_err(refusal)?.into_inner();
    let cluster_id = header.clone().unwrap_or_default().cluster_id;
    Ok(Reply::new(header, Founded { cluster_id, admin_token }))
}

pub(crate) async fn add(State(cluster): State<Cluster>, Body(body): Body<MemberChange>) -> Changed {
    // The cluster chooses the id of a new member.
    let (member, reason) = body.into_wire(0);
    let added = cluster.add_member(Request::new(v1::AddMemberRequest { member, reason })).await;
    let v1::AddMemberResponse { header, id } = added.map_err(refusal)?.into_inner();
    changed(header, id, "added")
}

/// Changes the fields that the body has.
pub(crate) async fn update(
    State(cluster): State<Cluster>,
    id: Name,
    Body(body): Body<MemberChange>,
) -> Changed {
    let id = node_id(id)?;
    let (member, reason) = body.into_wire(id);
    let updated = cluster.update_member(Request::new(v1::UpdateMemberRequest { member, reason })).await;
    changed(updated.map_err(refusal)?.into_inner().header, id, "updated")
}

pub(crate) async fn promote(
    State(cluster): State<Cluster>,
    id: Name,
    Body(why): Body<ClusterChange>,
) -> Changed {
    let id = node_id(id)?;
    let reason = why.into_wire();
    let promoted = cluster.promote_member(Request::new(v1::PromoteMemberRequest { id, reason })).await;
    changed(promoted.map_err(refusal)?.into_inner().header, id, "promoted")
}

pub(crate) async fn remove(
    State(cluster): State<Cluster>,
    id: Name,
    Body(why): Body<ClusterChange>,
) -> Changed {
    let id = node_id(id)?;
    let reason = why.into_wire();
    let removed = cluster.remove_member(Request::new(v1::RemoveMemberRequest { id, reason })).await;
    changed(removed.map_err(refusal)?.into_inner().header, id, "removed")
}

pub(crate) async fn accept_fewer(
    State(cluster): State<Cluster>,
    Body(why): Body<ClusterChange>,
) -> Result<Reply<VotersAccepted>, Refusal> {
    let request = v1::AcceptFewerVotersRequest { reason: why.into_wire() };
    let accepted = cluster.accept_fewer_voters(Request::new(request)).await?.into_inner();
    Ok(Reply::new(accepted.header, VotersAccepted { voters: accepted.voters, changed: accepted.changed }))
}

pub(crate) async fn drain(
    State(cluster): State<Cluster>,
    id: Name,
    Body(why): Body<ClusterChange>,
) -> Changed {
    let node = node_id(id)?;
    let reason = why.into_wire();
    let drained = cluster.drain(Request::new(v1::DrainRequest { node, undo: false, reason })).await;
    changed(drained.map_err(refusal)?.into_inner().header, node, "draining")
}

pub(crate) async fn undrain(
    State(cluster): State<Cluster>,
    id: Name,
    Body(why): Body<ClusterChange>,
) -> Changed {
    let node = node_id(id)?;
    let reason = why.into_wire();
    let undrained = cluster.drain(Request::new(v1::DrainRequest { node, undo: true, reason })).await;
    changed(undrained.map_err(refusal)?.into_inner().header, node, "no longer draining")
}

pub(crate) async fn transfer(State(cluster): State<Cluster>, Body(body): Body<TransferLeader>) -> Changed {
    let TransferLeader { to, actor, reason } = body;
    let request = v1::TransferLeaderRequest { to, reason: ClusterChange { actor, reason }.into_wire() };
    let v1::TransferLeaderResponse { header, leader } =
        cluster.transfer_leader(Request::new(request)).await.map_err(refusal)?.into_inner();
    changed(header, leader, "leader")
}

pub(crate) async fn history(
    State(cluster): State<Cluster>,
    Parameters(Since { from_ms }): Parameters<Since>,
) -> Result<List<LeaderChange>, Refusal> {
    let request = v1::HistoryRequest { since_unix_ms: from_ms.unwrap_or(0) };
    let history = cluster.history(Request::new(request)).await?.into_inner();
    Ok(List::new(history.header, history.tenures))
}

fn node_id(Name(id): Name) -> Result<u64, Refusal> {
    id.parse().map_err(|_| {
        invalid_request(format!("{id:?} is not the id of a node; GET /api/v1/members lists them"))
    })
}

fn changed(header: Option<v1::ReplyHeader>, node: u64, done: &'static str) -> Changed {
    Ok(Reply::new(header, MemberChanged { node, done }))
}

/// Converts a refusal. Replaces the general advice where that is about leases, or about a `request_id`,
/// which these requests lack.
fn refusal(refused: Status) -> Refusal {
    let next = match reason_of(&refused) {
        Some(Reason::NotFound) => "GET /api/v1/members",
        Some(Reason::OutcomeUnknown) => "GET /api/v1/status, and repeat the request if it has had no effect",
        _ => return refused.into(),
    };
    Refusal::from(refused).with_next(next)
}
