//! Detects Redlock clients that treat the three nodes as three independent Redis servers, and warns in the
//! log.
//!
//! Such a client sets one random value under one key on each node. Here that is the same key: the first `SET`
//! is granted and the others are refused because of it, so the client never reaches its majority. The sign is
//! a refusal by the very value that was requested, granted a moment ago and never renewed. A client that
//! retries on another node after a lost reply looks the same, once. So the warning needs several such locks
//! ([`REDLOCK_SIGHTINGS_MIN`]) with different values, some time apart.
//!
//! This is only a hint, and no request waits for it. Only a few of many refusals start a check. Each check
//! makes a quorum round, and is dropped if that fails.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use domain::{Action, Answer, Expiry, Key, SetCondition, Value};
use parking_lot::Mutex;

use crate::error::Failure;
use crate::group::{Group, StateReader};
use crate::limits::{
    REDLOCK_AGE_MAX, REDLOCK_HINT_INTERVAL, REDLOCK_LOOK_INTERVAL, REDLOCK_SIGHTINGS_MIN, REDLOCK_SPACING,
    REDLOCK_VALUE_BYTES_MIN, REDLOCK_WINDOW,
};
use crate::metrics::Count;
use crate::node::Node;
use crate::plan::View;

/// Recent signs of such clients on this node.
#[derive(Default)]
pub(crate) struct Redlock(Mutex<Sightings>);

#[derive(Default)]
struct Sightings {
    /// Monotonic times of the last check and of the last warning.
    checked_at: Option<Duration>,
    warned_at: Option<Duration>,
    /// Time and value of the latest such locks, as many as a warning needs.
    sightings: VecDeque<(Duration, Arc<[u8]>)>,
}

/// A lock that a client requests.
struct Attempt {
    key: Key,
    value: Arc<[u8]>,
}

/// Requested locks, each with the index of its action: `SET … NX` with an expiry and a value that looks
/// random.
pub(crate) struct Attempts(Vec<(usize, Attempt)>);

impl Attempts {
    pub(crate) fn among(actions: &[Action]) -> Self {
        let mut attempts = Vec::new();
        for (place, action) in actions.iter().enumerate() {
            if let Action::Set {
                key, value, condition: SetCondition::IfAbsent, expiry: Expiry::InMs(_), ..
            } = action
                && value.len() >= REDLOCK_VALUE_BYTES_MIN
            {
                attempts.push((place, Attempt { key: key.clone(), value: value.clone() }));
            }
        }
        Self(attempts)
    }

    /// Checks one refused lock in the background, unless another was checked within
    /// [`REDLOCK_LOOK_INTERVAL`].
    pub(crate) fn look<G: Group>(self, results: &[Result<Answer, Failure>], group: &G, node: &Arc<Node>) {
        let is_refused =
            |place: usize| matches!(results.get(place), Some(Ok(Answer::Set { written: false, .. })));
        let Some((_, attempt)) = self.0.into_iter().find(|(place, _)| is_refused(*place)) else { return };
        if node.redlock.may_check((node.monotonic)()) {
            (node.spawn)(Box::pin(attempt.look(group.clone(), node.clone())));
        }
    }
}

impl Attempt {
    /// Reads the lock, and records a sighting if it was refused because of its own value.
    async fn look<G: Group>(self, group: G, node: Arc<Node>) {
        let Ok(reading) = group.read().await else { return };
        if !reading.look(|view| self.was_just_granted(view)) {
            return;
        }

        node.metrics.redlock_sightings.add(1);
        if node.redlock.note((node.monotonic)(), self.value) {
            tracing::warn!(
                "a client seems to use the nodes as separate Redlock masters: its lock is refused repeatedly because of itself; \
                 the nodes are one endpoint, so configure a single address"
            );
        }
    }

