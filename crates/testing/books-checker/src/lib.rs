//! Checker of the books: a random trading day with faults, from one seed, held to the exchange's ledger.
//!
//! Real nodes with their controllers trade at the simulated exchange, in one thread and under paused time.
//! The checker sees them only through the services that an operator calls, and its expected figures are plain
//! sums over the ledger. So it shares no formula with the product.
//!
//! | module | content |
//! |---|---|
//! | [`plan`] | all that a seed determines in advance |
//! | `exchange`, `cluster`, `desk` | the simulated exchange, the nodes, and their configuration |
//! | [`day`] | one run: trades, transfers and faults, and an operator who does what the report advises |
//! | `judge` | the four outcomes that the books must have |
//! | [`volume`] | the benchmark: days of 100,000 fills |
//!
//! The binary `books-checker` runs one seed; `cargo xtask sim --books` runs many.

mod cluster;
pub mod day;
mod desk;
mod exchange;
mod judge;
pub mod plan;
mod urgent_passes;
pub mod volume;
