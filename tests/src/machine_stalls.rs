//! Measures stalls of the machine itself: a thread wakes up every 10 ms and writes one sector durably.
//!
//! The three nodes and their clients share the processors and the disk of one machine. A delay of a client
//! counts against a node only as far as it exceeds the delay of this thread, which waits for no node.
//!
//! One round of the thread is a *beat*. A *stall* is the time by which a beat ends later than it was due.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// Pause between two beats: short enough to notice any stall that matters, and long enough to cause none.
const PAUSE: Duration = Duration::from_millis(10);

/// Shortest stall that is recorded.
const STALL_MIN: Duration = Duration::from_millis(5);

/// Data that a beat writes.
const SECTOR: [u8; 512] = [0; 512];

pub struct StallMonitor {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    beats: Mutex<Beats>,
}

#[derive(Default)]
struct Beats {
    /// End and length of each stall.
    slow: Vec<(Instant, Duration)>,
    /// Time at which the present beat was due.
    due: Option<Instant>,
}

impl StallMonitor {
    /// Starts the thread, which writes to the disk that holds the clusters' data until this is dropped.
    pub fn start() -> Result<Self> {
        let file = tempfile::tempfile().context("the pulse has no file")?;
        let shared = Arc::new(Shared::default());
        let beating = Arc::clone(&shared);
        let thread = thread::Builder::new().name("pulse".into()).spawn(move || beat(&beating, &file))?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Returns the longest stall that overlaps with `from..=to`.
    pub fn longest_stall(&self, from: Instant, to: Instant) -> Duration {
        let beats = self.shared.beats.lock().unwrap_or_else(PoisonError::into_inner);

        // A beat that has not ended counts with its delay so far.
        let present = beats.due.map(|due| (Instant::now(), due.elapsed()));
        let stalls = beats.slow.iter().copied().chain(present);

        let overlapping = stalls.filter(|(end, length)| *end >= from && *end - *length <= to);
        overlapping.map(|(_, length)| length).max().unwrap_or_default()
    }
}

impl Drop for StallMonitor {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // The thread panics only if the disk fails, which the nodes report better.
            let _ = thread.join();
        }
    }
}

/// Sleeps and writes a sector until the monitor is dropped, and records each round that ends late.
fn beat(shared: &Shared, file: &File) {
    let beats = || shared.beats.lock().unwrap_or_else(PoisonError::into_inner);
    while !shared.stop.load(Ordering::Relaxed) {
        let due = Instant::now() + PAUSE;
        beats().due = Some(due);

        // The sleep ends late if the processors are busy, and the write if the disk is.
        thread::sleep(PAUSE);
        file.write_all_at(&SECTOR, 0).and_then(|()| file.sync_data()).expect("the disk takes a sector");

        let stalled = due.elapsed();
        let mut beats = beats();
        beats.due = None;
        if stalled >= STALL_MIN {
            beats.slow.push((Instant::now(), stalled));
        }
    }
}
