//! Log writer with group commit: it takes everything queued, writes it with one sync, then calls back.
//!
//! It alone writes the log's files. There is no timer: while one sync runs, the next batch gathers. After an
//! error it never touches the files again, because their content is then unknown, and a later sync can report
//! success for data that an earlier one lost; it fails all requests and calls `crash`. A full disk is no
//! error: the batch waits unwritten until there is space.
//!
//! It runs on a thread of its own, from the start of the node until the log is closed.
//!
//! The *commit hint* is the last committed entry, and may be out of date. The *ballast* is a file that only
//! holds space in reserve.

use super::ballast::Ballast;
use super::record::{Chain, Head, Record, WriteBuffer};
use super::sector::BODY_BYTES;
use super::segment::Segments;
use super::wal::{LogRequest, Shared, Work};
use super::window::EntryPosition;
use super::{CrashCallback, LogId, LogState};
use crate::error::Error;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;

/// State of the log when the writer starts.
pub(super) struct RecoveredState {
    pub(super) state: LogState,
    pub(super) chain: Chain,
    pub(super) next_write: u64,
    pub(super) marked: bool,
}

/// Log writer. Runs on a thread of its own with [`Writer::run`], or as a task of a simulation with
/// [`Writer::run_async`]. Both take the same steps.
pub struct Writer {
    shared: Arc<Shared>,
    queue: UnboundedReceiver<LogRequest>,
    segments: Segments,
    ballast: Ballast,
    /// State after all records written so far. The state in memory is ahead of it by the queued records.
    state: LogState,
    chain: Chain,
    next_write: u64,
    /// Buffer of the current write. Empty between batches.
    pending: WriteBuffer,
    /// The last record is a mark.
    marked: bool,
    crash: CrashCallback,
}

/// Requests that are written together.
struct Batch {
    requests: Vec<LogRequest>,
    /// The commit hint to write with them.
    committed: Option<LogId>,
}

/// Interval between retries while the disk is full.
const ROOM_INTERVAL: Duration = Duration::from_millis(500);

/// Upper bound for the records that the writer adds to a batch: segment head, commit hint and mark.
const FRAME_BYTES: usize = 512;

/// Position of an entry in the current batch.
struct WrittenEntry {
    index: u64,
    ticket: u64,
    place: EntryPosition,
}

impl Writer {
    /// Starts the writer with a mark after the recovered records, so that later damage to them cannot be
    /// mistaken for an interrupted write.
    pub(super) fn start(
        shared: Arc<Shared>,
        queue: UnboundedReceiver<LogRequest>,
        segments: Segments,
        start: RecoveredState,
        crash: CrashCallback,
    ) -> Result<Writer, Error> {
        let RecoveredState { state, chain, next_write, marked } = start;
        let pending = WriteBuffer::new(next_write, &chain);
        let ballast = Ballast::open(shared.directory.clone(), shared.options.ballast_bytes())?;
        let mut writer =
            Writer { shared, queue, segments, ballast, state, chain, next_write, pending, marked, crash };

        // Readers need the files for entries that are no longer in memory.
        for segment in writer.segments.all() {
            writer.shared.log.lock().segments.insert(segment.number, segment.file.clone());
        }

        if !writer.marked {
            writer.push(&Record::Mark { closed: false })?;
            writer.flush()?;
        }

        // Prepares the next segment now, while no request waits, rather than after the first batch. `false`:
        // only as far as it is behind.
        writer.prepare_next_segment(false)?;
        writer.publish_status();
        Ok(writer)
    }

    /// Writes until the log is closed or all handles are dropped. Blocks, so it must run on a thread outside
    /// any async runtime.
    pub fn run(mut self) {
        while let Some(first) = self.queue.blocking_recv() {
            let batch = self.gather(first);
            while !self.has_room(&batch) {
                std::thread::sleep(ROOM_INTERVAL);
            }
            if self.step(batch).is_break() {
                return;
            }
        }
        self.stop();
    }

    /// Does the same as an async task. It still calls the disk directly, so the disk must not block. `pace`
    /// is awaited before each write and simulates its duration.
    pub async fn run_async<F: Future<Output = ()>>(mut self, mut pace: impl FnMut() -> F) {
        while let Some(first) = self.queue.recv().await {
            pace().await;
            let batch = self.gather(first);
            while !self.has_room(&batch) {
                tokio::time::sleep(ROOM_INTERVAL).await;
            }
            if self.step(batch).is_break() {
                return;
            }
        }
        self.stop();
    }

