//! Process metrics, read from the kernel.
//!
//! They are read at each scrape, and for `INFO`. A value that the kernel does not provide is missing there.
//! Nothing else can fail.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// Clock ticks per second of the times in /proc. The kernel's interface fixes it, whatever its own tick rate
/// is.
const USER_HZ: f64 = 100.0;

/// Numbers of fields in `/proc/self/stat`, as in proc(5).
const USER_TIME_FIELD: usize = 14;
const SYSTEM_TIME_FIELD: usize = 15;
const START_TIME_FIELD: usize = 22;

/// Resource usage of this process. Values that the kernel does not provide are `None`.
pub(super) struct Process {
    pub(super) cpu_seconds: f64,
    pub(super) start_time_seconds: Option<f64>,
    pub(super) resident_memory_bytes: Option<f64>,
    pub(super) virtual_memory_bytes: Option<f64>,
    pub(super) threads: Option<f64>,
    pub(super) open_fds: Option<f64>,
    pub(super) max_fds: Option<f64>,
}

impl Process {
    pub(super) fn read() -> Self {
        let file = |path| std::fs::read_to_string(path).unwrap_or_default();
        let cpu = clock_gettime(ClockId::ProcessCPUTime);
        let status = file("/proc/self/status");
        let kilobytes = |name| Some(word(&status, name, 0)? * 1024.0);
        // Listing the directory opens one more.
        let open_fds =
            std::fs::read_dir("/proc/self/fd").ok().map(|fds| fds.count().saturating_sub(1) as f64);
        Self {
            cpu_seconds: cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9,
            start_time_seconds: start_time(&file("/proc/self/stat"), &file("/proc/stat")),
            resident_memory_bytes: kilobytes("VmRSS:"),
            virtual_memory_bytes: kilobytes("VmSize:"),
            threads: word(&status, "Threads:", 0),
            open_fds,
            max_fds: word(&file("/proc/self/limits"), "Max open files", 0),
        }
    }
}

/// Returns the values that `INFO` reports. Clients send it when they connect, so this must not list the open
/// files.
pub(crate) fn process_usage() -> Option<redis::ProcessUsage> {
    let file = |path| std::fs::read_to_string(path).ok();
    let status = file("/proc/self/status")?;
    let stat = file("/proc/self/stat")?;

    // `/proc` gives sizes in KiB.
    let bytes = |text: &str, name| Some(word(text, name, 0)? as u64 * 1024);
    let time = |field| Duration::try_from_secs_f64(stat_seconds(&stat, field)?).ok();

    Some(redis::ProcessUsage {
        resident_bytes: bytes(&status, "VmRSS:")?,
        resident_bytes_max: bytes(&status, "VmHWM:")?,
        machine_memory_bytes: bytes(&file("/proc/meminfo")?, "MemTotal:")?,
        user_cpu: time(USER_TIME_FIELD)?,
        system_cpu: time(SYSTEM_TIME_FIELD)?,
    })
}

/// Returns the number at `position` after `name`, on the line that begins with `name`.
pub(super) fn word(text: &str, name: &str, position: usize) -> Option<f64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().nth(position)?.parse().ok()
}

/// Returns the start time, which the kernel counts from its boot.
fn start_time(process: &str, system: &str) -> Option<f64> {
    Some(word(system, "btime", 0)? + stat_seconds(process, START_TIME_FIELD)?)
}

/// Returns a time in `/proc/self/stat`. The second field is the program's name in parentheses, which may
/// contain any character.
fn stat_seconds(stat: &str, field: usize) -> Option<f64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    // Fields are numbered from 1, so the first after the name is field 3.
    let ticks: f64 = after_name.split_whitespace().nth(field - 3)?.parse().ok()?;
    Some(ticks / USER_HZ)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_program_name_is_parsed() {
        let process = "4711 (a) b) S 1 4711 4711 0 -1 4194560 1 0 0 0 5 6 0 0 20 0 9 0 12345 1000 10";
        assert_eq!(start_time(process, "cpu 1 2\nbtime 1700000000\n"), Some(1_700_000_123.45));
        assert_eq!(start_time("", ""), None);
        assert_eq!(
            [USER_TIME_FIELD, SYSTEM_TIME_FIELD].map(|field| stat_seconds(process, field)),
            [Some(0.05), Some(0.06)]
        );
        assert!(process_usage().is_some_and(|usage| usage.resident_bytes <= usage.resident_bytes_max));
        let limits =
            "Limit  Soft Limit  Hard Limit  Units\nMax open files            1024     4096     files\n";
        assert_eq!(word(limits, "Max open files", 0), Some(1024.0));
        let process = Process::read();
        assert!(process.open_fds.unwrap() >= 3.0 && process.resident_memory_bytes.unwrap() > 1e6);
    }
}
