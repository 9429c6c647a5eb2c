//! Processor time of the nodes and of the clients. It limits throughput on a machine where they share a few cores.

use std::time::Duration;

use anyhow::{Context, Result};
use serde::Serialize;

/// Processes of one cluster. The clients are this process.
#[derive(Clone, Debug)]
pub(crate) struct Processes {
    pub(crate) leader: u32,
    pub(crate) followers: Vec<u32>,
}

/// Processor time of all threads, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Cpu {
    pub(crate) leader: f64,
    /// Sum over all followers.
    pub(crate) followers: f64,
    pub(crate) clients: f64,
}

impl Processes {
    /// Returns the processes of a cluster; `leader` is the index of its leader.
    pub(crate) fn new(mut pids: Vec<u32>, leader: usize) -> Self {
        Self { leader: pids.remove(leader), followers: pids }
    }

    /// Returns the processor time used so far.
    pub(crate) fn used(&self) -> Result<Cpu> {
        let mut followers = 0.0;
        for pid in &self.followers {
            followers += micros(*pid)?;
        }
        Ok(Cpu { leader: micros(self.leader)?, followers, clients: micros(std::process::id())? })
    }
}

impl Cpu {
    /// Returns the time used since `before`, divided by the number of operations.
    pub(crate) fn since(self, before: Self, operations: u64) -> Self {
        let each = |now: f64, before: f64| (now - before) / operations.max(1) as f64;
        Self {
            leader: each(self.leader, before.leader),
            followers: each(self.followers, before.followers),
            clients: each(self.clients, before.clients),
        }
    }
}

/// Returns the processor time of a process's main thread.
pub(crate) fn of_main_thread(pid: u32) -> Result<Duration> {
    let schedstat = std::fs::read_to_string(format!("/proc/{pid}/schedstat"))?;
    Ok(Duration::from_nanos(schedstat.split(' ').next().unwrap_or_default().parse()?))
}

/// Returns the processor time of all threads of a process, in microseconds.
pub(crate) fn micros(pid: u32) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let ticks = ticks(&stat).with_context(|| format!("cannot read the processor time of process {pid}"))?;
    let tick = Duration::from_secs(1).as_micros() as f64 / rustix::param::clock_ticks_per_second() as f64;
    Ok(ticks as f64 * tick)
}

/// Returns the ticks in user and kernel mode: fields 14 and 15 of `stat`. Field 2 is the program's name, which may
/// contain spaces and parentheses.
fn ticks(stat: &str) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut times = rest.split_ascii_whitespace().skip(11);
    let user: u64 = times.next()?.parse().ok()?;
    let kernel: u64 = times.next()?.parse().ok()?;
    Some(user + kernel)
}

#[cfg(test)]
mod tests {
    #[test]
    fn ticks_are_read_after_any_name() {
        let stat = "12 (a) b) S 1 12 12 0 -1 4194560 1 2 3 4 70 30 5 6 20 0";
        assert_eq!(super::ticks(stat), Some(100));
    }
}
