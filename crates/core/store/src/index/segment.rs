//! Segments of the index: immutable files, each over consecutive history files.
//!
//! ```text
//! history-index/<first file>-<last file>.seg, four tables:
//! head      version | chain of the last file | records | postings | least and greatest id | least and greatest time
//! records   id | time | file and record | offset and length | checksum             by id
//! postings  hash of a term | id                                                    by hash, then id
//! zones     first id | least time | greatest time                                  one for 512 records
//! ```
//!
//! A record with five terms takes 121 bytes. Each file gets a segment, and segments are merged. A segment
//! gets its name only when it is complete and durable.
//!
//! A *posting* pairs a search term with the id of a record that has it.

use super::table::{Reader, Table};
use super::{DIRECTORY, IndexHit, IndexedRecord, NO_TIME, Term};
use crate::disk::{Disk, OpenMode, publish};
use crate::error::{Error, IoErrorContext};
use crate::history::{RecordPosition, SealedFile};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Version of the format and of the caller's terms. A segment of another version is built again.
const VERSION: u64 = 2;

const HEAD: Table<9> = Table { offset: 0, rows: 1 };
const ZONE_RECORDS: u64 = 512;
const TEMPORARY: &str = "history-index/segment.tmp";

/// Head of a segment.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) path: String,
    /// Numbers of its first and last history file, and the hash chain of the last.
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) chain: u128,
    /// Numbers of rows in these two tables.
    records: u64,
    postings: u64,
    pub(super) least_id: u64,
    pub(super) greatest_id: u64,
    pub(super) zone: Zone,
}

/// A *zone* is the time range of consecutive records, by which a query skips them. It includes both ends, and
/// leaves out the records with [`NO_TIME`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Zone {
    least_ms: i64,
    greatest_ms: i64,
}

/// Source of sorted rows; `None` after the last.
type Rows<'a, const N: usize> = &'a mut dyn FnMut() -> Result<Option<[u64; N]>, Error>;

impl Segment {
    /// Reads the head of a file in the directory. Returns `None` for anything but a complete segment of this
    /// version.
    pub(super) fn open(disk: &dyn Disk, name: &str) -> Option<Segment> {
        let (first, last) = name.strip_suffix(".seg")?.split_once('-')?;
        let first = first.parse().ok()?;
        let last = last.parse().ok()?;
        let path = format!("{DIRECTORY}/{name}");

        // `VERSION` is a constant, so the pattern matches only a head of this version.
        let head = HEAD.reader(disk, &path).row(0).ok().flatten()?;
        let [VERSION, high, low, records, postings, least_id, greatest_id, least_ms, greatest_ms] = head
        else {
            return None;
        };
        let chain = u128::from(high) << 64 | u128::from(low);
        let zone = Zone::of(least_ms, greatest_ms);
        let segment = Segment { path, first, last, chain, records, postings, least_id, greatest_id, zone };

        // The zones are the last table, so a complete file ends with them.
        let bytes = disk.open(&segment.path, OpenMode::Existing).and_then(|file| file.len()).ok()?;
        (bytes == segment.zones().end()).then_some(segment)
    }

    /// Writes the segment of one history file.
    pub(super) fn create(
        disk: &dyn Disk,
        file: &SealedFile,
        indexed: &[IndexedRecord],
    ) -> Result<Segment, Error> {
        let mut records: Vec<_> = indexed.iter().map(record_row).collect();
        records.sort_unstable();

        // One posting for each term of each record.
        let keys = indexed.iter().map(|record| &record.indexed);
        let mut postings: Vec<_> =
            keys.flat_map(|keys| keys.terms.iter().map(|term| [hash(term), keys.id])).collect();
        postings.sort_unstable();

        let segment = Segment::new(file.number, file, records.len() as u64, postings.len() as u64);
        let mut records = records.into_iter();
        let mut postings = postings.into_iter();
        segment.write(disk, &mut || Ok(records.next()), &mut || Ok(postings.next()))
    }

    /// Writes one segment with the rows of consecutive ones, of which the last ends with `file`. Keeps one
    /// page of each in memory.
    pub(super) fn merge(disk: &dyn Disk, parts: &[Segment], file: &SealedFile) -> Result<Segment, Error> {
        let mut records = merged(parts.iter().map(|part| part.records().reader(disk, &part.path)))?;
        let mut postings = merged(parts.iter().map(|part| part.postings().reader(disk, &part.path)))?;

        let record_count: u64 = parts.iter().map(|part| part.records).sum();
        let posting_count: u64 = parts.iter().map(|part| part.postings).sum();
        let segment = Segment::new(parts[0].first, file, record_count, posting_count);
        segment.write(disk, &mut records, &mut postings)
    }

    pub(super) fn records(&self) -> Table<5> {
        Table { offset: HEAD.end(), rows: self.records }
    }

    pub(super) fn postings(&self) -> Table<2> {
        Table { offset: self.records().end(), rows: self.postings }
    }

    pub(super) fn zones(&self) -> Table<3> {
        Table { offset: self.postings().end(), rows: self.records.div_ceil(ZONE_RECORDS) }
    }

    /// Creates the head of a segment over the history files from `first` to `file`. Its ranges of ids and
    /// times are empty until the records are written.
    fn new(first: u64, file: &SealedFile, records: u64, postings: u64) -> Segment {
        let SealedFile { number: last, chain, .. } = *file;
        let path = format!("{DIRECTORY}/{first:012}-{last:012}.seg");
        let zone = Zone::EMPTY;
        Segment { path, first, last, chain, records, postings, least_id: u64::MAX, greatest_id: 0, zone }
    }

