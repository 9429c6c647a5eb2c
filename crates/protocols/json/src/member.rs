//! Members of the cluster, their changes, and the changes of leader.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::{lower_case, rfc3339};
use crate::record::record;

record! {
    #[derive(Serialize, ToSchema)]
    #[schema(as = Member)]
    pub struct MemberView from v1::Member {
        pub id: u64,
        pub name: String,
        pub voter: bool,
        pub api: String,
        pub peer: String,
        pub redis: String,
        pub sentinel: String,
        pub http: String,
    }
}

/// Author and reason of a change of the cluster.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterChange {
    pub actor: String,
    pub reason: String,
}

/// The name and the addresses of a member. An address is HOST:PORT, as others reach it.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MemberChange {
    name: String,
    /// gRPC between nodes. Required for a new member.
    peer: String,
    /// gRPC for clients. Required for a new member.
    api: String,
    redis: String,
    sentinel: String,
    http: String,
    actor: String,
    reason: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InitCluster {
    /// All initial members, with the ids 1 to N. The node that answers must be among them.
    pub members: Vec<Founder>,
    /// Makes all fencing tokens greater than this one: the greatest token of a lost cluster that this one
    /// replaces.
    pub tokens_above: Option<u64>,
}

/// An initial member. An address is HOST:PORT, as others reach it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Founder {
    pub id: u64,
    pub name: String,
    pub peer: String,
    pub api: String,
    #[serde(default)]
    pub redis: String,
    #[serde(default)]
    pub sentinel: String,
    #[serde(default)]
    pub http: String,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TransferLeader {
    /// The id of the new leader. Default: the voter whose log is most up to date.
    pub to: Option<u64>,
    pub actor: String,
    pub reason: String,
}

/// A change of the cluster that took place.
#[derive(Serialize, ToSchema)]
pub struct MemberChanged {
    /// The id of the node concerned: for `added` the new member, for `leader` the new leader.
    pub node: u64,
    /// `added`, `promoted`, `updated`, `removed`, `draining`, `no longer draining` or `leader`.
    pub done: &'static str,
}

#[derive(Serialize, ToSchema)]
pub struct VotersAccepted {
    pub voters: u32,
    /// False if there was nothing to accept.
    pub changed: bool,
}

#[derive(Serialize, ToSchema)]
pub struct Founded {
    pub cluster_id: String,
    /// The access token of the user `admin`, if the call has created that user. No other answer has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_token: Option<String>,
}

/// A change of leader. The `_ms` fields are milliseconds since the last sign of life of the old leader.
#[derive(Serialize, ToSchema)]
pub struct LeaderChange {
    pub term: u64,
    /// The old leader. Null for the first one of the cluster.
    pub from: Option<u64>,
    pub to: u64,
    /// `start`, `crash`, `timeout`, `transfer` or `drain`.
    pub cause: String,
    pub detected_ms: u64,
    pub elected_ms: u64,
    pub applied_ms: u64,
    pub reconciled_ms: u64,
    pub active_ms: u64,
    pub total_ms: u64,
    pub at: Option<String>,
}

impl ClusterChange {
    pub fn into_wire(self) -> Option<v1::Reason> {
        Some(v1::Reason { actor: self.actor, text: self.reason })
    }
}

impl MemberChange {
    /// Returns the member with this id, and the actor and reason for the audit history, as the fields of a
    /// gRPC request.
    pub fn into_wire(self, id: u64) -> (Option<v1::Member>, Option<v1::Reason>) {
        let Self { name, peer, api, redis, sentinel, http, actor, reason } = self;
        // `voter` is no part of the change: a new member is a learner, and an update keeps the role.
        let member = v1::Member { id, name, peer, api, redis, sentinel, http, voter: false };
        (Some(member), ClusterChange { actor, reason }.into_wire())
    }
}

impl From<v1::Tenure> for LeaderChange {
    fn from(tenure: v1::Tenure) -> Self {
        Self {
            term: tenure.term,
            from: tenure.from,
            to: tenure.to,
            cause: lower_case(tenure.cause().as_str_name(), "CAUSE_"),
            detected_ms: tenure.detected_ms,
            elected_ms: tenure.elected_ms,
            applied_ms: tenure.applied_ms,
            reconciled_ms: tenure.reconciled_ms,
            active_ms: tenure.active_ms,
            // The change is complete when the new leader is active.
            total_ms: tenure.active_ms,
            at: rfc3339(tenure.at_unix_ms),
        }
    }
}
