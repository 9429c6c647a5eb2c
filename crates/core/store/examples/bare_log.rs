//! Load generator for the write-ahead log alone: `bare_log DIRECTORY SEED` writes random operations without
//! end.
//!
//! `cargo xtask power` runs it and cuts the power.
//!
//! It reports the log that it finds, and each operation before and after it, on standard output, which is
//! stored on another disk:
//!
//! ```text
//! purged INDEX | vote TERM | run TERM FIRST LAST        the log as found; runs are entries of one term
//! opened CUT_SECTORS
//! sent N append TERM INDEX | sent N vote TERM | sent N truncate LAST | sent N purge INDEX
//! done N                                                operation N, and so each before it, is durable
//! refused WHY                                           the log as found is damaged
//! failed WHY                                            the disk failed
//! ```
//!
//! The payload of an entry is computed from its id, and no id is used twice, so every entry that is read back
//! is verified here.

use std::fmt::Display;
use std::io::Write;
use std::process::exit;
use std::sync::Arc;

use bytes::Bytes;
use store::{AppendCallback, Entry, Error, LogId, RealDisk, Vote, Wal, WalOptions, Writer};
use tokio::sync::Semaphore;

/// Segment size, so small that a new segment begins several times a second.
const SEGMENT_BYTES: u64 = 128 << 10;

const PAYLOAD_BYTES_MAX: u64 = 3000;

/// Maximum number of entries in an append.
const BATCH_MAX: u64 = 8;

/// Maximum number of appends that are not durable yet.
const IN_FLIGHT_MAX: usize = 16;

/// Entries that a purge keeps, and the maximum that a truncation removes.
const KEPT: u64 = 200;
const TRUNCATED_MAX: u64 = 8;

/// Size of a read.
const READ_BYTES_MAX: usize = 1 << 20;

/// Random numbers from a seed (SplitMix64).
struct Rng(u64);

struct Load {
    wal: Wal,
    rng: Rng,
    /// Number of the last operation.
    number: u64,
    term: u64,
    in_flight: Arc<Semaphore>,
}

fn main() {
    let mut arguments = std::env::args().skip(1);
    let (Some(directory), Some(seed)) =
        (arguments.next(), arguments.next().and_then(|seed| seed.parse().ok()))
    else {
        eprintln!("usage: bare_log DIRECTORY SEED");
        exit(1);
    };

    let (wal, writer) = open(&directory).unwrap_or_else(|error| end(&error));
    let highest_term = report_log(&wal).unwrap_or_else(|error| end(&error));
    std::thread::spawn(move || writer.run());

    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime can be built");
    let in_flight = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
    let load = Load { wal, rng: Rng(seed), number: 0, term: highest_term + 1, in_flight };
    runtime.block_on(load.run());
}

fn open(directory: &str) -> Result<(Wal, Writer), Error> {
    let options = WalOptions { segment_bytes: SEGMENT_BYTES, ..WalOptions::default() };
    let disk = Arc::new(RealDisk::open(directory)?);
    Wal::open(disk, options, Arc::new(|why| fail(&why)))
}

/// Reads and reports the whole log, and returns its highest term.
fn report_log(wal: &Wal) -> Result<u64, Error> {
    let state = wal.log_state();
    let purged = state.purged.unwrap_or_default();
    let last = state.last.unwrap_or_default();
    let vote = state.vote.unwrap_or_default().term;
    print_line(&format!("purged {}", purged.index));
    print_line(&format!("vote {vote}"));

    // Consecutive entries of one term are reported in one line. `run` has their first id and last index.
    let mut next = purged.index + 1;
    let mut run: Option<(LogId, u64)> = None;
    while next <= last.index {
        for entry in wal.read(next, last.index + 1, READ_BYTES_MAX)? {
            assert!(
                entry.id.index == next && entry.payload == payload(entry.id),
                "entry {next} differs from the one written"
            );
            run = match run {
                Some((first, _)) if first.term == entry.id.term => Some((first, next)),
                other => {
                    report_run(other);
                    Some((entry.id, next))
                }
            };
            next += 1;
        }
    }
    report_run(run);

    print_line(&format!("opened {}", wal.opened().cut_sectors));
    Ok(vote.max(last.term))
}

