//! The answer of `/leader` and `/active`.

use serde::Serialize;
use utoipa::ToSchema;

/// The leader, as a quorum round has just confirmed it. Null if none could.
#[derive(Debug, Default, Serialize, ToSchema)]
#[schema(as = Leadership)]
pub struct View {
    /// Id of the node that answers.
    pub node: u64,
    pub term: Option<u64>,
    pub leader: Option<u64>,
    pub active: Option<u64>,
}
