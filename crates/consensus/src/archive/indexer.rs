//! Keeps the index over the history up to date: adds every file that the state names, one after the other.
//!
//! It begins only when the state has caught up with the group. The index loses the files that the state does not
//! have, and it must not lose them because it is ahead of a state that is still being restored. While it works,
//! the orders of the last files that were sealed here are kept in memory. If the index is damaged, it is built again.
//!
//! A file that cannot be read is tried again after 5 s. A query that needs a file which is not indexed yet can fail with
//! [`ArchiveError::Indexing`].

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use domain::orders::table::Row;
use domain::{HistoryRecord, SealedHistory};
use store::{History, HistoryIndex, IndexedRecord};
use tokio::time::{sleep, timeout};

use super::{Archive, ArchiveError, file, orders, terms};
use crate::limits::{ARCHIVE_FILES_AT_HAND_MAX, INDEX_PAUSE};

/// Progress of the index.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The index holds the files from 1 to this one.
    pub(super) indexed: u64,
    /// Changes whenever the index may have been emptied.
    pub(super) generation: u64,
    /// The last files that were sealed here, without a gap.
    at_hand: VecDeque<UnindexedFile>,
    /// Whether the index contradicted the files and must be built again.
    is_doubted: bool,
}

#[derive(Debug)]
struct UnindexedFile {
    number: u64,
    orders: Vec<Row>,
}

/// Sources that together hold all orders up to a file.
#[derive(Debug)]
pub(super) struct SearchSources {
    pub(super) generation: u64,
    /// Whether the index holds any file.
    pub(super) is_indexed: bool,
    /// Orders that the index may not have.
    pub(super) at_hand: Vec<Row>,
}

/// Result of adding one file.
enum Step {
    Added,
    /// The file is not here yet or cannot be read, or the disk is full.
    Waiting(store::Error),
    Unfit(store::Error),
}

impl Progress {
    /// Returns the sources that hold all orders of the files up to `sealed`.
    pub(super) fn reaching(&self, sealed: u64) -> Result<SearchSources, ArchiveError> {
        let wanted = self.indexed + 1..=sealed;
        let at_hand = self.at_hand.iter().filter(|file| wanted.contains(&file.number));
        if at_hand.clone().count() as u64 != sealed.saturating_sub(self.indexed) {
            return Err(ArchiveError::Indexing { indexed: self.indexed, sealed });
        }
        Ok(SearchSources {
            generation: self.generation,
            is_indexed: self.indexed > 0,
            at_hand: at_hand.flat_map(|file| file.orders.iter().cloned()).collect(),
        })
    }

    pub(super) fn at_hand(&self, number: u64) -> Option<&[Row]> {
        self.at_hand.iter().find(|file| file.number == number).map(|file| &*file.orders)
    }

    fn seal(&mut self, number: u64, orders: Vec<Row>) {
        if self.at_hand.back().is_some_and(|last| last.number + 1 != number) {
            self.at_hand.clear();
        }
        if number > self.indexed {
            self.at_hand.push_back(UnindexedFile { number, orders });
        }
        if self.at_hand.len() > ARCHIVE_FILES_AT_HAND_MAX {
            self.at_hand.pop_front();
        }
    }

    fn indexed_to(&mut self, number: u64) {
        self.indexed = number;
        self.at_hand.retain(|file| file.number > number);
    }

    /// Resets the progress. Queries that are running or come later no longer rely on what the index held.
    fn begin_anew(&mut self) {
        self.indexed = 0;
        self.generation += 1;
        self.is_doubted = false;
    }
}

impl Archive {
    /// Keeps the orders of files that were just sealed. Must be called under the same lock of the state that sealed
    /// them: from then on they are history that must be found.
    pub(crate) fn note(&self, sealed: &[(SealedHistory, Vec<HistoryRecord>)]) {
        if sealed.is_empty() || self.index.is_none() {
            return;
        }
        let mut progress = self.progress.lock();
        for (sealed, records) in sealed {
            progress.seal(sealed.number, orders(records).collect());
        }
    }

    /// Starts a new check for files to index. Must be called when a file has arrived.
    pub(crate) fn look_again(&self) {
        self.look.notify_one();
    }

    /// Returns how many files, from the first on, are indexed.
    pub fn indexed(&self) -> u64 {
        self.progress.lock().indexed
    }

    /// Marks the index as damaged, so that it is built again.
    pub(super) fn doubt(&self, generation: u64, error: &store::Error) {
        let mut progress = self.progress.lock();
        if progress.generation == generation {
            tracing::warn!(%error, "rebuilding the history index");
            progress.begin_anew();
            progress.is_doubted = true;
            self.look.notify_one();
        }
    }

    /// Keeps the index up to date, once the state has `caught_up`. Runs for the life of the process.
    pub(crate) async fn keep_indexed(self: Arc<Self>, caught_up: impl Future<Output = ()>) {
        let Some(index) = self.index.clone() else { return };
        caught_up.await;
        let mut is_sound = true;
        loop {
            match self.begin(&index, is_sound).await {
                Ok(()) => self.follow(&index).await,
                Err(error) => {
                    tracing::error!(%error, "cannot use the history index; retrying later");
                    sleep(INDEX_PAUSE).await;
                }
            }
            is_sound = false;
        }
    }

