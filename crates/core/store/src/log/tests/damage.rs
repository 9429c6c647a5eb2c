//! Tests of damaged log files: the log either opens with all acknowledged records, or is refused with file
//! and offset.
//!
//! `cargo test -p store` runs them. A failure means that a node would start on a damaged log, or refuse a log
//! that only a power cut has interrupted.

use super::*;
use crate::log::LogState;
use crate::log::record::{Chain, Head, Record, WriteBuffer};
use crate::log::sector::{SECTOR_BYTES, Tag};

const FIRST: &str = "wal/000000000001.seg";

/// Returns a log with four acknowledged writes, the last of several sectors, and no mark after it.
fn four_writes() -> Bench {
    let mut bench = Bench::new();
    bench.append(vec![entry(1, 1, 100)]);
    bench.vote(3).unwrap();
    bench.append(vec![entry(3, 2, 700), entry(3, 3, 20)]);
    bench.append(vec![entry(3, 4, 1_500)]);
    bench
}

/// Returns the tags of all sectors of a file.
fn sectors(bytes: &[u8]) -> Vec<Tag> {
    bytes.chunks(SECTOR_BYTES).map(Tag::of).collect()
}

/// Returns the sectors of the last write.
fn last_write(bytes: &[u8]) -> Vec<usize> {
    let tags = sectors(bytes);
    let number = |tag: &Tag| match tag {
        Tag::Write { number, .. } => Some(*number),
        _ => None,
    };
    let last = tags.iter().filter_map(number).max().unwrap();
    (0..tags.len()).filter(|at| number(&tags[*at]) == Some(last)).collect()
}

fn reopen(bytes: &[u8]) -> Result<Bench, Error> {
    let disk = FaultyDisk::new(1);
    disk.overwrite(FIRST, bytes);
    Bench::on(disk, options())
}

fn zero(bytes: &mut [u8], sector: usize) {
    bytes[sector * SECTOR_BYTES..(sector + 1) * SECTOR_BYTES].fill(0);
}

#[test]
fn flipped_bit_is_refused() {
    let bench = four_writes();
    let bytes = bench.disk.bytes(FIRST).unwrap();
    // Every written byte, and some of the zeros after them.
    let end = (last_write(&bytes).last().unwrap() + 2) * SECTOR_BYTES;

    for at in 0..end {
        let mut damaged = bytes.clone();
        damaged[at] ^= 1 << (at % 8);
        match reopen(&damaged) {
            Err(Error::Corrupt { file, offset, remedy, .. }) => {
                assert!(file.ends_with(FIRST) && remedy.contains("join again"));
                assert!(offset <= at as u64 + SECTOR_BYTES as u64, "byte {at} reported at {offset}");
            }
            Err(error) => panic!("byte {at}: {error}"),
            Ok(found) => panic!("byte {at} went unseen: {:?}", found.wal.log_state()),
        }
    }
}

#[test]
fn truncated_file_is_refused() {
    let bench = four_writes();
    let bytes = bench.disk.bytes(FIRST).unwrap();
    for len in (0..bytes.len()).step_by(128) {
        assert!(matches!(reopen(&bytes[..len]), Err(Error::Corrupt { .. })), "cut to {len} bytes");
    }
}

#[test]
fn torn_write_is_cut_and_zeroed() {
    let bench = four_writes();
    let bytes = bench.disk.bytes(FIRST).unwrap();
    let last = last_write(&bytes);
    assert!(last.len() >= 3);

    // Every proper subset of its sectors, as if only those had reached the disk. `present` has a bit for
    // each.
    for present in 0..(1u32 << last.len()) - 1 {
        let mut torn = bytes.clone();
        for (bit, sector) in last.iter().enumerate() {
            if present & (1 << bit) == 0 {
                zero(&mut torn, *sector);
            }
        }

        let found = reopen(&torn).unwrap();
        assert_eq!(found.wal.log_state().last, Some(id(3, 3)), "{present:b}");
        assert_eq!(found.wal.opened().cut_sectors, u64::from(present.count_ones()));
        let after = found.disk.bytes(FIRST).unwrap();
        // Only the mark after the earlier writes is in its place.
        assert!(sectors(&after)[last[0] + 1..].iter().all(|tag| *tag == Tag::Zero));
        assert_eq!(found.crash().entries().len(), 3);
    }
}

