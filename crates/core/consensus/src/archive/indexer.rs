//! Keeps the index over the history up to date: adds every file that the state names, one after the other.
//!
//! It begins only when the state has caught up with the group. The index loses the files that the state does
//! not have, and it must not lose them because it is ahead of a state that is still being restored. While it
//! works, the orders of the last files that were sealed here are kept in memory. If the index is damaged, it
//! is built again.
//!
//! A file that cannot be read is tried again after 5 s. A query that needs a file which is not indexed yet
//! can fail with [`ArchiveError::Indexing`].
//!
//! The log seals a history file when it is full.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use domain::orders::table::Row;
use store::{History, HistoryIndex, IndexedRecord};
use tokio::time::{sleep, timeout};

use super::{Archive, ArchiveError, Records, file, order_of, orders, terms};
use crate::limits::{ARCHIVE_FILES_AT_HAND_MAX, INDEX_PAUSE};

/// Progress of the index.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The index holds the files from 1 to this one.
    pub(super) indexed: u64,
    /// Changes whenever the index may have been emptied.
    pub(super) generation: u64,
    /// The last files that were sealed here, without a gap.
    in_memory: VecDeque<UnindexedFile>,
    /// Whether the index contradicted the files and must be built again.
    needs_rebuild: bool,
}

#[derive(Debug)]
struct UnindexedFile {
    number: u64,
    records: Records,
}

/// Sources that together hold all orders up to a file.
#[derive(Debug)]
pub(super) struct SearchSources {
    pub(super) generation: u64,
    /// Whether the index holds any file.
    pub(super) is_indexed: bool,
    /// Orders that the index may not have.
    pub(super) in_memory: Vec<Row>,
}

/// Result of adding one file.
enum Step {
    Added,
    /// The file is not here yet or cannot be read, or the disk is full. It is tried again.
    Waiting(store::Error),
    /// The index has refused the file, and must be built again.
    Unfit(store::Error),
}

impl Progress {
    /// Returns the sources that hold all orders of the files up to `sealed`. Fails if a file is neither
    /// indexed nor in memory.
    pub(super) fn sources_up_to(&self, sealed: u64) -> Result<SearchSources, ArchiveError> {
        let unindexed = self.indexed + 1..=sealed;
        let in_memory = self.in_memory.iter().filter(|file| unindexed.contains(&file.number));

        // Each file that the index lacks must be in memory, or the answer would be incomplete.
        let unindexed_count = sealed.saturating_sub(self.indexed);
        if in_memory.clone().count() as u64 != unindexed_count {
            return Err(ArchiveError::Indexing { indexed: self.indexed, sealed });
        }
        Ok(SearchSources {
            generation: self.generation,
            is_indexed: self.indexed > 0,
            in_memory: in_memory.flat_map(|file| orders(&file.records)).collect(),
        })
    }

    /// Returns the records of a sealed file, if they are still in memory.
    pub(super) fn in_memory(&self, number: u64) -> Option<Records> {
        self.in_memory.iter().find(|file| file.number == number).map(|file| file.records.clone())
    }

    /// Keeps the records of a file that was just sealed, until the index has it.
    pub(super) fn seal(&mut self, number: u64, records: Records) {
        // An installed snapshot can skip files. The files before such a gap complete no answer.
        if self.in_memory.back().is_some_and(|last| last.number + 1 != number) {
            self.in_memory.clear();
        }

        // After a restart, the log seals files again that the index has already.
        if number > self.indexed {
            self.in_memory.push_back(UnindexedFile { number, records });
        }
        if self.in_memory.len() > ARCHIVE_FILES_AT_HAND_MAX {
            self.in_memory.pop_front();
        }
    }

    fn indexed_to(&mut self, number: u64) {
        self.indexed = number;
        self.in_memory.retain(|file| file.number > number);
    }

    /// Resets the progress. Queries that are running or come later no longer rely on what the index held.
    fn reset(&mut self) {
        self.indexed = 0;
        self.generation += 1;
        self.needs_rebuild = false;
    }
}

