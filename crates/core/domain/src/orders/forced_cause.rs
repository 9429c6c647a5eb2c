//! The causes for which a futures venue closes a position by force.

use crate::words::words;

/// Cause of a *forced* order: one that a futures venue places by itself to close a position, as in a
/// liquidation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForcedCause {
    /// The margin was used up.
    Liquidation = 0,
    /// Auto-deleveraging: the position took over the other side of another account's liquidation.
    Adl = 1,
    /// The contract was delisted.
    Settlement = 2,
}

words! {
    ForcedCause {
        Liquidation => "liquidation",
        Adl => "adl",
        Settlement => "settlement",
    }
}
