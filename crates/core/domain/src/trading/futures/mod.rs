//! Futures accounts: the records that a spot account does not have.
//!
//! * [`settings`] has the position mode, leverage and margin type that the desk file names, and the check of
//!   an order against them.
//! * [`books`] has what the leader has learned at the venue, and the findings that limit a symbol to reducing
//!   orders.
//! * [`income`] counts funding and every other change of the wallet that is no fill.
//! * [`margin`] has the venue's margin figures, and the distance to liquidation.
//!
//! The venue has one position for each symbol and position side, so one strategy owns each symbol of an
//! account.

pub mod books;
pub mod income;
pub mod margin;
pub mod settings;

use crate::Symbol;
use crate::orders::intent::PositionSide;

/// Name of a position at the venue, within its account.
pub type PositionName = (Symbol, PositionSide);
