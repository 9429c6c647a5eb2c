//! Keeps the [journal](crate::trading::journal) in step with positions and balances.
//!
//! [`trades`] journals fills, payments and transfers as they count, in the place of the [`suspense`] that has
//! stood for them. Every other change of the sums is rare, so [`differences`] finds its entries by comparing
//! the sums before and after the command. [`writing`] numbers the entries, and appends those of a command to
//! the history as one record. [`closing`] records the sums at the end of each day, and [`contracts`] keeps
//! the cost of futures positions.
//!
//! An account without books has no entries, so nothing here acts below feature level 8.

mod closing;
mod contracts;
mod differences;
mod suspense;
mod trades;
mod writing;

pub use closing::{closing_prices, present_sums};
pub use trades::time_of_fill;

pub(crate) use closing::{close_day, note_restore};
pub(crate) use differences::{Cause, Recount};
pub(crate) use trades::{book_payment, book_trades, book_transfer, count_fills};
pub(crate) use writing::{book, has_changed_since, write_entries};
