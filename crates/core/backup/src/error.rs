//! The error type of this crate. A variant tells the operator what to do next.
//!
//! `command/backup` in `tenure` prints it, with the exit code and the next command.

use crate::limits::FORMAT;
use crate::point::{ClusterId, Timestamp};

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The content of a file is wrong. Restore from another point, or from a copy of the repository.
    #[error("{file} is damaged: {why}")]
    Damaged { file: String, why: String },
    /// A later version has written the file. It must not be skipped like a damaged one.
    #[error("{file} has format {format}, and this version reads {FORMAT}: use a newer version")]
    NewerFormat { file: String, format: u32 },
    /// The last restore point cannot be restored. An earlier one loses more, so the operator must choose it.
    #[error("the last backup cannot be restored: {cause}; an earlier one has serial {serial}")]
    LastDamaged { cause: Box<Error>, serial: u64 },
    /// A file that a restore point needs does not exist.
    #[error("{file} is missing")]
    Missing { file: String },
    /// The repository has no restore point.
    #[error("{directory} holds no backup")]
    Empty { directory: String },
    /// The repository belongs to another cluster.
    #[error(
        "{directory} holds backups of cluster {held}, and this is cluster {found}: use a directory for each cluster"
    )]
    OtherCluster { directory: String, held: ClusterId, found: ClusterId },
    #[error("no backup holds {target}: {ranges}")]
    OutOfRange { target: String, ranges: String },
    /// The log was purged before it was archived.
    #[error(
        "{target} lies in a gap: log entries {first} to {last} were never archived. The nearest restore points are serial {before} ({before_time}) and serial {after} ({after_time})"
    )]
    InGap {
        target: String,
        first: u64,
        last: u64,
        before: u64,
        before_time: Timestamp,
        after: u64,
        after_time: Timestamp,
    },
    /// The archive must have every entry. The caller starts the run again.
    #[error("the node sent log entry {found} instead of {expected}")]
    NotContiguous { expected: u64, found: u64 },
    /// The replayed state differs from that of the cluster.
    #[error("the state at serial {serial} has digest {computed:032x}, but {file} records {recorded:032x}")]
    OtherDigest { file: String, serial: u64, recorded: u128, computed: u128 },
    #[error("the last token epoch or too many order ids are used: no greater fencing token can be granted")]
    NoEpochLeft,
    #[error("no space left on the device for {what}")]
    NoSpace { what: String },
    /// The operating system reported an error.
    #[error("{0}")]
    Io(String),
}

impl From<store::Error> for Error {
    fn from(error: store::Error) -> Self {
        match error {
            store::Error::Corrupt { file, offset, why, .. } => {
                Self::Damaged { file, why: format!("{why} (at byte {offset})") }
            }
            store::Error::Foreign { file, why } => Self::Damaged { file, why },
            store::Error::NoSpace { what } => Self::NoSpace { what },
            store::Error::NoSuchFile { file } => Self::Missing { file },
            store::Error::Io { what, source } => Self::Io(format!("{what} failed: {source}")),
            error => Self::Io(error.to_string()),
        }
    }
}
