//! Snapshots: the state at a log index, in a block file that is published atomically as
//! `snap/<term>-<index>.snap`.
//!
//! A snapshot is a block file. While the disk is full, the caller tries to write it again every 5 s. A
//! damaged one is an error that names the file, and a node that needs it does not start.

use crate::block_file::{BlockFile, BlockWriter};
use crate::disk::{Disk, publish};
use crate::error::{Error, IoErrorContext};
use crate::limits::SNAPSHOTS_KEPT;
use crate::log::LogId;
use parking_lot::Mutex;
use planted::Bug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const DIRECTORY: &str = "snap";
const SUFFIX: &str = ".snap";
const TEMPORARY: &str = ".tmp";

/// Finished snapshot. Its id is the last log entry that it includes, and its metadata is the caller's.
pub type Snapshot = BlockFile;

/// Directory of snapshots.
#[derive(Clone)]
pub struct Snapshots {
    disk: Arc<dyn Disk>,
    /// Number of writers so far. It makes temporary names unique, because two writers can write the same
    /// snapshot id at a time.
    writers: Arc<AtomicU64>,
    /// Held while a snapshot is published and older ones are removed: of two writers that finish at a time,
    /// neither must remove a file that the other is about to remove or open. Readers never take it.
    finishing: Arc<Mutex<()>>,
}

impl Snapshots {
    /// Opens the directory and removes unfinished snapshots.
    pub fn open(disk: Arc<dyn Disk>) -> Result<Snapshots, Error> {
        disk.open_dir(DIRECTORY).context(|| format!("opening the directory {DIRECTORY}"))?;
        let snapshots = Snapshots { disk, writers: Arc::default(), finishing: Arc::default() };
        for name in snapshots.names()?.iter().filter(|name| name.ends_with(TEMPORARY)) {
            snapshots.remove(&format!("{DIRECTORY}/{name}"))?;
        }
        Ok(snapshots)
    }

    /// Starts a snapshot. It exists only after [`SnapshotWriter::finish`].
    pub fn create(&self, id: LogId) -> Result<SnapshotWriter, Error> {
        let writer = self.writers.fetch_add(1, Ordering::Relaxed);
        let temporary = format!("{DIRECTORY}/{id}.{writer}{TEMPORARY}");

        // If the removal fails, the next start removes the file.
        let blocks = BlockWriter::create(&*self.disk, &temporary, id)
            .inspect_err(|_| drop(self.disk.remove(&temporary)))?;
        Ok(SnapshotWriter { snapshots: self.clone(), id, temporary, blocks, is_published: false })
    }

    /// Returns the latest snapshot after it has verified head, trailer and metadata. Blocks are verified when
    /// they are read.
    ///
    /// Fails with [`Error::Corrupt`] if it is damaged. The caller decides whether to fall back to an older
    /// one, with [`Snapshots::ids`] and [`Snapshots::get`]: only it knows how far back the log reaches.
    pub fn latest(&self) -> Result<Option<Snapshot>, Error> {
        let Some(id) = self.ids()?.last().copied() else { return Ok(None) };
        match self.get(id) {
            // A newer one was finished after the listing, and this one was pruned.
            Err(_) if self.ids()?.last().is_some_and(|newest| *newest > id) => self.latest(),
            found => found.map(Some),
        }
    }

    /// Returns the ids of all snapshots, ascending, including damaged ones.
    pub fn ids(&self) -> Result<Vec<LogId>, Error> {
        let mut ids: Vec<LogId> = self.names()?.iter().filter_map(|name| parse_name(name)).collect();
        ids.sort_unstable();
        Ok(ids)
    }

    /// Opens a snapshot.
    pub fn get(&self, id: LogId) -> Result<Snapshot, Error> {
        BlockFile::open(&*self.disk, &path(id), id)
    }

    /// Removes a snapshot, such as a damaged one that the caller can do without.
    pub fn discard(&self, id: LogId) -> Result<(), Error> {
        self.remove(&path(id))
    }

    /// Removes all but the latest to free space. An open snapshot stays readable.
    pub fn keep_latest(&self) -> Result<(), Error> {
        let _finishing = self.finishing.lock();
        self.prune(1, None)
    }

