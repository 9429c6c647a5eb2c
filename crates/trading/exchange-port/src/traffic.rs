//! The bot's requests as evidence: whether it waits for the port, whether its machine reaches the exchange,
//! and whether it knows its positions.
//!
//! `lease exec` reads this to tell a bot that hangs from one that waits for a fault that all machines share.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A handle that the port shares with `lease exec`, which watches the bot.
#[derive(Clone, Default)]
pub struct Traffic(Arc<Mutex<Facts>>);

#[derive(Default)]
struct Facts {
    pending_requests: usize,
    last_answer_at: Option<Instant>,
    last_temporary_error_at: Option<Instant>,
    /// Whether the bot's main loop sends its requests, so that they show its progress.
    is_sent_by_loop: bool,
    /// The beginning of the first attempt to reach the exchange that has failed since the last success.
    cut_off_since: Option<Instant>,
    /// The time of the first fill that has closed a position without the bot, since the bot last read its
    /// account.
    unread_close_at: Option<Instant>,
}

/// A request that counts as pending until this is dropped.
pub(crate) struct Pending<'a> {
    traffic: &'a Traffic,
    /// Whether the bot will sleep and try again. It begins as true: a request that the bot gives up is
    /// dropped without a reply.
    pub(crate) is_temporary_error: bool,
}

impl Traffic {
    /// Returns the traffic of a bot like Freqtrade, whose main loop sends its requests one after another.
    pub fn of_main_loop() -> Self {
        Self(Arc::new(Mutex::new(Facts { is_sent_by_loop: true, ..Facts::default() })))
    }

    /// Returns the time since the last request of such a bot; `None` for any other.
    pub fn time_since_loop_request(&self) -> Option<Duration> {
        let is_sent_by_loop = self.0.lock().is_sent_by_loop;
        is_sent_by_loop.then(|| self.idle_time().unwrap_or_default())
    }

    /// Returns the time since the last answer, or `None` while a request is pending.
    pub fn idle_time(&self) -> Option<Duration> {
        let facts = self.0.lock();
        (facts.pending_requests == 0).then(|| facts.last_answer_at.map_or(Duration::MAX, |at| at.elapsed()))
    }

    /// Returns the time since the last error after which a bot sleeps and retries.
    pub fn time_since_temporary_error(&self) -> Option<Duration> {
        self.0.lock().last_temporary_error_at.map(|at| at.elapsed())
    }

    /// Returns the time for which every attempt to reach the exchange has failed.
    pub fn cut_off_time(&self) -> Option<Duration> {
        self.0.lock().cut_off_since.map(|since| since.elapsed())
    }

    /// Returns the time for which Freqtrade has not read its account, although a flatten or the exchange has
    /// closed a position.
    pub fn unread_close_time(&self) -> Option<Duration> {
        self.0.lock().unread_close_at.map(|at| at.elapsed())
    }

    /// Notes that a position was closed without the bot. The first such time counts until the bot reads its
    /// account. A bot that has sent no request yet still starts, and reads it anyway.
    pub(crate) fn note_close(&self) {
        let mut facts = self.0.lock();
        if facts.last_answer_at.is_some() {
            facts.unread_close_at.get_or_insert_with(Instant::now);
        }
    }

    /// Notes that the bot has read its account, and so has seen its positions.
    pub(crate) fn note_account_read(&self) {
        self.0.lock().unread_close_at = None;
    }

    /// Counts a request of the bot as pending, until the result is dropped.
    pub(crate) fn begin_request(&self) -> Pending<'_> {
        let mut facts = self.0.lock();
        let is_first = facts.pending_requests == 0 && facts.last_answer_at.is_none();
        facts.pending_requests += 1;
        drop(facts);

        // The time between the log line of the grant and this one shows how long the bot takes to start.
        if is_first {
            tracing::info!("the bot has sent its first request");
        }
        Pending { traffic: self, is_temporary_error: true }
    }

    /// Notes an attempt to reach the exchange. Any answer is a success, also an error.
    pub(crate) fn note_attempt(&self, began: Instant, is_answered: bool) {
        let mut facts = self.0.lock();
        facts.cut_off_since = if is_answered { None } else { facts.cut_off_since.or(Some(began)) };
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        let mut facts = self.traffic.0.lock();
        facts.pending_requests -= 1;
        facts.last_answer_at = Some(Instant::now());
        if self.is_temporary_error {
            facts.last_temporary_error_at = facts.last_answer_at;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starting_bot_misses_no_close() {
        let traffic = Traffic::of_main_loop();
        traffic.note_close();
        assert_eq!(traffic.unread_close_time(), None);

        drop(traffic.begin_request());
        traffic.note_close();
        assert!(traffic.unread_close_time().is_some());
    }
}
