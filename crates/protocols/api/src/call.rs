//! Helpers for all calls: proposes actions, reads the state, and builds reply headers.
//!
//! All services use them. An error of `consensus` or a refusal by the state is returned as a status for the
//! client. Nothing is retried here.

use consensus::{Reading, Replica};
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::{Action, Answer, LogTime, NodeId, Outcome, Serial, State};
use tokio::time::timeout;
use tonic::Status;
use wire::v1;

use crate::limits::APPLIED_WITHIN;
use crate::refusal::{Reason, from_propose, from_refusal};
use crate::write_id::WriteId;

/// Executes an action, only once if it has a `request_id`. Returns a refusal by the state as an error.
pub(crate) async fn propose(replica: &Replica, id: &WriteId, action: Action) -> Result<Outcome, Status> {
    let outcome = propose_refusable(replica, id, action).await?;
    match outcome.answer {
        Answer::Refused(refusal) => Err(from_refusal(refusal)),
        _ => Ok(outcome),
    }
}

/// Does the same as [`propose`], but leaves a refusal by the state in the outcome.
pub(crate) async fn propose_refusable(
    replica: &Replica,
    id: &WriteId,
    action: Action,
) -> Result<Outcome, Status> {
    let result = match id.parse()? {
        Some(request) => Some(replica.propose_as(request, action).await),
        None => replica.propose(vec![action]).await.pop(),
    };
    result.expect("one action has one result").map_err(from_propose)
}

/// Returns the error for a repeated `request_id` whose first request was a different one.
pub(crate) fn reused_request_id() -> Status {
    Reason::Invalid.status("request_id: already used by a different request; use a new one for each request")
}

/// Returns the header of the reply to a write. `outcome.made` is the position in the log at which it ran.
pub(crate) fn header(replica: &Replica, outcome: &Outcome) -> v1::ReplyHeader {
    v1::ReplyHeader {
        cluster_id: cluster_id(replica),
        node: replica.node().0,
        term: outcome.made.term,
        log_index: outcome.made.index,
        serial: outcome.made.serial.0,
        repeated: outcome.repeated,
    }
}

/// Returns a header with this node's own view. No quorum round confirms it.
pub(crate) fn local_header(replica: &Replica) -> v1::ReplyHeader {
    let status = replica.status();
    v1::ReplyHeader {
        cluster_id: cluster_id(replica),
        node: status.node.0,
        term: status.term,
        log_index: status.applied,
        serial: replica.local().serial().0,
        repeated: false,
    }
}

/// Converts a time of a node's wall clock to the leader's, by which outages, stops and samples are recorded.
pub(crate) fn leader_wall_ms(state: &State, node: NodeId, wall_ms: i64) -> i64 {
    let ahead_ms = state.monitor().uptime().and_then(|uptime| uptime.ahead_ms.get(&node).copied());
    wall_ms.saturating_sub(ahead_ms.unwrap_or(0))
}

pub(crate) fn cluster_id(replica: &Replica) -> String {
    replica.cluster_id().map(hex::encode).unwrap_or_default()
}

/// Proposes an action on the desk, and returns its answer.
pub(crate) async fn propose_trading(
    replica: &Replica,
    id: &WriteId,
    action: TradingAction,
) -> Result<(v1::ReplyHeader, TradingAnswer), Status> {
    let outcome = propose(replica, id, Action::Trading(Box::new(action))).await?;
    let header = header(replica, &outcome);
    // An answer of another kind is that of an earlier request under the same `request_id`.
    let Answer::Trading(answer) = outcome.answer else { return Err(reused_request_id()) };
    Ok((header, *answer))
}

/// Waits briefly until this node has applied `serial`. Returns false on a timeout: news of a commit arrives
/// after its outcome.
pub(crate) async fn has_applied(replica: &Replica, serial: Serial) -> bool {
    let mut watch = replica.watch();
    let applied = async {
        while replica.local().serial() < serial {
            watch.changed().await;
        }
    };
    timeout(APPLIED_WITHIN, applied).await.is_ok()
}

/// Reads the state through `show`, with its sequence number and log time. The lock is held meanwhile, so all
/// values are consistent.
pub(crate) fn read_state<T>(
    replica: &Replica,
    reading: &Reading,
    show: impl FnOnce(&State, LogTime) -> T,
) -> (v1::ReplyHeader, T) {
    let (serial, shown) = {
        let state = reading.state();
        (state.serial(), show(&state, reading.now(&state)))
    };
    let header = v1::ReplyHeader {
        cluster_id: cluster_id(replica),
        node: replica.node().0,
        term: reading.term,
        log_index: reading.index,
        serial: serial.0,
        repeated: false,
    };
    (header, shown)
}
