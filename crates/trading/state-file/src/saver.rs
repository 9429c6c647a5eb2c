//! The state files while their bot runs: which changes are saved, and which orders those changes follow.
//!
//! The *generation* counts the changes that polls of the files have found. An order whose answer came in an
//! earlier generation is followed by a change, so the bot may have written the order down. The save of that
//! change *claims* the order: it records in the cluster that the next bot can know of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tenure_client::{Client, ConnectOptions};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::sleep;

use crate::limits::{BUSY_PAUSE, CLAIMS_PER_WRITE};
use crate::rounds::Rounds;
use crate::source::Source;
use crate::stored::Grant;
use crate::{Error, StateFiles};

/// A handle to the thread that saves the files of one grant. The thread ends with the process.
#[derive(Clone)]
pub struct Saver(Arc<Shared>);

/// The state that the handles share with the thread.
pub(crate) struct Shared {
    pub(crate) watched: Mutex<Watched>,
    is_stopping: Arc<AtomicBool>,
    /// Begins the next round at once.
    pub(crate) wake: Notify,
    pub(crate) last_round: watch::Sender<RoundResult>,
}

/// The result of a finished round.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoundResult {
    pub(crate) number: u64,
    /// The reason, for people, why it has failed.
    pub(crate) fault: Option<String>,
}

/// The files with their changes, and the orders that wait for a change.
pub(crate) struct Watched {
    pub(crate) files: Vec<WatchedFile>,
    generation: u64,
    /// The ids of the orders that no saved version follows yet, each with the generation of its answer.
    pub(crate) answered: Vec<(u64, u64)>,
    /// The last generation before the first stop signal. A bot that is ending can commit without its last
    /// order.
    last_trusted: u64,
    is_stopping: Arc<AtomicBool>,
    /// `None` while the bot runs.
    pub(crate) end: Option<BotEnd>,
    /// The number of the last round that has begun.
    pub(crate) round: u64,
    /// Whether a request of the bot waits for the next round, which proves that the bot has outlived its last
    /// write.
    pub(crate) is_awaited: bool,
}

pub(crate) struct WatchedFile {
    pub(crate) source: Source,
    /// Whether it may have a change that no round has read.
    pub(crate) is_dirty: bool,
}

/// The way in which a bot has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BotEnd {
    Exited,
    /// A signal or an error has ended it, perhaps in the middle of a write.
    Failed,
}

impl Saver {
    /// Puts the files in place for the grant with this token, and saves their changes from then on.
    ///
    /// It has a thread and connections of its own, so that no upload delays a renewal of the lease.
    pub async fn start(
        files: StateFiles,
        (endpoints, options): (Vec<String>, ConnectOptions),
        token: u64,
    ) -> Result<Self, Error> {
        let (started, result) = oneshot::channel();
        let run = async move {
            let opened = async {
                let client = Client::new(endpoints, options)?;
                let placed = files.put_in_place(&client, token).await?;
                Ok((Grant { client, lease: files.lease.clone(), token }, placed))
            };

            match opened.await {
                Ok((grant, placed)) => {
                    let (sources, tracked) = placed.into_iter().unzip();
                    let shared = Arc::new(Shared::new(sources));
                    let _ = started.send(Ok(Self(shared.clone())));
                    Rounds { grant, shared, tracked }.run().await;
                }
                Err(error) => drop(started.send(Err(error))),
            }
        };

        // The caller waits only until the files are in place. The thread then goes on saving them.
        let no_thread = Error::at("the thread that saves state files".as_ref());
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(&no_thread)?;
        let thread = std::thread::Builder::new().name("state-files".into());
        thread.spawn(move || runtime.block_on(run)).map_err(&no_thread)?;
        result.await.map_err(|ended| no_thread(std::io::Error::other(ended)))?
    }

    /// Waits until the cluster has every change that is complete now, and returns the fault otherwise.
    /// Without a change it returns at once. Cancel safe.
    pub async fn save(&self) -> Result<(), String> {
        let mut results = self.0.last_round.subscribe();

        // A change that no round has read needs the next round. Otherwise the last one that has begun has
        // everything.
        let awaited_round = {
            let mut watched = self.lock_between_reads().await;
            watched.poll_files();
            watched.is_awaited = true;
            watched.round + u64::from(watched.is_dirty())
        };

        if results.borrow().number < awaited_round {
            self.0.wake.notify_one();
        }
        let result = results
            .wait_for(|result| result.number >= awaited_round)
            .await
            .expect("this handle has the sender");
        result.fault.clone().map_or(Ok(()), Err)
    }

