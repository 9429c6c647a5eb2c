//! The streams of entries and of heartbeats that a follower receives. Each message is a sign of the leader's life, and the end of a
//! stream can be one of its crash.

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
    let open = Open { shared, remote, requests, is_first: true, sender: None };
    stream::unfold(open, |mut open| async move {
        let request = open.requests.message().await.ok()??;
        let now_ns = open.shared.environment.clock.monotonic_ns();
        let request =
            open.take(request, now_ns).inspect_err(|status| open.shared.refusals.log(status, now_ns));
        Some((request.ok()?, open))
    })
}

struct Open {
    shared: Arc<Shared>,
    remote: Remote,
    requests: Streaming<AppendRequest>,
    is_first: bool,
    /// The leader, unless the stream had only one heartbeat: leaders before 0.3.0 end their stream after each.
    sender: Option<NodeId>,
}

impl Open {
    fn take(
        &mut self,
        request: AppendRequest,
        now_ns: u64,
    ) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
        let from = NodeId(self.shared.check(&self.remote, request.route.as_ref())?);
        let request = convert::append_from_wire(request)?;
        self.shared.signs.heard(from, stored_vote(&request.vote).term, now_ns);
        if !std::mem::take(&mut self.is_first) || !request.entries.is_empty() {
            self.sender = Some(from);
        }
        Ok(request)
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        if let Some(sender) = self.sender {
            self.shared.signs.broken(sender);
        }
    }
}
