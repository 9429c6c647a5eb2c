//! [`SortedSet`]: unique members, sorted by score, then by name.
//!
//! Only an increment can be refused: the sum of infinity and negative infinity is not a number.
//!
//! Invariant: `ranked` is strictly ascending, and `scores` has the same members.

use crate::Scored;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::alteration_result::AlterationResult;
use super::index_range::span;
use super::score::Score;
use super::summed::{Elements, digest_of};
use crate::limits::ELEMENT_BYTES;
use crate::{Answer, KeyEvent, Refusal};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SortedSet {
    ranked: Vec<Scored>,
    scores: BTreeMap<Arc<[u8]>, Score>,
}

/// Change of a sorted set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SortedSetChange {
    /// Sets the scores of members. Returns the number of new members; with `counts_changed`, that of new
    /// members and changed scores.
    Add { members: Vec<Scored>, condition: ScoreCondition, counts_changed: bool },
    /// Adds to the score of a member; an absent one counts as 0. Returns the new score, or none if the
    /// condition failed.
    Increment { member: Arc<[u8]>, by: Score, condition: ScoreCondition },
    /// Removes members. Returns the number of removed ones.
    Remove { members: Vec<Arc<[u8]>> },
    /// Removes the members in a range of scores. Returns their number.
    RemoveByScore { range: ScoreRange },
    /// Removes the members in a range of ranks, see [`span`]. Returns their number.
    RemoveByRank { start: i64, stop: i64 },
    /// Removes at most `count` members with the lowest or the greatest scores, and returns them.
    Pop { greatest: bool, count: u64 },
}

/// Condition under which a member gets its new score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScoreCondition {
    Always,
    /// `NX`
    IfAbsent,
    /// `XX`
    IfPresent,
    /// `GT`: the member is absent, or the new score is greater.
    IfGreater,
    /// `LT`: the member is absent, or the new score is less.
    IfLess,
    /// `XX` and `GT`.
    IfPresentAndGreater,
    /// `XX` and `LT`.
    IfPresentAndLess,
}

/// Range of scores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScoreRange {
    pub min: ScoreBound,
    pub max: ScoreBound,
}

/// Bound of a range, with or without the score itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScoreBound {
    pub score: Score,
    pub excluded: bool,
}

impl Elements for SortedSet {
    fn bytes(&self) -> usize {
        self.ranked.iter().map(|(_, member)| ELEMENT_BYTES + member.len()).sum()
    }

    fn digest(&self) -> u128 {
        digest_of("sorted set", self.ranked.iter(), |hasher, (score, member)| {
            hasher.u64(score.get().to_bits()).bytes(member);
        })
    }
}

impl SortedSet {
    /// Returns all members with their scores, in order.
    pub fn ranked(&self) -> &[Scored] {
        &self.ranked
    }

    pub fn score(&self, member: &[u8]) -> Option<Score> {
        self.scores.get(member).copied()
    }

    /// Returns the rank of a member, from 0.
    pub fn rank(&self, member: &[u8]) -> Option<usize> {
        let score = self.score(member)?;
        self.place(score, member).ok()
    }

    /// Returns the ranks of the members in a range of scores.
    pub fn within(&self, ScoreRange { min, max }: ScoreRange) -> Range<usize> {
        let is_below = |score: Score| score < min.score || min.excluded && score == min.score;
        let is_above = |score: Score| score > max.score || max.excluded && score == max.score;
        let start = self.ranked.partition_point(|(score, _)| is_below(*score));
        let end = self.ranked.partition_point(|(score, _)| !is_above(*score));

        // The range is empty if `min` is above `max`.
        start..end.max(start)
    }

    /// Applies a change, and returns the answer for the client and whether anything was written.
    pub(super) fn alter(&mut self, change: SortedSetChange) -> Result<AlterationResult, Refusal> {
        Ok(match change {
            SortedSetChange::Add { members, condition, counts_changed } => {
                // A new member counts as changed too.
                let mut added = 0;
                let mut changed = 0;
                for (score, member) in members {
                    let before = self.score(&member);
                    if condition.holds(before, score) && before != Some(score) {
                        self.put(score, member);
                        added += u64::from(before.is_none());
                        changed += 1;
                    }
                }
                let count = if counts_changed { changed } else { added };
                AlterationResult { answer: Answer::Count(count), written: changed > 0 }
            }
            SortedSetChange::Increment { member, by, condition } => {
                let before = self.score(&member);
                let score = before.map_or(Ok(by), |before| before.plus(by))?;
                let holds = condition.holds(before, score);
                let written = holds && before != Some(score);
                if written {
                    self.put(score, member);
                }
                AlterationResult { answer: Answer::Score(holds.then_some(score)), written }
            }
            SortedSetChange::Remove { members } => {
                AlterationResult::affected(members.into_iter().filter(|member| self.take(member)).count())
            }
            SortedSetChange::RemoveByScore { range } => {
                AlterationResult::affected(self.drain(self.within(range)).len())
            }
            SortedSetChange::RemoveByRank { start, stop } => {
                AlterationResult::affected(self.drain(span(self.ranked.len(), start, stop)).len())
            }
            SortedSetChange::Pop { greatest, count } => {
                let len = self.ranked.len();
                let count = usize::try_from(count).unwrap_or(usize::MAX).min(len);
                let mut popped = self.drain(if greatest { len - count..len } else { 0..count });
                if greatest {
                    popped.reverse();
                }
                AlterationResult { written: !popped.is_empty(), answer: Answer::Scored(popped) }
            }
        })
    }

