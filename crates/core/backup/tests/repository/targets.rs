//! Restores to positions between two runs, and to positions that no backup holds.

use backup::{Error, Target, Timestamp};
use domain::State;
use store::FaultyDisk;

use crate::node::{BEGIN_MS, Node, counted};

#[test]
fn every_serial_between_runs_can_be_restored() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    let first = node.back_up(&disk).unwrap();

    // Each serial, with the value of the counter after it.
    let mut states: Vec<(u64, u64)> = vec![(first.serial, 0)];
    for entry in 0..4 {
        // Several commands in one entry: a restore can end between them.
        let before = node.state.serial().0;
        node.count(3);
        states.extend((1..=3).map(|command| (before + command, 3 * entry + command)));
        if entry == 1 {
            node.take_snapshot();
        }
    }
    node.back_up(&disk).unwrap();

    let repository = node.repository(&disk);
    for (serial, count) in states {
        let replayed = repository.replay(Target::Serial(serial)).unwrap();
        assert_eq!((replayed.state.serial().0, counted(&replayed.state)), (serial, count));
    }
}

#[test]
fn time_between_runs_can_be_restored() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();
    node.count(1);
    let early = node.offer().position.time;
    node.count(1);
    // The cluster is down for an hour, and another node leads after that.
    node.take_over(3_600_000);
    node.count(1);
    let late = node.offer().position.time;
    node.count(1);
    node.back_up(&disk).unwrap();

    // Entries are one second apart. A target between two of them gives the state after the earlier one.
    let repository = node.repository(&disk);
    let at = |time: Timestamp| counted(&repository.replay(Target::Time(time)).unwrap().state);
    assert_eq!([at(early), at(Timestamp(early.0 + 999)), at(Timestamp(early.0 + 1000))], [1, 1, 2]);
    assert_eq!(at(Timestamp(early.0 + 1_800_000)), 2, "while the cluster was down");
    assert_eq!([at(late), at(Timestamp(late.0 - 1))], [3, 2]);
}

#[test]
fn replayed_state_equals_that_of_the_cluster() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.count(1);
    node.back_up(&disk).unwrap();
    node.count(2);
    let then: State = node.state.clone();
    node.count(3);
    node.back_up(&disk).unwrap();
    let replayed = node.repository(&disk).replay(Target::Serial(then.serial().0)).unwrap();
    assert_eq!(replayed.state.digest(), then.digest());
    assert_eq!(replayed.time.0, BEGIN_MS + (then.now().as_ns() / 1_000_000) as i64);
}

#[test]
fn target_outside_the_range_is_refused() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    let empty = node.repository(&disk).replay(Target::Latest).unwrap_err();
    assert!(matches!(empty, Error::Empty { .. }), "{empty}");

    let first = node.back_up(&disk).unwrap();
    node.count(1);
    let last = node.back_up(&disk).unwrap();
    let repository = node.repository(&disk);
    for target in [
        Target::Serial(first.serial - 1),
        Target::Serial(last.serial + 1),
        Target::Time(Timestamp(first.time.0 - 1)),
        Target::Time(Timestamp(last.time.0 + 1)),
    ] {
        let refused = repository.replay(target).unwrap_err();
        assert!(matches!(refused, Error::OutOfRange { .. }), "{refused}");
        let range =
            format!("serials {} to {}, from {} to {}", first.serial, last.serial, first.time, last.time);
        assert!(refused.to_string().contains(&range), "{refused}");
    }
}
