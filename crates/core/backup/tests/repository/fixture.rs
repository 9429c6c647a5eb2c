//! A repository of format 1 that every later build must open. Its files are in `tests/fixtures/backup/1`, and
//! never change.
//!
//! To add one for a new format, run this test with `TENURE_WRITE_FIXTURE=DIR`, and commit the directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use backup::{Repository, Target, Timestamp};
use store::{FaultyDisk, RealDisk};

use crate::node::{BEGIN_MS, CLUSTER, Node, counted};

fn fixture(format: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../../tests/fixtures/backup/{format}"))
}

#[test]
fn repository_of_format_1_can_be_restored() {
    if let Ok(directory) = std::env::var("TENURE_WRITE_FIXTURE") {
        write(Path::new(&directory));
    }
    let repository = Repository::new(Arc::new(RealDisk::shared(fixture(1))), Timestamp(BEGIN_MS), 1);
    let verified = repository.verify().unwrap();
    assert_eq!((verified.points, verified.gaps, verified.unused_files), (3, 0, 0));
    let points = repository.points(CLUSTER).unwrap();
    // `write` adds 3 to the counter before each of three runs. One serial after the first point it is 4.
    assert_eq!(counted(&repository.replay(Target::Latest).unwrap().state), 9);
    assert_eq!(counted(&repository.replay(Target::Serial(points[0].serial + 1)).unwrap().state), 4);
}

fn write(directory: &Path) {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    for _ in 0..3 {
        node.count(3);
        node.back_up(&disk).unwrap();
        node.take_snapshot();
    }
    for file in disk.names() {
        let path = directory.join(&file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, disk.bytes(&file).unwrap()).unwrap();
    }
}