    /// Removes all but the `kept` latest and the one just made.
    fn prune(&self, kept: usize, made: Option<LogId>) -> Result<(), Error> {
        let ids = self.ids()?;
        for &id in ids.iter().rev().skip(kept) {
            // Concurrent writers can have finished newer ones, and the writer of `made` has yet to open it.
            if Some(id) != made {
                self.discard(id)?;
            }
        }
        Ok(())
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        self.disk
            .remove(path)
            .and_then(|()| self.disk.sync_dir(DIRECTORY))
            .context(|| format!("removing {}", self.disk.locate(path)))
    }

    fn names(&self) -> Result<Vec<String>, Error> {
        self.disk.list(DIRECTORY).context(|| format!("listing {DIRECTORY}"))
    }
}

/// Writer of a snapshot. If it is dropped unfinished, its file is removed.
pub struct SnapshotWriter {
    snapshots: Snapshots,
    id: LogId,
    temporary: String,
    blocks: BlockWriter,
    is_published: bool,
}

impl SnapshotWriter {
    /// Appends a block of at most [`SNAPSHOT_BLOCK_BYTES_MAX`](crate::limits::SNAPSHOT_BLOCK_BYTES_MAX)
    /// bytes.
    pub fn write_block(&mut self, raw: &[u8]) -> Result<(), Error> {
        self.blocks.write_block(raw)
    }

    /// Completes the file and publishes it durably, then prunes old snapshots.
    pub fn finish(mut self, meta: &[u8]) -> Result<Snapshot, Error> {
        self.blocks.end(meta)?;

        // Held until the snapshot is open, so that a concurrent writer cannot prune it before.
        let finishing = self.snapshots.finishing.clone();
        let _finishing = finishing.lock();
        // A deliberate bug that only tests switch on: the snapshot gets its name without being durable.
        if planted::is_active(Bug::PurgeBeforeSnapshot) {
            let what = || format!("renaming {}", self.snapshots.disk.locate(&self.temporary));
            self.snapshots.disk.rename(&self.temporary, &path(self.id)).context(what)?;
        } else {
            self.blocks.sync()?;
            publish(&*self.snapshots.disk, DIRECTORY, &self.temporary, &path(self.id))?;
        }
        self.is_published = true;

        self.snapshots.prune(SNAPSHOTS_KEPT, Some(self.id))?;
        self.snapshots.get(self.id)
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if !self.is_published {
            // If this fails, the next start removes the file.
            let _ = self.snapshots.disk.remove(&self.temporary);
        }
    }
}

fn path(id: LogId) -> String {
    format!("{DIRECTORY}/{id}{SUFFIX}")
}

