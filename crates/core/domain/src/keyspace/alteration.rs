//! [`Alteration`]: a change of the elements of a hash, list, set or sorted set. `apply` decides its result,
//! so that a client need not read the value first and concurrent changes of one key do not conflict. A
//! refused change has no effect.
//!
//! The Redis endpoint proposes one for each such command, and returns a refusal to the client as an error.

use crate::Key;
use std::sync::Arc;

use super::alteration_result::AlterationResult;
use super::hash::{Hash, HashChange};
use super::list::{List, ListChange};
use super::set::{Set, SetChange};
use super::sorted_set::{SortedSet, SortedSetChange};
use super::{Change, Keyspace, Value};
use crate::limits::ELEMENT_BYTES;
use crate::{Answer, Expiry, KeyEvent, Refusal};

/// Change of a hash, a list, a set or a sorted set. An absent key counts as an empty collection; a key that
/// loses its last element is removed. The expiry of the key does not change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Alteration {
    Hash(HashChange),
    List(ListChange),
    Set(SetChange),
    SortedSet(SortedSetChange),
}

/// Length of the longest 64-bit integer in decimal.
const INTEGER_BYTES_MAX: usize = 20;

impl Keyspace {
    /// Applies an alteration to a copy of the value, so that a refused one changes nothing. The parameter
    /// `change` holds the log time, the epoch and the serial of the command that is being applied.
    pub(crate) fn alter(
        &mut self,
        change: Change,
        key: Key,
        alteration: Alteration,
    ) -> Result<Answer, Refusal> {
        let event = alteration.event();
        let mut value = match self.entries.get(&key) {
            Some(entry) => entry.value.clone(),
            None => alteration.empty(),
        };
        // The method `change` runs its closure, and then computes the size and the digest of the collection
        // anew.
        let AlterationResult { answer, written } = match (&mut value, alteration) {
            (Value::Hash(hash), Alteration::Hash(change)) => {
                Arc::make_mut(hash).change(|hash| hash.alter(change))?
            }
            (Value::List(list), Alteration::List(change)) => {
                Arc::make_mut(list).change(|list| list.alter(change))?
            }
            (Value::Set(set), Alteration::Set(change)) => Arc::make_mut(set).change(|set| set.alter(change)),
            (Value::SortedSet(set), Alteration::SortedSet(change)) => {
                Arc::make_mut(set).change(|set| set.alter(change))?
            }
            _ => return Err(Refusal::WrongKind),
        };

        // As in Redis, a collection that loses its last element is removed.
        if written && value.is_empty_collection() {
            self.events.note(&key, event);
            self.delete(change.serial, &key);
        } else if written {
            self.write(change, key, value, Expiry::Keep, event)?;
        }
        Ok(answer)
    }
}

impl Alteration {
    /// Returns the keyspace notification for the change, if it writes anything.
    fn event(&self) -> KeyEvent {
        match self {
            Self::Hash(change) => change.event(),
            Self::List(change) => change.event(),
            Self::Set(change) => change.event(),
            Self::SortedSet(change) => change.event(),
        }
    }

    /// Whether the change can create a key.
    pub(crate) fn can_create_key(&self) -> bool {
        match self {
            Self::Hash(change) => change.makes(),
            Self::List(change) => change.makes(),
            Self::Set(change) => change.makes(),
            Self::SortedSet(change) => change.makes(),
        }
    }

    /// Whether the change never makes the value larger.
    pub(crate) fn only_shrinks(&self) -> bool {
        match self {
            Self::Hash(change) => change.frees_space(),
            Self::List(change) => change.frees_space(),
            Self::Set(change) => change.frees_space(),
            Self::SortedSet(change) => change.frees_space(),
        }
    }

    /// Returns the maximum number of elements that the change removes and returns.
    pub(crate) fn popped_max(&self) -> u64 {
        match self {
            Self::List(ListChange::Pop { count, .. })
            | Self::SortedSet(SortedSetChange::Pop { count, .. }) => *count,
            _ => 0,
        }
    }

    /// Returns the maximum growth of the value, which is also about the size of the change itself.
    pub(crate) fn bytes(&self) -> usize {
        self.elements().sum()
    }

    /// Returns the size of the largest element that the change can add.
    pub(crate) fn longest_element(&self) -> usize {
        self.elements().max().unwrap_or_default()
    }

    /// Returns the sizes of the elements in the change, each with its overhead.
    fn elements(&self) -> impl Iterator<Item = usize> {
        let texts = match self {
            Self::Hash(change) => change.texts(),
            Self::List(change) => change.texts(),
            Self::Set(change) => change.texts(),
            Self::SortedSet(change) => change.texts(),
        };

        // An increment writes a number that the change does not contain.
        let number = matches!(self, Self::Hash(HashChange::Increment { .. })).then_some(INTEGER_BYTES_MAX);
        texts.map(|text| ELEMENT_BYTES + text.len()).chain(number)
    }

    /// Returns the empty collection for which an absent key counts.
    fn empty(&self) -> Value {
        match self {
            Self::Hash(_) => Hash::default().into(),
            Self::List(_) => List::default().into(),
            Self::Set(_) => Set::default().into(),
            Self::SortedSet(_) => SortedSet::default().into(),
        }
    }
}
