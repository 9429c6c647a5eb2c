//! The thread that saves state files. Each *round* reads the changed files, uploads them, and claims the
//! orders that they follow.
//!
//! An order that stays unclaimed blocks the entries in its symbol, because the next bot may not know of it. A
//! file is *dirty* if it may have a change that no round has read.

use std::sync::Arc;

use tenure_client::v1;
use tokio::time::{sleep, timeout};

use crate::Error;
use crate::limits::{CLOSE_WAIT, FILES_BYTES_MAX, ORDER_POLL_INTERVAL, POLL_INTERVAL, RETRY_PAUSE};
use crate::saver::{BotEnd, RoundResult, Shared, Watched};
use crate::stored::{Grant, Stored};
use crate::version::Contents;

/// The state of the saving thread.
pub(crate) struct Rounds {
    pub(crate) grant: Grant,
    pub(crate) shared: Arc<Shared>,
    /// In the order of the watched files.
    pub(crate) tracked: Vec<Tracked>,
}

/// A file as the cluster has it.
pub(crate) struct Tracked {
    name: String,
    lineage: String,
    length: usize,
    /// `None` after a failed upload, which may have written anything or nothing.
    stored: Option<Stored>,
}

/// The work of one round.
struct Round {
    changes: Vec<Change>,
    /// The ids of the orders that these changes follow.
    claimed: Vec<u64>,
}

/// The new contents of one file.
struct Change {
    /// The place of the file among the watched ones.
    file: usize,
    contents: Contents,
    /// Whether the contents are whole only if the bot has outlived their write.
    depends_on_bot: bool,
}

impl Tracked {
    pub(crate) fn new(name: String, lineage: String, stored: Stored) -> Self {
        let length = stored.head.as_ref().map_or(0, |head| head.length);
        Self { name, lineage, length, stored: Some(stored) }
    }

    /// Makes the contents the cluster's version, and claims the orders with it. After a failure the next call
    /// first downloads what the cluster has.
    async fn upload(&mut self, grant: &Grant, contents: Contents, claimed: Vec<u64>) -> Result<(), Error> {
        let mut stored = match self.stored.take() {
            Some(stored) => stored,
            None => Stored::download(&grant.client, &grant.lease, &self.name).await?,
        };

        stored.upload(grant, (contents, &self.lineage), claimed).await?;
        self.stored = Some(stored);
        Ok(())
    }
}

impl Rounds {
    /// Saves for as long as the process runs.
    pub(crate) async fn run(mut self) {
        loop {
            let Some((number, dirty)) = self.begin_round() else {
                self.pause().await;
                continue;
            };

            // After a failure the next round reads the same files again.
            let fault = self.save(&dirty).await.err().map(|error| error.to_string());
            if fault.is_some() {
                let mut watched = self.shared.watched.lock();
                for &file in &dirty {
                    watched.files[file].is_dirty = true;
                }
            }

            // The result wakes the requests that wait for this round. Only the first failure and the recovery
            // are logged.
            let last = self.shared.last_round.send_replace(RoundResult { number, fault: fault.clone() });
            match (&fault, last.fault) {
                (Some(fault), None) => {
                    tracing::error!(fault, "the state files are not saved; entries are refused")
                }
                (None, Some(_)) => tracing::info!("the state files are saved again"),
                _ => {}
            }

            // A bot that keeps writing gets a round for each interval, and one for each order.
            if fault.is_some() {
                sleep(RETRY_PAUSE).await;
            } else {
                self.pause().await;
            }
        }
    }

    /// Returns the number of a new round, and the indices of the files that it must read, which are no longer
    /// dirty then. `None` if no file has changed.
    fn begin_round(&self) -> Option<(u64, Vec<usize>)> {
        let mut watched = self.shared.watched.lock();
        watched.poll_files();
        if !watched.is_dirty() {
            return None;
        }

        watched.round += 1;
        let dirty = (0..watched.files.len())
            .filter(|file| std::mem::take(&mut watched.files[*file].is_dirty))
            .collect();
        Some((watched.round, dirty))
    }

