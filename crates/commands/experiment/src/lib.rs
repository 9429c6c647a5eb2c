//! `tenure experiment run`: runs a user's bot against a local cluster, injects faults and judges a
//! hypothesis.
//!
//! ```text
//! runner ─┬─ three nodes and the simulated exchange (`local-cluster`), each behind relays in the runner
//!         ├─ a keeper for each copy of the bot ── the user's command, with all its descendants
//!         └─ the twin, if the file has one: a second exchange, and the bot alone against it
//! ```
//!
//! Invariants:
//! - A fault reaches only processes and connections of this run. No endpoint, token or key of the caller is
//!   used or passed on.
//! - No fault is injected before each copy of the bot has connected to this cluster and the steady state
//!   holds.
//! - A run passes only if every fault took place and every limit was measured.
//! - No process outlives the runner, even after `kill -9`.
//!
//! Read in this order: `command`, `plan`, `desk`, `fault` and `party` (the file), `trial` (the phases),
//! `testbed`, `bot` and `keeper` (the processes), `injector`, `network`, `relay` and `prices` (the faults),
//! `observer`, `exchange`, `measure`, `twin` and `verdict`.

mod bot;
mod command;
mod desk;
mod exchange;
mod fault;
mod injector;
mod keeper;
mod measure;
mod network;
mod observer;
mod party;
mod plan;
mod prices;
mod relay;
mod testbed;
mod trial;
mod twin;
mod verdict;

pub use command::{ExperimentCommand, Run, run};