    /// Checks the index, or empties it, and continues after the files that it holds.
    async fn begin(&self, index: &Arc<dyn HistoryIndex>, is_sound: bool) -> Result<(), store::Error> {
        self.progress.lock().begin_anew();
        let latest: Vec<_> = self.shared.state.read().sealed_history().iter().map(file).collect();
        let index = index.clone();
        let begin = move || {
            if !is_sound {
                index.rebuild()?;
            }
            index.verify_after_start(&latest)
        };
        // In a process that ends, no queries come any more.
        let held = self.shared.environment.blocking("begin index", begin).await.unwrap_or(Ok(0))?;
        let files = self.shared.state.read().sealed_count().saturating_sub(held);
        if files > 0 {
            tracing::info!(files, "adding files to the history index");
        }
        self.advance(held);
        Ok(())
    }

    /// Adds one file after the other until the index turns out to be damaged.
    async fn follow(self: &Arc<Self>, index: &Arc<dyn HistoryIndex>) {
        loop {
            let (indexed, is_doubted) = {
                let progress = self.progress.lock();
                (progress.indexed, progress.is_doubted)
            };
            if is_doubted {
                return;
            }
            let unindexed = self.shared.state.read().sealed_count().saturating_sub(indexed);
            self.shared.metrics.history_files_unindexed.set(unindexed);
            if unindexed == 0 {
                self.look.notified().await;
                continue;
            }
            let number = indexed + 1;
            match self.add(index, number).await {
                Step::Added => self.advance(number),
                Step::Waiting(error) => {
                    tracing::debug!(number, %error, "a history file cannot be indexed yet");
                    self.report_damage(&error);
                    let _ = timeout(INDEX_PAUSE, self.look.notified()).await;
                }
                Step::Unfit(error) => {
                    tracing::warn!(number, %error, "rebuilding the history index");
                    return;
                }
            }
        }
    }

    fn advance(&self, indexed: u64) {
        let mut progress = self.progress.lock();
        if !progress.is_doubted {
            progress.indexed_to(indexed);
        }
    }

    async fn add(self: &Arc<Self>, index: &Arc<dyn HistoryIndex>, number: u64) -> Step {
        let (index, archive) = (index.clone(), self.clone());
        let add = move || {
            let next = archive.sealed(number)?;
            let placed = placed(number, &archive.files.read(&next)?)?;
            match index.add(&next, &placed) {
                // A rebuild would need even more space.
                Err(error @ store::Error::NoSpace { .. }) => Err(error),
                added => Ok(added.map_or_else(Step::Unfit, |()| Step::Added)),
            }
        };
        let added = self.shared.environment.blocking("index history", add).await;
        added.unwrap_or(Err(store::Error::Stopped)).unwrap_or_else(Step::Waiting)
    }
}

/// Returns the orders in a file with their places.
fn placed(number: u64, records: &[Bytes]) -> Result<Vec<IndexedRecord>, store::Error> {
    let orders = terms::orders(number, records)?;
    let placed = History::places(number, records).zip(&orders);
    Ok(placed
        .filter_map(|(place, order)| Some(IndexedRecord { indexed: terms::describe(order.as_ref()?), place }))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(progress: &Progress) -> Vec<u64> {
        progress.at_hand.iter().map(|file| file.number).collect()
    }

    #[test]
    fn unindexed_files_must_be_in_memory() {
        let mut progress = Progress::default();
        assert!(progress.reaching(0).is_ok());
        assert_eq!(progress.reaching(1).unwrap_err(), ArchiveError::Indexing { indexed: 0, sealed: 1 });
        for number in 1..=3 {
            progress.seal(number, Vec::new());
        }
        assert!(progress.reaching(3).is_ok() && progress.reaching(1).is_ok());
        assert!(progress.reaching(4).is_err());
        progress.indexed_to(2);
        assert_eq!(numbers(&progress), [3]);
        assert!(progress.reaching(3).is_ok() && progress.reaching(1).is_ok());
        // After a restart the log seals files again that have long been written.
        progress.seal(4, Vec::new());
        progress.indexed_to(9);
        progress.seal(5, Vec::new());
        assert_eq!(numbers(&progress), [] as [u64; 0]);
        // A snapshot skipped files after the last one that was sealed here.
        progress.seal(10, Vec::new());
        progress.seal(20, Vec::new());
        assert_eq!(numbers(&progress), [20]);
        assert!(progress.reaching(20).is_err());
    }

    #[test]
    fn files_in_memory_are_limited() {
        let mut progress = Progress::default();
        let most = ARCHIVE_FILES_AT_HAND_MAX as u64;
        (1..=most).for_each(|number| progress.seal(number, Vec::new()));
        assert!(progress.reaching(most).is_ok());
        progress.seal(most + 1, Vec::new());
        assert!(progress.reaching(most + 1).is_err());
        progress.indexed_to(1);
        assert!(progress.reaching(most + 1).is_ok());
    }

    #[test]
    fn emptied_index_changes_the_generation() {
        let mut progress = Progress::default();
        progress.indexed_to(7);
        let before = progress.reaching(7).unwrap().generation;
        progress.begin_anew();
        assert!(progress.reaching(7).is_err());
        progress.indexed_to(7);
        assert_ne!(progress.reaching(7).unwrap().generation, before);
    }
}
