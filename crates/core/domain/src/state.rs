//! Replicated state machine: everything that the log has decided, and [`State::apply`], the only function
//! that changes it.
//!
//! `apply` is deterministic and total. It reads no clock and no random numbers, does no I/O, and never panics
//! on input; a rejected command is an outcome. The state machine of `consensus` calls it for each committed
//! command; edges only read.
//!
//! `State` has no rule about keys or orders. This file deduplicates commands and keeps time, [`dispatch`]
//! passes each action to the part that executes it, and [`parts`] lends each part what it needs of the
//! others.

mod dispatch;
mod elections;
mod lease_grants;
mod parts;
mod reads;
mod shortage;
mod size;
mod snapshot;
mod transaction;

pub use shortage::{Room, Shortage};

use std::sync::Arc;

use crate::change_tracker::Tracked;
use crate::clock::Clock;
use crate::deduplication::{DeduplicationTable, StoredOutcome};
use crate::desk::{self, Desk};
use crate::history::History;
use crate::keyspace::Keyspace;
use crate::lease_state::LeaseStates;
use crate::limits::HALT_PRECISION_MS;
use crate::tenures::Tenures;
use crate::trading::lease_loss::GrantEnd;
use crate::{
    Access, Action, Activity, Answer, Checkpoint, Command, Elections, Key, Lease, LogTime, Made, Members,
    Outcome, Position, Refusal, Reliability, Scripts, level,
};

/// State of the cluster.
///
/// Invariants:
/// * `serial` grows by one with every command applied, every action of a transaction, every key that expires,
///   every held order that is denied at its deadline, every order that goes to the history, and every order
///   that the raise of a level corrects.
/// * `now` never runs backwards, and moves only by a timestamp of its own entry's term.
/// * No key is present that expires at or before `now`. Held orders are denied at their deadline, but only
///   `HOLDS_ENDED_PER_COMMAND_MAX` of them with one command.
/// * Two states that applied the same log are equal, and so are their digests.
#[derive(Clone, Debug, Default)]
pub struct State {
    clock: Clock,
    keys: Keyspace,
    lease_states: LeaseStates,
    scripts: Scripts,
    outcomes: DeduplicationTable,
    members: Members,
    tenures: Tenures,
    checkpoint: Checkpoint,
    history: History,
    desk: Desk,
    /// Shared with the edges, which read it at each request.
    access: Tracked<Arc<Access>>,
    reliability: Tracked<Arc<Reliability>>,
    elections: Tracked<Arc<Elections>>,
    /// Activity of the running command, if it is observed.
    activity: Option<Vec<Activity>>,
}

