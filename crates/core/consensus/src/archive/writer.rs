//! Writes the history files that the log seals, in the background.
//!
//! All nodes seal a file at the same entry, and to encode and sync it takes far longer than a commit. So
//! apply only queues the file, and each node writes it in its turn, within a second. After a crash the node
//! applies the entry again, which seals the file again.
//!
//! Invariant: code that needs the files of a state on disk calls [`Archive::write_sealed`] first, after it
//! has looked at the state. So no snapshot and no state store is ahead of the files, and no reader takes a
//! queued file for a missing one.
//!
//! A file that cannot be written stays queued. If it fails in the node's turn, the process ends.

use std::collections::VecDeque;
use std::sync::Arc;

use domain::{HistoryRecord, SealedHistory};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::{Archive, Records};
use crate::limits::{HISTORY_FILES_UNWRITTEN_MAX, HISTORY_TURN_LEAD};
use crate::turn::until_turn;

/// The files that were sealed here and are not durable yet.
#[derive(Default)]
pub(super) struct Unwritten {
    /// The oldest first. Apply takes this lock, so it must not be held during a write.
    queue: Mutex<VecDeque<(SealedHistory, Records)>>,
    /// Held during a whole write, so that a second caller waits until the files are durable.
    writing: Mutex<()>,
    wake_writer: Notify,
}

impl Archive {
    /// Takes over the files that an entry has sealed. Must be called under the same lock of the state that
    /// sealed them: from then on they are history that must be found.
    pub(crate) fn note(&self, sealed: Vec<(SealedHistory, Vec<HistoryRecord>)>) {
        for (file, records) in sealed {
            let records = Arc::new(records);
            if self.index.is_some() {
                self.progress.lock().seal(file.number, records.clone());
            }

            self.unwritten.queue.lock().push_back((file, records));
            self.unwritten.wake_writer.notify_one();
        }
    }

    /// Returns whether more than [`HISTORY_FILES_UNWRITTEN_MAX`] files are queued.
    pub(crate) fn has_too_many_unwritten(&self) -> bool {
        self.unwritten.queue.lock().len() > HISTORY_FILES_UNWRITTEN_MAX
    }

    /// Writes the queued files in this node's turn. Runs for the life of the process.
    pub(crate) async fn keep_written(self: Arc<Self>) {
        loop {
            self.unwritten.wake_writer.notified().await;

            let wall_ms = self.shared.environment.clock.wall_ms();
            sleep(until_turn(self.shared.node, wall_ms + HISTORY_TURN_LEAD.as_millis() as i64)).await;

            match self.write_in_background().await {
                Ok(()) => {}
                // The process is ending.
                Err(store::Error::Stopped) => return,
                Err(error) => return self.shared.crash(&format!("cannot write a history file: {error}")),
            }
        }
    }

    /// Runs [`Archive::write_sealed`] outside the thread of Raft.
    pub(crate) async fn write_in_background(self: &Arc<Self>) -> Result<(), store::Error> {
        let archive = self.clone();
        let written = self.shared.environment.blocking("write history", move || archive.write_sealed()).await;
        written.unwrap_or(Err(store::Error::Stopped))
    }

    /// Makes all files durable that were sealed here before this call. Blocks its thread.
    pub(crate) fn write_sealed(&self) -> Result<(), store::Error> {
        let _writing = self.unwritten.writing.lock();

        let queued = self.unwritten.queue.lock().clone();
        for (file, records) in queued {
            self.write_file(&file, &records)?;
            self.unwritten.queue.lock().pop_front();
        }
        Ok(())
    }

    /// Makes one file durable, and wakes the indexer. A file that exists already, as after a restart, stays.
    pub(crate) fn write_file(
        &self,
        file: &SealedHistory,
        records: &[HistoryRecord],
    ) -> Result<(), store::Error> {
        self.files.seal(file.number, file.chain, &wire::encode_history_file(records))?;

        self.shared.metrics.history_files_written.add(1);
        self.look_again();
        Ok(())
    }
}
