//! `/leader` and `/active`: answer 200 only on the leader, for load balancers and scripts.
//!
//! Each answer is confirmed by its own quorum round. Without one it is 503 with nulls: an isolated node must
//! get no work, whatever it believes.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use consensus::{ReadError, Reading, Replica};
use tenure_json::leadership::View;
use tokio::time::timeout;

use crate::limits::PROOF_TIMEOUT;
use crate::openapi::{Describe, Operation};
use crate::reply::JSON;

/// The leader, and whether this node has the role that the path names.
pub(crate) struct Verdict {
    has_role: bool,
    view: View,
}

/// Answers 200 if this node leads.
pub(crate) async fn leader(State(replica): State<Replica>) -> Verdict {
    let view = confirmed_view(&replica).await;
    Verdict { has_role: view.leader == Some(view.node), view }
}

/// Answers 200 if this node is the active leader: it leads and has completed the failover.
pub(crate) async fn active(State(replica): State<Replica>) -> Verdict {
    let view = confirmed_view(&replica).await;
    Verdict { has_role: view.active == Some(view.node), view }
}

/// Makes a quorum round of at most [`PROOF_TIMEOUT`].
pub(crate) async fn confirm_leader(replica: &Replica) -> Result<Reading, ReadError> {
    timeout(PROOF_TIMEOUT, replica.read()).await.unwrap_or(Err(ReadError::NoQuorum))
}

/// Returns the leader that a quorum round confirms. Without a quorum it has only this node's id.
async fn confirmed_view(replica: &Replica) -> View {
    let node = replica.node().0;
    match confirm_leader(replica).await {
        Ok(reading) => View {
            node,
            term: Some(reading.term),
            leader: Some(reading.leader.0),
            active: reading.active().map(|node| node.0),
        },
        Err(_) => View { node, ..View::default() },
    }
}

impl IntoResponse for Verdict {
    fn into_response(self) -> Response {
        let status = if self.has_role { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        (status, Json(self.view)).into_response()
    }
}

impl Describe for Verdict {
    fn describe(operation: &mut Operation<'_>) {
        let schema = operation.schema::<View>();
        operation.response(200, "This node has the role.", JSON, schema.clone());
        operation.response(503, "Another node has the role, or there is no quorum.", JSON, schema);
    }
}
