//! Token epochs of restored clusters: each restore gets a greater one.

use backup::ClusterId;
use domain::{Epoch, Serial, Token};
use store::FaultyDisk;

use crate::node::Node;

#[test]
fn every_restore_begins_a_greater_epoch() {
    let (disk, node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();
    let begin = |id: u8, above| {
        let repository = node.repository(&disk);
        repository.begin(ClusterId([id; 16]), (node.id, Serial(1)), above).unwrap().epoch.get()
    };
    assert_eq!([begin(1, None), begin(2, None)], [2, 3], "one epoch is left to a recovery");
    let seen = Token::new(Epoch::new(6).unwrap(), Serial(9));
    assert_eq!(
        [begin(3, Some(seen)), begin(3, None)],
        [7, 8],
        "a repeated attempt does not use its epoch again"
    );
    disk.crash();
    assert_eq!(begin(4, None), 9);
}

#[test]
fn restored_cluster_continues_in_the_same_repository() {
    let (disk, node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();
    let next = Node::of(ClusterId([9; 16]));
    let repository = node.repository(&disk);
    repository.begin(next.id, (node.id, Serial(1)), None).unwrap();
    next.back_up(&disk).unwrap();
    assert_eq!(repository.verify().unwrap().points, 2);
}

/// The second restore skips the serials of the first, even if that cluster made no backup.
#[test]
fn two_restores_share_no_serials() {
    let (disk, node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();
    let begin = |id: u8, above| {
        let repository = node.repository(&disk);
        repository.begin(ClusterId([id; 16]), (node.id, Serial(1)), above).unwrap().serials_above.0
    };
    let (first, second) = (begin(1, None), begin(2, None));
    // Each restore skips 2^34 serials.
    assert!(first > 1 << 33 && second > first + (1 << 33), "{first} {second}");
    let seen = Token::new(Epoch::new(2).unwrap(), Serial(second + 100));
    assert!(begin(3, Some(seen)) > second + 100);
}