impl State {
    /// Applies one command at its position in the log. Total: every command has an outcome, and a rejected
    /// command changes nothing but the time and the serial.
    pub fn apply(&mut self, at: Position, command: Command) -> Outcome {
        // A timestamp counts only in the term of its entry. Otherwise its leader was deposed in between.
        let is_stale = at.stamp.is_some_and(|stamp| stamp.term != at.term);
        if let Some(stamp) = at.stamp
            && !is_stale
        {
            self.advance(at, stamp.time);
        }

        self.clock.next_serial();
        // Every outcome names the position at which its command first ran.
        let made = Made { serial: self.clock.serial, index: at.index, term: at.term };
        let fresh_outcome = |answer| Outcome { made, repeated: false, answer };
        if is_stale {
            return fresh_outcome(Answer::Refused(Refusal::StaleStamp));
        }

        // A command without an idempotency key is harmless to repeat.
        let Command { once, action } = command;
        let Some(once) = once else {
            return fresh_outcome(self.run(at, action));
        };

        // A retry gets the outcome of the first run for as long as its entry is stored.
        let stored = self.outcomes.get(once.id);
        let replaces_entry = stored.is_some();
        if let Some(stored) = stored {
            if !stored.is_of_other_request(once.fingerprint) {
                return self.repeat(stored, &action);
            }

            // Another request uses the id. A lasting entry outlives `until`, but only to keep out copies of
            // its own request: for any other the id is free from then on.
            if !stored.is_lasting || self.clock.now < stored.until {
                return fresh_outcome(Answer::Refused(Refusal::ReusedId));
            }
        }

        // After the deadline the entry of an earlier copy may be gone, so the command could run twice.
        if once.valid_until <= self.clock.now {
            return fresh_outcome(Answer::Refused(Refusal::Late));
        }

        // A command whose outcome cannot be stored must not run. A kill switch must work under any load, so
        // it has reserved room.
        let has_room = if action.stops_trading() {
            self.outcomes.has_room_for_halts(1)
        } else {
            self.outcomes.has_room(1)
        };
        if !has_room {
            return fresh_outcome(Answer::Refused(Refusal::Overload));
        }

        // Only a command that runs takes the id from a lasting entry. After a refusal the entry must still
        // keep out the copies of its own request.
        if replaces_entry {
            self.outcomes.remove(once.id);
        }

        // A switch is a kill switch, a mode or a forced breaker. In a take-over a holder acquires its own
        // lease again, under a new token.
        let sets_switch = matches!(&action, Action::Trading(action) if action.sets_switch());
        let is_take_over = matches!(&action, Action::Acquire { take_over: true, .. });
        let answer = self.run(at, action);

        // A frozen node can deliver a copy hours late. That would undo the release of a switch, or fence the
        // holder that has sent it. So their entries are lasting: the newest of each kind do not expire.
        let is_lasting = match &answer {
            Answer::Trading(answer) => {
                sets_switch && answer.is_switched() && self.clock.level >= level::PROTECTION
            }
            Answer::Lease { .. } => is_take_over && self.clock.level >= level::TAKE_OVERS_RUN_ONCE,
            _ => false,
        };
        self.outcomes.remember(once, self.clock.now, made, answer.clone(), is_lasting);
        fresh_outcome(answer)
    }

    /// Applies a command as [`State::apply`] does, and also returns its activity. A repeated command has
    /// none.
    pub fn apply_observed(&mut self, at: Position, command: Command) -> (Outcome, Vec<Activity>) {
        self.activity = Some(Vec::new());
        let outcome = self.apply(at, command);
        (outcome, self.activity.take().unwrap_or_default())
    }

    /// Moves the clock and handles everything that is due: first the keys, in the order of (expiry, database,
    /// name), and then the orders.
    fn advance(&mut self, at: Position, time: LogTime) {
        // Halts and outages are recorded as of the last entry, so they come before the clock moves. Only the
        // first entry of an interval examines the accounts.
        let interval = |time: LogTime| time.as_ns() / (HALT_PRECISION_MS * 1_000_000);
        if interval(time) > interval(self.clock.now) {
            self.follow_halts(at);
        }
        let has_expiry = self.next_end().is_some();
        self.recorder().check_for_gap(at.term, time, has_expiry);

        self.clock.advance(at.term, time);

        let mut silent_ms = 0;
        while let Some(key) = self.keys.due(self.clock.now) {
            if self.keys.reserved().is_desk_lease(&key) {
                silent_ms = silent_ms.max(self.ms_since_renewal(&key).unwrap_or(0));
            }
            self.clock.next_serial();
            self.keys.expire_key(self.clock.serial, &key);
            self.note_expiry(key);
        }
        self.follow_leases(at, GrantEnd::Expiry, silent_ms);

        self.outcomes.remove_expired(self.clock.now);
        desk::apply::advance(&mut self.desk_mut(at));
    }

    /// Returns the time since the last renewal of a lease that is due. Without a quorum no entry ends it, so
    /// that can be far more than its TTL.
    fn ms_since_renewal(&self, lease: &Key) -> Option<u64> {
        let entry = self.keys.get(lease)?;
        Some(self.clock.now.remaining_ms(entry.expires_at?).saturating_add(entry.ttl_ms?))
    }

