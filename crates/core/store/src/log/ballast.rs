//! Ballast file: it only takes up space, and is removed when the disk is full, so that the log can still
//! write renewals, releases and cancels.
//!
//! The log writer grows it in small steps while it is idle, and removes it at once. Its content can be
//! neither compressed nor deduplicated, so it takes its space on every file system. While it is missing, the
//! disk counts as low; otherwise new writes would take the space that it needs. If there is no space to grow
//! it, the writer tries again when it is idle. If it cannot be removed, the log waits until space is freed.

use std::sync::Arc;

use super::segment::Directory;
use crate::disk::{DiskFile, OpenMode};
use crate::error::{Error, IoErrorContext};
use crate::limits::ZERO_STEP_BYTES;

const NAME: &str = "ballast";

pub(super) struct Ballast {
    directory: Directory,
    /// The full size.
    bytes_max: u64,
    /// The present size.
    bytes: u64,
    file: Option<Arc<dyn DiskFile>>,
}

impl Ballast {
    /// Opens the ballast of an earlier process, truncated to the configured size.
    pub(super) fn open(directory: Directory, bytes_max: u64) -> Result<Ballast, Error> {
        let path = format!("{}/{NAME}", directory.name);
        let what = || format!("opening {path}");
        let names = directory.disk.list(&directory.name).context(what)?;

        let mut ballast = Ballast { directory, bytes_max, bytes: 0, file: None };
        if names.iter().any(|name| name == NAME) {
            let file = ballast.directory.disk.open(&path, OpenMode::Existing).context(what)?;
            ballast.bytes = file.len().context(what)?.min(bytes_max);
            file.set_len(ballast.bytes).context(what)?;
            ballast.file = Some(file);
        }
        Ok(ballast)
    }

    pub(super) fn missing_bytes(&self) -> u64 {
        self.bytes_max - self.bytes
    }

    /// Writes the next [`ZERO_STEP_BYTES`] at most.
    pub(super) fn grow(&mut self) -> Result<(), Error> {
        let path = self.path();
        let what = || format!("writing {path}");
        let file = match self.file.take() {
            Some(file) => file,
            None => self.directory.disk.open(&path, OpenMode::Create).context(what)?,
        };

        // Random bytes, because a file system can compress or deduplicate zeros and would then reserve no
        // space.
        let piece = noise(self.bytes, ZERO_STEP_BYTES.min(self.missing_bytes()) as usize);
        let written = file.write_durable_at(&piece, self.bytes);
        // Kept after an error too: the part that was written can still be removed.
        self.file = Some(file);
        written.context(what)?;
        self.bytes += piece.len() as u64;
        Ok(())
    }

    /// Removes the file. Returns false if there was none, and true even if the removal fails.
    pub(super) fn release(&mut self) -> bool {
        if self.file.take().is_none() {
            return false;
        }
        self.bytes = 0;
        let path = self.path();
        match self.directory.disk.remove(&path) {
            Ok(()) => tracing::error!(
                "the disk is full: removed the ballast file so that the log can go on; free some disk space"
            ),
            Err(error) => {
                tracing::error!(%error, "the disk is full, and the ballast file cannot be removed; free some disk space")
            }
        }
        true
    }

    fn path(&self) -> String {
        format!("{}/{NAME}", self.directory.name)
    }
}

/// Returns pseudo-random bytes, the same for the same seed, from a linear congruential generator.
fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let mut state = seed ^ 0x9e37_79b9_7f4a_7c15;
    let mut noise = Vec::with_capacity(bytes.next_multiple_of(size_of::<u64>()));
    while noise.len() < bytes {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        // The low bits of the generator repeat soon, so the high ones are mixed in.
        noise.extend_from_slice(&(state ^ (state >> 32)).to_le_bytes());
    }
    noise.truncate(bytes);
    noise
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faulty_disk::FaultyDisk;

    #[test]
    fn half_written_ballast_is_removed() {
        let disk = FaultyDisk::new(1);
        let directory = Directory { disk: disk.mount(), name: "wal".to_owned() };
        let mut ballast = Ballast::open(directory, 2 * ZERO_STEP_BYTES).unwrap();
        ballast.grow().unwrap();
        disk.set_capacity(ZERO_STEP_BYTES);
        assert!(matches!(ballast.grow(), Err(Error::NoSpace { .. })));
        assert!(ballast.release());
        assert!(disk.names().is_empty());
    }

    #[test]
    fn successive_pieces_cannot_be_compressed() {
        // Not a multiple of the generator's word.
        const PIECE_BYTES: usize = 50_001;
        let pieces = [noise(0, PIECE_BYTES), noise(PIECE_BYTES as u64, PIECE_BYTES)].concat();

        assert_eq!(pieces.len(), 2 * PIECE_BYTES);
        assert!(zstd::bulk::compress(&pieces, 3).unwrap().len() >= pieces.len());
    }
}
