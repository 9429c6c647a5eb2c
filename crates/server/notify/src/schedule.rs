//! The [`Schedule`] of one node for one receiver: which of the due messages it sends next, and when. It does
//! no I/O and reads no clock.
//!
//! Critical messages go first. Among equals a new message precedes the copy of an unconfirmed one, and then
//! the oldest goes. Requests of different incidents overlap, so a slow one holds back no other.
//!
//! An error such as HTTP 500 does not show whether the receiver is down or fails on this one message. So a
//! second message is tried. If that fails too, the node pauses, and then begins again with the most urgent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::delivery::Stage;
use crate::incident::{Due, IncidentId, Priority};
use crate::limits::{
    ATTEMPT_PAUSES, FAILURES_REPORTED, GONE_PAUSE_MAX, GONE_PAUSE_MIN, HEAD_START, LATE_ATTEMPT_PAUSE,
    REQUESTS_MAX, RETRY_PAUSE_MAX, RETRY_PAUSE_MIN,
};
use crate::request::{Failure, Fault};

/// All times are those of the node's monotonic clock.
#[derive(Default)]
pub(crate) struct Schedule {
    /// The incidents that have a message due.
    queue: BTreeMap<IncidentId, Entry>,
    /// The incidents with an open request. Their next messages wait, which keeps the order.
    sending: BTreeSet<IncidentId>,
    /// The incidents whose messages have failed. They wait until `retry_at`, or until any succeeds.
    failed: BTreeSet<IncidentId>,
    retry_at: Duration,
    /// End of the pause after a failure, in which this node leaves the turn to the others.
    resume_at: Duration,
    /// End of the pause that the receiver's rate limit needs. This node keeps the turn through it, so that
    /// the others obey it too.
    limited_until: Duration,
    /// This node is asking the others for the turn.
    pub wants_turn: bool,
}

#[derive(Default)]
struct Entry {
    /// This node's failures that did not leave a message unconfirmed.
    failures: u32,
    /// This node's attempts that did.
    unconfirmed: u32,
    /// The message and the attempts of all nodes for which `not_before` was set.
    seen: Option<(Stage, usize)>,
    not_before: Duration,
}

impl Schedule {
    /// Whether this node has or wants the turn for the receiver.
    pub(crate) fn claims_turn(&self, now: Duration) -> bool {
        self.wants_turn || !self.sending.is_empty() || now < self.limited_until
    }

    /// Takes all messages that are due, and returns the one that this node can send now.
    pub(crate) fn choose(&mut self, mut messages: Vec<Due>, now: Duration) -> Option<Due> {
        self.follow(&messages, now);
        if now < self.resume_at.max(self.limited_until) {
            return None;
        }

        messages.retain(|due| self.is_ready(due, now));
        messages.into_iter().min_by_key(|due| {
            // After a failure, the message that has failed least shows best whether the receiver works.
            let failures = if self.failed.is_empty() { 0 } else { self.queue[&due.id].failures };
            (failures, due.priority, due.attempts, due.order)
        })
    }

    /// Returns the time until the next pause ends, if one is running.
    pub(crate) fn next_pause(&self, now: Duration) -> Option<Duration> {
        let of_messages = self.queue.values().map(|entry| entry.not_before);
        let ends = of_messages.chain([self.retry_at, self.resume_at, self.limited_until]);
        ends.filter(|end| *end > now).min().map(|end| end - now)
    }

    /// Records that a request begins. `interval` is the receiver's pause between two messages.
    pub(crate) fn begin(&mut self, id: &IncidentId, now: Duration, interval: Duration) {
        self.sending.insert(id.clone());
        self.limited_until = self.limited_until.max(now + interval);
    }

    pub(crate) fn succeed(&mut self, id: &IncidentId) {
        self.sending.remove(id);
        self.queue.remove(id);
        self.failed.clear();
    }