    /// Writes one batch, for tests that decide when the writer runs. Returns false if nothing was queued. The
    /// disk must have space.
    #[cfg(test)]
    pub(super) fn turn(&mut self) -> bool {
        self.queue.try_recv().is_ok_and(|first| {
            let batch = self.gather(first);
            assert!(self.has_room(&batch), "the disk is full");
            let _ = self.step(batch);
            true
        })
    }

    /// Writes the closing mark after all handles have been dropped.
    fn stop(&mut self) {
        let committed = self.shared.log.lock().committed;
        // No requests are left, and `true` adds the closing mark.
        if let Err(error) = self.write(&[], committed, true) {
            // There are no requests left to fail, only the process to end.
            let _ = self.fail(Vec::new(), &error);
        }
    }

    /// Takes queued requests of up to about half a segment, which fits into the active segment and the next.
    fn gather(&mut self, first: LogRequest) -> Batch {
        let bytes_max = self.segments.segment_bytes() as usize / 2;
        let mut bytes = first.work.bytes();
        let mut requests = vec![first];

        // Requests are queued under this lock. So the commit hint is not older than any request before it in
        // the log, nor newer than one after it.
        let log = self.shared.log.lock();
        while bytes < bytes_max {
            let Ok(more) = self.queue.try_recv() else {
                return Batch { requests, committed: log.committed };
            };
            bytes += more.work.bytes();
            requests.push(more);
        }

        // Requests may still be queued, and the current hint can name one of their entries. So the batch
        // keeps the hint that is on disk already.
        Batch { requests, committed: self.state.committed }
    }

    /// Returns whether there is space for the whole batch. If it does not fit into the active segment, this
    /// call prepares the next one, and removes the ballast if it has to.
    fn has_room(&mut self, batch: &Batch) -> bool {
        let bytes: usize = batch.requests.iter().map(|request| request.work.bytes()).sum();
        if self.pending.sectors_with(bytes + FRAME_BYTES) <= self.segments.room() {
            return true;
        }

        let is_waiting = &self.shared.metrics.waits_for_space;
        while !self.segments.is_ready() {
            match self.segments.prepare_step() {
                Ok(()) => {}
                // Removing the ballast file frees space for another attempt.
                Err(Error::NoSpace { .. }) if self.ballast.release() => {}
                Err(error @ Error::NoSpace { .. }) => {
                    // The caller retries until there is space. Only the first failure is logged.
                    if is_waiting.swap(1, Relaxed) == 0 {
                        tracing::error!(%error, "the disk is full: the log writes nothing until space is freed");
                    }
                    return false;
                }
                // The write will meet the same error and report it.
                Err(_) => return true,
            }
        }
        is_waiting.store(0, Relaxed);
        true
    }

