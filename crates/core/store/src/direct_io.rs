//! Direct I/O for durable writes: it bypasses the page cache. Bytes that are synced at once gain nothing from
//! a copy in memory, and would wait for the writeback.
//!
//! [`crate::RealDisk`] uses it for every durable write on ext4 and XFS, and falls back to the page cache
//! elsewhere. An I/O error goes to the log writer, which waits or ends the process. A drive writes whole
//! physical blocks, mostly of 4096 bytes. For a smaller write it reads the block, changes it and writes it
//! back, and a power cut in between can damage acknowledged entries next to the new ones. So each write here
//! covers whole blocks and repeats the bytes around the new ones. Example: 512 bytes at offset 3584 are
//! written as the block 0..4096. The format of the log does not change, and small entries take no more space.

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::sync::Once;

use parking_lot::Mutex;
use rustix::fs::{FsWord, OFlags, fstatfs, major, minor};
use rustix::io::{Errno, ReadWriteFlags, pwritev2};

/// Physical block size of most drives. Assumed if the system does not report it.
const BLOCK_BYTES: usize = 4096;

/// Largest plausible block size. Larger values are the stripe of an array, not the unit that a drive writes
/// atomically.
const BLOCK_BYTES_MAX: usize = 64 << 10;

/// File systems that honour `RWF_DSYNC` with direct I/O, by their `statfs` number: ext4 and XFS. Some network
/// file systems return when the server has the bytes only in memory.
const FILE_SYSTEMS: [FsWord; 2] = [0xEF53, 0x5846_5342];

/// Direct I/O handle of a file. Opened at the first write.
#[derive(Debug, Default)]
pub(crate) struct DirectIo(Mutex<Handle>);

#[derive(Debug, Default)]
enum Handle {
    #[default]
    Unopened,
    Open(Blocks),
    /// The file system or the kernel does not support direct I/O. It is not tried again.
    Unsupported,
}

impl DirectIo {
    /// Writes bytes durably and returns how many. Returns 0 if the file does not support direct I/O, or if
    /// the last block extends beyond its end. The caller then writes the rest.
    ///
    /// The file must have only zeros from the end of `bytes` up to `zeros_end`.
    pub(crate) fn write(&self, file: &File, bytes: &[u8], offset: u64, zeros_end: u64) -> io::Result<usize> {
        let mut handle = self.0.lock();
        if matches!(*handle, Handle::Unopened) {
            *handle = Blocks::open(file).map_or(Handle::Unsupported, Handle::Open);
        }
        let Handle::Open(blocks) = &mut *handle else { return Ok(0) };

        match blocks.write(file, bytes, offset, zeros_end) {
            // These errors mean that this kind of write is not supported, not that the disk has failed.
            Err(errno @ (Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP)) => {
                log_unsupported_once(errno);
                *handle = Handle::Unsupported;
                Ok(0)
            }
            written => Ok(written?),
        }
    }

    /// Forgets the cached last block. Must be called before the file is changed in another way.
    pub(crate) fn forget(&self) {
        if let Handle::Open(blocks) = &mut *self.0.lock() {
            blocks.last = None;
        }
    }
}

/// File that is written in whole physical blocks.
#[derive(Debug)]
struct Blocks {
    file: File,
    block_bytes: usize,
    /// Last block of the previous write. The next write mostly continues in it, and the page cache no longer
    /// has it.
    last: Option<(u64, Vec<u8>)>,
}

impl Blocks {
    /// Opens the file by its descriptor, because it can have been renamed.
    fn open(file: &File) -> Option<Blocks> {
        if !has_supported_file_system(file) {
            return None;
        }

        let flags = OFlags::DIRECT.bits().try_into().ok()?;
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        let direct = OpenOptions::new().write(true).custom_flags(flags).open(path).ok()?;
        Some(Blocks { file: direct, block_bytes: physical_block(file), last: None })
    }

