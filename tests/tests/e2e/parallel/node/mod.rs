//! One node: its configuration, its data directory and its supervisor.

mod config;
mod identity;
mod node_check;
mod reload;
mod stalled_log;
mod systemd;
mod watchdog;
