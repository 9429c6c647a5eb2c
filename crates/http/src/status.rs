//! `/api/v1/status`: this node's view in the format of `tenure status -o json`, and the result of a quorum round. `router.rs`
//! calls it for each request.
//!
//! It works without a quorum, too: the status is then 200, `quorum` is false, and `leader` and `active` are null.

use axum::Json;
use axum::extract::State;
use consensus::{Member, Replica};
use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::leadership::confirm_leader;

#[derive(Serialize, ToSchema)]
#[schema(as = Status)]
pub(crate) struct View {
    cluster_id: Option<String>,
    term: u64,
    /// The leader that the quorum round confirmed, else null.
    leader: Option<u64>,
    active: Option<u64>,
    quorum: bool,
    /// The feature level of the cluster, as this node has applied it.
    level: u32,
    node: Node,
    members: Vec<MemberView>,
}

/// State of the node that answers.
#[derive(Serialize, ToSchema)]
#[schema(as = NodeStatus)]
struct Node {
    id: u64,
    name: String,
    /// `leader`, `follower`, `learner` or `candidate`.
    role: &'static str,
    voter: bool,
    last_log: u64,
    committed: u64,
    applied: u64,
    digest: Option<String>,
    digest_index: Option<u64>,
    snapshot_index: u64,
    purged_index: u64,
    log_bytes: u64,
    commands_waiting: usize,
    draining: bool,
    out_of_service: bool,
    disk_low: bool,
    version: String,
    pid: u32,
}

#[derive(Serialize, ToSchema)]
#[schema(as = Member)]
pub(crate) struct MemberView {
    id: u64,
    name: String,
    voter: bool,
    api: String,
    peer: String,
    redis: String,
    sentinel: String,
    http: String,
}

pub(crate) async fn show(State(replica): State<Replica>) -> Json<View> {
    let proven = confirm_leader(&replica).await.ok();
    let status = replica.status();
    let voter = status.members.iter().any(|member| member.id == status.node && member.voter);
    Json(View {
        cluster_id: status.cluster_id.map(|id| format!("{:032x}", u128::from_be_bytes(id))),
        term: status.term,
        leader: proven.as_ref().map(|reading| reading.leader.0),
        active: proven.as_ref().and_then(|reading| reading.active()).map(|node| node.0),
        quorum: proven.is_some(),
        level: replica.local().level().0,
        node: Node {
            id: status.node.0,
            name: status.contact.name,
            role: status.role.name(),
            voter,
            last_log: status.last_log,
            committed: status.committed,
            applied: status.applied,
            digest: status.digest.map(|(_, digest)| digest.to_string()),
            digest_index: status.digest.map(|(index, _)| index),
            snapshot_index: status.snapshot,
            purged_index: status.purged,
            log_bytes: status.log_bytes,
            commands_waiting: status.commands_waiting,
            draining: status.draining,
            out_of_service: status.out_of_service,
            disk_low: status.disk_low,
            version: status.version,
            pid: status.pid,
        },
        members: status.members.into_iter().map(view_member).collect(),
    })
}

fn view_member(member: Member) -> MemberView {
    let Member { id, name, peer, api, redis, sentinel, http, voter } = member;
    MemberView { id: id.0, name, voter, api, peer, redis, sentinel, http }
}

impl From<v1::Member> for MemberView {
    fn from(v1::Member { id, name, api, peer, redis, http, voter, sentinel }: v1::Member) -> Self {
        Self { id, name, voter, api, peer, redis, sentinel, http }
    }
}
