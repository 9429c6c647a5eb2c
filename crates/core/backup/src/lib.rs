//! Repositories of backups: one directory with the restore points, snapshots, archived log and history files
//! of a cluster and of its successors.
//!
//! `command/backup` in `tenure` asks a node for the data and writes it here, and restores a state from here.
//! This crate does no network and reads no clock: the time and a random number come in as arguments. It never
//! changes a sound file that has its final name, so any number of processes and machines can use one
//! repository at a time. A damaged or missing file costs only the restore points that need it, and the error
//! names it.
//!
//! ```text
//! clusters/<epoch>-<cluster id>.json       one for each cluster, with the token epoch that its restore began; 000 for none
//! <cluster id>/point-<index>-<time>.json   a restore point; it lists the snapshot and the log files that lead to it
//! <cluster id>/snap-<term>-<index>.snap    a snapshot, as the node wrote it                        (store/src/block_file.rs)
//! <cluster id>/log-<first>-<last>.log      archived log entries, without a gap                     (log_file.rs)
//! <cluster id>/history-<number>.hist       closed orders and audit records, as the node wrote them (store/src/history.rs)
//! <cluster id>/latest.json                 the name of the last restore point, so that a missing one is noticed
//! disk/free.json                           samples of the disk's free space; no restore needs them
//! disk/earlier-backup.json                 the mark that the directory was empty although the cluster had a backup
//! ```
//!
//! Every file has checksums over all of its bytes, and every JSON file a `format`. Later builds read format 1
//! for ever: new fields have a default, and what an older build must not ignore gets the next number.
//!
//! In reading order: `repository` (directory, clusters), `point` (restore points), `log_file`, `archive`
//! (adds a restore point), `target` and `replay` (the state at any position), `beginning` (tokens and order
//! ids after a restore), `logins` (revocations), `history`, `damage`, `verify`, `prune`, `space`, `earlier`;
//! `document` (JSON with a checksum), `error`, [`limits`].

mod archive;
mod beginning;
mod damage;
mod document;
mod earlier;
mod error;
mod history;
pub mod limits;
mod log_file;
mod logins;
mod point;
mod prune;
mod replay;
mod repository;
mod space;
mod target;
mod verify;

pub use archive::{Archive, Offer, Position};
pub use beginning::Beginning;
pub use error::Error;
pub use history::HistoryFile;
pub use log_file::LogWriter;
pub use logins::KeptOut;
pub use point::{ClusterId, Gap, LogFile, Point, SnapshotFile, Timestamp};
pub use prune::{Keep, Pruned};
pub use replay::Replayed;
pub use repository::{Cluster, Repository};
pub use target::Target;
pub use verify::Verified;
