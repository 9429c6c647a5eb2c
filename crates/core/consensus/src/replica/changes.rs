//! The part of [`Replica`] for operators: initialising the cluster, changing its members, and raising its
//! feature level.
//!
//! It serves `tenure init`, `tenure member`, `tenure leader`, `tenure drain` and `tenure upgrade`. The
//! operator gets an [`AdminError`]: the reason of a refusal, or that the outcome is unknown. Each proposal
//! must pass `require_level`; otherwise the client gets the refusal.

use domain::Audit;
use domain::{FeatureLevel, NodeId};
use tokio::time::timeout;

use super::Replica;
use crate::limits::LEADER_WAIT;
use crate::types::Member;
use crate::{AdminError, Beginning, Change, ProposeError, Upgrade};

impl Replica {
    /// Bootstraps the group, once, through this node.
    pub async fn init(&self, founders: &[Member]) -> Result<(), AdminError> {
        self.init_with(founders, Beginning::default()).await
    }

    /// Bootstraps the group with greater tokens, or with other first users than those of the options.
    pub async fn init_with(&self, founders: &[Member], beginning: Beginning) -> Result<(), AdminError> {
        self.admin.init(founders, beginning).await
    }

    /// Makes an operator's change at the node that has to make it. Returns the node concerned: the new
    /// member, or the new leader. Goes on if the caller stops waiting: a client that gives up must not leave
    /// a node half drained.
    pub async fn change(&self, change: Change, audit: Audit) -> Result<NodeId, AdminError> {
        let admin = self.admin.clone();
        let changed = self.finish(async move { admin.change(change, audit).await }).await;
        changed.unwrap_or(Err(AdminError::Unknown))
    }

    /// Asks every member which build it runs.
    pub async fn upgrade(&self) -> Upgrade {
        self.admin.upgrade(self.members()).await
    }

    /// Raises the feature level to the newest that all members can read, and returns it. After that, nodes of
    /// an older build cannot open their data.
    pub async fn finish_upgrade(&self, actor: String, reason: String) -> Result<FeatureLevel, AdminError> {
        self.admin.finish_upgrade(actor, reason).await
    }

    /// Returns the newest feature level that this node can read.
    pub fn newest_level(&self) -> FeatureLevel {
        self.shared.options.newest_level
    }

    /// Returns whether this node leads only while no other can.
    pub fn leads_last(&self) -> bool {
        self.shared.options.leads_last
    }

    /// Fails unless the cluster has a feature level.
    pub async fn require_level(&self, needed: FeatureLevel) -> Result<(), ProposeError> {
        if needed <= self.local().level() {
            return Ok(());
        }

        // Another node may just have raised the level.
        let reading = self.read().await.map_err(|_| ProposeError::NoQuorum)?;

        // A new cluster records its level just after its first election.
        let mut applied = self.watch();
        let recorded = async {
            while !self.local().level().is_recorded() {
                applied.changed().await;
            }
        };
        let _ = timeout(LEADER_WAIT, recorded).await;

        let level = reading.state().level();
        if needed <= level { Ok(()) } else { Err(ProposeError::LevelTooLow { needed }) }
    }
}
