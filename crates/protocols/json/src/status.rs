//! The short status of one node, and the result of its quorum round.

use serde::Serialize;
use utoipa::ToSchema;

use crate::member::MemberView;

#[derive(Serialize, ToSchema)]
#[schema(as = Status)]
pub struct View {
    pub cluster_id: Option<String>,
    pub term: u64,
    /// The leader that the quorum round confirmed, else null.
    pub leader: Option<u64>,
    pub active: Option<u64>,
    pub quorum: bool,
    /// The feature level of the cluster, as this node has applied it.
    pub level: u32,
    pub node: Node,
    pub members: Vec<MemberView>,
}

/// State of the node that answers.
#[derive(Serialize, ToSchema)]
#[schema(as = NodeStatus)]
pub struct Node {
    pub id: u64,
    pub name: String,
    /// `leader`, `follower`, `learner` or `candidate`.
    pub role: &'static str,
    pub voter: bool,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    pub digest: Option<String>,
    pub digest_index: Option<u64>,
    pub snapshot_index: u64,
    pub purged_index: u64,
    pub log_bytes: u64,
    pub commands_waiting: usize,
    pub draining: bool,
    pub out_of_service: bool,
    pub disk_low: bool,
    pub version: String,
    pub pid: u32,
}
