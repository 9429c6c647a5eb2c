//! A bounded queue of messages with a thread that delivers them, so that a receiver that stalls never blocks
//! the node.
//!
//! Standard error and the socket of systemd each have one. A message that does not fit or cannot be delivered
//! is dropped and counted.

use std::collections::VecDeque;
use std::io;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Maximum size of the queued messages: some ten thousand log lines.
const QUEUED_BYTES_MAX: usize = 4 << 20;

/// Time for the queued messages when the process ends. A receiver that works takes them within milliseconds.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// Pause after the last queued message. To wake the thread for each line of each order would cost more than
/// to write it.
const GATHER_PAUSE: Duration = Duration::from_millis(20);

/// Maximum number of messages in one delivery. Their room is free only after it, so a slow receiver must not
/// get the whole queue at once.
const BATCH_MESSAGES_MAX: usize = 64;

pub(crate) trait Message: Send + 'static {
    /// Returns the size that counts for [`QUEUED_BYTES_MAX`].
    fn size_bytes(&self) -> usize;
}

impl Message for String {
    fn size_bytes(&self) -> usize {
        self.len()
    }
}

pub(crate) struct Outbox<M> {
    queue: Mutex<Queue<M>>,
    /// Signalled when a message enters an empty queue.
    filled: Condvar,
    /// Signalled when the last message has been delivered.
    emptied: Condvar,
}

struct Queue<M> {
    messages: VecDeque<M>,
    /// Includes the messages that are being delivered.
    bytes: usize,
    dropped: u64,
}

impl<M: Message> Outbox<M> {
    pub(crate) const fn new() -> Self {
        let queue = Mutex::new(Queue { messages: VecDeque::new(), bytes: 0, dropped: 0 });
        Self { queue, filled: Condvar::new(), emptied: Condvar::new() }
    }

    /// Starts the thread that passes batches of messages to `deliver`, which returns the number of lost ones.
    pub(crate) fn start(
        &'static self,
        name: &str,
        mut deliver: impl FnMut(&[M]) -> usize + Send + 'static,
    ) -> io::Result<()> {
        let run = move || {
            loop {
                let batch = self.next_batch();

                // The lock is free during the delivery, which may block for any time.
                let lost = deliver(&batch);
                let bytes: usize = batch.iter().map(M::size_bytes).sum();
                drop(batch);

                let mut queue = self.queue();
                queue.bytes -= bytes;
                queue.dropped += lost as u64;
                if queue.bytes == 0 {
                    self.emptied.notify_all();
                    drop(queue);
                    // Messages gather during this pause, so that a burst needs only one wake-up.
                    std::thread::sleep(GATHER_PAUSE);
                }
            }
        };
        std::thread::Builder::new().name(name.into()).spawn(run).map(drop)
    }

    /// Waits for a message, and takes the oldest ones out of the queue.
    fn next_batch(&self) -> Vec<M> {
        let filled = self.filled.wait_while(self.queue(), |queue| queue.messages.is_empty());
        let mut queue = filled.unwrap_or_else(PoisonError::into_inner);
        let count = queue.messages.len().min(BATCH_MESSAGES_MAX);
        queue.messages.drain(..count).collect()
    }

    /// Queues a message, or drops it if the queue is full. It never waits for the receiver.
    pub(crate) fn send(&self, message: M) {
        let bytes = message.size_bytes();
        let mut queue = self.queue();
        if queue.bytes + bytes > QUEUED_BYTES_MAX {
            queue.dropped += 1;
            return;
        }

        // The thread waits only while the queue is empty. It wakes once this lock is released.
        if queue.messages.is_empty() {
            self.filled.notify_one();
        }
        queue.bytes += bytes;
        queue.messages.push_back(message);
    }

    /// Waits until all messages are delivered, for at most [`FLUSH_TIMEOUT`].
    pub(crate) fn flush(&self) {
        drop(self.emptied.wait_timeout_while(self.queue(), FLUSH_TIMEOUT, |queue| queue.bytes > 0));
    }

    /// Returns the number of messages that did not fit or could not be delivered.
    pub(crate) fn dropped(&self) -> u64 {
        self.queue().dropped
    }

    fn queue(&self) -> MutexGuard<'_, Queue<M>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn stalled_receiver_costs_only_messages() {
        static OUTBOX: Outbox<String> = Outbox::new();
        let (sender, received) = sync_channel(0);
        let deliver = move |batch: &[String]| {
            batch.iter().filter(|message| sender.send(message.len()).is_err()).count()
        };
        OUTBOX.start("test", deliver).unwrap();

        // The receiver takes nothing yet, so only the first message and one more byte fit.
        for bytes in [QUEUED_BYTES_MAX - 1, 2, 1, 1] {
            OUTBOX.send("x".repeat(bytes));
        }
        OUTBOX.flush();
        assert_eq!(OUTBOX.dropped(), 2);

        assert_eq!(Vec::from_iter(received.iter().take(2)), [QUEUED_BYTES_MAX - 1, 1]);
    }

    #[test]
    fn batches_are_limited_and_ordered() {
        let outbox: Outbox<String> = Outbox::new();
        let messages = Vec::from_iter((0..=BATCH_MESSAGES_MAX).map(|number| number.to_string()));
        for message in &messages {
            outbox.send(message.clone());
        }

        assert_eq!(outbox.next_batch(), messages[..BATCH_MESSAGES_MAX]);
        assert_eq!(outbox.next_batch(), messages[BATCH_MESSAGES_MAX..]);
    }
}
