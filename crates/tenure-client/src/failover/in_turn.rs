//! Calls that go to one node at a time, such as the release of a kill switch.
//!
//! It must never send a call to a second node while the first is silent. So that a frozen node does not get
//! the call in the first place, each node must answer a probe right before it.

use tokio::time::timeout;
use tonic::{Response, Status};

use super::{Hedge, Nodes};
use crate::error::is_of_the_connection;
use crate::limits::{CALL_TIMEOUT, HEDGE_AFTER};
use crate::{Channel, Client, Error, Reason, v1};

impl Nodes {
    /// Sends a call to one node after the other, as long as `tries_next` accepts their errors. A timeout ends
    /// it. After a node without a quorum it goes on at a node that has one: the first may be cut off or
    /// removed.
    pub(crate) async fn in_turn<T, F, Fut>(&self, call: F, tries_next: fn(&Error) -> bool) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        // `turns` has the index of every node, beginning at the preferred one.
        let mut unasked: Vec<usize> = self.turns().collect();
        let mut failed: Option<Error> = None;
        let mut next = self.first_to_answer(&unasked).await;

        while let Some(index) = next {
            unasked.retain(|other| *other != index);
            let error = match timeout(CALL_TIMEOUT, self.ask(index, &call)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => error,
                Err(_) => {
                    // The silent node may still execute the call, so no other node must get it. Later calls
                    // begin at another one.
                    self.avoid(index);
                    return Err(Error::timeout());
                }
            };

            next = if error.reason() == Some(Reason::NoQuorum) {
                self.first_with_quorum(&unasked).await
            } else if tries_next(&error) {
                self.first_to_answer(&unasked).await
            } else {
                None
            };

            // An error that ends the call is its result, unless the request may have run at an earlier node
            // whose connection broke. This node's refusal proves nothing about that.
            let ends_call = next.is_none() && !tries_next(&error);
            let may_have_run = matches!(failed, Some(Error::Unknown { .. }));
            failed = Some(if ends_call && !may_have_run { error } else { error.or_worse(failed) });
        }
        Err(failed.unwrap_or_else(Error::no_node_answers))
    }

    /// Returns the first candidate that answers a probe; `None` if there is none but silent ones.
    pub(crate) async fn first_to_answer(&self, candidates: &[usize]) -> Option<usize> {
        // A client of one node has no choice.
        if self.channels.len() == 1 {
            return candidates.first().copied();
        }

        let probes = self.hedged_among(candidates.to_vec(), Hedge::AnyNode { pause: HEDGE_AFTER }, probe);
        match timeout(CALL_TIMEOUT, probes).await.ok()? {
            Ok((index, ())) => Some(index),
            // Every connection has failed, so no node is frozen. The call itself then reports the cause.
            Err(_) => candidates.first().copied(),
        }
    }
}

/// Succeeds if the node runs. It needs neither a quorum nor a permission, and a refusal is a sign of life
/// too.
async fn probe(node: Channel) -> Result<Response<()>, Status> {
    match Client::access(node).who_am_i(v1::WhoAmIRequest {}).await {
        Err(status) if is_of_the_connection(&status) => Err(status),
        _ => Ok(Response::new(())),
    }
}