    /// Durably writes the whole blocks that contain `bytes`, and returns how many of `bytes` were written.
    /// The bytes around them are read through `file`, the ordinary handle. If that read fails, nothing is
    /// written and the result is 0.
    fn write(&mut self, file: &File, bytes: &[u8], offset: u64, zeros_end: u64) -> Result<usize, Errno> {
        let covered = self.cover(bytes.len(), offset);
        let length = (covered.end - covered.start) as usize;

        // Direct I/O needs an aligned address in memory too. With one spare block, the buffer contains one.
        let mut buffer = vec![0; length + self.block_bytes];
        let aligned_at = buffer.as_ptr().align_offset(self.block_bytes);
        let blocks = &mut buffer[aligned_at..][..length];

        // If zeros fill the last block, the buffer has them already. A read would wait for the disk.
        let bytes_before = (offset - covered.start) as usize;
        let known_end = if zeros_end >= covered.end { length } else { bytes_before + bytes.len() };
        let surrounded = self.surround(file, blocks, covered.start, bytes_before..known_end);
        // The cached block can become stale now, whether this write or the caller's fallback changes it.
        self.last = None;
        if surrounded.is_err() {
            // The last block extends beyond the end of the file.
            return Ok(0);
        }
        blocks[bytes_before..][..bytes.len()].copy_from_slice(bytes);

        let written = loop {
            match pwritev2(&self.file, &[io::IoSlice::new(blocks)], covered.start, ReadWriteFlags::DSYNC) {
                Err(Errno::INTR) => {}
                written => break written?,
            }
        };

        // The last block is cached only if all of it was written. An empty write has no block.
        if written == length && length > 0 {
            let last = length - self.block_bytes;
            self.last = Some((covered.start + last as u64, blocks[last..].to_vec()));
        }

        // The repeated bytes before and after the new ones do not count.
        Ok(written.saturating_sub(bytes_before).min(bytes.len()))
    }

    /// Returns the range of whole blocks that contains these bytes.
    fn cover(&self, length: usize, offset: u64) -> Range<u64> {
        let block_bytes = self.block_bytes as u64;
        let start = offset / block_bytes * block_bytes;
        let end = (offset + length as u64).next_multiple_of(block_bytes);
        start..end
    }

    /// Fills the first and the last block from the file if the known bytes do not cover them completely.
    /// `start` is the offset of `blocks` in the file, and `known` the range in `blocks` that needs no read.
    fn surround(&self, file: &File, blocks: &mut [u8], start: u64, known: Range<usize>) -> io::Result<()> {
        let reads_first = known.start > 0;
        if reads_first {
            self.read(file, &mut blocks[..self.block_bytes], start)?;
        }

        // A single block is both the first and the last, and is read only once.
        let last_at = blocks.len().saturating_sub(self.block_bytes);
        let is_last_read = reads_first && last_at == 0;
        if known.end < blocks.len() && !is_last_read {
            self.read(file, &mut blocks[last_at..], start + last_at as u64)?;
        }
        Ok(())
    }

    /// Reads one block, from the cached last block if it is that one.
    fn read(&self, file: &File, block: &mut [u8], offset: u64) -> io::Result<()> {
        match &self.last {
            Some((at, bytes)) if *at == offset => {
                block.copy_from_slice(bytes);
                Ok(())
            }
            _ => file.read_exact_at(block, offset),
        }
    }
}

/// Returns the unit that the device writes atomically, even if power fails. That is what Linux reports as
/// `physical_block_size`.
fn physical_block(file: &File) -> usize {
    let reported = file.metadata().ok().and_then(|metadata| reported_block_bytes(metadata.dev()));
    let is_plausible = |bytes: &usize| bytes.is_power_of_two() && (512..=BLOCK_BYTES_MAX).contains(bytes);
    reported.filter(is_plausible).unwrap_or(BLOCK_BYTES)
}

/// Reads the physical block size of a device from sysfs.
fn reported_block_bytes(device: u64) -> Option<usize> {
    let device = format!("/sys/dev/block/{}:{}", major(device), minor(device));
    let read = |queue: &str| std::fs::read_to_string(format!("{device}/{queue}/physical_block_size")).ok();

    // A partition has no queue of its own: that of its disk is one directory above.
    let text = read("queue").or_else(|| read("../queue"))?;
    text.trim().parse().ok()
}

fn has_supported_file_system(file: &File) -> bool {
    fstatfs(file).is_ok_and(|stat| FILE_SYSTEMS.contains(&stat.f_type))
}

