//! State store: a copy of the applied state beside the log, for a fast restart. Changed rows are written about every
//! second.
//!
//! It is a cache of what the log has decided. It may lag behind or be lost, and is never ahead. It is read once, at
//! start, and used only if the log holds the very entry at which the stored state stands, and if its rows have the
//! digest that was written with them.
//!
//! It holds up nothing. The machine records which rows change, which costs little, and hands them over between two
//! batches. When more rows change than can be written cheaply, the store lags. When the state stops recording changes,
//! the whole state is written once the load has been so low, for so long, that the store can follow it afterwards.
//!
//! The store is opened at every start, and the writer runs as a task. A store that cannot be used is emptied, and the state comes
//! from snapshot and log. After a failed write nothing more is written until the next start.

use std::io;
use std::sync::Arc;

use domain::Extent;
use domain::limits::TOUCHED_ROWS_MAX;
use domain::{Changes, Digest, State, TakenChanges};
use parking_lot::Mutex;
use planted::Bug;
use store::{StateStore, StoredVersion, Wal};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use wire::StateDecoder;

use crate::limits::{
    STATE_BYTES_PER_PART_MAX, STATE_ENTRIES_BEHIND_MAX, STATE_FINISH_TIMEOUT, STATE_REBUILD_INTERVAL,
    STATE_REBUILD_ROWS_PER_SECOND, STATE_ROWS_LAST_MAX, STATE_ROWS_PER_PART_MAX, STATE_ROWS_PER_WRITE_MAX,
    STATE_WRITE_INTERVAL,
};
use crate::shared::Shared;
use crate::storage::machine::{decode_meta, digest_of, encode_meta};
use crate::storage::raft::Raft;
use crate::types::{LogId, SnapshotMeta, raft_id, stored_id};

/// Tree and key under which the store keeps the log position of its state, encoded as in a snapshot.
const PLACE: &str = "place";
const META: &[u8] = b"meta";

/// The state from a store, and its log position.
pub(crate) struct Restored {
    pub(crate) state: State,
    pub(crate) meta: SnapshotMeta,
}

/// Changes of the state that the machine handed over, at one log position.
pub(crate) struct MachineChanges {
    pub(crate) last_applied: LogId,
    pub(crate) changes: TakenChanges,
    pub(crate) digest: Digest,
    pub(crate) meta: SnapshotMeta,
}

/// Reads the state that this node stored before its restart, and discards it if it cannot be used. Returns no store if
/// even that fails: the node works without one.
pub(crate) async fn open(
    shared: &Shared,
    wal: &Wal,
    mut store: Box<dyn StateStore>,
) -> Option<(Box<dyn StateStore>, Option<Restored>)> {
    let (wal, metrics) = (wal.clone(), shared.metrics.clone());
    let open = move || {
        let restored = read(&mut *store, &wal).or_else(|error| {
            tracing::warn!(%error, "the state store cannot be used; rebuilding the state from snapshot and log");
            metrics.state_discarded.add(1);
            store.rebuild().map(|()| None)
        })?;
        store.confirm()?;
        Ok::<_, store::Error>((store, restored))
    };
    match shared.environment.blocking("read state store", open).await? {
        Ok((store, restored)) => {
            if let Some(restored) = &restored {
                let index = restored.meta.last_log_id.map(|id| id.index);
                tracing::info!(
                    index,
                    keys = restored.state.key_count(),
                    "restored the state from the state store"
                );
            }
            Some((store, restored))
        }
        Err(error) => {
            tracing::error!(%error, "the state store failed; continuing without it");
            None
        }
    }
}

