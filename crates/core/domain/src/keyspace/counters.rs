//! Keeps the counter of an election from falling, because its numbers are fencing tokens. To begin it anew,
//! an operator removes the election.

use std::sync::Arc;

use super::strings::sum;
use super::{Change, Keyspace};
use crate::{Action, Expiry, Key, Refusal};

impl Keyspace {
    /// Refuses an action that would lower or remove a counter, let it expire, or make it another value than a
    /// number. Every action passes this check before it runs, so that one on several keys is refused whole.
    pub(crate) fn check_counters(&self, change: Change, action: &Action) -> Result<(), Refusal> {
        let is_counter = |key: &Key| self.only_rises(change, key);
        if !action.changed_keys().any(is_counter) {
            return Ok(());
        }

        let ends = |expiry: &Expiry| !matches!(expiry, Expiry::Keep | Expiry::Never);
        let is_harmful = match action {
            Action::Increment { by, .. } => *by < 0,
            Action::Touch { expiry, .. } => ends(expiry),
            Action::Copy { from, to, moves, .. } => is_counter(to) || (*moves && is_counter(from)),
            Action::Remove { keys, .. } => keys.iter().any(|key| is_counter(key) && self.get(key).is_some()),

            // A write whose condition fails keeps its answer, so that `SET NX` can begin a counter.
            Action::Set { key, value, condition, expiry, .. } => {
                self.meets(key, condition)? && (ends(expiry) || self.is_lowered_by(key, value))
            }
            Action::SetMany { pairs, if_none_exist } => {
                let is_skipped = *if_none_exist && pairs.iter().any(|(key, _)| self.get(key).is_some());
                !is_skipped
                    && pairs.iter().any(|(key, value)| is_counter(key) && self.is_lowered_by(key, value))
            }

            // It skips a counter by itself.
            Action::Expire { .. } => false,
            _ => true,
        };
        if is_harmful { Err(Refusal::CounterMustRise) } else { Ok(()) }
    }

    /// Whether a value is no number, or less than the counter. One that holds no number can take any.
    fn is_lowered_by(&self, counter: &Key, value: &Arc<[u8]>) -> bool {
        let Ok((new, _)) = sum(Some(value), 0) else { return true };
        self.integer(counter).is_ok_and(|present| new < present)
    }
}
