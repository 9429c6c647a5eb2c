//! One node: its configuration, its data directory and its supervisor.

mod config;
mod identity;
mod node_check;
mod reload;
mod systemd;
mod watchdog;