fn read(store: &mut dyn StateStore, wal: &Wal) -> io::Result<Option<Restored>> {
    let Some(StoredVersion { last_applied, digest }) = store.load().map_err(io::Error::other)? else {
        return Ok(None);
    };
    // The entry is missing if the store is ahead of the log, behind what was purged, or from another log.
    if wal.id_at(last_applied.index) != Some(last_applied) && !planted::is_active(Bug::StateStoreTrusted) {
        if wal.log_state().purged.is_some_and(|purged| last_applied.index < purged.index) {
            // This is no damage: the store has lagged under load.
            tracing::info!("the state store is older than the log; using the snapshot");
            return store.rebuild().map(|()| None).map_err(io::Error::other);
        }
        let (first, last) = (wal.first().unwrap_or_default(), wal.log_state().last.unwrap_or_default());
        return Err(io::Error::other(format!(
            "it ends at entry {last_applied}, which is not in the log (entries {first} to {last})"
        )));
    }
    let mut decoder = StateDecoder::new();
    for table in wire::TABLES {
        scan(store, table, |value| decoder.push(value).map_err(io::Error::other))?;
    }
    let mut meta = None;
    scan(store, PLACE, |value| {
        meta = Some(decode_meta(value)?);
        Ok(())
    })?;
    let meta = meta.filter(|meta| meta.last_log_id == Some(raft_id(last_applied)));
    let meta = meta.ok_or_else(|| io::Error::other("its log position contradicts its metadata"))?;
    let (image, _) = decoder.finish().map_err(io::Error::other)?;
    let digest = if planted::is_active(Bug::StateStoreTrusted) { digest_of(&image) } else { Digest(digest) };
    let state = State::from_image(image, digest).map_err(io::Error::other)?;
    Ok(Some(Restored { state, meta }))
}

/// Passes every value of a tree to `each`, in the order of keys, up to the first that is refused.
fn scan(store: &dyn StateStore, tree: &str, mut each: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let mut result = Ok(());
    let mut next = |_: &[u8], value: &[u8]| {
        if result.is_ok() {
            result = each(value);
        }
    };
    store.scan(tree, &mut next).map_err(io::Error::other)?;
    result
}

/// Writes the changes of the state to a state store.
pub(crate) struct StateWriter {
    shared: Arc<Shared>,
    raft: Raft,
    wal: Wal,
    store: Arc<Mutex<Box<dyn StateStore>>>,
    /// Locked for the whole of a write, because changes must be written in order.
    progress: tokio::sync::Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// Index of the entry at which the stored state stands.
    index: u64,
    /// Changes that the state had recorded at the last check.
    noted: u64,
    calm: Calm,
    rebuilt: Option<Instant>,
    /// Whether writing has ended: the store failed, or this node stops.
    over: bool,
}

/// The latest seconds in which, together, no more rows have changed than the state keeps track of.
#[derive(Default)]
struct Calm {
    seconds: u64,
    changed_rows: u64,
}

impl Calm {
    fn add_second(&mut self, load: u64) {
        self.seconds += 1;
        self.changed_rows += load;
        if self.changed_rows > TOUCHED_ROWS_MAX as u64 {
            *self = Self::default();
        }
    }

    /// Whether it has lasted as long as writing a whole state of `rows` takes. Under more load the changes during that write
    /// would call for the next one.
    fn outlasts_rebuild(&self, rows: usize) -> bool {
        self.seconds >= rows as u64 / STATE_REBUILD_ROWS_PER_SECOND
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Plan {
    /// There is too little to write.
    Rest,
    /// A write would cost too much now.
    Lag,
    Write,
}

impl StateWriter {
    pub(crate) fn new(shared: Arc<Shared>, raft: Raft, wal: Wal, store: Box<dyn StateStore>) -> Arc<Self> {
        let store = Arc::new(Mutex::new(store));
        Arc::new(Self { shared, raft, wal, store, progress: tokio::sync::Mutex::default() })
    }

    /// Writes about every second. Runs for the life of the process.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut every = interval(STATE_WRITE_INTERVAL);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            every.tick().await;
            let mut progress = self.progress.lock().await;
            if progress.over {
                return;
            }
            if self.shared.out_of_service() {
                return self.discard(&mut progress).await;
            }
            let (extent, rows) = self.sizes();
            let behind = self.shared.applied.borrow().index.saturating_sub(progress.index);
            let load = extent.noted.saturating_sub(progress.noted);
            progress.noted = extent.noted;
            progress.calm.add_second(load);
            let may_rebuild = progress.calm.outlasts_rebuild(rows)
                && progress.rebuilt.is_none_or(|at| at.elapsed() >= STATE_REBUILD_INTERVAL);
            match plan(extent, load, behind, may_rebuild) {
                Plan::Rest => {}
                Plan::Lag => self.shared.metrics.state_writes_put_off.add(1),
                Plan::Write => self.write(&mut progress).await,
            }
        }
    }