    /// Searches `ranked`. Returns the rank of a member with this score, or as the error the rank at which it
    /// would be inserted.
    fn place(&self, score: Score, member: &[u8]) -> Result<usize, usize> {
        self.ranked.binary_search_by(|(other, name)| other.cmp(&score).then_with(|| (**name).cmp(member)))
    }

    /// Adds a member, or moves it to the rank of its new score.
    fn put(&mut self, score: Score, member: Arc<[u8]>) {
        self.take(&member);
        let place = self.place(score, &member).expect_err("the member has just been removed");
        self.ranked.insert(place, (score, member.clone()));
        self.scores.insert(member, score);
    }

    /// Removes a member. Returns whether it was present.
    fn take(&mut self, member: &[u8]) -> bool {
        let place = self.rank(member);
        if let Some(place) = place {
            self.ranked.remove(place);
            self.scores.remove(member);
        }
        place.is_some()
    }

    /// Removes the members at these ranks, and returns them in ascending order.
    fn drain(&mut self, places: Range<usize>) -> Vec<Scored> {
        let gone: Vec<_> = self.ranked.drain(places).collect();
        for (_, member) in &gone {
            self.scores.remove(member);
        }
        gone
    }
}

/// If a member occurs twice, the second score counts.
impl FromIterator<Scored> for SortedSet {
    fn from_iter<I: IntoIterator<Item = Scored>>(members: I) -> Self {
        let mut set = Self::default();
        for (score, member) in members {
            set.put(score, member);
        }
        set
    }
}

impl ScoreCondition {
    pub const ALL: [Self; 7] = [
        Self::Always,
        Self::IfAbsent,
        Self::IfPresent,
        Self::IfGreater,
        Self::IfLess,
        Self::IfPresentAndGreater,
        Self::IfPresentAndLess,
    ];

    /// Returns whether a member gets the new `score`. `before` is its present score; `None` if it is absent.
    fn holds(self, before: Option<Score>, score: Score) -> bool {
        match (self, before) {
            (Self::Always, _) | (Self::IfAbsent | Self::IfGreater | Self::IfLess, None) => true,
            (Self::IfPresent | Self::IfPresentAndGreater | Self::IfPresentAndLess, None) => false,
            (Self::IfAbsent, Some(_)) => false,
            (Self::IfPresent, Some(_)) => true,
            (Self::IfGreater | Self::IfPresentAndGreater, Some(before)) => score > before,
            (Self::IfLess | Self::IfPresentAndLess, Some(before)) => score < before,
        }
    }
}

impl SortedSetChange {
    pub(super) fn event(&self) -> KeyEvent {
        match self {
            Self::Add { .. } => KeyEvent::ZAdd,
            Self::Increment { .. } => KeyEvent::ZIncr,
            Self::Remove { .. } => KeyEvent::ZRem,
            Self::RemoveByScore { .. } => KeyEvent::ZRemRangeByScore,
            Self::RemoveByRank { .. } => KeyEvent::ZRemRangeByRank,
            Self::Pop { greatest: false, .. } => KeyEvent::ZPopMin,
            Self::Pop { greatest: true, .. } => KeyEvent::ZPopMax,
        }
    }

    /// Whether the change can create a sorted set.
    pub(super) fn makes(&self) -> bool {
        matches!(self, Self::Add { .. } | Self::Increment { .. })
    }

    /// Whether the change never makes the sorted set larger.
    pub(super) fn frees_space(&self) -> bool {
        !self.makes()
    }

    /// Returns the members in the change, from which its size is computed.
    pub(super) fn texts(&self) -> Box<dyn Iterator<Item = &Arc<[u8]>> + '_> {
        match self {
            Self::Add { members, .. } => Box::new(members.iter().map(|(_, member)| member)),
            Self::Increment { member, .. } => Box::new(std::iter::once(member)),
            Self::Remove { members } => Box::new(members.iter()),
            Self::RemoveByScore { .. } | Self::RemoveByRank { .. } | Self::Pop { .. } => {
                Box::new(std::iter::empty())
            }
        }
    }
}
