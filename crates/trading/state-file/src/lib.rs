//! State files: the files of a bot that follow its lease. `docs/standby.md#state-files` is their manual.
//!
//! The cluster has one *version* of each file, in the state of the lease. The holder puts it in place before
//! its bot starts, and saves each change. This crate is a client of the cluster, and the cluster knows
//! nothing about files.
//!
//! Invariants:
//! - A version appears whole or not at all, and is one that the bot has completed: a committed database, or a
//!   closed file.
//! - A local file is never overwritten or deleted. It is used, or set aside.
//! - No read of a file takes a lock, so a save never fails a write of the bot.
//! - An order is claimed only by a version that holds a change from after its answer and from before any stop
//!   signal.
//!
//! | modules, in reading order | subject |
//! |---|---|
//! | `version`, `stored` | a version as values of the lease; their download and upload |
//! | `local`, `choice` | a file on this machine, with its marker; whether the bot starts with it or with the cluster's version |
//! | `files` | all files of a lease before the start of the bot |
//! | `source`, `database` | the changes of a file and its completed contents; the same for SQLite |
//! | `saver`, `rounds` | the files while the bot runs, and the thread that saves them |
//! | `error`, `limits` | errors; every limit with its reason |

mod choice;
mod database;
mod error;
mod files;
mod limits;
mod local;
mod rounds;
mod saver;
mod source;
mod stored;
mod version;

pub use choice::Choice;
pub use error::Error;
pub use files::StateFiles;
pub use saver::{BotEnd, Saver};
pub use version::adopt;
