//! Handle of the write-ahead log: appends, reads, votes, truncations and purges.
//!
//! Its owner calls `tick` every 100 ms. A call changes the log in memory and queues its record for the
//! [`Writer`]; it never touches the files itself, except to read old entries. While the queue is full,
//! appends wait. A damaged log cannot be opened, and the node does not start. After the writer has stopped,
//! calls fail with [`Error::Stopped`].
//!
//! The *window* is the log in memory.

use super::options::{AppendCallback, CrashCallback, DiskSpace, OpenReport, WalOptions};
use super::record::Record;
use super::segment::{Directory, Segments};
use super::window::{EntryLocation, Window, above};
use super::writer::{self, Writer};
use super::{Entry, LogId, LogState, Vote, recovery};
use crate::disk::{Disk, DiskFile, Space};
use crate::error::{Error, IoErrorContext, check_size};
use crate::limits;
use crate::metrics::WalMetrics;
use parking_lot::Mutex;
use planted::Bug;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// Handle of the log. Clones share the log. When the last one is dropped, the writer stops.
#[derive(Clone)]
pub struct Wal {
    shared: Arc<Shared>,
    queue: mpsc::UnboundedSender<LogRequest>,
}

/// State that the handles and the writer share.
pub(super) struct Shared {
    pub(super) directory: Directory,
    pub(super) options: WalOptions,
    pub(super) entry_bytes_max: usize,
    pub(super) opened: OpenReport,
    pub(super) metrics: Arc<WalMetrics>,
    pub(super) queue_bytes: Arc<Semaphore>,
    pub(super) queue_appends: Arc<Semaphore>,
    pub(super) log: Mutex<Log>,
}

/// In-memory state of the log, ahead of the disk by the queued records. A call changes it and queues its
/// record under one lock, so memory and disk see the same order.
pub(super) struct Log {
    pub(super) window: Window,
    pub(super) vote: Option<Vote>,
    /// Term of the newest durable vote.
    pub(super) synced_term: u64,
    pub(super) committed: Option<LogId>,
    /// Ticket of the next entry. Unlike an index, a ticket is not used again after a truncation.
    pub(super) next_ticket: u64,
    /// Open files by segment, for reading.
    pub(super) segments: BTreeMap<u64, Arc<dyn DiskFile>>,
    /// Ticks since a request was last queued.
    pub(super) ticks: u32,
    /// The last sync has no mark after it.
    pub(super) wants_mark: bool,
    /// The writer needs an idle tick, because the next segment or the ballast is not ready.
    pub(super) wants_time: bool,
}

/// Queued request for the writer.
pub(super) struct LogRequest {
    pub(super) work: Work,
    pub(super) done: Option<AppendCallback>,
    /// Room in the queue, released when the request is done.
    pub(super) _room: Option<(OwnedSemaphorePermit, OwnedSemaphorePermit)>,
}

pub(super) enum Work {
    /// Entries, with consecutive tickets from `first_ticket` on.
    Append {
        entries: Vec<Entry>,
        first_ticket: u64,
    },
    Write(Record),
    /// Time for background work, and perhaps for a mark.
    Tick {
        marks: bool,
    },
    Close,
}

impl Work {
    /// Returns its size on disk.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.iter().map(Record::bytes_of).sum(),
            Self::Write(record) => record.encoded_len(),
            Self::Tick { .. } | Self::Close => 0,
        }
    }
}

