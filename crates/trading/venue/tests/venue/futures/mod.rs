//! Tests the adapter for USD-M futures.

mod account;
mod conditions;
mod events;
mod fixture;
mod history;
mod orders;
mod stops;
