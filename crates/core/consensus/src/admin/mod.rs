//! Changes of the group by operators: initialisation, members, leadership, draining. Changes of members and
//! of leadership are made at the leader, a drain at the node itself, and the initialisation at one of the
//! initial members.
//!
//! A new member is a learner: it receives the log, but has no vote until it is promoted to a voter.
//!
//! Without a leader a change is tried for 3 s. After that, or if it is refused, the operator gets the reason.
//! If the outcome is unknown, the operator must check it.

mod first_state;
mod founding;
mod hand_over;
mod memory_limits;
mod moving;
mod readiness;
pub(crate) mod restoring;
mod slow_leader;
mod tradable;
mod trading_day;
pub(crate) mod upgrade;

use std::sync::Arc;

use domain::Audit;
use domain::{Action, Answer, NodeId};
use futures_util::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{ChangeMembers, Instant};
use store::Disk;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};
use wire::peer::{self, administer_request};

use crate::AdminError;
use crate::limits::{LEADER_WAIT, OUTCOME_WAIT, RETRY_PAUSE, TRANSFER_TIMEOUT};
use crate::peer::ConnectionPurpose;
use crate::shared::Shared;
use crate::storage::raft::Raft;
use crate::types::{Contact, LogId, Member, decode_contact, encode_contact};
use crate::write::local_halt::LocalHalt;
use crate::write::request_id::RequestIds;
use crate::write::router::Router;

/// A learner may be promoted when it lacks at most this many entries.
const PROMOTE_LAG_MAX: u64 = 1000;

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

#[derive(Clone)]
pub(crate) struct Admin {
    pub(crate) shared: Arc<Shared>,
    pub(crate) raft: Raft,
    pub(crate) router: Router,
    /// Gives each command its id for deduplication.
    pub(crate) naming: RequestIds,
    pub(crate) disk: Arc<dyn Disk>,
    /// Held while a first state is made and installed.
    pub(crate) founding: Arc<tokio::sync::Mutex<()>>,
}

// Members.
impl Admin {
    /// Runs the periodic work on the membership, for the life of the node. A follower only drops outdated
    /// address overrides.
    pub(crate) async fn tend_members(self) {
        // The unfinished change of voters that the last round has found, if any.
        let mut joint_change = None;
        loop {
            sleep(LEADER_WAIT / 6).await;
            self.settle_moved().await;
            if self.leads() {
                self.adopt_learners().await;
                joint_change = self.finish_change(joint_change).await;
            }
        }
    }

    /// Gives the cluster id to learners to which nothing was ever replicated. Never to voters: one that comes
    /// back empty has forgotten its votes, and cannot rejoin under the same id.
    async fn adopt_learners(&self) {
        // The block releases the lock of the metrics before any request is sent: it holds up the core of
        // Raft.
        let new_learners: Vec<(u64, String)> = {
            let receiver = self.raft.metrics();
            let metrics = receiver.borrow_watched();
            let Some(replication) = &metrics.replication else { return };
            let membership = metrics.membership_config.membership();
            let has_no_entries = |id: &u64| replication.get(id).is_none_or(|matching| matching.is_none());
            let learners = membership.non_write_voter_ids().filter(has_no_entries);
            learners.filter_map(|id| Some((id, membership.get_node(&id)?.peer.clone()))).collect()
        };

        for (id, address) in new_learners {
            let request = peer::AdoptRequest { route: Some(self.shared.route(id)), first_admins: None };
            if let Err(why) = self.adopt_peer(&address, NodeId(id), request).await {
                tracing::info!(learner = id, why, "the new member cannot join yet");
            }
        }
    }

    /// Finishes a change of voters whose leader is gone, because the operator might never repeat it. A leader
    /// before 0.5.0 makes it in two steps, and between them everything needs both majorities (joint
    /// consensus).
    ///
    /// Returns the log id of the joint membership, if there is one. The caller passes it to the next call as
    /// `seen_before`.
    async fn finish_change(&self, seen_before: Option<LogId>) -> Option<LogId> {
        let membership = self.shared.membership.read().clone();

        // A joint membership lists the old voters first and the new ones last.
        let [_, .., voters] = &membership.membership().get_joint_config()[..] else { return None };
        let unfinished = *membership.log_id();

        // A live leader has usually finished its own change before the second check. If not, openraft refuses
        // a second change.
        if seen_before == unfinished {
            tracing::info!(?voters, "finishing a change of voters that seems to be incomplete");
            let change = ChangeMembers::ReplaceAllVoters(voters.clone());
            // `false`: voters that the change removes do not stay as learners.
            if let Err(error) = self.await_commit(self.raft.change_membership(change, false)).await {
                tracing::info!(%error, "the change of voters is not finished yet");
            }
        }
        unfinished
    }
}

