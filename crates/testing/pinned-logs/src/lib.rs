//! A *pinned log* is a log of commands with the results that a release gave: each outcome, each digest, and
//! the stored bytes.
//!
//! Nodes of two builds apply one log during an upgrade, and a restore applies the log of any older build. So
//! every later build must give the same results, and a test replays all of `tests/fixtures/logs`.
//!
//! `cargo xtask pin VERSION` writes them. It runs the golden scripts, the risk checker and the simulation,
//! which pass their commands to [`record`]. The program of this crate then [pins](PinnedLog::pin) each
//! recording.
//!
//! Modules, in reading order: `step` (one command), `recording`, `replay` (computes the results), `file`.

mod file;
mod recording;
mod replay;
mod step;

pub use file::{PinnedLog, read, write};
pub use recording::{is_recording, record, record_entry, record_with_key_capacity, recordings_in};
