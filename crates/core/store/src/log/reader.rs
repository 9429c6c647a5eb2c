//! Reads entries from disk that are no longer in memory.
//!
//! [`crate::Wal::read`] calls it for entries that are older than those in memory, as a follower needs them
//! that lags. A damaged entry is an error with file and offset, never skipped. Raft stops at this error, and
//! the process ends.

use super::record;
use super::recovery::file_offset;
use super::sector::{BODY_BYTES, SECTOR_BYTES, bodies};
use super::wal::Shared;
use super::window::{EntryPosition, above};
use super::{Entry, LogId};
use crate::error::{Error, IoErrorContext, REMEDY_REJOIN};
use crate::limits;

impl Shared {
    /// Reads entries at their positions, neighbouring ones with one read.
    pub(super) fn read_from_disk(&self, wanted: &[(LogId, EntryPosition)]) -> Result<Vec<Entry>, Error> {
        let mut entries = Vec::with_capacity(wanted.len());
        let mut rest = wanted;
        while let Some((_, first)) = rest.first() {
            let fits_in_read = |place: &EntryPosition| {
                let end = place.span.start + u64::from(place.span.len);
                place.segment == first.segment
                    && end.saturating_sub(first.span.start) <= limits::READ_BYTES_MAX as u64
            };

            // An entry that is larger than the limit is read alone.
            let count = rest.iter().take_while(|(_, place)| fits_in_read(place)).count().max(1);
            let (batch, later) = rest.split_at(count);
            self.read_batch(batch, &mut entries)?;
            rest = later;
        }
        Ok(entries)
    }

    /// Reads neighbouring entries of one segment with one read, and appends them to `entries`.
    fn read_batch(&self, batch: &[(LogId, EntryPosition)], entries: &mut Vec<Entry>) -> Result<(), Error> {
        let (Some((first_id, first)), Some((_, last))) = (batch.first(), batch.last()) else { return Ok(()) };
        let missing = Error::Missing { index: first_id.index };

        // The lock is not held during the read, so a purge can remove the segment at any time.
        let segment = self.log.lock().segments.get(&first.segment).cloned();
        let Some(file) = segment else { return Err(missing) };

        // Positions count only the bodies of sectors. Whole sectors are read, and their tags are stripped.
        let body_bytes = BODY_BYTES as u64;
        let first_sector = first.span.start / body_bytes;
        let end_sector = (last.span.start + u64::from(last.span.len)).div_ceil(body_bytes);
        let mut sectors = vec![0; (end_sector - first_sector) as usize * SECTOR_BYTES];
        file.read_at(&mut sectors, first_sector * SECTOR_BYTES as u64)
            .context(|| format!("reading {}", self.directory.locate(first.segment)))?;
        let body = bodies(&sectors);

        for (id, place) in batch {
            let offset = (place.span.start - first_sector * body_bytes) as usize;
            match record::read_entry(&body, offset) {
                Ok(entry) if entry.id == *id => entries.push(entry),
                // No damage: the entry is no longer above the purged one. It was purged during the read, and
                // its segment is being zeroed for reuse.
                _ if !above(id.index, self.log.lock().window.purged()) => return Err(missing),
                _ => {
                    return Err(Error::Corrupt {
                        file: self.directory.locate(place.segment),
                        offset: file_offset(place.span.start),
                        why: format!("entry {id} is unreadable"),
                        remedy: REMEDY_REJOIN,
                    });
                }
            }
        }
        Ok(())
    }
}
