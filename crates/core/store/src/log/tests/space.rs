//! Tests of the log on a full disk.
//!
//! `cargo test -p store` runs them. A failure means that a node could lose entries on a full disk, or could
//! not go on after space was freed.

use std::time::Duration;

use super::*;

const FILE: &str = "wal/ballast";
const RESERVE_BYTES: u64 = 1 << 20;
/// Two segments of 16 KiB.
const BALLAST_BYTES: usize = 32 << 10;

/// Returns a log whose ballast file is complete.
fn with_ballast(disk: FaultyDisk) -> Bench {
    let mut bench = Bench::on(disk, WalOptions { reserve_bytes: RESERVE_BYTES, ..options() }).unwrap();
    bench.idle();
    assert_eq!(bench.disk.bytes(FILE).map(|bytes| bytes.len()), Some(BALLAST_BYTES));
    bench
}

impl Bench {
    /// Ticks until the writer has no more idle work.
    fn idle(&mut self) {
        for _ in 0..10 {
            self.wal.tick(1);
            self.settle();
        }
    }

    fn is_low(&self) -> bool {
        self.wal.disk_space().unwrap().is_low()
    }

    /// Leaves no space on the disk.
    fn fill_disk(&self) {
        let file_bytes = |name: &String| self.disk.bytes(name).unwrap().len() as u64;
        let used: u64 = self.disk.names().iter().map(file_bytes).sum();
        self.disk.set_capacity(used);
    }
}

#[test]
fn ballast_is_removed_when_disk_fills() {
    let mut bench = with_ballast(FaultyDisk::new(1));
    assert!(!bench.is_low());
    bench.fill_disk();

    // These entries need more than the active segment and the prepared one.
    for index in 1..=60 {
        bench.append(vec![entry(1, index, 700)]);
    }
    assert_eq!(bench.disk.bytes(FILE), None);

    // With enough space, an idle log grows the ballast again.
    bench.disk.set_capacity(4 << 20);
    assert!(!bench.is_low());
    bench.idle();
    assert_eq!(bench.disk.bytes(FILE).map(|bytes| bytes.len()), Some(BALLAST_BYTES));
}

#[test]
fn disk_is_low_until_ballast_fits() {
    let mut bench = with_ballast(FaultyDisk::new(1));
    bench.fill_disk();
    for index in 1..=60 {
        bench.append(vec![entry(1, index, 700)]);
    }

    // The ballast is gone now, so its size is added to the reserve.
    let space = bench.disk.mount().space().unwrap();
    let used = space.total - space.available;
    let needed = RESERVE_BYTES + BALLAST_BYTES as u64;
    for (available, is_low) in [(needed - 1, true), (needed, false)] {
        bench.disk.set_capacity(used + available);
        assert_eq!(bench.is_low(), is_low, "{available} bytes are free");
    }
}

#[test]
fn log_restarts_after_full_cow_disk() {
    let disk = FaultyDisk::new(1);
    disk.copy_on_write();
    let mut bench = with_ballast(disk);
    bench.fill_disk();
    bench.queue(vec![entry(1, 1, 700)]).unwrap();
    bench.settle();
    assert_eq!(*bench.acknowledged.lock(), [(1, false)], "a prepared segment needs space, too");
    assert_eq!(bench.crashes.lock().len(), 1);

    // The writer removed the ballast before it ended the process, so the next start has space.
    bench.disk.kill();
    let mut bench = Bench::on(bench.disk, options()).unwrap();
    let next = bench.wal.log_state().last.map_or(1, |last| last.index + 1);
    bench.append(vec![entry(1, next, 700)]);
    assert_eq!(*bench.acknowledged.lock(), [(next, true)]);
}

#[tokio::test(start_paused = true)]
async fn append_waits_while_disk_is_full() {
    let disk = FaultyDisk::new(1);
    let (wal, writer) = Wal::open(disk.mount(), options(), Arc::new(|why| panic!("{why}"))).unwrap();
    tokio::spawn(writer.run_async(async || ()));

    // There is no space for a second segment.
    disk.set_capacity(options().segment_bytes + 1_000);
    let (acknowledged, mut seen) = tokio::sync::watch::channel(0);
    let append = async |index| {
        let acknowledged = acknowledged.clone();
        let done = Box::new(move |result: io::Result<()>| {
            result.expect("a full disk is no error");
            acknowledged.send_replace(index);
        });
        wal.append(vec![entry(1, index, 700)], done).await.unwrap();
    };
    for index in 1..=40 {
        append(index).await;
    }

    // Time is paused, so this only lets the writer do all that it can.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let before = *seen.borrow();
    assert!((15..40).contains(&before), "the active segment is full: {before}");
    assert!(wal.disk_space().unwrap().is_low() && wal.metrics().prepare_failures.load(Ordering::Relaxed) > 0);

    disk.set_capacity(u64::MAX);
    seen.wait_for(|index| *index == 40).await.unwrap();
}
