//! Asks the other members for their status and their incidents, over the peer port: a node has no login at
//! their ports for clients.
//!
//! A member that does not answer in time is left out.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use prost::Message;
use tokio::time::timeout;
use wire::{peer, v1};

use super::Replica;
use crate::limits::STATUS_WAIT;
use crate::peer::ConnectionPurpose;
use crate::shared::{IncidentSource, StatusSource};
use crate::types::Member;

impl Replica {
    /// Sets the source of the answers to other nodes, for as long as the caller keeps it. The first call
    /// wins.
    pub fn answer_status(&self, source: &Arc<dyn StatusSource>) {
        let _ = self.shared.status_source.set(Arc::downgrade(source));
    }

    /// Asks all other members at once. Each makes a quorum round of at most `quorum_wait`. A status can be
    /// that of another node or cluster, if an address is wrong.
    pub async fn peer_statuses(&self, quorum_wait: Duration) -> Vec<v1::StatusResponse> {
        let others = self.members().into_iter().filter(|member| member.id != self.shared.node);
        let ask = |member| timeout(quorum_wait + STATUS_WAIT, self.status_at(member, quorum_wait));
        let answers = join_all(others.map(ask)).await;
        // The first `flatten` drops the timeouts, the second the requests that failed.
        let in_time = answers.into_iter().flatten();
        in_time.flatten().collect()
    }

    /// Sets the receiver of other members' incidents, for as long as the caller keeps it. The first call
    /// wins.
    pub fn answer_incidents(&self, source: &Arc<dyn IncidentSource>) {
        let _ = self.shared.incident_source.set(Arc::downgrade(source));
    }

    /// Sends this node's incidents to all other members at once, and returns the answers that arrive within
    /// `wait`.
    pub async fn share_incidents(&self, incidents: &[u8], wait: Duration) -> Vec<Vec<u8>> {
        let others = self.members().into_iter().filter(|member| member.id != self.shared.node);
        let ask = |member| timeout(wait, self.incidents_at(member, incidents.to_vec()));
        let answers = join_all(others.map(ask)).await;
        let in_time = answers.into_iter().flatten();
        in_time.flatten().collect()
    }

    async fn incidents_at(&self, member: Member, incidents: Vec<u8>) -> Option<Vec<u8>> {
        let mut client =
            self.shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands).ok()?;
        let route = Some(self.shared.route(member.id.0));
        let request = peer::ShareIncidentsRequest { route, incidents: incidents.into() };
        let answer = client.share_incidents(request).await.ok()?;
        Some(answer.into_inner().incidents.into())
    }

    async fn status_at(&self, member: Member, quorum_wait: Duration) -> Option<v1::StatusResponse> {
        let mut client =
            self.shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands).ok()?;
        let route = Some(self.shared.route(member.id.0));
        let quorum_wait_ms = u32::try_from(quorum_wait.as_millis()).unwrap_or(u32::MAX);

        let answer =
            client.describe_status(peer::DescribeStatusRequest { route, quorum_wait_ms }).await.ok()?;
        Message::decode(answer.into_inner().status).ok()
    }
}
