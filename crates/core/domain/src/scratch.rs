//! [`Scratch`]: a copy of some keys, to try actions without changing the state.
//!
//! A transaction that reads its own writes, and a script that decides by what it reads, run on a scratch copy
//! first. The result is valid only while the keys do not change. The resulting transaction therefore has a
//! [`Guard`](crate::transaction::Guard) for each key that was read, which `apply` checks. Each run has a copy
//! of its own. If a guard fails, nothing is applied, and the Redis endpoint runs the script or transaction
//! again.

use crate::{Action, Answer, Key, LogTime, Position, State};

/// Partial copy of a state. Its serials continue from those of the state. Tokens created here differ from
/// those that the log will create.
#[derive(Clone, Debug)]
pub struct Scratch(State);

impl Scratch {
    /// Creates an empty copy with the serial of `state`. Its log time is `clock`, which can be later than
    /// that of `state` on a leader.
    pub fn new(state: &State, clock: LogTime) -> Self {
        Self(state.without_rows(clock))
    }

    /// Copies a key from `state`, if it exists there.
    pub fn copy(&mut self, key: &Key, state: &State) {
        self.0.copy_key(key, state);
    }

    /// Runs an action like `State::apply`.
    pub fn run(&mut self, action: Action) -> Answer {
        self.0.run_next(Position { index: 0, offset: 0, term: 0, stamp: None }, action)
    }

    pub fn state(&self) -> &State {
        &self.0
    }
}
