//! Tests of each call of the log: order, durability and limits.
//!
//! `cargo test -p store` runs them. A failure means that the log breaks a promise on which Raft relies, for
//! example that a vote is durable when the call returns.

use super::*;
use crate::faulty_disk::Operation;
use crate::limits::ZERO_STEP_BYTES;
use crate::log::OpenReport;
use crate::real_disk::RealDisk;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::Instant;
use tokio::sync::oneshot;

#[test]
fn queued_requests_share_one_sync() {
    let mut bench = Bench::new();
    for index in 1..=5 {
        bench.queue(vec![entry(1, index, 100)]).unwrap();
    }
    let mut vote = pin!(bench.wal.save_vote(Vote { term: 2, node: 3, committed: true }));
    assert!(once(vote.as_mut()).is_none(), "not durable yet");
    assert_eq!(bench.wal.read(1, 6, usize::MAX).unwrap().len(), 5, "readable before they are durable");

    let before = bench.syncs();
    assert!(bench.writer.turn());
    assert_eq!(bench.syncs(), before + 1);
    assert!(once(vote).unwrap().is_ok());
    assert_eq!(*bench.acknowledged.lock(), [(1, true), (2, true), (3, true), (4, true), (5, true)]);
    assert!(!bench.writer.turn());
}

#[test]
fn append_is_acknowledged_after_its_sync() {
    let mut bench = Bench::new();

    // The hook runs before each durable write, and records how many appends were acknowledged by then.
    let seen_at_sync = Arc::new(Mutex::new(Vec::new()));
    let (seen, acknowledged) = (seen_at_sync.clone(), bench.acknowledged.clone());
    bench.disk.on_operation(move |operation| {
        if operation == Operation::WriteDurable {
            seen.lock().push(acknowledged.lock().len());
        }
    });

    bench.append(vec![entry(1, 1, 10)]);
    assert_eq!(seen_at_sync.lock().first(), Some(&0));
    let bench = bench.crash();
    assert_eq!(bench.entries(), [entry(1, 1, 10)]);
}

#[test]
fn vote_is_durable_and_never_falls() {
    let mut bench = Bench::new();
    bench.vote(5).unwrap();
    assert_eq!(bench.vote(4).unwrap_err().kind(), io::ErrorKind::InvalidInput);

    // The writer does not run, so this vote is queued but never durable.
    let unfinished = bench.wal.clone();
    assert!(once(pin!(unfinished.save_vote(Vote { term: 6, node: 1, committed: false }))).is_none());
    assert_eq!(bench.wal.synced_term(), 5);
    let bench = bench.crash();
    assert_eq!(bench.wal.synced_term(), 5);
    assert_eq!(bench.wal.log_state().vote, Some(Vote { term: 5, node: 1, committed: false }));
}

#[test]
fn commit_hint_needs_no_own_sync() {
    let mut bench = Bench::new();
    bench.append(vec![entry(1, 1, 10), entry(1, 2, 10)]);
    let before = bench.syncs();
    bench.wal.save_committed(id(1, 2));
    bench.settle();
    assert_eq!((bench.syncs(), bench.wal.log_state().committed), (before, Some(id(1, 2))));

    // The hint is written with the next entry, in the same sync.
    bench.append(vec![entry(1, 3, 10)]);
    assert_eq!(bench.syncs(), before + 1);
    assert_eq!(bench.crash().wal.log_state().committed, Some(id(1, 2)));
}

#[test]
fn synced_excludes_queued_entries() {
    let mut bench = Bench::new();
    assert_eq!(bench.wal.synced(), None);
    bench.append(vec![entry(1, 1, 10), entry(1, 2, 10)]);
    bench.queue(vec![entry(1, 3, 10)]).unwrap();
    assert_eq!((bench.wal.synced(), bench.wal.log_state().last), (Some(id(1, 2)), Some(id(1, 3))));
    bench.settle();
    assert_eq!(bench.wal.synced(), Some(id(1, 3)));

    // An entry that replaces a synced one is not synced yet.
    bench.run(async |wal| wal.truncate_after(Some(id(1, 2))).await).unwrap();
    bench.queue(vec![entry(2, 3, 10)]).unwrap();
    assert_eq!(bench.wal.synced(), Some(id(1, 2)));
    let mut bench = bench.crash();
    assert_eq!(bench.wal.synced(), Some(id(1, 2)));

    // An empty log reports the last purged entry.
    bench.run(async |wal| wal.purge(id(3, 9)).await).unwrap();
    assert_eq!(bench.wal.synced(), Some(id(3, 9)));
}

