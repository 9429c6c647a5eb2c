//! Tests the adapter for USD-M futures.

mod account;
mod events;
mod fixture;
mod history;
mod orders;
mod stops;
