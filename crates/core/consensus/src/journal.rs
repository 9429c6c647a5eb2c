//! Queue of events from the log (published messages, events of keys) for the Redis edge of this node.
//!
//! [`crate::Watch`] only signals that something was applied, and a late reader loses nothing. A published
//! message leaves nothing in the state that could be read later, so it waits here, in the order of the log.
//! The events of each applied entry are added, and the Redis endpoint takes them at once. A full queue drops
//! its events and reports the loss, and `redis` then disconnects all subscribers of this node: no event is
//! lost silently.

use domain::Event;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::limits::JOURNAL_BYTES_MAX;

/// Events that [`Replica::next_events`](crate::Replica::next_events) returns.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EventBatch {
    /// Events are missing before these: a snapshot replaced entries, the queue was full, or this
    /// node's state is wrong.
    pub lost: bool,
    /// Indices of entries with their events, in the order of the log.
    pub entries: Vec<(u64, Vec<Event>)>,
}

#[derive(Default)]
pub(crate) struct Journal {
    queue: Mutex<EventQueue>,
    arrived: Notify,
}

#[derive(Default)]
struct EventQueue {
    batch: EventBatch,
    bytes: usize,
}

impl EventQueue {
    /// Returns an empty queue that reports a loss.
    fn after_loss() -> Self {
        Self { batch: EventBatch { lost: true, entries: Vec::new() }, bytes: 0 }
    }
}

impl Journal {
    /// Adds the events of the entry at `index`.
    pub(crate) fn put(&self, index: u64, events: Vec<Event>) {
        if events.is_empty() {
            return;
        }

        // `apply` must not wait for the reader, so a full queue is dropped.
        let mut queue = self.queue.lock();
        queue.bytes += events.iter().map(Event::bytes).sum::<usize>();
        if queue.bytes > JOURNAL_BYTES_MAX {
            *queue = EventQueue::after_loss();
        } else {
            queue.batch.entries.push((index, events));
        }
        drop(queue);

        self.arrived.notify_one();
    }

    /// Drops all events and reports a loss.
    pub(crate) fn lose(&self) {
        *self.queue.lock() = EventQueue::after_loss();
        self.arrived.notify_one();
    }

    /// Waits for events or a loss, and takes them. It is cancel safe: a caller that stops waiting has taken
    /// none.
    pub(crate) async fn take(&self) -> EventBatch {
        loop {
            let batch = std::mem::take(&mut *self.queue.lock()).batch;
            if batch != EventBatch::default() {
                return batch;
            }

            // `notify_one` stores its signal, so events that arrive before this wait are not missed.
            self.arrived.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use domain::Published;
    use futures_util::FutureExt;

    use super::*;

    fn message(length: usize) -> Vec<Event> {
        let message = vec![0; length].into();
        vec![Event::Published(Published { channel: (*b"c").into(), message, sharded: false })]
    }

    /// Returns whether events were lost, and the indices of the entries; `None` if a reader would have to
    /// wait.
    fn taken(journal: &Journal) -> Option<(bool, Vec<u64>)> {
        let batch = journal.take().now_or_never()?;
        Some((batch.lost, batch.entries.into_iter().map(|(index, _)| index).collect()))
    }

    #[test]
    fn events_arrive_once_and_in_order() {
        let journal = Journal::default();
        assert_eq!(taken(&journal), None);
        journal.put(3, message(1));
        journal.put(4, Vec::new());
        journal.put(5, message(1));
        assert_eq!(taken(&journal), Some((false, vec![3, 5])));
        assert_eq!(taken(&journal), None);
        journal.put(6, message(1));
        assert_eq!(taken(&journal), Some((false, vec![6])));
    }

    #[test]
    fn full_journal_reports_loss_and_continues() {
        let journal = Journal::default();
        let message_bytes = 64 * 1024;

        // An event counts for less than 128 bytes beside its message. About twice as many as fit are added.
        let fit = JOURNAL_BYTES_MAX / (message_bytes + 128);
        for index in 0..=2 * fit as u64 {
            journal.put(index, message(message_bytes));
        }

        let (lost, entries) = taken(&journal).unwrap();
        assert!(lost && entries.len() <= fit, "{lost}, {}", entries.len());
        assert_eq!(entries.last(), Some(&(2 * fit as u64)));

        // A later loss drops the events before it too. Each loss is reported once.
        journal.put(1, message(1));
        journal.lose();
        journal.put(2, message(1));
        assert_eq!(taken(&journal), Some((true, vec![2])));
        journal.put(3, message(1));
        assert_eq!(taken(&journal), Some((false, vec![3])));
    }
}