    /// Records a request that has failed after `took`. Returns whether the receiver now counts as failing.
    pub(crate) fn fail(&mut self, id: &IncidentId, failure: &Failure, took: Duration, now: Duration) -> bool {
        self.sending.remove(id);
        self.limited_until = self.limited_until.max(now + failure.retry_after.unwrap_or_default());
        self.resume_at = self.resume_at.max(now + RETRY_PAUSE_MIN);

        // The ledger counts these attempts, and has the pause.
        let entry = self.queue.entry(id.clone()).or_default();
        if failure.fault.is_unconfirmed() {
            entry.unconfirmed = entry.unconfirmed.saturating_add(1);
            return false;
        }

        entry.failures = entry.failures.saturating_add(1);
        let pause = if failure.fault == Fault::Gone {
            backoff(entry.failures, GONE_PAUSE_MIN, GONE_PAUSE_MAX)
        } else {
            backoff(entry.failures, RETRY_PAUSE_MIN, RETRY_PAUSE_MAX)
        };

        if failure.fault == Fault::Unreached {
            // No other message would get through. Two nodes whose connections hang must not pass the turn
            // between them, so the pause has room for an attempt of each other node.
            self.resume_at = self.resume_at.max(now + pause.max(2 * took + RETRY_PAUSE_MIN));
        } else {
            self.failed.insert(id.clone());
            self.retry_at = self.retry_at.max(now + pause);
        }

        // After these two the next attempt is far away, so the problem must not wait for it.
        let is_lasting = failure.fault == Fault::Gone || failure.retry_after > Some(RETRY_PAUSE_MAX);
        is_lasting || entry.failures >= FAILURES_REPORTED
    }

    /// Ends the pauses after failures, because an operator may have repaired the receiver.
    pub(crate) fn retry_now(&mut self) {
        self.failed.clear();
        self.resume_at = Duration::ZERO;
        self.queue.values_mut().for_each(|entry| entry.not_before = Duration::ZERO);
    }

    /// Ends the pause of a rate limit, because the receiver has another URL.
    pub(crate) fn forget_rate_limit(&mut self) {
        self.limited_until = Duration::ZERO;
    }

    /// Brings the queue and its pauses up to date with the ledger, in which other nodes deliver too.
    fn follow(&mut self, messages: &[Due], now: Duration) {
        let is_due = |id: &IncidentId| messages.iter().any(|due| due.id == *id);
        self.queue.retain(|id, _| is_due(id));
        self.failed.retain(is_due);

        if self.failed.is_empty() || now >= self.retry_at {
            self.failed.clear();
            self.retry_at = Duration::ZERO;
        }
        if messages.is_empty() {
            self.resume_at = Duration::ZERO;
        }

        // The pause after an unconfirmed attempt begins when this node learns of it.
        for due in messages {
            let entry = self.queue.entry(due.id.clone()).or_default();
            let state = Some((due.stage, due.attempts));
            if entry.seen != state {
                entry.seen = state;
                entry.not_before = now + attempt_pause(due.attempts, entry.unconfirmed);
            }
        }
    }

    fn is_ready(&self, due: &Due, now: Duration) -> bool {
        let entry = &self.queue[&due.id];
        if now < entry.not_before || self.sending.contains(&due.id) || self.failed.contains(&due.id) {
            return false;
        }

        // A receiver that seems to be down gets only the first attempt of a critical message.
        let is_critical = due.priority == Priority::Critical;
        let seems_down = self.failed.len() > 1;
        if seems_down && (!is_critical || entry.failures > 0) {
            return false;
        }

        let reserved = usize::from(!is_critical);
        self.sending.len() + reserved < REQUESTS_MAX
    }
}

/// Returns the pause of a message that the attempts of all nodes have left unconfirmed. It is longer for a
/// node that has tried already, because the fault may be that of its own route.
fn attempt_pause(attempts: usize, own_attempts: u32) -> Duration {
    let Some(last) = attempts.checked_sub(1) else { return Duration::ZERO };
    ATTEMPT_PAUSES.get(last).copied().unwrap_or(LATE_ATTEMPT_PAUSE) + HEAD_START * own_attempts
}

/// Returns the pause after so many failures in a row. It doubles with each one.
pub(crate) fn backoff(failures: u32, min: Duration, max: Duration) -> Duration {
    min.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_become_rare() {
        let pauses_s = [0, 1, 2, 3, 4, 1000].map(|attempts| attempt_pause(attempts, 0).as_secs());
        assert_eq!(pauses_s, [0, 15, 120, 900, 21_600, 21_600]);
    }
}
