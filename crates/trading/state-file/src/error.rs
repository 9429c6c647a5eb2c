//! Errors of state files. Each message names the file, and says what the operator can do.

use std::io;
use std::path::{Path, PathBuf};

use crate::limits::FILES_BYTES_MAX;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The paths cannot be state files.
    #[error("{0}")]
    Usage(String),
    /// Only an operator can decide with which file the bot starts.
    #[error("{0}")]
    Undecided(String),
    #[error(
        "{}: the state files have {bytes} bytes, and exceed the limit of {} MiB; keep a larger database in PostgreSQL",
        path.display(),
        FILES_BYTES_MAX >> 20
    )]
    TooLarge { path: PathBuf, bytes: usize },
    #[error("{} was deleted or moved; restart the bot, which then gets the cluster's version", path.display())]
    Gone { path: PathBuf },
    #[error("{}: the bot keeps writing it; it must commit, close the file, or rename one into place", path.display())]
    Busy { path: PathBuf },
    #[error("{} is damaged: {why}", path.display())]
    Damaged { path: PathBuf, why: String },
    #[error(
        "the cluster's version of {name} is damaged: {why}; import the state again, or choose a local file"
    )]
    DamagedVersion { name: String, why: String },
    #[error("{}: {cause}", path.display())]
    Io { path: PathBuf, cause: io::Error },
    #[error(transparent)]
    Cluster(#[from] tenure_client::Error),
}

impl Error {
    /// Returns a function that names the file of an I/O error.
    pub(crate) fn at<E: Into<io::Error>>(path: &Path) -> impl Fn(E) -> Self {
        move |cause| Self::Io { path: path.to_owned(), cause: cause.into() }
    }
}
