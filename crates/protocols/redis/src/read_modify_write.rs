//! Read-modify-write of one value, with optimistic concurrency control.
//!
//! For commands that the log has no action for, such as `APPEND`, or that draw random numbers, such as
//! `SPOP`. The node reads the value, computes the new one and proposes it with a guard: the log applies it
//! only if the key is unchanged. After a conflict it starts again; after [`TRANSACTION_ATTEMPTS_MAX`]
//! conflicts the client gets `TRYAGAIN` and nothing was done.

use std::sync::Arc;

use domain::{Action, Answer, Expiry, Guard, Key, Refusal, SetCondition, Value};

use crate::conflict_locks::ConflictGuard;
use crate::group::{Group, StateReader};
use crate::limits::TRANSACTION_ATTEMPTS_MAX;
use crate::metrics::Count;
use crate::node::Node;
use crate::overlay::Effects;
use crate::transaction::commit;
use crate::{Error, Reply};

pub(crate) struct Edit {
    command: &'static str,
    pub(crate) key: Key,
    change: Change,
}

/// Computes the new value from the current one, or from `None` if the key is absent.
type Change = Box<dyn Fn(Option<Value>) -> Result<Edited<Action>, Error> + Send + Sync>;

pub(crate) struct Edited<W> {
    /// Write to propose; `None` if the key stays unchanged.
    pub(crate) write: Option<W>,
    pub(crate) reply: Reply,
}

impl Edit {
    pub(crate) fn new(
        command: &'static str,
        key: Key,
        change: impl Fn(Option<Value>) -> Result<Edited<Action>, Error> + Send + Sync + 'static,
    ) -> Self {
        Self { command, key, change: Box::new(change) }
    }

    /// Creates an edit that replaces a string and keeps its expiry.
    pub(crate) fn string(
        command: &'static str,
        key: Key,
        change: impl Fn(Option<&[u8]>) -> Result<Edited<Vec<u8>>, Error> + Send + Sync + 'static,
    ) -> Self {
        let written = key.clone();
        Self::new(command, key, move |current| {
            let string = match &current {
                Some(value) => Some(&value.string().map_err(|_| Error::WrongKind)?[..]),
                None => None,
            };
            let Edited { write, reply } = change(string)?;
            let set = |value: Vec<u8>| Action::Set {
                key: written.clone(),
                value: Arc::from(value),
                condition: SetCondition::Always,
                expiry: Expiry::Keep,
                previous: false,
            };
            Ok(Edited { write: write.map(set), reply })
        })
    }

    pub(crate) async fn execute<G: Group>(self, group: &G, node: &Node) -> Reply {
        self.try_execute(group, node).await.unwrap_or_else(Reply::Error)
    }

    async fn try_execute<G: Group>(self, group: &G, node: &Node) -> Result<Reply, Error> {
        let mut conflict_guard = ConflictGuard::new(&node.turns);
        for _ in 0..TRANSACTION_ATTEMPTS_MAX {
            let reading = group.read().await?;
            // `as_of` is the sequence number of the state that was read.
            let (current, as_of) = reading.look(|view| (view.value(&self.key), view.state.serial()));
            let Edited { write, reply } = self.of(current)?;

            let guards = vec![Guard::Key { key: self.key.clone(), as_of }];
            let effects = Effects { guards: guards.clone(), actions: write.into_iter().collect() };
            if let Some(answers) = commit(group, &reading, effects, self.command).await? {
                return self.told(&answers, reply);
            }

            // The key has changed. Queue behind this node's other writers of it, instead of conflicting with
            // them again.
            node.metrics.transaction_conflicts.add(1);
            conflict_guard.wait(&guards, &node.sleep).await;
        }
        Err(Error::TransactionConflict)
    }

    /// Computes the write and the reply from the current value of the key.
    pub(crate) fn of(&self, current: Option<Value>) -> Result<Edited<Action>, Error> {
        (self.change)(current)
    }

    /// Returns the reply, or the error if the log refused the write.
    pub(crate) fn told(&self, answers: &[Answer], reply: Reply) -> Result<Reply, Error> {
        for answer in answers {
            match answer {
                // The length of strings was checked before, so this is a collection.
                Answer::Refused(Refusal::TooLarge) => return Err(Error::CollectionTooLarge),
                Answer::Refused(refusal) => return Err(Error::refused(self.command, *refusal)),
                _ => {}
            }
        }
        Ok(reply)
    }
}
