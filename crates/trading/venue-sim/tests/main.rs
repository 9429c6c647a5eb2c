//! Tests the simulated exchange: golden scripts of the matching engine, random orders, the endpoints, and
//! in-memory connections.

mod accounts;
mod bans;
mod client;
mod deviations;
mod examples;
mod faults;
mod futures;
mod interventions;
mod late;
mod listeners;
mod lists;
mod network;
mod properties;
mod restart;
mod scripts;
mod serving;
mod sessions;
mod size;
mod sockets;
mod spot_rules;
mod wallet;
mod wild;