    /// Notes that the bot is about to get the answer to these orders.
    pub async fn note_answer(&self, orders: Vec<u64>) {
        let mut watched = self.lock_between_reads().await;

        // A change from before the answer cannot contain the order, so it is counted first. A file that
        // cannot be polled may hide such a change, so one more generation must pass then.
        let is_certain = watched.poll_files();
        let generation = watched.generation + u64::from(!is_certain);
        // The thread polls more often while any order is unsaved.
        let is_polled_often = !watched.answered.is_empty();
        watched.answered.extend(orders.into_iter().map(|order| (order, generation)));

        // One write must be able to claim them all, so the oldest are dropped. The cluster has forgotten
        // those, too.
        let surplus = watched.answered.len().saturating_sub(CLAIMS_PER_WRITE);
        watched.answered.drain(..surplus);

        // The thread shortens its pause for the first unsaved order. To wake it for each one would delay
        // their answers.
        if !is_polled_often {
            self.0.wake.notify_one();
        }
    }

    /// Returns whether a change has followed the answer to each order. That is unknown while a file is being
    /// read.
    pub fn follows_all_orders(&self) -> bool {
        let Some(mut watched) = self.0.watched.try_lock() else { return false };
        watched.poll_files();
        watched.claimable().len() == watched.answered.len()
    }

    /// Notes that the bot is about to get a signal to stop. Later changes are saved, but claim no order.
    pub fn note_stop(&self) {
        // The signal must not wait for the read of a file. Then the changes since the last poll count as
        // later ones.
        if let Some(mut watched) = self.0.watched.try_lock() {
            watched.poll_files();
        }
        self.0.is_stopping.store(true, Ordering::SeqCst);
    }

    /// Saves the last changes of a bot that has ended.
    pub async fn finish(&self, end: BotEnd) -> Result<(), String> {
        self.0.watched.lock().end = Some(end);
        self.save().await
    }

    /// Returns the reason why the last attempt to save has failed.
    pub fn fault(&self) -> Option<String> {
        self.0.last_round.borrow().fault.clone()
    }

    /// Takes the lock without blocking the caller's thread. A round holds it while it reads a file, and a
    /// blocked thread could not run the timeout that ends the wait.
    async fn lock_between_reads(&self) -> MutexGuard<'_, Watched> {
        loop {
            if let Some(watched) = self.0.watched.try_lock() {
                return watched;
            }
            sleep(BUSY_PAUSE).await;
        }
    }
}

impl Shared {
    fn new(sources: Vec<Source>) -> Self {
        let files = sources.into_iter().map(|source| WatchedFile { source, is_dirty: false }).collect();
        let is_stopping = Arc::new(AtomicBool::new(false));
        let watched = Watched {
            files,
            generation: 0,
            answered: Vec::new(),
            last_trusted: 0,
            is_stopping: is_stopping.clone(),
            end: None,
            round: 0,
            is_awaited: false,
        };
        Self {
            watched: Mutex::new(watched),
            is_stopping,
            wake: Notify::new(),
            last_round: watch::Sender::default(),
        }
    }
}

impl Watched {
    /// Marks the files that have changed as dirty, and counts a generation for each. Returns false if a file
    /// could not be polled. That one is dirty too, so that the next round reports why.
    pub(crate) fn poll_files(&mut self) -> bool {
        let mut is_certain = true;
        for file in &mut self.files {
            let has_changed = file.source.has_changed();
            is_certain &= has_changed.is_ok();
            file.is_dirty |= !matches!(has_changed, Ok(false));

            if matches!(has_changed, Ok(true)) {
                self.generation += 1;
                // An earlier request proves nothing about this write.
                self.is_awaited = false;
            }
        }

        // Changes after the stop signal are still saved, but claim no order.
        if !self.is_stopping.load(Ordering::SeqCst) {
            self.last_trusted = self.generation;
        }
        is_certain
    }

    pub(crate) fn is_dirty(&self) -> bool {
        self.files.iter().any(|file| file.is_dirty)
    }

    /// Returns the ids of the orders that a change has followed, before any stop signal.
    pub(crate) fn claimable(&self) -> Vec<u64> {
        let followed = self.answered.iter().filter(|(_, answered_in)| *answered_in < self.last_trusted);
        followed.map(|(order, _)| *order).collect()
    }
}
