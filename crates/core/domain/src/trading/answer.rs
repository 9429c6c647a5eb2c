//! Answer to a command on the trading records: the configuration, switches, breakers, prices and ledgers.
//!
//! The state keeps an answer for a retry of its command, so the answer is a part of the digest.

use crate::digest::Hasher;
use crate::limits::ELEMENT_BYTES;
use crate::trading::configuration::{Problem, Revision};
use crate::trading::switch::SwitchResult;

/// Answer to a command on the trading records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TradingAnswer {
    /// The configuration was replaced. `changes` is the number of lines of the difference, `revision` is the
    /// current revision.
    Configured {
        changes: u64,
        revision: Revision,
    },
    /// Nothing was set. `problems` are the first problems, at most
    /// [`PROBLEMS_MAX`](crate::limits::PROBLEMS_MAX).
    Misconfigured {
        problems: Vec<Problem>,
    },
    Switched(SwitchResult),
    /// Nothing of this name is configured, and no switch of this name is set.
    Unknown,
    /// Revision conflict: nothing was set, because the current record is not the expected one.
    Stale,
    /// Nothing was switched: the new mode allows more than the current one, and the command gives no reason.
    Unexplained,
}

impl TradingAnswer {
    /// Returns whether the switch is now in the position that the command asked for.
    pub(crate) fn is_switched(&self) -> bool {
        matches!(self, Self::Switched(SwitchResult::Changed | SwitchResult::Unchanged))
    }

    /// Returns an estimate of the memory that its problems take. No other answer has texts.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Misconfigured { problems } => {
                problems.iter().map(|Problem { at, what }| ELEMENT_BYTES + at.len() + what.len()).sum()
            }
            Self::Configured { .. } | Self::Switched(_) | Self::Unknown | Self::Stale | Self::Unexplained => {
                0
            }
        }
    }

    /// Adds the answer to a digest. The first number identifies the variant, and must never change: all
    /// builds must compute the same digest.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        match self {
            Self::Configured { changes, revision } => _ = hasher.u64(0).u64(*changes).u128(revision.0),
            Self::Misconfigured { problems } => {
                hasher.u64(1).u64(problems.len() as u64);
                for Problem { at, what } in problems {
                    hasher.bytes(at.as_bytes()).bytes(what.as_bytes());
                }
            }
            Self::Switched(switched) => _ = hasher.u64(2).u64(*switched as u64),
            Self::Unknown => _ = hasher.u64(3),
            Self::Stale => _ = hasher.u64(4),
            Self::Unexplained => _ = hasher.u64(5),
        }
    }
}
