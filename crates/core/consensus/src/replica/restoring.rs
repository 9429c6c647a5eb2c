//! The part of [`Replica`] for restoring a backup. The history files come first, then the state. The operator
//! gets an [`AdminError`], and can repeat the command.

use bytes::Bytes;
use domain::{Digest, Image};

use super::Replica;
use crate::admin::restoring::{Restoration, Restored};
use crate::{AdminError, Member};

impl Replica {
    /// Stores a sealed history file from a backup, before the state that names it. Call
    /// [`Replica::check_restorable`] first. `previous` is the hash chain of the file before it.
    pub async fn import_history(&self, previous: u128, bytes: Bytes) -> Result<(), AdminError> {
        let imported = self.sealed.import(previous, bytes).await;
        imported.map_err(|error| AdminError::Refused(error.to_string()))
    }

    /// Refuses to restore a backup through this node if it has data, or if the list of initial members is
    /// invalid.
    pub fn check_restorable(&self, founders: &[Member]) -> Result<(), AdminError> {
        self.admin.check_restorable(founders)
    }

    /// Initialises a cluster with the state of a backup, through this node. `digest` is that of the image.
    pub async fn restore(
        &self,
        restoration: Restoration,
        image: Image,
        digest: Digest,
    ) -> Result<Restored, AdminError> {
        self.admin.restore(&self.sealed, restoration, image, digest).await
    }
}
