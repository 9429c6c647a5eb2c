//! Baseline of the machine: the cost of one durable write and of one TCP round trip over loopback.

use std::fs::{File, OpenOptions};
use std::io::{IoSlice, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rustix::fs::OFlags;
use rustix::io::{ReadWriteFlags, pwritev2};

use super::VALUE_BYTES;
use crate::latency::Latencies;

/// Number of samples: enough that twenty are above the p99.
const TIMES: usize = 2000;

/// Size of the log's write for one small entry, on most drives.
const BLOCK: usize = 4096;

/// Measures both costs, and returns them as a sentence.
pub(super) fn costs(directory: &Path) -> Result<String> {
    let directory = tempfile::tempdir_in(directory)?;
    Ok(format!("a sync takes {}, a TCP round trip {}", sync(directory.path())?, tcp_round_trip()?))
}

/// Measures writes as the log makes them: one block after another in a file that was zeroed before, past the
/// page cache, each durable on return.
fn sync(directory: &Path) -> Result<String> {
    let path = directory.join("raw");
    let zeroed = File::create(&path)?;
    zeroed.write_all_at(&vec![0; TIMES * BLOCK], 0)?;
    zeroed.sync_all()?;

    let flags = OFlags::DIRECT.bits().try_into()?;
    let file = OpenOptions::new()
        .write(true)
        .custom_flags(flags)
        .open(&path)
        .context("cannot open the file for direct I/O")?;

    // Direct I/O needs an aligned buffer. Two blocks of memory always contain one aligned block.
    let room = [1; 2 * BLOCK];
    let block = &room[room.as_ptr().align_offset(BLOCK)..][..BLOCK];

    let mut latencies = Latencies::default();
    for time in 0..TIMES {
        let started = Instant::now();
        let written = pwritev2(&file, &[IoSlice::new(block)], (time * BLOCK) as u64, ReadWriteFlags::DSYNC);
        ensure!(written.context("the durable write failed")? == BLOCK, "a block was only partly written");
        latencies.record(started.elapsed());
    }
    Ok(cost(&latencies))
}

/// Measures round trips between two threads, each with the bytes of one value.
fn tcp_round_trip() -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    client.set_nodelay(true)?;
    let (mut server, _) = listener.accept()?;
    server.set_nodelay(true)?;

    // The thread ends when the client closes the connection.
    std::thread::spawn(move || {
        let mut bytes = [0; VALUE_BYTES];
        while server.read_exact(&mut bytes).and_then(|()| server.write_all(&bytes)).is_ok() {}
    });

    let mut bytes = [0; VALUE_BYTES];
    let mut latencies = Latencies::default();
    for _ in 0..TIMES {
        let started = Instant::now();
        client.write_all(&bytes)?;
        client.read_exact(&mut bytes)?;
        latencies.record(started.elapsed());
    }
    Ok(cost(&latencies))
}

fn cost(latencies: &Latencies) -> String {
    format!("{:.0} µs (p99 {:.0})", latencies.micros_at(0.5), latencies.micros_at(0.99))
}
