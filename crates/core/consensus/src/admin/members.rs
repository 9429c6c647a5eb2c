//! Adds, promotes and removes members, and finishes what such a change has left to do.
//!
//! A new member is a learner: it receives the log, but has no vote until it is promoted to a voter.

use std::sync::Arc;

use domain::{Action, Answer, Audit, NodeId};
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::sleep;
use wire::peer;

use super::{Admin, PROMOTE_LAG_MAX};
use crate::AdminError;
use crate::limits::LEADER_WAIT;
use crate::types::{Contact, LogId};

impl Admin {
    pub(super) async fn add_learner(&self, contact: &Contact, audit: &Audit) -> Result<NodeId, AdminError> {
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

    pub(super) async fn promote(&self, node: NodeId, audit: &Audit) -> Result<NodeId, AdminError> {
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

    pub(super) async fn remove(&self, node: NodeId, audit: &Audit) -> Result<NodeId, AdminError> {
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
}

// Periodic work.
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

    /// Finishes a change of voters whose leader is gone, because the operator might never repeat it. An old
    /// log can end between its two steps, where everything needs both majorities (joint consensus).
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