    /// Notes the expiry of a key if it is the lease of a strategy. Other keys expire all the time.
    fn note_expiry(&mut self, key: Key) {
        let is_named = |lease: &str| key.database == 0 && *lease.as_bytes() == *key.name;
        if self.activity.is_some()
            && self.trading().configuration.strategies().any(|strategy| is_named(strategy.lease.as_str()))
        {
            self.activity.get_or_insert_default().push(Activity::LeaseExpired(key));
        }
    }

    /// Runs an action under the present serial, and then updates the records that depend on named leases.
    /// A refusal becomes an answer.
    fn run(&mut self, at: Position, action: Action) -> Answer {
        // The action is consumed below, so its details for a log line are taken first.
        let refusal = self.activity.as_ref().and_then(|_| Activity::refusal_of(&action));
        let is_failure = matches!(action, Action::Release { is_failure: true, .. });

        let answer = self.dispatch(at, action).unwrap_or_else(Answer::Refused);
        self.follow_leases(at, if is_failure { GrantEnd::Failure } else { GrantEnd::Ordinary }, 0);

        if let Some((activity, refusal)) = self.activity.as_mut().zip(refusal) {
            activity.extend(refusal.completed_by(&answer));
        }
        answer
    }

    /// Runs an action under a serial of its own.
    pub(crate) fn run_next(&mut self, at: Position, action: Action) -> Answer {
        self.clock.next_serial();
        self.run(at, action)
    }

    /// Returns the outcome of a command that ran before. A lease is reported as it is now: a grant that has
    /// been lost since must not look like one.
    fn repeat(&self, stored: &StoredOutcome, action: &Action) -> Outcome {
        Outcome { made: stored.made, repeated: true, answer: self.as_of_now(&stored.answer, action) }
    }

    /// Returns the stored answer of a repeated action with each lease in its present state. An acquisition or
    /// a renewal counts as granted only while the lease has the same holder and token.
    fn as_of_now(&self, answer: &Answer, action: &Action) -> Answer {
        match (answer, action) {
            (
                Answer::Lease { granted, lease: then },
                Action::Acquire { key, .. } | Action::Renew { key, .. },
            ) => {
                let lease = self.lease_now(key);
                let is_same_grant = match (then, &lease) {
                    (Some(then), Some(now)) => now.token == then.token && now.holder == then.holder,
                    _ => false,
                };
                Answer::Lease { granted: *granted && is_same_grant, lease }
            }
            (Answer::Lease { granted, .. }, Action::Release { key, .. }) => {
                Answer::Lease { granted: *granted, lease: self.lease_now(key) }
            }
            (Answer::All(answers), Action::Transaction { actions, .. }) => Answer::All(
                answers.iter().zip(actions).map(|(then, action)| self.as_of_now(then, action)).collect(),
            ),
            (answer, _) => answer.clone(),
        }
    }

    /// Returns the lease as it is now; `None` if the key holds a value of another type by now. That does not
    /// turn the repeated answer into an error.
    fn lease_now(&self, key: &Key) -> Option<Lease> {
        self.keys.lease(key, self.clock.now).unwrap_or_default()
    }
}

// For scratch copies and tests.
impl State {
    /// Returns a state without keys or other records, in which actions get the same epoch, level and scripts.
    pub(crate) fn without_rows(&self, now: LogTime) -> Self {
        Self {
            clock: Clock { now: self.clock.now.max(now), term_clock: None, ..self.clock },
            scripts: self.scripts.shared(),
            ..Self::default()
        }
    }

    /// Copies a key from `state`, if it exists there.
    pub(crate) fn copy_key(&mut self, key: &Key, state: &Self) {
        self.keys.copy_from(&state.keys, key);
    }

    /// Replaces the limit of tombstones. Only for tests: the limit is in no digest and no snapshot.
    #[doc(hidden)]
    pub fn limit_tombstones_for_test(&mut self, capacity: usize) {
        self.desk.limit_tombstones_for_test(capacity);
    }
}