    /// Returns the extent of the changes, and the number of rows in the large tables of the state.
    fn sizes(&self) -> (Extent, usize) {
        let state = self.shared.state.read();
        let orders = state.orders();
        (state.extent(), state.key_count() + state.outcome_count() + orders.len() + orders.tombstone_count())
    }

    /// Makes a last write, and makes it durable, for an orderly stop. Skips it if it would take long: a supervisor
    /// kills a process that stops too slowly, and the log has everything.
    pub(crate) async fn finish(&self) {
        if timeout(STATE_FINISH_TIMEOUT, self.write_last()).await.is_err() {
            tracing::warn!(limit = ?STATE_FINISH_TIMEOUT, "the last write to the state store took too long; the next start applies more of the log");
        }
    }

    async fn write_last(&self) {
        let mut progress = self.progress.lock().await;
        if progress.over {
            return;
        }
        if self.shared.out_of_service() {
            return self.discard(&mut progress).await;
        }
        progress.over = true;
        let (extent, rows) = self.sizes();
        if extent.everything && rows > STATE_ROWS_LAST_MAX {
            tracing::info!(
                rows,
                "the state store lags too far for a last write; the next start applies more of the log"
            );
            return;
        }
        self.write(&mut progress).await;
        let store = self.store.clone();
        let flushed =
            self.shared.environment.blocking("flush state store", move || store.lock().flush()).await;
        if let Some(Err(error)) = flushed {
            tracing::warn!(%error, "cannot flush the state store");
        }
    }

    /// Empties the store, because this node's state is wrong. The next start must begin with what the log says.
    async fn discard(&self, progress: &mut Progress) {
        progress.over = true;
        self.shared.metrics.state_discarded.add(1);
        let store = self.store.clone();
        let discard = move || {
            let mut store = store.lock();
            store.rebuild()?;
            store.confirm()
        };
        let discarded = self.shared.environment.blocking("discard state store", discard).await;
        if let Some(Err(error)) = discarded {
            tracing::error!(%error, "cannot empty a state store that is known to be wrong");
        }
    }

    async fn write(&self, progress: &mut Progress) {
        let wal = self.wal.clone();
        let taken = self.raft.with_state_machine(move |machine| {
            let taken = machine.take_changes(&wal);
            Box::pin(std::future::ready(taken))
        });
        // Raft has stopped, or the log of this node does not reach the applied position yet. The next tick tries again.
        let Ok(Some(taken)) = taken.await else { return };
        let (index, everything) =
            (taken.last_applied.index, matches!(taken.changes, TakenChanges::Everything(_)));
        let store = self.store.clone();
        let cluster_id = self.shared.cluster_id.get().copied().unwrap_or_default();
        let write = move || write(&mut **store.lock(), taken, cluster_id);
        match self.shared.environment.blocking("write state store", write).await {
            Some(Ok(rows)) => {
                progress.index = index;
                if everything {
                    progress.rebuilt = Some(Instant::now());
                    self.shared.metrics.state_rebuilds.add(1);
                }
                self.shared.metrics.state_rows_written.add(rows);
            }
            // The changes that were taken are lost to the store, so it must not get later ones.
            Some(Err(error)) => {
                tracing::error!(%error, "the state store failed; the next start rebuilds the state");
                progress.over = true;
            }
            None => progress.over = true,
        }
    }
}

