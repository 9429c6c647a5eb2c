//! Restore points with right checksums and huge numbers: they are refused, and no sum wraps around.

use backup::{Error, Timestamp};
use serde_json::{Value, json};
use store::FaultyDisk;
use xxhash_rust::xxh3::xxh3_64;

use crate::node::Node;

/// Returns a repository whose only restore point has this value at a JSON pointer.
fn repository_with(pointer: &str, value: Value) -> backup::Repository {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.take_snapshot();
    node.count(1);
    let path = format!("{}/{}", node.id, node.back_up(&disk).unwrap().name());
    let mut point: Value = serde_json::from_slice(&disk.bytes(&path).unwrap()).unwrap();
    *point.pointer_mut(pointer).unwrap() = value;

    // The checksum is computed again, so that only the number is wrong.
    point.as_object_mut().unwrap().remove("checksum");
    let text = serde_json::to_string_pretty(&point).unwrap();
    let body = text.strip_suffix("\n}").unwrap();
    let text = format!("{body},\n  \"checksum\": \"{:016x}\"\n}}\n", xxh3_64(body.as_bytes()));
    disk.overwrite(&path, text.as_bytes());
    node.repository(&disk)
}

#[test]
fn huge_index_or_size_is_damage() {
    let of_files = ["/snapshot/index", "/snapshot/bytes", "/log/0/first", "/log/0/last", "/log/0/bytes"];
    for pointer in ["/index", "/history_files"].into_iter().chain(of_files) {
        match repository_with(pointer, json!(u64::MAX)).verify() {
            Err(Error::Damaged { why, .. }) => assert!(why.contains("exceeds the limit"), "{pointer}: {why}"),
            other => panic!("{pointer}: {other:?}"),
        }
    }
}

#[test]
fn epoch_and_serial_never_wrap() {
    for (pointer, value) in [("/epoch", json!(u16::MAX)), ("/serial", json!(u64::MAX))] {
        let beginning = repository_with(pointer, value).next_beginning(None);
        assert!(matches!(beginning, Err(Error::NoEpochLeft)), "{pointer}: {beginning:?}");
    }
}

#[test]
fn any_time_can_be_shown() {
    assert_eq!(Timestamp(i64::MAX).to_string(), "9999-12-31T23:59:59.999Z");
    assert_eq!(Timestamp(i64::MIN).to_string(), "1970-01-01T00:00:00.000Z");
}

#[test]
fn extreme_clock_does_not_overflow() {
    for wall_ms in [i64::MIN, i64::MAX] {
        let (disk, mut node) = (FaultyDisk::new(1), Node::default());
        let first = node.back_up(&disk).unwrap();
        let tenure = domain::Tenure { wall_ms, ..node.state.tenure().unwrap().clone() };
        node.commit([domain::Action::RecordTenure(tenure.into())]);
        node.count(1);
        node.count(1);
        let target = node.back_up(&disk).unwrap().serial - 1;
        assert!(target > first.serial);
        assert_eq!(
            node.repository(&disk).replay(backup::Target::Serial(target)).unwrap().state.serial().0,
            target
        );
    }
}