    /// Writes a batch, calls back, then does background work.
    fn step(&mut self, batch: Batch) -> ControlFlow<()> {
        let Batch { mut requests, committed } = batch;
        let closing = requests.iter().any(|request| matches!(request.work, Work::Close));
        if let Err(error) = self.write(&requests, committed, closing) {
            return self.fail(requests, &error);
        }

        // The batch is durable. Ticks have no callback, and were never counted as queued.
        let answered = requests.iter().filter(|request| request.done.is_some()).count();
        self.shared.metrics.queued.fetch_sub(answered as u64, Relaxed);
        for request in &mut requests {
            if let Some(done) = request.done.take() {
                done(Ok(()));
            }
        }
        if closing {
            return ControlFlow::Break(());
        }

        // Background work comes after the callbacks, so that this batch does not wait for it.
        let has_purge =
            requests.iter().any(|request| matches!(request.work, Work::Write(Record::PurgeUpto(_))));
        let is_idle = requests.iter().all(|request| matches!(request.work, Work::Tick { .. }));
        match self.do_background_work(has_purge, is_idle) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => self.fail(Vec::new(), &error),
        }
    }

    /// Makes a batch durable, in one write unless it continues in the next segment, and publishes the
    /// positions of its entries to readers.
    fn write(&mut self, batch: &[LogRequest], committed: Option<LogId>, closing: bool) -> Result<(), Error> {
        let mut placed = Vec::new();
        let mut has_records = false;
        for request in batch {
            match &request.work {
                Work::Append { entries, first_ticket } => {
                    for (entry, ticket) in entries.iter().zip(*first_ticket..) {
                        let place = self.push(&Record::Append(entry.clone()))?;
                        placed.push(WrittenEntry { index: entry.id.index, ticket, place });
                        has_records = true;
                    }
                }
                Work::Write(record) => {
                    self.push(record)?;
                    has_records = true;
                }
                Work::Tick { .. } | Work::Close => {}
            }
        }

        // The commit hint alone is not worth a sync.
        if (has_records || closing)
            && committed != self.state.committed
            && let Some(committed) = committed
        {
            self.push(&Record::Committed(committed))?;
        }

        // A mark proves that the write before it was synced. A write with other records proves that too.
        let is_mark_requested =
            batch.iter().any(|request| matches!(request.work, Work::Tick { marks: true }));
        let needs_mark = is_mark_requested && !has_records && !self.marked;
        if closing || needs_mark {
            self.push(&Record::Mark { closed: closing })?;
        }

        // An entry with a position counts as durable, so the positions are published only after the sync.
        self.flush()?;
        self.publish_positions(placed);
        Ok(())
    }

    /// Appends a record to the current write. Rolls over to the next segment if the record does not fit, and
    /// begins a new segment with its head.
    fn push(&mut self, record: &Record) -> Result<EntryPosition, Error> {
        // A write never crosses into the next segment.
        if self.pending.sectors_with(record.encoded_len()) > self.segments.room() {
            self.flush()?;
            self.roll()?;
        }

        let begins_segment = self.segments.used() == 0 && self.pending.is_empty();
        if begins_segment {
            let head = Head {
                segment: self.segments.active().number,
                sectors: self.segments.active().sectors,
                write: self.next_write,
                chain: self.chain,
                state: self.state,
            };
            self.pending.push(&Record::SegmentHead(head), &mut self.chain);
        }

        // The buffer counts from the start of this write, and readers from the start of the segment.
        let mut span = self.pending.push(record, &mut self.chain);
        span.start += self.segments.used() * BODY_BYTES as u64;

        self.state.apply(record);
        self.marked = matches!(record, Record::Mark { .. });
        let segment = self.segments.active_mut();
        if let Record::Append(entry) = record {
            segment.index_max = segment.index_max.max(Some(entry.id.index));
        }
        self.shared.metrics.records.fetch_add(1, Relaxed);
        Ok(EntryPosition { segment: segment.number, span })
    }

    /// Writes and syncs the buffer. All records reach the disk here.
    fn flush(&mut self) -> Result<(), Error> {
        if self.pending.is_empty() {
            return Ok(());
        }

        let bytes = self.pending.finish();
        let clock = self.shared.options.now.clone();
        let started_at = clock.as_ref().map(|now| now());
        self.segments.write(bytes)?;

        if let (Some(now), Some(started_at)) = (clock, started_at) {
            self.shared.metrics.sync_time.0.record(now().saturating_sub(started_at));
        }
        self.shared.metrics.syncs.fetch_add(1, Relaxed);
        self.shared.metrics.bytes.fetch_add(bytes.len() as u64, Relaxed);

        self.next_write += 1;
        self.pending.restart(self.next_write, &self.chain);
        Ok(())
    }

    /// Activates the next segment, and makes its file available to readers.
    fn roll(&mut self) -> Result<(), Error> {
        if self.segments.roll()? {
            self.shared.metrics.stalls.fetch_add(1, Relaxed);
        }
        let active = self.segments.active();
        self.shared.log.lock().segments.insert(active.number, active.file.clone());
        Ok(())
    }

    /// Records where the durable entries are on disk. From then on their payloads can be evicted from memory.
    fn publish_positions(&self, placed: Vec<WrittenEntry>) {
        let mut log = self.shared.log.lock();
        for WrittenEntry { index, ticket, place } in placed {
            log.window.place(index, ticket, place);
        }
        log.window.evict();
    }

    /// Does work that no caller waits for: removes purged segments and prepares the next one.
    fn do_background_work(&mut self, has_purge: bool, is_idle: bool) -> Result<(), Error> {
        if has_purge && let Some(purged) = self.state.purged {
            for number in self.segments.retire(purged.index)? {
                self.shared.log.lock().segments.remove(&number);
            }
        }

        // The log cannot continue without the next segment, so that gets time and space before the ballast.
        self.prepare_next_segment(is_idle)?;
        if is_idle && self.segments.is_ready() {
            self.grow_ballast()?;
        }

        self.publish_status();
        Ok(())
    }

    /// Grows the ballast file by one step, unless that would use the reserve.
    fn grow_ballast(&mut self) -> Result<(), Error> {
        let missing = self.ballast.missing_bytes();
        if missing == 0 {
            return Ok(());
        }

        // An error from the space query is no reason to stop: the caller warns about it.
        let Ok(space) = self.shared.directory.disk.space() else { return Ok(()) };
        if space.available < self.shared.options.reserve_bytes + missing {
            return Ok(());
        }

        match self.ballast.grow() {
            // Another process took the space in between.
            Err(Error::NoSpace { .. }) => Ok(()),
            grown => grown,
        }
    }

    /// Zeroes the next segment until it is no longer behind the active one. With `has_time`, zeroes at least
    /// one step.
    fn prepare_next_segment(&mut self, has_time: bool) -> Result<(), Error> {
        let mut owes_step = has_time && !self.segments.is_ready();
        while owes_step || self.segments.is_behind() {
            owes_step = false;
            match self.segments.prepare_step() {
                Ok(()) => {}
                // Not fatal yet: the active segment still has room, and the caller sees that disk space is
                // low.
                Err(error @ Error::NoSpace { .. }) => {
                    self.shared.metrics.prepare_failures.fetch_add(1, Relaxed);
                    tracing::error!(%error, "cannot prepare the next log segment");
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Updates the metrics and whether the writer wants a tick.
    fn publish_status(&self) {
        let metrics = &self.shared.metrics;
        metrics.segments.store(self.segments.count(), Relaxed);
        metrics.disk_bytes.store(self.segments.bytes(), Relaxed);
        metrics.ballast_missing_bytes.store(self.ballast.missing_bytes(), Relaxed);

        let mut log = self.shared.log.lock();
        metrics.retained_bytes.store(log.window.bytes(), Relaxed);
        log.wants_mark = !self.marked;
        log.wants_time = !self.segments.is_ready() || self.ballast.missing_bytes() > 0;
    }

    /// Handles a disk failure: writes nothing more, fails all waiting requests, then calls `crash`.
    fn fail(&mut self, batch: Vec<LogRequest>, error: &Error) -> ControlFlow<()> {
        if let Error::NoSpace { .. } = error {
            // On a copy-on-write file system even a prepared segment needs new space. The next start has the
            // space of the ballast.
            self.ballast.release();
        }

        let cause = std::error::Error::source(error).map_or_else(String::new, |source| format!(": {source}"));
        let reason = format!("the write-ahead log has failed: {error}{cause}");
        let kind = match error {
            Error::NoSpace { .. } => io::ErrorKind::StorageFull,
            Error::Io { source, .. } => source.kind(),
            _ => io::ErrorKind::Other,
        };

        // The queue closes first, so that a caller who sees the error cannot queue another request.
        self.close_queue();
        for done in batch.into_iter().filter_map(|request| request.done) {
            done(Err(io::Error::new(kind, reason.clone())));
        }
        self.fail_queued();
        (self.crash)(&reason);
        ControlFlow::Break(())
    }

    /// Refuses new requests, and fails the appends that wait for room in the queue.
    fn close_queue(&mut self) {
        self.queue.close();
        self.shared.queue_bytes.close();
        self.shared.queue_appends.close();
    }

    /// Fails all requests that are still queued.
    fn fail_queued(&mut self) {
        self.close_queue();
        while let Ok(request) = self.queue.try_recv() {
            if let Some(done) = request.done {
                done(Err(Error::Stopped.into()));
            }
        }
    }
}

impl Drop for Writer {
    /// Fails the queued requests, so that no caller waits forever, however the writer ends.
    fn drop(&mut self) {
        self.fail_queued();
    }
}
