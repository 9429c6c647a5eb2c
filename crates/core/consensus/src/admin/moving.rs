//! Changes the addresses of members.
//!
//! Addresses that operators have set at stopped nodes are written to the log by a task that runs every 0.5 s.
//! The operator gets the reason of a refusal, for example that the member does not answer at its new address.
//! Addresses that cannot be written to the log yet are tried again.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::Audit;
use domain::{Action, NodeId};
use openraft::ChangeMembers;

use super::Admin;
use crate::AdminError;
use crate::offline::address_overrides::AddressOverrides;
use crate::types::{Contact, Member};

impl Admin {
    /// Records new addresses of a member in the log. The member must answer at its new peer address.
    pub(super) async fn update(&self, member: &Member, audit: &Audit) -> Result<NodeId, AdminError> {
        let Member { id, peer, .. } = member;
        let members = self.members();
        let present = members.iter().find(|other| other.id == *id).ok_or(AdminError::NotFound(*id))?;
        if present.contact() == member.contact() {
            return Ok(*id);
        }

        if let Some(other) = members.iter().find(|other| other.id != *id && other.peer == *peer) {
            return Err(AdminError::Refused(format!(
                "node {} already has the peer address {peer}",
                other.id
            )));
        }

        // A wrong peer address would cut the member off from replication.
        if present.peer != *peer && self.ask_readiness(member).await.is_none() {
            return Err(AdminError::Refused(format!(
                "node {id} does not answer at {peer}: start it there first"
            )));
        }

        self.record(Action::Audit(Box::new(audit.clone()))).await?;
        self.set_contacts([(id.0, member.contact())].into()).await?;
        Ok(*id)
    }

    /// Writes the addresses to the log. No voter is removed, so openraft's `retain` flag (`true`) has no
    /// effect.
    async fn set_contacts(&self, contacts: BTreeMap<u64, Contact>) -> Result<(), AdminError> {
        let nodes: BTreeMap<u64, Arc<Contact>> =
            contacts.into_iter().map(|(id, contact)| (id, Arc::new(contact))).collect();
        self.await_commit(self.raft.change_membership(ChangeMembers::SetNodes(nodes), true)).await
    }

    /// Writes the addresses that an operator has set at stopped nodes to the log, if this node leads. Removes
    /// them once the log has a later membership.
    pub(super) async fn settle_moved(&self) {
        let AddressOverrides { index, contacts } = self.shared.moved.read().clone();
        if contacts.is_empty() {
            return;
        }

        // The overrides correct the membership at `index`. A later one has them already, or newer addresses.
        let membership = self.shared.membership.read().clone();
        let is_outdated = membership.log_id().is_some_and(|id| id.index > index);
        if is_outdated {
            match AddressOverrides::default().write(&*self.disk) {
                Ok(()) => *self.shared.moved.write() = AddressOverrides::default(),
                Err(error) => tracing::warn!(%error, "cannot remove outdated addresses"),
            }
        } else if self.leads() {
            let of_members = contacts.into_iter().filter(|(id, _)| membership.get_node(&id.0).is_some());
            let mut contacts: BTreeMap<u64, Contact> =
                of_members.map(|(id, contact)| (id.0, contact)).collect();

            // Only the other nodes have an override for this one. It takes its own address from its config
            // file.
            if let Some(known) = membership.get_node(&self.shared.node.0) {
                let own = Contact { name: known.name.clone(), ..self.shared.contact.clone() };
                contacts.entry(self.shared.node.0).or_insert(own);
            }

            if let Err(error) = self.set_contacts(contacts).await {
                tracing::info!(%error, "the new addresses are not in the log yet");
            }
        }
    }
}
