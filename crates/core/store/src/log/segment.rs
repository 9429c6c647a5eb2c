//! Segment files of the log: zeroed before use, filled in order, and removed from the oldest on after a
//! purge.
//!
//! ```text
//! wal/000000000007.seg   sealed, oldest first
//! wal/000000000008.seg   active
//! wal/000000000009.seg   next: zeroed and durable, used when the active one is full
//! wal/spare.tmp          being zeroed to become the next: a new file, or a purged segment
//! ```
//!
//! Only the log writer uses them. It zeroes in small steps that keep pace with its writes: when a segment is
//! half full, the next one is ready. After a failed write the file must not be written again. The writer also
//! gets every error: it waits while there is no space for the next segment, and ends the process for any
//! other reason.

use super::sector::SECTOR_BYTES;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::{Error, IoErrorContext};
use crate::limits::ZERO_STEP_BYTES;
use std::collections::VecDeque;
use std::sync::Arc;

const SUFFIX: &str = ".seg";
const SPARE: &str = "spare.tmp";

/// Segment file of the log.
pub(crate) struct Segment {
    pub(crate) number: u64,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) sectors: u64,
    /// Highest index of an entry ever written to it. Once that is purged, the segment can be removed.
    pub(crate) index_max: Option<u64>,
}

impl Segment {
    pub(crate) fn bytes(&self) -> u64 {
        self.sectors * SECTOR_BYTES as u64
    }
}

/// Directory of the log, which names its files.
#[derive(Clone)]
pub(crate) struct Directory {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) name: String,
}

impl Directory {
    pub(crate) fn path(&self, number: u64) -> String {
        format!("{}/{number:012}{SUFFIX}", self.name)
    }

    pub(crate) fn locate(&self, number: u64) -> String {
        self.disk.locate(&self.path(number))
    }

    fn spare(&self) -> String {
        format!("{}/{SPARE}", self.name)
    }

