//! [`type@Hash`]: fields and their values, in insertion order.
//!
//! Only an increment can be refused: the field is not an integer, or the sum exceeds 64 bits.

use std::sync::Arc;

use super::alteration_result::AlterationResult;
use super::insertion_order_map::InsertionOrderMap;
use super::strings;
use super::summed::{Elements, digest_of};
use crate::{Answer, KeyEvent, Refusal};

pub type Hash = InsertionOrderMap<Arc<[u8]>>;

/// Name and value of a field.
pub type Field = (Arc<[u8]>, Arc<[u8]>);

/// Change of a hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HashChange {
    /// Sets fields; with `if_absent`, only absent ones. Returns the number of new fields.
    Set { fields: Vec<Field>, if_absent: bool },
    /// Removes fields. Returns the number of removed ones.
    Remove { fields: Vec<Arc<[u8]>> },
    /// Adds to a decimal integer and returns the sum. An absent field counts as 0.
    Increment { field: Arc<[u8]>, by: i64 },
}

impl Elements for Hash {
    fn bytes(&self) -> usize {
        self.bytes_with(|value| value.len())
    }

    fn digest(&self) -> u128 {
        digest_of("hash", self.iter(), |hasher, (field, value)| {
            hasher.bytes(field).bytes(value);
        })
    }
}

impl Hash {
    /// Applies a change, and returns the answer for the client and whether anything was written.
    pub(super) fn alter(&mut self, change: HashChange) -> Result<AlterationResult, Refusal> {
        match change {
            HashChange::Set { fields, if_absent } => {
                let mut added = 0;
                let mut written = false;
                for (field, value) in fields {
                    if if_absent && self.get(&field).is_some() {
                        continue;
                    }
                    written = true;
                    added += u64::from(self.put(field, value));
                }
                Ok(AlterationResult { answer: Answer::Count(added), written })
            }
            HashChange::Remove { fields } => Ok(AlterationResult::affected(self.remove_all(&fields))),
            HashChange::Increment { field, by } => {
                let (sum, text) = strings::sum(self.get(&field), by)?;
                self.put(field, text);
                Ok(AlterationResult { answer: Answer::Integer(sum), written: true })
            }
        }
    }
}

impl HashChange {
    pub(super) fn event(&self) -> KeyEvent {
        match self {
            Self::Set { .. } => KeyEvent::HSet,
            Self::Remove { .. } => KeyEvent::HDel,
            Self::Increment { .. } => KeyEvent::HIncrBy,
        }
    }

    /// Whether the change can create a hash.
    pub(super) fn makes(&self) -> bool {
        !matches!(self, Self::Remove { .. })
    }

    /// Whether the change never makes the hash larger.
    pub(super) fn frees_space(&self) -> bool {
        matches!(self, Self::Remove { .. })
    }

    /// Returns the fields and values in the change, from which its size is computed.
    pub(super) fn texts(&self) -> Box<dyn Iterator<Item = &Arc<[u8]>> + '_> {
        match self {
            Self::Set { fields, .. } => Box::new(fields.iter().flat_map(|(field, value)| [field, value])),
            Self::Remove { fields } => Box::new(fields.iter()),
            Self::Increment { field, .. } => Box::new(std::iter::once(field)),
        }
    }
}
