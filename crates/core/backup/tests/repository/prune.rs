//! Pruning keeps what can still be restored.

use std::time::Duration;

use backup::{Keep, Target};
use store::FaultyDisk;

use crate::node::{Node, counted};

#[test]
fn pruned_repository_restores_what_it_kept() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    for run in 0..8 {
        node.count(10);
        if run % 3 == 2 {
            node.take_snapshot();
        }
        node.back_up(&disk).unwrap();
    }
    let repository = node.repository(&disk);
    let points = repository.points(node.id).unwrap();
    let keep = Keep { younger_than: Duration::ZERO, at_least: 3 };

    let before = disk.names();
    let planned = repository.prune(keep, true).unwrap();
    assert_eq!(disk.names(), before, "a dry run removes nothing");

    let pruned = repository.prune(keep, false).unwrap();
    assert_eq!(pruned, planned);
    assert_eq!(pruned.points.len(), 5);
    assert!(pruned.files > 0 && pruned.bytes > 0, "{pruned:?}");
    assert_eq!(repository.verify().unwrap().unused_files, 0);

    // The first point that stays is that of the sixth run, at a count of 60.
    let between = points[5].serial + 5;
    assert_eq!(counted(&repository.replay(Target::Serial(between)).unwrap().state), 65);
    assert!(repository.replay(Target::Serial(points[4].serial)).is_err());

    node.count(1);
    node.back_up(&disk).unwrap();
    repository.verify().unwrap();
}

#[test]
fn young_points_are_kept() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    for _ in 0..5 {
        node.back_up(&disk).unwrap();
        node.count(1);
    }

    // Each entry takes one second, so the points are 5, 4, 3, 2 and 1 seconds old.
    let keep = |seconds| Keep { younger_than: Duration::from_secs(seconds), at_least: 0 };
    let repository = node.repository(&disk);
    assert_eq!(repository.prune(keep(60), false).unwrap().points.len(), 0);
    assert_eq!(repository.prune(keep(3), false).unwrap().points.len(), 2);
    assert_eq!(repository.prune(keep(0), false).unwrap().points.len(), 2, "the last one stays");
}
