//! Tests of the index after crashes and failed changes.
//!
//! `cargo test -p store` runs them. A failure means that a node could answer queries of closed orders from an
//! index that is damaged or incomplete.

use super::*;
use crate::disk::OpenMode;

const RECORDS: u64 = 150;

fn file(number: u64) -> SealedFile {
    SealedFile { number, records: RECORDS, chain: number.into() }
}

fn try_add(index: &FileIndex, number: u64) -> Result<(), Error> {
    let records: Vec<Bytes> =
        (0..RECORDS).map(|at| format!("order-{} {at} 1=a", at * 20 + number).into()).collect();
    index.add(&file(number), &IndexedRecord::of(number, &records, describe))
}

/// Starts with a state that has `files`, and adds those that the index lacks. Returns the index and how many
/// it held.
fn start(disk: &FaultyDisk, files: u64) -> Result<(FileIndex, u64), Error> {
    let index = FileIndex::new(disk.mount());
    let held = index.verify_after_start(&[file(files)])?;
    (held + 1..=files).try_for_each(|number| try_add(&index, number))?;
    Ok((index, held))
}

fn count(index: &FileIndex) -> u64 {
    ids(index, &with_terms(&[(1, "a")])).len() as u64
}

#[test]
fn index_is_completed_after_power_cut() {
    for point in 0.. {
        let disk = FaultyDisk::new(point);
        start(&disk, 6).unwrap();
        disk.lose_power_in(point);
        let _ = start(&disk, 9);
        let was_cut = disk.has_lost_power();
        disk.crash();

        let (index, held) = start(&disk, 9).unwrap();
        assert!(held >= 6, "point {point}");
        assert_eq!(count(&index), 9 * RECORDS, "point {point}");
        assert_eq!(index.disk.list(DIRECTORY).unwrap().len(), index.segments_from(1).len());
        if !was_cut {
            return assert!(point > 20, "three files and a merge take more operations than {point}");
        }
    }
}

#[test]
fn files_beyond_the_state_are_dropped() {
    let disk = FaultyDisk::new(1);
    start(&disk, 10).unwrap();

    // Files 1 to 8 are one segment, which is dropped as a whole if the state has only 7.
    for (files, expected) in [(10, 10), (9, 9), (7, 0)] {
        let (index, held) = start(&disk, files).unwrap();
        assert_eq!((held, count(&index)), (expected, files * RECORDS));
    }
}

#[test]
fn index_of_another_history_is_emptied() {
    let (index, _) = start(&FaultyDisk::new(1), 3).unwrap();
    assert_eq!(index.verify_after_start(&[SealedFile { chain: 9, ..file(3) }]).unwrap(), 0);
    assert_eq!((count(&index), index.disk.list(DIRECTORY).unwrap().len()), (0, 0));
}

#[test]
fn index_of_older_release_is_removed() {
    let disk = FaultyDisk::new(1);
    disk.mount().open_dir(DIRECTORY).unwrap();
    for name in ["conf", "db", "snap.0000000000000060"] {
        disk.mount().open(&format!("{DIRECTORY}/{name}"), OpenMode::Create).unwrap();
    }
    let (index, _) = start(&disk, 1).unwrap();
    assert_eq!(index.disk.list(DIRECTORY).unwrap(), ["000000000001-000000000001.seg"]);
}

#[test]
fn flipped_bit_is_always_noticed() {
    let disk = FaultyDisk::new(1);
    let path = start(&disk, 1).unwrap().0.segments_from(1)[0].path.clone();
    let sound = disk.bytes(&path).unwrap();
    for byte in (0..sound.len()).step_by(61).chain([sound.len() - 1]) {
        disk.overwrite(&path, &sound);
        disk.flip_bit(&path, (8 * byte).try_into().unwrap());
        let (index, held) = start(&disk, 1).unwrap();
        let found = index.query(&IndexQuery { times: 0..1000, ..with_terms(&[(1, "a")]) });
        assert!(held == 0 || matches!(found, Err(Error::Unfit { .. })), "byte {byte}");
    }
}

#[test]
fn failed_merge_leaves_its_parts() {
    let disk = FaultyDisk::new(1);
    let (index, _) = start(&disk, 7).unwrap();
    let segment_bytes = disk.bytes(&index.segments_from(1)[0].path).unwrap().len() as u64;

    // There is space for an eighth segment, but not for the merged copy of all eight.
    disk.set_capacity(12 * segment_bytes);
    try_add(&index, 8).unwrap();
    assert_eq!((count(&index), index.disk.list(DIRECTORY).unwrap().len()), (8 * RECORDS, 8));
}