#[test]
fn truncation_is_durable_and_exclusive() {
    let mut bench = Bench::new();
    bench.append((1..=5).map(|index| entry(1, index, 10)).collect());
    bench.run(async |wal| wal.truncate_after(Some(id(1, 3))).await).unwrap();
    bench.append(vec![entry(2, 4, 20)]);
    let refused = bench.run(async |wal| wal.truncate_after(Some(id(1, 4))).await);
    assert_eq!(refused.unwrap_err().kind(), io::ErrorKind::InvalidInput, "that entry is not in the log");

    let mut bench = bench.crash();
    let expected = [entry(1, 1, 10), entry(1, 2, 10), entry(1, 3, 10), entry(2, 4, 20)];
    assert_eq!(bench.entries(), expected);

    bench.run(async |wal| wal.truncate_after(None).await).unwrap();
    let bench = bench.crash();
    assert_eq!((bench.entries(), bench.wal.log_state().last), (vec![], None));
}

#[test]
fn queued_entry_is_replaced_after_truncation() {
    let mut bench = Bench::on(FaultyDisk::new(1), WalOptions { window_bytes: 0, ..options() }).unwrap();
    bench.queue(vec![entry(1, 1, 10), entry(1, 2, 10)]).unwrap();

    // Both entries with index 2 are written in one batch. With no payloads in memory, the read shows which
    // position the log has kept.
    let wal = bench.wal.clone();
    let mut truncated = pin!(wal.truncate_after(Some(id(1, 1))));
    assert!(once(truncated.as_mut()).is_none());
    bench.queue(vec![entry(2, 2, 30)]).unwrap();
    bench.settle();
    assert!(once(truncated).unwrap().is_ok());
    assert_eq!(bench.entries(), [entry(1, 1, 10), entry(2, 2, 30)]);
}

#[test]
fn requests_during_sync_join_next_one() {
    let options = WalOptions { window_bytes: 0, ..options() };
    let mut bench = Bench::on(FaultyDisk::new(1), options.clone()).unwrap();
    for index in 1..=40 {
        bench.append(vec![entry(1, index, 900)]);
    }
    assert!(bench.wal.metrics().segments.load(Ordering::Relaxed) >= 3);
    bench.queue(vec![entry(1, 41, 10), entry(1, 42, 10)]).unwrap();

    // During that write, entry 42 is replaced, and everything before 40 is purged. The hook acts only once.
    let wal = bench.wal.clone();
    let has_acted = Arc::new(Mutex::new(false));
    bench.disk.on_operation(move |operation| {
        if operation == Operation::WriteDurable && !std::mem::replace(&mut *has_acted.lock(), true) {
            assert!(once(pin!(wal.truncate_after(Some(id(1, 41))))).is_none());
            once(pin!(wal.append(vec![entry(2, 42, 30)], Box::new(|_| ())))).unwrap().unwrap();
            assert!(once(pin!(wal.purge(id(1, 39)))).is_none());
            wal.save_committed(id(2, 42));
        }
    });
    assert!(bench.writer.turn());
    assert_eq!(bench.entries(), [entry(1, 40, 900), entry(1, 41, 10), entry(2, 42, 30)]);

    // Power fails before the next sync: neither change is durable, and no file that the old state needs is
    // gone.
    let before = bench.disk.fork(3);
    before.crash();
    let found = Bench::on(before, options.clone()).unwrap();
    assert_eq!((found.entries().len(), found.wal.log_state().committed), (42, None));
    assert_eq!(found.wal.id_at(42), Some(id(1, 42)));

    // After the next sync, both changes and the commit hint are durable.
    bench.settle();
    bench.disk.crash();
    let found = Bench::on(bench.disk, options).unwrap();
    assert_eq!(found.entries(), [entry(1, 40, 900), entry(1, 41, 10), entry(2, 42, 30)]);
    assert_eq!(found.wal.log_state().committed, Some(id(2, 42)));
}