fn parse_name(name: &str) -> Option<LogId> {
    let (term, index) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    let id = LogId { term: term.parse().ok()?, index: index.parse().ok()? };
    // Rejects names that this program never writes, such as with a sign or leading zeros.
    (format!("{id}{SUFFIX}") == name).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faulty_disk::FaultyDisk;
    use crate::limits::SNAPSHOT_BLOCK_BYTES_MAX;

    const fn id(index: u64) -> LogId {
        LogId { term: 3, index }
    }

    fn write(disk: &FaultyDisk, index: u64) -> Result<Snapshot, Error> {
        let mut writer = Snapshots::open(disk.mount())?.create(id(index))?;
        for block in content(index) {
            writer.write_block(&block)?;
        }
        writer.finish(format!("members at {index}").as_bytes())
    }

    fn content(index: u64) -> Vec<Vec<u8>> {
        (0..3).map(|block| vec![(index + block) as u8; 700 * block as usize]).collect()
    }

    fn read(snapshot: &Snapshot) -> Vec<Vec<u8>> {
        snapshot.blocks().map(|block| block.unwrap().to_vec()).collect()
    }

    #[test]
    fn concurrent_writers_all_finish() {
        let snapshots = Snapshots::open(FaultyDisk::new(1).mount()).unwrap();
        let next = AtomicU64::new(1);
        let finish_many = || {
            for _ in 0..300 {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let finished = snapshots.create(id(index)).unwrap().finish(b"members").unwrap();
                assert_eq!(finished.id, id(index));
                assert!(snapshots.latest().unwrap().is_some());
            }
        };

        // Each writer prunes when it finishes, and must not remove a file that another one is about to open.
        std::thread::scope(|scope| (0..3).for_each(|_| drop(scope.spawn(finish_many))));
        let kept = snapshots.ids().unwrap();
        assert!(kept.ends_with(&[id(899), id(900)]), "{kept:?}");
    }

    #[test]
    fn latest_two_snapshots_are_kept() {
        let disk = FaultyDisk::new(1);
        let first = write(&disk, 9).unwrap();
        write(&disk, 10).unwrap();
        write(&disk, 100).unwrap();
        let snapshots = Snapshots::open(disk.mount()).unwrap();
        assert_eq!(snapshots.ids().unwrap(), [id(10), id(100)]);
        let latest = snapshots.latest().unwrap().unwrap();
        assert_eq!((latest.id, &latest.meta[..], latest.block_count()), (id(100), &b"members at 100"[..], 3));
        assert_eq!(read(&latest), content(100));
        assert_eq!(read(&first), content(9), "a pruned snapshot stays readable while it is held");
    }

    #[test]
    fn oversized_block_is_refused() {
        let snapshots = Snapshots::open(FaultyDisk::new(1).mount()).unwrap();
        let mut writer = snapshots.create(id(1)).unwrap();
        let error = writer.write_block(&vec![0; SNAPSHOT_BLOCK_BYTES_MAX + 1]).unwrap_err();
        assert!(matches!(error, Error::TooLarge { .. }));
    }

    #[test]
    fn unfinished_snapshot_is_removed() {
        let disk = FaultyDisk::new(1);
        drop(Snapshots::open(disk.mount()).unwrap().create(id(1)).unwrap());
        assert_eq!(disk.names(), Vec::<String>::new());
    }

    #[test]
    fn opened_snapshots_survive_power_loss() {
        let mut found = 0;
        for seed in 0..32 {
            let disk = FaultyDisk::new(seed);
            write(&disk, 5).unwrap();
            let snapshots = Snapshots::open(disk.mount()).unwrap();
            let writer = snapshots.create(id(6)).unwrap();
            // Either the sync of the file fails, or that of the directory after the rename.
            disk.fail_sync_in(seed % 2);
            assert!(writer.finish(b"").is_err());
            disk.kill();

            // A restarted process relies on the snapshots that it sees, so a later power loss must keep them.
            let seen = Snapshots::open(disk.mount()).unwrap().ids().unwrap();
            found += usize::from(seen.contains(&id(6)));
            disk.crash();
            assert_eq!(Snapshots::open(disk.mount()).unwrap().ids().unwrap(), seen, "seed {seed}");
        }
        // The snapshot has its name in the runs in which only the sync of the directory failed: every second.
        assert_eq!(found, 16);
    }

    #[test]
    fn flipped_bit_is_refused_by_file() {
        let disk = FaultyDisk::new(1);
        let bits = write(&disk, 5).unwrap().len() * 8;
        for bit in 0..bits {
            disk.flip_bit("snap/3-5.snap", bit);
            let snapshots = Snapshots::open(disk.mount()).unwrap();
            let result = snapshots.latest().and_then(|latest| latest.unwrap().verify());
            let Err(Error::Corrupt { file, .. }) = result else { panic!("bit {bit}: {result:?}") };
            assert!(file.ends_with("snap/3-5.snap"));
            disk.flip_bit("snap/3-5.snap", bit);
        }
    }

    #[test]
    fn crash_leaves_old_or_new_snapshot() {
        // Power fails at each disk operation in turn, until the snapshot is finished before that.
        let mut old = 0;
        let mut new = 0;
        for point in 0.. {
            let disk = FaultyDisk::new(point);
            write(&disk, 5).unwrap();
            disk.lose_power_in(point);
            let finished = write(&disk, 6).is_ok();
            let power_lost = disk.has_lost_power();
            disk.crash();

            let latest = Snapshots::open(disk.mount()).unwrap().latest().unwrap().unwrap();
            assert!(!finished || latest.id == id(6), "point {point}");
            assert_eq!(read(&latest), content(latest.id.index), "point {point}");

            if latest.id == id(5) {
                old += 1
            } else {
                new += 1
            }
            if !power_lost {
                break;
            }
        }
        assert!(old > 0 && new > 0);
    }
}
