//! Changes of the group by operators: initialisation, members, leadership, draining. Changes of members and
//! of leadership are made at the leader, a drain at the node itself, and the initialisation at one of the
//! initial members.
//!
//! [`change`] takes a request to the node that has to make it. This file has what all changes need.

mod change;
mod first_state;
mod founding;
mod hand_over;
mod members;
mod memory_limits;
mod moving;
mod readiness;
pub(crate) mod restoring;
mod slow_leader;
mod tradable;
mod trading_day;
pub(crate) mod upgrade;

use std::sync::Arc;

use domain::{Action, Answer, NodeId};
use openraft::Instant;
use openraft::async_runtime::watch::WatchReceiver;
use store::Disk;
use tokio::time::timeout;

pub use self::change::Change;
pub use self::founding::Beginning;
use crate::AdminError;
use crate::limits::OUTCOME_WAIT;
use crate::shared::Shared;
use crate::storage::raft::Raft;
use crate::types::{Contact, Member};
use crate::write::request_id::RequestIds;
use crate::write::router::Router;

/// A learner may be promoted when it lacks at most this many entries.
const PROMOTE_LAG_MAX: u64 = 1000;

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

impl Admin {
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