#[test]
fn cut_tail_keeps_writes_before() {
    let bench = four_writes();
    let bytes = bench.disk.bytes(FIRST).unwrap();
    let start = last_write(&bytes)[0] * SECTOR_BYTES;
    let end = start + last_write(&bytes).len() * SECTOR_BYTES;

    // The last write is zeroed from each of its bytes on.
    let mut cut = 0;
    let mut refused = 0;
    for at in start..end {
        let mut torn = bytes.clone();
        torn[at..end].fill(0);
        if torn == bytes {
            // Only padding was cut: the write is complete.
            continue;
        }
        match reopen(&torn) {
            Ok(found) => {
                assert_eq!(found.wal.log_state().last, Some(id(3, 3)), "cut at {at}");
                cut += 1;
            }
            Err(Error::Corrupt { .. }) => refused += 1,
            Err(error) => panic!("{error}"),
        }
    }

    // A power cut leaves whole sectors; a cut within a sector is damage.
    assert!(cut >= 3 && refused > 0, "cut {cut}, refused {refused}");
}

#[test]
fn lost_sector_after_mark_is_damage() {
    let mut bench = four_writes();
    let unmarked = bench.disk.bytes(FIRST).unwrap();

    // The first tick after a write is not idle. The second writes the mark.
    for _ in 0..2 {
        bench.wal.tick(1);
        bench.settle();
    }
    let marked = bench.disk.bytes(FIRST).unwrap();

    // A start also writes a mark after the recovered records, because readers rely on them from then on.
    let restarted = reopen(&unmarked).unwrap().disk.bytes(FIRST).unwrap();

    for sector in last_write(&unmarked) {
        let reopen_without_sector = |bytes: &[u8]| {
            let mut damaged = bytes.to_vec();
            zero(&mut damaged, sector);
            reopen(&damaged)
        };

        // Without a mark, the loss looks like a torn write, which is cut off.
        assert_eq!(reopen_without_sector(&unmarked).unwrap().entries().len(), 3);
        assert!(matches!(reopen_without_sector(&restarted), Err(Error::Corrupt { .. })));
        let refused = reopen_without_sector(&marked).err().expect("a record that was acknowledged is gone");
        assert!(matches!(refused, Error::Corrupt { .. }), "{refused}");

        // A flipped bit is damage in both cases.
        for bytes in [&unmarked, &marked] {
            let mut flipped = bytes.clone();
            flipped[sector * SECTOR_BYTES + 40] ^= 4;
            assert!(matches!(reopen(&flipped), Err(Error::Corrupt { .. })));
        }
    }
}

#[test]
fn stale_sector_is_refused() {
    let bench = four_writes();
    let bytes = bench.disk.bytes(FIRST).unwrap();
    let end = last_write(&bytes).last().unwrap() + 1;

    // The tail of the segment has sectors of an older log, as if a recycled file had not been zeroed.
    for from in [0, 1, 3] {
        let mut stale = bytes.clone();
        let old = bytes[from * SECTOR_BYTES..(from + 1) * SECTOR_BYTES].to_vec();
        stale[end * SECTOR_BYTES..(end + 1) * SECTOR_BYTES].copy_from_slice(&old);
        assert!(matches!(reopen(&stale), Err(Error::Corrupt { .. })));
    }
}

#[test]
fn write_of_another_chain_is_refused() {
    let bytes = four_writes().disk.bytes(FIRST).unwrap();
    let end = last_write(&bytes).last().unwrap() + 1;

    // The write has the right number, but its checksum chain does not continue that of the log.
    let Tag::Write { number, .. } = sectors(&bytes)[end - 1] else { panic!("a written sector") };
    let mut chain = Chain { crc: 1, seq: 50, synced_seq: 40 };
    let mut forged = WriteBuffer::new(number + 1, &chain);
    forged.push(&Record::Append(entry(3, 5, 10)), &mut chain);

    let mut stale = bytes.clone();
    stale[end * SECTOR_BYTES..(end + 1) * SECTOR_BYTES].copy_from_slice(forged.finish());
    assert!(matches!(reopen(&stale), Err(Error::Corrupt { .. })));
}

#[test]
fn recycled_segment_has_no_stale_sectors() {
    let mut bench = four_writes();
    for index in 5..200 {
        bench.append(vec![entry(3, index, 300)]);
        bench.run(async |wal| wal.purge(id(3, index)).await).unwrap();
    }

    // The newest segment is zero after its last write, whatever it had before.
    let next = bench.disk.names().into_iter().rfind(|name| name.ends_with(".seg")).unwrap();
    let tags = sectors(&bench.disk.bytes(&next).unwrap());
    let used = tags.iter().take_while(|tag| **tag != Tag::Zero).count();
    assert!(tags[used..].iter().all(|tag| *tag == Tag::Zero));
}

