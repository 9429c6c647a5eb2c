//! Fuzz target for the recovery of the write-ahead log.
//!
//! A refused log must be reported as damage and stay unchanged. An accepted log must return all its entries,
//! and open again with the same content. The input describes the bytes of the segments: each part is a
//! record, whose kind is that on disk, or one of the steps below. The target adds sector tags, record headers
//! and checksums (`store/src/log/record.rs`).

#![cfg_attr(feature = "libfuzzer", no_main)]

use std::sync::Arc;

use crc32c::{crc32c, crc32c_append};
use fuzz::parts::{self, Part, take_u64};
use store::limits::SEGMENT_BYTES_MIN;
use store::{Entry, Error, FaultyDisk, LogState, Wal, WalOptions};

/// Sets the numbers of the current segment, of the next write and of the last record.
const NUMBERS: u8 = b'n';
/// Adds a segment head with this log state.
const HEAD: u8 = b'h';
/// Ends the write.
const SYNC: u8 = b's';
/// Ends the write and the segment.
const ROLL: u8 = b'S';
/// Overwrites bytes of the segment at an offset, after the checksums were computed.
const DAMAGE: u8 = b'd';
/// Zeroes a sector, like a torn write.
const TEAR: u8 = b't';
/// Truncates the segment.
const TRUNCATE: u8 = b'T';

const SECTOR_BYTES: usize = 512;
const BODY_BYTES: usize = 504;
const SEGMENT_BYTES: usize = SEGMENT_BYTES_MIN as usize;

/// Four segments have every role: oldest, sealed, active and next. More only slow the target down.
const SEGMENTS_MAX: usize = 4;

fuzz::target!(seeds, run);

/// Returns whether the log opens.
fn run(input: &[u8]) -> bool {
    let mut log = Log { segment: 1, write: 1, ..Log::default() };
    for (kind, bytes) in parts::split(input) {
        log.step(kind, bytes);
    }
    log.roll();
    let disk = FaultyDisk::new(1);
    for (name, bytes) in &log.files {
        disk.overwrite(name, bytes);
    }
    match read(&disk) {
        Ok(first) => {
            assert_eq!(read(&disk).expect("an accepted log opens again"), first);
            true
        }
        Err(Error::Corrupt { .. }) => {
            let operations = disk.operations();
            assert_eq!(operations.writes, 0, "a refused log stays unchanged");
            false
        }
        Err(error) => panic!("damage must be reported with file and offset: {error}"),
    }
}

fn read(disk: &FaultyDisk) -> Result<(LogState, Vec<Entry>), Error> {
    // With so small a window, most entries are read from the disk.
    let options = WalOptions { segment_bytes: SEGMENT_BYTES_MIN, window_bytes: 16, ..WalOptions::default() };
    let (wal, _writer) = Wal::open(disk.mount(), options, Arc::new(|why| panic!("{why}")))?;
    let state = wal.log_state();
    assert_eq!(wal.synced(), state.last, "a recovered log is durable");
    let Some((first, last)) = wal.first().zip(state.last) else { return Ok((state, Vec::new())) };
    let entries = wal.read(first.index, last.index + 1, usize::MAX).expect("accepted entries are readable");
    assert!(entries.iter().map(|entry| entry.id.index).eq(first.index..=last.index));
    assert!(entries.is_sorted_by_key(|entry| entry.id.term), "terms never fall");
    assert!(state.purged.is_none_or(|purged| purged.index < first.index), "purged entries are gone");
    Ok((state, entries))
}

/// Writer that accepts any record, also those that the real one refuses.
#[derive(Default)]
struct Log {
    files: Vec<(String, Vec<u8>)>,
    segment: u64,
    sectors: Vec<u8>,
    write: u64,
    body: Vec<u8>,
    crc: u32,
    seq: u64,
    synced_seq: u64,
    /// Number of the last record before the current write.
    seq_before_write: u64,
}

