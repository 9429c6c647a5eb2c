//! Simulation of a whole cluster in one process: a chaos test that is determined by one seed.
//!
//! Real nodes (Raft, write-ahead log, state machine, Redis and gRPC listeners) and clients run on turmoil's
//! hosts. Network, disks, clocks and random numbers derive from the seed, so a run can be repeated exactly. A
//! run has four phases: faults under load, healing, a proof that the cluster is live again, and a final read
//! of everything that must have been kept. Some runs go on a day later, when the key store has evicted the
//! keys of their orders.
//!
//! A plan of `plan::protection` has other load and longer faults, and is judged by what becomes of positions
//! and their stops.
//!
//! The binary `simulation` runs one seed; `cargo xtask sim` runs many.
//!
//! Modules in reading order: [`plan`] (what a seed determines), [`run`] (one run, from plan to verdict),
//! `nodes` (the nodes) with their `clock`, `disk` and `firewall`, `exchange` (the simulated exchange),
//! `gateway` (sends orders from the elected node), `nemesis` (fault injection), `replacement` (replaces a
//! lost member), `clients` (the load and its recorded answers) with their `pace`, `invariants` and `openings`
//! (checked between steps), [`judge`] (checkers of the recorded history), `coverage` (commands and refusals
//! that a run has reached), `recording` (its log, to be pinned).

mod clients;
mod clock;
mod coverage;
mod disk;
mod exchange;
mod firewall;
mod gateway;
mod invariants;
pub mod judge;
mod nemesis;
mod nodes;
mod openings;
mod pace;
pub mod plan;
mod recording;
mod replacement;
pub mod run;