// Changes.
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

            // `stop` is set if the attempt was slow, so that trading at this node has stopped already. If the
            // log may lack the drain, this node obeys it alone, and the operator still gets the error.
            let (result, stop) = LocalHalt::unless_done(&self.shared, attempt).await;
            if let Err(AdminError::NoQuorum | AdminError::Unknown) = result {
                self.drain_alone(&audit, stop.unwrap_or_else(|| LocalHalt::new(self.shared.clone())));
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

    async fn add_learner(&self, contact: &Contact, audit: &Audit) -> Result<NodeId, AdminError> {
        let same_address = self.members().into_iter().find(|member| member.peer == contact.peer);
        if let Some(member) = same_address {
            return Err(AdminError::Refused(format!(
                "node {} already has the peer address {}",
                member.id, member.peer
            )));
        }

        // The log assigns the id, so that no id is ever used twice.
        let node = match self.record(Action::ReserveNode { audit: Box::new(audit.clone()) }).await? {
            Answer::Node(node) => node,
            answer => return Err(AdminError::Refused(format!("no id was reserved: {answer:?}"))),
        };
        let name = if contact.name.is_empty() { format!("node{node}") } else { contact.name.clone() };
        let named = Arc::new(Contact { name, ..contact.clone() });

        // The operator can start the node only with this id, so do not wait until it has caught up.
        let wait_for_catch_up = false;
        self.await_commit(self.raft.add_learner(node.0, named, wait_for_catch_up)).await?;
        Ok(node)
    }

    async fn promote(&self, node: NodeId, audit: &Audit) -> Result<NodeId, AdminError> {
        let member = self.members().into_iter().find(|member| member.id == node);
        let member = member.ok_or(AdminError::NotFound(node))?;
        if member.voter {
            return Ok(node);
        }

        // A voter counts for the majority at once, so one that lags far behind could delay commits.
        let lag = self.lag(node);
        if lag.is_none_or(|lag| lag > PROMOTE_LAG_MAX) {
            let behind = lag.map_or("has received nothing yet".into(), |lag| format!("lacks {lag} entries"));
            return Err(AdminError::Refused(format!(
                "node {node} {behind}; start it and wait until it has caught up"
            )));
        }
        self.check_memory_of(&member).await?;
        // The closure selects the voters after the change. A majority of them must answer now.
        self.check_majority(|member| member.voter || member.id == node).await?;

        self.record(Action::Audit(Box::new(audit.clone()))).await?;
        let change = ChangeMembers::AddVoterIds([node.0].into());
        // `true` would keep removed voters as learners, and this change removes none.
        self.await_commit(self.raft.change_membership(change, true)).await?;
        Ok(node)
    }

    async fn remove(&self, node: NodeId, audit: &Audit) -> Result<NodeId, AdminError> {
        let members = self.members();
        let member = members.iter().find(|member| member.id == node).ok_or(AdminError::NotFound(node))?;
        let voters = members.iter().filter(|member| member.voter).count();
        if member.voter && voters == 1 {
            return Err(AdminError::Refused(format!("node {node} is the last voter")));
        }

        // The leader does not remove itself. It hands over, and `NoQuorum` makes the caller repeat the change
        // at the new leader.
        if node == self.shared.node {
            self.hand_over(None, None).await?;
            return Err(AdminError::NoQuorum);
        }

        if member.voter {
            self.check_majority(|member| member.voter && member.id != node).await?;
        }

        self.record(Action::Audit(Box::new(audit.clone()))).await?;
        let change = if member.voter {
            ChangeMembers::RemoveVoters([node.0].into())
        } else {
            ChangeMembers::RemoveNodes([node.0].into())
        };
        let keep_as_learner = false;
        self.await_commit(self.raft.change_membership(change, keep_as_learner)).await?;
        Ok(node)
    }

    pub(crate) fn leads(&self) -> bool {
        self.shared.leadership.borrow().leader == Some(self.shared.node)
    }

    /// Returns how many entries a follower lacks, as this leader knows; `None` if nothing is known of it.
    fn lag(&self, node: NodeId) -> Option<u64> {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let matching = metrics.replication.as_ref()?.get(&node.0)?.as_ref()?.index;
        Some(metrics.last_log_index.unwrap_or(0).saturating_sub(matching))
    }

    /// Returns whether a follower has acknowledged nothing for longer than an election timeout.
    fn is_silent(&self, node: NodeId) -> bool {
        let receiver = self.raft.metrics();
        let metrics = receiver.borrow_watched();
        let heard_at = metrics.heartbeat.as_ref().and_then(|by_node| by_node.get(&node.0).copied().flatten());
        heard_at.is_none_or(|at| at.elapsed() > self.shared.options.timeouts.election_max)
    }

    pub(crate) fn members(&self) -> Vec<Member> {
        members(&self.shared)
    }

    /// Proposes one action through the leader, and returns its answer.
    async fn record(&self, action: Action) -> Result<Answer, AdminError> {
        let command = self.naming.name(&self.shared, action);
        match self.router.send(vec![command]).await.pop() {
            Some(Ok(outcome)) => Ok(outcome.answer),
            Some(Err(crate::ProposeError::Unknown)) | None => Err(AdminError::Unknown),
            Some(Err(crate::ProposeError::NoQuorum)) => Err(AdminError::NoQuorum),
            Some(Err(error)) => Err(AdminError::Refused(error.to_string())),
        }
    }

    /// Waits for a change of the membership. If it fails after this node has lost leadership, the outcome is
    /// unknown: the next leader may still commit the entry.
    async fn await_commit<T, E: std::fmt::Display>(
        &self,
        write: impl Future<Output = Result<T, E>>,
    ) -> Result<(), AdminError> {
        match timeout(OUTCOME_WAIT, write).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) if self.leads() => Err(AdminError::Refused(error.to_string())),
            Ok(Err(_)) | Err(_) => Err(AdminError::Unknown),
        }
    }
}

/// Returns the members of the latest membership applied here. During a change of voters it returns the voters
/// before the change: they are still needed, and a new voter cannot be relied on yet.
pub(crate) fn members(shared: &Shared) -> Vec<Member> {
    let membership = shared.membership.read();
    let overrides = shared.moved.read();

    let voters = membership.membership().get_joint_config().first();
    let is_voter = |id: &u64| voters.is_some_and(|voters| voters.contains(id));

    // An address that an operator has set at the stopped node replaces the one in the log.
    let contact = |id: &u64, logged: &Contact| overrides.contacts.get(&NodeId(*id)).unwrap_or(logged).clone();
    membership.nodes().map(|(id, logged)| contact(id, logged).member(NodeId(*id), is_voter(id))).collect()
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
