//! Outcome of an amendment, which gives a resting order a new quantity and price. A report carries it, and
//! the order keeps it.

use crate::orders::text::Text;

/// Outcome of an amendment. A later variant is better evidence, and replaces an earlier one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AmendOutcome {
    /// The amendment may have been applied or not.
    Unknown,
    /// It was not sent, was refused, or has missed its window.
    NotApplied(Text),
    Applied,
}
