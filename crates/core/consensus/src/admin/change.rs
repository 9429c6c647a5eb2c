//! Takes a [`Change`] to the node that has to make it, and makes it there.
//!
//! Without a leader a change is tried for 3 s. After that, or if it is refused, the operator gets the reason.
//! If the outcome is unknown, the operator must check it.

use domain::{Audit, NodeId};
use futures_util::future::BoxFuture;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};
use wire::peer::{self, administer_request};

use super::Admin;
use crate::AdminError;
use crate::limits::{LEADER_WAIT, RETRY_PAUSE, TRANSFER_TIMEOUT};
use crate::peer::ConnectionPurpose;
use crate::types::{Contact, Member, decode_contact, encode_contact};
use crate::write::local_halt::LocalHalt;

/// A change of the group that an operator requests.
#[derive(Clone, Debug)]
pub enum Change {
    /// Reserves an id and adds a learner under it.
    AddLearner(Contact),
    /// Makes a learner a voter.
    Promote(NodeId),
    /// Sets other addresses, or another name, of a member.
    Update(Box<Member>),
    Remove(NodeId),
    /// Hands leadership over: to the given node, or else to the follower with most of the log.
    Transfer(Option<NodeId>),
    /// Drains a node, or ends its drain.
    Drain {
        node: NodeId,
        undo: bool,
    },
}

impl Change {
    /// Returns the member that is changed, if the change names one.
    fn subject(&self) -> Option<NodeId> {
        match self {
            Self::AddLearner(_) => None,
            Self::Promote(node) | Self::Remove(node) | Self::Drain { node, .. } => Some(*node),
            Self::Update(member) => Some(member.id),
            Self::Transfer(to) => *to,
        }
    }
}

