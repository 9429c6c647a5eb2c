//! Queue of published messages for one client, until its connection has room for them.
//!
//! The hub adds each message, and the connection sends it. A client with more than [`SUBSCRIBER_BYTES_MAX`]
//! pending is disconnected.

use std::collections::VecDeque;

use bytes::BytesMut;
use domain::Published;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Family, Name};
use crate::codec::Protocol;
use crate::codec::encode::encode;
use crate::limits::SUBSCRIBER_BYTES_MAX;
use crate::reply::Reply;

#[derive(Debug, Default)]
pub(crate) struct Mailbox {
    state: Mutex<MailboxState>,
    arrived: Notify,
    closed: Notify,
}

#[derive(Debug, Default)]
struct MailboxState {
    deliveries: VecDeque<Delivery>,
    bytes: usize,
    closed: Option<DisconnectReason>,
}

/// Reason why a subscriber misses messages and is disconnected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DisconnectReason {
    /// The client does not read its messages.
    Slow,
    /// Messages were lost on this node.
    Gap,
}

/// A message for one subscription.
#[derive(Debug)]
pub(crate) struct Delivery {
    /// The pattern that matched the channel; `None` for a subscription to the channel itself.
    pub(crate) pattern: Option<Name>,
    pub(crate) published: Published,
}

impl Delivery {
    fn bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 64;
        let pattern = self.pattern.as_ref().map_or(0, |pattern| pattern.len());
        OVERHEAD_BYTES + pattern + self.published.channel.len() + self.published.message.len()
    }

    fn into_reply(self) -> Reply {
        let Self { pattern, published: Published { channel, message, sharded } } = self;
        let (channel, message) = (Reply::Bulk(channel), Reply::Bulk(message));
        Reply::Push(match pattern {
            Some(pattern) => vec![Reply::text("pmessage"), Reply::Bulk(pattern), channel, message],
            None => vec![Reply::text(if sharded { "smessage" } else { "message" }), channel, message],
        })
    }
}

impl Mailbox {
    /// Queues a message. Returns false if this exceeded the limit, so that the client will be disconnected.
    pub(crate) fn put(&self, delivery: Delivery) -> bool {
        let mut state = self.state.lock();
        if state.closed.is_some() {
            // The client is being disconnected already, and must not be counted as slow again.
            return true;
        }

        state.bytes += delivery.bytes();
        state.deliveries.push_back(delivery);
        let fits = state.bytes <= SUBSCRIBER_BYTES_MAX;
        drop(state);

        if fits {
            self.arrived.notify_one();
        } else {
            self.close(DisconnectReason::Slow);
        }
        fits
    }

    /// Drops all pending messages and accepts no more. The first reason is kept.
    pub(crate) fn close(&self, reason: DisconnectReason) {
        let mut state = self.state.lock();
        let closed = state.closed.or(Some(reason));
        *state = MailboxState { closed, ..MailboxState::default() };
        drop(state);
        self.closed.notify_one();
    }

    /// Encodes all pending messages into `output`. Returns whether there were any.
    pub(crate) fn empty_into(&self, output: &mut BytesMut, protocol: Protocol) -> bool {
        let mut state = self.state.lock();
        state.bytes = 0;
        let deliveries = std::mem::take(&mut state.deliveries);
        drop(state);

        let had_messages = !deliveries.is_empty();
        for delivery in deliveries {
            encode(&delivery.into_reply(), protocol, output);
        }
        had_messages
    }

    /// Returns why the mailbox was closed, or `None` while it is open.
    pub(crate) fn lost(&self) -> Option<DisconnectReason> {
        self.state.lock().closed
    }

    /// Waits until a message has arrived since the last call.
    pub(crate) async fn arrived(&self) {
        self.arrived.notified().await;
    }

    pub(crate) async fn closed(&self) {
        self.closed.notified().await;
    }
}

impl Family {
    pub(crate) fn of(published: &Published) -> Self {
        if published.sharded { Self::Shards } else { Self::Channels }
    }
}
