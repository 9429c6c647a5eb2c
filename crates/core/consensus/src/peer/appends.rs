//! The streams of entries and of heartbeats that a follower receives. They also feed the failure detector:
//! each message is a sign of life of the leader, and the end of a stream can be a sign of its crash.

use std::sync::Arc;

use domain::NodeId;
use futures_util::{Stream, stream};
use openraft::raft::AppendEntriesRequest;
use tonic::{Status, Streaming};
use wire::peer::AppendRequest;

use super::convert;
use crate::environment::Remote;
use crate::shared::Shared;
use crate::types::{TypeConfig, stored_vote};

/// Returns the leader's messages, checked, until the stream ends or one of them is invalid.
pub(super) fn appends(
    shared: Arc<Shared>,
    remote: Remote,
    requests: Streaming<AppendRequest>,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    let incoming = AppendStream { shared, remote, requests, sender: None };
    stream::unfold(incoming, |mut incoming| async move {
        let Ok(Some(request)) = incoming.requests.message().await else { return None };

        let now_ns = incoming.shared.environment.clock.monotonic_ns();
        match incoming.accept(request, now_ns) {
            Ok(request) => Some((request, incoming)),
            // The leader sees only the end of the stream, so the reason is logged here.
            Err(status) => {
                incoming.shared.refusals.log(&status, now_ns);
                None
            }
        }
    })
}

/// An open stream from the leader. Dropping it reports its end to the failure detector.
struct AppendStream {
    shared: Arc<Shared>,
    remote: Remote,
    requests: Streaming<AppendRequest>,
    /// The leader, from its first message on. The end of the stream is then a sign of its crash.
    sender: Option<NodeId>,
}

impl AppendStream {
    /// Checks and decodes a message, and records it as a sign of life.
    fn accept(
        &mut self,
        request: AppendRequest,
        now_ns: u64,
    ) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
        let from = NodeId(self.shared.check(&self.remote, request.route.as_ref())?);
        let request = convert::append_from_wire(request)?;
        self.shared.signs.heard(from, stored_vote(&request.vote).term, now_ns);
        self.shared.last_batch.lock().note_message(now_ns);
        self.sender = Some(from);
        Ok(request)
    }
}

impl Drop for AppendStream {
    fn drop(&mut self) {
        if let Some(sender) = self.sender {
            self.shared.signs.broken(sender);
        }
    }
}
