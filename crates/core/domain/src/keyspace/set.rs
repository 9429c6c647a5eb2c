//! [`Set`]: unique members, in insertion order.
//!
//! The keyspace refuses a value that becomes too large.

use std::sync::Arc;

use super::alteration_result::AlterationResult;
use super::insertion_order_map::InsertionOrderMap;
use super::summed::{Elements, digest_of};
use crate::KeyEvent;

pub type Set = InsertionOrderMap<()>;

/// Change of a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetChange {
    /// Adds members. Returns the number of new ones.
    Add { members: Vec<Arc<[u8]>> },
    /// Removes members. Returns the number of removed ones.
    Remove { members: Vec<Arc<[u8]>> },
}

impl Elements for Set {
    fn bytes(&self) -> usize {
        self.bytes_with(|()| 0)
    }

    fn digest(&self) -> u128 {
        digest_of("set", self.iter(), |hasher, (member, ())| {
            hasher.bytes(member);
        })
    }
}

impl Set {
    /// Applies a change, and answers with the number of added or removed members.
    pub(super) fn alter(&mut self, change: SetChange) -> AlterationResult {
        AlterationResult::affected(match change {
            SetChange::Add { members } => {
                members.into_iter().filter(|member| self.put(member.clone(), ())).count()
            }
            SetChange::Remove { members } => self.remove_all(&members),
        })
    }
}

impl SetChange {
    pub(super) fn event(&self) -> KeyEvent {
        match self {
            Self::Add { .. } => KeyEvent::SAdd,
            Self::Remove { .. } => KeyEvent::SRem,
        }
    }

    /// Whether the change can create a set.
    pub(super) fn makes(&self) -> bool {
        matches!(self, Self::Add { .. })
    }

    /// Whether the change never makes the set larger.
    pub(super) fn frees_space(&self) -> bool {
        matches!(self, Self::Remove { .. })
    }

    /// Returns the members in the change, from which its size is computed.
    pub(super) fn texts(&self) -> Box<dyn Iterator<Item = &Arc<[u8]>> + '_> {
        let (Self::Add { members } | Self::Remove { members }) = self;
        Box::new(members.iter())
    }
}
