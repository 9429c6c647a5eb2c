//! Disk of the operating system: a data directory that is locked for one process, or a directory of backups
//! that many share.
//!
//! `tenure` opens it at every start of a node or of the simulated exchange, and for a command on a stopped
//! node. A second process is refused with [`Error::Locked`] and ends, because two writers would destroy the
//! log.

#[cfg(target_os = "linux")]
use crate::direct_io::DirectIo;
use crate::disk::{Disk, DiskFile, OpenMode, Space};
use crate::error::{Error, IoErrorContext};
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Name of the lock file. Its content has no meaning.
const LOCK_FILE: &str = "LOCK";

const ROOT_UID: u32 = 0;

/// Copy-on-write file systems by their `statfs` number: Btrfs, ZFS and bcachefs.
#[cfg(target_os = "linux")]
const COPY_ON_WRITE: [rustix::fs::FsWord; 3] = [0x9123_683E, 0x2FC1_2FC1, 0xCA45_1A4E];

/// Directory of the operating system.
#[derive(Debug)]
pub struct RealDisk {
    root: PathBuf,
    /// Lock of this process; `None` for a shared directory. The kernel releases it with the file, even if the
    /// process is killed, so there are no stale locks.
    lock: Option<File>,
}

impl RealDisk {
    /// Creates the directory if it does not exist, and locks it until the disk is dropped. Fails with
    /// [`Error::Locked`] if another process has the lock.
    pub fn open(root: impl AsRef<Path>) -> Result<RealDisk, Error> {
        let root = root.as_ref().to_path_buf();
        fs::create_dir_all(&root).context(|| format!("creating the directory {}", root.display()))?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(root.join(LOCK_FILE))
            .context(|| format!("opening the lock file in {}", root.display()))?;

        match lock.try_lock() {
            Ok(()) => Ok(RealDisk { root, lock: Some(lock) }),
            Err(TryLockError::WouldBlock) => Err(Error::Locked { directory: root.display().to_string() }),
            Err(TryLockError::Error(source)) => {
                Err(Error::Io { what: format!("locking {}", root.display()), source })
            }
        }
    }

    /// Returns a directory that other processes and machines may use at the same time. They never write a
    /// file that has its final name, so such a file is opened read-only. Directories and files that are
    /// created belong to their owner alone. Creates nothing by itself.
    pub fn shared(root: impl AsRef<Path>) -> RealDisk {
        RealDisk { root: root.as_ref().to_path_buf(), lock: None }
    }

    /// Returns whether a process has opened this data directory. `None` if this user cannot find out.
    pub fn is_in_use(root: &Path) -> Option<bool> {
        match File::open(root.join(LOCK_FILE)) {
            // A shared lock fails while the owner has its exclusive one, and is released with `lock`.
            Ok(lock) => Some(lock.try_lock_shared().is_err()),
            Err(error) => (error.kind() == io::ErrorKind::NotFound).then_some(false),
        }
    }

    fn is_shared(&self) -> bool {
        self.lock.is_none()
    }

    /// In a shared directory, gives a path that root has created to the owner of the directory, so that the
    /// owner's next run can read it.
    fn keep_owner(&self, path: &str) -> io::Result<()> {
        let path = self.root.join(path);
        let directory = fs::metadata(&self.root)?;
        if self.is_shared() && directory.uid() != ROOT_UID && fs::metadata(&path)?.uid() == ROOT_UID {
            chown(path, Some(directory.uid()), Some(directory.gid()))?;
        }
        Ok(())
    }

    /// Returns the root directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns whether the file system is a known copy-on-write one, on which a prepared log segment does not
    /// reserve its space. Thin volumes cannot be detected.
    #[cfg(target_os = "linux")]
    pub fn copies_on_write(&self) -> bool {
        rustix::fs::statfs(&self.root).is_ok_and(|stat| COPY_ON_WRITE.contains(&stat.f_type))
    }

    #[cfg(not(target_os = "linux"))]
    pub fn copies_on_write(&self) -> bool {
        false
    }
}

