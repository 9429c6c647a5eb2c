//! Integration tests: real requests over in-memory connections to real replicas with in-memory disks.

// Clippy allows unwrap only in functions marked `#[test]`, but helpers belong to the tests, too.
#![allow(clippy::unwrap_used)]

mod client;
mod cluster;
mod config;
mod connections;
mod console;
mod health;
mod input;
mod leases;
mod nodes;
mod offices;
mod orders;
mod overview;
mod pages;
mod upgrade;
mod users;
