//! Runs that are killed, that work at the same time, or that find a purged log or a full disk.

use backup::{ClusterId, Error, Gap, Offer, Target, Timestamp};
use domain::{Action, Audit, Command, IdempotencyKey, RequestId};
use store::FaultyDisk;

use crate::node::{Node, counted};

#[test]
fn runs_copy_only_what_is_new() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.count(1);
    let first = node.back_up(&disk).unwrap();
    assert_eq!((first.snapshot, first.log.len(), first.previous.clone()), (None, 1, None));

    // The second run copies the new snapshot, and the log from the first point on.
    node.count(1);
    node.take_snapshot();
    node.count(1);
    let second = node.back_up(&disk).unwrap();
    assert_eq!(second.snapshot.map(|file| file.index), Some(node.last().index - 1));
    assert_eq!(
        second.log.iter().map(|file| (file.first, file.last)).collect::<Vec<_>>(),
        [(first.index + 1, node.last().index)]
    );
    assert_eq!(second.previous, Some(first.name()));

    // The third run builds on that snapshot and that log file, and adds one log file.
    node.count(1);
    let third = node.back_up(&disk).unwrap();
    assert_eq!((third.snapshot, third.log.len()), (second.snapshot, 2));
    // In epoch 0 a token is just a serial.
    assert_eq!(third.greatest_token, third.serial);

    let verified = node.repository(&disk).verify().unwrap();
    assert_eq!((verified.points, verified.entries, verified.unused_files), (3, node.last().index + 1, 0));
}

#[test]
fn mark_of_empty_directory_outlasts_runs() {
    let mut node = Node::default();
    let mounted = FaultyDisk::new(1);
    let mount_point = FaultyDisk::new(2);
    node.count(1);
    let first = node.back_up(&mounted).unwrap();

    // The second run finds the cluster's record of the first, which this directory has.
    let mut recorded = first.time;
    for _ in 0..2 {
        node.count(1);
        node.repository(&mount_point).mark_if_empty(recorded).unwrap();
        recorded = node.back_up(&mount_point).unwrap().time;

        let warning = node.repository(&mount_point).earlier_backup_warning().unwrap();
        assert!(warning.contains(&first.time.to_string()) && warning.ends_with(".json"), "{warning}");
    }
    assert_eq!(node.repository(&mount_point).verify().unwrap().unused_files, 0);

    node.repository(&mounted).mark_if_empty(recorded).unwrap();
    assert_eq!(node.repository(&mounted).earlier_backup_warning(), None);
}

#[test]
fn history_files_are_archived() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.seal_history();
    node.back_up(&disk).unwrap();
    node.seal_history();
    assert_eq!(node.back_up(&disk).unwrap().history_files, 2);
    assert_eq!(node.repository(&disk).verify().unwrap().history_files, 2);
    let replayed = node.repository(&disk).replay(Target::Latest).unwrap();
    assert_eq!(node.repository(&disk).history(node.id, &replayed.state).flatten().count(), 2);
}

/// Whatever operation fails, the repository verifies, and the next run completes it.
#[test]
fn killed_run_leaves_sound_repository() {
    let mut with_new_point = 0;
    for point in 0.. {
        let (disk, mut node) = (FaultyDisk::new(point), Node::default());
        node.count(3);
        node.back_up(&disk).unwrap();
        node.take_snapshot();
        node.count(3);

        disk.lose_power_in(point);
        let is_done = node.back_up(&disk).is_ok();
        let was_killed = disk.has_lost_power();
        disk.crash();

        let verified =
            node.repository(&disk).verify().unwrap_or_else(|error| panic!("point {point}: {error}"));
        assert!(verified.points == 2 || !is_done, "point {point}");
        with_new_point += u64::from(verified.points == 2);

        node.count(1);
        node.back_up(&disk).unwrap_or_else(|error| panic!("point {point}: {error}"));
        node.repository(&disk).verify().unwrap_or_else(|error| panic!("point {point}: {error}"));
        let replayed = node.repository(&disk).replay(Target::Latest).unwrap();
        assert_eq!(counted(&replayed.state), 7, "point {point}");

        // The run has ended before the fault was due, so every operation has failed once.
        if !was_killed {
            assert!(point > 10 && with_new_point > 1);
            return;
        }
    }
}

#[test]
fn first_run_can_be_killed() {
    for point in 0..16 {
        let (disk, mut node) = (FaultyDisk::new(point), Node::default());
        node.count(3);
        disk.lose_power_in(point);
        let _ = node.back_up(&disk);
        disk.crash();
        match node.repository(&disk).verify() {
            Ok(_) | Err(Error::Empty { .. }) => {}
            Err(error) => panic!("point {point}: {error}"),
        }
        node.back_up(&disk).unwrap();
        node.repository(&disk).verify().unwrap();
    }
}

#[test]
fn concurrent_runs_share_a_repository() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.count(1);
    node.back_up(&disk).unwrap();
    node.count(2);

    // This run begins before the next one and finishes after it, so both archive the same entries.
    let early = node.clone();
    let archive = early.repository(&disk).archive(early.offer()).unwrap();
    node.count(1);
    node.back_up(&disk).unwrap();
    early.finish(archive).unwrap();
    node.repository(&disk).verify().unwrap();

    node.count(1);
    node.back_up(&disk).unwrap();
    let replayed = node.repository(&disk).replay(Target::Latest).unwrap();
    assert_eq!(counted(&replayed.state), 5);
}

