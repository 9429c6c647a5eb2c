//! Publish/subscribe and keyspace notifications.
//!
//! A published message goes through the log, so it reaches every node in the same order, after everything
//! decided before it. Each node delivers it to its own subscribers: from the group's journal to the [`hub`],
//! and from there to the [`mailbox`] of each connection, which sends it when its client has room.
//!
//! A client that does not read is disconnected and delays nobody else. No message is lost in silence: if one
//! is missing on a node, all its subscribers are disconnected, so that they subscribe again and read the
//! current state.
//!
//! Modules in reading order:
//! * [`subscriptions`]: subscriptions of one connection
//! * [`hub`]: subscribers of each channel
//! * [`mailbox`]: pending messages of one client
//! * [`notify`]: key events as messages
//! * [`source`]: where messages come from
//! * [`counting`]: number of subscribers on all nodes

pub(crate) mod counting;
pub(crate) mod hub;
pub(crate) mod mailbox;
pub(crate) mod notify;
pub(crate) mod source;
pub(crate) mod subscriptions;

use std::sync::Arc;

/// Name of a channel or a pattern.
pub(crate) type Name = Arc<[u8]>;

/// Namespace of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Family {
    Channels,
    Patterns,
    /// Shard channels of Redis Cluster. Here they are delivered like all others, but in a namespace of their
    /// own.
    Shards,
}

impl Family {
    pub(crate) const ALL: [Self; 3] = [Self::Channels, Self::Patterns, Self::Shards];

    /// Returns the family for a number that another node sent; the inverse of `as u32`.
    pub(crate) fn from_number(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|family| *family as u32 == number)
    }

    fn subscribe(self) -> &'static str {
        match self {
            Self::Channels => "subscribe",
            Self::Patterns => "psubscribe",
            Self::Shards => "ssubscribe",
        }
    }

    fn unsubscribe(self) -> &'static str {
        match self {
            Self::Channels => "unsubscribe",
            Self::Patterns => "punsubscribe",
            Self::Shards => "sunsubscribe",
        }
    }
}
