//! The mark of a directory that was empty although its cluster had a backup.
//!
//! Such a directory is new, or it is the mount point of a disk that is not mounted, and only an operator
//! knows which. After one run the cluster's record is of this directory, so the mark must keep the doubt.
//! Mounting the disk hides it, and an operator removes it from a new directory. No restore needs it.

use serde::{Deserialize, Serialize};

use crate::point::Timestamp;
use crate::repository::Repository;
use crate::space::DIRECTORY;
use crate::{Error, document};

const FILE: &str = "earlier-backup.json";

#[derive(Serialize, Deserialize)]
struct Mark {
    time: Timestamp,
}

impl Repository {
    /// Marks the directory if it is empty. `time` is that of the last backup that the cluster has recorded.
    pub fn mark_if_empty(&self, time: Timestamp) -> Result<(), Error> {
        if !matches!(self.last_readable_point(), Err(Error::Empty { .. })) {
            return Ok(());
        }

        self.disk.open_dir(DIRECTORY).map_err(|error| self.io(DIRECTORY, error))?;
        self.write(DIRECTORY, FILE, document::encode(&Mark { time }).as_bytes())
    }

    /// Returns a sentence for the operator while the directory has the mark.
    pub fn earlier_backup_warning(&self) -> Option<String> {
        let Mark { time } = self.document(DIRECTORY, FILE).ok()?;
        Some(format!(
            "{} held no backup, although one was made at {time}: mount its disk, or if it is a new \
             directory, remove {}",
            self.directory(),
            self.disk.locate(&format!("{DIRECTORY}/{FILE}"))
        ))
    }
}