/// Returns the reason why a segment with these records is refused. Its checksums are right.
fn refusal(head: Head, records: &[Record]) -> String {
    let mut bytes = vec![0; options().segment_bytes as usize];
    let head = Head { sectors: (bytes.len() / SECTOR_BYTES) as u64, ..head };
    let mut chain = head.chain;
    let mut write = WriteBuffer::new(head.write, &chain);
    for record in [Record::SegmentHead(head)].iter().chain(records) {
        write.push(record, &mut chain);
    }
    let written = write.finish();
    bytes[..written.len()].copy_from_slice(written);

    let disk = FaultyDisk::new(1);
    disk.overwrite(&format!("wal/{:012}.seg", head.segment), &bytes);
    match Bench::on(disk, options()).err() {
        Some(Error::Corrupt { why, .. }) => why,
        other => panic!("{head:?}, {records:?}: {other:?}"),
    }
}

#[test]
fn contradictory_records_are_refused() {
    let head = Head { segment: 2, write: 9, ..Head::default() };
    let purged_after_last = LogState { purged: Some(id(1, 5)), last: Some(id(1, 3)), ..head.state };
    let truncation = |after| [Record::Append(entry(1, 4, 1)), Record::Append(entry(1, 5, 1)), after];
    for why in [
        refusal(Head { state: purged_after_last, ..head }, &[]),
        refusal(head, &truncation(Record::TruncateAfter(Some(id(7, 4))))),
        refusal(head, &truncation(Record::TruncateAfter(Some(id(1, 2))))),
    ] {
        assert!(why.contains("a last entry that the log does not have"), "{why}");
    }
}

#[test]
fn numbers_near_overflow_are_refused() {
    let head = Head { segment: 2, write: 9, ..Head::default() };
    for why in [
        refusal(head, &[Record::Append(entry(1, u64::MAX, 1))]),
        refusal(head, &[Record::PurgeUpto(id(1, u64::MAX))]),
        refusal(Head { state: LogState { last: Some(id(1, u64::MAX)), ..head.state }, ..head }, &[]),
        refusal(Head { chain: Chain { seq: u64::MAX - 1, ..head.chain }, ..head }, &[]),
        refusal(Head { write: (1 << 56) - 1, ..head }, &[]),
        refusal(Head { segment: u64::MAX, ..head }, &[]),
    ] {
        assert!(why.contains("exceeds the limit"), "{why}");
    }
}

#[test]
fn missing_segment_is_refused() {
    let mut bench = Bench::new();
    for index in 1..=60 {
        bench.append(vec![entry(1, index, 900)]);
    }
    let segments: Vec<String> =
        bench.disk.names().into_iter().filter(|name| name.ends_with(".seg")).collect();
    assert!(segments.len() >= 4);

    // All but the prepared one and the last filled one: without the latter, the log only ends earlier.
    for missing in &segments[..segments.len() - 2] {
        let disk = bench.disk.fork(1);
        disk.mount().remove(missing).unwrap();
        let refused = Bench::on(disk, options()).err().unwrap_or_else(|| panic!("{missing} was not missed"));
        assert!(matches!(refused, Error::Corrupt { .. }), "{refused}");
    }
}

#[test]
fn rotten_entry_is_found_on_read() {
    let options = WalOptions { window_bytes: 0, ..options() };
    let mut bench = Bench::on(FaultyDisk::new(1), options).unwrap();
    bench.append(vec![entry(1, 1, 100), entry(1, 2, 100)]);
    assert_eq!(bench.entries().len(), 2);

    // Every byte of the payload of entry 2 is its index xor its term.
    let bytes = bench.disk.bytes(FIRST).unwrap();
    let at = bytes.windows(50).position(|window| window == [2 ^ 1; 50]).unwrap();
    bench.disk.flip_bit(FIRST, at as u64 * 8);

    assert!(matches!(bench.wal.read(2, 3, 1_000), Err(Error::Corrupt { .. })));
    assert_eq!(bench.wal.read(1, 2, 1_000).unwrap().len(), 1);
}

#[test]
fn log_survives_power_loss_at_start() {
    for point in 0..40 {
        // Power fails while a new log is created.
        let disk = FaultyDisk::new(point);
        disk.lose_power_in(point);
        let opened = Bench::on(disk.clone(), options());
        assert!(opened.is_ok() || disk.has_lost_power());
        disk.crash();

        // Then it fails during a write of several sectors, which can tear.
        let mut bench = Bench::on(disk.clone(), options()).unwrap();
        bench.append(vec![entry(1, 1, 100)]);
        disk.lose_power_in(0);
        bench.queue(vec![entry(1, 2, 3_000)]).unwrap();
        bench.settle();
        disk.crash();

        // And once more during the recovery of that write.
        disk.lose_power_in(point % 8);
        drop(Bench::on(disk.clone(), options()));
        disk.crash();

        let bench = Bench::on(disk, options()).unwrap();
        let last = bench.wal.log_state().last.unwrap();
        assert!(last.index == 1 || last.index == 2, "point {point}: {last}");
    }
}