    /// Whether the key holds the requested value, was set within [`REDLOCK_AGE_MAX`], and was never renewed.
    fn was_just_granted(&self, view: &View<'_>) -> bool {
        let Some(entry) = view.state.get(&self.key) else { return false };
        let Some((ttl_ms, remaining_ms)) = entry.ttl_ms.zip(entry.remaining_ms(view.clock)) else {
            return false;
        };
        let age = Duration::from_millis(ttl_ms.saturating_sub(remaining_ms));

        // The token and the revision are equal after the first `SET`. A renewal changes only the revision.
        let is_unchanged = entry.token.serial() == entry.revision;
        let has_value = matches!(&entry.value, Value::String(value) if *value == self.value);
        age <= REDLOCK_AGE_MAX && is_unchanged && has_value
    }
}

impl Redlock {
    /// Whether a check may start now. If so, records that it has.
    fn may_check(&self, now: Duration) -> bool {
        let mut state = self.0.lock();
        let is_allowed = has_elapsed(state.checked_at, REDLOCK_LOOK_INTERVAL, now);
        if is_allowed {
            state.checked_at = Some(now);
        }
        is_allowed
    }

    /// Records a lock that was refused because of itself. Returns whether a warning is due.
    fn note(&self, now: Duration, value: Arc<[u8]>) -> bool {
        let state = &mut *self.0.lock();
        state.sightings.retain(|(at, _)| now.saturating_sub(*at) < REDLOCK_WINDOW);

        // A client that retries after a lost reply repeats its value, and a lost node causes many such
        // retries at once. Neither may count more than once.
        let last = state.sightings.back().map(|(at, _)| *at);
        let is_known = state.sightings.iter().any(|(_, before)| *before == value);
        if is_known || !has_elapsed(last, REDLOCK_SPACING, now) {
            return false;
        }

        state.sightings.push_back((now, value));
        if state.sightings.len() > REDLOCK_SIGHTINGS_MIN {
            state.sightings.pop_front();
        }

        let is_due = state.sightings.len() >= REDLOCK_SIGHTINGS_MIN
            && has_elapsed(state.warned_at, REDLOCK_HINT_INTERVAL, now);
        if is_due {
            state.warned_at = Some(now);
        }
        is_due
    }
}

/// Whether `interval` has passed since `last`.
fn has_elapsed(last: Option<Duration>, interval: Duration, now: Duration) -> bool {
    last.is_none_or(|last| now.saturating_sub(last) >= interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(number: usize) -> Arc<[u8]> {
        format!("{number:020}").into_bytes().into()
    }

    #[test]
    fn warning_needs_several_values_over_time() {
        let redlock = Redlock::default();
        let mut now = Duration::from_secs(5);
        for number in 1..REDLOCK_SIGHTINGS_MIN {
            assert!(!redlock.note(now, value(number)));
            assert!(!redlock.note(now, value(100 + number)), "several at once count as one");
            now += REDLOCK_SPACING;
            assert!(!redlock.note(now, value(number)), "a repeated value does not count");
        }
        assert!(redlock.note(now, value(0)));
        for number in 1000..1000 + REDLOCK_SIGHTINGS_MIN {
            now += REDLOCK_SPACING;
            assert!(!redlock.note(now, value(number)), "the last warning is too recent");
        }
        now += REDLOCK_HINT_INTERVAL;
        let is_due = (2000..2000 + REDLOCK_SIGHTINGS_MIN).map(|number| {
            now += REDLOCK_SPACING;
            redlock.note(now, value(number))
        });
        assert_eq!(is_due.filter(|is_due| *is_due).count(), 1, "old sightings do not count");
    }

    /// At this interval the oldest sighting leaves the window just when a warning would be due.
    #[test]
    fn rare_sightings_give_no_warning() {
        let redlock = Redlock::default();
        let every = REDLOCK_WINDOW / (REDLOCK_SIGHTINGS_MIN as u32 - 1);
        assert!((0..100).all(|number| !redlock.note(every * number, value(number as usize))));
    }

    #[test]
    fn checks_are_rate_limited() {
        let redlock = Redlock::default();
        assert!(redlock.may_check(Duration::ZERO));
        assert!(!redlock.may_check(REDLOCK_LOOK_INTERVAL / 2));
        assert!(redlock.may_check(REDLOCK_LOOK_INTERVAL));
    }
}
