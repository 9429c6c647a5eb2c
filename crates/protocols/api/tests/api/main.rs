//! Integration tests of the services, called through their gRPC traits on a single-node cluster with an
//! in-memory disk.

// Clippy allows unwrap only in functions marked `#[test]`, but helpers belong to the tests, too.
#![allow(clippy::unwrap_used)]

mod adopt;
mod advice;
mod amend;
mod assign;
mod audits;
mod bot_view;
mod config;
mod decisions;
mod fixture;
mod flatten;
mod futures;
mod history;
mod keys;
mod late_switches;
mod many_fills;
mod margin;
mod order_options;
mod orders;
mod overview;
mod refusals;
mod refused_entries;
mod reports;
mod request_ids;
mod resolve;
mod server;
mod suspensions;
mod upgrade;
mod users;
mod verdicts;
mod watches;