fn log_unsupported_once(errno: Errno) {
    static LOGGED: Once = Once::new();
    LOGGED.call_once(
        || tracing::info!(%errno, "this disk does not support direct I/O; writes go through the page cache"),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_cover_whole_physical_blocks() {
        let file = tempfile::tempfile().unwrap();
        let blocks = |block_bytes| Blocks { file: file.try_clone().unwrap(), block_bytes, last: None };
        for (block_bytes, length, offset, expected) in [
            (4096, 512, 512, 0..4096),
            (4096, 512, 3584, 0..4096),
            (4096, 1024, 3584, 0..8192),
            (4096, 4096, 4096, 4096..8192),
            (512, 512, 512, 512..1024),
            (16384, 512, 20480, 16384..32768),
        ] {
            let covered = blocks(block_bytes).cover(length, offset);
            assert_eq!(covered, expected, "{length} bytes at {offset} in blocks of {block_bytes}");
        }
    }

    #[test]
    fn direct_write_keeps_neighbouring_bytes() {
        let file = tempfile::tempfile().unwrap();
        let mut expected: Vec<u8> = (0..32 << 10).map(|at| (at / 512) as u8).collect();
        file.write_all_at(&expected, 0).unwrap();
        let direct = DirectIo::default();

        // Each write has a byte value of its own. They begin and end inside blocks and at their borders.
        let mut byte = 100;
        for (offset, length) in [
            (512, 1024),
            (2048, 512),
            (2600, 100),
            (3584, 9000),
            (0, 512),
            (8192, 4096),
            (13_000, 512),
            (32_256, 512),
        ] {
            byte += 1;
            let written = direct.write(&file, &vec![byte; length], offset as u64, 0).unwrap();
            assert_eq!(
                written,
                if has_supported_file_system(&file) { length } else { 0 },
                "{length} at {offset}"
            );
            expected[offset..][..written].fill(byte);
            let mut found = vec![0; expected.len()];
            file.read_exact_at(&mut found, 0).unwrap();
            assert!(found == expected, "{length} at {offset}");
        }
    }

    #[test]
    fn appends_read_nothing_from_the_file() {
        const FILE_BYTES: usize = BLOCK_BYTES_MAX;

        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![0; FILE_BYTES], 0).unwrap();
        let Some(mut blocks) = Blocks::open(&file) else { return };

        // Any read from this file fails, and the write then returns 0.
        let empty = tempfile::tempfile().unwrap();
        let mut expected = Vec::new();
        for (byte, length) in (1_u8..).zip([512, 1024, 3072, 3584, 9216, 512]) {
            let offset = expected.len() as u64;
            assert_eq!(blocks.write(&empty, &vec![byte; length], offset, FILE_BYTES as u64), Ok(length));
            expected.resize(expected.len() + length, byte);
        }

        expected.resize(FILE_BYTES, 0);
        let mut found = vec![1; FILE_BYTES];
        file.read_exact_at(&mut found, 0).unwrap();
        assert!(found == expected, "the file differs from the appended bytes");
    }

    #[test]
    fn changes_survive_after_forget() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&[1; 4096], 0).unwrap();
        let direct = DirectIo::default();
        direct.write(&file, &[2; 512], 0, 0).unwrap();

        // This write changes the block that `direct` has cached. The next direct write must not undo it.
        file.write_all_at(&[3; 512], 1024).unwrap();
        direct.forget();
        direct.write(&file, &[4; 512], 512, 0).unwrap();

        let mut found = [0; 512];
        file.read_exact_at(&mut found, 1024).unwrap();
        assert_eq!(found, [3; 512]);
    }

    #[test]
    fn block_beyond_end_uses_page_cache() {
        let file = tempfile::tempfile().unwrap();
        file.set_len(512).unwrap();
        assert_eq!(DirectIo::default().write(&file, &[1; 256], 0, 512).unwrap(), 0);
        assert_eq!(file.metadata().unwrap().len(), 512);
    }

    #[test]
    fn unsupported_file_is_not_retried() {
        let file = tempfile::tempfile().unwrap();
        let direct = DirectIo(Mutex::new(Handle::Unsupported));
        assert_eq!(direct.write(&file, &[1; 512], 0, 0).unwrap(), 0);
    }
}