impl Archive {
    /// Starts a new check for files to index. Must be called when a file has arrived.
    pub(crate) fn look_again(&self) {
        self.wake_indexer.notify_one();
    }

    /// Returns how many files, from the first on, are indexed.
    pub fn indexed(&self) -> u64 {
        self.progress.lock().indexed
    }

    /// Marks the index as damaged, so that it is built again.
    pub(super) fn request_rebuild(&self, generation: u64, error: &store::Error) {
        let mut progress = self.progress.lock();

        // After a reset, the error is about an index that is already being replaced.
        if progress.generation == generation {
            tracing::warn!(%error, "rebuilding the history index");
            progress.reset();
            progress.needs_rebuild = true;
            self.wake_indexer.notify_one();
        }
    }

    /// Keeps the index up to date, once the state has `caught_up`. Runs for the life of the process.
    pub(crate) async fn keep_indexed(self: Arc<Self>, caught_up: impl Future<Output = ()>) {
        let Some(index) = self.index.clone() else { return };
        caught_up.await;

        // Only the first pass keeps what the index holds. Every later one follows an error or damage.
        let mut keep_contents = true;
        loop {
            match self.prepare_index(&index, keep_contents).await {
                Ok(()) => self.add_files(&index).await,
                Err(error) => {
                    tracing::error!(%error, "cannot use the history index; retrying later");
                    sleep(INDEX_PAUSE).await;
                }
            }
            keep_contents = false;
        }
    }

    /// Checks the index, or empties it, and continues after the files that it holds.
    async fn prepare_index(
        &self,
        index: &Arc<dyn HistoryIndex>,
        keep_contents: bool,
    ) -> Result<(), store::Error> {
        // The check can remove files from the index, so queries must not rely on it until that has ended.
        self.progress.lock().reset();

        let latest: Vec<_> = self.shared.state.read().history().sealed().iter().map(file).collect();
        let index = index.clone();
        let prepare = move || {
            if !keep_contents {
                index.rebuild()?;
            }
            index.verify_after_start(&latest)
        };

        // The work has no result only if the process is stopping, and then no more queries come.
        let indexed = self.shared.environment.blocking("begin index", prepare).await.unwrap_or(Ok(0))?;

        let files = self.shared.state.read().history().sealed_count().saturating_sub(indexed);
        if files > 0 {
            tracing::info!(files, "adding files to the history index");
        }
        self.advance(indexed);
        Ok(())
    }

    /// Adds one file after the other until the index turns out to be damaged.
    async fn add_files(self: &Arc<Self>, index: &Arc<dyn HistoryIndex>) {
        loop {
            let (indexed, needs_rebuild) = {
                let progress = self.progress.lock();
                (progress.indexed, progress.needs_rebuild)
            };
            if needs_rebuild {
                return;
            }

            let unindexed = self.shared.state.read().history().sealed_count().saturating_sub(indexed);
            self.shared.metrics.history_files_unindexed.set(unindexed);
            if unindexed == 0 {
                self.wake_indexer.notified().await;
                continue;
            }

            let number = indexed + 1;
            match self.add_file(index, number).await {
                Step::Added => {}
                Step::Waiting(error) => {
                    tracing::debug!(number, %error, "a history file cannot be indexed yet");
                    self.report_damage(&error);
                    // The arrival of a file ends the pause early.
                    let _ = timeout(INDEX_PAUSE, self.wake_indexer.notified()).await;
                }
                Step::Unfit(error) => {
                    tracing::warn!(number, %error, "rebuilding the history index");
                    return;
                }
            }
        }
    }

    /// Records that the index holds the files up to `indexed`, unless a query has found it damaged in the
    /// meantime.
    fn advance(&self, indexed: u64) {
        let mut progress = self.progress.lock();
        if !progress.needs_rebuild {
            progress.indexed_to(indexed);
        }
    }

