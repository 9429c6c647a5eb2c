//! One node: its configuration, its data directory and its supervisor.

mod config;
mod identity;
mod logs_and_metrics;
mod node_check;
mod reload;
mod stalled_log;
mod systemd;
mod traces;
mod watchdog;
