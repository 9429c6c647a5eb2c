//! Applies a transaction: several actions as one command, if all its guards hold.
//!
//! `State::apply` calls it for transactions and scripts of Redis clients, and for batches of orders and
//! reports from the API. If a guard fails, the answer is a conflict, and nothing is done. A transaction
//! beyond a limit is refused before its first action runs. After that, a refused action does not undo the
//! others.
//!
//! A *guard* holds if a key that the client has read is unchanged, like `WATCH` in Redis.

use std::collections::{BTreeMap, BTreeSet};

use super::State;
use crate::keyspace::Keyspace;
use crate::limits::{
    INNER_ANSWER_BYTES, TRANSACTION_ACTIONS_MAX, TRANSACTION_ACTIONS_MAX_BEFORE,
    TRANSACTION_ANSWER_BYTES_MAX, TRANSACTION_GUARDS_MAX,
};
use crate::{Action, Answer, Entry, Guard, Key, Position, Refusal, level};

impl State {
    /// Runs all actions, or none. Every fault of the transaction itself is found before the first action
    /// runs; after that, an action may still be refused by itself, and its answer says so.
    pub(super) fn transaction(
        &mut self,
        at: Position,
        guards: Vec<Guard>,
        actions: Vec<Action>,
    ) -> Result<Answer, Refusal> {
        let is_long = self.clock.level >= level::LONG_TRANSACTIONS;
        let actions_max = if is_long { TRANSACTION_ACTIONS_MAX } else { TRANSACTION_ACTIONS_MAX_BEFORE };
        if guards.len() > TRANSACTION_GUARDS_MAX || actions.len() > actions_max {
            return Err(Refusal::TooLarge);
        }
        if !actions.iter().all(Action::is_allowed_in_transaction) {
            return Err(Refusal::NotOnKeys);
        }

        // The answers are stored as one deduplication entry. Afterwards it would be too late to refuse them.
        if answer_bytes_max(&self.keys, &actions) > TRANSACTION_ANSWER_BYTES_MAX {
            return Err(Refusal::TooLarge);
        }

        // A guard on an absent key needs the record of removals, which begins here if there is none.
        if !guards.is_empty() {
            self.keys.trace(self.clock.serial);
        }
        if !guards.iter().all(|guard| self.holds(guard)) {
            return Ok(Answer::Conflict);
        }

        let new_keys =
            actions.iter().flat_map(Action::created_keys).filter(|key| self.keys.get(key).is_none());
        if !self.keys.has_room_for(new_keys.collect::<BTreeSet<_>>()) {
            return Err(Refusal::Full);
        }

        // A script's client gets the replies of a scratch copy, which is never full. So no action may be
        // refused for room now.
        self.keys.set_room_reserved(self.clock.level >= level::TRANSACTIONS_RESERVE_ROOM);
        let answers = actions.into_iter().map(|action| self.run_next(at, action)).collect();
        self.keys.set_room_reserved(false);
        Ok(Answer::All(answers))
    }
}

/// Returns an upper bound of what the answers count for. An answer with a value counts for the longest
/// value that its key has or gets. All answers with removed elements count together for no more than the
/// key has and gets.
fn answer_bytes_max(keys: &Keyspace, actions: &[Action]) -> usize {
    let mut longest: BTreeMap<&Key, usize> = BTreeMap::new();
    let present = |key: &Key| keys.get(key).map_or(0, |entry| entry.value.bytes());
    let mut sum = 0;

    for action in actions {
        // Notes that a key can get a value of `bytes`, and returns the longest that it can have by now.
        // With 0 it only reads.
        let mut may_hold = |key, bytes: usize| {
            let known = longest.entry(key).or_insert_with(|| present(key));
            *known = bytes.max(*known);
            *known
        };
        for (key, bytes) in action.values() {
            may_hold(key, bytes);
        }
        if let Action::Copy { from, to, .. } = action {
            let copied = may_hold(from, 0);
            may_hold(to, copied);
        }

        if let Action::Order(order) = action {
            sum += order.answer_bytes_max();
        }
        sum += INNER_ANSWER_BYTES + action.returned_key().map_or(0, |key| may_hold(key, 0));
    }
    sum.saturating_add(popped_bytes_max(keys, actions))
}

/// Returns an upper bound of what popped elements count for. A pop returns at most its number of the
/// longest elements, and all pops of a key together return no more than the key has and gets: a popped
/// element is gone.
fn popped_bytes_max(keys: &Keyspace, actions: &[Action]) -> usize {
    let mut available: BTreeMap<&Key, Elements> = BTreeMap::new();
    let mut requested: BTreeMap<&Key, usize> = BTreeMap::new();
    let present = |key: &Key| keys.get(key).map_or_else(Elements::default, Elements::of);
    for action in actions {
        // `target` gets the elements `added`, and `source` loses at most `pops` elements.
        let (target, added, source, pops) = match action {
            Action::Alter { key, alteration } => {
                let added = Elements { bytes: alteration.bytes(), longest: alteration.longest_element() };
                (key, added, key, alteration.popped_max())
            }
            Action::Copy { from, to, .. } => {
                // A copy pops nothing, so its `source` is only a placeholder.
                (to, *available.entry(from).or_insert_with(|| present(from)), to, 0)
            }
            Action::MoveElement { from, to, .. } => {
                let longest = available.entry(from).or_insert_with(|| present(from)).longest;
                (to, Elements { bytes: longest, longest }, from, 1)
            }
            _ => continue,
        };

        let elements = available.entry(target).or_insert_with(|| present(target));
        elements.bytes = elements.bytes.saturating_add(added.bytes);
        elements.longest = elements.longest.max(added.longest);

        let popped_bytes =
            usize::try_from(pops).unwrap_or(usize::MAX).saturating_mul(available[source].longest);
        let requested_bytes = requested.entry(source).or_default();
        *requested_bytes = requested_bytes.saturating_add(popped_bytes);
    }

    requested.iter().fold(0, |sum: usize, (key, bytes)| sum.saturating_add(available[key].bytes.min(*bytes)))
}

/// Elements of a key that can be popped.
#[derive(Clone, Copy, Default)]
struct Elements {
    /// Size of all elements.
    bytes: usize,
    longest: usize,
}

impl Elements {
    fn of(entry: &Entry) -> Self {
        Self { bytes: entry.value.bytes(), longest: entry.value.longest_element() }
    }
}
