//! Counts subscribers at the other nodes. The counts are requested when needed and not replicated, because
//! they change with every connection.
//!
//! It serves requests for numbers of subscribers, such as `PUBSUB NUMSUB`. A node that does not answer within
//! 1 s counts as one without subscribers.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::timeout;
use wire::peer;

use super::Replica;
use crate::limits::DESCRIBE_WAIT;
use crate::peer::ConnectionPurpose;
use crate::shared::SubscriberCounter;
use crate::types::Member;

impl Replica {
    /// Sets the function that answers the other nodes' requests for counts. The first call wins.
    pub fn answer_counts(&self, counter: SubscriberCounter) {
        let _ = self.shared.counter.set(counter);
    }

    /// Returns the number of subscribers for each name, summed over all other nodes that answer. `family` is
    /// 0 for channels, 1 for patterns, and 2 for shard channels.
    pub async fn count_elsewhere(&self, family: u32, names: &[Arc<[u8]>]) -> Vec<u64> {
        let others = self.members().into_iter().filter(|member| member.id != self.shared.node);
        let answers = join_all(others.map(|member| self.count_at(member, family, names))).await;

        let mut sums = vec![0; names.len()];
        for counts in answers.into_iter().flatten() {
            for (sum, count) in sums.iter_mut().zip(counts) {
                *sum += count;
            }
        }
        sums
    }

    async fn count_at(&self, member: Member, family: u32, names: &[Arc<[u8]>]) -> Option<Vec<u64>> {
        let mut client =
            self.shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands).ok()?;
        let route = Some(self.shared.route(member.id.0));
        let names = names.iter().map(|name| Bytes::copy_from_slice(name)).collect();
        let request = peer::CountSubscribersRequest { route, family, names };
        let answer = timeout(DESCRIBE_WAIT, client.count_subscribers(request)).await.ok()?;
        Some(answer.ok()?.into_inner().counts)
    }
}
