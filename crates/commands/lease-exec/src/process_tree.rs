//! Process tree of the program: its children, their children, and processes that left the group or outlived
//! their parents.
//!
//! A process that adopts orphans ([`adopt_orphans`]) has no descendants left once its own children are gone.
//! So the end of the program is not assumed after a signal but waited for.
//!
//! An error of the kernel ends the process that gets it. If that is the guard, the keeper kills the rest.

use std::io;

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus, getpid, kill_process, kill_process_group,
    set_child_subreaper, wait, waitid, waitpid,
};

/// Makes this process the new parent of every descendant whose parent exits (subreaper).
pub fn adopt_orphans() -> io::Result<()> {
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// Sends a signal to all processes of a group. Do not wait for `leader` before: its process id could then
/// belong to another process.
pub fn signal_group(leader: Pid, signal: Signal) -> io::Result<()> {
    match kill_process_group(leader, signal) {
        // The process has no group yet just after its start, or the last process of the group has just
        // exited.
        Err(Errno::SRCH) => Ok(()),
        sent => Ok(sent?),
    }
}

/// Whether this child has exited. Does not reap it, so its process id stays reserved.
pub fn has_ended(child: Pid) -> io::Result<bool> {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    match waitid(WaitId::Pid(child), options) {
        Err(Errno::INTR) => Ok(false),
        ended => Ok(ended?.is_some()),
    }
}

/// Reaps adopted processes that have exited, so that they do not accumulate. Never reaps `child`.
pub fn reap_adopted(child: Pid) -> io::Result<()> {
    for adopted in children()? {
        if adopted != child {
            // Ignore processes that still run or are already gone.
            let _ = waitpid(Some(adopted), WaitOptions::NOHANG);
        }
    }
    Ok(())
}

/// Kills all descendants and the group of `leader`, and waits until none is left. Returns the exit status of
/// the leader.
pub fn end_all(leader: Option<Pid>) -> io::Result<Option<WaitStatus>> {
    if let Some(leader) = leader {
        signal_group(leader, Signal::KILL)?;
    }
    let mut status = None;
    loop {
        // List the children again after each exit: those of the exited process are ours now.
        for child in children()? {
            // Only this process can reap its children, so the id still belongs to the listed process. It may
            // have exited, or belong to another user.
            let _ = kill_process(child, Signal::KILL);
        }
        match wait(WaitOptions::empty()) {
            Ok(Some((ended, how))) if Some(ended) == leader => status = Some(how),
            Ok(_) | Err(Errno::INTR) => {}

            // No child is left.
            Err(Errno::CHILD) => return Ok(status),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Returns the exit code that a shell would report.
pub fn code_of(status: WaitStatus) -> u8 {
    let code = status.exit_status().or_else(|| status.terminating_signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}

/// Lists all descendants of a process, parents first. Leaves out those that exit during the listing.
pub fn descendants(of: Pid) -> Vec<Pid> {
    // A breadth-first search in which `found` is also the queue. Its first entry is the root, which is left
    // out.
    let mut found = vec![of];
    let mut next = 0;
    while let Some(parent) = found.get(next) {
        found.extend(children_of(&parent.as_raw_nonzero().to_string()).unwrap_or_default());
        next += 1;
    }
    found.split_off(1)
}

fn children() -> io::Result<Vec<Pid>> {
    children_of("self")
}

/// Lists the children of all threads of a process.
fn children_of(process: &str) -> io::Result<Vec<Pid>> {
    let mut children = Vec::new();
    for thread in std::fs::read_dir(format!("/proc/{process}/task"))? {
        // A thread can exit after it was listed. Its children then belong to another thread.
        let listed = match std::fs::read_to_string(thread?.path().join("children")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            listed => listed?,
        };
        children.extend(listed.split_ascii_whitespace().filter_map(|pid| Pid::from_raw(pid.parse().ok()?)));
    }
    Ok(children)
}