fn plan(extent: Extent, load: u64, behind: u64, may_rebuild: bool) -> Plan {
    if load > STATE_ROWS_PER_WRITE_MAX || extent.everything && !may_rebuild {
        Plan::Lag
    } else if !extent.everything && extent.rows == 0 && behind < STATE_ENTRIES_BEHIND_MAX {
        Plan::Rest
    } else {
        Plan::Write
    }
}

/// Writes the changes to the store and returns the number of rows.
fn write(
    store: &mut dyn StateStore,
    taken: MachineChanges,
    cluster_id: [u8; 16],
) -> Result<u64, store::Error> {
    let MachineChanges { last_applied, changes, digest, meta } = taken;
    let changes = Changes::from(changes);
    let stored = StoredVersion { last_applied: stored_id(&last_applied), digest: digest.0 };
    if changes.everything {
        store.rebuild()?;
    }
    let (mut rows, mut bytes, mut written) = (store::Changes::default(), 0, 0);
    for row in wire::encode_changes(&changes, digest) {
        bytes += row.key.len() + row.value.as_ref().map_or(0, Vec::len);
        match row.value {
            Some(value) => rows.put(row.table, row.key, value),
            None => rows.delete(row.table, row.key),
        }

        // All rows at once would be another copy of the state. The log position comes last, so a start discards a partial write.
        if rows.len() >= STATE_ROWS_PER_PART_MAX || bytes >= STATE_BYTES_PER_PART_MAX {
            written += rows.len();
            bytes = 0;
            store.write(&std::mem::take(&mut rows), stored)?;
        }
    }
    rows.put(PLACE, META, encode_meta(&meta, changes.single.level, cluster_id));
    store.write(&rows, stored)?;
    if changes.everything {
        store.confirm()?;
    }
    Ok((written + rows.len()) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_lags_under_load_and_skips_idle() {
        const FEW: Extent = Extent { noted: 0, rows: 9, everything: false };
        const NONE: Extent = Extent { noted: 0, rows: 0, everything: false };
        const ALL: Extent = Extent { noted: 0, rows: 0, everything: true };
        for (extent, load, behind, may_rebuild, expected) in [
            (FEW, 9, 1, false, Plan::Write),
            (FEW, STATE_ROWS_PER_WRITE_MAX, 1, true, Plan::Write),
            (FEW, STATE_ROWS_PER_WRITE_MAX + 1, 1, true, Plan::Lag),
            (NONE, 0, 0, true, Plan::Rest),
            (NONE, 0, STATE_ENTRIES_BEHIND_MAX - 1, true, Plan::Rest),
            (NONE, 0, STATE_ENTRIES_BEHIND_MAX, true, Plan::Write),
            (ALL, 0, 0, true, Plan::Write),
            (ALL, 0, 0, false, Plan::Lag),
            (ALL, STATE_ROWS_PER_WRITE_MAX + 1, 0, true, Plan::Lag),
        ] {
            let plan = plan(extent, load, behind, may_rebuild);
            assert_eq!(plan, expected, "{extent:?} {load} {behind} {may_rebuild}");
        }
    }

    #[test]
    fn large_state_is_rebuilt_only_in_lasting_calm() {
        let first_second = |rows: usize, loads: &[u64]| {
            let mut calm = Calm::default();
            (1..=3600).zip(loads.iter().cycle()).find_map(|(second, load)| {
                calm.add_second(*load);
                calm.outlasts_rebuild(rows).then_some(second)
            })
        };
        let full = domain::limits::TOMBSTONES_MAX;
        assert_eq!(first_second(1000, &[0]), Some(1));
        assert_eq!(first_second(full, &[0]), Some(32));
        assert_eq!(first_second(full, &[2048]), Some(32));
        assert_eq!(first_second(full, &[2049]), None);
        assert_eq!(first_second(full, &[9000, 9000, 9000, 0]), None, "a quiet second is no calm");
    }
}
