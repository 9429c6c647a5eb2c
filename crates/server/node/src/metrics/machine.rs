//! Use of the disk and the memory of this machine, as shares from 0 to 1. A value that the kernel does not
//! provide is `None`.

use std::path::Path;

use super::process::word;

/// Returns the share as `df` computes it: blocks that are reserved for root count as neither used nor free.
pub(super) fn disk_used(directory: &Path) -> Option<f64> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let used = disk.f_blocks.saturating_sub(disk.f_bfree) as f64;
    share(used, used + disk.f_bavail as f64)
}

/// Returns the higher share of the machine and of the control group. Cached files count as free.
pub(super) fn memory_used() -> Option<f64> {
    let file = |path: &str| std::fs::read_to_string(path).unwrap_or_default();

    // The line `0::PATH` names the control group, in version 2.
    let groups = file("/proc/self/cgroup");
    let group = groups.lines().find_map(|line| line.strip_prefix("0::")).unwrap_or_default();
    let [current, stat, max] =
        ["current", "stat", "max"].map(|name| file(&format!("/sys/fs/cgroup{group}/memory.{name}")));

    [of_machine(&file("/proc/meminfo")), of_group(&current, &stat, &max)]
        .into_iter()
        .flatten()
        .reduce(f64::max)
}

fn of_machine(meminfo: &str) -> Option<f64> {
    let total = word(meminfo, "MemTotal:", 0)?;
    share(total - word(meminfo, "MemAvailable:", 0)?, total)
}

/// Returns the used share of a control group's limit, from its files `memory.current`, `memory.stat` and
/// `memory.max`. Returns `None` for a group without a limit, whose `memory.max` is no number.
fn of_group(current: &str, stat: &str, max: &str) -> Option<f64> {
    let charged = word(current, "", 0)?;
    let cached_files = word(stat, "file ", 0)?;
    let limit = word(max, "", 0)?;
    share(charged - cached_files, limit)
}

fn share(used: f64, total: f64) -> Option<f64> {
    (total > 0.0).then(|| used / total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_files_count_as_free() {
        assert_eq!(of_machine("MemTotal: 800 kB\nMemFree: 10 kB\nMemAvailable: 200 kB\n"), Some(0.75));
        let stat = "anon 400\nfile_mapped 7\nfile 500\n";
        assert_eq!(of_group("1000\n", stat, "2000\n"), Some(0.25));
        assert_eq!(of_group("1000\n", stat, "max\n"), None);
    }
}
