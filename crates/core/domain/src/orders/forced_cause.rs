//! Cause of a *forced* order: one that a futures venue places by itself, to close a position of the account.

use crate::words::words;

/// Cause for which a venue closes a position by an order of its own. Digests contain its position: add new
/// ones at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForcedCause {
    /// The margin was used up.
    Liquidation,
    /// Auto-deleveraging: the position took over the other side of another account's liquidation.
    Adl,
    /// The contract was delisted.
    Settlement,
}

words! {
    ForcedCause {
        Liquidation => "liquidation",
        Adl => "adl",
        Settlement => "settlement",
    }
}
