//! [`List`]: elements in the order in which clients pushed them.
//!
//! Only [`ListChange::Set`] can be refused: the key is absent, or the index is out of range.

use std::sync::Arc;

use super::alteration_result::AlterationResult;
use super::index_range::{place, span};
use super::summed::{Elements, digest_of};
use crate::limits::ELEMENT_BYTES;
use crate::{Answer, KeyEvent, Refusal};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List(Vec<Arc<[u8]>>);

/// One end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Before the first element.
    Left,
    /// After the last.
    Right,
}

/// Change of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListChange {
    /// Adds elements at one end, one after the other; with `if_present`, only to an existing list. Returns
    /// the new length.
    Push { side: Side, elements: Vec<Arc<[u8]>>, if_present: bool },
    /// Removes at most `count` elements from one end, one after the other, and returns them.
    Pop { side: Side, count: u64 },
    /// Removes elements equal to this one: the first `count`, the last ones if `count` is negative, or all if
    /// it is 0. Returns the number of removed elements.
    Remove { element: Arc<[u8]>, count: i64 },
    /// Replaces the element at an index, see [`place`].
    Set { index: i64, element: Arc<[u8]> },
    /// Removes all elements outside a range, see [`span`].
    Trim { start: i64, stop: i64 },
}

impl Elements for List {
    fn bytes(&self) -> usize {
        self.0.iter().map(|element| ELEMENT_BYTES + element.len()).sum()
    }

    fn digest(&self) -> u128 {
        digest_of("list", self.0.iter(), |hasher, element| {
            hasher.bytes(element);
        })
    }
}

impl List {
    pub fn elements(&self) -> &[Arc<[u8]>] {
        &self.0
    }

    /// Applies a change, and returns the answer for the client and whether anything was written. An empty
    /// list stands for an absent key.
    pub(super) fn alter(&mut self, change: ListChange) -> Result<AlterationResult, Refusal> {
        let elements = &mut self.0;
        Ok(match change {
            ListChange::Push { if_present: true, .. } if elements.is_empty() => AlterationResult::affected(0),
            ListChange::Push { side, elements: more, .. } => {
                let written = !more.is_empty();
                match side {
                    // Each element is pushed in turn, so the last one ends up first, as with `LPUSH`.
                    Side::Left => drop(elements.splice(..0, more.into_iter().rev())),
                    Side::Right => elements.extend(more),
                }
                AlterationResult { answer: Answer::Count(elements.len() as u64), written }
            }
            ListChange::Pop { .. } if elements.is_empty() => {
                AlterationResult { answer: Answer::Values(None), written: false }
            }
            ListChange::Pop { side, count } => {
                let count = usize::try_from(count).unwrap_or(usize::MAX).min(elements.len());
                let popped: Vec<Arc<[u8]>> = match side {
                    Side::Left => elements.drain(..count).collect(),
                    Side::Right => elements.drain(elements.len() - count..).rev().collect(),
                };
                AlterationResult { written: !popped.is_empty(), answer: Answer::Values(Some(popped)) }
            }
            ListChange::Remove { element, count } => {
                let before = elements.len();
                let mut removals_left = match count {
                    0 => usize::MAX,
                    count => usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX),
                };
                let mut stays = |other: &Arc<[u8]>| {
                    let is_removed = removals_left > 0 && *other == element;
                    removals_left -= usize::from(is_removed);
                    !is_removed
                };

                // `retain` goes from the front, and a negative count removes from the back.
                if count < 0 {
                    elements.reverse();
                    elements.retain(&mut stays);
                    elements.reverse();
                } else {
                    elements.retain(&mut stays);
                }
                AlterationResult::affected(before - elements.len())
            }
            ListChange::Set { .. } if elements.is_empty() => return Err(Refusal::NoSuchKey),
            ListChange::Set { index, element } => {
                let place = place(elements.len(), index).ok_or(Refusal::OutOfRange)?;
                elements[place] = element;
                AlterationResult { answer: Answer::Done, written: true }
            }
            ListChange::Trim { start, stop } => {
                let before = elements.len();
                let kept = span(before, start, stop);
                elements.truncate(kept.end);
                elements.drain(..kept.start);
                AlterationResult { answer: Answer::Done, written: elements.len() < before }
            }
        })
    }
}

impl FromIterator<Arc<[u8]>> for List {
    fn from_iter<I: IntoIterator<Item = Arc<[u8]>>>(elements: I) -> Self {
        Self(elements.into_iter().collect())
    }
}

impl ListChange {
    pub(super) fn event(&self) -> KeyEvent {
        match self {
            Self::Push { side: Side::Left, .. } => KeyEvent::LPush,
            Self::Push { side: Side::Right, .. } => KeyEvent::RPush,
            Self::Pop { side: Side::Left, .. } => KeyEvent::LPop,
            Self::Pop { side: Side::Right, .. } => KeyEvent::RPop,
            Self::Remove { .. } => KeyEvent::LRem,
            Self::Set { .. } => KeyEvent::LSet,
            Self::Trim { .. } => KeyEvent::LTrim,
        }
    }

    /// Whether the change can create a list.
    pub(super) fn makes(&self) -> bool {
        matches!(self, Self::Push { if_present: false, .. })
    }

    /// Whether the change never makes the list larger.
    pub(super) fn frees_space(&self) -> bool {
        matches!(self, Self::Pop { .. } | Self::Remove { .. } | Self::Trim { .. })
    }

    /// Returns the elements in the change, from which its size is computed.
    pub(super) fn texts(&self) -> Box<dyn Iterator<Item = &Arc<[u8]>> + '_> {
        match self {
            Self::Push { elements, .. } => Box::new(elements.iter()),
            Self::Remove { element, .. } | Self::Set { element, .. } => Box::new(std::iter::once(element)),
            Self::Pop { .. } | Self::Trim { .. } => Box::new(std::iter::empty()),
        }
    }
}
