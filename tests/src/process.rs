//! Signals for processes that a test started, and the state of these processes. A signal to any other process
//! is refused.

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};

/// Process that SIGSTOP has stopped. It continues when this is dropped, also after a panic.
pub struct Frozen {
    pid: u32,
}

/// Stops a process that this one or its child started. It may run on for a moment: see [`is_stopped`].
pub fn freeze(pid: u32) -> Result<Frozen> {
    let frozen = Frozen { pid };
    signal(pid, Signal::STOP)?;
    Ok(frozen)
}

impl Drop for Frozen {
    fn drop(&mut self) {
        // It may have been killed since.
        let _ = signal(self.pid, Signal::CONT);
    }
}

/// Whether a signal has stopped the process.
pub fn is_stopped(pid: u32) -> Result<bool> {
    Ok(state_and_parent(pid)?.0 == 'T')
}

/// Sends a signal to `pid`, which must be a child or grandchild of this process.
pub fn signal(pid: u32, signal: Signal) -> Result<()> {
    let parent = parent(pid)?;
    let own_pid = std::process::id();
    ensure!(
        parent == own_pid || self::parent(parent)? == own_pid,
        "process {pid} was not started by this test"
    );
    let pid = Pid::from_raw(i32::try_from(pid)?).context("no process has the id 0")?;
    Ok(kill_process(pid, signal)?)
}

/// Whether the process still has a thread that runs. Files, locks and sockets are released with the last
/// thread, which may end after the first.
pub fn is_alive(pid: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);

    // The state is that of the first thread: `Z` (zombie) and `X` (dead) mean that it has ended.
    state_and_parent(pid).is_ok_and(|(state, _)| threads > 1 || !matches!(state, 'Z' | 'X'))
}

/// Returns the resident memory of the process in bytes.
pub fn resident_bytes(pid: u32) -> Result<u64> {
    memory_bytes(pid, "VmRSS:")
}

/// Returns the most resident memory that the process has had, in bytes.
pub fn peak_bytes(pid: u32) -> Result<u64> {
    memory_bytes(pid, "VmHWM:")
}

/// Returns a field of `/proc/PID/status`, which has it in KiB.
fn memory_bytes(pid: u32, field: &str) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line =
        status.lines().find_map(|line| line.strip_prefix(field)).with_context(|| format!("no {field}"))?;
    Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? * 1024)
}

/// Raises the limit of open files for this process and for those that it starts later.
pub fn allow_open_files(count: u64) -> Result<()> {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let allowed = maximum.unwrap_or(count);
    ensure!(
        allowed >= count,
        "{allowed} open files are allowed here and {count} are needed; raise `ulimit -Hn`"
    );
    Ok(setrlimit(Resource::Nofile, Rlimit { current: Some(allowed), maximum })?)
}

/// Returns the parent and the grandparent of this process. They change when one of them ends.
pub fn starters() -> Result<[u32; 2]> {
    let parent = parent(std::process::id())?;
    Ok([parent, self::parent(parent)?])
}

fn parent(pid: u32) -> Result<u32> {
    Ok(state_and_parent(pid)?.1)
}

/// Returns the letter of a process's state, such as `T` for stopped, and the id of its parent.
/// `/proc/PID/stat` begins `PID (NAME) STATE PARENT`.
fn state_and_parent(pid: u32) -> Result<(char, u32)> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The name may contain any character, also a parenthesis.
    let (_, rest) = stat.rsplit_once(')').context("no name in the process's state")?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next().and_then(|field| field.chars().next()).context("no state")?;
    Ok((state, fields.next().context("no parent")?.parse()?))
}
