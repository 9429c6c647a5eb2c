//! Publishes `+switch-master` to a Sentinel's subscribers when the leader has changed.
//!
//! If the address of the old or the new leader is unknown, nothing is published. Clients can subscribe to the other channels of
//! Redis's Sentinel, but get no messages there: only the leader changes here.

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
                std::future::pending::<()>().await;
            }
            // Without a new leader there is no address to publish yet.
            let group_status = group.group_status();
            let Some(now) = group_status.leader else { continue };
            if let Some(last) = self.last.replace(now).filter(|last| *last != now)
                && let Some(message) = self.message(&group_status, last, now)
            {
                return Published {
                    channel: SWITCH.into(),
                    message: message.into_bytes().into(),
                    sharded: false,
                };
            }
        }
    }

    fn message(&self, group_status: &GroupStatus, last: NodeId, now: NodeId) -> Option<String> {
        let (last, now) = (address(group_status, last)?, address(group_status, now)?);
        Some(format!("{} {} {} {} {}", self.master, last.host, last.port, now.host, now.port))
    }
}