    /// Writes the segment to a temporary file, and gives it its name once it is complete and durable.
    fn write(mut self, disk: &dyn Disk, records: Rows<5>, postings: Rows<2>) -> Result<Segment, Error> {
        if let Err(error) = self.write_tables(disk, records, postings) {
            // The disk may be full, and the log may need the space of the unfinished file.
            let _ = disk.remove(TEMPORARY);
            return Err(error);
        }
        publish(disk, DIRECTORY, TEMPORARY, &self.path)?;
        Ok(self)
    }

    fn write_tables(&mut self, disk: &dyn Disk, records: Rows<5>, postings: Rows<2>) -> Result<(), Error> {
        // The checksums of the pages include the final name, although the file does not have it yet.
        let path = self.path.clone();
        let what = || format!("writing {}", disk.locate(TEMPORARY));
        let file = disk.open(TEMPORARY, OpenMode::Truncate).context(what)?;

        // The records come sorted by id. The zones and the ranges for the head are collected on the way.
        let mut table = self.records().writer(&*file, &path);
        let mut zones: Vec<(u64, Zone)> = Vec::new();
        for number in 0.. {
            let Some(row @ [id, time_ms, ..]) = records()? else { break };
            table.push(row).context(what)?;

            if number % ZONE_RECORDS == 0 {
                zones.push((id, Zone::EMPTY));
            }
            let (_, zone) = &mut zones[(number / ZONE_RECORDS) as usize];
            zone.widen(time_ms.cast_signed());

            self.zone.widen(time_ms.cast_signed());
            self.least_id = self.least_id.min(id);
            self.greatest_id = id;
        }
        table.finish().context(what)?;

        let mut table = self.postings().writer(&*file, &path);
        while let Some(row) = postings()? {
            table.push(row).context(what)?;
        }
        table.finish().context(what)?;

        let mut table = self.zones().writer(&*file, &path);
        for (id, Zone { least_ms, greatest_ms }) in zones {
            table.push([id, least_ms.cast_unsigned(), greatest_ms.cast_unsigned()]).context(what)?;
        }
        table.finish().context(what)?;

        // The head is first in the file, but its ranges are known only now.
        let mut table = HEAD.writer(&*file, &path);
        table.push(self.head()).context(what)?;
        table.finish().context(what)?;
        file.sync().context(what)
    }

    fn head(&self) -> [u64; 9] {
        let Segment { chain, records, postings, least_id, greatest_id, zone, .. } = *self;
        let high = (chain >> 64) as u64;
        let low = chain as u64;
        let least_ms = zone.least_ms.cast_unsigned();
        let greatest_ms = zone.greatest_ms.cast_unsigned();
        [VERSION, high, low, records, postings, least_id, greatest_id, least_ms, greatest_ms]
    }
}

impl Zone {
    const EMPTY: Zone = Zone { least_ms: i64::MAX, greatest_ms: i64::MIN };

    /// Decodes a zone from a table, which stores signed times as unsigned words.
    pub(super) fn of(least_ms: u64, greatest_ms: u64) -> Zone {
        Zone { least_ms: least_ms.cast_signed(), greatest_ms: greatest_ms.cast_signed() }
    }

    /// Returns whether one of the records can be in the range.
    pub(super) fn may_match(self, times: &Range<i64>) -> bool {
        // A zone does not show whether it has records without a time, so a query for those skips no zone.
        let overlaps = self.least_ms < times.end && self.greatest_ms >= times.start;
        times.start == NO_TIME || overlaps
    }

    fn widen(&mut self, time_ms: i64) {
        if time_ms != NO_TIME {
            *self = Zone { least_ms: self.least_ms.min(time_ms), greatest_ms: self.greatest_ms.max(time_ms) };
        }
    }
}

/// Returns the hash under which the postings of a term are stored.
pub(super) fn hash(term: &Term) -> u64 {
    xxh3_64_with_seed(&term.value, term.dimension.into())
}

/// Encodes a row of the records. Two pairs of 32-bit numbers share one word each.
fn record_row(record: &IndexedRecord) -> [u64; 5] {
    let IndexedRecord { indexed, place: RecordPosition { file, record, offset, bytes, checksum } } = record;
    assert!(*file >> 32 == 0 && *offset >> 32 == 0, "there are fewer than 2^32 files, of at most 128 MiB");

    let file_and_record = file << 32 | u64::from(*record);
    let offset_and_length = offset << 32 | u64::from(*bytes);
    [indexed.id, indexed.time_ms.cast_unsigned(), file_and_record, offset_and_length, *checksum]
}

/// Decodes a row of the records.
pub(super) fn hit([id, time_ms, file_and_record, offset_and_length, checksum]: [u64; 5]) -> IndexHit {
    let place = RecordPosition {
        file: file_and_record >> 32,
        record: file_and_record as u32,
        offset: offset_and_length >> 32,
        bytes: offset_and_length as u32,
        checksum,
    };
    IndexHit { id, time_ms: time_ms.cast_signed(), place }
}

/// Merges sorted tables (k-way merge). Returns a function that yields their rows in ascending order.
fn merged<'a, const N: usize>(
    readers: impl Iterator<Item = Reader<'a, N>>,
) -> Result<impl FnMut() -> Result<Option<[u64; N]>, Error>, Error> {
    let mut readers: Vec<_> = readers.collect();

    // A min-heap with the next row of each table, the table that it is from, and its number there.
    let mut heap = BinaryHeap::new();
    for (source, reader) in readers.iter_mut().enumerate() {
        if let Some(row) = reader.row(0)? {
            heap.push(Reverse((row, source, 0_u64)));
        }
    }

    Ok(move || {
        let Some(Reverse((row, source, number))) = heap.pop() else { return Ok(None) };
        if let Some(following) = readers[source].row(number + 1)? {
            heap.push(Reverse((following, source, number + 1)));
        }
        Ok(Some(row))
    })
}
