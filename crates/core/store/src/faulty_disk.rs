//! In-memory disk with fault injection, for tests and simulations. The same seed gives the same faults.
//!
//! It separates written bytes from durable ones. A crash keeps or loses each unsynced 512-byte sector
//! independently, and keeps the creations, renames and removals since the last sync of their directory up to
//! a random point. Faults are scheduled in advance. The handle is shared, so a test controls the disk while a
//! writer uses it.
//!
//! The tests of `store`, `consensus`, `api` and `http` use it, and the simulation. The code under test gets
//! an injected fault as an I/O error whose text contains `injected`.

mod content;
mod mount;

use crate::disk::Disk;
use content::{Content, SECTOR};
use mount::Mount;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Kind of a disk operation, for the hook of [`FaultyDisk::on_operation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read,
    Write,
    WriteDurable,
    Sync,
    Rename,
    Remove,
    SyncDir,
}

/// Number of operations that a disk has executed, by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Operations {
    pub reads: u64,
    pub writes: u64,
    pub durable_writes: u64,
    pub syncs: u64,
}

/// Marker text in every injected error.
pub const INJECTED: &str = "injected";

type Hook = Arc<dyn Fn(Operation) + Send + Sync>;

/// Control handle of a faulty disk: schedules faults and crashes. The code under test gets
/// [`FaultyDisk::mount`].
#[derive(Clone)]
pub struct FaultyDisk {
    state: Arc<Mutex<DiskState>>,
}

impl FaultyDisk {
    /// Creates an empty disk without faults.
    pub fn new(seed: u64) -> FaultyDisk {
        FaultyDisk {
            state: Arc::new(Mutex::new(DiskState {
                random: Random(seed),
                boot: 0,
                powered: true,
                power_lost_in: None,
                tears_long_write: false,
                fail_write_in: None,
                fail_sync_in: None,
                capacity: u64::MAX,
                is_copy_on_write: false,
                hook: None,
                operations: Operations::default(),
                files: BTreeMap::new(),
                names: BTreeMap::new(),
                names_durable: BTreeMap::new(),
                changes: Vec::new(),
            })),
        }
    }

    /// Returns the disk for the current process. After a crash it must be mounted again: old handles return
    /// errors.
    pub fn mount(&self) -> Arc<dyn Disk> {
        Arc::new(Mount { state: self.state.clone(), boot: self.state.lock().boot })
    }

    /// Simulates a power loss and a restart: unsynced sectors and names are lost or kept at random. Clears
    /// scheduled faults.
    pub fn crash(&self) {
        self.state.lock().crash();
    }

    /// Simulates the death of the process only: everything written stays, and old handles return errors.
    pub fn kill(&self) {
        let mut state = self.state.lock();
        state.boot += 1;
        state.forget_faults();
    }

    /// Schedules a power loss during the `operations`-th change from now (0: the next one). That change takes
    /// effect in part. It and all later calls return errors until [`FaultyDisk::crash`], or
    /// [`FaultyDisk::kill`] to simulate the death of the process only.
    pub fn lose_power_in(&self, operations: u64) {
        self.state.lock().power_lost_in = Some(operations);
    }

    /// Schedules a power loss during the next write of several sectors, of which only the first few reach the
    /// disk. A power loss at a random moment rarely leaves that, because most writes have one sector.
    pub fn tear_next_long_write(&self) {
        self.state.lock().tears_long_write = true;
    }

    /// Returns whether a scheduled power loss has happened.
    pub fn has_lost_power(&self) -> bool {
        !self.state.lock().powered
    }

    /// Schedules an EIO for the `writes`-th write from now (0: the next). The content of its range is then
    /// unknown.
    pub fn fail_write_in(&self, writes: u64) {
        self.state.lock().fail_write_in = Some(writes);
    }

    /// Schedules an EIO for the `syncs`-th sync from now (0: the next), of a file, of a directory or by a
    /// durable write.
    pub fn fail_sync_in(&self, syncs: u64) {
        self.state.lock().fail_sync_in = Some(syncs);
    }

    /// Sets the capacity of the disk. Writes that would exceed it return ENOSPC.
    pub fn set_capacity(&self, bytes: u64) {
        self.state.lock().capacity = bytes;
    }

    /// Makes overwrites need new space too from now on, as on Btrfs, ZFS and thin volumes.
    pub fn copy_on_write(&self) {
        self.state.lock().is_copy_on_write = true;
    }

    /// Calls `hook` before each operation. There a simulation advances its clock, and a test delays a sync.
    pub fn on_operation(&self, hook: impl Fn(Operation) + Send + Sync + 'static) {
        self.state.lock().hook = Some(Arc::new(hook));
    }

    /// Returns the number of operations so far.
    pub fn operations(&self) -> Operations {
        self.state.lock().operations
    }

    /// Returns all file names, sorted.
    pub fn names(&self) -> Vec<String> {
        self.state.lock().names.keys().cloned().collect()
    }

    /// Returns the current bytes of a file, or `None` if it does not exist.
    pub fn bytes(&self, path: &str) -> Option<Vec<u8>> {
        let state = self.state.lock();
        let file = state.file(path)?.lock();
        let mut bytes = vec![0; file.len as usize];
        file.read(&mut bytes, 0);
        Some(bytes)
    }

    /// Replaces the bytes of a file durably, to damage it or to bring in another one.
    pub fn overwrite(&self, path: &str, bytes: &[u8]) {
        let mut state = self.state.lock();
        let content = Content { durable: bytes.to_vec(), len: bytes.len() as u64, unsynced: BTreeMap::new() };
        match state.file(path) {
            Some(file) => *file.lock() = content,
            None => {
                state.create(path, content);
                state.make_names_durable(|_| true);
            }
        }
    }

    /// Flips one bit of a file, to simulate bit rot.
    pub fn flip_bit(&self, path: &str, bit: u64) {
        let mut bytes = self.bytes(path).expect("a file to damage");
        bytes[(bit / 8) as usize] ^= 1 << (bit % 8);
        self.overwrite(path, &bytes);
    }

    /// Copies the disk with its durable and unsynced bytes, but without faults, to try several crashes from
    /// one point.
    pub fn fork(&self, seed: u64) -> FaultyDisk {
        let state = self.state.lock();
        let copy = FaultyDisk::new(seed);
        {
            let mut other = copy.state.lock();
            other.files = state
                .files
                .iter()
                .map(|(number, file)| (*number, Arc::new(Mutex::new(file.lock().clone()))))
                .collect();
            other.names = state.names.clone();
            other.names_durable = state.names_durable.clone();
            other.changes = state.changes.clone();
        }
        copy
    }
}

/// Number of a file, which it keeps through renames, like an inode.
type FileNumber = u64;

struct DiskState {
    random: Random,
    /// Number of restarts. Handles of an earlier one return errors.
    boot: u64,
    powered: bool,
    /// Countdowns of the scheduled faults, in operations of their kind.
    power_lost_in: Option<u64>,
    fail_write_in: Option<u64>,
    fail_sync_in: Option<u64>,
    tears_long_write: bool,
    capacity: u64,
    /// Overwrites need new space too.
    is_copy_on_write: bool,
    hook: Option<Hook>,
    operations: Operations,
    files: BTreeMap<FileNumber, Arc<Mutex<Content>>>,
    /// The names that a process sees.
    names: BTreeMap<String, FileNumber>,
    /// The names without the unsynced `changes`.
    names_durable: BTreeMap<String, FileNumber>,
    /// Creations, renames and removals since the last sync of their directory, the oldest first.
    changes: Vec<NameChange>,
}

#[derive(Clone)]
enum NameChange {
    Bind {
        path: String,
        file: FileNumber,
    },
    /// Atomic, as on journaling file systems: a crash leaves one of the two names, never both or none.
    Rename {
        from: String,
        path: String,
        file: FileNumber,
    },
    Unbind {
        path: String,
    },
}

impl NameChange {
    fn path(&self) -> &str {
        match self {
            NameChange::Bind { path, .. } | NameChange::Rename { path, .. } | NameChange::Unbind { path } => {
                path
            }
        }
    }

    fn apply(self, names: &mut BTreeMap<String, FileNumber>) {
        match self {
            NameChange::Bind { path, file } => drop(names.insert(path, file)),
            NameChange::Rename { from, path, file } => {
                names.remove(&from);
                names.insert(path, file);
            }
            NameChange::Unbind { path } => drop(names.remove(&path)),
        }
    }
}

/// Outcome of an operation that changes the disk.
enum OperationResult {
    Works,
    /// The power fails during the operation.
    PowerLost,
    /// The device returns EIO, and it is unknown what took effect.
    Fails,
}

impl DiskState {
    fn file(&self, path: &str) -> Option<&Arc<Mutex<Content>>> {
        self.files.get(self.names.get(path)?)
    }

    fn create(&mut self, path: &str, content: Content) -> FileNumber {
        let number = self.files.last_key_value().map_or(1, |(number, _)| number + 1);
        self.files.insert(number, Arc::new(Mutex::new(content)));
        self.change(NameChange::Bind { path: path.to_owned(), file: number });
        number
    }

    /// Makes a change of names visible at once, but not durable.
    fn change(&mut self, change: NameChange) {
        change.clone().apply(&mut self.names);
        self.changes.push(change);
    }

    /// Makes the changes of names durable whose path `in_directory` accepts.
    fn make_names_durable(&mut self, in_directory: impl Fn(&str) -> bool) {
        let (synced, kept) = std::mem::take(&mut self.changes)
            .into_iter()
            .partition::<Vec<_>, _>(|change| in_directory(change.path()));
        self.changes = kept;
        for change in synced {
            change.apply(&mut self.names_durable);
        }
    }

    /// Returns the bytes of all files that have a name.
    fn used(&self) -> u64 {
        self.names.values().map(|number| self.files[number].lock().len).sum()
    }

    /// Counts down the scheduled faults, and returns the outcome of an operation.
    fn next_result(&mut self, operation: Operation) -> OperationResult {
        if count_down(&mut self.power_lost_in) {
            self.powered = false;
            return OperationResult::PowerLost;
        }

        let writes = matches!(operation, Operation::Write | Operation::WriteDurable);
        let syncs = matches!(operation, Operation::WriteDurable | Operation::Sync | Operation::SyncDir);

        // Both countdowns must run, even if the other fault is due.
        let write_fails = writes && count_down(&mut self.fail_write_in);
        let sync_fails = syncs && count_down(&mut self.fail_sync_in);
        if write_fails || sync_fails { OperationResult::Fails } else { OperationResult::Works }
    }

    /// Cuts the power if this write is to be torn, and returns the part of it that reaches the disk.
    fn torn_part<'a>(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let sectors = (bytes.len() / SECTOR) as u64;
        if !self.tears_long_write || sectors < 2 {
            return None;
        }

        self.powered = false;
        let kept = 1 + self.random.below(sectors - 1);
        Some(&bytes[..kept as usize * SECTOR])
    }

    fn forget_faults(&mut self) {
        self.powered = true;
        self.power_lost_in = None;
        self.tears_long_write = false;
        self.fail_write_in = None;
        self.fail_sync_in = None;
        self.hook = None;
    }

    fn crash(&mut self) {
        self.boot += 1;
        self.forget_faults();

        // Each unsynced sector survives with the same probability, in sixteenths. All, nothing or any mixture
        // is kept: each finds other bugs.
        let kept_of_16 = [0, 1, 8, 15, 16][self.random.below(5) as usize];
        for file in self.files.values() {
            let mut file = file.lock();
            for number in file.unsynced.keys().copied().collect::<Vec<_>>() {
                if self.random.below(16) < kept_of_16 {
                    file.persist(number);
                }
            }
            file.unsynced.clear();

            // A change of the length that was not synced survives in half of the cases.
            if file.len != file.durable.len() as u64 && self.random.below(2) == 0 {
                let len = file.len as usize;
                file.durable.resize(len, 0);
            }
            file.len = file.durable.len() as u64;
        }

        // Changes of names survive in their order, up to a random point, as in a journal.
        let survivors = self.random.below(self.changes.len() as u64 + 1) as usize;
        for change in std::mem::take(&mut self.changes).into_iter().take(survivors) {
            change.apply(&mut self.names_durable);
        }
        self.names = self.names_durable.clone();

        // No handle survives a crash, so a file without a name is gone.
        let named = self.names.values().copied().collect::<std::collections::BTreeSet<_>>();
        self.files.retain(|number, _| named.contains(number));
    }
}

/// Counts one operation, and returns whether the fault is due. It is due only once.
fn count_down(countdown: &mut Option<u64>) -> bool {
    match countdown {
        Some(0) => {
            *countdown = None;
            true
        }
        Some(left) => {
            *left -= 1;
            false
        }
        None => false,
    }
}

/// Random numbers from a seed (SplitMix64).
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::OpenMode;
    use std::io;

    #[test]
    fn unsynced_sectors_may_tear() {
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..64 {
            let disk = FaultyDisk::new(seed);
            let file = disk.mount().open("a", OpenMode::Create).unwrap();
            disk.mount().sync_dir("").unwrap();
            file.write_durable_at(&[1; 2 * SECTOR], 0).unwrap();
            file.write_at(&[2; 2 * SECTOR], 0).unwrap();
            disk.crash();
            let bytes = disk.bytes("a").unwrap();
            assert!(file.sync().is_err(), "a handle from before the crash is dead");
            seen.insert((bytes[0], bytes[SECTOR]));
        }

        // Each of the two sectors has its old or its new content, in every combination.
        assert_eq!(seen.into_iter().collect::<Vec<_>>(), [(1, 1), (1, 2), (2, 1), (2, 2)]);
    }

    #[test]
    fn long_write_keeps_its_beginning() {
        let disk = FaultyDisk::new(1);
        let file = disk.mount().open("a", OpenMode::Create).unwrap();
        disk.mount().sync_dir("").unwrap();
        file.write_durable_at(&[1; 2 * SECTOR], 0).unwrap();

        disk.tear_next_long_write();
        file.write_durable_at(&[2; SECTOR], 0).unwrap();
        assert!(file.write_durable_at(&[3; 2 * SECTOR], 0).is_err());
        disk.crash();

        let bytes = disk.bytes("a").unwrap();
        assert_eq!((bytes[0], bytes[SECTOR]), (3, 1));
    }

    #[test]
    fn names_are_durable_after_directory_sync() {
        let mut lost = 0;
        for seed in 0..32 {
            let disk = FaultyDisk::new(seed);
            disk.mount().open("d/a", OpenMode::Create).unwrap();
            disk.mount().sync_dir("d").unwrap();
            disk.mount().open("d/b", OpenMode::Create).unwrap();
            disk.crash();
            assert!(disk.bytes("d/a").is_some());
            lost += u32::from(disk.bytes("d/b").is_none());
        }
        assert!((1..32).contains(&lost));
    }

    #[test]
    fn scheduled_faults_occur() {
        let disk = FaultyDisk::new(7);
        let mount = disk.mount();
        let file = mount.open("a", OpenMode::Create).unwrap();

        disk.fail_sync_in(1);
        file.sync().unwrap();
        assert!(file.write_durable_at(b"x", 0).is_err());
        file.sync().unwrap();

        disk.set_capacity(100);
        assert_eq!(file.write_at(&[0; 101], 0).unwrap_err().kind(), io::ErrorKind::StorageFull);

        disk.lose_power_in(0);
        assert!(file.write_at(b"y", 0).is_err());
        assert!(disk.has_lost_power() && file.len().is_err());
    }
}
