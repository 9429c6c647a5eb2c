//! Data that a node keeps when its process ends: the simulated disk, and the state store beside it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use store::{Changes, FaultyDisk, MemoryState, StateStore, StoredVersion};
use tokio::sync::watch;
use tokio::time::sleep;

/// Duration of a sync. The fault `SlowDisk` raises it, and during a `DiskStall` no sync completes.
#[derive(Default)]
pub(crate) struct SyncTime {
    duration_us: AtomicU64,
    stalled_since: watch::Sender<Option<Duration>>,
}

impl SyncTime {
    pub(crate) fn set(&self, time: Duration) {
        self.duration_us.store(time.as_micros() as u64, Ordering::Relaxed);
    }

    /// Begins a stall, or ends it with `None`.
    pub(crate) fn set_stalled_since(&self, since: Option<Duration>) {
        self.stalled_since.send_replace(since);
    }

    pub(crate) fn stalled_since(&self) -> Option<Duration> {
        *self.stalled_since.borrow()
    }

    pub(crate) async fn wait(&self) {
        sleep(Duration::from_micros(self.duration_us.load(Ordering::Relaxed))).await;
        // The sender is in `self`.
        let _ = self.stalled_since.subscribe().wait_for(Option::is_none).await;
    }
}

/// The data directory of a node.
#[derive(Clone)]
pub(crate) struct Directory {
    pub(crate) disk: FaultyDisk,
    pub(crate) state: KeptState,
}

impl Directory {
    pub(crate) fn new(seed: u64) -> Self {
        Self { disk: FaultyDisk::new(seed), state: KeptState::default() }
    }
}

/// State store that outlives its process. After a power cut it may be empty or, which is worse, differ
/// slightly from what was written.
#[derive(Clone, Default)]
pub(crate) struct KeptState(Arc<Mutex<Kept>>);

#[derive(Default)]
struct Kept {
    now: MemoryState,
    /// Tree, key and old value of each row that the last write replaced or removed.
    replaced: Vec<(String, Vec<u8>, Vec<u8>)>,
}

impl KeptState {
    pub(crate) fn forget(&self) {
        *self.0.lock() = Kept::default();
    }

    /// Reverts one row of the last write to its old value. Only the digest can reveal it.
    pub(crate) fn tear(&self, random: &mut StdRng) {
        let mut kept = self.0.lock();
        let mut now = BTreeMap::new();
        for table in wire::TABLES {
            let mut keep = |key: &[u8], value: &[u8]| drop(now.insert((table, key.to_vec()), value.to_vec()));
            kept.now.scan(table, &mut keep).expect("reading memory cannot fail");
        }

        // A row can be torn only if its old value differs from its present one.
        let is_stale = |(table, key, value): &&(String, Vec<u8>, Vec<u8>)| {
            now.get(&(table.as_str(), key.clone())).is_some_and(|other| other != value)
        };
        let stale = kept.replaced.iter().filter(is_stale).choose(random).cloned();

        // The version stays as it is, so the store still looks complete.
        let stored = kept.now.load().expect("reading memory cannot fail");
        if let (Some(stored), Some((table, key, value))) = (stored, stale) {
            let mut torn = Changes::default();
            torn.put(&table, key, value);
            kept.now.write(&torn, stored).expect("it was written before");
        }
    }
}

impl StateStore for KeptState {
    fn load(&mut self) -> Result<Option<StoredVersion>, store::Error> {
        self.0.lock().now.load()
    }

    fn confirm(&mut self) -> Result<(), store::Error> {
        self.0.lock().now.confirm()
    }

    fn write(&mut self, changes: &Changes, stored: StoredVersion) -> Result<(), store::Error> {
        let mut kept = self.0.lock();
        kept.replaced = kept.now.replaced_by(changes);
        kept.now.write(changes, stored)
    }

    fn scan(&self, tree: &str, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), store::Error> {
        self.0.lock().now.scan(tree, each)
    }

    fn rebuild(&mut self) -> Result<(), store::Error> {
        self.0.lock().now.rebuild()
    }

    fn flush(&mut self) -> Result<(), store::Error> {
        self.0.lock().now.flush()
    }
}
