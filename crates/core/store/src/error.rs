//! The error type of this crate. Each variant tells the caller what to do next; the underlying error is its
//! source.
//!
//! Every file of this crate returns it, mostly to `consensus`. An error at a start ends `tenure node` with
//! its message. After an error of the log, the running process ends; errors of the caches on sled only cost a
//! rebuild.

use std::io;

/// Error of the storage layer, by what the caller does next.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file is damaged. It is never repaired here: stop the node, and follow `remedy`.
    #[error("{file} is damaged at byte {offset}: {why}; {remedy}")]
    Corrupt { file: String, offset: u64, why: String, remedy: &'static str },
    /// The file belongs to another node or cluster, or has a newer format. Stop, and use the right directory
    /// or binary.
    #[error("{file} cannot be used: {why}")]
    Foreign { file: String, why: String },
    /// Another process owns the directory. Stop; there is nothing to repair.
    #[error("{directory} is in use by another process, which holds its lock")]
    Locked { directory: String },
    /// The value exceeds a limit. Nothing was written.
    #[error("{what} has {bytes} bytes, at most {bytes_max} are allowed")]
    TooLarge { what: &'static str, bytes: u64, bytes_max: u64 },
    /// The disk is full. Free some space, or enlarge it.
    #[error("no space left on the device for {what}")]
    NoSpace { what: String },
    /// The log has no entry at this index: it was purged, truncated or never appended.
    #[error("the log holds no entry at index {index}")]
    Missing { index: u64 },
    /// The call contradicts the log: a gap, an overlap, or a term or vote that goes back. A bug in the
    /// caller.
    #[error("out of order: {why}")]
    OutOfOrder { why: String },
    /// The writer was closed or has failed before. Nothing was queued.
    #[error("the write-ahead log has stopped")]
    Stopped,
    /// The index over the history does not match the files, and the files are sound. Rebuild the index.
    #[error("the index over history does not fit the files: {why}")]
    Unfit { why: String },
    /// A file that the caller has named does not exist.
    #[error("{file} does not exist")]
    NoSuchFile { file: String },
    /// The operating system reported an error. It is not known whether a write took effect.
    #[error("{what} failed")]
    Io { what: String, source: io::Error },
    /// sled reported an error. The marker of its cache stays set, so the next start moves the cache aside and
    /// begins with an empty one.
    #[error("a cache on sled: {what} failed")]
    Sled { what: &'static str, source: sled::Error },
}

/// Remedy for a damaged log. Every refusal of one gives the same instructions.
pub(crate) const REMEDY_REJOIN: &str = "do not delete or edit it: remove this node from the cluster, \
     move its data directory away, and join again as a new member under a new node id";

/// Remedy for a damaged file that the other nodes have as well.
pub(crate) const REMEDY_REFETCH: &str =
    "the other nodes hold the same data: move the file away and fetch it again, or rejoin as a new member";

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        let kind = match &error {
            Error::Corrupt { .. } | Error::Foreign { .. } => io::ErrorKind::InvalidData,
            Error::Locked { .. } => io::ErrorKind::WouldBlock,
            Error::TooLarge { .. } | Error::OutOfOrder { .. } => io::ErrorKind::InvalidInput,
            Error::NoSpace { .. } => io::ErrorKind::StorageFull,
            Error::Missing { .. } | Error::NoSuchFile { .. } => io::ErrorKind::NotFound,
            Error::Stopped => io::ErrorKind::BrokenPipe,
            Error::Io { source, .. } => source.kind(),
            Error::Unfit { .. } | Error::Sled { .. } => io::ErrorKind::Other,
        };
        io::Error::new(kind, error)
    }
}

/// Adds the operation that failed to an I/O error.
pub(crate) trait IoErrorContext<T> {
    fn context(self, what: impl FnOnce() -> String) -> Result<T, Error>;

    /// Does so for the opening of a file that must exist.
    fn opening(self, file: &str) -> Result<T, Error>;
}

impl<T> IoErrorContext<T> for io::Result<T> {
    fn context(self, what: impl FnOnce() -> String) -> Result<T, Error> {
        self.map_err(|source| match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::NoSpace { what: what() },
            _ => Error::Io { what: what(), source },
        })
    }

    fn opening(self, file: &str) -> Result<T, Error> {
        match self {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(Error::NoSuchFile { file: file.into() })
            }
            opened => opened.context(|| format!("opening {file}")),
        }
    }
}

/// Returns [`Error::TooLarge`] if `bytes` exceeds `bytes_max`.
pub(crate) fn check_size(what: &'static str, bytes: u64, bytes_max: u64) -> Result<(), Error> {
    if bytes > bytes_max { Err(Error::TooLarge { what, bytes, bytes_max }) } else { Ok(()) }
}