impl Log {
    fn step(&mut self, kind: u8, mut bytes: &[u8]) {
        match kind {
            NUMBERS => {
                [self.segment, self.write, self.seq] = [(); 3].map(|()| take_u64(&mut bytes));
                self.seq_before_write = self.seq;
            }
            HEAD => {
                let place = [self.segment, (SEGMENT_BYTES / SECTOR_BYTES) as u64, self.write];
                let chain = [&self.crc.to_le_bytes()[..], &numbers(&[self.seq, self.synced_seq])].concat();
                self.record(6, &[&numbers(&place), &chain, bytes].concat());
            }
            SYNC => self.sync(),
            ROLL => self.roll(),
            DAMAGE | TEAR | TRUNCATE => {
                let Some((_, file)) = self.files.last_mut().filter(|(_, file)| !file.is_empty()) else {
                    return;
                };
                let at = take_u64(&mut bytes) as usize % file.len();
                match kind {
                    DAMAGE => file[at..].iter_mut().zip(bytes).for_each(|(old, new)| *old = *new),
                    TEAR => {
                        file.chunks_mut(SECTOR_BYTES).nth(at / SECTOR_BYTES).expect("in the file").fill(0)
                    }
                    _ => file.truncate(at),
                }
            }
            kind => self.record(kind, bytes),
        }
    }

    fn record(&mut self, kind: u8, payload: &[u8]) {
        (self.seq, self.synced_seq) = (self.seq.wrapping_add(1), self.seq_before_write);
        let mut header = vec![0x57, 0x7e, kind, 1];
        header.extend((payload.len() as u32).to_le_bytes());
        header.extend(numbers(&[self.seq, self.synced_seq]));
        header.extend(crc32c(payload).to_le_bytes());
        self.crc = crc32c_append(self.crc, &header);
        self.body.extend([&header[..], &self.crc.to_le_bytes(), payload].concat());
    }

    fn sync(&mut self) {
        let body = std::mem::take(&mut self.body);
        let count = body.len().div_ceil(BODY_BYTES);
        for (at, piece) in body.chunks(BODY_BYTES).enumerate() {
            self.sectors.push(if at + 1 == count { 0x5a } else { 0xa5 });
            self.sectors.extend_from_slice(&self.write.to_le_bytes()[..7]);
            self.sectors.extend_from_slice(piece);
            self.sectors.extend_from_slice(&[0; BODY_BYTES][piece.len()..]);
        }
        self.write = self.write.wrapping_add(u64::from(count > 0));
        self.seq_before_write = self.seq;
    }

    fn roll(&mut self) {
        self.sync();
        let sectors = std::mem::take(&mut self.sectors);
        if self.files.len() < SEGMENTS_MAX {
            let mut file = vec![0; SEGMENT_BYTES];
            let length = sectors.len().min(SEGMENT_BYTES);
            file[..length].copy_from_slice(&sectors[..length]);
            self.files.push((format!("wal/{:012}.seg", self.segment), file));
        }
        self.segment = self.segment.wrapping_add(1);
    }
}

fn numbers(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

fn seeds() -> Vec<Vec<u8>> {
    let id = |index: Option<u64>| [vec![index.is_some().into()], numbers(&[1, index.unwrap_or(0)])].concat();
    let head = |purged, last| (HEAD, [id(purged), id(last), id(None), vec![0; 18]].concat());
    let entry = |index, bytes| (1, [numbers(&[1, index]), vec![7; bytes]].concat());
    let vote = (2, [numbers(&[2, 1]), vec![1]].concat());
    let (committed, purge) = ((3, numbers(&[1, 1])), |index| (5, numbers(&[1, index])));
    let (truncate, mark) = ((4, id(Some(1))), (7, vec![1]));
    let step = |kind| (kind, Vec::new());
    let begin = || vec![head(None, None), entry(0, 20), entry(1, 20), step(SYNC)];
    let logs: [Vec<Part>; 5] = [
        [begin(), vec![entry(2, 600), vote, committed, step(SYNC), truncate, purge(0), mark]].concat(),
        [begin(), vec![step(ROLL), head(None, Some(1)), entry(2, 20), step(ROLL)]].concat(),
        [begin(), vec![entry(2, 1100), step(ROLL), (TEAR, numbers(&[1024]))]].concat(),
        [begin(), vec![step(ROLL), (DAMAGE, numbers(&[4096, 0]))]].concat(),
        vec![(NUMBERS, numbers(&[5, 90, 300])), head(Some(3), Some(8)), entry(9, 20), purge(8)],
    ];
    logs.iter().map(|log| parts::join(log)).collect()
}
