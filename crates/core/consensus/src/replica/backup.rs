//! The part of [`Replica`] for backups: the position of this node, and its snapshot, log and history as
//! streams.
//!
//! Everything is read from files in the background, one piece at a time, and only as fast as the client takes
//! it. The state is locked only while its digest is computed, as for a checkpoint. If something is missing
//! here or cannot be read, the client asks another node.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tokio::time::timeout;

use super::Replica;
use crate::limits::{BACKUP_LOG_BYTES, BACKUP_PIECE_BYTES};
use crate::storage::backup_point::BackupPoint;

/// How long a quorum round for the wall-clock time may take.
const ROUND_WAIT: Duration = Duration::from_secs(1);

/// A log entry, as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedEntry {
    pub term: u64,
    pub index: u64,
    pub payload: Bytes,
}

/// The reason why this node cannot give a part of a backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    #[error("{0}: ask another node")]
    Missing(String),
    #[error("this node cannot read its own data: {0}")]
    Unreadable(String),
}

impl From<store::Error> for BackupError {
    fn from(error: store::Error) -> Self {
        match error {
            store::Error::Missing { index } => {
                Self::Missing(format!("log entry {index} was removed from the log of this node"))
            }
            error => Self::Unreadable(error.to_string()),
        }
    }
}

impl Replica {
    /// Returns the last applied position and the leader's wall-clock time in milliseconds since 1970 there.
    /// Without a quorum that time may be too early. `None` before anything is applied, and while the process
    /// stops.
    pub async fn backup_point(&self) -> Option<(BackupPoint, i64)> {
        // A backup must also work without a quorum, so a failed read is no error.
        let reading = timeout(ROUND_WAIT, self.read()).await.ok().and_then(Result::ok);

        let point = self.raft.with_state_machine(|machine| {
            let point = machine.backup_point();
            Box::pin(std::future::ready(point))
        });
        let point = point.await.ok().flatten()?;

        // A read has the offset between log time and the wall clock (`wall_zero`). Log time stands still
        // between two leaders, so that offset is valid only in the term of the read.
        let same_term = reading.filter(|reading| reading.term == point.term);
        let wall_ms =
            same_term.map_or(point.logged_wall_ms, |reading| reading.wall_zero.wall_ms(point.log_time));
        Some((point, wall_ms))
    }

    /// Returns the index of the first entry in the log of this node. If the log is empty, returns the index
    /// that its next entry will get.
    pub fn first_log_index(&self) -> u64 {
        let after_purged = || self.wal.log_state().purged.map_or(0, |purged| purged.index + 1);
        self.wal.first().map_or_else(after_purged, |first| first.index)
    }

    /// Returns term and index of the latest snapshot.
    pub async fn latest_snapshot(&self) -> Result<Option<(u64, u64)>, BackupError> {
        let snapshots = self.snapshots.clone();
        let latest = self.read_file(move || snapshots.latest()).await?;
        Ok(latest.map(|latest| (latest.id.term, latest.id.index)))
    }

    /// Streams the bytes of a snapshot file. It stays readable when a newer one replaces it.
    pub async fn snapshot_bytes(
        &self,
        term: u64,
        index: u64,
    ) -> Result<BoxStream<'static, Result<Bytes, BackupError>>, BackupError> {
        let id = store::LogId { term, index };
        let snapshots = self.snapshots.clone();
        let is_here = self.read_file(move || Ok(snapshots.ids()?.contains(&id))).await?;
        if !is_here {
            return Err(BackupError::Missing(format!("snapshot {id} was replaced by a newer one")));
        }
        let snapshots = self.snapshots.clone();
        let snapshot = self.read_file(move || snapshots.get(id)).await?;

        // The stream carries the offset of its next piece. An empty piece marks the end of the file.
        let replica = self.clone();
        let pieces = stream::try_unfold(0, move |offset| {
            let replica = replica.clone();
            let snapshot = snapshot.clone();
            async move {
                let piece = replica.read_file(move || snapshot.raw(offset, BACKUP_PIECE_BYTES)).await?;
                let next = offset + piece.len() as u64;
                Ok((!piece.is_empty()).then_some((piece, next)))
            }
        });
        Ok(pieces.boxed())
    }

    /// Streams the committed entries `from..=to`, as far as they are applied here, in batches.
    pub fn committed_log(
        &self,
        from: u64,
        to: u64,
    ) -> BoxStream<'static, Result<Vec<ArchivedEntry>, BackupError>> {
        let last_index = to.min(self.shared.applied.borrow().index);

        // The stream carries the index of its next entry.
        let replica = self.clone();
        let batches = stream::try_unfold(from, move |from| {
            let replica = replica.clone();
            async move {
                if from > last_index {
                    return Ok(None);
                }

                let wal = replica.wal.clone();
                let entries =
                    replica.read_file(move || wal.read(from, last_index + 1, BACKUP_LOG_BYTES)).await?;
                let entries: Vec<ArchivedEntry> = entries
                    .into_iter()
                    .map(|store::Entry { id, payload }| ArchivedEntry {
                        term: id.term,
                        index: id.index,
                        payload,
                    })
                    .collect();

                let next = entries.last().map_or(last_index, |last| last.index) + 1;
                Ok(Some((entries, next)))
            }
        });
        batches.boxed()
    }

    /// Streams the sealed history files `from..=to`, each in pieces with the number of the file.
    pub fn history_bytes(&self, from: u64, to: u64) -> BoxStream<'static, Result<(u64, Bytes), BackupError>> {
        let sealed = self.sealed.clone();
        let files = stream::iter(from..=to).flat_map(move |number| {
            let pieces = sealed.clone().pieces(number, 0);
            pieces.map(move |piece| match piece {
                Ok(piece) => Ok((number, piece.bytes)),
                Err(status) => Err(BackupError::Missing(status.message().into())),
            })
        });
        files.boxed()
    }

    /// Returns the ids of the clusters that this one replaced, as far as this node knows.
    pub fn replaced_clusters(&self) -> &[[u8; 16]] {
        &self.shared.replaced
    }

    /// Runs a blocking read outside the thread of Raft.
    async fn read_file<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, store::Error> + Send + 'static,
    ) -> Result<T, BackupError> {
        let read = self.shared.environment.blocking("read backup", read).await;
        Ok(read.unwrap_or(Err(store::Error::Stopped))?)
    }
}
