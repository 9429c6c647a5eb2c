//! [`Score`]: the number by which a sorted set orders its members. It is the only floating-point number in
//! the state.
//!
//! The Redis endpoint parses scores from requests, and returns an error for a text that is no number. `apply`
//! refuses a sum that is not a number.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::Refusal;

/// 64-bit IEEE 754 number that is not NaN.
///
/// Addition and comparison give the same result on every processor. Formatting and parsing can differ, and
/// are therefore left to the Redis endpoint. There is no negative zero, so that equal scores have equal bits.
#[derive(Clone, Copy, Debug)]
pub struct Score(f64);

impl Score {
    /// Returns a score, or `None` for NaN.
    pub fn new(number: f64) -> Option<Self> {
        // Adding 0 turns -0 into 0.
        (!number.is_nan()).then_some(Self(number + 0.0))
    }

    pub fn get(self) -> f64 {
        self.0
    }

    /// Adds two scores. Fails for infinity plus negative infinity.
    pub(super) fn plus(self, by: Self) -> Result<Self, Refusal> {
        Self::new(self.0 + by.0).ok_or(Refusal::NotANumber)
    }
}

impl Ord for Score {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.partial_cmp(&other.0).expect("none of them is NaN")
    }
}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Score {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Score {}

/// Member with its score.
pub type Scored = (Score, Arc<[u8]>);
