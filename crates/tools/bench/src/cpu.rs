//! CPU time of the nodes and of the clients. It limits throughput on a machine where they share a few cores.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::sleep;

/// Processes are idle if together they use less than this share of a core for [`IDLE_TIME`]. The nodes of a
/// desk at rest use a few percent.
const IDLE_SHARE: f64 = 0.25;
const IDLE_TIME: Duration = Duration::from_millis(500);

/// Number of such periods after which a measurement goes on beside busy processes.
const IDLE_CHECKS_MAX: usize = 20;

/// The CPU time of each thread of some processes, as the scheduler counts it. Unlike [`micros`] it is exact
/// enough for a tenth of a second, but lacks the threads that have ended.
pub(crate) struct Threads(BTreeMap<PathBuf, Duration>);

impl Threads {
    pub(crate) fn read(pids: &[u32]) -> Result<Self> {
        let mut threads = BTreeMap::new();
        for pid in pids {
            for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
                // A thread can end after it was listed.
                let path = thread?.path().join("schedstat");
                if let Ok(schedstat) = std::fs::read_to_string(&path) {
                    threads.insert(path, run_time(&schedstat)?);
                }
            }
        }
        Ok(Self(threads))
    }

    /// Returns the sum of all threads since an earlier reading.
    pub(crate) fn micros_since(&self, earlier: &Self) -> f64 {
        let since = |(thread, now): (_, &Duration)| {
            now.saturating_sub(earlier.0.get(thread).copied().unwrap_or_default())
        };
        self.0.iter().map(since).sum::<Duration>().as_secs_f64() * 1e6
    }
}

/// Waits until processes have finished their work in the background, such as a snapshot.
pub(crate) async fn wait_idle(pids: &[u32]) -> Result<()> {
    for _ in 0..IDLE_CHECKS_MAX {
        let before = Threads::read(pids)?;
        sleep(IDLE_TIME).await;
        if Threads::read(pids)?.micros_since(&before) < IDLE_SHARE * IDLE_TIME.as_secs_f64() * 1e6 {
            return Ok(());
        }
    }

    eprintln!("WARNING: the nodes are still busy, which can slow the next measurement");
    Ok(())
}

/// Returns the CPU time of a process's main thread.
pub(crate) fn of_main_thread(pid: u32) -> Result<Duration> {
    run_time(&std::fs::read_to_string(format!("/proc/{pid}/schedstat"))?)
}

fn run_time(schedstat: &str) -> Result<Duration> {
    Ok(Duration::from_nanos(schedstat.split(' ').next().unwrap_or_default().parse()?))
}

/// Returns the CPU time of all threads of a process, in microseconds.
pub(crate) fn micros(pid: u32) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let ticks = ticks(&stat).with_context(|| format!("cannot read the CPU time of process {pid}"))?;
    let tick = Duration::from_secs(1).as_micros() as f64 / rustix::param::clock_ticks_per_second() as f64;
    Ok(ticks as f64 * tick)
}

/// Returns the ticks in user and kernel mode: fields 14 and 15 of `stat`. Field 2 is the program's name,
/// which may contain spaces and parentheses.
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