    /// Runs one round: reads these files, uploads them, and claims the orders that they follow.
    async fn save(&mut self, dirty: &[usize]) -> Result<(), Error> {
        let mut round = self.read(dirty)?;

        // The death of the bot closes a half-written file too. So a file that was written in place counts
        // only if the bot lives on.
        if round.changes.iter().any(|change| change.depends_on_bot) {
            if self.has_bot_survived().await {
                self.note_survival(&round)?;
            } else {
                self.drop_interrupted(&mut round)?;
            }
        }

        let Round { changes, claimed } = round;
        self.check_size(&changes)?;

        // An order must not be claimed before every file is saved. So the claims go with the last file, or
        // alone if there is none.
        let mut changes = changes.into_iter().peekable();
        if changes.peek().is_none() && !claimed.is_empty() {
            self.grant
                .write(v1::WriteStateRequest { claimed_order_ids: claimed.clone(), ..Default::default() })
                .await?;
        }
        while let Some(Change { file, contents, .. }) = changes.next() {
            let claims = if changes.peek().is_none() { claimed.clone() } else { Vec::new() };
            self.tracked[file].upload(&self.grant, contents, claims).await?;
        }

        self.shared.watched.lock().answered.retain(|(order, _)| !claimed.contains(order));
        Ok(())
    }

    /// Reads the changed files. One that is gone keeps its last version in the cluster.
    fn read(&self, dirty: &[usize]) -> Result<Round, Error> {
        let mut watched = self.shared.watched.lock();

        // A poll since the beginning of the round can have found the change of another file, which this round
        // does not save. An order may be only in that file, so the claims wait for the next round.
        let claimed = if watched.is_dirty() { Vec::new() } else { watched.claimable() };

        let mut changes = Vec::new();
        for &file in dirty {
            let source = &mut watched.files[file].source;
            if let Some(contents) = source.read()? {
                changes.push(Change { file, contents, depends_on_bot: source.depends_on_bot() });
            }
        }
        Ok(Round { changes, claimed })
    }

    /// Returns whether the bot has outlived the writes that were just read, or has ended in order.
    async fn has_bot_survived(&self) -> bool {
        // The end of the bot, or a request of it since its last write, decides at once. Otherwise its failure
        // needs time to show.
        let is_known = |watched: &Watched| watched.end.is_some() || watched.is_awaited;
        if !is_known(&self.shared.watched.lock()) {
            sleep(CLOSE_WAIT).await;
        }
        self.shared.watched.lock().end != Some(BotEnd::Failed)
    }

    /// Notes that the files of a round are whole, so that they stay in place if its upload fails and the bot
    /// is killed later.
    fn note_survival(&self, round: &Round) -> Result<(), Error> {
        let mut watched = self.shared.watched.lock();
        for change in &round.changes {
            let file = &mut watched.files[change.file];
            // A dirty file has a later write, which the bot may not outlive.
            if !file.is_dirty {
                file.source.note_survival()?;
            }
        }
        Ok(())
    }

    /// Waits until the files are to be polled again, or until the thread is woken. The pause is shorter while
    /// an order is unsaved, because the end of the bot would leave that unclaimed.
    async fn pause(&self) {
        let has_unsaved_orders = !self.shared.watched.lock().answered.is_empty();
        let interval = if has_unsaved_orders { ORDER_POLL_INTERVAL } else { POLL_INTERVAL };
        let _ = timeout(interval, self.shared.wake.notified()).await;
    }

    /// Leaves out the files that the failed bot may have been writing. Its orders then stay unclaimed.
    fn drop_interrupted(&self, round: &mut Round) -> Result<(), Error> {
        let mut watched = self.shared.watched.lock();
        for change in round.changes.iter().filter(|change| change.depends_on_bot) {
            let source = &mut watched.files[change.file].source;
            tracing::warn!(file = %source.file.path.display(), "the bot has failed as it wrote this file; it is not saved");
            source.set_aside()?;
        }

        round.changes.retain(|change| !change.depends_on_bot);
        round.claimed.clear();
        Ok(())
    }

    /// Records the new lengths, and fails if all files of the lease together then exceed their limit.
    fn check_size(&mut self, changes: &[Change]) -> Result<(), Error> {
        for change in changes {
            self.tracked[change.file].length = change.contents.bytes.len();
        }

        let bytes = self.tracked.iter().map(|tracked| tracked.length).sum();
        // The error names one file, although the limit is that of all.
        match changes.last() {
            Some(change) if bytes > FILES_BYTES_MAX => {
                Err(Error::TooLarge { path: self.tracked[change.file].name.clone().into(), bytes })
            }
            _ => Ok(()),
        }
    }
}
