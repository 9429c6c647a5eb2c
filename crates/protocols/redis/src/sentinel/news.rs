//! Publishes `+switch-master` to a Sentinel's subscribers when the leader has changed.
//!
//! If the address of the old or the new leader is unknown, nothing is published. Clients can subscribe to the
//! other channels of Redis's Sentinel, but get no messages there: only the leader changes here.

use domain::{NodeId, Published};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;

use super::monitored::address;
use crate::group::{Group, GroupStatus};

const SWITCH: &[u8] = b"+switch-master";

/// Watches for changes of the leader.
pub(crate) struct LeaderChanges {
    master: String,
    changes: BoxStream<'static, ()>,
    /// Last known leader. Its address may become known later.
    last: Option<NodeId>,
}

impl LeaderChanges {
    /// Watches from now on.
    pub(crate) fn new(group: &impl Group, master: &str) -> Self {
        // This comes before reading the leader, so that no change is missed.
        let changes = group.changes();
        Self { master: master.to_owned(), changes, last: group.group_status().leader }
    }

    /// Waits for the next message. Cancel-safe.
    pub(crate) async fn next(&mut self, group: &impl Group) -> Published {
        loop {
            if self.changes.next().await.is_none() {
                // The stream has ended, so no change will ever come.
                std::future::pending::<()>().await;
            }

            // Without a new leader there is no address to publish yet.
            let group_status = group.group_status();
            let Some(leader) = group_status.leader else { continue };
            if let Some(previous) = self.last.replace(leader)
                && previous != leader
                && let Some(message) = self.message(&group_status, previous, leader)
            {
                return Published {
                    channel: SWITCH.into(),
                    message: message.into_bytes().into(),
                    sharded: false,
                };
            }
        }
    }

    /// Returns Redis's text for a switch: the master's name, then host and port of the old and the new
    /// leader.
    fn message(&self, group_status: &GroupStatus, old: NodeId, new: NodeId) -> Option<String> {
        let old = address(group_status, old)?;
        let new = address(group_status, new)?;
        Some(format!("{} {} {} {} {}", self.master, old.host, old.port, new.host, new.port))
    }
}
