//! Futures accounts. Each scenario ends with the log equal to the exchange's ledger.

mod adoption;
mod amendments;
mod countdown;
mod exits;
mod fees;
pub(crate) mod harness;
mod identity;
mod income;
mod maintenance;
mod margin;
mod orders;
mod positions;
mod settings;
mod stops;
mod take_over;
mod unreadable_rows;
