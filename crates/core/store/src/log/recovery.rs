//! Reads the log back, and distinguishes a write that a power cut interrupted from damage.
//!
//! At most one write is in flight at any time, and every sector carries the number of its write. So after the
//! last complete write there can be some sectors of the next one, in any order, and nothing else:
//!
//! * an invalid record whose sectors are all written is damage;
//! * a write with a missing sector (a torn write) was never acknowledged: it is cut off as a whole, and its
//!   sectors are zeroed;
//! * a sector of any *later* write proves that the torn write had been synced: damage;
//! * anything else that is not zero is damage.
//!
//! [`crate::Wal::open`] calls it at every start. Damage is refused, never repaired, and the node does not
//! start: this node may have acknowledged entries that it can no longer read.
//!
//! A *segment* is one file of the log, and begins with a *head* that sums up all segments before it. The
//! *chain* is the running checksum that links each record to the one before.

use super::record::{self, Chain, Head, Record, RecordError, Span};
use super::sector::{BODY_BYTES, SECTOR_BYTES, Tag, bodies};
use super::segment::{Directory, Segment};
use super::window::{EntryPosition, Window};
use super::{Entry, LogState};
use crate::disk::read_all;
use crate::error::{Error, IoErrorContext, REMEDY_REJOIN};
use crate::limits::{LOG_NUMBER_MAX, SEGMENT_BYTES_MIN};
use bytes::Bytes;
use planted::Bug;
use std::collections::VecDeque;

/// Recovered log.
pub(crate) struct Recovered {
    pub(crate) window: Window,
    pub(crate) state: LogState,
    pub(crate) chain: Chain,
    /// Number of the next write.
    pub(crate) next_write: u64,
    pub(crate) sealed: VecDeque<Segment>,
    pub(crate) active: Segment,
    /// Written sectors of the active segment. 0 for a log without a complete write.
    pub(crate) used: u64,
    pub(crate) next: Option<Segment>,
    /// The last record is a mark, which proves that all before it is durable.
    pub(crate) marked: bool,
    /// The last record is a closing mark: the writer was closed.
    pub(crate) closed: bool,
    /// Sectors of an interrupted write that were cut off.
    pub(crate) cut_sectors: u64,
}

/// Recovers the log from the segments with these numbers, of which there must be at least one.
pub(crate) fn recover(
    directory: &Directory,
    numbers: &[u64],
    window_bytes: usize,
) -> Result<Recovered, Error> {
    let mut scan = Scan {
        directory,
        window: Window::new(window_bytes),
        state: LogState::default(),
        chain: Chain::default(),
        next_write: 1,
        // Segment 1 begins with the default chain. A later one has its chain in its head.
        knows_chain: numbers[0] == 1,
        last_record: None,
    };

    // Segments with complete writes, each with its number of used sectors, and segments without any.
    let mut filled: VecDeque<(Segment, u64)> = VecDeque::new();
    let mut empty: Vec<Segment> = Vec::new();
    // The number of the segment with an interrupted write, and the sectors of it that reached the disk.
    let mut torn_write: Option<(u64, Vec<u64>)> = None;
    for (at, number) in numbers.iter().enumerate() {
        if *number != numbers[0] + at as u64 {
            let why = format!("the segments between {} and this one are missing", numbers[at - 1]);
            return Err(scan.corrupt(*number, 0, why));
        }
        let (mut segment, bytes) = scan.read_file(*number)?;

        // An interrupted write, or a segment without any write, ends the log. Later segments must be all
        // zeros.
        let has_ended = torn_write.is_some() || !empty.is_empty();
        let used = if has_ended { 0 } else { scan.apply_writes(&mut segment, &bytes)? };
        let torn_sectors = scan.torn_sectors(*number, &bytes, used, has_ended)?;
        if !torn_sectors.is_empty() {
            torn_write = Some((*number, torn_sectors));
        }
        if used > 0 { filled.push_back((segment, used)) } else { empty.push(segment) }
    }

    // The writer continues in the last segment that has a complete write.
    let mut empty = empty.into_iter();
    let (active, used) = match filled.pop_back() {
        Some(filled) => filled,
        // Power failed while the head of the very first segment was written: nothing had been acknowledged.
        None if numbers == [1] => (empty.next().expect("there is one segment"), 0),
        None => return Err(scan.corrupt(numbers[0], 0, "the segment has lost its head".to_owned())),
    };

    // The writer prepares only one segment ahead.
    let next = empty.next();
    if let Some(second) = empty.next() {
        let why = "two empty segments follow the log: the ones with its records are missing".to_owned();
        return Err(scan.corrupt(second.number, 0, why));
    }
    scan.check_no_entry_missing()?;

    // Nothing is written before everything was read and verified: a refused log stays as it is.
    let cut_sectors = match torn_write {
        Some((number, sectors)) => cut(directory, number, &sectors)?,
        None => 0,
    };

    // Records that can be read need not be durable: a killed process can have left its last write in the
    // cache of the kernel or the device.
    active.file.sync().context(|| format!("syncing {}", directory.locate(active.number)))?;

    Ok(Recovered {
        window: scan.window,
        state: scan.state,
        chain: scan.chain,
        next_write: scan.next_write,
        sealed: filled.into_iter().map(|(segment, _)| segment).collect(),
        active,
        used,
        next,
        marked: matches!(scan.last_record, Some(Record::Mark { .. })),
        closed: matches!(scan.last_record, Some(Record::Mark { closed: true })),
        cut_sectors,
    })
}

