//! Write-ahead log with group commit: one ordered stream of entries, votes, truncations and purges, and one
//! sync for all that is queued.
//!
//! `append` makes entries readable at once and calls back when they are durable. `save_vote`,
//! `truncate_after` and `purge` return when they are durable. `save_committed` is a hint that is written with
//! the next sync. All of them reach the disk in the order of the calls. If a write fails, the writer stops
//! for good and `crash` ends the process.
//!
//! In reading order: `types` and `options`; `wal`, the handle; `window`, the log in memory; `sector` and
//! `record`, the format on disk; `segment` and `ballast`, the files; `writer`, which alone writes them;
//! `recovery` and `reader`, which read them.

mod ballast;
mod options;
mod reader;
mod record;
mod recovery;
mod sector;
mod segment;
#[cfg(test)]
mod tests;
mod types;
mod wal;
mod window;
mod writer;

pub use options::{AppendCallback, Clock, CrashCallback, DiskSpace, OpenReport, WalOptions};
pub use types::{Entry, LogId, LogState, Vote};
pub use wal::Wal;
pub use writer::Writer;