#[test]
fn purge_beyond_end_empties_log() {
    let mut bench = Bench::new();
    bench.append((1..=3).map(|index| entry(1, index, 10)).collect());
    bench.run(async |wal| wal.purge(id(4, 100)).await).unwrap();
    let empty = bench.wal.log_state();
    assert_eq!((empty.purged, empty.last, bench.wal.first()), (Some(id(4, 100)), Some(id(4, 100)), None));

    // The log continues after the purged index, not at it.
    assert!(matches!(bench.queue(vec![entry(4, 100, 1)]), Err(Error::OutOfOrder { .. })));
    bench.append(vec![entry(4, 101, 10)]);
    let bench = bench.crash();
    assert_eq!(bench.entries(), [entry(4, 101, 10)]);
    assert_eq!(bench.wal.id_at(100), Some(id(4, 100)));
    assert!(matches!(bench.wal.read(100, 102, 10), Err(Error::Missing { index: 100 })));
}

#[test]
fn invalid_appends_change_nothing() {
    let mut bench = Bench::new();
    bench.append(vec![entry(2, 7, 10)]);

    let leaves_gap = entry(2, 9, 1);
    let overlaps = entry(2, 7, 1);
    let has_lower_term = entry(1, 8, 1);
    for wrong in [leaves_gap, overlaps, has_lower_term] {
        assert!(matches!(bench.queue(vec![wrong]), Err(Error::OutOfOrder { .. })));
    }

    let large = bench.wal.entry_bytes_max() + 1;
    assert!(matches!(bench.queue(vec![entry(2, 8, large)]), Err(Error::TooLarge { .. })));
    bench.append(vec![entry(2, 8, large - 1)]);
    assert_eq!(bench.crash().entries(), [entry(2, 7, 10), entry(2, 8, large - 1)]);
}

#[test]
fn old_entries_are_read_from_disk() {
    let options = WalOptions { window_bytes: 2_000, ..options() };
    let mut bench = Bench::on(FaultyDisk::new(1), options.clone()).unwrap();
    let all: Vec<Entry> = (1..=60).map(|index| entry(1, index, 900)).collect();
    for one in &all {
        bench.append(vec![one.clone()]);
    }

    // Only the last two entries fit into memory. A read of 2,000 bytes returns two entries, too.
    let check = |bench: &Bench| {
        assert_eq!(bench.entries(), all);
        assert_eq!(bench.wal.read(3, 60, 2_000).unwrap(), all[2..4]);
        assert_eq!(bench.wal.read(3, 60, 1).unwrap(), all[2..3], "at least one");
        assert_eq!(bench.wal.read(5, 5, 1).unwrap(), []);
        assert!(matches!(bench.wal.read(60, 62, usize::MAX), Err(Error::Missing { index: 61 })));
    };
    check(&bench);
    bench.disk.crash();
    check(&Bench::on(bench.disk, options).unwrap());
}

#[test]
fn append_waits_while_queue_is_full() {
    let options = WalOptions { queue_appends_max: 2, ..options() };
    let mut bench = Bench::on(FaultyDisk::new(1), options).unwrap();
    bench.queue(vec![entry(1, 1, 10)]).unwrap();
    bench.queue(vec![entry(1, 2, 10)]).unwrap();
    let wal = bench.wal.clone();
    let mut third = pin!(wal.append(vec![entry(1, 3, 10)], Box::new(|_| ())));
    assert!(once(third.as_mut()).is_none());
    bench.settle();
    once(third).unwrap().unwrap();
}

#[test]
fn purged_segments_are_recycled() {
    let mut bench = Bench::new();
    for index in 1..=400 {
        bench.append(vec![entry(1, index, 500)]);
        if index % 10 == 0 {
            bench.run(async |wal| wal.purge(id(1, index - 5)).await).unwrap();
        }
    }

    // The log has filled many segments. At most two hold records, besides the next one and the spare file.
    let metrics = bench.wal.metrics();
    assert!(metrics.segments.load(Ordering::Relaxed) <= 2);
    assert!(metrics.disk_bytes.load(Ordering::Relaxed) <= 4 * options().segment_bytes);
    assert!(bench.disk.names().len() <= 4, "{:?}", bench.disk.names());
    assert_eq!(metrics.stalls.load(Ordering::Relaxed), 0);
    let expected: Vec<Entry> = (396..=400).map(|index| entry(1, index, 500)).collect();
    assert_eq!(bench.crash().entries(), expected);
}