    /// Adds a file to the index, and records that progress.
    async fn add_file(self: &Arc<Self>, index: &Arc<dyn HistoryIndex>, number: u64) -> Step {
        let index = index.clone();
        let archive = self.clone();
        let add = move || {
            archive.write_sealed()?;
            let file = archive.describe_file(number)?;
            let encoded = archive.files.read(&file)?;

            // Decoding is most of the work, and a file that was sealed here needs none.
            let in_memory = archive.progress.lock().in_memory(number);
            let rows: Vec<Option<Row>> = match &in_memory {
                Some(records) => records.iter().map(order_of).collect(),
                None => terms::orders(number, &encoded)?,
            };

            match index.add(&file, &indexed_records(number, &encoded, &rows)) {
                Ok(()) => {
                    // `in_memory` outlives this call, so the records are freed on this thread, and not under
                    // the lock that apply needs.
                    archive.advance(number);
                    Ok(Step::Added)
                }
                // A rebuild would need even more space.
                Err(error @ store::Error::NoSpace { .. }) => Err(error),
                Err(error) => Ok(Step::Unfit(error)),
            }
        };

        // Every other failure is no fault of the index, so the file is tried again.
        let added = self.shared.environment.blocking("index history", add).await;
        added.unwrap_or(Err(store::Error::Stopped)).unwrap_or_else(Step::Waiting)
    }
}

/// Returns the search terms and the place of each order in a file. `rows` has the order of each record, or
/// `None` for an audit record, which is not indexed.
fn indexed_records(number: u64, records: &[Bytes], rows: &[Option<Row>]) -> Vec<IndexedRecord> {
    let mut indexed = Vec::new();
    for (place, order) in History::places(number, records).zip(rows) {
        if let Some(order) = order {
            indexed.push(IndexedRecord { indexed: terms::describe(order), place });
        }
    }
    indexed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(progress: &Progress) -> Vec<u64> {
        progress.in_memory.iter().map(|file| file.number).collect()
    }

    #[test]
    fn unindexed_files_must_be_in_memory() {
        let mut progress = Progress::default();
        assert!(progress.sources_up_to(0).is_ok());
        assert_eq!(progress.sources_up_to(1).unwrap_err(), ArchiveError::Indexing { indexed: 0, sealed: 1 });

        for number in 1..=3 {
            progress.seal(number, Records::default());
        }
        assert!(progress.sources_up_to(3).is_ok() && progress.sources_up_to(1).is_ok());
        assert!(progress.sources_up_to(4).is_err());

        progress.indexed_to(2);
        assert_eq!(numbers(&progress), [3]);
        assert!(progress.sources_up_to(3).is_ok() && progress.sources_up_to(1).is_ok());

        // After a restart the log seals files again that have long been written.
        progress.seal(4, Records::default());
        progress.indexed_to(9);
        progress.seal(5, Records::default());
        assert_eq!(numbers(&progress), [] as [u64; 0]);

        // A snapshot skipped files after the last one that was sealed here.
        progress.seal(10, Records::default());
        progress.seal(20, Records::default());
        assert_eq!(numbers(&progress), [20]);
        assert!(progress.sources_up_to(20).is_err());
    }

    #[test]
    fn files_in_memory_are_limited() {
        let mut progress = Progress::default();
        let most = ARCHIVE_FILES_AT_HAND_MAX as u64;
        (1..=most).for_each(|number| progress.seal(number, Records::default()));
        assert!(progress.sources_up_to(most).is_ok());
        progress.seal(most + 1, Records::default());
        assert!(progress.sources_up_to(most + 1).is_err());
        progress.indexed_to(1);
        assert!(progress.sources_up_to(most + 1).is_ok());
    }

    #[test]
    fn emptied_index_changes_the_generation() {
        let mut progress = Progress::default();
        progress.indexed_to(7);
        let before = progress.sources_up_to(7).unwrap().generation;
        progress.reset();
        assert!(progress.sources_up_to(7).is_err());
        progress.indexed_to(7);
        assert_ne!(progress.sources_up_to(7).unwrap().generation, before);
    }
}
