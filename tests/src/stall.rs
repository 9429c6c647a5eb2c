//! Slow disk: delays durable writes of a node's log, in the unmodified binary.
//!
//! strace attaches to the one thread that writes the log, delays its system calls and detaches. Between two
//! stalls the node runs undisturbed.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::process;

/// Name that the node gives to the thread.
const THREAD: &str = "log writer";

/// System call that makes a write durable. No other call of that thread waits for the disk.
const CALL: &str = "pwritev2";

/// Time within which a node must write. An idle node writes every 200 ms while leases are held; one that
/// writes nothing cannot be stalled.
const WRITES_WITHIN: Duration = Duration::from_secs(10);

/// Smallest measured part of the requested stall. strace starts to measure a little after its timer, so the
/// measured time is shorter.
const STALLED_MIN: f64 = 0.9;

/// Time for strace to detach, which it does at once. If it does not it is killed, which detaches it too.
const LETS_GO_WITHIN: Duration = Duration::from_secs(5);

/// Delays the next durable write of the process's log by `stall`, and returns how long the write took.
pub async fn next_durable_write(pid: u32, stall: Duration) -> Result<Duration> {
    let thread = log_writer(pid)?;
    // `when=1` delays only the first call, and `-T` makes strace print how long it took.
    let inject = format!("inject={CALL}:delay_enter={}:when=1", stall.as_micros());
    let mut command = Command::new("strace");
    command.args(["-p", &thread, "-T", "-s", "0", "-e", &format!("trace={CALL}"), "-e", "signal=none"]);
    command.args(["-e", &inject]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut strace = command.kill_on_drop(true).spawn().context("strace cannot be started")?;

    let took = timeout(WRITES_WITHIN, first_delayed(&mut strace)).await;
    let took = took.with_context(|| format!("process {pid} wrote nothing within {WRITES_WITHIN:?}"))??;

    process::signal(strace.id().context("strace has ended by itself")?, Signal::TERM)?;
    timeout(LETS_GO_WITHIN, strace.wait()).await.context("strace does not detach")??;

    ensure!(took >= stall.mul_f64(STALLED_MIN), "the write should take {stall:?}, but took {took:?}");
    Ok(took)
}

/// Delays every durable write of the process's log until the returned process is dropped. The write in
/// progress then goes on.
pub async fn all_durable_writes(pid: u32, stall: Duration) -> Result<Child> {
    let inject = format!("inject={CALL}:delay_enter={}", stall.as_micros());
    let mut command = Command::new("strace");
    command.args(["-p", &log_writer(pid)?, "-o", "/dev/null", "-e", &format!("trace={CALL}"), "-e", &inject]);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut strace = command.kill_on_drop(true).spawn().context("strace cannot be started")?;

    // The stall holds only once strace has reported that it is attached.
    let stderr = strace.stderr.as_mut().context("standard error is not piped")?;
    let first_line = BufReader::new(stderr).lines().next_line().await?.unwrap_or_default();
    ensure!(first_line.ends_with("attached"), "strace says {first_line:?}");
    Ok(strace)
}

/// Returns the kernel's id of the thread that writes the log.
fn log_writer(pid: u32) -> Result<String> {
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?;
        if read_name(&thread.path())?.trim_end() == THREAD {
            return Ok(thread.file_name().to_string_lossy().into_owned());
        }
    }
    bail!("process {pid} has no thread {THREAD:?}")
}

/// Returns the name of a thread, or nothing if it has ended since the listing.
fn read_name(thread: &Path) -> Result<String> {
    match std::fs::read_to_string(thread.join("comm")) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        name => Ok(name?),
    }
}

/// Returns how long the first delayed call took, as strace reports it.
async fn first_delayed(strace: &mut Child) -> Result<Duration> {
    let stderr = strace.stderr.take().context("standard error is not piped")?;
    let mut lines = BufReader::new(stderr).lines();
    let mut other_lines = Vec::new();
    while let Some(line) = lines.next_line().await? {
        if line.contains("(DELAYED)") {
            ensure!(line.contains("RWF_DSYNC"), "the log was written without a sync: {line}");
            return call_duration(&line).with_context(|| format!("strace says {line:?}"));
        }
        other_lines.push(line);
    }
    bail!("strace ended before a write: {}", other_lines.join("; "))
}

/// Returns the duration at the end of a line like
/// `pwritev2(20, [...], 1, 3072, RWF_DSYNC) = 512 (DELAYED) <0.250123>`.
fn call_duration(line: &str) -> Result<Duration> {
    let (_, took) = line.rsplit_once('<').context("no time")?;
    Ok(Duration::try_from_secs_f64(took.trim_end_matches('>').parse()?)?)
}
