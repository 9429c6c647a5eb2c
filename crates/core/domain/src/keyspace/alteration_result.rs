//! [`AlterationResult`]: the answer of a collection to a change of its elements.

use crate::Answer;

/// Result of an alteration on a copy of the value.
pub(super) struct AlterationResult {
    pub(super) answer: Answer,
    /// Whether anything was written, even an equal value: the key then gets a new revision.
    pub(super) written: bool,
}

impl AlterationResult {
    /// Returns the result of a change that affected `count` elements.
    pub(super) fn affected(count: usize) -> Self {
        Self { answer: Answer::Count(count as u64), written: count > 0 }
    }
}