#[test]
fn next_segment_is_zeroed_ahead() {
    let segment_bytes = 4 * ZERO_STEP_BYTES;
    let mut bench = Bench::on(FaultyDisk::new(1), WalOptions { segment_bytes, ..options() }).unwrap();
    for index in 1..=100 {
        let before = bench.disk.operations().durable_writes;
        bench.append(vec![entry(1, index, 20_000)]);
        // The write itself, at most one step of zeroing, and a second write where it crosses into the next
        // segment.
        assert!(bench.disk.operations().durable_writes - before <= 3);
    }
    assert_eq!(bench.wal.metrics().stalls.load(Ordering::Relaxed), 0);

    // While the log is idle, each tick zeroes one step.
    for _ in 0..10 {
        bench.wal.tick(1);
        bench.settle();
    }
    let before = bench.disk.operations();
    bench.wal.tick(1);
    bench.settle();
    assert_eq!(bench.disk.operations(), before, "an idle log does nothing");
}

/// A write proves that the one before it is durable, so a log that writes regularly needs no marks.
#[test]
fn expected_write_replaces_mark() {
    let mut bench = Bench::new();
    let syncs_after = |bench: &mut Bench, index, ticks| {
        bench.append(vec![entry(1, index, 10)]);
        let before = bench.syncs();
        for _ in 0..ticks {
            bench.wal.tick(2);
            bench.settle();
        }
        bench.syncs() - before
    };

    // A mark is due after two idle ticks. The first tick after a write is not idle.
    assert_eq!([1, 2].map(|index| syncs_after(&mut bench, index, 2)), [0, 0]);
    assert_eq!(syncs_after(&mut bench, 3, 3), 1, "the expected write did not come");
}

#[test]
fn tick_marks_idle_log_once() {
    let mut bench = Bench::new();
    bench.append(vec![entry(1, 1, 10)]);
    bench.wal.tick(1);
    assert!(!bench.writer.turn(), "something was queued since the last tick");
    let before = bench.syncs();
    for _ in 0..3 {
        bench.wal.tick(1);
        bench.settle();
    }
    assert_eq!(bench.syncs(), before + 1);
}

#[test]
fn close_writes_queue_and_clean_mark() {
    let mut bench = Bench::new();
    assert!(bench.wal.opened().created);
    bench.queue(vec![entry(1, 1, 10)]).unwrap();
    bench.wal.save_committed(id(1, 1));
    bench.run(async |wal| wal.close().await).unwrap();
    assert_eq!(*bench.acknowledged.lock(), [(1, true)]);

    drop(bench.writer);
    let late = bench.wal.append(vec![entry(1, 2, 10)], Box::new(|_| ()));
    assert!(matches!(once(pin!(late)).unwrap(), Err(Error::Stopped)));

    bench.disk.crash();
    let bench = Bench::on(bench.disk, options()).unwrap();
    let opened = bench.wal.opened();
    assert_eq!(opened, OpenReport { created: false, closed_cleanly: true, cut_sectors: 0 });
    assert_eq!(bench.wal.log_state().committed, Some(id(1, 1)));
    assert!(!bench.crash().wal.opened().created);
}

#[test]
fn failed_sync_stops_log_for_good() {
    for fail_write in [false, true] {
        let mut bench = Bench::new();
        bench.append(vec![entry(1, 1, 10)]);

        if fail_write {
            bench.disk.fail_write_in(0)
        } else {
            bench.disk.fail_sync_in(0)
        }
        bench.queue(vec![entry(1, 2, 10)]).unwrap();
        bench.queue(vec![entry(1, 3, 10)]).unwrap();
        bench.settle();
        assert_eq!(*bench.acknowledged.lock(), [(1, true), (2, false), (3, false)]);
        assert_eq!(bench.crashes.lock().len(), 1);

        // Later calls fail, and nothing touches the disk again.
        let before = bench.disk.operations();
        assert_eq!(bench.vote(9).unwrap_err().kind(), io::ErrorKind::BrokenPipe);
        assert!(matches!(bench.queue(vec![entry(1, 4, 10)]), Err(Error::Stopped)));
        bench.wal.tick(1);
        bench.settle();
        assert_eq!(bench.disk.operations(), before);

        // The failed write may have reached the disk nevertheless.
        let entries = bench.crash().entries();
        assert!(entries == [entry(1, 1, 10)] || entries.len() == 3, "whole writes only: {entries:?}");
    }
}

