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
//! A record with five terms takes 121 bytes. Each file gets a segment, and segments are merged. A segment gets its name only when
//! it is complete and durable.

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
    records: u64,
    postings: u64,
    pub(super) least_id: u64,
    pub(super) greatest_id: u64,
    pub(super) zone: Zone,
}

/// Time range of some records, both ends included. It leaves out those with [`NO_TIME`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Zone {
    least_ms: i64,
    greatest_ms: i64,
}

/// Source of sorted rows; `None` after the last.
type Rows<'a, const N: usize> = &'a mut dyn FnMut() -> Result<Option<[u64; N]>, Error>;

impl Segment {
    /// Reads the head of a file in the directory. Returns `None` for anything but a complete segment of this version.
    pub(super) fn open(disk: &dyn Disk, name: &str) -> Option<Segment> {
        let (first, last) = name.strip_suffix(".seg")?.split_once('-')?;
        let (first, last, path) = (first.parse().ok()?, last.parse().ok()?, format!("{DIRECTORY}/{name}"));
        let head = HEAD.reader(disk, &path).row(0).ok()??;
        let [VERSION, high, low, records, postings, least_id, greatest_id, least_ms, greatest_ms] = head
        else {
            return None;
        };
        let (chain, zone) = (u128::from(high) << 64 | u128::from(low), Zone::of(least_ms, greatest_ms));
        let segment = Segment { path, first, last, chain, records, postings, least_id, greatest_id, zone };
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
        let keys = indexed.iter().map(|record| &record.indexed);
        let mut postings: Vec<_> =
            keys.flat_map(|keys| keys.terms.iter().map(|term| [hash(term), keys.id])).collect();
        records.sort_unstable();
        postings.sort_unstable();
        let segment = Segment::new(file.number, file, records.len() as u64, postings.len() as u64);
        let (mut records, mut postings) = (records.into_iter(), postings.into_iter());
        segment.write(disk, &mut || Ok(records.next()), &mut || Ok(postings.next()))
    }

    /// Writes one segment with the rows of consecutive ones, of which the last ends with `file`. Keeps one page of each in memory.
    pub(super) fn merge(disk: &dyn Disk, parts: &[Segment], file: &SealedFile) -> Result<Segment, Error> {
        let mut records = merged(parts.iter().map(|part| part.records().reader(disk, &part.path)))?;
        let mut postings = merged(parts.iter().map(|part| part.postings().reader(disk, &part.path)))?;
        let sum = |count: fn(&Segment) -> u64| parts.iter().map(count).sum();
        let segment = Segment::new(parts[0].first, file, sum(|it| it.records), sum(|it| it.postings));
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

    fn new(first: u64, file: &SealedFile, records: u64, postings: u64) -> Segment {
        let SealedFile { number: last, chain, .. } = *file;
        let (path, zone) = (format!("{DIRECTORY}/{first:012}-{last:012}.seg"), Zone::EMPTY);
        Segment { path, first, last, chain, records, postings, least_id: u64::MAX, greatest_id: 0, zone }
    }

    fn write(mut self, disk: &dyn Disk, records: Rows<5>, postings: Rows<2>) -> Result<Segment, Error> {
        if let Err(error) = self.write_tables(disk, records, postings) {
            // The log may need its space.
            let _ = disk.remove(TEMPORARY);
            return Err(error);
        }
        publish(disk, DIRECTORY, TEMPORARY, &self.path)?;
        Ok(self)
    }

    fn write_tables(&mut self, disk: &dyn Disk, records: Rows<5>, postings: Rows<2>) -> Result<(), Error> {
        let (path, what) = (self.path.clone(), || format!("writing {}", disk.locate(TEMPORARY)));
        let file = disk.open(TEMPORARY, OpenMode::Truncate).context(what)?;
        let (mut table, mut zones) = (self.records().writer(&*file, &path), Vec::new());
        for number in 0.. {
            let Some(row @ [id, time_ms, ..]) = records()? else { break };
            table.push(row).context(what)?;
            if number % ZONE_RECORDS == 0 {
                zones.push((id, Zone::EMPTY));
            }
            zones[(number / ZONE_RECORDS) as usize].1.widen(time_ms.cast_signed());
            self.zone.widen(time_ms.cast_signed());
            (self.least_id, self.greatest_id) = (self.least_id.min(id), id);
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

        let mut table = HEAD.writer(&*file, &path);
        table.push(self.head()).and_then(|()| table.finish()).and_then(|()| file.sync()).context(what)
    }

    fn head(&self) -> [u64; 9] {
        let Segment { chain, records, postings, least_id, greatest_id, zone, .. } = *self;
        let (least, greatest) = (zone.least_ms.cast_unsigned(), zone.greatest_ms.cast_unsigned());
        let (high, low) = ((chain >> 64) as u64, chain as u64);
        [VERSION, high, low, records, postings, least_id, greatest_id, least, greatest]
    }
}

impl Zone {
    const EMPTY: Zone = Zone { least_ms: i64::MAX, greatest_ms: i64::MIN };

    pub(super) fn of(least_ms: u64, greatest_ms: u64) -> Zone {
        Zone { least_ms: least_ms.cast_signed(), greatest_ms: greatest_ms.cast_signed() }
    }

    /// Returns whether one of the records can be in the range.
    pub(super) fn may_match(self, times: &Range<i64>) -> bool {
        times.start == NO_TIME || self.least_ms < times.end && self.greatest_ms >= times.start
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

fn record_row(record: &IndexedRecord) -> [u64; 5] {
    let IndexedRecord { indexed, place: RecordPosition { file, record, offset, bytes, checksum } } = record;
    assert!(*file >> 32 == 0 && *offset >> 32 == 0, "there are fewer than 2^32 files, of at most 128 MiB");
    let (number, extent) = (file << 32 | u64::from(*record), offset << 32 | u64::from(*bytes));
    [indexed.id, indexed.time_ms.cast_unsigned(), number, extent, *checksum]
}

/// Decodes a row of the records.
pub(super) fn hit([id, time_ms, number, extent, checksum]: [u64; 5]) -> IndexHit {
    let (file, record, offset, bytes) = (number >> 32, number as u32, extent >> 32, extent as u32);
    let place = RecordPosition { file, record, offset, bytes, checksum };
    IndexHit { id, time_ms: time_ms.cast_signed(), place }
}

/// Returns the rows of several tables in one order.
fn merged<'a, const N: usize>(
    readers: impl Iterator<Item = Reader<'a, N>>,
) -> Result<impl FnMut() -> Result<Option<[u64; N]>, Error>, Error> {
    let mut readers: Vec<_> = readers.collect();
    let mut next = BinaryHeap::new();
    for (source, reader) in readers.iter_mut().enumerate() {
        next.extend(reader.row(0)?.map(|row| Reverse((row, source, 0))));
    }
    Ok(move || {
        let Some(Reverse((row, source, number))) = next.pop() else { return Ok(None) };
        next.extend(readers[source].row(number + 1)?.map(|row| Reverse((row, source, number + 1))));
        Ok(Some(row))
    })
}
