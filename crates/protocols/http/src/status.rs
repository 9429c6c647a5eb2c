//! `/api/v1/status`: this node's view in the format of `tenure status -o json`, and the result of a quorum
//! round.
//!
//! It works without a quorum, too: the status is then 200, `quorum` is false, and `leader` and `active` are
//! null.

use axum::Json;
use axum::extract::State;
use consensus::{Member, Replica};
use tenure_json::member::MemberView;
use tenure_json::status::{Node, View};

use crate::leadership::confirm_leader;

pub(crate) async fn show(State(replica): State<Replica>) -> Json<View> {
    // The leader comes only from a quorum round, never from this node's own belief.
    let proven = confirm_leader(&replica).await.ok();
    let status = replica.status();
    let voter = status.members.iter().any(|member| member.id == status.node && member.voter);
    let level = replica.local().level().0;

    Json(View {
        cluster_id: status.cluster_id.map(|id| format!("{:032x}", u128::from_be_bytes(id))),
        term: status.term,
        leader: proven.as_ref().map(|reading| reading.leader.0),
        active: proven.as_ref().and_then(|reading| reading.active()).map(|node| node.0),
        quorum: proven.is_some(),
        level,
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