/// Returns the sorted names of the entries in a directory whose type is wanted.
fn names_in(directory: &Path, is_wanted: fn(&fs::FileType) -> bool) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // This program never writes names that are not UTF-8.
        if is_wanted(&entry.file_type()?)
            && let Ok(name) = entry.file_name().into_string()
        {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

impl Disk for RealDisk {
    fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        // In a shared directory a finished file never changes, so it is opened read-only.
        let may_create = mode != OpenMode::Existing;
        let mut options = OpenOptions::new();
        options
            .read(true)
            .write(may_create || !self.is_shared())
            .create(may_create)
            .truncate(mode == OpenMode::Truncate);
        if self.is_shared() {
            options.mode(0o600);
        }

        let file = options.open(self.root.join(path))?;
        if may_create {
            self.keep_owner(path)?;
        }
        Ok(Arc::new(RealFile::new(file)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.root.join(from), self.root.join(to))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        fs::remove_file(self.root.join(path))
    }

    fn open_dir(&self, directory: &str) -> io::Result<()> {
        let mode = if self.is_shared() { 0o700 } else { 0o777 };
        DirBuilder::new().recursive(true).mode(mode).create(self.root.join(directory))?;
        self.keep_owner(directory)?;

        // A process that died may have left names that are visible but not durable.
        self.sync_dir("")?;
        self.sync_dir(directory)
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        names_in(&self.root.join(directory), fs::FileType::is_file)
    }

    fn list_directories(&self) -> io::Result<Vec<String>> {
        names_in(&self.root, fs::FileType::is_dir)
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        File::open(self.root.join(directory))?.sync_all()
    }

    fn space(&self) -> io::Result<Space> {
        let stat = rustix::fs::statvfs(&self.root)?;
        Ok(Space {
            available: stat.f_bavail.saturating_mul(stat.f_frsize),
            total: stat.f_blocks.saturating_mul(stat.f_frsize),
        })
    }

    fn locate(&self, path: &str) -> String {
        self.root.join(path).display().to_string()
    }
}

struct RealFile {
    file: File,
    #[cfg(target_os = "linux")]
    direct: DirectIo,
}

impl RealFile {
    fn new(file: File) -> Self {
        Self {
            file,
            #[cfg(target_os = "linux")]
            direct: DirectIo::default(),
        }
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        self.direct.forget();
        self.file.write_all_at(bytes, offset)
    }

    /// Bypasses the page cache where possible (direct I/O). With three processes on one disk, a sector took
    /// 172 µs instead of 287; with a single one, 232 instead of 262.
    #[cfg(target_os = "linux")]
    fn write_durable_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.append_durable_at(bytes, offset, offset + bytes.len() as u64)
    }

    #[cfg(target_os = "linux")]
    fn append_durable_at(&self, bytes: &[u8], offset: u64, zeros_end: u64) -> io::Result<()> {
        let written = self.direct.write(&self.file, bytes, offset, zeros_end)?;
        // Any bytes that direct I/O did not write go through the page cache.
        write_dsync(&self.file, &bytes[written..], offset + written as u64)
    }

    #[cfg(not(target_os = "linux"))]
    fn write_durable_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        write_then_sync(&self.file, bytes, offset)
    }

    #[cfg(target_os = "linux")]
    fn forget_cached(&self) -> io::Result<()> {
        Ok(rustix::fs::fadvise(&self.file, 0, None, rustix::fs::Advice::DontNeed)?)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        self.direct.forget();
        self.file.set_len(bytes)
    }
}

/// Writes and syncs in one system call. On a preallocated file it took 0.57 of the time of a write and an
/// fdatasync.
#[cfg(target_os = "linux")]
fn write_dsync(file: &File, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
    use rustix::io::{Errno, ReadWriteFlags, pwritev2};
    while !bytes.is_empty() {
        match pwritev2(file, &[io::IoSlice::new(bytes)], offset, ReadWriteFlags::DSYNC) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                bytes = &bytes[written..];
                offset += written as u64;
            }
            Err(Errno::INTR) => {}
            // Old kernels and some network file systems do not support the flag.
            Err(Errno::NOSYS | Errno::OPNOTSUPP) => return write_then_sync(file, bytes, offset),
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(())
}

fn write_then_sync(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_owner_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let first = RealDisk::open(directory.path()).unwrap();
        let error = RealDisk::open(directory.path()).unwrap_err();
        assert!(matches!(error, Error::Locked { .. }));
        assert!(error.to_string().contains(&directory.path().display().to_string()));
        drop(first);
        RealDisk::open(directory.path()).unwrap();
    }

    #[test]
    fn shared_directory_is_private_to_its_owner() {
        use std::os::unix::fs::PermissionsExt;
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("backups");
        let disks = [RealDisk::shared(&root), RealDisk::shared(&root)];
        disks[0].open_dir("cluster").unwrap();
        disks[1].open_dir("cluster").unwrap();
        disks[0].open("cluster/a", OpenMode::Truncate).unwrap().write_at(b"log", 0).unwrap();
        let mode = |path: &str| fs::metadata(root.join(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!([mode(""), mode("cluster"), mode("cluster/a")], [0o700, 0o700, 0o600]);
        let finished = disks[1].open("cluster/a", OpenMode::Existing).unwrap();
        assert!(finished.write_at(b"x", 0).is_err(), "a finished file is read-only");
    }

    #[test]
    fn shared_directory_keeps_its_owner() {
        let directory = tempfile::tempdir().unwrap();
        // Only root may give it away. Other users own what they create anyway.
        let _ = chown(directory.path(), Some(12_345), Some(12_345));
        let disk = RealDisk::shared(directory.path());
        disk.open_dir("cluster").unwrap();
        disk.open("cluster/a", OpenMode::Truncate).unwrap();
        let owner = |path: &str| fs::metadata(directory.path().join(path)).unwrap().uid();
        assert_eq!([owner("cluster"), owner("cluster/a")], [owner(""); 2]);
    }

    #[test]
    fn written_bytes_are_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        disk.open_dir("sub").unwrap();
        let file = disk.open("sub/a", OpenMode::Create).unwrap();
        file.set_len(4096).unwrap();
        file.write_durable_at(b"tenure", 512).unwrap();
        let mut read = [0; 6];
        file.read_at(&mut read, 512).unwrap();
        assert_eq!(&read, b"tenure");
        disk.rename("sub/a", "sub/b").unwrap();
        disk.sync_dir("sub").unwrap();
        assert_eq!(disk.list("sub").unwrap(), ["b"]);
        assert!(disk.space().unwrap().total > 0);
        assert_eq!(disk.open("sub/a", OpenMode::Existing).err().unwrap().kind(), io::ErrorKind::NotFound);
    }
}