#[test]
fn purgeable_keeps_retained_bytes() {
    let options = WalOptions { retain_bytes: 250, ..options() };
    let mut bench = Bench::on(FaultyDisk::new(1), options).unwrap();
    assert_eq!(bench.wal.purgeable(), None);

    // Three entries of 100 bytes must stay to keep 250.
    bench.append((1..=5).map(|index| entry(1, index, 100)).collect());
    assert_eq!((bench.wal.retained_bytes(), bench.wal.purgeable()), (500, Some(id(1, 2))));
    bench.run(async |wal| wal.purge(id(1, 2)).await).unwrap();
    assert_eq!((bench.wal.retained_bytes(), bench.wal.purgeable()), (300, None));

    let after = |index| bench.wal.bytes_after(index);
    assert_eq!([after(0), after(2), after(3), after(5), after(9)], [300, 300, 200, 0, 0]);
}

/// Opens the log in a real directory, and runs its writer on a thread.
fn open_on_real_disk(directory: &Path) -> (Wal, JoinHandle<()>) {
    let disk = Arc::new(RealDisk::open(directory).unwrap());
    let started = Instant::now();
    let options = WalOptions { now: Some(Arc::new(move || started.elapsed())), ..options() };
    let (wal, writer) = Wal::open(disk, options, Arc::new(|why| panic!("{why}"))).unwrap();
    (wal, std::thread::spawn(|| writer.run()))
}

/// Appends the entries one by one without waiting for a sync, then waits until the last one is durable.
async fn append_each(wal: &Wal, entries: &[Entry]) {
    let (last, earlier) = entries.split_last().unwrap();
    for entry in earlier {
        let done: AppendCallback = Box::new(|result: io::Result<()>| result.unwrap());
        wal.append(vec![entry.clone()], done).await.unwrap();
    }

    let (result_tx, result_rx) = oneshot::channel();
    let done: AppendCallback = Box::new(move |result: io::Result<()>| drop(result_tx.send(result)));
    wal.append(vec![last.clone()], done).await.unwrap();
    result_rx.await.unwrap().unwrap();
}

#[test]
fn log_survives_restart_on_real_disk() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let entries: Vec<Entry> = (1..=200).map(|index| entry(1, index, 300)).collect();
    let vote = Vote { term: 1, node: 2, committed: true };

    let (wal, writer_thread) = open_on_real_disk(directory.path());
    runtime.block_on(append_each(&wal, &entries));
    runtime.block_on(wal.save_vote(vote)).unwrap();

    // The number of syncs depends on how the writer batches. The bound is one for each entry, one for the
    // vote, and one for the mark at the start.
    let timed_syncs: u64 = wal.metrics().sync_time.0.read().counts.iter().sum();
    assert!((1..=202).contains(&timed_syncs));

    // Dropping the last handle stops the writer, which writes the closing mark.
    drop(wal);
    writer_thread.join().unwrap();

    let (wal, writer_thread) = open_on_real_disk(directory.path());
    assert_eq!(wal.read(1, 201, usize::MAX).unwrap(), entries);
    assert_eq!(wal.log_state().vote, Some(vote));
    assert!(wal.opened().closed_cleanly);
    drop(wal);
    writer_thread.join().unwrap();
}

#[test]
fn async_writer_answers_every_request() {
    let Bench { disk, wal, writer, .. } = Bench::new();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let task = tokio::spawn(writer.run_async(async || ()));
        let (is_ok_tx, is_ok_rx) = oneshot::channel();
        let done: AppendCallback = Box::new(move |result| {
            let _ = is_ok_tx.send(result.is_ok());
        });
        wal.append(vec![entry(1, 1, 10)], done).await.unwrap();
        wal.save_vote(Vote { term: 2, node: 1, committed: false }).await.unwrap();
        assert!(is_ok_rx.await.unwrap());

        // A future does nothing until it is awaited, so the purge reaches a writer that has stopped.
        let closed = wal.close();
        let late = wal.purge(id(1, 1));
        closed.await.unwrap();
        task.await.unwrap();
        assert_eq!(late.await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    });

    disk.crash();
    let bench = Bench::on(disk, options()).unwrap();
    assert!(bench.wal.opened().closed_cleanly);
    assert_eq!(bench.entries(), [entry(1, 1, 10)]);
}