impl Admin {
    /// Makes a change. Without a quorum this node can still be drained, and then it also trades no more.
    pub(crate) fn change(&self, change: Change, audit: Audit) -> BoxFuture<'_, Result<NodeId, AdminError>> {
        // Boxed, because each crate that awaits an `async fn` compiles it again, with all that it awaits.
        Box::pin(async move {
            let attempt = self.change_with_quorum(&change, &audit);
            let drains_this_node =
                matches!(change, Change::Drain { node, undo: false } if node == self.shared.node);
            if !drains_this_node {
                return attempt.await;
            }

            // `halt` is set if the attempt was slow, so that trading at this node has stopped already. If the
            // log may lack the drain, this node obeys it alone, and the operator still gets the error.
            let (result, halt) = LocalHalt::unless_done(&self.shared, attempt).await;
            if let Err(AdminError::NoQuorum | AdminError::Unknown) = result {
                self.drain_alone(&audit, halt.unwrap_or_else(|| LocalHalt::new(self.shared.clone())));
            }
            result
        })
    }

    /// Makes the change at the node that has to make it: the node to be drained, or the leader.
    async fn change_with_quorum(&self, change: &Change, audit: &Audit) -> Result<NodeId, AdminError> {
        let deadline = tokio::time::Instant::now() + LEADER_WAIT;
        loop {
            let executor = match change {
                Change::Drain { node, .. } => Some(*node),
                _ => self.shared.leadership.borrow().leader,
            };
            let result = match executor {
                Some(node) if node == self.shared.node => self.execute(change, audit).await,
                Some(node) => self.forward(node, change, audit).await,
                None => Err(AdminError::NoQuorum),
            };

            // Only `NoQuorum` is retried: after an unknown outcome the change may have been made.
            match result {
                Err(AdminError::NoQuorum) if tokio::time::Instant::now() < deadline => {
                    sleep(RETRY_PAUSE).await
                }
                result => return result,
            }
        }
    }

    /// Sends the change to another node, and translates the status codes of [`Self::serve`] back into errors.
    async fn forward(&self, node: NodeId, change: &Change, audit: &Audit) -> Result<NodeId, AdminError> {
        let address = self.shared.peer_address(node).ok_or(AdminError::NotFound(node))?;
        let client = self.shared.channels.client(node, &address, ConnectionPurpose::Commands);
        let mut client = client.map_err(|error| AdminError::Refused(error.to_string()))?;
        let request = peer::AdministerRequest {
            route: Some(self.shared.route(node.0)),
            request: Some(encode(change)),
            audit: Some(audit.into()),
        };

        // A hand-over can try several followers, each for `TRANSFER_TIMEOUT`.
        match timeout(TRANSFER_TIMEOUT * 5, client.administer(request)).await {
            Ok(Ok(response)) => Ok(NodeId(response.into_inner().node)),
            Ok(Err(status)) => Err(match status.code() {
                // Refused before anything was done.
                Code::Aborted => AdminError::NoQuorum,
                Code::NotFound => AdminError::NotFound(change.subject().unwrap_or(node)),
                Code::FailedPrecondition | Code::InvalidArgument => {
                    AdminError::Refused(status.message().into())
                }
                _ => AdminError::Unknown,
            }),
            Err(_) => Err(AdminError::Unknown),
        }
    }

    /// Makes a change that a peer requests.
    pub(crate) async fn serve(
        &self,
        request: peer::AdministerRequest,
    ) -> Result<peer::AdministerResponse, Status> {
        let missing = |what| Status::invalid_argument(format!("the request has no {what}"));
        let change = decode(request.request.ok_or_else(|| missing("change"))?)?;
        let audit = request.audit.ok_or_else(|| missing("audit"))?;
        let audit = Audit::from(audit);

        match self.execute(&change, &audit).await {
            Ok(node) => Ok(peer::AdministerResponse { node: node.0 }),
            Err(error) => {
                let code = match error {
                    AdminError::NoQuorum => Code::Aborted,
                    AdminError::NotFound(_) => Code::NotFound,
                    AdminError::Refused(_) => Code::FailedPrecondition,
                    AdminError::Unknown => Code::Unknown,
                };
                Err(Status::new(code, error.to_string()))
            }
        }
    }

    async fn execute(&self, change: &Change, audit: &Audit) -> Result<NodeId, AdminError> {
        match change {
            Change::AddLearner(contact) => self.add_learner(contact, audit).await,
            Change::Promote(node) => self.promote(*node, audit).await,
            Change::Update(member) => self.update(member, audit).await,
            Change::Remove(node) => self.remove(*node, audit).await,
            Change::Transfer(to) => self.hand_over(*to, Some(audit)).await,
            Change::Drain { undo: false, .. } => self.drain(audit).await,
            Change::Drain { undo: true, .. } => self.end_drain(audit).await,
        }
    }
}

fn encode(change: &Change) -> administer_request::Request {
    use administer_request::Request;
    match change {
        Change::AddLearner(contact) => {
            // A new learner has no id yet; the receiver ignores this one.
            Request::AddLearner(peer::AddLearner { node: Some(encode_contact(0, contact)) })
        }
        Change::Promote(node) => Request::Promote(node.0),
        Change::Update(member) => Request::Update(encode_contact(member.id.0, &member.contact())),
        Change::Remove(node) => Request::Remove(node.0),
        Change::Transfer(to) => Request::Transfer(peer::TransferTo { to: to.map(|to| to.0) }),
        Change::Drain { node, undo } => Request::Drain(peer::DrainNode { node: node.0, undo: *undo }),
    }
}

fn decode(request: administer_request::Request) -> Result<Change, Status> {
    use administer_request::Request;
    Ok(match request {
        Request::AddLearner(add) => {
            let node = add.node.ok_or_else(|| Status::invalid_argument("the request has no node"))?;
            Change::AddLearner(decode_contact(&node))
        }
        Request::Promote(node) => Change::Promote(NodeId(node)),
        Request::Update(node) => {
            // `false` is `voter`, which an update ignores.
            Change::Update(Box::new(decode_contact(&node).member(NodeId(node.id), false)))
        }
        Request::Remove(node) => Change::Remove(NodeId(node)),
        Request::Transfer(transfer) => Change::Transfer(transfer.to.map(NodeId)),
        Request::Drain(drain) => Change::Drain { node: NodeId(drain.node), undo: drain.undo },
    })
}
