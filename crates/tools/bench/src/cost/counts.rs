//! Counts of all nodes for each operation. They depend far less on the machine than times do.
//!
//! `perf stat` takes them from outside, so any build can be counted as it is: by the kernel's tracepoints,
//! and by hardware breakpoints on the entries of the allocator. A breakpoint is slow, so allocations have
//! rounds of their own.

use std::process::Stdio;

use ::tests::desk::Desk;
use ::tests::node::Node;
use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use super::work::Operation;
use crate::ratio::median;

const COLUMNS: [&str; 5] = ["system calls", "wake-ups", "syncs of the log", "peer messages", "allocations"];

/// The functions of mimalloc that Rust's allocator calls for new memory.
const ALLOCATING: [&str; 3] = ["mi_malloc_aligned", "mi_zalloc_aligned", "mi_realloc_aligned"];

/// Rounds of which each count is the median.
const ROUNDS: usize = 3;

/// Length of such a round, as a multiple of the shortest. The connection and the idle time at its end count
/// with it.
const LENGTH: usize = 5;

/// An event of `perf`, with a condition on its fields.
struct Event {
    name: String,
    filter: Option<String>,
}

/// A running `perf stat` for one node.
struct Counter(Child);

pub(super) async fn table(title: &str, desk: &Desk) -> Result<String> {
    let mut text = format!("| {title} | {} |\n|{}\n", COLUMNS.join(" | "), "---|".repeat(COLUMNS.len() + 1));
    for operation in Operation::ALL {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let mut counts = count(desk, operation, |_| Ok(kernel_events(desk))).await?;
            // The last column is the sum over the allocator's functions.
            counts.push(count(desk, operation, allocator_events).await?.iter().sum());
            rounds.push(counts);
        }

        let cell = |column| {
            format!("{:.1}", median(&Vec::from_iter(rounds.iter().map(|counts: &Vec<f64>| counts[column]))))
        };
        text += &format!(
            "| {} | {} |\n",
            operation.name(),
            Vec::from_iter((0..COLUMNS.len()).map(cell)).join(" | ")
        );
    }
    Ok(text)
}

/// Runs a round. Returns for each event the sum of all nodes, for one operation.
async fn count(
    desk: &Desk,
    operation: Operation,
    events: impl Fn(&Node) -> Result<Vec<Event>>,
) -> Result<Vec<f64>> {
    let round = operation.prepare(desk, LENGTH).await?;
    let mut counters = Vec::new();
    for node in &desk.nodes {
        counters.push(Counter::start(node.pid()?, &events(node)?).await?);
    }
    round.run().await?;

    let mut sums = Vec::new();
    for counter in counters {
        let counts = counter.stop().await?;
        sums.resize(counts.len(), 0.0);
        for (sum, count) in sums.iter_mut().zip(counts) {
            *sum += count / round.count as f64;
        }
    }
    round.check().await?;
    Ok(sums)
}

/// Returns the events of all [`COLUMNS`] but the last.
fn kernel_events(desk: &Desk) -> Vec<Event> {
    let plain = |name: &str| Event { name: name.into(), filter: None };

    // On loopback a segment is received while its sender runs, so it counts there.
    let ports = desk.nodes.iter().map(|node| node.file.peer_port());
    let is_peer =
        Vec::from_iter(ports.map(|port| format!("sport == {port} || dport == {port}"))).join(" || ");
    let peer_messages =
        Event { filter: Some(format!("data_len > 0 && ({is_peer})")), ..plain("tcp:tcp_probe") };

    // Only the log writes with this call, and each is durable when it returns.
    let syncs = plain("syscalls:sys_enter_pwritev2");
    vec![plain("raw_syscalls:sys_enter"), plain("context-switches"), syncs, peer_messages]
}

/// Returns a breakpoint on each of [`ALLOCATING`] that the node's program has.
fn allocator_events(node: &Node) -> Result<Vec<Event>> {
    // `nm` shows offsets. The first mapping of the program gives the address at which it was loaded.
    let program = node.file.binary.canonicalize()?;
    let maps = std::fs::read_to_string(format!("/proc/{}/maps", node.pid()?))?;
    let first = maps.lines().find(|mapping| mapping.ends_with(&*program.to_string_lossy()));
    let (base, _) = first.and_then(|mapping| mapping.split_once('-')).context("the program is not mapped")?;
    let base = u64::from_str_radix(base, 16)?;

    let symbols = std::process::Command::new("nm").arg(&program).output();
    let symbols = String::from_utf8(symbols.context("nm (Debian: binutils) cannot be run")?.stdout)?;

    let mut events = Vec::new();
    for line in symbols.lines() {
        if let [offset, _, name] = Vec::from_iter(line.split(' '))[..]
            && ALLOCATING.contains(&name)
        {
            let address = base + u64::from_str_radix(offset, 16)?;
            // A hardware breakpoint on execution (`x`), in user space (`u`).
            events.push(Event { name: format!("mem:{address:#x}:x:u"), filter: None });
        }
    }
    ensure!(!events.is_empty(), "{} has no symbols; use a program that is not stripped", program.display());
    Ok(events)
}

impl Counter {
    /// Returns once the events are counted. `perf` counts for as long as its command runs, here a `cat`.
    async fn start(pid: u32, events: &[Event]) -> Result<Self> {
        let mut perf = Command::new("perf");
        perf.args(["stat", "--field-separator", ";", "--pid", &pid.to_string()]);
        for Event { name, filter } in events {
            perf.args(["--event", name]).args(filter.iter().flat_map(|filter| ["--filter", filter]));
        }
        perf.args(["--", "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut perf = perf.kill_on_drop(true).spawn().context("perf (Debian: linux-perf) cannot be run")?;

        // If perf has failed, there is no echo, and `stop` reports why.
        let (input, output) = perf.stdin.as_mut().zip(perf.stdout.as_mut()).context("both are piped")?;
        if input.write_all(b"\n").await.is_ok() {
            let _ = output.read_u8().await;
        }
        Ok(Self(perf))
    }

    async fn stop(mut self) -> Result<Vec<f64>> {
        drop(self.0.stdin.take());
        let output = self.0.wait_with_output().await?;
        let report = String::from_utf8_lossy(&output.stderr);

        let counts = parse(&report).filter(|_| output.status.success());
        counts.with_context(|| {
            format!("perf cannot count here; run as root, on a kernel with tracepoints:\n{report}")
        })
    }
}

/// Returns the count that begins each line of a report. An event of a process that never ran in the meantime
/// is `<not counted>`.
fn parse(report: &str) -> Option<Vec<f64>> {
    let count = |line: &str| match line.split(';').next()? {
        "<not counted>" => Some(0.0),
        count => count.parse().ok(),
    };
    report.lines().map(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_event_is_no_count() {
        assert_eq!(
            parse("12;;context-switches;5;100.00;;\n<not counted>;;tcp:tcp_probe;0;0.00;;\n"),
            Some(vec![12.0, 0.0])
        );
        assert_eq!(parse("12;;context-switches;5;100.00;;\n<not supported>;;mem:0x10:x:u;0;0.00;;\n"), None);
    }
}