fn report_run(run: Option<(LogId, u64)>) {
    if let Some((first, last)) = run {
        print_line(&format!("run {} {} {last}", first.term, first.index));
    }
}

/// Prints a line with one write, so that it stays whole if another thread ends the process. Ends the process
/// if the reader is gone.
fn print_line(line: &str) {
    let line = format!("{line}\n");
    if std::io::stdout().write_all(line.as_bytes()).is_err() {
        exit(1);
    }
}

/// Ends the process after an error at the start, and reports whether the log or the disk is at fault.
fn end(error: &Error) -> ! {
    let is_damage = matches!(error, Error::Corrupt { .. } | Error::Foreign { .. });
    if is_damage {
        print_line(&format!("refused {error}"));
        exit(2);
    }
    fail(error)
}

fn fail(why: &dyn Display) -> ! {
    print_line(&format!("failed {why}"));
    exit(3);
}

impl Load {
    async fn run(mut self) {
        loop {
            let done = match self.rng.below(100) {
                0..=89 => self.append().await,
                90..=92 => self.vote().await,
                93..=95 => self.truncate().await,
                96 => self.purge().await,
                _ => {
                    self.wal.tick(1);
                    Ok(())
                }
            };
            if let Err(error) = done {
                fail(&error);
            }
        }
    }

    async fn append(&mut self) -> std::io::Result<()> {
        let in_flight = self.in_flight.clone().acquire_owned().await.expect("the semaphore is never closed");
        let first = self.wal.log_state().last.unwrap_or_default().index + 1;
        let mut entries = Vec::new();
        for index in first..=first + self.rng.below(BATCH_MAX) {
            let id = LogId { term: self.term, index };
            self.report_sent(&format!("append {} {index}", self.term));
            entries.push(Entry { id, payload: payload(id) });
        }

        // The callback holds the permit, so the append counts as in flight until it is durable.
        let number = self.number;
        let done: AppendCallback = Box::new(move |result| {
            if result.is_ok() {
                print_line(&format!("done {number}"));
            }
            drop(in_flight);
        });
        Ok(self.wal.append(entries, done).await?)
    }

    async fn vote(&mut self) -> std::io::Result<()> {
        self.term += 1;
        self.report_sent(&format!("vote {}", self.term));
        self.wal.save_vote(Vote { term: self.term, node: 1, committed: false }).await?;
        self.report_done();
        Ok(())
    }

    /// Truncates the log and raises the term, like a follower after a change of leader.
    async fn truncate(&mut self) -> std::io::Result<()> {
        let Some(last) = self.wal.log_state().last else { return Ok(()) };
        let kept = last.index.saturating_sub(self.rng.below(TRUNCATED_MAX));
        if self.wal.first().is_none_or(|first| first.index > kept) {
            return Ok(());
        }
        let Some(id) = self.wal.id_at(kept) else { return Ok(()) };

        // With a new term, the entries that replace the truncated ones get ids that were never used.
        self.term += 1;
        self.report_sent(&format!("truncate {kept}"));
        self.wal.truncate_after(Some(id)).await?;
        self.report_done();
        Ok(())
    }

    async fn purge(&mut self) -> std::io::Result<()> {
        let last = self.wal.log_state().last.unwrap_or_default().index;
        let (Some(first), Some(id)) = (self.wal.first(), self.wal.id_at(last.saturating_sub(KEPT))) else {
            return Ok(());
        };
        if id.index < first.index {
            return Ok(());
        }
        self.report_sent(&format!("purge {}", id.index));
        self.wal.purge(id).await?;
        self.report_done();
        Ok(())
    }

    /// Reports an operation before it begins, so that every entry found later has been reported.
    fn report_sent(&mut self, operation: &str) {
        self.number += 1;
        print_line(&format!("sent {} {operation}", self.number));
    }

    fn report_done(&self) {
        print_line(&format!("done {}", self.number));
    }
}

/// Returns the payload of an entry: random bytes of a random length, seeded with its id.
fn payload(id: LogId) -> Bytes {
    let mut rng = Rng(id.term << 40 ^ id.index);
    let length = rng.below(PAYLOAD_BYTES_MAX) as usize;
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        bytes.extend_from_slice(&rng.draw().to_le_bytes());
    }
    bytes.truncate(length);
    bytes.into()
}

impl Rng {
    fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.draw() % limit
    }
}
