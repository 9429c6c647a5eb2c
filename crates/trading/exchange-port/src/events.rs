//! The user data stream, which is Binance's name for the events of a bot's orders and balances. Each
//! subscription has a queue of them. The stream does not depend on the cluster, so a failover never ends it.
//!
//! When the last subscription ends, its queue is *parked*: it stays and fills, and the next subscription
//! begins with it. So a bot that reconnects gets the events that it has missed.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::broadcast::{Receiver, Sender};

use crate::limits::EVENTS_QUEUED_MAX;

pub(crate) struct Events {
    sender: Sender<Arc<str>>,
    /// The queue of a bot that is disconnected.
    parked: Mutex<Option<Queue>>,
    /// Signals a new subscription.
    subscribed: Notify,
}

struct Queue {
    /// An event that was taken from the receiver, and is not sent yet.
    next: Option<Arc<str>>,
    receiver: Receiver<Arc<str>>,
}

pub(crate) struct Subscription<'a> {
    events: &'a Events,
    /// `None` only while the subscription is dropped.
    queue: Option<Queue>,
}

impl Default for Events {
    fn default() -> Self {
        Self { sender: Sender::new(EVENTS_QUEUED_MAX), parked: Mutex::default(), subscribed: Notify::new() }
    }
}

impl Events {
    /// Whether the bot has ever subscribed. A parked queue counts as a receiver.
    pub(crate) fn are_wanted(&self) -> bool {
        self.sender.receiver_count() > 0
    }

    /// Waits for the first subscription.
    pub(crate) async fn wanted(&self) {
        self.subscribed.notified().await;
    }

    /// Queues an event for every subscription. Before the first subscription the event is not even built.
    pub(crate) fn publish<T: ToString>(&self, event: impl FnOnce() -> T) {
        if self.are_wanted() {
            let _ = self.sender.send(event().to_string().into());
        }
    }

    /// Begins a subscription, with the parked queue if there is one.
    pub(crate) fn subscribe(&self) -> Subscription<'_> {
        self.subscribed.notify_one();

        let parked = self.parked.lock().take();
        let queue = parked.unwrap_or_else(|| Queue { next: None, receiver: self.sender.subscribe() });
        Subscription { events: self, queue: Some(queue) }
    }
}

impl Subscription<'_> {
    /// Waits for an event, and returns the same one until [`Self::advance`]. Cancel safe.
    pub(crate) async fn peek(&mut self) -> Arc<str> {
        let queue = self.queue.as_mut().expect("the subscription is alive");
        loop {
            if let Some(event) = &queue.next {
                return event.clone();
            }

            match queue.receiver.recv().await {
                Ok(event) => queue.next = Some(event),
                Err(RecvError::Lagged(lost)) => tracing::error!(
                    lost,
                    limit = EVENTS_QUEUED_MAX,
                    "the bot has not read its user data stream, and events are lost; restart it, so that it queries its orders"
                ),
                Err(RecvError::Closed) => unreachable!("the subscription borrows the sender"),
            }
        }
    }

    /// Drops the event that [`Self::peek`] has returned. Call it once the event is sent.
    pub(crate) fn advance(&mut self) {
        if let Some(queue) = &mut self.queue {
            queue.next = None;
        }
    }
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        // If another subscription gets the events, a parked queue would repeat them.
        let is_last = self.events.sender.receiver_count() == 1;
        if is_last {
            *self.events.parked.lock() = self.queue.take();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// Returns the next queued event as if it was sent to the bot; `None` if there is none.
    fn take(subscription: &mut Subscription<'_>) -> Option<String> {
        let event = subscription.peek().now_or_never()?.to_string();
        subscription.advance();
        Some(event)
    }

    #[test]
    fn next_subscription_gets_unsent_events() {
        let events = Events::default();
        events.publish(|| "before the first subscription");
        let mut first = events.subscribe();
        ["sent", "taken"].iter().for_each(|event| events.publish(|| event));
        assert_eq!(take(&mut first).as_deref(), Some("sent"));

        // The connection breaks after an event was taken from the queue, and before it was sent.
        first.peek().now_or_never().unwrap();
        drop(first);
        events.publish(|| "missed");

        let mut second = events.subscribe();
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| take(&mut second))), ["taken", "missed"]);
    }

    /// A bot opens its new connection before it closes the old one. The old queue must not be parked, because
    /// a third subscription would get its events again.
    #[test]
    fn overlapping_subscriptions_repeat_nothing() {
        let events = Events::default();
        let old = events.subscribe();
        let mut new = events.subscribe();
        drop(old);
        events.publish(|| "once");
        assert_eq!(take(&mut new).as_deref(), Some("once"));
        assert_eq!(take(&mut events.subscribe()), None);
    }

    /// The events are the numbers from 0 on, and fill a parked queue. One more than its limit pushes out the
    /// first.
    #[test]
    fn full_queue_loses_oldest_events() {
        for (count, first) in [(EVENTS_QUEUED_MAX, "0"), (EVENTS_QUEUED_MAX + 1, "1")] {
            let events = Events::default();
            drop(events.subscribe());
            (0..count).for_each(|number| events.publish(|| number));
            assert_eq!(take(&mut events.subscribe()).as_deref(), Some(first));
        }
    }
}
