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

pub(crate) struct Outbox {
    queue: Mutex<Queue>,
    /// Signalled when a message enters an empty queue.
    filled: Condvar,
    /// Signalled when the last message has been delivered.
    emptied: Condvar,
}

struct Queue {
    messages: VecDeque<String>,
    /// Includes the message that is being delivered.
    bytes: usize,
    dropped: u64,
}

impl Outbox {
    pub(crate) const fn new() -> Self {
        let queue = Mutex::new(Queue { messages: VecDeque::new(), bytes: 0, dropped: 0 });
        Self { queue, filled: Condvar::new(), emptied: Condvar::new() }
    }

    /// Starts the thread that passes each message to `deliver`.
    pub(crate) fn start(
        &'static self,
        name: &str,
        mut deliver: impl FnMut(&str) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let run = move || {
            loop {
                let filled = self.filled.wait_while(self.queue(), |queue| queue.messages.is_empty());
                let message =
                    filled.unwrap_or_else(PoisonError::into_inner).messages.pop_front().unwrap_or_default();

                // The lock is free during the delivery, which may block for any time.
                let is_lost = deliver(&message).is_err();

                let mut queue = self.queue();
                queue.bytes -= message.len();
                queue.dropped += u64::from(is_lost);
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

    /// Queues a message, or drops it if the queue is full. It never waits for the receiver.
    pub(crate) fn send(&self, message: String) {
        let mut queue = self.queue();
        if queue.bytes + message.len() > QUEUED_BYTES_MAX {
            queue.dropped += 1;
            return;
        }

        // The thread waits only while the queue is empty. It wakes once this lock is released.
        if queue.messages.is_empty() {
            self.filled.notify_one();
        }
        queue.bytes += message.len();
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

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn stalled_receiver_costs_only_messages() {
        static OUTBOX: Outbox = Outbox::new();
        let (deliver, received) = sync_channel(0);
        OUTBOX.start("test", move |message| deliver.send(message.len()).map_err(io::Error::other)).unwrap();

        // The receiver takes nothing yet, so only the first message and one more byte fit.
        for bytes in [QUEUED_BYTES_MAX - 1, 2, 1, 1] {
            OUTBOX.send("x".repeat(bytes));
        }
        OUTBOX.flush();
        assert_eq!(OUTBOX.dropped(), 2);

        assert_eq!(Vec::from_iter(received.iter().take(2)), [QUEUED_BYTES_MAX - 1, 1]);
    }
}
