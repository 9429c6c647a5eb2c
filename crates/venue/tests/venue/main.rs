//! Tests the adapters against the simulated exchange, in memory and under paused time.

mod accounts;
mod events;
mod faults;
mod lines;
mod prices;
mod resolving;
mod ways;
mod world;
