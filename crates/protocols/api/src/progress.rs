//! [`Progress`]: the timer of the messages by which a watch shows that it is alive.
//!
//! Only a client that asks for them gets such messages. An older client would take one for a change.

use std::future::pending;

use tokio::time::{Instant, sleep_until};

use crate::limits::WATCH_PROGRESS_INTERVAL;

pub(crate) struct Progress {
    /// Time of the next message. `None` if the client wants none.
    due_at: Option<Instant>,
}

impl Progress {
    /// Creates the timer. The first message is due at once.
    pub(crate) fn new(is_wanted: bool) -> Self {
        Self { due_at: is_wanted.then(Instant::now) }
    }

    pub(crate) fn is_due(&self) -> bool {
        self.due_at.is_some_and(|due_at| due_at <= Instant::now())
    }

    /// Waits until a message is due.
    pub(crate) async fn until_due(&self) {
        match self.due_at {
            Some(due_at) => sleep_until(due_at).await,
            None => pending().await,
        }
    }

    /// Starts the next interval, after a message.
    pub(crate) fn restart(&mut self) {
        if let Some(due_at) = &mut self.due_at {
            *due_at = Instant::now() + WATCH_PROGRESS_INTERVAL;
        }
    }
}