impl Wal {
    /// Opens the log, or creates an empty one, and returns a handle and the writer, which the caller must
    /// run.
    ///
    /// Fails with [`Error::Corrupt`] on any damage that an interrupted write does not explain. `crash` is
    /// called if the disk fails later.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: WalOptions,
        crash: CrashCallback,
    ) -> Result<(Wal, Writer), Error> {
        options.check()?;
        let directory = Directory { disk, name: options.directory.clone() };
        directory
            .disk
            .open_dir(&directory.name)
            .context(|| format!("opening the directory {}", directory.name))?;

        // A new log is recovered like any other, from one segment of zeros.
        let mut numbers = directory.numbers()?;
        let created = numbers.is_empty();
        if created {
            numbers.push(Segments::create_first(&directory, options.segment_bytes)?.number);
        }
        let recovered = recovery::recover(&directory, &numbers, options.window_bytes)?;

        let opened = OpenReport {
            // A segment without a complete write counts as new too: its first start was interrupted.
            created: created || recovered.used == 0,
            closed_cleanly: recovered.closed,
            cut_sectors: recovered.cut_sectors,
        };
        if recovered.cut_sectors > 0 {
            tracing::warn!(
                sectors = recovered.cut_sectors,
                "cut an unacknowledged write off the end of the log"
            );
        }

        // The hint can be older than a later truncation, so it is never trusted beyond the last entry.
        let last = recovered.state.last;
        let committed =
            recovered.state.committed.map(|committed| last.map_or(committed, |last| committed.min(last)));

        // The semaphores limit the appends in this channel.
        let (queue, requests) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            // The write of an entry must fit into a segment together with the segment head.
            entry_bytes_max: limits::ENTRY_BYTES_MAX.min(options.segment_bytes as usize / 2),
            opened,
            metrics: Arc::new(WalMetrics::default()),
            queue_bytes: Arc::new(Semaphore::new(options.queue_bytes_max)),
            queue_appends: Arc::new(Semaphore::new(options.queue_appends_max)),
            log: Mutex::new(Log {
                window: recovered.window,
                vote: recovered.state.vote,
                synced_term: recovered.state.vote.map_or(0, |vote| vote.term),
                committed,
                next_ticket: 1,
                segments: BTreeMap::new(),
                ticks: 1,
                wants_mark: true,
                wants_time: true,
            }),
            directory: directory.clone(),
            options,
        });

        let segments = Segments::new(
            directory,
            shared.options.segment_bytes,
            recovered.sealed,
            recovered.active,
            recovered.used,
            recovered.next,
        )?;
        let start = writer::RecoveredState {
            state: recovered.state,
            chain: recovered.chain,
            next_write: recovered.next_write,
            marked: recovered.marked,
        };
        let writer = Writer::start(shared.clone(), requests, segments, start, crash)?;
        Ok((Wal { shared, queue }, writer))
    }

    /// Returns the state in which the log was found.
    pub fn opened(&self) -> OpenReport {
        self.shared.opened
    }

    /// Returns the log state as readers see it, durable or not.
    pub fn log_state(&self) -> LogState {
        let log = self.shared.log.lock();
        LogState {
            purged: log.window.purged(),
            last: log.window.last(),
            vote: log.vote,
            committed: log.committed,
        }
    }

    /// Returns the last durable entry, or the last purged one if the log is empty.
    pub fn synced(&self) -> Option<LogId> {
        self.shared.log.lock().window.synced()
    }

    /// Returns the term of the newest durable vote, or 0.
    pub fn synced_term(&self) -> u64 {
        self.shared.log.lock().synced_term
    }

    /// Returns the first entry.
    pub fn first(&self) -> Option<LogId> {
        self.shared.log.lock().window.first()
    }

    /// Returns the id at an index: of an entry, or of the last purged one.
    pub fn id_at(&self, index: u64) -> Option<LogId> {
        self.shared.log.lock().window.id_at(index)
    }

    /// Returns entries `from..to_exclusive`: at least one, and at most `bytes_max` of payload.
    ///
    /// Recent entries come from memory, older ones from disk, where they are verified. Fails with
    /// [`Error::Missing`] if one does not exist.
    pub fn read(&self, from: u64, to_exclusive: u64, bytes_max: usize) -> Result<Vec<Entry>, Error> {
        let found = self.shared.log.lock().window.find(from, to_exclusive, bytes_max)?;

        // The lock is released, so that a read from disk does not hold up appends or the writer.
        let mut entries = Vec::with_capacity(found.len());
        let mut on_disk = Vec::new();
        for item in found {
            match item {
                EntryLocation::OnDisk { id, place } => on_disk.push((id, place)),
                EntryLocation::Here(entry) => entries.push(entry),
            }
        }
        if on_disk.is_empty() {
            return Ok(entries);
        }

        // Entries on disk are older than all in memory.
        let mut all = self.shared.read_from_disk(&on_disk)?;
        all.append(&mut entries);
        Ok(all)
    }

    /// Appends entries after the last one. They are readable on return, and durable once `done` is called.
    /// Waits only while the queue is full (backpressure). On an error nothing was appended, and `done` is
    /// dropped without a call.
    pub async fn append(&self, entries: Vec<Entry>, done: AppendCallback) -> Result<(), Error> {
        let mut bytes = 0;
        for entry in &entries {
            let bytes_max = self.shared.entry_bytes_max as u64;
            check_size("an entry of the log", entry.payload.len() as u64, bytes_max)?;
            bytes += entry.payload.len();
        }

        let room = self.room_for(bytes).await?;

        // The entries enter memory and the queue under one lock, so both have them in the same order.
        let mut log = self.shared.log.lock();
        log.window.check_append(&entries)?;
        self.check_running()?;
        let first_ticket = log.next_ticket;
        for entry in &entries {
            let ticket = log.next_ticket;
            log.next_ticket += 1;
            // `None`: the writer adds the position on disk after its sync.
            log.window.append(entry.clone(), ticket, None);
        }

        // A planted bug is switched on only by tests, to prove that the checkers find it.
        let done = if planted::is_active(Bug::AckBeforeSync) { acknowledge_early(done) } else { done };
        self.send(&mut log, Work::Append { entries, first_ticket }, Some(done), Some(room))
    }

    /// Saves a vote durably. Rejects a vote of a lower term than the present one.
    pub async fn save_vote(&self, vote: Vote) -> io::Result<()> {
        let durable = {
            let mut log = self.shared.log.lock();

            if let Some(present) = log.vote.filter(|present| vote.term < present.term) {
                let why = format!("a vote in term {} after one in term {}", vote.term, present.term);
                return Err(Error::OutOfOrder { why }.into());
            }
            self.check_running()?;
            log.vote = Some(vote);
            self.request(&mut log, Work::Write(Record::Vote(vote)))?
        };

        if !planted::is_active(Bug::VoteNotSynced) {
            durable.await?;
        }

        // A concurrent call can have saved a higher term while this one waited.
        let mut log = self.shared.log.lock();
        log.synced_term = log.synced_term.max(vote.term);
        Ok(())
    }

    /// Saves the last committed entry as a hint. It is not durable by itself, but is written with the next
    /// record.
    pub fn save_committed(&self, id: LogId) {
        let mut log = self.shared.log.lock();
        log.committed = log.committed.max(Some(id));
    }

    /// Removes the entries after `id`, or all for `None`. Durable on return.
    pub async fn truncate_after(&self, id: Option<LogId>) -> io::Result<()> {
        let durable = {
            let mut log = self.shared.log.lock();
            if id.is_some_and(|id| log.window.id_at(id.index) != Some(id)) {
                let why = format!("truncating after {}, which is not in the log", id.unwrap_or_default());
                return Err(Error::OutOfOrder { why }.into());
            }
            self.check_running()?;
            log.window.truncate_after(id);
            self.request(&mut log, Work::Write(Record::TruncateAfter(id)))?
        };
        durable.await
    }

    /// Removes the entries up to and including `id`. If that is beyond the last entry, the log is empty and
    /// continues after `id`. The purge is durable on return; segments without other entries are removed soon
    /// after.
    pub async fn purge(&self, id: LogId) -> io::Result<()> {
        let durable = {
            let mut log = self.shared.log.lock();
            // The log is purged that far already.
            if !above(id.index, log.window.purged()) {
                return Ok(());
            }
            self.check_running()?;
            log.window.purge(id);
            self.request(&mut log, Work::Write(Record::PurgeUpto(id)))?
        };
        durable.await
    }

    /// Gives the writer time for background work. The caller calls it about every 100 ms. If nothing was
    /// queued since the last call, the writer prepares the next segment. After `mark_after` such calls in a
    /// row it writes a mark after its last sync, so that damage before it cannot be mistaken for an
    /// interrupted write. Any later write does the same for those before it.
    pub fn tick(&self, mark_after: u32) {
        let mut log = self.shared.log.lock();
        let idle_ticks = log.ticks;
        log.ticks = idle_ticks.saturating_add(1);

        // Each flag is cleared as its tick is queued, so ticks do not pile up behind a slow writer. The
        // writer sets the flags again after its next batch.
        let marks = idle_ticks >= mark_after && std::mem::take(&mut log.wants_mark);
        let prepares = idle_ticks > 0 && std::mem::take(&mut log.wants_time);
        if marks || prepares {
            // A writer that has stopped needs no ticks.
            let _ = self.queue.send(LogRequest { work: Work::Tick { marks }, done: None, _room: None });
        }
    }

    /// Writes everything queued and a closing mark, then stops the writer. Later calls fail with
    /// [`Error::Stopped`].
    pub async fn close(&self) -> io::Result<()> {
        let closed = self.request(&mut self.shared.log.lock(), Work::Close)?;
        closed.await
    }

    /// Returns the payload bytes of all entries.
    pub fn retained_bytes(&self) -> u64 {
        self.shared.log.lock().window.bytes()
    }

    /// Returns the payload bytes of the entries after `index`, which a start from a state at that index
    /// replays.
    pub fn bytes_after(&self, index: u64) -> u64 {
        self.shared.log.lock().window.bytes_after(index)
    }

    /// Returns the last entry that can be purged so that [`WalOptions::retain_bytes`] of log stay; `None` if
    /// there is none.
    pub fn purgeable(&self) -> Option<LogId> {
        self.shared.log.lock().window.purgeable(self.shared.options.retain_bytes)
    }

    /// Returns the disk space.
    pub fn disk_space(&self) -> Result<DiskSpace, Error> {
        let Space { available, total } =
            self.shared.directory.disk.space().context(|| "querying the free disk space".to_owned())?;
        let missing = self.shared.metrics.ballast_missing_bytes.load(Ordering::Relaxed);
        let reserve_bytes = self.shared.options.reserve_bytes + missing;
        Ok(DiskSpace { available_bytes: available, total_bytes: total, reserve_bytes })
    }

    /// Returns the metrics of the log.
    pub fn metrics(&self) -> Arc<WalMetrics> {
        self.shared.metrics.clone()
    }

    /// Returns the largest payload that [`Wal::append`] accepts.
    pub fn entry_bytes_max(&self) -> usize {
        self.shared.entry_bytes_max
    }

    /// Waits until the queue has room for one more append of this size, and reserves that room.
    async fn room_for(&self, bytes: usize) -> Result<(OwnedSemaphorePermit, OwnedSemaphorePermit), Error> {
        let shared = &self.shared;
        // An append that is larger than the whole queue waits until the queue is empty.
        let bytes = bytes.min(shared.options.queue_bytes_max) as u32;

        // The writer closes both semaphores when it stops.
        let append_permit = shared.queue_appends.clone().acquire_owned().await.map_err(|_| Error::Stopped)?;
        let bytes_permit =
            shared.queue_bytes.clone().acquire_many_owned(bytes).await.map_err(|_| Error::Stopped)?;
        Ok((append_permit, bytes_permit))
    }

    fn check_running(&self) -> Result<(), Error> {
        if self.queue.is_closed() { Err(Error::Stopped) } else { Ok(()) }
    }

    /// Queues a request. The returned future resolves when it is durable.
    fn request(
        &self,
        log: &mut Log,
        work: Work,
    ) -> Result<impl Future<Output = io::Result<()>> + use<>, Error> {
        let (result_tx, result_rx) = oneshot::channel();
        let done: AppendCallback = Box::new(move |result| drop(result_tx.send(result)));
        self.send(log, work, Some(done), None)?;
        Ok(async move { result_rx.await.unwrap_or_else(|_| Err(Error::Stopped.into())) })
    }

    /// Queues a request for the writer. `log` proves that the caller holds the lock, which fixes the order.
    fn send(
        &self,
        log: &mut Log,
        work: Work,
        done: Option<AppendCallback>,
        room: Option<(OwnedSemaphorePermit, OwnedSemaphorePermit)>,
    ) -> Result<(), Error> {
        log.ticks = 0;
        let metrics = &self.shared.metrics;
        metrics.queued.fetch_add(1, Ordering::Relaxed);
        self.queue.send(LogRequest { work, done, _room: room }).map_err(|_| Error::Stopped)
    }
}

/// Implements [`Bug::AckBeforeSync`].
fn acknowledge_early(done: AppendCallback) -> AppendCallback {
    done(Ok(()));
    Box::new(drop)
}