#[test]
fn purged_log_leaves_a_gap() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.count(1);
    let first = node.back_up(&disk).unwrap();

    // The node purges an entry that no run has archived.
    node.count(5);
    node.take_snapshot();
    let lost = Gap { first: first.index + 1, last: node.last().index };
    node.purge();
    node.count(1);
    let second = node.back_up(&disk).unwrap();
    assert_eq!(second.gap, Some(lost));

    // Both points can be restored, but no serial between them.
    let repository = node.repository(&disk);
    assert_eq!(repository.verify().unwrap().gaps, 1);
    assert_eq!(counted(&repository.replay(Target::Latest).unwrap().state), 7);
    assert_eq!(counted(&repository.replay(Target::Serial(first.serial)).unwrap().state), 1);
    let refused = repository.replay(Target::Serial(first.serial + 1)).unwrap_err().to_string();
    assert!(refused.contains("lies in a gap") && refused.contains(&second.serial.to_string()), "{refused}");
}

/// A retry takes a new serial, but its outcome has the serial of the first attempt.
#[test]
fn replay_stops_before_a_retry() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();

    let valid_until = node.state.now().plus_ms(domain::limits::VALID_MS);
    let once = Some(IdempotencyKey { id: RequestId::Client([1; 16]), valid_until, fingerprint: None });
    let command = Command { once, action: Action::Tick };
    node.commit_commands(vec![command.clone()]);
    let at_target = node.state.clone();

    node.commit_commands(vec![command]);
    node.count(1);
    node.back_up(&disk).unwrap();

    let replayed = node.repository(&disk).replay(Target::Serial(at_target.serial().0)).unwrap();
    assert_eq!(replayed.state.digest(), at_target.digest());
}

#[test]
fn another_cluster_is_refused() {
    let (disk, node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();
    let mut other = Node::of(ClusterId([8; 16]));
    let refused = other.back_up(&disk).unwrap_err();
    assert!(matches!(refused, Error::OtherCluster { held, .. } if held == node.id), "{refused}");

    // A successor of the cluster is accepted.
    other.replaced = vec![node.id];
    other.back_up(&disk).unwrap();
    assert_eq!(node.repository(&disk).clusters().unwrap().len(), 2);
}

#[test]
fn full_disk_keeps_earlier_backups() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();
    node.seal_history();
    disk.set_capacity(20_000);
    let refused = node.back_up(&disk).unwrap_err();
    assert!(matches!(refused, Error::NoSpace { .. }), "{refused}");
    assert_eq!(node.repository(&disk).verify().unwrap().points, 1);
    disk.set_capacity(u64::MAX);
    node.back_up(&disk).unwrap();
    assert_eq!(node.repository(&disk).verify().unwrap().points, 2);
}

#[test]
fn failed_run_returns_its_space() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).unwrap();
    let names = disk.names();
    let used_bytes: usize = names.iter().map(|name| disk.bytes(name).unwrap().len()).sum();

    // The first run fails in the log, and the second in the snapshot.
    disk.set_capacity(used_bytes as u64 + 40);
    for _ in 0..2 {
        node.count(1);
        assert!(matches!(node.back_up(&disk), Err(Error::NoSpace { .. })));
        assert_eq!(disk.names(), names);
        node.take_snapshot();
    }
}

#[test]
fn run_reads_no_more_with_age() {
    let reads_of_last_run = |runs: usize| {
        let (disk, mut node) = (FaultyDisk::new(1), Node::default());
        let mut reads = 0;
        for _ in 0..runs {
            node.count(1);
            node.take_snapshot();

            let before = disk.operations().reads;
            node.back_up(&disk).unwrap();
            node.repository(&disk).last_point().unwrap();
            node.repository(&disk).days_with_points(node.id).unwrap();
            reads = disk.operations().reads - before;
        }
        reads
    };
    assert_eq!(reads_of_last_run(30), reads_of_last_run(3));
}

#[test]
fn time_of_points_never_goes_back() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    let first = node.back_up(&disk).unwrap();
    node.count(1);

    // Without a quorum, a node can report a time before that of the last point.
    let mut offer = Offer { is_proven: false, ..node.offer() };
    offer.position.time = Timestamp(0);
    let second = node.finish(node.repository(&disk).archive(offer).unwrap()).unwrap();
    assert!(second.time > first.time && second.unproven && !first.unproven, "{second:?}");
}

#[test]
fn unlisted_history_files_are_verified() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    let files = domain::limits::HISTORY_FILES_LISTED_MAX as u64 + 3;
    (0..files).for_each(|_| node.seal_history());
    let [actor, action, subject, reason] = ["ann", "upgrade", "", ""].map(str::to_owned);
    let audit = Box::new(Audit { wall_ms: 0, actor, action, subject, reason });
    let level = domain::level::BOUNDED_HISTORY;
    node.commit([Action::RaiseLevel { level, audit: audit.clone() }, Action::Audit(audit)]);
    node.back_up(&disk).unwrap();
    let repository = node.repository(&disk);
    assert_eq!(repository.verify().unwrap().history_files, files);

    // The state no longer lists the first three files. File 2 gets a valid checksum over swapped records, so
    // only the hash chain can show the damage.
    let state = repository.replay(Target::Latest).unwrap().state;
    assert_eq!(state.history().sealed_file(3), None);
    let path = format!("{}/history-{:012}.hist", node.id, 2);
    let (sealed, mut records) = store::History::decode(&path, &disk.bytes(&path).unwrap().into()).unwrap();
    records.swap(0, 1);
    disk.overwrite(&path, &store::History::encode(2, sealed.chain, &records).unwrap());
    let read = (1..).zip(repository.history(node.id, &state));
    assert_eq!(read.filter(|(_, file)| file.is_err()).map(|(number, _)| number).collect::<Vec<u64>>(), [2]);
}