/// Zeroes the sectors of an interrupted write durably, before new records overwrite them.
fn cut(directory: &Directory, number: u64, sectors: &[u64]) -> Result<u64, Error> {
    let what = || format!("cutting an interrupted write off {}", directory.locate(number));
    let segment = directory.open(number)?;
    for sector in sectors {
        segment.file.write_at(&[0; SECTOR_BYTES], sector * SECTOR_BYTES as u64).context(what)?;
    }
    segment.file.sync().context(what)?;
    Ok(sectors.len() as u64)
}

/// Reader of the segments, oldest first, with the state of the log after the records read so far.
struct Scan<'a> {
    directory: &'a Directory,
    window: Window,
    state: LogState,
    chain: Chain,
    next_write: u64,
    /// False until the head of the oldest segment has been read, which contains the start of the chain.
    knows_chain: bool,
    last_record: Option<Record>,
}

/// Write on disk, perhaps with missing sectors.
struct ScannedWrite {
    body: Bytes,
    sectors: u64,
    /// All its sectors are there. Otherwise `body` and `sectors` end before the first missing one.
    is_complete: bool,
}

impl Scan<'_> {
    /// Opens a segment and reads all its bytes from the disk. Refuses a size that no segment can have.
    fn read_file(&self, number: u64) -> Result<(Segment, Vec<u8>), Error> {
        let segment = self.directory.open(number)?;
        let what = || format!("reading {}", self.directory.locate(number));

        // After a failed write, the page cache and the disk can differ.
        segment.file.forget_cached().context(what)?;
        let bytes = read_all(&*segment.file).context(what)?;

        let len = bytes.len() as u64;
        if !len.is_multiple_of(SECTOR_BYTES as u64) || len < SEGMENT_BYTES_MIN {
            return Err(self.corrupt(number, len, "the file is truncated".to_owned()));
        }
        Ok((segment, bytes))
    }

    /// Applies the records of all complete writes of a segment, and returns the number of their sectors.
    fn apply_writes(&mut self, segment: &mut Segment, bytes: &[u8]) -> Result<u64, Error> {
        let mut at = 0;
        while at < segment.sectors {
            // The earlier segments were purged, so the count of writes continues from the first tag.
            if !self.knows_chain
                && let Tag::Write { number, .. } = tag(bytes, at)
            {
                self.next_write = number;
            }

            let mut write = self.collect_write(segment.number, bytes, at)?;
            // A deliberate bug that only tests switch on: it also cuts the write before a torn one.
            if planted::is_active(Bug::TailCutTooMuch)
                && is_torn(bytes, at + write.sectors, self.next_write + 1)
            {
                write.is_complete = false;
            }

            // A torn write is parsed too, to find damage in it, but none of its records is applied.
            let records = self.parse_records(segment.number, segment.sectors, at, &write)?;
            if !write.is_complete {
                break;
            }
            for (record, span) in records {
                self.apply(segment, record, span)?;
            }
            self.next_write += 1;
            at += write.sectors;
        }
        Ok(at)
    }

    /// Collects the sectors of the next write, up to its last one or to the first missing one.
    fn collect_write(&self, segment: u64, bytes: &[u8], at: u64) -> Result<ScannedWrite, Error> {
        let file_sectors = (bytes.len() / SECTOR_BYTES) as u64;
        let mut end = at;
        let mut is_complete = false;
        while !is_complete && end < file_sectors {
            match tag(bytes, end) {
                Tag::Write { number, last } if number == self.next_write => is_complete = last,
                Tag::Zero => break,
                other => return Err(self.unexpected_sector(segment, end, other)),
            }
            end += 1;
        }

        // The writer never lets a write cross into the next segment, so a power cut cannot explain this.
        if !is_complete && end == file_sectors && end > at {
            let why = "a write continues beyond the end of its segment".to_owned();
            return Err(self.corrupt(segment, end * SECTOR_BYTES as u64, why));
        }

        let body = bodies(&bytes[at as usize * SECTOR_BYTES..end as usize * SECTOR_BYTES]);
        Ok(ScannedWrite { body, sectors: end - at, is_complete })
    }

    /// Reads the records of the write that begins at sector `at`. Only a complete one advances the chain. In
    /// a torn write, the records before the missing sector must be valid too: all their sectors are written.
    fn parse_records(
        &mut self,
        segment: u64,
        segment_sectors: u64,
        at: u64,
        write: &ScannedWrite,
    ) -> Result<Vec<(Record, Span)>, Error> {
        let body_start = at * BODY_BYTES as u64;

        // The chain advances in a copy, because the records of a torn write must leave no trace.
        let mut chain = self.chain;
        if !self.knows_chain && write.is_complete {
            chain = self.start_from_head(segment, body_start, &write.body)?;
        }

        let mut records = Vec::new();
        let mut offset = 0;
        loop {
            // Zeros fill the last sector after the last record.
            let rest = &write.body[offset..];
            if write.is_complete && rest.len() < BODY_BYTES && rest.iter().all(|byte| *byte == 0) {
                break;
            }

            match record::read_record(&write.body, offset, &mut chain) {
                Ok((record, span)) => {
                    offset += span.len as usize;
                    records.push((record, Span { start: body_start + span.start, len: span.len }));
                }
                // The record continues in the missing sector.
                Err(RecordError::Short) if !write.is_complete => break,
                // The head of the oldest segment is in the missing part, and without it the chain is unknown.
                Err(_) if !write.is_complete && !self.knows_chain => break,
                Err(error) => return Err(self.invalid_record(segment, body_start + offset as u64, error)),
            }
        }

        if write.is_complete {
            let first = records.first().map(|(record, _)| record);
            self.check_head(segment, segment_sectors, at, first)?;
            self.chain = chain;
            self.knows_chain = true;
        }
        Ok(records)
    }

    /// Takes the state from the head of the oldest segment, which stands for all purged segments. Returns the
    /// checksum chain that the segment continues.
    fn start_from_head(&mut self, segment: u64, body_start: u64, body: &Bytes) -> Result<Chain, Error> {
        let head =
            record::read_head(body).map_err(|error| self.invalid_record(segment, body_start, error))?;

        let LogState { purged, last, committed, vote: _ } = head.state;
        let indices = [purged, last, committed].into_iter().flatten().map(|id| id.index);
        for number in indices.chain([head.segment, head.write, head.chain.seq]) {
            self.check_number(segment, body_start, number)?;
        }

        self.state = head.state;
        self.window.start_at(purged, last);
        Ok(head.chain)
    }

    /// Checks the first record of the write at sector `at`. At the start of a segment it must be a head that
    /// matches the log before it; elsewhere it must not be a head.
    fn check_head(&self, segment: u64, sectors: u64, at: u64, first: Option<&Record>) -> Result<(), Error> {
        // The chain of the oldest segment cannot be compared: only its own checksum verifies it.
        let chain = match first {
            Some(Record::SegmentHead(head)) if !self.knows_chain => head.chain,
            _ => self.chain,
        };
        let expected =
            Record::SegmentHead(Head { segment, sectors, write: self.next_write, chain, state: self.state });

        let is_head = matches!(first, Some(Record::SegmentHead(_)));
        let is_valid = if at == 0 { first == Some(&expected) } else { !is_head };
        if !is_valid {
            let why = "the head of the segment does not match the log before it".to_owned();
            return Err(self.corrupt(segment, at * SECTOR_BYTES as u64, why));
        }
        Ok(())
    }

    /// Applies one record to the log in memory. Refuses a record that contradicts those before it.
    fn apply(&mut self, segment: &mut Segment, record: Record, span: Span) -> Result<(), Error> {
        if let Record::Append(Entry { id, .. })
        | Record::TruncateAfter(Some(id))
        | Record::PurgeUpto(id)
        | Record::Committed(id) = &record
        {
            self.check_number(segment.number, span.start, id.index)?;
        }

        match &record {
            Record::Append(entry) => {
                self.window.check_append(std::slice::from_ref(entry)).map_err(|error| {
                    self.corrupt(segment.number, file_offset(span.start), error.to_string())
                })?;
                segment.index_max = segment.index_max.max(Some(entry.id.index));

                // The 0 is the ticket, by which the writer finds a queued entry. This one has its position
                // already.
                let place = EntryPosition { segment: segment.number, span };
                self.window.append(entry.clone(), 0, Some(place));
            }
            Record::TruncateAfter(id) => self.window.truncate_after(*id),
            Record::PurgeUpto(id) => self.window.purge(*id),
            Record::Vote(_) | Record::Committed(_) | Record::SegmentHead(_) | Record::Mark { .. } => {}
        }
        self.state.apply(&record);

        // `state` believes the ids in the records, and `window` has the real entries. They differ after a
        // truncation at an entry that the log does not have, or a head whose last entry is before the purged
        // one.
        if self.state.last != self.window.last() {
            let why = "the record names a last entry that the log does not have".to_owned();
            return Err(self.corrupt(segment.number, file_offset(span.start), why));
        }

        self.last_record = Some(record);
        Ok(())
    }

    /// Refuses an index or a sequence number so large that counting on from it could overflow.
    fn check_number(&self, segment: u64, body_offset: u64, number: u64) -> Result<(), Error> {
        if number > LOG_NUMBER_MAX {
            let why = format!("index or sequence number {number} exceeds the limit of {LOG_NUMBER_MAX}");
            return Err(self.corrupt(segment, file_offset(body_offset), why));
        }
        Ok(())
    }

    /// Returns the sectors after the last complete write that are not zero. They must all belong to the
    /// interrupted write. With `has_ended` the log has ended in an earlier segment, and there must be none.
    fn torn_sectors(
        &self,
        segment: u64,
        bytes: &[u8],
        used: u64,
        has_ended: bool,
    ) -> Result<Vec<u64>, Error> {
        let mut torn = Vec::new();
        for at in used..(bytes.len() / SECTOR_BYTES) as u64 {
            match tag(bytes, at) {
                Tag::Zero => {}
                Tag::Write { number, .. } if number == self.next_write && !has_ended => torn.push(at),
                Tag::Write { .. } if planted::is_active(Bug::TailCutTooMuch) && !has_ended => torn.push(at),
                other => return Err(self.unexpected_sector(segment, at, other)),
            }
        }
        Ok(torn)
    }

    /// Checks that all entries that the oldest head names exist, or were purged or truncated by a later
    /// record.
    fn check_no_entry_missing(&self) -> Result<(), Error> {
        if let Some(hole) = self.window.missing_entry() {
            let oldest = self.directory.numbers()?.first().copied().unwrap_or_default();
            return Err(self.corrupt(
                oldest,
                0,
                format!("the segments that hold entries up to {hole} are missing"),
            ));
        }
        Ok(())
    }

    /// Returns the error for a sector whose tag cannot be at this position.
    fn unexpected_sector(&self, segment: u64, sector: u64, tag: Tag) -> Error {
        let why = match tag {
            Tag::Write { number, .. } => format!(
                "found a sector of write {number} where write {} must be: a synced write is lost",
                self.next_write
            ),
            Tag::Zero | Tag::Damaged => "the sector holds bytes that the log never wrote".to_owned(),
        };
        self.corrupt(segment, sector * SECTOR_BYTES as u64, why)
    }

    fn invalid_record(&self, segment: u64, body_offset: u64, error: RecordError) -> Error {
        let why = match error {
            RecordError::Wrong(why) => why,
            RecordError::Short => "a record continues beyond the end of its write",
        };
        self.corrupt(segment, file_offset(body_offset), why.to_owned())
    }

    fn corrupt(&self, segment: u64, offset: u64, why: String) -> Error {
        Error::Corrupt { file: self.directory.locate(segment), offset, why, remedy: REMEDY_REJOIN }
    }
}

fn tag(bytes: &[u8], sector: u64) -> Tag {
    Tag::of(&bytes[sector as usize * SECTOR_BYTES..][..SECTOR_BYTES])
}

/// Returns whether this write begins here and has a missing sector. For [`Bug::TailCutTooMuch`].
fn is_torn(bytes: &[u8], from: u64, write: u64) -> bool {
    let tags = (from..(bytes.len() / SECTOR_BYTES) as u64).map(|at| tag(bytes, at));
    let written = tags.take_while(|tag| matches!(tag, Tag::Write { number, .. } if *number == write));
    matches!(written.last(), Some(Tag::Write { last: false, .. }))
}

/// Converts an offset that counts only the bodies of sectors to an offset in the file, which has their tags
/// too.
pub(crate) fn file_offset(body_offset: u64) -> u64 {
    let sector = body_offset / BODY_BYTES as u64;
    let within_body = body_offset % BODY_BYTES as u64;
    let tag_bytes = (SECTOR_BYTES - BODY_BYTES) as u64;
    sector * SECTOR_BYTES as u64 + tag_bytes + within_body
}
