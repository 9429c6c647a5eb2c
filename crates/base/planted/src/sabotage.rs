//! Sabotage of the books: one fill in a hundred is booked wrongly as it arrives.
//!
//! Unlike a [`Bug`](crate::Bug), no checker may find it, because the verification must repair every such
//! fill.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::OnceLock;

use crate::ON;

/// One of this many fills is sabotaged.
const FILLS: u64 = 100;

static SEED: OnceLock<u64> = OnceLock::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    Drop,
    Double,
    WrongSide,
}

impl Sabotage {
    /// Begins the sabotage for the rest of the process. Does nothing without the feature `on`.
    pub fn begin(seed: u64) {
        SEED.get_or_init(|| seed);
    }

    /// Returns what befalls the fill with this trade id. It is the same on every node.
    #[inline(always)]
    pub fn of(trade_id: &str) -> Option<Self> {
        let seed = if ON { SEED.get()? } else { return None };
        let mut hasher = DefaultHasher::new();
        (seed, trade_id).hash(&mut hasher);

        let kinds = [Self::Drop, Self::Double, Self::WrongSide];
        let drawn = hasher.finish() % (FILLS * kinds.len() as u64);
        kinds.get(drawn as usize).copied()
    }
}
