//! Tests the adapters against the simulated exchange, in memory and under paused time.

mod accounts;
mod canned;
mod events;
mod faults;
mod fixture;
mod futures;
mod prices;
mod recorded;
mod relay;
mod resolving;
mod routes;
mod rows;
mod wallet;
