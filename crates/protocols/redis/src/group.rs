//! Interface of the Redis server to the Raft group.
//!
//! Each write and each linearizable read goes through it. It is a trait so that tests can run the connection
//! loop against a state in memory. A call that fails returns a [`Failure`], from which the reply to the
//! client is made.

use std::future::Future;
use std::time::Duration;

use consensus::{EventBatch, SubscriberCounter};
use domain::{Action, Answer, Interest, NodeId, Serial};
use futures_util::stream::BoxStream;

use crate::error::Failure;
use crate::plan::View;
use crate::pubsub::Name;

pub trait Group: Clone + Send + Sync + 'static {
    type Reading: StateReader;

    /// Proposes the actions in this order; the results have the same order.
    fn propose(&self, actions: Vec<Action>) -> impl Future<Output = Vec<Result<Answer, Failure>>> + Send;

    /// Makes a quorum round that begins after this call, for a linearizable read.
    fn read(&self) -> impl Future<Output = Result<Self::Reading, Failure>> + Send;

    /// Sets which events of the log this node records. [`Group::hear`] returns every event of `interest` that
    /// is applied after the returned index.
    fn listen(&self, interest: Interest) -> u64;

    /// Waits for events, and returns all since the last call. Must have one caller; cancel-safe.
    fn hear(&self) -> impl Future<Output = EventBatch> + Send;

    /// Returns the serial of the last script flush that this node has applied, without a quorum round. A read
    /// never shows a later flush.
    fn scripts_flushed(&self) -> Serial;

    /// Returns the number of subscribers of each name on the other nodes, as far as they answer. The nodes
    /// must agree on the meaning of `family`.
    fn count_elsewhere(&self, family: u32, names: &[Name]) -> impl Future<Output = Vec<u64>> + Send;

    /// Sets the function that answers [`Group::count_elsewhere`] of the other nodes.
    fn answer_counts(&self, counter: SubscriberCounter);

    /// Returns this node's local view of the group, without a quorum round.
    fn group_status(&self) -> GroupStatus;

    /// Yields whenever that view may have changed.
    fn changes(&self) -> BoxStream<'static, ()>;

    /// Returns whether this node is out of service, or has reached no leader for some seconds.
    fn is_cut_off(&self) -> bool;

    /// Returns the time since this node's last successful quorum round; `None` before the first.
    fn quorum_age(&self) -> Option<Duration>;

    /// Yields whenever an entry has been applied on this node, and when it is cut off.
    fn applied(&self) -> BoxStream<'static, ()>;
}

/// Read access to the state after a quorum round. It can be used any number of times.
pub trait StateReader: Send + Sync {
    /// Calls `look` with the locked state. It must be brief: no entry is applied until it returns.
    fn look<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> T;
}

/// A node's local view of the group. It can be out of date, so no decision may depend on it.
#[derive(Clone, Debug)]
pub struct GroupStatus {
    /// This node, and the id of its cluster once that is initialised.
    pub node: NodeId,
    pub cluster_id: Option<[u8; 16]>,
    /// The node is neither draining nor out of service.
    pub serves: bool,
    pub role: &'static str,
    pub leader: Option<NodeId>,
    pub term: u64,
    pub voters: usize,
    /// Redis and Sentinel addresses of each member.
    pub addresses: Vec<(NodeId, Addresses)>,
}

/// HOST:PORT of both listeners; empty if the group does not know it.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    pub redis: String,
    pub sentinel: String,
}

impl GroupStatus {
    /// Returns the Redis address of a member.
    pub(crate) fn address(&self, node: NodeId) -> Option<&str> {
        self.addresses.iter().find(|(id, _)| *id == node).map(|(_, addresses)| addresses.redis.as_str())
    }
}