    fn sync(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.name).context(|| format!("syncing the directory {}", self.name))
    }

    /// Returns the numbers of all segments, ascending.
    pub(crate) fn numbers(&self) -> Result<Vec<u64>, Error> {
        let names = self.disk.list(&self.name).context(|| format!("listing {}", self.name))?;
        let mut numbers: Vec<u64> =
            names.iter().filter_map(|name| name.strip_suffix(SUFFIX)?.parse().ok()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    pub(crate) fn open(&self, number: u64) -> Result<Segment, Error> {
        let what = || format!("opening {}", self.locate(number));
        let file = self.disk.open(&self.path(number), OpenMode::Existing).context(what)?;
        let sectors = file.len().context(what)? / SECTOR_BYTES as u64;
        Ok(Segment { number, file, sectors, index_max: None })
    }
}

/// Spare file that is being zeroed.
struct SpareSegment {
    file: Arc<dyn DiskFile>,
    zeroed: u64,
}

/// All segments of the log. The writer owns them.
pub(crate) struct Segments {
    directory: Directory,
    segment_bytes: u64,
    sealed: VecDeque<Segment>,
    active: Segment,
    /// Sectors of the active segment that are written.
    used: u64,
    /// The segment after the active one, once it is completely zeroed.
    next: Option<Segment>,
    /// The spare file while it is being zeroed.
    preparing: Option<SpareSegment>,
    /// The spare file exists, whether or not its zeroing has begun.
    has_spare: bool,
}

impl Segments {
    /// Creates it from the segments that recovery has found.
    pub(crate) fn new(
        directory: Directory,
        segment_bytes: u64,
        sealed: VecDeque<Segment>,
        active: Segment,
        used: u64,
        next: Option<Segment>,
    ) -> Result<Segments, Error> {
        let names = directory.disk.list(&directory.name).context(|| format!("listing {}", directory.name))?;
        let has_spare = names.iter().any(|name| name == SPARE);
        // A killed process can have left names that are visible but not durable.
        directory.sync()?;
        Ok(Segments { directory, segment_bytes, sealed, active, used, next, preparing: None, has_spare })
    }

    /// Creates the first segment of a new log.
    pub(crate) fn create_first(directory: &Directory, segment_bytes: u64) -> Result<Segment, Error> {
        let mut preparing = SpareSegment::start(directory, segment_bytes)?;
        while !preparing.step(directory, segment_bytes)? {}
        preparing.publish(directory, segment_bytes, 1)
    }

    pub(crate) fn active(&self) -> &Segment {
        &self.active
    }

    pub(crate) fn active_mut(&mut self) -> &mut Segment {
        &mut self.active
    }

    pub(crate) fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    /// Returns the position of the next write, in sectors.
    pub(crate) fn used(&self) -> u64 {
        self.used
    }

    /// Returns the free sectors of the active segment.
    pub(crate) fn room(&self) -> u64 {
        self.active.sectors - self.used
    }

    /// Iterates over the sealed segments and the active one, oldest first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Segment> {
        self.sealed.iter().chain([&self.active])
    }

    pub(crate) fn count(&self) -> u64 {
        self.sealed.len() as u64 + 1
    }

    /// Returns the size of all files, including the next segment and the spare file.
    pub(crate) fn bytes(&self) -> u64 {
        let spare = if self.has_spare { self.segment_bytes } else { 0 };
        self.all().chain(&self.next).map(Segment::bytes).sum::<u64>() + spare
    }

    /// Writes and syncs. After an error nothing may be written to the file again.
    pub(crate) fn write(&mut self, sectors: &[u8]) -> Result<(), Error> {
        let count = (sectors.len() / SECTOR_BYTES) as u64;
        assert!(count <= self.room(), "a write stays within its segment");

        // The rest of the segment was zeroed before its use, or verified by recovery.
        self.active
            .file
            .append_durable_at(sectors, self.used * SECTOR_BYTES as u64, self.active.bytes())
            .context(|| format!("writing {}", self.directory.locate(self.active.number)))?;
        self.used += count;
        Ok(())
    }

    /// Seals the active segment and activates the next one. Returns true if that was not zeroed yet, which
    /// stalls the write.
    pub(crate) fn roll(&mut self) -> Result<bool, Error> {
        let stalled = self.next.is_none();
        while self.next.is_none() {
            self.prepare_step()?;
        }
        if let Some(next) = self.next.take() {
            self.sealed.push_back(std::mem::replace(&mut self.active, next));
            self.used = 0;
        }
        Ok(stalled)
    }

    /// Returns whether preparation is behind: fewer bytes of the next segment are zeroed than twice the bytes
    /// used in the active one.
    pub(crate) fn is_behind(&self) -> bool {
        // At twice the pace of the writes, the next segment is ready when the active one is half full.
        let zeroed = self.preparing.as_ref().map_or(0, |preparing| preparing.zeroed);
        self.next.is_none() && zeroed < self.used * SECTOR_BYTES as u64 * 2
    }

    /// Returns whether the next segment is completely zeroed.
    pub(crate) fn is_ready(&self) -> bool {
        self.next.is_some()
    }

    /// Zeroes the next [`ZERO_STEP_BYTES`] of the next segment.
    pub(crate) fn prepare_step(&mut self) -> Result<(), Error> {
        if self.next.is_some() {
            return Ok(());
        }

        let mut preparing = match self.preparing.take() {
            Some(preparing) => preparing,
            None => SpareSegment::start(&self.directory, self.segment_bytes)?,
        };
        self.has_spare = true;

        let is_complete = match preparing.step(&self.directory, self.segment_bytes) {
            Ok(is_complete) => is_complete,
            Err(error @ Error::NoSpace { .. }) => {
                // Preparation continues from here once the disk has space.
                self.preparing = Some(preparing);
                return Err(error);
            }
            Err(error) => return Err(error),
        };

        if is_complete {
            let number = self.active.number + 1;
            self.next = Some(preparing.publish(&self.directory, self.segment_bytes, number)?);
            self.has_spare = false;
        } else {
            self.preparing = Some(preparing);
        }
        Ok(())
    }

    /// Removes the oldest segments without entries above `purged`, and returns their numbers. Must be called
    /// only after the record of the purge is durable.
    pub(crate) fn retire(&mut self, purged: u64) -> Result<Vec<u64>, Error> {
        let mut retired = Vec::new();
        while let Some(oldest) =
            self.sealed.pop_front_if(|segment| segment.index_max.is_none_or(|index| index <= purged))
        {
            // One purged segment is recycled as the spare file.
            let path = self.directory.path(oldest.number);
            if self.has_spare {
                self.directory.disk.remove(&path).context(|| format!("removing {path}"))?;
            } else {
                let spare = self.directory.spare();
                self.directory.disk.rename(&path, &spare).context(|| format!("renaming {path}"))?;
                self.has_spare = true;
            }

            // One at a time: a crash must not leave a gap between the segments.
            self.directory.sync()?;
            retired.push(oldest.number);
        }
        Ok(retired)
    }
}

impl SpareSegment {
    /// Opens or creates the spare file. Zeroing begins at its start, because it can be a recycled segment.
    fn start(directory: &Directory, segment_bytes: u64) -> Result<SpareSegment, Error> {
        let path = directory.spare();
        let what = || format!("preparing {path}");
        let file = directory.disk.open(&path, OpenMode::Create).context(what)?;
        if file.len().context(what)? != segment_bytes {
            file.set_len(segment_bytes).context(what)?;
        }
        Ok(SpareSegment { file, zeroed: 0 })
    }

    /// Zeroes a piece. Returns true when the whole file is zeroed and durable.
    fn step(&mut self, directory: &Directory, segment_bytes: u64) -> Result<bool, Error> {
        let piece = ZERO_STEP_BYTES.min(segment_bytes - self.zeroed);
        self.file
            .write_durable_at(&vec![0; piece as usize], self.zeroed)
            .context(|| format!("zeroing {}", directory.spare()))?;
        self.zeroed += piece;
        Ok(self.zeroed == segment_bytes)
    }

    /// Gives the zeroed file the name of a segment, durably.
    fn publish(self, directory: &Directory, segment_bytes: u64, number: u64) -> Result<Segment, Error> {
        let path = directory.path(number);
        self.file.sync().context(|| format!("syncing {}", directory.spare()))?;
        directory.disk.rename(&directory.spare(), &path).context(|| format!("making {path}"))?;
        directory.sync()?;
        let sectors = segment_bytes / SECTOR_BYTES as u64;
        Ok(Segment { number, file: self.file, sectors, index_max: None })
    }
}
