//! [`Value`]: the value of a key, of one of the types of Redis.
//!
//! Values are copy-on-write: copies share them until one is changed. The elements of a collection have the
//! same order on every node. A collection is never empty: removing its last element removes the key.
//!
//! Each key has one value. A command for another type is refused with `Refusal::WrongKind`, and one that
//! makes the value too large with `Refusal::TooLarge`.

use std::sync::Arc;

use super::hash::Hash;
use super::list::List;
use super::set::Set;
use super::sorted_set::SortedSet;
use super::summed::Summed;
use crate::Refusal;
use crate::digest::Hasher;
use crate::limits::ELEMENT_BYTES;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    String(Arc<[u8]>),
    Hash(Arc<Summed<Hash>>),
    List(Arc<Summed<List>>),
    Set(Arc<Summed<Set>>),
    SortedSet(Arc<Summed<SortedSet>>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    String,
    Hash,
    List,
    Set,
    SortedSet,
}

impl Value {
    pub fn kind(&self) -> Kind {
        match self {
            Self::String(_) => Kind::String,
            Self::Hash(_) => Kind::Hash,
            Self::List(_) => Kind::List,
            Self::Set(_) => Kind::Set,
            Self::SortedSet(_) => Kind::SortedSet,
        }
    }

    /// Returns the bytes of a string. Refuses other types.
    pub fn string(&self) -> Result<&Arc<[u8]>, Refusal> {
        match self {
            Self::String(value) => Ok(value),
            _ => Err(Refusal::WrongKind),
        }
    }

    /// Returns the size that counts against [`limits::VALUE_BYTES_MAX`](crate::limits::VALUE_BYTES_MAX): the
    /// bytes, and [`limits::ELEMENT_BYTES`](crate::limits::ELEMENT_BYTES) for each element.
    pub fn bytes(&self) -> usize {
        match self {
            Self::String(value) => value.len(),
            Self::Hash(hash) => hash.bytes(),
            Self::List(list) => list.bytes(),
            Self::Set(set) => set.bytes(),
            Self::SortedSet(set) => set.bytes(),
        }
    }

    /// Returns the size of the longest element that can be popped. Only lists and sorted sets have such
    /// elements.
    pub(crate) fn longest_element(&self) -> usize {
        let longest = match self {
            Self::String(_) | Self::Hash(_) | Self::Set(_) => None,
            Self::List(list) => list.elements().iter().map(|element| element.len()).max(),
            Self::SortedSet(set) => set.ranked().iter().map(|(_, member)| member.len()).max(),
        };
        longest.map_or(0, |bytes| ELEMENT_BYTES + bytes)
    }

    pub(crate) fn is_empty_collection(&self) -> bool {
        match self {
            Self::String(_) => false,
            Self::Hash(hash) => hash.is_empty(),
            Self::List(list) => list.elements().is_empty(),
            Self::Set(set) => set.is_empty(),
            Self::SortedSet(set) => set.ranked().is_empty(),
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        match self {
            Self::String(value) => {
                hasher.bytes(value);
            }
            Self::Hash(hash) => {
                hasher.u128(hash.digest());
            }
            Self::List(list) => {
                hasher.u128(list.digest());
            }
            Self::Set(set) => {
                hasher.u128(set.digest());
            }
            Self::SortedSet(set) => {
                hasher.u128(set.digest());
            }
        }
    }
}

impl From<Arc<[u8]>> for Value {
    fn from(value: Arc<[u8]>) -> Self {
        Self::String(value)
    }
}

impl<const N: usize> From<[u8; N]> for Value {
    fn from(value: [u8; N]) -> Self {
        Self::String(value.into())
    }
}

impl From<Hash> for Value {
    fn from(hash: Hash) -> Self {
        Self::Hash(Arc::new(Summed::new(hash)))
    }
}

impl From<List> for Value {
    fn from(list: List) -> Self {
        Self::List(Arc::new(Summed::new(list)))
    }
}

impl From<Set> for Value {
    fn from(set: Set) -> Self {
        Self::Set(Arc::new(Summed::new(set)))
    }
}

impl From<SortedSet> for Value {
    fn from(set: SortedSet) -> Self {
        Self::SortedSet(Arc::new(Summed::new(set)))
    }
}
