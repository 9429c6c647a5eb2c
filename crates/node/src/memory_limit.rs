//! Finds the memory that this process may use: the least of what its machine, its control groups and its resource limits allow.

use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

const CONTROL_GROUPS: &str = "/sys/fs/cgroup";

/// Resource limits count addresses, also unused ones: the stacks of threads, and the rest of the allocator's last arena.
const RESERVED_BYTES: u64 = 128 << 20;

/// Returns the limit in bytes.
pub(crate) fn find() -> u64 {
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();

    let of_machine = total_in(&read("/proc/meminfo".as_ref()));
    let of_process = [Resource::As, Resource::Data]
        .map(|resource| Some(getrlimit(resource).current?.saturating_sub(RESERVED_BYTES)));

    // A group without a limit has the word `max` in its place.
    let files = limit_files(&read("/proc/self/cgroup".as_ref()));
    let of_groups = files.iter().map(|file| read(file).trim().parse().ok());

    of_groups.chain(of_process).chain([of_machine]).flatten().min().unwrap_or(u64::MAX)
}

fn total_in(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = total.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes << 10)
}

/// Returns the files with the memory limits of the control groups in `/proc/self/cgroup`, and of the groups above them. In a container
/// only the root may exist.
fn limit_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let (hierarchy, group, names) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            ["0", "", group] => ("", group, &["memory.max", "memory.high"][..]),
            [_, "memory", group] => ("memory", group, &["memory.limit_in_bytes"][..]),
            _ => continue,
        };

        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let directory = Path::new(CONTROL_GROUPS).join(hierarchy).join(group);
            files.extend(names.iter().map(|name| directory.join(name)));
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machine_reports_kibibytes() {
        assert_eq!(total_in("MemTotal:        2048 kB\nMemFree: 10 kB\n"), Some(2 << 20));
    }

    #[test]
    fn groups_above_count_in_both_versions() {
        let expected = [
            "memory/pod/memory.limit_in_bytes",
            "memory/memory.limit_in_bytes",
            "desk.slice/memory.max",
            "desk.slice/memory.high",
            "memory.max",
            "memory.high",
        ];
        let files = limit_files("4:memory:/pod\n1:cpu:/pod\n0::/desk.slice\n");
        assert_eq!(files, expected.map(|file| Path::new(CONTROL_GROUPS).join(file)));
    }
}
